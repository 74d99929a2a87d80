//! The stored size of each document, for quotas.

use crdt::sync::{DocId, Kind};
use redb::ReadableDatabase;

use super::memtable::Logged;
use super::tables::redb_file::reading;
use super::tables::{self, INDEX};
use super::{RESET, Store};
use crate::lane::LANES;

impl Store {
    /// Reports the kind and the bytes of each document under a prefix, in the tables and the log together.
    /// This reads the index from disk, so it must not run in a lane.
    pub(crate) fn sizes(&self, prefix: &str, each: &impl Fn(&DocId, Kind, u64)) -> Result<(), String> {
        let memtable = self.state.memtable();
        let logged =
            (0..LANES as u8).flat_map(|lane| memtable.select(lane, |doc| doc.as_str().starts_with(prefix)));
        let mut logged: std::collections::BTreeMap<DocId, Logged> = logged.collect();
        let size = |logged: &Logged| logged.deltas.iter().map(|delta| delta.body.len() as u64).sum::<u64>();
        let scan = || {
            let tx = self.db.begin_read()?;
            for found in tables::rows(&INDEX.read(&tx)?, prefix)? {
                let (doc, row) = found?;
                match logged.get(&doc) {
                    Some(newer) if !newer.continues(row.kind) => {}
                    _ => {
                        // The deltas may have been checkpointed since they were selected.
                        let newer = logged.remove(&doc).filter(|newer| !row.version.covers(&newer.version()));
                        each(&doc, row.kind, row.bytes() + newer.as_ref().map_or(0, size));
                    }
                }
            }
            Ok(())
        };
        reading(scan).map_err(|error| error.to_string())?;
        for (doc, logged) in logged.iter().filter(|(_, logged)| logged.kind != RESET) {
            each(doc, logged.kind, size(logged));
        }
        Ok(())
    }
}
