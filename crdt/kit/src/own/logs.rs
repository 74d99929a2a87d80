//! [`Logs`]: the op-based types, with causal delivery and compaction, each held against its state-based [twin](super::twins).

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

/// How many operations may wait in a log: so few that it is often full.
const WAITING: usize = 2;

/// A replica of every type that was edited. They are one subject, so that the kit is compiled once for all.
#[derive(Clone)]
pub(crate) struct Logs {
    me: u8,
    logs: BTreeMap<usize, Rc<dyn Logged>>,
}

/// A replica of some type in both forms.
pub(crate) trait Logged: Any {
    /// What it becomes by the edit that a number means, and the dot of that, if there is anything to do.
    fn edited(&self, now: u64, n: u8) -> Option<(Rc<dyn Logged>, Dot)>;
    /// What it becomes that hears of one operation that another has, or of all.
    fn told(&self, other: &dyn Any, only: Option<Dot>) -> Rc<dyn Logged>;
    fn ops(&self) -> usize;
    fn view(&self) -> String;
    fn invariant(&self) -> Result<(), String>;
}

/// Makes a replica with this number.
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
    /// It takes just what the log has delivered.
    state: Replica<T::State>,
    /// What a full log refuses is offered again, as its sender would.
    heard: BTreeMap<Dot, Rc<Sent<T>>>,
    /// What the log has taken and not delivered.
    waiting: BTreeSet<Dot>,
    told: MatrixClock,
}

impl<T: Twins> Both<T> {
    fn copy(&self) -> Self {
        let Both { me, log, state, heard, waiting, told } = self;
        let (heard, waiting, told) = (heard.clone(), waiting.clone(), told.clone());
        Both { me: *me, log: log.clone(), state: state.clone(), heard, waiting, told }
    }

    /// What some operations wait for that is neither among them nor delivered.
    fn missing(&self, waiting: &BTreeSet<Dot>, delivered: &VersionVector) -> Vec<Span> {
        let wanted = waiting.iter().flat_map(|dot| self.heard[dot].0.past.since(delivered));
        let wanted =
            wanted.flat_map(|span| (span.after + 1..=span.to).map(move |seq| Dot::new(span.replica, seq)));
        wanted.filter(|dot| !waiting.contains(dot)).collect::<DotRanges>().iter_ranges().collect()
    }

    /// A newcomer with room for all operations gets all but one, and knows what it lacks.
    fn lose(&self, lost: usize) {
        let (mut buffer, mut waiting) = (CausalBuffer::new(usize::MAX), BTreeSet::new());
        for (_, (dot, sent)) in self.heard.iter().enumerate().filter(|(n, _)| *n != lost) {
            assert!(buffer.receive(sent.0.clone()).is_ok());
            waiting.insert(*dot);
        }
        waiting.retain(|dot| !buffer.seen().contains(*dot));
        assert_eq!(buffer.missing(), self.missing(&waiting, buffer.seen()));
    }

    /// Offers all that is not delivered, the latest first, until nothing more is; then compacts what is stable.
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
        let Some(other) = other.downcast_ref::<Self>() else { unreachable!("one number is one type") };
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
        // Once all is stable, a log is no longer than its twin has dots.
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
    /// A type, by its number and name, and what is done to it.
    type Command = (usize, &'static str, u8);
    type View = Vec<(&'static str, String)>;

    fn new(me: u8) -> Self {
        Logs { me, logs: BTreeMap::new() }
    }

    /// An edit of the type with the most operations here, so that edits meet; at first of any.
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
    /// The type, the log of the author, and which of its operations this is.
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
