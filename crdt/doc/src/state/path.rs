//! [`Path`]: the address of a container in a document, with one [`Key`] for each level.

use std::cmp::Ordering;
use std::sync::Arc;

use crdt_core::Dot;
use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer, to_bytes};
use crdt_core::internal::crc32;
use smallvec::SmallVec;
use smol_str::SmolStr;

use super::generation::Generation;

/// Declares [`ContainerType`]. The position of a variant is its number in the encoding, so new ones go last.
macro_rules! container_types {
    ($($(#[$doc:meta])* $variant:ident)*) => {
        /// The type of a container, which is part of its key. If two replicas concurrently use one name for
        /// different types, both containers exist and no edit is lost. The one whose type comes first is
        /// shown.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub(crate) enum ContainerType {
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
    /// Shows an empty list while the list of the same name has no elements.
    EmptyList
    /// Shows an empty map while the map of the same name has no entries.
    EmptyMap
    /// The greatest generation of a key that was deleted or replaced.
    Generation
    /// The tombstone of a deleted list element, which keeps a concurrent move from bringing it back.
    Deleted
    /// Where containers were moved to other lists and keys. Only the root has one.
    Moves
}

impl ContainerType {
    /// The first type in order.
    pub(crate) const FIRST: ContainerType = ContainerType::Text;

    /// The type with this number, if a list element can be created with it.
    pub(crate) fn container(number: u64) -> Option<ContainerType> {
        [ContainerType::Text, ContainerType::List, ContainerType::Map]
            .into_iter()
            .find(|ty| *ty as u64 == number)
    }

    /// The types that a list element can hold. The others exist only under string keys.
    fn in_elements() -> &'static [ContainerType] {
        ContainerType::ALL.split_at(ContainerType::Marks as usize + 1).0
    }

    /// The types that the value under a key of a map can have.
    fn in_maps() -> &'static [ContainerType] {
        ContainerType::ALL.split_at(ContainerType::Generation as usize).0
    }

    /// The type of the value that is shown in place of an empty container of this type that is kept.
    pub(crate) fn placeholder(self) -> Option<ContainerType> {
        match self {
            ContainerType::Text => Some(ContainerType::Register),
            ContainerType::List => Some(ContainerType::EmptyList),
            ContainerType::Map => Some(ContainerType::EmptyMap),
            _ => None,
        }
    }

    /// Whether a container of another type with the same name is a part of one of this type.
    pub(crate) fn includes(self, other: ContainerType) -> bool {
        match other {
            ContainerType::Present => true,
            ContainerType::Marks => self == ContainerType::Text,
            _ => other == self || Some(other) == self.placeholder(),
        }
    }

    /// Whether every edit replaces the value as a whole.
    pub(crate) fn is_plain(self) -> bool {
        use ContainerType::{DwFlag, Flag, Max, Min, Register, Values};
        matches!(self, Register | Values | Flag | DwFlag | Max | Min)
    }

    /// Whether removing or disabling wins over a concurrent write.
    pub(crate) fn is_remove_wins(self) -> bool {
        matches!(self, ContainerType::DwFlag | ContainerType::RwSet)
    }

    /// Whether a container of this type has children.
    pub(crate) fn nests(self) -> bool {
        matches!(self, ContainerType::Map | ContainerType::List | ContainerType::Tree)
    }

    /// Whether it is a text, or can have one below it.
    pub(crate) fn holds_texts(self) -> bool {
        self == ContainerType::Text || self.nests()
    }

    /// Whether changes of such a container produce no `Patch::Value`, because it is internal or has its own kind of
    /// patch.
    pub(crate) fn is_hidden(self) -> bool {
        use ContainerType::{Deleted, Generation, List, Log, Marks, Moves, Present, Tree};
        matches!(self, Present | List | Tree | Marks | Log | Generation | Deleted | Moves)
    }
}

/// A set of container types.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Types(u32);

impl Types {
    pub(crate) const NONE: Types = Types(0);

    pub(crate) const fn of(ty: ContainerType) -> Types {
        Types::NONE.with(ty)
    }

    pub(crate) const fn with(self, ty: ContainerType) -> Types {
        Types(self.0 | 1 << ty as u32)
    }

    pub(crate) const fn without(self, ty: ContainerType) -> Types {
        Types(self.0 & !(1 << ty as u32))
    }

    /// Those that take precedence over a type.
    pub(crate) fn before(self, ty: ContainerType) -> Types {
        Types(self.0 & ((1 << ty as u32) - 1))
    }

    pub(crate) fn is_empty(self) -> bool {
        self == Types::NONE
    }

    pub(crate) fn has_several(self) -> bool {
        self.0 & self.0.wrapping_sub(1) != 0
    }

    pub(crate) fn contains(self, ty: ContainerType) -> bool {
        self.with(ty) == self
    }

    /// The types in order of precedence.
    pub(crate) fn iter(mut self) -> impl Iterator<Item = ContainerType> {
        std::iter::from_fn(move || {
            let first = *ContainerType::ALL.get(self.0.trailing_zeros() as usize)?;
            self = self.without(first);
            Some(first)
        })
    }
}

impl FromIterator<ContainerType> for Types {
    fn from_iter<I: IntoIterator<Item = ContainerType>>(types: I) -> Self {
        types.into_iter().fold(Types::NONE, Types::with)
    }
}

/// The name of a container within its parent. Names sort by their variant, and then by their content.
#[derive(Clone, Debug)]
pub(crate) enum Name {
    /// A key of a map, in its first generation.
    Str(SmolStr),
    /// An element of a list or a node of a tree, by the event that created it.
    Item(Dot),
    /// A key of a map in a later generation. With the first generation, it names the key's generation register.
    Renewed(Arc<(SmolStr, Generation)>),
}

impl Name {
    /// The name of a key of a map in a generation.
    pub(crate) fn in_generation(key: &str, generation: Generation) -> Name {
        match generation {
            Generation::FIRST => Name::from(key),
            later => Name::Renewed(Arc::new((key.into(), later))),
        }
    }

    /// The key of a map that this names, in any generation.
    pub(crate) fn as_str(&self) -> Option<&str> {
        match self {
            Name::Str(key) => Some(key),
            Name::Renewed(renewed) => Some(&renewed.0),
            Name::Item(_) => None,
        }
    }

    /// The name that stands for all generations of a key.
    pub(crate) fn without_generation(&self) -> Name {
        match self {
            Name::Renewed(renewed) => Name::Str(renewed.0.clone()),
            name => name.clone(),
        }
    }

    /// The types that a value with this name can have, in order of precedence.
    pub(crate) fn types(&self) -> &'static [ContainerType] {
        match self {
            Name::Str(_) | Name::Renewed(_) => ContainerType::in_maps(),
            Name::Item(_) => ContainerType::in_elements(),
        }
    }

    /// Whether it sorts before the first generation of a key of a map.
    #[inline(always)]
    pub(crate) fn is_before_key(&self, key: &[u8]) -> bool {
        matches!(self, Name::Str(own) if compare(own.as_bytes(), key).is_lt())
    }

    /// Whether it sorts before a list element or tree node.
    #[inline(always)]
    pub(crate) fn is_before_item(&self, item: Dot) -> bool {
        match self {
            Name::Str(_) => true,
            Name::Item(own) => *own < item,
            Name::Renewed(_) => false,
        }
    }

    /// Whether it sorts before, among or after the names that a key of a map has in its later generations.
    #[inline(always)]
    pub(crate) fn cmp_to_renewed(&self, key: &str) -> Ordering {
        match self {
            Name::Renewed(renewed) => compare(renewed.0.as_bytes(), key.as_bytes()),
            Name::Str(_) | Name::Item(_) => Ordering::Less,
        }
    }

    pub(crate) fn generation(&self) -> Generation {
        match self {
            Name::Renewed(renewed) => renewed.1,
            Name::Str(_) | Name::Item(_) => Generation::FIRST,
        }
    }
}

impl Ord for Name {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Name::Str(a), Name::Str(b)) => compare(a.as_bytes(), b.as_bytes()),
            (Name::Item(a), Name::Item(b)) => a.cmp(b),
            (Name::Renewed(a), Name::Renewed(b)) if Arc::ptr_eq(a, b) => Ordering::Equal,
            (Name::Renewed(a), Name::Renewed(b)) => {
                compare(a.0.as_bytes(), b.0.as_bytes()).then_with(|| a.1.cmp(&b.1))
            }
            (Name::Str(_), _) | (_, Name::Renewed(_)) => Ordering::Less,
            (_, Name::Str(_)) | (Name::Renewed(_), _) => Ordering::Greater,
        }
    }
}

impl PartialOrd for Name {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Name {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Name::Str(a), Name::Str(b)) => a == b,
            (Name::Item(a), Name::Item(b)) => a == b,
            _ => self.cmp(other).is_eq(),
        }
    }
}

impl Eq for Name {}

/// The order of slices. For short keys, this is faster than a call of `memcmp`, which in WebAssembly goes byte by byte.
#[inline(always)]
fn compare(mut a: &[u8], mut b: &[u8]) -> Ordering {
    while let (Some((x, after_x)), Some((y, after_y))) = (a.split_first_chunk(), b.split_first_chunk()) {
        if x != y {
            return u64::from_be_bytes(*x).cmp(&u64::from_be_bytes(*y));
        }
        (a, b) = (after_x, after_y);
    }
    for (x, y) in a.iter().zip(b) {
        if x != y {
            return x.cmp(y);
        }
    }
    a.len().cmp(&b.len())
}

impl From<&str> for Name {
    #[inline]
    fn from(name: &str) -> Self {
        // `SmolStr::new` is a call that first looks for runs of whitespace.
        const MAX_INLINE: usize = 23;
        Name::Str(if name.len() <= MAX_INLINE { SmolStr::new_inline(name) } else { name.into() })
    }
}

/// The name and type of a container.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Key {
    pub(crate) name: Name,
    pub(crate) ty: ContainerType,
}

impl Key {
    pub(crate) fn new(name: impl Into<Name>, ty: ContainerType) -> Self {
        Key { name: name.into(), ty }
    }

    /// The key of something that has no name, such as a root.
    #[inline]
    pub(crate) fn unnamed(ty: ContainerType) -> Self {
        Key { name: Name::Str(SmolStr::new_static("")), ty }
    }

    #[inline]
    pub(crate) fn item(element: Dot, ty: ContainerType) -> Self {
        Key { name: Name::Item(element), ty }
    }

    /// The register that holds the greatest generation of a key of a map.
    pub(crate) fn generation_of(key: &str) -> Self {
        Key { name: Name::Renewed(Arc::new((key.into(), Generation::FIRST))), ty: ContainerType::Generation }
    }

    /// The key of the [moves](super::nodes::moves) in the root.
    pub(crate) fn moves() -> Self {
        Key::unnamed(ContainerType::Moves)
    }

    /// The key of the map or the list of the *annex*: two hidden children of the root that serve as the homes of records.
    pub(crate) fn annex(ty: ContainerType) -> Self {
        Key::new(Name::in_generation("", Generation::UNREACHED), ty)
    }

    /// The keys of all types with this name, in order of precedence.
    pub(crate) fn all_named(name: &Name) -> impl Iterator<Item = Key> + '_ {
        name.types().iter().map(move |ty| Key { name: name.clone(), ty: *ty })
    }

    /// The element or node that it names, if it names one.
    pub(crate) fn item_name(&self) -> Option<Dot> {
        match self.name {
            Name::Item(item) => Some(item),
            Name::Str(_) | Name::Renewed(_) => None,
        }
    }

    /// Whether it names a plain value in a generation after the first.
    #[inline]
    pub(crate) fn is_renewed_register(&self) -> bool {
        matches!(self.name, Name::Renewed(_)) && self.ty == ContainerType::Register
    }

    pub(crate) fn is_text(&self) -> bool {
        self.ty == ContainerType::Text
    }

    /// A quick hash that is the same on every platform. It decides where the blocks of a file start.
    #[inline]
    pub(crate) fn hash(&self, seed: u64) -> u64 {
        let name = match (self.item_name(), self.name.as_str()) {
            (Some(item), _) => item.seq ^ u128::from_be_bytes(*item.replica.as_bytes()) as u64,
            (None, name) => crc32(name.unwrap_or_default().as_bytes()).into(),
        };
        let mixed = |n: u64| (n ^ n >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        mixed(mixed(mixed(seed + self.ty as u64 + 1) ^ name)) >> 32
    }

    /// Whether this key is valid in a parent of type `above`. Lists hold elements, trees hold the maps of
    /// their nodes, and maps hold string keys.
    #[inline]
    pub(crate) fn fits(&self, above: Option<ContainerType>) -> bool {
        let item = matches!(self.name, Name::Item(_));
        match above {
            Some(ContainerType::List) => {
                item && (self.ty <= ContainerType::Marks || self.ty == ContainerType::Deleted)
            }
            Some(ContainerType::Tree) => item && self.ty == ContainerType::Map,
            _ if self.ty == ContainerType::Moves => above.is_none() && *self == Key::moves(),
            _ => !item && !matches!(self.ty, ContainerType::Present | ContainerType::Deleted),
        }
    }
}

/// A bit in the byte of the type: the name is an element, not a string.
const ITEM: u8 = 0x80;
/// A bit in the byte of the type: a generation follows the string.
const RENEWED: u8 = 0x40;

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
            Name::Renewed(renewed) if self.ty == ContainerType::Generation => {
                w.u8(self.ty as u8);
                w.string(&renewed.0);
            }
            Name::Renewed(renewed) => {
                w.u8(self.ty as u8 | RENEWED);
                w.string(&renewed.0);
                renewed.1.encode(w);
            }
        }
    }
}

impl Decode for Key {
    #[inline]
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let kind = r.u8()?;
        let (number, known) = (kind & !ITEM, ContainerType::ALL.len() as u64 - 1);
        let later = DecodeError::Version { found: number.into(), known };
        let ty = ContainerType::ALL.get(usize::from(number & !RENEWED)).copied().ok_or(later)?;
        let name = match (kind & (ITEM | RENEWED), ty) {
            (0, ContainerType::Generation) => return r.string(Key::generation_of),
            (0, _) => r.string(|name| name.into())?,
            (ITEM, _) => Name::Item(r.dot()?),
            (RENEWED, ty) if ty != ContainerType::Generation => {
                let key: SmolStr = r.string(|name| name.into())?;
                Name::Renewed(Arc::new((key, Generation::decode(r)?)))
            }
            _ => return Err(r.invalid("this kind of key cannot have a generation")),
        };
        Ok(Key { name, ty })
    }
}

/// The keys from the root down.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Path(SmallVec<Key, 1>);

impl Path {
    /// The path of the root, with room for this many keys.
    pub(crate) fn with_capacity(keys: usize) -> Path {
        Path(SmallVec::with_capacity(keys))
    }

    /// The path of the child `key`.
    pub(crate) fn child(&self, key: Key) -> Path {
        let mut path = Path::with_capacity(self.depth() + 1);
        for key in self.keys() {
            path.push(key.clone());
        }
        path.push(key);
        path
    }

    #[inline]
    pub(crate) fn push(&mut self, key: Key) {
        self.0.push(key);
    }

    pub(crate) fn keys(&self) -> &[Key] {
        &self.0
    }

    /// The keys of the parent, and the last key; `None` for the root.
    pub(crate) fn parent(&self) -> Option<(&[Key], &Key)> {
        self.0.split_last().map(|(last, above)| (above, last))
    }

    /// The elements of lists and nodes of trees on the way.
    pub(crate) fn items(&self) -> impl Iterator<Item = Dot> + '_ {
        self.0.iter().filter_map(Key::item_name)
    }

    /// The paths of the generation registers of all keys of maps on the way.
    pub(crate) fn generation_registers(&self) -> impl Iterator<Item = Path> + '_ {
        self.0.iter().enumerate().filter_map(|(depth, key)| {
            Some(Path::from(&self.0[..depth]).child(Key::generation_of(key.name.as_str()?)))
        })
    }

    /// The path with the same name and another type.
    pub(crate) fn beside(&self, ty: ContainerType) -> Path {
        let mut path = self.clone();
        if let Some(key) = path.0.last_mut() {
            key.ty = ty;
        }
        path
    }

    /// Whether it leads to a text.
    pub(crate) fn is_text(&self) -> bool {
        self.0.last().is_some_and(Key::is_text)
    }

    /// Whether it leads to a list.
    pub(crate) fn is_list(&self) -> bool {
        self.0.last().is_some_and(|key| key.ty == ContainerType::List)
    }

    /// Whether it leads to a map, list or text that is under a key or in a list.
    pub(crate) fn is_movable(&self) -> bool {
        let Some((above, key)) = self.parent() else { return false };
        let is_tree_node = above.last().is_some_and(|parent| parent.ty == ContainerType::Tree);
        matches!(key.ty, ContainerType::Map | ContainerType::List | ContainerType::Text) && !is_tree_node
    }

    /// Whether it leads to a flag.
    pub(crate) fn is_flag(&self) -> bool {
        self.0.last().is_some_and(|key| matches!(key.ty, ContainerType::Flag | ContainerType::DwFlag))
    }

    /// Whether it leads to a register in which the later stamp wins.
    pub(crate) fn is_register(&self) -> bool {
        self.0.last().is_some_and(|key| key.ty == ContainerType::Register)
    }

    /// Whether it leads to a tree.
    pub(crate) fn is_tree(&self) -> bool {
        self.0.last().is_some_and(|key| key.ty == ContainerType::Tree)
    }

    /// An encoding of any path, for hashing.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        self.0.iter().flat_map(to_bytes).collect()
    }

    /// The number of levels.
    pub(crate) fn depth(&self) -> usize {
        self.0.len()
    }

    /// The list elements that contain this path, with their lists.
    pub(crate) fn elements_above(&self) -> impl Iterator<Item = (Path, Dot)> + '_ {
        let ways = (1..self.keys().len()).map(|len| self.keys().split_at(len));
        ways.filter_map(|(list, below)| {
            let list = Path::from(list);
            Some((list.is_list().then_some(list)?, below.first()?.item_name()?))
        })
    }
}

impl From<Key> for Path {
    #[inline]
    fn from(key: Key) -> Self {
        let mut path = Path::default();
        path.push(key);
        path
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
/// root it takes one byte more than its name. If the last name has a generation, all levels are written as keys.
impl Encode for Path {
    fn encode(&self, w: &mut Writer) {
        let Some((above, last)) = self.parent() else { return };
        if let Name::Renewed(_) = last.name {
            w.u64((self.depth() as u64) << 2);
            return self.keys().iter().for_each(|key| key.encode(w));
        }
        let list = if last.ty == ContainerType::List { TO_LIST } else { 0 };
        let item = if matches!(last.name, Name::Item(_)) { LAST_IS_ITEM } else { 0 };
        w.u64((above.len() as u64) << 2 | list | item);
        above.iter().for_each(|key| key.encode(w));
        match last.item_name() {
            Some(element) => w.dot(element),
            None => w.str(last.name.as_str().unwrap_or_default()),
        }
    }
}

impl Decode for Path {
    #[inline]
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let head = r.u64()?;
        if head >> 2 > Reader::MAX_DEPTH as u64 {
            return Err(r.limit("nesting depth of a path"));
        }
        if head & !TO_LIST == 0 {
            let ty = if head == TO_LIST { ContainerType::List } else { ContainerType::Text };
            return Ok(Path::from(Key::new(r.str()?, ty)));
        }
        let mut path = Path::with_capacity((head >> 2) as usize + 1);
        for _ in 0..head >> 2 {
            path.push(Key::decode(r)?);
        }
        // A text or list has no string keys, so no name can follow one of them.
        let is_complete = head & (TO_LIST | LAST_IS_ITEM) == 0
            && matches!(
                path.keys().last(),
                Some(Key { name: Name::Renewed(_), ty: ContainerType::Text | ContainerType::List })
            );
        if !is_complete {
            if path.depth() == Reader::MAX_DEPTH {
                return Err(r.limit("nesting depth of a path"));
            }
            let name = if head & LAST_IS_ITEM == 0 { Name::from(r.str()?) } else { Name::Item(r.dot()?) };
            let ty = if head & TO_LIST == 0 { ContainerType::Text } else { ContainerType::List };
            path.push(Key { name, ty });
        }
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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn keys_sort_like_strings(start in "[aé]{0,20}", a in "[aé\0]{0,12}", b in "[aé\0]{0,12}") {
            let (a, b) = (format!("{start}{a}"), format!("{start}{b}"));
            prop_assert_eq!(Name::from(&*a).cmp(&Name::from(&*b)), a.cmp(&b));
            prop_assert_eq!(Key::generation_of(&a).cmp(&Key::generation_of(&b)), a.cmp(&b));
        }
    }
}
