//! [`DeletedPrefixes`]: the prefixes that were deleted as a whole, and what that means for each document.
//!
//! A prefix has up to two *records*, which are tombstones under reserved names. So every release stores and relays them, and
//! concurrent ones merge. Each has one number in its version:
//!
//! - The record of the deletion has a *floor*. The documents under the prefix whose [generation](DocId::generation) is below
//!   the floor are dead, and stay so.
//! - The record of the reuse has the floor up to which somebody has reused the prefix. While that is lower, nothing can be
//!   written under the prefix. Afterwards, each name goes to its first generation that is not dead.
//!
//! Whether a document is dead thus depends only on its id. It does not matter in which order a peer gets records and documents.

use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Delta, ReplicaId, VersionVector};

use crate::{DocId, Interest, Kind};

/// What the names of all records start with. The name of an attachment has a document's name between the two marks.
pub const RECORDS: &str = "\u{fdd0}\u{fdd0}";
/// The longest prefix that can be deleted, in bytes.
pub const MAX_PREFIX_BYTES: usize = 512;
/// The highest floor. After a reuse, each name needs a tombstone for each generation below it.
pub const MAX_FLOOR: u32 = 1024;
/// The characters that end a folder. Only a folder can be deleted, so that `teams/acme` never covers `teams/acme2`.
const SEPARATORS: [char; 2] = ['/', ':'];

const DELETION: &str = "deleted";
const REUSE: &str = "reused";
/// The entry of a record's version that has its number.
const FLOOR: ReplicaId = ReplicaId::from_u128(0xded3 << 96);
/// The upper half of the entries that say what a deleter had. The lower half is a fingerprint of that.
const SEEN: u128 = 0xded4 << 96;
/// The entry with the highest floor whose deleter had synced the prefix with another daemon.
const SHARED: ReplicaId = ReplicaId::from_u128(0xded6 << 96);

/// What the deleted prefixes mean for a document.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fate<'a> {
    /// No deletion concerns it.
    Alive,
    /// It is dead, and this prefix has not been reused.
    Deleted(&'a str),
    /// It is dead, and its name has gone to a later generation. An ordinary tombstone may say so.
    Superseded,
    /// It is not dead, but under this deleted prefix. It may be ahead of the record of a reuse.
    Closed(&'a str),
}

/// What the records of one prefix say.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Deletion {
    /// The version of the deletion's record.
    version: VersionVector,
    reused_up_to: u32,
}

impl Deletion {
    /// The first generation that is not dead.
    pub fn floor(&self) -> u32 {
        floor_in(&self.version).max(self.reused_up_to)
    }

    /// Whether documents can be written under the prefix again.
    pub fn is_reused(&self) -> bool {
        self.reused_up_to == self.floor()
    }

    /// Whether the record of the last deletion has arrived, and not only that of its reuse.
    pub fn has_record(&self) -> bool {
        floor_in(&self.version) == self.floor()
    }

    /// Whether the last deleter had ever synced the prefix with another daemon. If not, it may have meant only its own documents.
    pub fn is_shared(&self) -> bool {
        self.version.get(SHARED) >= self.floor().into()
    }

    /// Whether the documents that some deleter had under the prefix had exactly this fingerprint.
    pub fn has_seen(&self, fingerprint: u64) -> bool {
        self.version.get(seen(fingerprint)) > 0
    }
}

/// The deleted prefixes that a daemon knows.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DeletedPrefixes(SortedMap<String, Deletion>);

impl DeletedPrefixes {
    /// Adds what a tombstone says, if it is a record. Returns whether that is new.
    pub fn merge(&mut self, record: &DocId, version: &VersionVector) -> bool {
        let Some((prefix, role)) = parse(record).filter(|_| floor_in(version) > 0) else { return false };
        let deletion = self.0.entry(prefix.to_owned()).or_default();
        let before = deletion.clone();
        if role == DELETION {
            deletion.version.merge(version);
        } else {
            deletion.reused_up_to = deletion.reused_up_to.max(floor_in(version));
        }
        *deletion != before
    }

    /// What is known about exactly this prefix.
    pub fn get(&self, prefix: &str) -> Option<&Deletion> {
        self.0.get(prefix)
    }

    /// All prefixes, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Deletion)> {
        self.0.iter().map(|(prefix, deletion)| (prefix.as_str(), deletion))
    }

    /// The outermost deleted prefix of a name that has not been reused.
    pub fn closing(&self, name: &str) -> Option<&str> {
        self.covering(name).find(|(_, deletion)| !deletion.is_reused()).map(|(prefix, _)| prefix)
    }

    /// The highest generation at which a reuse has made names under a prefix start.
    pub fn highest_start_under(&self, prefix: &str) -> u32 {
        let overlaps = |other: &str| other.starts_with(prefix) || prefix.starts_with(other);
        let overlapping = self.iter().filter(|(other, _)| overlaps(other));
        overlapping.map(|(_, deletion)| deletion.reused_up_to).max().unwrap_or(0)
    }

    /// The parts of an attachment share the fate of their document.
    pub fn fate(&self, doc: &DocId) -> Fate<'_> {
        if self.0.is_empty() {
            return Fate::Alive;
        }
        let name = owner_name(doc);
        let Some(floor) = self.covering(name).map(|(_, deletion)| deletion.floor()).max() else {
            return Fate::Alive;
        };
        let generation = if is_part(doc) {
            name.parse().map_or(0, |owner: DocId| owner.generation())
        } else {
            doc.generation()
        };
        match (generation < floor, self.closing(name)) {
            (true, Some(prefix)) => Fate::Deleted(prefix),
            (true, None) => Fate::Superseded,
            (false, Some(prefix)) => Fate::Closed(prefix),
            (false, None) => Fate::Alive,
        }
    }

    /// Whether no peer may keep a document with this id and kind.
    pub fn is_dead(&self, doc: &DocId, kind: Kind) -> bool {
        match self.fate(doc) {
            Fate::Deleted(_) => true,
            Fate::Superseded => kind != Kind::DELETED || is_part(doc),
            Fate::Alive | Fate::Closed(_) => false,
        }
    }

    /// The deleted prefixes of a name, the outermost first.
    fn covering<'a>(&'a self, name: &str) -> impl Iterator<Item = (&'a str, &'a Deletion)> {
        let found = folders(name).filter_map(|folder| self.0.get_key_value(folder));
        found.map(|(prefix, deletion)| (prefix.as_str(), deletion))
    }
}

/// The prefixes of a name that can be deleted, the shortest first.
pub fn folders(name: &str) -> impl Iterator<Item = &str> {
    let ends = name.match_indices(SEPARATORS).map(|(at, _)| at + 1);
    ends.take_while(|end| *end <= MAX_PREFIX_BYTES).filter_map(|end| name.get(..end))
}

/// Whether a prefix can be deleted.
pub fn is_folder(prefix: &str) -> bool {
    let has_mark = prefix.contains([DocId::PART_MARK, DocId::GENERATION_MARK]);
    folders(prefix).last() == Some(prefix) && !has_mark && prefix.parse::<DocId>().is_ok()
}

/// Whether a name is reserved for records.
pub fn is_record(doc: &DocId) -> bool {
    doc.as_str().starts_with(RECORDS)
}

/// The prefix that a record is about.
pub fn prefix_of(record: &DocId) -> Option<&str> {
    parse(record).map(|(prefix, _)| prefix)
}

/// The prefix that a record deletes.
pub fn deleted_by(record: &DocId) -> Option<&str> {
    parse(record).filter(|(_, role)| *role == DELETION).map(|(prefix, _)| prefix)
}

/// The record that deletes a prefix up to a floor. `fingerprint` is that of the documents which the deleter has there.
pub fn deletion_record(
    prefix: &str,
    floor: u32,
    fingerprint: u64,
    is_shared: bool,
) -> Option<(DocId, Delta)> {
    let mut entries = vec![(FLOOR, floor.into()), (seen(fingerprint), 1)];
    if is_shared {
        entries.push((SHARED, floor.into()));
    }
    record(prefix, DELETION, &entries)
}

/// The record that reuses a prefix which was deleted up to a floor.
pub fn reuse_record(prefix: &str, floor: u32) -> Option<(DocId, Delta)> {
    record(prefix, REUSE, &[(FLOOR, floor.into())])
}

/// The records of the prefixes that are wholly within these documents.
pub fn records_within(docs: &Interest) -> Interest {
    let prefixes = docs.outermost().into_iter().filter(|prefix| may_start_folder(prefix));
    Interest { prefixes: prefixes.map(|prefix| format!("{RECORDS}{prefix}")).collect(), names: Vec::new() }
}

/// The records of all prefixes that have any of these documents.
pub fn records_about(docs: &Interest) -> Interest {
    let starts = docs.prefixes.iter().map(String::as_str).chain(docs.names.iter().map(DocId::as_str));
    let outer = starts.flat_map(folders).filter(|folder| may_start_folder(folder));
    let mut all = records_within(docs);
    all.prefixes.extend(outer.map(|folder| format!("{RECORDS}{folder}{}", DocId::PART_MARK)));
    Interest { prefixes: all.outermost().into_iter().map(str::to_owned).collect(), names: Vec::new() }
}

fn may_start_folder(prefix: &str) -> bool {
    prefix.len() <= MAX_PREFIX_BYTES && !prefix.contains([DocId::PART_MARK, DocId::GENERATION_MARK])
}

fn record(prefix: &str, role: &str, entries: &[(ReplicaId, u64)]) -> Option<(DocId, Delta)> {
    let id = format!("{RECORDS}{prefix}{}{role}", DocId::PART_MARK).parse().ok()?;
    let version = VersionVector::from_iter(entries.iter().copied());
    let spans = version.since(&VersionVector::new()).collect();
    is_folder(prefix).then_some((id, Delta { spans, ..Delta::default() }))
}

fn parse(record: &DocId) -> Option<(&str, &str)> {
    let (prefix, role) = record.as_str().strip_prefix(RECORDS)?.split_once(DocId::PART_MARK)?;
    (is_folder(prefix) && [DELETION, REUSE].contains(&role)).then_some((prefix, role))
}

fn floor_in(version: &VersionVector) -> u32 {
    version.get(FLOOR).min(MAX_FLOOR.into()) as u32
}

fn seen(fingerprint: u64) -> ReplicaId {
    ReplicaId::from_u128(SEEN | u128::from(fingerprint))
}

pub(crate) fn is_part(doc: &DocId) -> bool {
    doc.as_str().starts_with(DocId::PART_MARK)
}

/// The id of the document that a part belongs to. It is empty for a record, and any other id stands for itself.
fn owner_name(doc: &DocId) -> &str {
    let rest = doc.as_str().strip_prefix(DocId::PART_MARK);
    rest.and_then(|rest| rest.split(DocId::PART_MARK).next()).unwrap_or(doc.as_str())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const PREFIXES: [&str; 4] = ["a/", "a/b/", "a/b:", "ab/"];
    const NAMES: [&str; 7] = ["a", "a/", "a/b", "a/b/c", "a/b:c", "ab/c", "b/a/c"];

    /// A prefix, a floor, and whether it is a reuse.
    type Step = (&'static str, u32, bool);

    fn table(steps: &[Step]) -> DeletedPrefixes {
        let mut table = DeletedPrefixes::default();
        for &(prefix, floor, is_reuse) in steps {
            let record =
                if is_reuse { reuse_record(prefix, floor) } else { deletion_record(prefix, floor, 7, true) };
            let (id, delta) = record.unwrap();
            table.merge(&id, &delta.spans.iter().map(|span| (span.replica, span.to)).collect());
        }
        table
    }

    proptest! {
        #[test]
        fn the_fate_of_a_document_follows_from_the_records_in_any_order(
            steps in prop::collection::vec((prop::sample::select(&PREFIXES[..]), 1..4u32, any::<bool>()), 0..8),
        ) {
            let merged = table(&steps);
            let reversed_twice = Vec::from_iter(steps.iter().rev().chain(&steps).copied());
            prop_assert_eq!(&merged, &table(&reversed_twice));

            for (name, generation) in NAMES.iter().flat_map(|name| (0..4).map(move |it| (name, it))) {
                let covering = Vec::from_iter(steps.iter().filter(|(prefix, ..)| name.starts_with(prefix)));
                let is_dead = covering.iter().any(|(_, floor, _)| generation < *floor);
                let is_reused = |step: &Step| covering.iter().any(|it| it.2 && it.0 == step.0 && it.1 >= step.1);
                let is_closed = covering.iter().any(|step| !is_reused(step));

                let suffix = format!("{}{generation}", DocId::GENERATION_MARK);
                let id = format!("{name}{}", if generation == 0 { "" } else { &suffix });
                let part = format!("{0}{id}{0}p/u0/0", DocId::PART_MARK);
                for doc in [id, part] {
                    prop_assert_eq!(merged.is_dead(&doc.parse().unwrap(), Kind::DOC), is_dead, "{}", doc);
                }
                prop_assert_eq!(merged.closing(name).is_some(), is_closed, "{}", name);
            }
        }
    }
}
