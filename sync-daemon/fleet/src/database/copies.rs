//! The compact copy of a large document's first row, from which the document loads lazily.
//!
//! It is a column of that row, which earlier releases never select. No release changes the deltas of a row: an edit adds
//! a row, and a compaction, an erasure or a deletion removes it. So a copy can be neither outdated nor left behind.

use std::sync::Arc;

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Document, Kind};
use crdt::{Delta, ReplicaId, Replicated, VersionVector};
use sync_daemon_store::platform;
use sync_daemon_store::storage::shared::apply_all;
use tokio_postgres::types::Type;

use super::{Database, QueryError, Rows, decode_deltas, encode_deltas};

/// A smaller row loads quickly in any form.
const MIN_BYTES: usize = 32 << 10;

impl Database {
    /// Like [`rows`](Self::rows), with an intact copy in place of the first. Also returns whether that row is large
    /// and lacks a copy.
    pub(crate) async fn rows_to_load(&self, doc: &DocId) -> Result<Option<(Rows, bool)>, QueryError> {
        let mut found = self.select_rows(std::slice::from_ref(doc), "coalesce(compact, deltas)").await?;
        let Some(rows) = found.pop() else { return Ok(None) };
        let Some(first) = rows.first_of_doc() else { return Ok(Some((rows, false))) };
        let Some(delta) = decode_deltas(first).and_then(|mut deltas| deltas.pop()) else {
            // Perhaps only the copy is damaged.
            return Ok(self.rows(doc).await?.map(|rows| (rows, false)));
        };
        let lacks_copy = first.len() >= MIN_BYTES && !AnyDoc::is_in_blocks(&delta);
        Ok(Some((rows, lacks_copy)))
    }

    /// Gives the first row of a document its copy, if it lacks one and gains from it.
    pub(crate) async fn add_copy(&self, doc: &DocId) -> Result<(), QueryError> {
        let select = format!(
            "SELECT seq, deltas FROM (SELECT * FROM sync_deltas WHERE name = $1 ORDER BY seq LIMIT 1) x
            WHERE kind = {} AND compact IS NULL AND length(deltas) >= {MIN_BYTES}",
            Kind::DOC.0
        );
        let name = doc.as_str();
        let (_, mut rows) = self.query(&select, &[(&name, Type::TEXT)]).await?;
        let Some(row) = rows.pop() else { return Ok(()) };
        let seq: i64 = row.try_get(0)?;
        let original: Vec<u8> = row.try_get(1)?;
        let made = platform::offload(move || copy_of(&original).map(|copy| (original, copy))).await;
        let Some((original, copy)) = made.flatten() else { return Ok(()) };

        // An erasure or a restore may have put another row under the same number.
        let update = "UPDATE sync_deltas SET compact = $4 WHERE name = $1 AND seq = $2 AND deltas = $3";
        let parameters = [
            (&name as _, Type::TEXT),
            (&seq as _, Type::INT8),
            (&original as _, Type::BYTEA),
            (&copy as _, Type::BYTEA),
        ];
        self.pool.query(update, &parameters).await.map(drop)
    }
}

/// Returns `None` if the row is damaged or gains nothing, or if its copy does not load back.
fn copy_of(row: &[u8]) -> Option<Vec<u8>> {
    let content = load(decode_deltas(row)?)?;
    let copy = encode_deltas(&[Arc::new(content.to_compact()?)]);
    let lazy = load(decode_deltas(&copy)?)?;
    // What a new peer would get decodes every block, and is refused if one is malformed.
    let whole = lazy.delta_since(&VersionVector::new());
    let mut peer = AnyDoc::create(Kind::DOC, ReplicaId::MIN)?;
    peer.verify(&whole).ok()?;
    peer.apply(&whole).ok()?;
    (peer.version() == content.version()).then_some(copy)
}

fn load(deltas: Vec<Delta>) -> Option<AnyDoc> {
    let mut content = AnyDoc::create(Kind::DOC, ReplicaId::MIN)?;
    apply_all(deltas, &mut |delta| content.apply_stored(delta).map(drop)).ok()?;
    Some(content)
}
