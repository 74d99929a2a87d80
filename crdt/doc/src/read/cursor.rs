//! [`Cursor`]: a position in a text or list that follows its neighbour through local and remote edits.

use std::fmt;

use crdt_core::Dot;
use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer, from_bytes, to_bytes};

use crate::text::{self, Side};

use crate::Doc;
use crate::path::Path;

/// A place between two characters of a text or two elements of a list. It is anchored to its neighbour, so it means
/// the same on every replica and after every edit. If the neighbour is deleted, the cursor stays where it was; for an
/// element that was moved earlier, where the element was created. Cursors are small: send them as presence, or store
/// them.
///
/// A range from a [`Side::Before`] to a [`Side::After`] cursor whose content is
/// [replaced](crate::TextMut::replace) surrounds the new text.
///
/// If an undo restores the neighbour, the cursor returns with it, on every replica. The content of a restored
/// list element or [deleted](crate::MapMut::delete) key is a new copy, though, so a cursor into it has a
/// position only in the document whose [`UndoManager`](crate::UndoManager) restored it.
///
/// ```
/// use crdt::doc::Cursor;
/// use crdt::text::Side;
/// use crdt::{Doc, ReplicaId, Replicated};
/// let mut alice = Doc::new(ReplicaId::from_u128(1));
/// let mut bob = Doc::new(ReplicaId::from_u128(2));
/// alice.transact(0, |tx| tx.text("note").insert(0, "hello world"));
/// bob.apply(&alice.delta_since(bob.version()))?;
///
/// let cursor = alice.cursor("/note", 6, Side::Before).unwrap(); // before "world"
/// let cursor = Cursor::from_bytes(&cursor.to_bytes())?;
/// bob.transact(0, |tx| tx.text("note").insert(0, "oh, "));
/// assert_eq!(bob.position(&cursor), Some(("/note".to_string(), 10)));
/// # Ok::<(), crdt::ApplyError>(())
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Cursor {
    path: Path,
    at: text::Cursor,
}

impl Cursor {
    /// Whether the cursor is in a list rather than a text.
    pub(crate) fn is_in_list(&self) -> bool {
        self.path.is_list()
    }

    /// The cursor as bytes.
    pub fn to_bytes(&self) -> Vec<u8> {
        to_bytes(self)
    }

    /// Reads what [`to_bytes`](Self::to_bytes) wrote.
    ///
    /// # Errors
    /// For all other bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<Cursor, DecodeError> {
        from_bytes(bytes)
    }
}

impl Encode for Cursor {
    fn encode(&self, w: &mut Writer) {
        self.path.encode(w);
        self.at.encode(w);
    }
}

impl Decode for Cursor {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Cursor { path: Decode::decode(r)?, at: Decode::decode(r)? })
    }
}

impl fmt::Debug for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.at.fmt(f)
    }
}

impl Doc {
    /// A cursor before the `index`-th character of the text, or element of the list, at a JSON pointer or in the root
    /// of that name. `side` is the neighbour that it is anchored to; if there is none, the cursor stays at the start
    /// or the end. `None` if there is no text or list. `O(log n)`.
    pub fn cursor(&self, pointer: &str, index: usize, side: Side) -> Option<Cursor> {
        let text = self.text_path(pointer).and_then(|path| Some((self.texts.get(&path)?, path)));
        // An emptied text is still there, even if a list is shown.
        if let Some((text, path)) =
            text.filter(|(text, _)| !text.is_empty() || self.list_path(pointer).is_none())
        {
            return (index <= text.len()).then(|| Cursor { at: text.cursor(index, side), path });
        }
        let (path, len) = self.list_path(pointer)?;
        let beside = match side {
            Side::After => index.checked_sub(1),
            Side::Before => Some(index),
        };
        let anchor = beside.and_then(|index| self.element(&path, index));
        (index <= len).then_some(Cursor { path, at: text::Cursor::new(anchor, side) })
    }

    /// Where a cursor is now: the JSON pointer of its text or list, and the index. `None` if that is not here, if the
    /// cursor comes from a replica that has seen more, or if its deleted neighbour has been [dropped](Self::expire).
    /// `O(log n)`; if the neighbour is deleted, plus the search for a restored copy.
    pub fn position(&self, cursor: &Cursor) -> Option<(String, usize)> {
        self.locate_restored(cursor).or_else(|| self.locate(cursor))
    }

    /// Finds a cursor through the ids that this document's undo manager has given to what it restored.
    fn locate_restored(&self, cursor: &Cursor) -> Option<(String, usize)> {
        let (ids, order) = (self.observers.undo_log()?.ids(), self.texts.get(&cursor.path)?);
        let (path, is_list) = (self.current_path(&ids.path(&cursor.path)), cursor.is_in_list());
        let at = |anchor| text::Cursor::new(anchor, cursor.at.side());
        let locate = |anchor| self.locate(&Cursor { path: path.clone(), at: at(anchor) });
        let Some(new) = self.texts.get(&path) else {
            // It was restored while it was empty.
            return Some((self.pointer(&path)?, 0));
        };
        let Some(anchor) = cursor.at.anchor() else { return locate(None) };
        let latest = if is_list { ids.element(anchor) } else { ids.character(order.latest_copy(anchor)) };
        if self.place_of(&path, latest).is_some_and(|(_, visible)| visible) {
            return locate(Some(latest));
        }
        let (deleted_in, deleted) = ids.lasting_copy(anchor, is_list).unwrap_or((&cursor.path, anchor));
        if *deleted_in == path {
            return locate(Some(deleted)).or_else(|| locate(Some(latest)));
        }
        if !ids.has_restored(&cursor.path, &path) {
            return None;
        }
        let (pointer, old) = (self.pointer(&path)?, self.texts.get(deleted_in)?);
        let place_of = |dot| ids.place_in_copy(dot, old, new);
        let index = if is_list {
            let (pos, _) = place_of(deleted)?;
            self.list(&path).map_or(pos, |list| list.before(new, pos))
        } else {
            old.position_by(&at(Some(deleted)), &place_of)?
        };
        Some((pointer, index))
    }

    /// The index of a list element, or of the copy that an undo made of it, and whether it is in the list.
    fn place_of_restored(&self, list: &Path, element: Dot) -> Option<(usize, bool)> {
        let order = self.texts.get(list)?;
        let mut places =
            order.with_copies(element).into_iter().filter_map(|element| self.place_of(list, element));
        places.find(|(_, here)| *here).or_else(|| self.place_of(list, element))
    }

    fn locate(&self, cursor: &Cursor) -> Option<(String, usize)> {
        let order = self.texts.get(&cursor.path)?;
        let pointer = self.pointer(&cursor.path)?;
        let index = match cursor.at.anchor() {
            Some(element) if cursor.path.is_list() => {
                let (before, here) = self.place_of_restored(&cursor.path, element)?;
                before + usize::from(here && cursor.at.side() == Side::After)
            }
            None if cursor.path.is_list() && cursor.at.side() == Side::Before => self.list_len(&cursor.path),
            _ => order.position(&cursor.at)?,
        };
        Some((pointer, index))
    }
}
