//! [`Cursor`]: a position in a text or list that follows its neighbour through local and remote edits.

use std::fmt;

use crdt_core::Dot;
use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer, from_bytes, to_bytes};

use crate::changes::undo::ids::IdMap;
use crate::state::State;
use crate::state::path::{ContainerType, Key, Name, Path};
use crate::text::{self, Side};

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
    /// A cursor before the `index`-th character or element of the text or list at a JSON pointer or root key.
    pub(crate) fn new(state: &State, pointer: &str, index: usize, side: Side) -> Option<Cursor> {
        let text = state.text_path(pointer).and_then(|path| Some((state.texts().get(&path)?, path)));
        // An emptied text is still there, even if a list is shown.
        if let Some((text, path)) =
            text.filter(|(text, _)| !text.is_empty() || state.list_path(pointer).is_none())
        {
            return (index <= text.len()).then(|| Cursor { at: text.cursor(index, side), path });
        }
        let Some((path, len)) = state.list_path(pointer) else {
            let path = state.text_path(pointer).filter(|path| is_text_element(state, path))?;
            return (index == 0).then_some(Cursor { path, at: text::Cursor::new(None, side) });
        };
        let beside = match side {
            Side::After => index.checked_sub(1),
            Side::Before => Some(index),
        };
        let anchor = beside.and_then(|index| state.element(&path, index));
        (index <= len).then_some(Cursor { path, at: text::Cursor::new(anchor, side) })
    }

    /// Whether the cursor is in a list rather than a text.
    pub(crate) fn is_in_list(&self) -> bool {
        self.path.is_list()
    }

    /// On which side of its neighbour the cursor is.
    pub fn side(&self) -> Side {
        self.at.side()
    }

    /// The place in its text or list.
    #[cfg(feature = "json")]
    pub(crate) fn at(&self) -> text::Cursor {
        self.at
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

    /// Like [`locate`](Self::locate), through the ids that an undo manager has given to what it restored.
    pub(crate) fn locate_restored(&self, state: &State, ids: &IdMap) -> Option<(String, usize)> {
        let path = state.current_path(&ids.path(&self.path));
        let is_list = self.is_in_list();
        let at = |anchor| text::Cursor::new(anchor, self.at.side());
        let locate = |anchor| Cursor { path: path.clone(), at: at(anchor) }.locate(state);
        let Some(order) = state.texts().get(&self.path) else {
            // The text has no characters here, so an anchor would be a character that has not arrived yet.
            return if self.at.anchor().is_none() { locate(None) } else { None };
        };
        let Some(new) = state.texts().get(&path) else {
            // It was restored while it was empty.
            return Some((state.pointer(&path)?, 0));
        };
        let Some(anchor) = self.at.anchor() else { return locate(None) };
        let latest = if is_list { ids.element(anchor) } else { ids.character(order.latest_copy(anchor)) };
        let is_visible = |dot: &Dot| state.index(&path, *dot).is_some();
        if is_visible(&latest) {
            return locate(Some(latest));
        }
        // A text that was restored as a new one does not tell which of several copies is visible there.
        if !is_list
            && path != self.path
            && let Some(copy) =
                order.with_copies(anchor).iter().map(|dot| ids.character(*dot)).find(is_visible)
        {
            return locate(Some(copy));
        }
        let (deleted_in, deleted) = ids.lasting_copy(anchor, is_list).unwrap_or((&self.path, anchor));
        if *deleted_in == path {
            return locate(Some(deleted)).or_else(|| locate(Some(latest)));
        }
        if !ids.has_restored(&self.path, &path) {
            return None;
        }
        let (pointer, old) = (state.pointer(&path)?, state.texts().get(deleted_in)?);
        let place_of = |dot| ids.place_in_copy(dot, old, new);
        let index = if is_list {
            let (pos, _) = place_of(deleted)?;
            state.list(&path).map_or(pos, |list| list.before(new, pos))
        } else {
            old.position_by(&at(Some(deleted)), &place_of)?
        };
        Some((pointer, index))
    }

    /// The JSON pointer of the text or list, and the index in it.
    pub(crate) fn locate(&self, state: &State) -> Option<(String, usize)> {
        let pointer = state.pointer(&self.path)?;
        let Some(order) = state.texts().get(&self.path) else {
            // An anchor would be a character that has not arrived yet.
            let is_here = self.at.anchor().is_none() && is_text_element(state, &self.path);
            return is_here.then_some((pointer, 0));
        };
        let index = match self.at.anchor() {
            Some(element) if self.path.is_list() => {
                let (before, here) = place_of_restored(state, &self.path, element)?;
                before + usize::from(here && self.at.side() == Side::After)
            }
            None if self.path.is_list() && self.at.side() == Side::Before => state.list_len(&self.path),
            _ => order.position(&self.at)?,
        };
        Some((pointer, index))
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

/// Whether a path leads to a list element that was created as a text. It is shown even before anything is written to it.
fn is_text_element(state: &State, path: &Path) -> bool {
    let Some((list, Key { name: Name::Item(element), ty: ContainerType::Text })) = path.parent() else {
        return false;
    };
    state.container_kind(&Path::from(list), *element) == Some(ContainerType::Text)
}

/// The index of a list element, or of the copy that an undo made of it, and whether it is in the list.
fn place_of_restored(state: &State, list: &Path, element: Dot) -> Option<(usize, bool)> {
    let order = state.texts().get(list)?;
    let mut places =
        order.with_copies(element).into_iter().filter_map(|element| state.place_of(list, element));
    places.find(|(_, here)| *here).or_else(|| state.place_of(list, element))
}
