//! [`Timelines`]: which run of the store made which changes, so that a cursor from another history is recognized.
//!
//! Each start begins a timeline with a random id. If a data directory is replaced by an earlier copy of itself,
//! the numbers after that copy are used again, but in a timeline that the old cursors do not name.

use redb::{Database, ReadTransaction, ReadableDatabase, WriteTransaction};

use super::rows;
use crate::embedded::Error;
use crate::embedded::tables::checksum::Definition;
use crate::embedded::tables::{self, META};
use crate::platform;

/// The id of each timeline, by the number of its first change.
pub(in crate::embedded) const TIMELINES: Definition<u64, u64> = Definition::new("timelines.checked");

/// The rows of [`TIMELINES`], in order.
#[derive(Debug, Default)]
pub(super) struct Timelines(Vec<(u64, u64)>);

impl Timelines {
    pub(super) fn read(tx: &ReadTransaction) -> Result<Self, Error> {
        let table = TIMELINES.read(tx)?;
        let rows = table.iter()?.map(|row| row.map(|(first, id)| (first.value(), id.value())));
        Ok(Timelines(rows.collect::<Result<_, _>>()?))
    }

    /// The id of the timeline that a change belongs to. The number 0, before all changes, belongs to the first.
    pub(super) fn of(&self, number: u64) -> u64 {
        let earlier = self.0.partition_point(|(first, _)| *first <= number);
        self.0.get(earlier.saturating_sub(1)).map_or(0, |(_, id)| *id)
    }
}

/// Starts the feed of a store that has none.
pub(in crate::embedded) fn create(tx: &WriteTransaction) -> Result<(), Error> {
    META.write(tx)?.insert(rows::END, 0)?;
    TIMELINES.write(tx)?.insert(0, platform::new_number())?;
    Ok(())
}

/// Begins a timeline with the next change. It replaces one that had no changes, which no cursor names.
pub(in crate::embedded) fn begin(db: &Database) -> Result<(), Error> {
    let (end, tx) = (rows::end(&db.begin_read()?)?, tables::begin(db)?);
    TIMELINES.write(&tx)?.insert(end + 1, platform::new_number())?;
    Ok(tx.commit()?)
}

/// Invalidates all cursors, because records are lost and the numbers of the later ones will differ.
pub(in crate::embedded) fn forget(db: &Database) -> Result<(), Error> {
    let tx = tables::begin(db)?;
    let mut timelines = TIMELINES.write(&tx)?;
    timelines.clear()?;
    timelines.insert(0, platform::new_number())?;
    drop(timelines);
    Ok(tx.commit()?)
}
