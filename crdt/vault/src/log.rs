//! [`Log`]: the entries in the carrier of one document, and what a device has to apply or write.

use std::fmt;

use crdt_core::codec::{Reader, Writer};
use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Delta, Span, VersionVector};

use crate::crypto::{Random, hash};
use crate::entry::Kind;
use crate::error::{Fault, VaultError};
use crate::id::{CarrierId, Id, hex, is_derived};
use crate::keyring::Keyring;

/// A snapshot replaces the other entries once they have this many bytes, and twice as many as the largest one.
const MIN_BYTES_TO_COMPACT: usize = 32 << 10;
/// It also does so at this number of entries, because a new device checks the signature of each.
const MAX_ENTRIES: usize = 2_000;
/// An idle carrier may have twice the bytes of a snapshot, and this many more.
const IDLE_SLACK: usize = 1 << 10;
/// About how many bytes a carrier needs for an entry's key and its place in the map.
const BYTES_FOR_KEY: usize = 32;
/// This is more than an entry adds to its delta, so that one snapshot does not replace another without end.
const MIN_GAIN_IF_REFUSED: usize = 4 << 10;

/// The entries of one document.
///
/// The caller [sets](Self::set) what the carrier holds, applies the [`pending`](Self::pending) deltas to the document,
/// and then [seals](Self::seal) what the log [lacks](Self::due). That also repairs a carrier which has lost entries.
pub struct Log {
    carrier: CarrierId,
    name: Option<String>,
    entries: SortedMap<String, Entry>,
    /// The latest events in all entries that have been read or sealed, including those that are gone.
    seen: VersionVector,
}

struct Entry {
    bytes: Vec<u8>,
    content: Result<Content, Fault>,
}

struct Content {
    signer: Id,
    is_snapshot: bool,
    /// Whether it is a snapshot without the text that has been deleted.
    is_scrubbed: bool,
    /// How many events the signer's document had. This sorts most entries after those that they build on.
    events: u64,
    delta: Delta,
}

impl Content {
    /// Advances a version to the last events of this entry.
    fn advance(&self, version: &mut VersionVector) {
        for span in &self.delta.spans {
            version.advance(span.replica, span.to);
        }
    }
}

/// One transaction on a carrier.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Write {
    /// The key of the new entry.
    pub key: String,
    /// The new entry.
    pub bytes: Vec<u8>,
    /// The keys of the entries that it replaces.
    pub removed: Vec<String>,
}

/// An entry that is not part of the document.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Problem {
    /// Its key in the carrier.
    pub key: String,
    /// Why it is not.
    pub fault: Fault,
}

impl fmt::Debug for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Log").field("carrier", &self.carrier).finish_non_exhaustive()
    }
}

impl Log {
    /// An empty log.
    pub fn new(carrier: CarrierId) -> Self {
        Log { carrier, name: None, entries: SortedMap::new(), seen: VersionVector::new() }
    }

    /// The name of the document, once a snapshot has been read.
    pub fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    /// Takes over all that the carrier holds. Entries that have not changed are not read again.
    pub fn replace<'a>(&mut self, entries: impl IntoIterator<Item = (&'a str, &'a [u8])>) {
        let mut old = std::mem::take(&mut self.entries);
        for (key, bytes) in entries {
            self.entries.extend(old.remove_entry(key));
            self.set(key, Some(bytes));
        }
    }

    /// Takes over one key of the carrier. `None` says that the carrier no longer has it.
    pub fn set(&mut self, key: &str, bytes: Option<&[u8]>) {
        let Some(bytes) = bytes else { return drop(self.entries.remove(key)) };
        if self.entries.get(key).is_none_or(|entry| entry.bytes != bytes) {
            let fault = if key == key_of(bytes) { Fault::NoKey } else { Fault::Forged };
            self.entries.insert(key.to_owned(), Entry { bytes: bytes.to_vec(), content: Err(fault) });
        }
    }

    /// Checks and decrypts the entries that are new, or that have waited for their keys.
    pub fn read(&mut self, keyring: &Keyring) {
        for entry in self.entries.values_mut().filter(|entry| matches!(entry.content, Err(Fault::NoKey))) {
            entry.content = open(keyring, self.carrier, &entry.bytes, &mut self.name);
            if let Ok(content) = &entry.content {
                content.advance(&mut self.seen);
            }
        }
    }

    /// The keys, signers and deltas of the entries that a document at this version lacks, in the order to try them.
    ///
    /// An entry that has replaced a lost one comes after those that build on it, so repeat while the version changes.
    pub fn pending(&self, version: &VersionVector) -> Vec<(String, Id, Delta)> {
        let mut found =
            Vec::from_iter(self.contents().filter(|(_, content)| !content.delta.is_known_to(version)));
        found.sort_by_key(|(_, content)| (!content.is_snapshot, content.events));
        found.into_iter().map(|(key, it)| (key.clone(), it.signer, it.delta.clone())).collect()
    }

    /// Records that the document has refused the delta of an entry as invalid.
    pub fn reject(&mut self, key: &str) {
        self.entries.get_mut(key).into_iter().for_each(|entry| entry.content = Err(Fault::Damaged));
    }

    /// The entries that a document still lacks at this version, after the pending deltas have been tried.
    pub fn problems(&self, version: &VersionVector) -> Vec<Problem> {
        let problem = |(key, entry): (&String, &Entry)| match &entry.content {
            Ok(content) if content.delta.is_known_to(version) => None,
            Ok(_) => Some(Problem { key: key.clone(), fault: Fault::Gap }),
            Err(fault) => Some(Problem { key: key.clone(), fault: *fault }),
        };
        self.entries.iter().filter_map(problem).collect()
    }

    /// The part of a document's version that a new device could get from the log.
    pub fn covered(&self, version: &VersionVector) -> VersionVector {
        let applied =
            Vec::from_iter(self.contents().map(|(_, it)| it).filter(|it| it.delta.is_known_to(version)));
        let mut covered = VersionVector::new();
        // Only a snapshot has the name of the document.
        if applied.iter().any(|content| content.is_snapshot) {
            let mut spans = Vec::from_iter(applied.iter().flat_map(|content| &content.delta.spans));
            spans.sort_by_key(|span| span.after);
            for span in spans {
                if span.after <= covered.get(span.replica) {
                    covered.advance(span.replica, span.to);
                }
            }
        }
        covered
    }

    /// If the log lacks events of a document at this version, returns the version since which to [seal](Self::seal) a
    /// delta. That is the empty one if a snapshot is due.
    pub fn due(&self, keyring: &Keyring, version: &VersionVector) -> Option<VersionVector> {
        let covered = Some(self.covered(version)).filter(|covered| !covered.covers(version))?;
        let is_own = version.since(&covered).all(|span| may_sign(keyring.device(), &span));
        // Another device may have built on a lost edit, and this one on that device's edit. If one entry had all of this
        // device's edits since the loss, it and the other device's entry would wait for each other.
        let needs_snapshot = !is_own || self.has_lost_events(version, &covered) || self.is_overgrown(version);
        Some(if needs_snapshot { VersionVector::new() } else { covered })
    }

    /// A snapshot with fewer bytes than this is worth sealing, because it would halve the carrier. If a daemon has refused
    /// the carrier, a small gain may bring it below a quota. Making a snapshot takes time, so try it only after a pause.
    pub fn shrink_limit(&self, version: &VersionVector, is_refused: bool) -> Option<usize> {
        let size: usize = self.replaceable(version).map(|(_, entry)| entry.bytes.len() + BYTES_FOR_KEY).sum();
        if is_refused {
            return size.checked_sub(MIN_GAIN_IF_REFUSED);
        }
        Some(size.checked_sub(IDLE_SLACK)? / 2)
    }

    /// Whether an entry waits for its key or for earlier entries.
    pub(crate) fn is_incomplete(&self, version: &VersionVector) -> bool {
        self.problems(version).iter().any(|problem| !problem.fault.is_final())
    }

    pub(crate) fn carrier(&self) -> CarrierId {
        self.carrier
    }

    /// The latest events in the entries that have been read.
    pub(crate) fn version(&self) -> VersionVector {
        let mut version = VersionVector::new();
        for (_, content) in self.contents() {
            content.advance(&mut version);
        }
        version
    }

    /// Whether the entries that a document has applied reveal nothing that it has deleted or overwritten.
    pub(crate) fn is_scrubbed(&self, version: &VersionVector) -> bool {
        let mut applied = self.contents().map(|(_, it)| it).filter(|it| it.delta.is_known_to(version));
        applied.next().is_none_or(|first| first.is_scrubbed) && applied.next().is_none()
    }

    /// The signers of the snapshots, in an order that is the same on all devices.
    pub(crate) fn snapshot_signers(&self) -> Vec<Id> {
        let snapshots = self.contents().filter(|(_, content)| content.is_snapshot);
        snapshots.map(|(_, content)| content.signer).collect()
    }

    /// Whether the log lacks edits that this device has made itself.
    pub fn lacks_own(&self, keyring: &Keyring, version: &VersionVector) -> bool {
        version.since(&self.covered(version)).any(|span| keyring.device().owns(span.replica))
    }

    /// Makes an entry of the delta of the document `name` from `since`, as [`due`](Self::due) has returned it, to `version`.
    ///
    /// # Errors
    /// As for [`Keyring::check_writer`].
    pub fn seal(
        &mut self,
        keyring: &Keyring,
        name: &str,
        versions: (&VersionVector, &VersionVector),
        delta: Delta,
        random: Random<'_>,
    ) -> Result<Write, VaultError> {
        self.seal_entry(keyring, name, versions, delta, false, random)
    }

    pub(crate) fn seal_entry(
        &mut self,
        keyring: &Keyring,
        name: &str,
        (since, version): (&VersionVector, &VersionVector),
        delta: Delta,
        is_scrubbed: bool,
        random: Random<'_>,
    ) -> Result<Write, VaultError> {
        keyring.check_writer()?;
        let (is_snapshot, events) = (since.is_empty(), version.total());
        let mut payload = Writer::new();
        payload.u64(events);
        payload.str(if is_snapshot { name } else { "" });
        payload.bytes(&delta.to_bytes());
        if is_scrubbed {
            // Earlier releases take this byte for padding.
            payload.u8(1);
        }
        let kind = if is_snapshot { Kind::Snapshot } else { Kind::Edit };
        let bytes = keyring.seal(kind, self.carrier, &payload.into_body(), random)?;

        let replaced = self.replaceable(version).filter(|_| is_snapshot);
        let removed = Vec::from_iter(replaced.map(|(key, _)| key.clone()));
        removed.iter().for_each(|key| self.set(key, None));
        let (key, content) =
            (key_of(&bytes), Content { signer: keyring.device(), is_snapshot, is_scrubbed, events, delta });
        content.advance(&mut self.seen);
        self.entries.insert(key.clone(), Entry { bytes: bytes.clone(), content: Ok(content) });
        Ok(Write { key, bytes, removed })
    }

    fn contents(&self) -> impl Iterator<Item = (&String, &Content)> {
        self.entries.iter().filter_map(|(key, entry)| Some((key, entry.content.as_ref().ok()?)))
    }

    /// The entries that a snapshot of this version replaces. One that may still turn out to be valid has to stay.
    fn replaceable<'a>(
        &'a self,
        version: &'a VersionVector,
    ) -> impl Iterator<Item = (&'a String, &'a Entry)> {
        self.entries.iter().filter(|(_, entry)| match &entry.content {
            Ok(content) => content.delta.is_known_to(version),
            Err(fault) => fault.is_final(),
        })
    }

    /// Whether the log is known to have covered more of a document's version than it does now.
    fn has_lost_events(&self, version: &VersionVector, covered: &VersionVector) -> bool {
        if !covered.covers(&self.seen.meet(version)) {
            return true;
        }
        // After a restart, the only trace of a loss may be that a signer had more events than are left.
        let left = covered.total();
        self.contents().any(|(_, content)| content.events > left && content.delta.is_known_to(version))
    }

    fn is_overgrown(&self, version: &VersionVector) -> bool {
        let sizes = Vec::from_iter(self.replaceable(version).map(|(_, entry)| entry.bytes.len()));
        let largest = sizes.iter().copied().max().unwrap_or_default();
        let others = sizes.iter().sum::<usize>() - largest;
        sizes.len() >= MAX_ENTRIES || others > MIN_BYTES_TO_COMPACT.max(largest.saturating_mul(2))
    }
}

fn key_of(bytes: &[u8]) -> String {
    hex(&hash(bytes)[..8])
}

/// Whether an edit by this device may contain these events.
fn may_sign(device: Id, events: &Span) -> bool {
    device.owns(events.replica) || is_derived(events.replica)
}

fn open(
    keyring: &Keyring,
    carrier: CarrierId,
    bytes: &[u8],
    name: &mut Option<String>,
) -> Result<Content, Fault> {
    let opened = keyring.open(carrier, bytes)?;
    let mut reader = Reader::new(&opened.payload, &[]);
    let (events, named, delta) = (reader.u64()?, reader.str()?, Delta::from_bytes(reader.bytes()?)?);
    match opened.kind {
        Kind::Snapshot => match keyring.carrier(named).ok_or(Fault::NoKey)? {
            expected if expected == carrier => *name = Some(named.to_owned()),
            _ => return Err(Fault::Forged),
        },
        Kind::Edit if delta.spans.iter().all(|span| may_sign(opened.signer, span)) => {}
        _ => return Err(Fault::Unauthorized),
    }
    let is_scrubbed = matches!(reader.u8(), Ok(1));
    Ok(Content {
        signer: opened.signer,
        is_snapshot: opened.kind == Kind::Snapshot,
        is_scrubbed,
        events,
        delta,
    })
}
