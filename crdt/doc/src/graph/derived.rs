//! Derived ids: the authors of events that several replicas may write independently, and that must count once.
//!
//! Such an id is a hash of its events. Replicas that write the same events choose the same id, so merging treats the
//! events as duplicates. To every release they are ordinary events of one more replica.
//!
//! | bytes | content |
//! |---|---|
//! | 0 to 2 | [`PREFIX`] |
//! | 3 | the [`Purpose`] |
//! | 4 to 9 | a hash of the place, which ids for different content at one place share |
//! | 10 to 15 | a hash of the events |

use crdt_core::{Dot, ReplicaId, VersionVector};
use siphasher::sip::SipHasher24;

/// It is low, so that a derived id loses a tie against almost every random one.
const PREFIX: [u8; 3] = [0x00, 0x00, 0xde];
const HASH_BYTES: usize = 6;
/// The length of the part of an id that names its purpose and place.
const PLACE_END: usize = PREFIX.len() + 1 + HASH_BYTES;

/// What the events of a derived id write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    /// One part of a document's initial content.
    Initial = 0xa1,
    /// The copy of a plain value from which a text, counter or set continues.
    Conversion = 0xa2,
    /// The subtraction that resets a counter.
    Reset = 0xa3,
    /// The withdrawal of initial content that has met other content under its key.
    Withdrawal = 0xa4,
    /// An empty event, which says that a plain initial value stands for a text or a counter.
    InitialType = 0xa5,
    /// The serde default of a field, from which an update continues.
    Default = 0xa6,
    /// The undo of a reset, of another such undo, or of the deletion of a text or counter.
    Reversal = 0xa7,
    /// The first content of a rich text.
    InitialBlocks = 0xa8,
}

impl Purpose {
    /// The purpose of an id, if it is a derived one.
    pub fn of(id: ReplicaId) -> Option<Purpose> {
        let byte = *id.as_bytes().strip_prefix(&PREFIX)?.first()?;
        use Purpose::{
            Conversion, Default, Initial, InitialBlocks, InitialType, Reset, Reversal, Withdrawal,
        };
        [Initial, Conversion, Reset, Withdrawal, InitialType, Default, Reversal, InitialBlocks]
            .into_iter()
            .find(|known| *known as u8 == byte)
    }

    /// The ids of a version that have this purpose, in order. Derived ids come first, so others cost no time.
    pub(crate) fn ids_in(self, version: &VersionVector) -> impl Iterator<Item = ReplicaId> + '_ {
        let start = [PREFIX[0], PREFIX[1], PREFIX[2], self as u8];
        let ids =
            version.iter().map(|(id, _)| id).take_while(move |id| id.as_bytes()[..start.len()] <= start[..]);
        ids.filter(move |id| id.as_bytes().starts_with(&start))
    }
}

/// All derived ids with one purpose and place.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Family([u8; PLACE_END]);

impl Family {
    pub(crate) fn new(purpose: Purpose, place: &[u8]) -> Self {
        let mut bytes = [purpose as u8; PLACE_END];
        bytes[..PREFIX.len()].copy_from_slice(&PREFIX);
        bytes[PLACE_END - HASH_BYTES..].copy_from_slice(&hash(place).to_le_bytes()[..HASH_BYTES]);
        Family(bytes)
    }

    /// The family of the resets of a counter that follow exactly the `earlier` ones. Two ids of it are concurrent
    /// resets that have seen different additions.
    pub(crate) fn of_reset(counter: &[u8], earlier: &[Dot]) -> Self {
        let earlier = earlier.iter().flat_map(|reset| reset.replica.as_bytes());
        Family::new(Purpose::Reset, &counter.iter().chain(earlier).copied().collect::<Vec<u8>>())
    }

    /// The family of an id, if that is derived for this purpose.
    pub(crate) fn of(id: ReplicaId, purpose: Purpose) -> Option<Self> {
        id.as_bytes().first_chunk().filter(|_| Purpose::of(id) == Some(purpose)).copied().map(Family)
    }

    /// The id for the events that have this encoding.
    pub(crate) fn id(self, events: &[u8]) -> ReplicaId {
        let mut bytes = [0; 16];
        bytes[..PLACE_END].copy_from_slice(&self.0);
        bytes[PLACE_END..].copy_from_slice(&hash(events).to_le_bytes()[..HASH_BYTES]);
        ReplicaId::from_bytes(bytes)
    }
}

/// A hash that is the same on every platform and in every release.
pub(crate) fn hash(bytes: &[u8]) -> u64 {
    SipHasher24::new().hash(bytes)
}

/// Whether the events of an id are those that replicas share, such as initial content, and not the edits of a user.
pub fn is_derived_id(id: ReplicaId) -> bool {
    Purpose::of(id).is_some()
}

/// Whether a version has at most initial content and other derived events.
pub(crate) fn is_unedited(version: &crdt_core::VersionVector) -> bool {
    version.iter().all(|(replica, _)| is_derived_id(replica))
}
