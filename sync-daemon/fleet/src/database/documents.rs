//! Reads, lists and compacts documents.

use std::sync::Arc;

use crdt::doc::AnyDoc;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, Document, Kind};
use crdt::{Delta, ReplicaId, Replicated, VersionVector};
use sync_daemon_store::feed::Activity;
use sync_daemon_store::storage::shared::{Page, Update, Want, apply_all};
use sync_daemon_store::storage::snapshot::{check_joined, joined_delta};
use sync_daemon_store::storage::{Selection, Stored};
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::epoch::only;
use super::{Database, Epoch, QueryError, decode_deltas, decode_version, encode_deltas, encode_version};

/// How many documents of a prefix are read at once.
const HEADS_PER_PAGE: i64 = 4096;
/// How many names a listing looks at for a text, however few of them contain it.
const MAX_LOOKED_AT: usize = 20_000;
/// A smaller row loads quickly in any form.
const BLOCKS_AFTER_BYTES: usize = 32 << 10;

/// The columns that [`head`] reads.
pub(super) const HEAD: &str = "h.name, h.kind, h.seq, h.version";

/// The columns that [`activity`] reads.
pub(super) const ACTIVITY: &str = "h.changed, h.changed_ms, h.writers::text";

/// The head of the document `w.name`. `commits.sql` explains the order.
const HEAD_OF_NAME: &str =
    "LEFT JOIN LATERAL (SELECT * FROM sync_heads WHERE name = w.name ORDER BY seq DESC LIMIT 1) h ON true";

/// The columns that [`Rows::read`] reads after those. `deltas` selects the content of a row.
pub(super) fn all_rows(deltas: &str) -> String {
    format!(
        "h.base_seq, ARRAY(SELECT {deltas} FROM sync_deltas x WHERE x.name = h.name AND x.seq >= h.base_seq ORDER BY x.seq), h.changed"
    )
}

/// The rows of one document.
#[derive(Debug)]
pub(crate) struct Rows {
    epoch: Arc<Epoch>,
    doc: DocId,
    head: Update,
    base_seq: u64,
    /// Each has one or more encoded deltas.
    rows: Vec<Vec<u8>>,
}

/// A document that was built from its rows.
pub(crate) struct Built {
    pub(crate) content: AnyDoc,
    /// The size of its deltas.
    pub(crate) weight: usize,
    /// Why it lacks some of what was stored, if it does.
    pub(crate) damage: Option<String>,
}

/// A snapshot that is ready to replace the rows from which it was made.
pub(crate) struct Snapshot {
    epoch: Arc<Epoch>,
    doc: DocId,
    base_seq: u64,
    seq: u64,
    version: VersionVector,
    encoded: Vec<u8>,
}

impl Snapshot {
    pub(crate) fn bytes(&self) -> usize {
        self.encoded.len()
    }
}

impl Rows {
    pub(super) fn read(epoch: &Arc<Epoch>, row: &Row) -> Result<Self, QueryError> {
        let (doc, head) = head(row)?;
        Ok(Rows { epoch: Arc::clone(epoch), doc, head, base_seq: number(row, 4)?, rows: row.try_get(5)? })
    }

    pub(crate) fn doc(&self) -> &DocId {
        &self.doc
    }

    /// The number of the last commit, and the version that the rows should add up to.
    pub(crate) fn head(&self) -> (u64, &VersionVector) {
        (self.head.seq, &self.head.version)
    }

    /// Whether the first row is a compact delta.
    pub(crate) fn is_in_blocks(&self) -> bool {
        let deltas = self.rows.first().and_then(|row| decode_deltas(row)).unwrap_or_default();
        deltas.last().is_some_and(|delta| AnyDoc::is_compact(self.head.kind, delta))
    }

    /// Says how many rows are missing, if any. The versions of missing rows are unknown, so building may not show it.
    pub(crate) fn gap(&self) -> Option<String> {
        let has_snapshot = self.base_seq > 0 && self.head.kind != Kind::DELETED;
        let expected = self.head.seq.saturating_sub(self.base_seq) + u64::from(has_snapshot);
        let missing = expected.saturating_sub(self.rows.len() as u64);
        (missing > 0).then(|| format!("sync_deltas lacks {missing} of its rows"))
    }

    /// If a row is missing or fails its checksum, the document and the version that the others add up to.
    pub(crate) fn readable_part(&self) -> Option<(DocId, VersionVector)> {
        let is_damaged = self.gap().is_some() || self.rows.iter().any(|row| decode_deltas(row).is_none());
        let built = is_damaged.then(|| self.build())??;
        Some((self.doc.clone(), built.content.version().clone()))
    }

    pub(crate) fn bytes(&self) -> usize {
        self.rows.iter().map(Vec::len).sum()
    }

    /// Not if another daemon has just compacted them.
    pub(crate) fn is_worth_compacting(&self) -> bool {
        self.rows.len() >= 256 || self.rows.iter().skip(1).map(Vec::len).sum::<usize>() >= 64 << 10
    }

    /// Applies all rows that can be read. Returns `None` for a kind of document that this program does not know.
    pub(crate) fn build(&self) -> Option<Built> {
        let mut content = AnyDoc::create(self.head.kind, ReplicaId::MIN)?;
        let mut deltas = Vec::from_iter(self.rows.iter().filter_map(|row| decode_deltas(row)).flatten());
        if self.head.kind == Kind::DELETED {
            deltas = vec![Delta {
                spans: self.head.version.since(&VersionVector::new()).collect(),
                ..Delta::default()
            }];
        }
        let weight = deltas.iter().map(|delta| content.weight(delta)).sum();
        let applied = apply_all(deltas, &mut |delta| content.apply_stored(delta).map(drop));
        let damage = (!content.version().covers(&self.head.version)).then(|| {
            applied.map_or_else(|error| error.to_string(), |()| "a row is missing or damaged".to_owned())
        });
        Some(Built { content, weight, damage })
    }

    /// Makes a snapshot without what `trim` drops, and checks that it loads back to the same version.
    pub(crate) fn snapshot(self, trim: impl FnOnce(&mut AnyDoc)) -> Result<Snapshot, String> {
        let Built { mut content, damage, .. } = self.build().ok_or("unknown kind of document")?;
        damage.map_or(Ok(()), Err)?;
        trim(&mut content);
        let encoded = encode_deltas(&[Arc::new(joined_delta(&content))]);
        let decoded = decode_deltas(&encoded).and_then(|mut deltas| deltas.pop());
        check_joined(decoded.ok_or("the snapshot cannot be decoded")?, &content)?;
        Ok(Snapshot {
            epoch: self.epoch,
            doc: self.doc,
            base_seq: self.base_seq,
            seq: self.head.seq,
            version: content.version().clone(),
            encoded,
        })
    }
}

impl Database {
    /// Removes the documents that still have these kinds, with their commits and owners.
    pub(crate) async fn remove(&self, docs: &[Stored]) -> Result<(), QueryError> {
        // A commit locks its documents in the same order, so the two cannot deadlock.
        let statement = "
            WITH locked AS (
                SELECT n.name FROM sync_names n JOIN unnest($1, $2) r (name, kind) ON n.name = r.name AND n.kind = r.kind
                ORDER BY n.name FOR UPDATE OF n
            ), names AS (
                DELETE FROM sync_names WHERE name IN (SELECT name FROM locked)
            ), documents AS (
                DELETE FROM sync_documents WHERE name IN (SELECT name FROM locked)
            ), owners AS (
                DELETE FROM sync_owners WHERE name IN (SELECT name FROM locked)
            )
            DELETE FROM sync_deltas WHERE name IN (SELECT name FROM locked)";
        let names = Vec::from_iter(docs.iter().map(|stored| stored.doc.as_str()));
        let kinds = Vec::from_iter(docs.iter().map(|stored| i16::from(stored.kind.0)));
        let parameters = [(&names as _, Type::TEXT_ARRAY), (&kinds as _, Type::INT2_ARRAY)];
        self.pool.query(statement, &parameters).await.map(drop)
    }

    /// See [`SharedStore::fetch`](sync_daemon_store::storage::shared::SharedStore::fetch).
    pub(crate) async fn fetch(&self, wants: &[Want]) -> Result<Vec<(DocId, Update)>, QueryError> {
        let statement = format!(
            "SELECT w.name, coalesce(h.kind, 0::smallint), coalesce(h.seq, 0), coalesce(h.version, ''), w.known,
                CASE WHEN w.with_deltas THEN
                    ARRAY(SELECT deltas FROM sync_deltas x WHERE x.name = h.name AND x.seq > w.known ORDER BY x.seq) END,
                coalesce(h.changed, 0), coalesce(h.seq - greatest(w.known, h.base_seq - 1), 0),
                CASE WHEN w.known = 0 OR coalesce(h.seq, 0) < w.known THEN sync_is_damaged(w.name) END
            FROM unnest($1, $2, $3) w (name, known, with_deltas) {HEAD_OF_NAME}
            WHERE coalesce(h.seq, 0) <> w.known OR CASE WHEN coalesce(h.seq, 0) = 0 THEN sync_is_damaged(w.name) END"
        );
        let names = Vec::from_iter(wants.iter().map(|want| want.doc.as_str()));
        let known = Vec::from_iter(wants.iter().map(|want| want.known.cast_signed()));
        let with_deltas = Vec::from_iter(wants.iter().map(|want| want.with_deltas));
        let parameters = [
            (&names as _, Type::TEXT_ARRAY),
            (&known as _, Type::INT8_ARRAY),
            (&with_deltas as _, Type::BOOL_ARRAY),
        ];
        let update = |row: &Row| {
            let (doc, head) = head(row)?;
            let Some(rows) = row.try_get::<_, Option<Vec<&[u8]>>>(5)? else { return Ok((doc, head)) };
            let decode = |row| {
                let deltas = decode_deltas(row);
                if deltas.is_none() {
                    tracing::error!(%doc, "a row of sync_deltas is damaged; peers that have its edits send them again");
                }
                deltas
            };
            let (after, readable) = (number(row, 4)?, Vec::from_iter(rows.into_iter().filter_map(decode)));
            // A lane fetches all rows again whenever a damaged document changes, which must not be another report.
            if after > 0 && head.kind != Kind::DELETED && (readable.len() as u64) < number(row, 7)? {
                self.findings.add(&doc);
            }
            Ok((doc, Update { after, deltas: Some(readable.into_iter().flatten().collect()), ..head }))
        };
        let (mut epoch, mut rows) = self.query(&statement, &parameters).await?;
        if self.mend(&rows).await? {
            (epoch, rows) = self.query(&statement, &parameters).await?;
        }
        self.await_standbys(&epoch, newest(&rows, 6)).await?;
        rows.iter().map(update).collect()
    }

    /// See [`SharedStore::heads`](sync_daemon_store::storage::shared::SharedStore::heads).
    pub(crate) async fn heads(
        &self,
        lane: usize,
        prefix: &str,
        after: &str,
    ) -> Result<Page<Update>, QueryError> {
        let statement = format!(
            "SELECT {HEAD}, h.changed, horizon FROM sync_horizon() horizon LEFT JOIN (
                SELECT * FROM sync_heads WHERE name BETWEEN $1 AND $2 AND name > $3 AND lane = $4 ORDER BY name LIMIT $5
            ) h ON true ORDER BY h.name"
        );
        let (prefix, last, lane) = (bound(prefix), last_with_prefix(prefix), lane as i16);
        let parameters = [
            (&prefix as _, Type::TEXT),
            (&last as _, Type::TEXT),
            (&after as _, Type::TEXT),
            (&lane as _, Type::INT2),
            (&HEADS_PER_PAGE as _, Type::INT8),
        ];
        let (epoch, rows) = self.query(&statement, &parameters).await?;
        self.await_standbys(&epoch, newest(&rows, 4)).await?;
        page(&rows, head)
    }

    /// See [`SharedStore::changed_since`](sync_daemon_store::storage::shared::SharedStore::changed_since).
    pub(crate) async fn changed_since(
        &self,
        lane: usize,
        prefixes: &[String],
        since: u64,
    ) -> Result<Page<u64>, QueryError> {
        let statement = "
            SELECT d.name, d.seq, horizon FROM sync_horizon() horizon LEFT JOIN (
                SELECT name, seq FROM sync_documents WHERE changed >= $3 AND lane = $4
                    AND EXISTS (SELECT FROM unnest($1, $2) r (first, last) WHERE name BETWEEN r.first AND r.last)
            ) d ON true";
        let firsts = Vec::from_iter(prefixes.iter().map(|prefix| bound(prefix)));
        let lasts = Vec::from_iter(prefixes.iter().map(|prefix| last_with_prefix(prefix)));
        let (since, lane) = (since.cast_signed(), lane as i16);
        let parameters = [
            (&firsts as _, Type::TEXT_ARRAY),
            (&lasts as _, Type::TEXT_ARRAY),
            (&since as _, Type::INT8),
            (&lane as _, Type::INT2),
        ];
        page(&self.query(statement, &parameters).await?.1, |row| Ok((name(row)?, number(row, 1)?)))
    }

    /// All rows of a document, as they were at one moment.
    pub(crate) async fn rows(&self, doc: &DocId) -> Result<Option<Rows>, QueryError> {
        Ok(self.rows_of(std::slice::from_ref(doc)).await?.pop())
    }

    /// Like [`rows`](Self::rows), but a row that has an intact compact copy is replaced by that. Also returns whether
    /// the first is large and not compact, so that the document would load faster after a compaction.
    ///
    /// Releases 0.5.0 and 0.6.0 store such a copy in a column of a large first row. No release changes the deltas of a
    /// row, so a copy is never outdated, and the next compaction removes it with its row.
    pub(crate) async fn rows_to_load(&self, doc: &DocId) -> Result<Option<(Rows, bool)>, QueryError> {
        let mut found = self.select_rows(std::slice::from_ref(doc), "coalesce(compact, deltas)").await?;
        let Some(rows) = found.pop() else { return Ok(None) };
        let Some(first) = rows.rows.first().filter(|_| rows.head.kind == Kind::DOC) else {
            return Ok(Some((rows, false)));
        };
        let Some(delta) = decode_deltas(first).and_then(|mut deltas| deltas.pop()) else {
            // Perhaps only the copy is damaged.
            return Ok(self.rows(doc).await?.map(|rows| (rows, false)));
        };
        let lacks_blocks = first.len() >= BLOCKS_AFTER_BYTES && !AnyDoc::is_in_blocks(&delta);
        Ok(Some((rows, lacks_blocks)))
    }

    /// The rows of those of these documents that exist.
    pub(crate) async fn rows_of(&self, docs: &[DocId]) -> Result<Vec<Rows>, QueryError> {
        self.select_rows(docs, "deltas").await
    }

    async fn select_rows(&self, docs: &[DocId], deltas: &str) -> Result<Vec<Rows>, QueryError> {
        let columns = all_rows(deltas);
        let statement = format!(
            "SELECT w.name, h.kind, h.seq, h.version, {columns}, sync_is_damaged(w.name)
            FROM unnest($1) w (name) {HEAD_OF_NAME}"
        );
        let names = Vec::from_iter(docs.iter().map(DocId::as_str));
        let parameters = [(&names as _, Type::TEXT_ARRAY)];
        let (mut epoch, mut rows) = self.query(&statement, &parameters).await?;
        if self.mend(&rows).await? {
            (epoch, rows) = self.query(&statement, &parameters).await?;
        }
        self.await_standbys(&epoch, newest(&rows, 6)).await?;
        let exists = |row: &&Row| !matches!(row.try_get::<_, Option<i64>>(2), Ok(None));
        rows.iter().filter(exists).map(|row| Rows::read(&epoch, row)).collect()
    }

    /// Returns `false` if another daemon has compacted or deleted the document since its rows were read.
    pub(crate) async fn install(&self, snapshot: &Snapshot) -> Result<bool, QueryError> {
        let Snapshot { epoch, doc, base_seq, seq, version, encoded } = snapshot;
        let (doc, base_seq, seq, version) =
            (doc.as_str(), base_seq.cast_signed(), seq.cast_signed(), encode_version(version));
        let parameters = [
            (&doc as _, Type::TEXT),
            (&base_seq as _, Type::INT8),
            (&seq as _, Type::INT8),
            (&version as _, Type::BYTEA),
            (encoded as _, Type::BYTEA),
        ];
        Ok(only(self.query_in(epoch, "SELECT sync_compact($1, $2, $3, $4, $5)", &parameters).await?)?
            .try_get(0)?)
    }

    /// See [`Storage::list`](sync_daemon_store::storage::Storage::list).
    pub(crate) async fn list(
        &self,
        selection: &Selection,
        count: usize,
    ) -> Result<(Vec<Stored>, Option<String>), QueryError> {
        let statement = format!(
            "SELECT {HEAD}, h.bytes, {ACTIVITY} FROM unnest($1, $2) r (first, last), LATERAL (
                SELECT * FROM sync_heads WHERE name BETWEEN r.first AND r.last AND name > $3 ORDER BY name LIMIT $4
            ) h ORDER BY h.name LIMIT $4"
        );
        let (firsts, lasts) = ranges(selection);
        let (mut docs, mut after, mut looked_at) = (Vec::new(), bound(selection.after()), 0);
        let limit = count.clamp(1, MAX_LOOKED_AT);
        loop {
            let page = if looked_at == 0 { limit } else { limit.max(1024) };
            let parameters = [
                (&firsts as _, Type::TEXT_ARRAY),
                (&lasts as _, Type::TEXT_ARRAY),
                (&after as _, Type::TEXT),
                (&(page as i64) as _, Type::INT8),
            ];
            let (_, rows) = self.query(&statement, &parameters).await?;
            for row in &rows {
                let (doc, Update { kind, version, .. }) = head(row)?;
                (after, looked_at) = (doc.to_string(), looked_at + 1);
                if selection.has_text(&after) {
                    docs.push(Stored {
                        doc,
                        kind,
                        version,
                        bytes: number(row, 4)?,
                        activity: activity(row, 5)?,
                    });
                }
                if docs.len() >= limit || looked_at >= MAX_LOOKED_AT {
                    return Ok((docs, Some(after)));
                }
            }
            if rows.len() < page {
                return Ok((docs, None));
            }
        }
    }
}

/// Reads the columns of [`ACTIVITY`], which start at `first`.
pub(super) fn activity(row: &Row, first: usize) -> Result<Activity, QueryError> {
    let time_ms = row.try_get::<_, Option<i64>>(first + 1)?.map(i64::cast_unsigned);
    let writers = row.try_get::<_, Option<&str>>(first + 2)?.and_then(|json| serde_json::from_str(json).ok());
    let Some::<SortedMap<String, u64>>(writers) = writers else {
        return Ok(Activity::unknown(number(row, first)?));
    };
    Ok(Activity::new(
        time_ms,
        writers.into_iter().map(|(subject, position)| (position, subject.into())).collect(),
    ))
}

/// The first and the last possible name in each part of a selection, in order.
pub(super) fn ranges(selection: &Selection) -> (Vec<String>, Vec<String>) {
    let range = |(first, is_prefix): (&str, bool)| {
        (bound(first), if is_prefix { last_with_prefix(first) } else { first.to_owned() })
    };
    selection.ranges().into_iter().map(range).unzip()
}

/// A text that compares with all names as this one does. PostgreSQL refuses zero bytes, and no name has control characters.
fn bound(text: &str) -> String {
    text.replace('\0', "\u{1}")
}

/// A text that sorts after every name with this prefix, and before all later names.
pub(super) fn last_with_prefix(prefix: &str) -> String {
    let mut last = bound(prefix);
    last.extend(std::iter::repeat_n(char::MAX, DocId::MAX_BYTES.saturating_sub(prefix.len()) / 4 + 1));
    last
}

/// Reads rows whose last column is the horizon. If there is no document, one row has only that.
pub(super) fn page<T>(
    rows: &[Row],
    read: fn(&Row) -> Result<(DocId, T), QueryError>,
) -> Result<Page<T>, QueryError> {
    let horizon = rows.first().map_or(Ok(0), |row| number(row, row.len() - 1))?;
    Ok(Page { docs: rows.iter().filter(|row| has_name(row)).map(read).collect::<Result<_, _>>()?, horizon })
}

/// The highest of the feed positions in a column, which may have nulls.
pub(super) fn newest(rows: &[Row], column: usize) -> u64 {
    rows.iter().filter_map(|row| number(row, column).ok()).max().unwrap_or_default()
}

pub(super) fn has_name(row: &Row) -> bool {
    !matches!(row.try_get::<_, Option<&str>>(0), Ok(None))
}

pub(super) fn name(row: &Row) -> Result<DocId, QueryError> {
    let name: &str = row.try_get(0)?;
    name.parse()
        .map_err(|error| QueryError::new(format!("the row {name:?} of sync_documents is damaged: {error}")))
}

pub(super) fn number(row: &Row, column: usize) -> Result<u64, QueryError> {
    Ok(row.try_get::<_, i64>(column)?.max(0).cast_unsigned())
}

/// Reads the columns of [`HEAD`].
pub(super) fn head(row: &Row) -> Result<(DocId, Update), QueryError> {
    let (doc, kind) = (name(row)?, Kind(row.try_get::<_, i16>(1)? as u8));
    // A document with a damaged version shows what its deltas have once it is loaded.
    let bytes: &[u8] = row.try_get(3)?;
    let version = decode_version(&bytes[..bytes.len() - bytes.len() % 24]).unwrap_or_default();
    Ok((doc, Update { after: 0, seq: number(row, 2)?, kind, version, deltas: None }))
}
