//! Commits a batch of deltas and side records in one transaction.

use std::sync::Arc;

use crdt::VersionVector;
use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::{DocId, Kind};
use serde_json::Value;
use sync_daemon_store::lanes::lane;
use sync_daemon_store::storage::shared::Predecessor;
use sync_daemon_store::storage::{Guard, Space, Violation};
use tokio_postgres::types::Type;

use super::documents::number;
use super::epoch::only;
use super::{Database, Epoch, QueryError, encode_version};

/// What a batch has for one document.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) doc: DocId,
    pub(crate) kind: Kind,
    pub(crate) version: VersionVector,
    /// [Encoded](super::encode_deltas) deltas.
    pub(crate) deltas: Vec<u8>,
    /// The subjects of their [stamps](sync_daemon_store::feed::Stamp).
    pub(crate) writers: SortedSet<Arc<str>>,
    pub(crate) guard: Option<Box<Guard>>,
    pub(crate) after: Predecessor,
}

/// The content of one transaction. It can be sent again after an error, and is then committed only once.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    /// The daemon that sends it, and a number that grows with each of its batches.
    pub(crate) writer: u64,
    pub(crate) number: u64,
    /// At most one for each document.
    pub(crate) entries: Vec<Entry>,
    /// New values of side records by their stored keys; `None` removes a record.
    pub(crate) records: SortedMap<Vec<u8>, Option<Vec<u8>>>,
}

/// What became of an entry.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Outcome {
    /// It is the document's commit with this number.
    Committed(u64),
    Refused(Violation),
    /// It builds on another epoch, and was not committed.
    Outdated,
}

impl Database {
    /// Returns the outcome of each entry, and the documents that should be compacted. With `leader`, the stored key and the
    /// fencing number of a lease, the commit fails unless that is the latest grant.
    pub(crate) async fn commit(
        &self,
        epoch: &Epoch,
        batch: &Batch,
        leader: Option<(&[u8], u64)>,
    ) -> Result<(Vec<Outcome>, Vec<DocId>), QueryError> {
        let entries = batch.entries.iter();
        let guards = entries.clone().map(|entry| entry.guard.as_deref());
        let fences = guards.clone().map(|guard| guard?.fence.as_ref());
        let swaps = guards.clone().map(|guard| guard?.swap.as_ref());
        let seen = guards
            .map(|guard| guard.filter(|guard| guard.if_unchanged).map(|guard| guard.seen.cast_signed()));
        let lease_keys =
            fences.clone().map(|fence| fence.map(|(name, _)| Space::Leases.key(name.as_bytes())));
        let known = entries.clone().map(|entry| entry.after.seq_in(epoch.generation()).map(u64::cast_signed));
        let writers =
            entries.clone().map(|entry| Value::from_iter(entry.writers.iter().map(|it| &**it)).to_string());
        let rows = self
            .run_in(
                epoch,
                "SELECT *, sync_horizon() FROM sync_commit(
                    $1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13, $14, $15, $16, $17, $18, $19, $20, $21)",
                &[
                    (&batch.writer.cast_signed(), Type::INT8),
                    (&batch.number.cast_signed(), Type::INT8),
                    (&leader.map(|(key, _)| key), Type::BYTEA),
                    (&leader.map(|(_, fence)| fence.cast_signed()), Type::INT8),
                    (&Vec::from_iter(entries.clone().map(|entry| entry.doc.as_str())), Type::TEXT_ARRAY),
                    (&Vec::from_iter(entries.clone().map(|entry| i16::from(lane(&entry.doc)))), Type::INT2_ARRAY),
                    (&Vec::from_iter(entries.clone().map(|entry| i16::from(entry.kind.0))), Type::INT2_ARRAY),
                    (&Vec::from_iter(entries.clone().map(|entry| encode_version(&entry.version))), Type::BYTEA_ARRAY),
                    (&Vec::from_iter(entries.map(|entry| &entry.deltas)), Type::BYTEA_ARRAY),
                    (&Vec::from_iter(seen), Type::INT8_ARRAY),
                    (&Vec::from_iter(lease_keys), Type::BYTEA_ARRAY),
                    (&Vec::from_iter(fences.map(|fence| Some(fence?.1.cast_signed()))), Type::INT8_ARRAY),
                    (&Vec::from_iter(swaps.clone().map(|swap| swap.map(|swap| swap.space.key(&swap.key)))), Type::BYTEA_ARRAY),
                    (&Vec::from_iter(swaps.clone().map(|swap| swap?.old.as_ref())), Type::BYTEA_ARRAY),
                    (&Vec::from_iter(swaps.map(|swap| Some(&swap?.new))), Type::BYTEA_ARRAY),
                    (&Vec::from_iter(batch.records.keys()), Type::BYTEA_ARRAY),
                    (&Vec::from_iter(batch.records.values()), Type::BYTEA_ARRAY),
                    (&epoch.id(), Type::INT8),
                    (&self.history.confirmed_batch(batch.writer), Type::INT8),
                    (&Vec::from_iter(known), Type::INT8_ARRAY),
                    (&Vec::from_iter(writers), Type::TEXT_ARRAY),
                ],
            )
            .await?;
        let row = only(rows)?;
        self.history.confirm_batch(batch.writer, batch.number);
        epoch.mark_replicated(number(&row, 2)?);
        let outcomes = row.try_get::<_, Vec<i64>>(0)?.into_iter().map(|outcome| match outcome {
            1.. => Outcome::Committed(outcome.cast_unsigned()),
            -3 => Outcome::Refused(Violation::Fenced),
            -4 => Outcome::Outdated,
            _ => Outcome::Refused(Violation::Conflict),
        });
        let due = row.try_get::<_, Vec<&str>>(1)?.into_iter().filter_map(|name| name.parse().ok());
        Ok((outcomes.collect(), due.collect()))
    }
}
