//! The traits that a type under test implements: [`Model`], and optionally the others.

use std::fmt::Debug;

use crdt_core::testkit::Pick;

/// A replicated type under test. The type does not need to use anything else from this crate.
///
/// The kit clones states to make backups, and to check laws without disturbing the run. If your type cannot be cloned,
/// hold it in a [`Replayed`](crate::Replayed).
///
/// ```
/// use crdt::testkit::{Kit, Model, Pick};
///
/// /// The greatest number anyone wrote.
/// #[derive(Clone, Default)]
/// struct Highest(u8);
///
/// impl Model for Highest {
///     type Command = u8;
///     type View = u8;
///     fn new(_me: u8) -> Self {
///         Highest(0)
///     }
///     fn command(&self, pick: &mut Pick<'_>) -> u8 {
///         pick.below(100) as u8
///     }
///     fn edit(&mut self, _now: u64, command: &u8) {
///         self.0 = self.0.max(*command);
///     }
///     fn merge(&mut self, other: &Self) {
///         self.0 = self.0.max(other.0);
///     }
///     fn view(&self) -> u8 {
///         self.0
///     }
/// }
///
/// let report = Kit::<Highest>::new().run(1, 200);
/// assert!(report.failure.is_none());
/// ```
pub trait Model: Clone {
    /// A user action, such as inserting an element.
    type Command: Clone + Debug;
    /// The value that a user sees. Replicas that have seen the same edits must have equal views.
    type View: Clone + PartialEq + Debug;

    /// The situations that a test of this type ought to reach, such as "two moves made a cycle". The type reports them
    /// with [`reach`](super::reach). A run that never reaches one of them fails.
    const SITUATIONS: &'static [&'static str] = &[];

    /// Creates an empty replica with the unique id `me`.
    fn new(me: u8) -> Self;

    /// Generates a command that is valid in this state, taking every choice from `pick`.
    ///
    /// The shrinker and the exhaustive search prefer zeros, so make zero select the simplest command that changes the
    /// view.
    fn command(&self, pick: &mut Pick<'_>) -> Self::Command;

    /// Applies a command. `now` is this replica's wall-clock time in milliseconds. Clocks may stall, tie or
    /// jump.
    fn edit(&mut self, now: u64, command: &Self::Command);

    /// Merges the whole state of another replica into this one.
    fn merge(&mut self, other: &Self);

    /// Returns a function that merges this state into another, with the same effect as
    /// [`merge`](Self::merge).
    ///
    /// The kit merges one state into several others. Override this to make that faster, for example by
    /// encoding the state only once, or by skipping receivers that already have all of it.
    fn sender(&self) -> impl Fn(&mut Self) {
        |other| other.merge(self)
    }

    /// Returns the value that a user sees.
    fn view(&self) -> Self::View;

    /// Checks a property that must hold in every state.
    ///
    /// # Errors
    /// Returns a description of the violation.
    fn invariant(&self) -> Result<(), String> {
        Ok(())
    }

    /// Returns the whole internal state as text, usually `Some(format!("{self:?}"))`.
    ///
    /// Pictures can then [show it](super::Counterexample::with_internals). The [exhaustive search](super::Kit::exhaustive) treats
    /// states with the same text as equal, so the text must not leave out anything that affects later behaviour.
    fn internals(&self) -> Option<String> {
        None
    }

    /// Returns the text by which the exhaustive search recognizes equal states. Override this if
    /// [`internals`](Self::internals) is only a summary.
    fn fingerprint(&self) -> Option<String> {
        self.internals()
    }

    /// Called after the replica is restored from an old backup. Most types should adopt the new id `me`, so
    /// that they do not reuse event ids. The kit calls this only if [`rollback`](super::Kit::rollback) is
    /// enabled.
    #[doc(alias = "restore")]
    fn reborn(&mut self, me: u8) {
        let _ = me;
    }
}

/// A type that can exchange deltas. Enable it with [`Kit::deltas`](super::Kit::deltas).
///
/// Law: applying a delta has the same effect as merging the whole state.
pub trait Deltas: Model {
    /// A summary of what a replica has seen, such as a version vector.
    type Version: Clone;
    /// A delta, as sent to other replicas.
    type Delta: Clone;

    /// Returns this replica's version.
    fn version(&self) -> Self::Version;

    /// Returns the delta that a replica at version `since` lacks.
    fn delta_since(&self, since: &Self::Version) -> Self::Delta;

    /// Applies a delta. Deltas may be delayed, duplicated or reordered.
    fn apply_delta(&mut self, delta: &Self::Delta);
}

/// A type that can send each edit as an operation. Enable it with [`Kit::ops`](super::Kit::ops).
///
/// Law: replicas that have applied the same operations are equal. The two constants state which delivery
/// guarantees the type needs, and the kit provides them.
pub trait Ops: Model {
    /// An operation, as sent to other replicas.
    type Op: Clone;

    /// Whether operations must be delivered in causal order. If `false`, they arrive in any order.
    const CAUSAL: bool = true;
    /// Whether operations must be delivered at most once. If `false`, some are duplicated.
    const ONCE: bool = false;

    /// Applies a command as [`Model::edit`] would, and returns its operation. The kit calls both methods and
    /// compares the results.
    fn prepare(&mut self, now: u64, command: &Self::Command) -> Self::Op;

    /// Applies an operation from another replica.
    fn effect(&mut self, op: &Self::Op);
}

/// A type that can make one delta of several. Enable it with [`Kit::combine_deltas`](super::Kit::combine_deltas).
pub trait CombineDeltas: Deltas {
    /// Returns a delta with the effect of all these, which may overlap and come from different replicas.
    /// `self` is their receiver.
    fn combine_deltas(&self, deltas: Vec<Self::Delta>) -> Self::Delta;
}

/// A type that can make one operation of several. Enable it with [`Kit::combine_ops`](super::Kit::combine_ops).
pub trait CombineOps: Ops {
    /// Returns an operation with the effect of all these, which are in an order in which they could arrive.
    /// `self` is their receiver.
    fn combine_ops(&self, ops: Vec<Self::Op>) -> Self::Op;
}

/// A type that survives a restart. Enable it with [`Kit::reload`](super::Kit::reload). Unlike [`Codec`], it never gets
/// damaged bytes.
///
/// Law: the loaded replica shows the same, and goes on to converge.
pub trait Reload {
    /// Saves this replica, and returns what the same replica is after loading that.
    fn reload(&self) -> Self;
}

/// A type with a binary encoding. Enable it with [`Kit::codec`](super::Kit::codec).
///
/// Laws: an encoded state decodes to an equal state, and no input makes the decoder panic.
pub trait Codec: Model {
    /// Whether equal states must encode to equal bytes. If so, the encoding must omit whatever differs
    /// between converged replicas, such as their own ids.
    const CANONICAL: bool = true;

    /// Encodes the state.
    fn to_bytes(&self) -> Vec<u8>;

    /// Decodes a state for replica `me`. After a restore from a backup, `me` differs from the id that encoded
    /// it.
    ///
    /// # Errors
    /// Returns a description of why the bytes are invalid.
    fn from_bytes(me: u8, bytes: &[u8]) -> Result<Self, String>;
}

/// A type with an executable specification: a second, simple definition of its behaviour, which may be slow.
/// Enable it with [`Kit::spec`](super::Kit::spec).
///
/// Law: a replica's view equals what the specification computes from the edits it has seen. The kit checks
/// this only for causally complete histories, not while an operation is ahead of its dependencies.
pub trait Spec: Model {
    /// Computes the expected view from a history of edits.
    fn spec(history: &History<'_, Self::Command>) -> Self::View;
}

/// A set of edits, by number.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) struct Known([u64; 4]);

impl Known {
    /// How many edits a schedule may have.
    pub(super) const MAX: usize = 256;

    pub(super) fn insert(&mut self, edit: usize) {
        if let Some(word) = self.0.get_mut(edit / 64) {
            *word |= 1 << (edit % 64);
        }
    }

    pub(super) fn contains(&self, edit: usize) -> bool {
        self.0.get(edit / 64).is_some_and(|word| word >> (edit % 64) & 1 == 1)
    }

    pub(super) fn join(&mut self, other: &Known) {
        self.0.iter_mut().zip(other.0).for_each(|(a, b)| *a |= b);
    }

    pub(super) fn without(&self, other: Known) -> Known {
        Known(std::array::from_fn(|word| self.0[word] & !other.0[word]))
    }

    /// Whether `other` is a subset of this set.
    pub(super) fn includes(&self, other: &Known) -> bool {
        self.0.iter().zip(other.0).all(|(a, b)| b & !a == 0)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = usize> + '_ {
        self.0.iter().enumerate().flat_map(|(n, word)| {
            // Each step clears the lowest bit.
            let rests = std::iter::successors(Some(*word), |rest| Some(rest & rest.wrapping_sub(1)));
            rests.take_while(|rest| *rest != 0).map(move |rest| n * 64 + rest.trailing_zeros() as usize)
        })
    }
}

impl FromIterator<usize> for Known {
    fn from_iter<I: IntoIterator<Item = usize>>(edits: I) -> Self {
        let mut known = Known::default();
        edits.into_iter().for_each(|edit| known.insert(edit));
        known
    }
}

/// One edit in a [`History`].
#[derive(Clone, Debug)]
pub struct Event<C> {
    /// The index of the replica that made the edit, as in the diagram.
    pub replica: u8,
    /// The id under which the edit was made. It differs from `replica` after a restore from a backup.
    pub me: u8,
    /// The replica's wall-clock time at the edit.
    pub now: u64,
    /// The command that was applied.
    pub command: C,
    pub(super) id: usize,
    pub(super) saw: Known,
    /// Whether the author's history was causally complete.
    pub(super) causal: bool,
}

impl<C> Event<C> {
    /// Whether `other` happened before this edit, that is, whether this edit's author had seen it.
    pub fn saw(&self, other: &Event<C>) -> bool {
        self.saw.contains(other.id)
    }

    pub(super) fn with_command<D>(&self, command: D) -> Event<D> {
        let Event { replica, me, now, id, saw, causal, .. } = *self;
        Event { replica, me, now, command, id, saw, causal }
    }
}

/// The edits that a replica has seen, as input to a [`Spec`].
///
/// Most specifications are queries over this history. For example, an add-wins set contains an element if it
/// has an insertion that no removal saw, and a multi-value register holds the writes that no other write saw.
///
/// ```
/// use crdt::testkit::{History, Kit, Model, Pick, Spec};
///
/// #[derive(Clone)]
/// struct Count(u8, Vec<u32>); // this replica's number, and one slot for each replica
///
/// impl Model for Count {
///     type Command = u32;
///     type View = u32;
///     fn new(me: u8) -> Self {
///         Count(me, vec![0; 8])
///     }
///     fn command(&self, pick: &mut Pick<'_>) -> u32 {
///         pick.below(9) as u32
///     }
///     fn edit(&mut self, _now: u64, command: &u32) {
///         self.1[usize::from(self.0)] += command;
///     }
///     fn merge(&mut self, other: &Self) {
///         self.1.iter_mut().zip(&other.1).for_each(|(a, b)| *a = (*a).max(*b));
///     }
///     fn view(&self) -> u32 {
///         self.1.iter().sum()
///     }
/// }
///
/// impl Spec for Count {
///     fn spec(history: &History<'_, u32>) -> u32 {
///         history.events().map(|event| event.command).sum()
///     }
/// }
///
/// assert!(Kit::<Count>::new().spec().run(1, 200).failure.is_none());
/// ```
#[derive(Debug)]
pub struct History<'a, C> {
    pub(super) all: &'a [Event<C>],
    pub(super) known: Known,
}

impl<'a, C> History<'a, C> {
    /// Returns the edits in causal order.
    pub fn events(&self) -> impl Iterator<Item = &'a Event<C>> + '_ {
        let all = self.all;
        self.known.iter().filter_map(move |id| all.get(id))
    }

    /// Returns the frontier: the edits that no other edit in this history has seen.
    pub fn latest(&self) -> impl Iterator<Item = &'a Event<C>> + '_ {
        self.events().filter(|event| !self.events().any(|other| other.saw(event)))
    }

    /// Projects the history onto a part of the value. `of` returns a command's effect on that part, if it has
    /// one.
    pub(super) fn part<D: Default>(&self, of: impl Fn(&C) -> Option<D>) -> (Vec<Event<D>>, Known) {
        let mut known = Known::default();
        let event = |event: &Event<C>| {
            let command = of(&event.command);
            if command.is_some() && self.known.contains(event.id) {
                known.insert(event.id);
            }
            event.with_command(command.unwrap_or_default())
        };
        (self.all.iter().map(event).collect(), known)
    }

    /// Whether two different edits are concurrent, so that neither saw the other.
    pub fn concurrent(&self, a: &Event<C>, b: &Event<C>) -> bool {
        a.id != b.id && !a.saw(b) && !b.saw(a)
    }
}
