//! [`Container`]: the CRDT stored at one path of a document. That of a map, list or tree does not include its
//! children, which are [nodes](super::nodes) of their own. What the others mean is in [`leaf`](super::leaf).

use std::borrow::Cow;
use std::sync::LazyLock;

use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crdt_core::context::{CausalContext, DotRanges};
use crdt_core::counter::PnCounter;
use crdt_core::dots::{Changes, Cx, DotStore};
use crdt_core::flag::{DwFlag, EwFlag};
use crdt_core::internal::is_within;
use crdt_core::log::Log;
use crdt_core::register::{LwwRegister, MaxRegister, MinRegister, MvRegister};
use crdt_core::set::{AwSet, RwSet};
use crdt_core::{Dot, Hlc, VersionVector};

use super::generation::Generation;
use super::list::List;
use super::marks::Marks;
use super::nodes::moves::Moves;
use super::path::ContainerType;
use super::tree::TreeState;
use crate::value::Scalar;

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
            pub(super) fn ty(&self) -> Option<ContainerType> {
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
    List(Box<List>) = |r: &mut Reader<'_>| List::decode(r).map(Box::new);
    Map(());
    Set(AwSet<Scalar>);
    Counter(PnCounter);
    Flag(EwFlag);
    Values(MvRegister<Scalar>);
    Register(LwwRegister<Scalar>);
    /// The [`ContainerType`] that a list element was created with, as a number. It lets an empty one be
    /// shown.
    Present(LwwRegister<u64>);
    Tree(Box<TreeState>) = |r: &mut Reader<'_>| TreeState::decode(r).map(Box::new);
    Marks(Marks);
    Max(MaxRegister<i64>);
    Min(MinRegister<i64>);
    DwFlag(Box<DwFlag>) = |r: &mut Reader<'_>| DwFlag::decode(r).map(Box::new);
    RwSet(Box<RwSet<Scalar>>) = |r: &mut Reader<'_>| RwSet::decode(r).map(Box::new);
    Log(Box<Log<Scalar>>) = |r: &mut Reader<'_>| Log::decode(r).map(Box::new);
    EmptyList(EwFlag);
    EmptyMap(EwFlag);
    Generation(Box<MaxRegister<Generation>>) = |r: &mut Reader<'_>| MaxRegister::decode(r).map(Box::new);
    Deleted(EwFlag);
    Moves(Box<Moves>) = |r: &mut Reader<'_>| Moves::decode(r).map(Box::new);
}

// Each node has room for a container, so anything larger than a register is boxed.
const _: () = assert!(size_of::<Container>() <= 72);

/// A set or counter with at most this many entries is searched by a scan.
const FEW: usize = 8;

impl Container {
    /// What a map holds besides its children, and a list or tree in which nothing was placed.
    pub(super) fn bare(ty: ContainerType) -> &'static Container {
        static MAP: Container = Container::Map(());
        static LIST: LazyLock<Container> = LazyLock::new(|| ContainerType::List.empty());
        static TREE: LazyLock<Container> = LazyLock::new(|| ContainerType::Tree.empty());
        match ty {
            ContainerType::List => &LIST,
            ContainerType::Tree => &TREE,
            _ => &MAP,
        }
    }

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

    /// Writes the marker that says which kind of container a list element holds.
    pub(crate) fn hold(&mut self, kind: ContainerType, cx: &mut Cx) {
        if let Container::Present(marker) = self {
            marker.set(kind as u64, cx);
        }
    }

    /// The event of a last-writer-wins register that has exactly one value.
    #[inline]
    pub(crate) fn only_event(&self) -> Option<Dot> {
        match self {
            Container::Register(register) => Some(register.only()?.0),
            Container::Present(register) => Some(register.only()?.0),
            _ => None,
        }
    }

    /// The values that these events wrote, if there are any. The result is borrowed if those are all that it has.
    #[inline]
    pub(super) fn written_by(&self, events: &DotRanges) -> Option<Cow<'_, Container>> {
        match self.only_event() {
            Some(event) => events.contains(event).then_some(Cow::Borrowed(self)),
            None => self.several_written_by(events),
        }
    }

    fn several_written_by(&self, events: &DotRanges) -> Option<Cow<'_, Container>> {
        let is_small = match self {
            Container::Set(set) => set.len() <= FEW,
            Container::Counter(counter) => counter.by_replica().nth(FEW).is_none(),
            container => container.ty().is_some_and(ContainerType::is_plain),
        };
        if is_small && !self.is_bottom() {
            let mut are_all_wanted = true;
            self.for_each_dot(&mut |dot| are_all_wanted &= events.contains(dot));
            if are_all_wanted {
                return Some(Cow::Borrowed(self));
            }
        }
        let part = self.part(events);
        (!part.is_bottom()).then_some(Cow::Owned(part))
    }

    /// Whether all its dots are among the events of a version.
    #[inline]
    pub(super) fn is_within(&self, version: &VersionVector) -> bool {
        match self.only_event() {
            Some(event) => version.contains(event),
            None => is_within(self, version),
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

    /// The container as the moves of a document, if it is that.
    pub(crate) fn moves(&self) -> Option<&Moves> {
        match self {
            Container::Moves(moves) => Some(moves),
            _ => None,
        }
    }

    /// Calls `f` with the event and timestamp of each write that time orders, including those that lost a conflict.
    #[inline]
    pub(crate) fn each_stamp(&self, f: &mut dyn FnMut(Dot, Hlc)) {
        match self {
            Container::Register(register) => register.each_stamp(f),
            Container::Present(register) => register.each_stamp(f),
            Container::List(list) => list.each_stamp(f),
            Container::Moves(moves) => moves.each_stamp(f),
            Container::Tree(tree) => tree.each_stamp(f),
            Container::Marks(marks) => {
                for (dot, mark) in marks.iter() {
                    f(dot, mark.stamp);
                }
            }
            Container::Log(log) => {
                for (stamp, dot, _) in log.stamped() {
                    f(dot, stamp);
                }
            }
            Container::Generation(register) => {
                for (dot, generation) in register.candidates() {
                    if let Some((stamp, _)) = generation.replacement() {
                        f(dot, stamp);
                    }
                }
            }
            Container::Empty
            | Container::Map(_)
            | Container::Set(_)
            | Container::Counter(_)
            | Container::Flag(_)
            | Container::Values(_)
            | Container::Max(_)
            | Container::Min(_)
            | Container::DwFlag(_)
            | Container::RwSet(_)
            | Container::EmptyList(_)
            | Container::EmptyMap(_)
            | Container::Deleted(_) => {}
        }
    }
}
