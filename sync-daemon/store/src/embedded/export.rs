//! Reading an open store for a backup. Every function blocks, and uses a short transaction of its own.

use std::ops::Bound;
use std::sync::Arc;

use crdt::VersionVector;
use crdt::doc::AnyDoc;
use crdt::sync::DocId;

use super::reader::Reader;
use super::retention::marks::{MARKS, Marks};
use super::retention::{TIME, WALL_TIME};
use super::tables::{self, INDEX, META, PLACES};
use super::{Error, Store, reading};
use crate::lanes::LANES;
use crate::platform;
use crate::storage::snapshot::{Arrival, Snapshot};

/// When the events of a document arrived, as far as the tables know.
#[derive(Debug, Default)]
pub struct Arrivals {
    known: Vec<Arrival>,
    /// The version that they account for; `None` if the store has no retention periods.
    version: Option<VersionVector>,
}

impl Arrivals {
    /// Adds them to a snapshot of the document. Events that are not in the tables yet count as arriving now.
    pub fn add_to(self, mut snapshot: Snapshot) -> Snapshot {
        let Some(version) = self.version else { return snapshot };
        let newer = snapshot.delta.spans.iter().filter(|span| version.get(span.replica) < span.to);
        let authors = newer.map(|span| (span.replica, version.get(span.replica))).collect();
        let now = platform::wall_clock_ms();
        let latest = Arrival { first_ms: now, last_ms: now, authors };
        snapshot.arrivals = self.known;
        snapshot.arrivals.extend(Some(latest).filter(|latest| !latest.authors.is_empty()));
        snapshot
    }
}

impl Store {
    /// The documents with records in the log, which the tables may not list yet.
    pub fn logged_names(&self) -> Vec<DocId> {
        (0..LANES as u8).flat_map(|lane| self.state.memtable().select(lane, |_| true).into_keys()).collect()
    }

    /// How many documents the tables list; 0 if they cannot be read.
    pub fn listed_documents(&self) -> u64 {
        reading(|| self.db.begin_read().and_then(|tx| INDEX.read(&tx)?.len())).unwrap_or_default()
    }

    /// The first `limit` documents in the tables whose names come after `after`, whether or not the peer serves
    /// them.
    pub fn names_after(&self, after: &str, limit: usize) -> Result<Vec<DocId>, Error> {
        reading(|| {
            let tx = self.db.begin_read()?;
            let index = INDEX.read(&tx)?;
            if index.len()? != PLACES.read(&tx)?.len()? {
                return Err("a document is missing from the index".into());
            }
            let rows = index.range((Bound::Excluded(after), Bound::Unbounded))?;
            rows.take(limit).map(|row| Ok(row?.0.value().parse()?)).collect()
        })
    }

    /// Loads a document on this thread. Returns `None` if it has been removed, as happens under a deleted prefix. If
    /// loading fails, its lane is told, and repairs or quarantines it.
    pub fn load_uncached(&self, doc: &DocId) -> Result<Option<Box<AnyDoc>>, Error> {
        let reader = Reader::new(Arc::clone(&self.db), Arc::clone(&self.state));
        let read = reading(|| reader.read_if_present(doc));
        read.inspect_err(|error| self.state.mark_suspect(doc, error))
    }

    /// The retention marks of a document, in wall-clock time. Without them its period only starts anew, so
    /// unreadable marks are left out.
    pub fn arrivals(&self, doc: &DocId) -> Arrivals {
        if !self.state.retention().is_on() {
            return Arrivals::default();
        }
        reading(|| self.read_arrivals(doc)).unwrap_or_default()
    }

    fn read_arrivals(&self, doc: &DocId) -> Result<Arrivals, Error> {
        let tx = self.db.begin_read()?;
        let version = Some(tables::row_in(&tx, doc.as_str())?.map(|row| row.version).unwrap_or_default());
        let (meta, marks) = (META.read(&tx)?, MARKS.read(&tx)?);
        let (Some(marks), Some(time), Some(wall_time)) =
            (marks.get(doc.as_str())?, meta.get(TIME)?, meta.get(WALL_TIME)?)
        else {
            return Ok(Arrivals { known: Vec::new(), version });
        };
        let to_wall = |at: u64| wall_time.value().saturating_sub(time.value().saturating_sub(at));
        let known = Marks::from_bytes(marks.value())?.0.into_iter().map(|mark| Arrival {
            first_ms: to_wall(mark.first),
            last_ms: to_wall(mark.last),
            authors: mark.authors,
        });
        Ok(Arrivals { known: known.collect(), version })
    }
}
