//! [`ByOps`] adapts a purely operation-based type to the [`Model`] trait.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::rc::Rc;

use crdt_core::testkit::Pick;

use super::model::{Model, Ops, Reload};

/// A purely operation-based type. [`ByOps`] delivers its operations exactly once and in causal order.
///
/// Law: concurrent operations commute.
pub trait OpModel: Clone {
    /// A user action.
    type Command: Clone + Debug;
    /// The value that a user sees.
    type View: Clone + PartialEq + Debug;
    /// An operation, as sent to other replicas.
    type Op: Clone;

    /// The situations that a test ought to reach. See [`Model::SITUATIONS`].
    const SITUATIONS: &'static [&'static str] = &[];

    /// Creates an empty replica with the unique id `me`.
    fn new(me: u8) -> Self;

    /// Generates a command that is valid in this state. See [`Model::command`].
    fn command(&self, pick: &mut Pick<'_>) -> Self::Command;

    /// Turns a command into an operation. The kit then passes it to [`effect`](Self::effect) on this replica
    /// too.
    fn prepare(&self, now: u64, command: &Self::Command) -> Self::Op;

    /// Applies a local or remote operation.
    fn effect(&mut self, op: &Self::Op);

    /// Returns the value that a user sees.
    fn view(&self) -> Self::View;

    /// Checks a property that must hold in every state.
    ///
    /// # Errors
    /// Returns a description of the violation.
    fn invariant(&self) -> Result<(), String> {
        Ok(())
    }

    /// Returns the whole internal state as text. See [`Model::internals`].
    fn internals(&self) -> Option<String> {
        None
    }

    /// Called with a new id after a restore from a backup. See [`Model::reborn`].
    fn reborn(&mut self, me: u8) {
        let _ = me;
    }
}

/// Wraps an [`OpModel`] with a log of its operations, which makes it a [`Model`]. A merge applies the
/// operations in the other log that this one lacks.
///
/// ```
/// use crdt::testkit::{ByOps, Kit, Law, OpModel, Pick};
///
/// /// A register whose operations assign a value. Concurrent assignments do not commute.
/// #[derive(Clone)]
/// struct SetTo(u8);
///
/// impl OpModel for SetTo {
///     type Command = u8;
///     type View = u8;
///     type Op = u8;
///     fn new(_me: u8) -> Self {
///         SetTo(0)
///     }
///     fn command(&self, pick: &mut Pick<'_>) -> u8 {
///         pick.byte()
///     }
///     fn prepare(&self, _now: u64, command: &u8) -> u8 {
///         *command
///     }
///     fn effect(&mut self, op: &u8) {
///         self.0 = *op;
///     }
///     fn view(&self) -> u8 {
///         self.0
///     }
/// }
///
/// let report = Kit::<ByOps<SetTo>>::new().ops().run(1, 1_000);
/// assert!(report.failure.is_some());
/// ```
#[derive(Clone, Debug)]
pub struct ByOps<T: OpModel> {
    me: u8,
    inner: T,
    /// The applied operations, in causal order.
    log: Vec<Entry<T::Op>>,
    seen: BTreeMap<u8, u64>,
}

/// An operation with its dot.
#[derive(Clone, Debug)]
struct Entry<O> {
    dot: (u8, u64),
    op: Rc<O>,
}

impl<T: OpModel> ByOps<T> {
    fn take(&mut self, entry: &Entry<T::Op>) {
        let (replica, n) = entry.dot;
        let seen = self.seen.entry(replica).or_default();
        if n == *seen + 1 {
            *seen = n;
            self.inner.effect(&entry.op);
            self.log.push(entry.clone());
        }
    }
}

impl<T: OpModel + 'static> Model for ByOps<T> {
    type Command = T::Command;
    type View = T::View;
    const SITUATIONS: &'static [&'static str] = T::SITUATIONS;

    fn new(me: u8) -> Self {
        ByOps { me, inner: T::new(me), log: Vec::new(), seen: BTreeMap::new() }
    }

    fn command(&self, pick: &mut Pick<'_>) -> T::Command {
        self.inner.command(pick)
    }

    fn edit(&mut self, now: u64, command: &T::Command) {
        self.prepare(now, command);
    }

    fn merge(&mut self, other: &Self) {
        for entry in &other.log {
            self.take(entry);
        }
    }

    fn view(&self) -> T::View {
        self.inner.view()
    }

    fn invariant(&self) -> Result<(), String> {
        self.inner.invariant()
    }

    fn internals(&self) -> Option<String> {
        self.inner.internals()
    }

    /// The state is a function of the order in which the operations were applied.
    fn fingerprint(&self) -> Option<String> {
        Some(format!("{:?}", Vec::from_iter(self.log.iter().map(|entry| entry.dot))))
    }

    fn reborn(&mut self, me: u8) {
        self.me = me;
        self.inner.reborn(me);
    }
}

impl<T: OpModel + 'static> Ops for ByOps<T> {
    type Op = TaggedOp<T::Op>;

    fn prepare(&mut self, now: u64, command: &T::Command) -> TaggedOp<T::Op> {
        let n = self.seen.get(&self.me).copied().unwrap_or(0) + 1;
        let entry = Entry { dot: (self.me, n), op: Rc::new(self.inner.prepare(now, command)) };
        self.take(&entry);
        TaggedOp(entry)
    }

    fn effect(&mut self, op: &TaggedOp<T::Op>) {
        self.take(&op.0);
    }
}

impl<T: OpModel + Reload> Reload for ByOps<T> {
    fn reload(&self) -> Self {
        ByOps { me: self.me, inner: self.inner.reload(), log: self.log.clone(), seen: self.seen.clone() }
    }
}

/// An operation of [`ByOps`], tagged with its author and sequence number so that duplicates are ignored.
#[derive(Clone, Debug)]
pub struct TaggedOp<O>(Entry<O>);
