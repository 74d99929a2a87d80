//! Reads the change feed.
//!
//! The position of a change starts with the id of its transaction. Transactions do not commit in that order, so the
//! feed shows only the changes before the *horizon*: the oldest transaction that is still running.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crdt::sync::{Interest, Kind};
use sync_daemon_store::feed::{Change, ChangeKind, ChangePage, Cursor};
use sync_daemon_store::storage::{Selection, kind_name};
use sync_daemon_store::version_token::VersionToken;
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::documents::{ACTIVITY, HEAD, activity, has_name, head, number, ranges};
use super::standbys::HAS_STANDBYS;
use super::{Database, Epoch, QueryError};

const END: &str =
    "SELECT coalesce(max(changed), 0) FROM sync_documents WHERE changed < (SELECT sync_horizon())";

impl Database {
    /// The position of the last change that the feed shows. It can go back when that document changes again.
    pub(crate) async fn feed_end(&self) -> Result<(Arc<Epoch>, u64), QueryError> {
        let (epoch, row) = self.query_one(&format!("SELECT ({END}), {HAS_STANDBYS}"), &[]).await?;
        self.has_standbys.store(row.try_get(1)?, Ordering::Relaxed);
        Ok((epoch, number(&row, 0)?))
    }

    /// How many documents have changed after a position, up to `limit`, whether or not the feed shows them yet.
    pub(crate) async fn count_changes(&self, position: u64, limit: u32) -> Result<u64, QueryError> {
        let statement = "SELECT count(*) FROM (SELECT FROM sync_documents WHERE changed > $1 ORDER BY changed LIMIT $2) d";
        let parameters = [(&signed(position) as _, Type::INT8), (&i64::from(limit) as _, Type::INT8)];
        number(&self.query_one(statement, &parameters).await?.1, 0)
    }

    /// Up to `limit` changes after a cursor. Returns `None` if the cursor is from another store, or from
    /// transactions that this database has lost. Fails if `epoch` has ended.
    ///
    /// The last page reaches `known_end` even if the end has gone back, or its reader would be woken again at once.
    pub(crate) async fn changes(
        &self,
        epoch: &Epoch,
        cursor: &Cursor,
        known_end: u64,
        scope: Interest,
        limit: usize,
    ) -> Result<Option<ChangePage>, QueryError> {
        // The outer range lets the planner use the index of names for a small folder.
        let in_scope = "name BETWEEN $2 AND $3
            AND (SELECT bool_or(name BETWEEN r.first AND r.last) FROM unnest($4, $5) r (first, last))";
        // A document whose last change is beyond the horizon hides its earlier ones, which the reader passes all the same.
        let first_hidden = format!(
            "SELECT min(p) FROM sync_documents d,
                LATERAL (SELECT d.created UNION ALL SELECT value::bigint FROM jsonb_each_text(d.writers)) w (p)
            WHERE changed >= (SELECT sync_horizon()) AND {in_scope} AND p > $9"
        );
        let statement = format!(
            "SELECT {HEAD}, h.created, ({first_hidden}), greatest(f.last, least($7, sync_horizon() - 1)),
                (SELECT coalesce(last_position, sync_position(pg_snapshot_xmax(pg_current_snapshot())))
                    FROM sync_epochs WHERE timeline = $8),
                {ACTIVITY}
            FROM ({END}) f (last) LEFT JOIN (
                SELECT * FROM sync_heads
                WHERE changed > $1 AND changed < (SELECT sync_horizon()) AND {in_scope}
                ORDER BY changed LIMIT $6
            ) h ON true ORDER BY h.changed"
        );
        let (firsts, lasts) = ranges(&Selection::new(scope, "", ""));
        let (position, known_end, one_more) =
            (signed(cursor.position()), signed(known_end), limit as i64 + 1);
        let (timeline, caught_up) = (cursor.timeline().cast_signed(), signed(cursor.caught_up()));
        let parameters = [
            (&position as _, Type::INT8),
            (&firsts.first() as _, Type::TEXT),
            (&lasts.last() as _, Type::TEXT),
            (&firsts as _, Type::TEXT_ARRAY),
            (&lasts as _, Type::TEXT_ARRAY),
            (&one_more as _, Type::INT8),
            (&known_end as _, Type::INT8),
            (&timeline as _, Type::INT8),
            (&caught_up as _, Type::INT8),
        ];
        let rows = self.query_in(epoch, &statement, &parameters).await?;
        let Some(first) = rows.first() else { return Ok(None) };
        if first.try_get::<_, Option<i64>>(7)?.is_none_or(|highest| signed(cursor.horizon()) > highest) {
            return Ok(None);
        }
        let last = number(first, 6)?;
        self.await_standbys(epoch, last).await?;
        let end = epoch.cursor_at(last.max(cursor.horizon()));
        let changes =
            rows.iter().filter(|row| has_name(row)).take(limit).map(|row| change(row, cursor, &end));
        let (mut changes, more) = (changes.collect::<Result<Vec<_>, _>>()?, rows.len() > limit);
        let after_last = changes.last().filter(|_| more).map(|change| change.cursor.clone());
        let cursor = after_last.unwrap_or_else(|| end.rewound(end.position(), cursor));
        let cursor =
            cursor.having_missed(first.try_get::<_, Option<i64>>(5)?.map_or(u64::MAX, i64::cast_unsigned));
        if let Some(last) = changes.last_mut() {
            last.cursor = cursor.clone();
        }
        Ok(Some(ChangePage::new(changes, cursor, more)))
    }
}

fn signed(position: u64) -> i64 {
    i64::try_from(position).unwrap_or(i64::MAX)
}

fn change(row: &Row, from: &Cursor, end: &Cursor) -> Result<Change, QueryError> {
    let (doc, head) = head(row)?;
    let change = match head.kind {
        Kind::DELETED => ChangeKind::Deleted,
        _ if number(row, 4)? > from.caught_up() => ChangeKind::Created,
        _ => ChangeKind::Changed,
    };
    let (edited, cursor) = (activity(row, 8)?.since(from.caught_up()), end.rewound(number(row, 8)?, from));
    Ok(Change::new(doc, kind_name(head.kind), change, VersionToken::short(head.version), edited, cursor))
}
