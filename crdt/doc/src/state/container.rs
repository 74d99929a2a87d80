//! [`Container`]: the CRDT stored at one path of a document.
//!
//! To add a container type, append it to `container_types!` in `path.rs` and to `containers!` below. The
//! compiler then reports the matches that need a new arm.

use std::collections::BTreeMap;

use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crdt_core::context::{CausalContext, DotRanges};
use crdt_core::counter::PnCounter;
use crdt_core::dots::{Changes, Cx, DotStore};
use crdt_core::flag::{DwFlag, EwFlag};
use crdt_core::log::Log;
use crdt_core::register::{LwwRegister, MaxRegister, MinRegister, MvRegister};
use crdt_core::set::{AwSet, RwSet};
use crdt_core::{Dot, VersionVector};

use super::generation::{Generation, is_deleted};
use super::list::List;
use super::marks::Marks;
use super::path::{ContainerType, Key, Path};
use super::tree::TreeState;
use crate::value::{Scalar, Value};

pub(crate) use super::children::Children;

/// Declares [`Container`] and forwards its traits to each variant. A variant may give a function that
/// replaces its [`Decode`] implementation.
macro_rules! containers {
    ($($(#[$doc:meta])* $variant:ident($store:ty) $(= $read:expr)?;)*) => {
        /// The CRDT at one path. The key decides the variant; `Empty` stands for a container that does not
        /// exist.
        #[derive(Clone, PartialEq, Debug, Default)]
        pub(crate) enum Container {
            #[default]
            Empty,
            $($(#[$doc])* $variant($store),)*
        }

        impl ContainerType {
            /// An empty container of this type. Texts are stored separately and have none.
            fn empty(self) -> Container {
                match self {
                    ContainerType::Text => Container::Empty,
                    $(ContainerType::$variant => Container::$variant(Default::default()),)*
                }
            }
        }

        impl Container {
            fn ty(&self) -> Option<ContainerType> {
                match self {
                    Container::Empty => None,
                    $(Container::$variant(_) => Some(ContainerType::$variant),)*
                }
            }

            pub(super) fn decode(ty: ContainerType, r: &mut Reader<'_>) -> Result<Self, DecodeError> {
                match ty {
                    ContainerType::Text => Err(r.invalid("a text is encoded as a container")),
                    $(ContainerType::$variant => containers!(@read r $($read)?).map(Container::$variant),)*
                }
            }
        }

        impl DotStore for Container {
            fn is_bottom(&self) -> bool {
                match self {
                    Container::Empty => true,
                    $(Container::$variant(s) => s.is_bottom(),)*
                }
            }

            fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
                match self {
                    Container::Empty => {}
                    $(Container::$variant(s) => s.for_each_dot(f),)*
                }
            }

            fn join(
                &mut self,
                ours: &CausalContext,
                other: &Self,
                theirs: &CausalContext,
                changes: &mut Changes,
            ) {
                if let Some(ty) = other.ty() {
                    self.or_init(ty);
                }
                match (self, other) {
                    (Container::Empty, _) => {}
                    $((Container::$variant(a), Container::$variant(b)) => a.join(ours, b, theirs, changes),)*
                    // The other side shows nothing here: a key names its type, so two types never meet.
                    $((Container::$variant(a), _) => a.join(ours, &Default::default(), theirs, changes),)*
                }
            }

            fn part(&self, wanted: &DotRanges) -> Self {
                match self {
                    Container::Empty => Container::Empty,
                    $(Container::$variant(s) => Container::$variant(s.part(wanted).into()),)*
                }
            }

            fn end(&mut self, cx: &mut Cx) -> bool {
                match self {
                    Container::Empty => false,
                    $(Container::$variant(s) => s.end(cx),)*
                }
            }

            fn expire(&mut self, since: &VersionVector, stable: &VersionVector, cx: &mut Cx) {
                match self {
                    Container::Empty => {}
                    $(Container::$variant(s) => s.expire(since, stable, cx),)*
                }
            }
        }

        impl Encode for Container {
            fn encode(&self, w: &mut Writer) {
                match self {
                    Container::Empty => {}
                    $(Container::$variant(s) => s.encode(w),)*
                }
            }
        }
    };
    (@read $r:ident) => { Decode::decode($r) };
    (@read $r:ident $read:expr) => { $read($r) };
}

containers! {
    List(Box<List>) = |r: &mut Reader<'_>| r.nested(List::decode).map(Box::new);
    Map(Children) = |r: &mut Reader<'_>| r.nested(|r| decode_children(Some(ContainerType::Map), r));
    Set(AwSet<Scalar>);
    Counter(PnCounter);
    Flag(EwFlag);
    Values(MvRegister<Scalar>);
    Register(LwwRegister<Scalar>);
    /// The [`ContainerType`] that a list element was created with, as a number. It lets an empty one be
    /// shown.
    Present(LwwRegister<u64>);
    Tree(Box<TreeState>) = |r: &mut Reader<'_>| r.nested(TreeState::decode).map(Box::new);
    Marks(Marks);
    Max(MaxRegister<i64>);
    Min(MinRegister<i64>);
    DwFlag(DwFlag);
    RwSet(RwSet<Scalar>);
    Log(Log<Scalar>);
    EmptyList(EwFlag);
    EmptyMap(EwFlag);
    Generation(Box<MaxRegister<Generation>>) = |r: &mut Reader<'_>| MaxRegister::decode(r).map(Box::new);
    Deleted(EwFlag);
}

// A map stores a container for each key, so anything larger than a register is boxed.
const _: () = assert!(size_of::<Container>() <= 80);

impl Container {
    /// Returns the container, after initializing it as a `ty` if it is `Empty`.
    pub(crate) fn or_init(&mut self, ty: ContainerType) -> &mut Self {
        if matches!(self, Container::Empty) {
            *self = ty.empty();
        }
        self
    }

    /// Writes a container that only says something by existing: an empty list or map, or a tombstone.
    pub(crate) fn mark(&mut self, cx: &mut Cx) {
        if let Container::EmptyList(mark) | Container::EmptyMap(mark) | Container::Deleted(mark) = self {
            mark.enable(cx);
        }
    }

    /// The nested containers, if this is a map, list or tree.
    pub(crate) fn children(&self) -> Option<&Children> {
        match self {
            Container::Map(children) => Some(children),
            Container::List(list) => Some(list.items()),
            Container::Tree(tree) => Some(tree.items()),
            _ => None,
        }
    }

    /// The nested containers, for changes that add and remove no dots.
    pub(crate) fn children_mut(&mut self) -> Option<&mut Children> {
        match self {
            Container::Map(children) => Some(children),
            Container::List(list) => Some(list.items_mut()),
            Container::Tree(tree) => Some(tree.items_mut()),
            _ => None,
        }
    }

    /// Calls `f` with the dots that are not in nested containers.
    pub(super) fn for_each_own_dot(&self, f: &mut dyn FnMut(Dot)) {
        match self {
            Container::Map(_) => {}
            Container::List(list) => list.slots().for_each_dot(f),
            Container::Tree(tree) => tree.nodes().for_each_dot(f),
            leaf => leaf.for_each_dot(f),
        }
    }

    /// Writes everything but the nested containers.
    pub(super) fn encode_own(&self, w: &mut Writer) {
        match self {
            Container::Map(_) => {}
            Container::List(list) => list.slots().encode(w),
            Container::Tree(tree) => tree.nodes().encode(w),
            leaf => leaf.encode(w),
        }
    }

    /// Reads what [`encode_own`](Self::encode_own) wrote for a map, list or tree with these children.
    pub(super) fn decode_own(
        ty: ContainerType,
        children: Children,
        r: &mut Reader<'_>,
    ) -> Result<Self, DecodeError> {
        Ok(match ty {
            ContainerType::List => Container::List(Box::new(List::new(children, Decode::decode(r)?))),
            ContainerType::Tree => Container::Tree(Box::new(TreeState::new(Decode::decode(r)?, children))),
            _ => Container::Map(children),
        })
    }

    /// Whether the container has visible content, not counting texts. One that holds only tombstones has
    /// none.
    pub(crate) fn shows(&self) -> bool {
        match self {
            Container::Map(children) => {
                children.scan().any(|(key, container)| container.shows() && !is_deleted(Some(children), &key))
            }
            Container::Generation(_) | Container::Deleted(_) => false,
            Container::DwFlag(flag) => flag.is_enabled(),
            Container::RwSet(set) => !set.is_empty(),
            container => !container.is_bottom(),
        }
    }

    /// Whether one of these events has a live dot in the container.
    pub(super) fn holds_any(&self, events: &DotRanges) -> bool {
        match self {
            Container::Map(children) => children.holds_any(events),
            Container::List(list) => list.holds_any(events),
            other => !other.part(events).is_bottom(),
        }
    }

    /// Whether the container is a set with this member.
    pub(crate) fn has_member(&self, member: &Scalar) -> bool {
        match self {
            Container::Set(set) => set.contains(member),
            Container::RwSet(set) => set.contains(member),
            _ => false,
        }
    }

    /// The container as a list, if it is one.
    pub(crate) fn list(&self) -> Option<&List> {
        match self {
            Container::List(list) => Some(list),
            _ => None,
        }
    }

    /// The container as a tree, if it is one.
    pub(crate) fn tree(&self) -> Option<&TreeState> {
        match self {
            Container::Tree(tree) => Some(tree),
            _ => None,
        }
    }

    /// The container as a log, if it is one.
    pub(crate) fn log(&self) -> Option<&Log<Scalar>> {
        match self {
            Container::Log(log) => Some(log),
            _ => None,
        }
    }

    /// The container as the marks of a text, if it is that.
    pub(crate) fn marks(&self) -> Option<&Marks> {
        match self {
            Container::Marks(marks) => Some(marks),
            _ => None,
        }
    }

    /// The content as plain data; `None` if nothing is visible or the container has children.
    pub(crate) fn leaf(&self) -> Option<Value> {
        let plain = |scalar: &Scalar| Value::Scalar(scalar.clone());
        match self {
            Container::Empty
            | Container::List(_)
            | Container::Map(_)
            | Container::Present(_)
            | Container::Tree(_)
            | Container::Marks(_)
            | Container::Generation(_)
            | Container::Deleted(_) => None,
            _ if !self.shows() => None,
            Container::Set(set) => Some(Value::List(set.iter().map(plain).collect())),
            Container::Counter(counter) => Some(Value::from(counter.get())),
            Container::Flag(flag) => Some(Value::from(flag.is_enabled())),
            Container::Values(register) => Some(Value::List(register.iter().map(plain).collect())),
            Container::Register(register) => register.get().map(plain),
            Container::Max(register) => register.get().copied().map(Value::from),
            Container::Min(register) => register.get().copied().map(Value::from),
            Container::DwFlag(flag) => Some(Value::from(flag.is_enabled())),
            Container::RwSet(set) => Some(Value::List(set.iter().map(plain).collect())),
            Container::Log(log) => Some(Value::List(log.iter().map(plain).collect())),
            Container::EmptyList(_) => Some(Value::List(Vec::new())),
            Container::EmptyMap(_) => Some(Value::Map(BTreeMap::new())),
        }
    }
}

/// Decodes the children of a container of type `above`, or of the root for `None`.
pub(crate) fn decode_children(
    above: Option<ContainerType>,
    r: &mut Reader<'_>,
) -> Result<Children, DecodeError> {
    Children::decode(above, r)
}

impl Children {
    /// The container at a path below these children.
    pub(crate) fn container_at(&self, path: &[Key]) -> Option<&Container> {
        let (first, rest) = path.split_first()?;
        rest.iter().try_fold(self.get(first)?, |container, key| container.children()?.get(key))
    }

    /// The marks of the text at a path below these children.
    pub(crate) fn marks_at(&self, text: &Path) -> Option<&Marks> {
        self.container_at(text.beside(ContainerType::Marks).keys())?.marks()
    }
}

/// Calls `f` for each container that joining `fragment` into `root` will touch: those in `fragment`, and those
/// that hold a dot in `ended`. `f` gets the path, its last key, the local container and the incoming one.
pub(crate) fn for_each_touched(
    root: &Children,
    fragment: &Children,
    ended: &DotRanges,
    mut f: impl FnMut(&Path, &Key, Option<&Container>, Option<&Container>),
) {
    let empty = Children::default();
    let mut stack = vec![(Path::default(), Some(root), Some(fragment))];
    while let Some((path, here, there)) = stack.pop() {
        let (here, there) = (here.unwrap_or(&empty), there.unwrap_or(&empty));
        let mut keys = here.keys_within(ended);
        keys.extend(there.iter().map(|(key, _)| key.clone()));
        for key in keys {
            let child = path.child(key.clone());
            let containers = [here, there].map(|children| children.get(&key));
            f(&child, &key, containers[0], containers[1]);
            if key.ty.nests() {
                let [here, there] = containers.map(|container| container.and_then(Container::children));
                stack.push((child, here, there));
            }
        }
    }
}
