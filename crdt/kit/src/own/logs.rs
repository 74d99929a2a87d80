//! [`Logs`] tests the op-based types with causal delivery and compaction, each against its state-based [twin](super::twins).

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crdt::causal::{CausalBuffer, ReceiveError, Tagged};
use crdt::codec::{from_bytes, to_bytes};
use crdt::context::DotRanges;
use crdt::matrix::MatrixClock;
use crdt::oplog::{PoLog, PureOp};
use crdt::replica::{Change, Replica};
use crdt::testkit::{Model, Ops, Pick};
use crdt::traits::OpCrdt;
use crdt::{Dot, Span, VersionVector};

use super::twins::{ALL, Shown, Twins};
use super::{MEMBERS, dots, id, members, same, stable};

/// The number of operations that a log can buffer. It is small, so that the buffer is often full.
const WAITING: usize = 2;

/// One replica of each type that has been edited. All types share one subject, so that the kit is compiled only once.
#[derive(Clone)]
pub(crate) struct Logs {
    me: u8,
    logs: BTreeMap<usize, Rc<dyn Logged>>,
}

/// A replica of some type, in both its op-based and its state-based form.
pub(crate) trait Logged: Any {
    /// Returns the replica after the edit that `n` selects, and the edit's dot. Returns `None` if the edit would do nothing.
    fn edited(&self, now: u64, n: u8) -> Option<(Rc<dyn Logged>, Dot)>;
    /// Returns the replica after it receives the operation `only` from `other`, or all of its operations if
    /// `only` is `None`.
    fn told(&self, other: &dyn Any, only: Option<Dot>) -> Rc<dyn Logged>;
    fn ops(&self) -> usize;
    fn view(&self) -> String;
    fn invariant(&self) -> Result<(), String>;
}

/// Creates the replica with the given index.
pub(super) type Fresh = fn(u8) -> Rc<dyn Logged>;

pub(super) fn fresh<T: Twins>(me: u8) -> Rc<dyn Logged> {
    let (log, state) = (PoLog::new(id(me), WAITING), Replica::new(id(me)));
    Rc::new(Both::<T> { me, log, state, heard: BTreeMap::new(), waiting: BTreeSet::new(), told: members() })
}

/// One edit, in both forms.
type Sent<T> = (Tagged<<T as Twins>::Op>, Change<<T as Twins>::State>);

struct Both<T: Twins> {
    me: u8,
    log: PoLog<T::Op>,
    /// The state-based twin, which applies exactly the edits that the log has delivered.
    state: Replica<T::State>,
    /// All known operations. Those that a full log rejects are offered again, as if their sender had retransmitted them.
    heard: BTreeMap<Dot, Rc<Sent<T>>>,
    /// The operations that the log has buffered but not yet delivered.
    waiting: BTreeSet<Dot>,
    told: MatrixClock,
}

impl<T: Twins> Both<T> {
    fn copy(&self) -> Self {
        let Both { me, log, state, heard, waiting, told } = self;
        let (heard, waiting, told) = (heard.clone(), waiting.clone(), told.clone());
        Both { me: *me, log: log.clone(), state: state.clone(), heard, waiting, told }
    }

    /// Returns the causal dependencies of `waiting` that are neither waiting nor delivered.
    fn missing(&self, waiting: &BTreeSet<Dot>, delivered: &VersionVector) -> Vec<Span> {
        let wanted = waiting.iter().flat_map(|dot| self.heard[dot].0.past.since(delivered));
        let wanted =
            wanted.flat_map(|span| (span.after + 1..=span.to).map(move |seq| Dot::new(span.replica, seq)));
        wanted.filter(|dot| !waiting.contains(dot)).collect::<DotRanges>().iter_ranges().collect()
    }

    /// Gives all operations but one to a new, unbounded buffer, and checks which operations it reports as missing.
    fn lose(&self, lost: usize) {
        let (mut buffer, mut waiting) = (CausalBuffer::new(usize::MAX), BTreeSet::new());
        for (_, (dot, sent)) in self.heard.iter().enumerate().filter(|(n, _)| *n != lost) {
            assert!(buffer.receive(sent.0.clone()).is_ok());
            waiting.insert(*dot);
        }
        waiting.retain(|dot| !buffer.seen().contains(*dot));
        assert_eq!(buffer.missing(), self.missing(&waiting, buffer.seen()));
    }

    /// Offers the undelivered operations in reverse order until no more can be delivered, then compacts the stable ones.
    fn settled(mut self) -> Rc<dyn Logged> {
        loop {
            let before = self.log.version().clone();
            for (dot, sent) in self.heard.iter().rev().filter(|(dot, _)| !before.contains(**dot)) {
                let is_early = !self.log.version().covers(&sent.0.past) && !self.waiting.contains(dot);
                let is_full = is_early && self.waiting.len() == WAITING;
                assert_eq!(self.log.effect(&sent.0).err(), is_full.then_some(ReceiveError::Full(WAITING)));
                self.waiting.extend((!is_full).then_some(*dot));
                self.waiting.retain(|dot| !self.log.version().contains(*dot));
            }
            let is_new = |dot: &Dot| self.log.version().contains(*dot) && !before.contains(*dot);
            self.heard.iter().filter(|(dot, _)| is_new(dot)).for_each(|(_, sent)| self.state.apply(&sent.1));
            if *self.log.version() == before {
                self.log.compact(&stable(&mut self.told, self.me, &before));
                return Rc::new(self);
            }
        }
    }
}

impl<T: Twins> Logged for Both<T> {
    fn edited(&self, now: u64, n: u8) -> Option<(Rc<dyn Logged>, Dot)> {
        let (op, mut both) = (T::op(n, self.state.value())?, self.copy());
        let change = both.state.edit(now, |state, cx| T::edit(state, &op, cx));
        let tagged = both.log.apply(now, op.clone());
        assert_eq!(from_bytes(&to_bytes(&tagged)).as_ref(), Ok(&tagged));
        let dot = tagged.dot;
        let forged = Tagged { dot: Dot::new(dot.replica, dot.seq + 1), ..tagged.clone() };
        assert_eq!(both.log.effect(&forged), Err(ReceiveError::Invalid));
        both.heard.insert(dot, Rc::new((tagged, change)));
        both.lose(usize::from(n) % both.heard.len());
        assert_eq!(both.log.fork(id(MEMBERS)).apply(now, op).dot, Dot::new(id(MEMBERS), 1));
        Some((both.settled(), dot))
    }

    fn told(&self, other: &dyn Any, only: Option<Dot>) -> Rc<dyn Logged> {
        let Some(other) = other.downcast_ref::<Self>() else {
            unreachable!("logs with the same index must have the same type")
        };
        let mut both = self.copy();
        let heard = other.heard.iter().filter(|(dot, _)| only.is_none_or(|only| only == **dot));
        both.heard.extend(heard.map(|(dot, sent)| (*dot, Rc::clone(sent))));
        both.told.merge(&other.told);
        both.settled()
    }

    fn ops(&self) -> usize {
        self.heard.len()
    }

    fn view(&self) -> String {
        format!("{:?}", self.log.value())
    }

    fn invariant(&self) -> Result<(), String> {
        let Both { me, log, state, heard, waiting, .. } = self;
        same!(log.version(), state.seen().version());
        same!(log.value().sorted(), T::shown(state.value()).sorted());

        let is_due = |dot: &Dot| log.version().covers(&heard[dot].0.past);
        same!(heard.keys().find(|dot| is_due(dot) != log.version().contains(**dot)), None);
        same!(log.buffer().waiting(), waiting.len());
        same!(log.buffer().missing(), self.missing(waiting, log.version()));

        let mut copy = log.fork(id(*me));
        same!(PoLog::load(&log.save(), id(*me), WAITING).as_ref(), Ok(&copy));
        // Once all operations are stable, the log has at most as many entries as its twin has dots.
        copy.compact(log.version());
        same!((copy.value(), copy.len() <= log.len()), (log.value(), true));
        let len = copy.len();
        same!((len <= dots(state.value()), copy.is_empty()), (true, len == 0));
        same!(copy.is_empty() && copy.value() != T::Op::eval([].iter()), false);
        Ok(())
    }
}

impl Logs {
    fn log(&self, kind: usize) -> Rc<dyn Logged> {
        self.logs.get(&kind).map_or_else(|| ALL[kind].1(self.me), Rc::clone)
    }

    fn hear(&mut self, kind: usize, from: &dyn Logged, only: Option<Dot>) {
        self.logs.insert(kind, self.log(kind).told(from, only));
    }
}

impl Model for Logs {
    /// The index and name of a type, and the byte that selects its edit.
    type Command = (usize, &'static str, u8);
    type View = Vec<(&'static str, String)>;

    fn new(me: u8) -> Self {
        Logs { me, logs: BTreeMap::new() }
    }

    /// Edits the type with the most local operations, so that edits conflict. The first edit picks any type.
    fn command(&self, pick: &mut Pick<'_>) -> Self::Command {
        let (n, any) = (pick.byte(), pick.below(ALL.len()));
        let busiest = self.logs.iter().max_by_key(|(kind, log)| (log.ops(), (**kind + any) % ALL.len()));
        let kind = busiest.map_or(any, |(kind, _)| *kind);
        (kind, ALL[kind].0, n)
    }

    fn edit(&mut self, now: u64, command: &Self::Command) {
        self.prepare(now, command);
    }

    fn merge(&mut self, other: &Self) {
        other.logs.iter().for_each(|(kind, log)| self.hear(*kind, &**log, None));
    }

    fn view(&self) -> Self::View {
        self.logs.iter().map(|(kind, log)| (ALL[*kind].0, log.view())).collect()
    }

    fn invariant(&self) -> Result<(), String> {
        self.logs
            .iter()
            .try_for_each(|(kind, log)| log.invariant().map_err(|what| format!("{}: {what}", ALL[*kind].0)))
    }
}

impl Ops for Logs {
    /// The index of the type, the author's log, and the dot of the operation in that log.
    type Op = Option<(usize, Rc<dyn Logged>, Dot)>;
    const CAUSAL: bool = false;

    fn prepare(&mut self, now: u64, (kind, _, n): &Self::Command) -> Self::Op {
        let (log, dot) = self.log(*kind).edited(now, *n)?;
        self.logs.insert(*kind, Rc::clone(&log));
        Some((*kind, log, dot))
    }

    fn effect(&mut self, op: &Self::Op) {
        if let Some((kind, log, dot)) = op {
            self.hear(*kind, &**log, Some(*dot));
        }
    }
}
