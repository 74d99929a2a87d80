//! [`Path`]: the address of a container in a document, with one [`Key`] for each level.

use smallvec::SmallVec;
use smol_str::SmolStr;

use crate::clock::id::Dot;
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};

/// Declares [`ContainerType`]. The position of a variant is its number in the encoding, so new ones go last.
macro_rules! container_types {
    ($($(#[$doc:meta])* $variant:ident)*) => {
        /// The type of a container, which is part of its key. If two replicas concurrently use one name for
        /// different types, both containers exist and no edit is lost. The one whose type comes first is
        /// shown.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub(super) enum ContainerType {
            $($(#[$doc])* $variant,)*
        }

        impl ContainerType {
            const ALL: &[ContainerType] = &[$(ContainerType::$variant),*];
        }
    };
}

container_types! {
    Text
    List
    Map
    Set
    Counter
    Flag
    Values
    Register
    /// Marks an element of a list as a container, even an empty one.
    Present
    Tree
    /// The marks of the text of the same name.
    Marks
    Max
    Min
    DwFlag
    RwSet
    Log
}

impl ContainerType {
    /// The first type in order.
    pub(super) const FIRST: ContainerType = ContainerType::Text;

    /// The type with this number, if a list element can be created with it.
    pub(super) fn container(number: u64) -> Option<ContainerType> {
        [ContainerType::Text, ContainerType::List, ContainerType::Map]
            .into_iter()
            .find(|ty| *ty as u64 == number)
    }

    /// The types that a list element can hold. The others exist only under string keys.
    fn in_elements() -> &'static [ContainerType] {
        ContainerType::ALL.split_at(ContainerType::Marks as usize + 1).0
    }

    /// The types that take precedence over this one when they have the same name.
    pub(super) fn higher_precedence(self) -> &'static [ContainerType] {
        ContainerType::ALL.split_at(self as usize).0
    }

    /// Whether a container of this type has children.
    pub(super) fn nests(self) -> bool {
        matches!(self, ContainerType::Map | ContainerType::List | ContainerType::Tree)
    }
}

/// The name of a container within its parent.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Name {
    /// A key of a map.
    Str(SmolStr),
    /// An element of a list or a node of a tree, by the event that created it.
    Item(Dot),
}

impl From<&str> for Name {
    fn from(name: &str) -> Self {
        Name::Str(name.into())
    }
}

/// The name and type of a container.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Key {
    pub(super) name: Name,
    pub(super) ty: ContainerType,
}

impl Key {
    pub(super) fn new(name: impl Into<Name>, ty: ContainerType) -> Self {
        Key { name: name.into(), ty }
    }

    pub(super) fn item(element: Dot, ty: ContainerType) -> Self {
        Key { name: Name::Item(element), ty }
    }

    /// The keys of all types with this name, in order of precedence.
    pub(super) fn all_named(name: &Name) -> impl Iterator<Item = Key> + '_ {
        let types = match name {
            Name::Str(_) => ContainerType::ALL,
            Name::Item(_) => ContainerType::in_elements(),
        };
        types.iter().map(move |ty| Key { name: name.clone(), ty: *ty })
    }

    /// The element or node that it names, if it names one.
    pub(super) fn item_name(&self) -> Option<Dot> {
        match self.name {
            Name::Item(item) => Some(item),
            Name::Str(_) => None,
        }
    }

    pub(super) fn is_text(&self) -> bool {
        self.ty == ContainerType::Text
    }

    /// Whether this key is valid in a parent of type `above`. Lists hold elements, trees hold the maps of
    /// their nodes, and maps hold string keys.
    pub(super) fn fits(&self, above: Option<ContainerType>) -> bool {
        let item = matches!(self.name, Name::Item(_));
        match above {
            Some(ContainerType::List) => item && ContainerType::in_elements().contains(&self.ty),
            Some(ContainerType::Tree) => item && self.ty == ContainerType::Map,
            _ => !item && self.ty != ContainerType::Present,
        }
    }
}

/// A bit in the byte of the type: the name is an element, not a string.
const ITEM: u8 = 0x80;

impl Encode for Key {
    fn encode(&self, w: &mut Writer) {
        match &self.name {
            Name::Str(name) => {
                w.u8(self.ty as u8);
                w.string(name);
            }
            Name::Item(element) => {
                w.u8(self.ty as u8 | ITEM);
                w.dot(*element);
            }
        }
    }
}

impl Decode for Key {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let kind = r.u8()?;
        let (number, known) = (kind & !ITEM, ContainerType::ALL.len() as u64 - 1);
        let later = DecodeError::Version { found: number.into(), known };
        let ty = ContainerType::ALL.get(usize::from(number)).copied().ok_or(later)?;
        let name = if kind & ITEM == 0 { r.string(|name| name.into())? } else { Name::Item(r.dot()?) };
        Ok(Key { name, ty })
    }
}

/// The keys from the root down.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) struct Path(SmallVec<[Key; 2]>);

impl Path {
    /// The text at a root.
    pub(super) fn root_text(name: &str) -> Path {
        Path::from(Key::new(name, ContainerType::Text))
    }

    /// Whether it leads to the text at a root.
    #[inline]
    pub(super) fn is_root_text(&self, root: &str) -> bool {
        matches!(self.keys(), [Key { name: Name::Str(name), ty: ContainerType::Text }] if name == root)
    }

    /// The path of the child `key`.
    pub(super) fn child(&self, key: Key) -> Path {
        let mut keys = self.0.clone();
        keys.push(key);
        Path(keys)
    }

    pub(super) fn push(&mut self, key: Key) {
        self.0.push(key);
    }

    pub(super) fn keys(&self) -> &[Key] {
        &self.0
    }

    /// The keys of the parent, and the last key; `None` for the root.
    pub(super) fn parent(&self) -> Option<(&[Key], &Key)> {
        self.0.split_last().map(|(last, above)| (above, last))
    }

    /// The elements of lists and nodes of trees on the way.
    pub(super) fn items(&self) -> impl Iterator<Item = Dot> + '_ {
        self.0.iter().filter_map(Key::item_name)
    }

    /// The path with the same name and another type.
    pub(super) fn beside(&self, ty: ContainerType) -> Path {
        let mut path = self.clone();
        if let Some(key) = path.0.last_mut() {
            key.ty = ty;
        }
        path
    }

    /// Whether it leads to a list.
    pub(super) fn is_list(&self) -> bool {
        self.0.last().is_some_and(|key| key.ty == ContainerType::List)
    }

    /// Whether it leads to a flag.
    pub(super) fn is_flag(&self) -> bool {
        self.0.last().is_some_and(|key| matches!(key.ty, ContainerType::Flag | ContainerType::DwFlag))
    }

    /// Whether it leads to a register in which the later stamp wins.
    pub(super) fn is_register(&self) -> bool {
        self.0.last().is_some_and(|key| key.ty == ContainerType::Register)
    }

    /// Whether it leads to a tree.
    pub(super) fn is_tree(&self) -> bool {
        self.0.last().is_some_and(|key| key.ty == ContainerType::Tree)
    }

    /// Whether changes here produce no `Patch::Value`, because the container is internal or has its own kind
    /// of patch.
    pub(super) fn is_hidden(&self) -> bool {
        self.0.last().is_none_or(|key| {
            matches!(
                key.ty,
                ContainerType::Present
                    | ContainerType::List
                    | ContainerType::Tree
                    | ContainerType::Marks
                    | ContainerType::Log
            )
        })
    }

    /// The number of levels.
    pub(super) fn depth(&self) -> usize {
        self.0.len()
    }
}

impl From<Key> for Path {
    fn from(key: Key) -> Self {
        Path(core::iter::once(key).collect())
    }
}

impl From<&[Key]> for Path {
    fn from(keys: &[Key]) -> Self {
        Path(keys.into())
    }
}

/// A bit in the head of a path: it leads to a list, not to a text; its last name is an element, not a string.
const TO_LIST: u64 = 1;
const LAST_IS_ITEM: u64 = 2;

/// The path of a text or list: a head with the number of levels above the last, their keys, and the last name. At a
/// root it takes one byte more than its name.
impl Encode for Path {
    fn encode(&self, w: &mut Writer) {
        let Some((above, last)) = self.parent() else { return };
        let list = if last.ty == ContainerType::List { TO_LIST } else { 0 };
        let item = if matches!(last.name, Name::Item(_)) { LAST_IS_ITEM } else { 0 };
        w.u64((above.len() as u64) << 2 | list | item);
        above.iter().for_each(|key| key.encode(w));
        match &last.name {
            Name::Str(name) => w.str(name),
            Name::Item(element) => w.dot(*element),
        }
    }
}

impl Decode for Path {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let head = r.u64()?;
        if head >> 2 >= Reader::MAX_DEPTH as u64 {
            return Err(r.limit("nesting depth of a path"));
        }
        let mut path = Path::default();
        for _ in 0..head >> 2 {
            path.push(Key::decode(r)?);
        }
        let name = if head & LAST_IS_ITEM == 0 { Name::Str(r.str()?.into()) } else { Name::Item(r.dot()?) };
        path.push(Key {
            name,
            ty: if head & TO_LIST == 0 { ContainerType::Text } else { ContainerType::List },
        });
        let mut above = None;
        for key in path.keys() {
            if above.is_some_and(|ty: ContainerType| !ty.nests()) || !key.fits(above) {
                return Err(r.invalid("the path does not lead to a text or list"));
            }
            above = Some(key.ty);
        }
        Ok(path)
    }
}

/// The unescaped keys of a JSON pointer (RFC 6901); `None` if it does not start with `/`.
pub(super) fn segments(pointer: &str) -> Option<impl Iterator<Item = String> + '_> {
    if !pointer.is_empty() && !pointer.starts_with('/') {
        return None;
    }
    Some(pointer.split('/').skip(1).map(|key| key.replace("~1", "/").replace("~0", "~")))
}

/// Adds a key to a JSON pointer.
pub(super) fn point(pointer: &mut String, key: &str) {
    pointer.push('/');
    for c in key.chars() {
        match c {
            '~' => pointer.push_str("~0"),
            '/' => pointer.push_str("~1"),
            c => pointer.push(c),
        }
    }
}
