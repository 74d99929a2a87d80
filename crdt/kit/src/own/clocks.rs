//! Models of the types that track causality, which are CRDTs themselves: event sets, siblings, matrix clocks
//! and hybrid logical clocks.

use std::cmp::Ordering;
use std::fmt::Debug;

use crdt::codec::{Decode, Encode, from_bytes, to_bytes};
use crdt::context::{CausalContext, DotRanges};
use crdt::dvv::DottedVersionVector;
use crdt::matrix::MatrixClock;
use crdt::testkit::{Codec, Deltas, History, Model, Ops, Pick, Spec};
use crdt::{Dot, Hlc, Span, VersionVector};

use super::{id, same};

/// Derives the partial order of two values from their join.
fn order<T: PartialEq>(a: &T, b: &T, join: &T) -> Option<Ordering> {
    match (join == a, join == b) {
        (true, true) => Some(Ordering::Equal),
        (true, false) => Some(Ordering::Greater),
        (false, true) => Some(Ordering::Less),
        (false, false) => None,
    }
}

/// Decodes bytes that may be corrupt. An accepted value must be canonical, that is, equal to its copy rebuilt by `anew`.
fn read<T: Encode + Decode + PartialEq + Debug>(bytes: &[u8], anew: impl Fn(&T) -> T) -> Result<T, String> {
    let read: T = from_bytes(bytes).map_err(|error| error.to_string())?;
    assert_eq!(read, anew(&read), "a non-canonical encoding was accepted");
    Ok(read)
}

/// There are enough authors to reach the single-pass merge of large sets.
const AUTHORS: usize = 12;

/// A reference model of a set of events: one word for each author, with a bit for each of its first 32 events.
#[derive(Clone, Copy, Default, PartialEq, Debug)]
pub(crate) struct Bits([u32; AUTHORS]);

impl Bits {
    fn of(spans: impl IntoIterator<Item = Span>) -> Bits {
        let up_to = |seq: u64| ((1u64 << seq.min(32)) - 1) as u32;
        let mut bits = Bits::default();
        for span in spans {
            if let Some(author) = (0..AUTHORS).find(|author| id(*author as u8) == span.replica) {
                bits.0[author] |= up_to(span.to) & !up_to(span.after);
            }
        }
        bits
    }

    fn of_version(version: &VersionVector) -> Bits {
        Bits::of(version.iter().map(|(replica, to)| Span { replica, after: 0, to }))
    }

    fn with(self, other: Bits, each: fn(u32, u32) -> u32) -> Bits {
        Bits(std::array::from_fn(|author| each(self.0[author], other.0[author])))
    }

    fn len(self) -> u64 {
        self.0.iter().map(|word| u64::from(word.count_ones())).sum()
    }
}

/// The same events in each type that represents a set of events. The version vector also covers all earlier events.
#[derive(Clone, Default, PartialEq, Debug)]
pub(crate) struct Events {
    context: CausalContext,
    ranges: DotRanges,
    version: VersionVector,
}

impl Events {
    fn insert(&mut self, spans: impl IntoIterator<Item = Span>) {
        for span in spans {
            // No event has sequence number 0, so inserting it as a dot or as a span must change nothing.
            if span.len() == 1 || span.to == 0 {
                self.context.insert(Dot::new(span.replica, span.to));
                self.ranges.insert(Dot::new(span.replica, span.to));
            }
            if span.len() != 1 {
                self.context.insert_span(span);
                self.ranges.insert_span(span);
            }
            let last = if span.len() == 0 { 0 } else { span.to };
            let is_news = last > self.version.get(span.replica);
            assert_eq!(self.version.advance(span.replica, last), is_news);
        }
    }

    /// Checks every binary operation on the two sets against the same operation on their bits.
    fn compare(&self, other: &Events) -> Result<(), String> {
        let (both, only, any) = (|a, b| a & b, |a: u32, b: u32| a & !b, |a, b| a | b);
        let (a, b) = (self.view(), other.view());
        same!(Bits::of(self.ranges.meet(&other.ranges).iter_ranges()), a.with(b, both));
        same!(self.ranges.intersects(&other.ranges), a.with(b, both).len() > 0);
        let contains = |span| self.ranges.contains_span(span);
        same!(other.ranges.iter_ranges().all(contains), b.with(a, only).len() == 0);
        same!(Bits::of(self.context.meet(&other.context).iter_ranges()), a.with(b, both));
        same!(Bits::of(self.context.since(&other.context)), a.with(b, only));
        same!(self.context.partial_cmp(&other.context), order(&a, &b, &a.with(b, any)));

        let (v, w) = (Bits::of_version(&self.version), Bits::of_version(&other.version));
        same!(self.ranges.within(&other.version), a.with(w, only).len() == 0);
        same!(Bits::of_version(&self.version.meet(&other.version)), v.with(w, both));
        same!(Bits::of(self.version.since(&other.version)), v.with(w, only));
        same!(self.version.since(&other.version).any(|span| span.after >= span.to), false);
        same!(self.version.partial_cmp(&other.version), order(&v, &w, &v.with(w, any)));
        Ok(())
    }
}

impl Model for Events {
    type Command = Vec<Span>;
    type View = Bits;

    fn new(_me: u8) -> Self {
        Events::default()
    }

    /// Picks one span, which may be empty. Occasionally picks many spans of one author, or one span each for many authors.
    fn command(&self, pick: &mut Pick<'_>) -> Vec<Span> {
        let (after, len) = (pick.below(8) as u64, [1, 2, 5, 0][pick.below(4)]);
        let author = if pick.flip() { pick.below(AUTHORS) } else { pick.below(2) };
        let span = |author: usize, after| Span { replica: id(author as u8), after, to: after + len };
        match pick.below(8) {
            6 => (author / 4..AUTHORS).map(|author| span(author, after)).collect(),
            7 => (after..28).step_by(len as usize + 1).map(|after| span(author, after)).collect(),
            _ => vec![span(author, after)],
        }
    }

    fn edit(&mut self, _now: u64, spans: &Vec<Span>) {
        self.insert(spans.iter().copied());
    }

    fn merge(&mut self, other: &Self) {
        assert_eq!(self.compare(other), Ok(()));
        self.context.merge(&other.context);
        self.ranges.extend(&other.ranges);
        self.version = std::mem::take(&mut self.version).merged(&other.version);
    }

    fn view(&self) -> Bits {
        Bits::of(self.ranges.iter_ranges())
    }

    fn invariant(&self) -> Result<(), String> {
        let Events { context, ranges, version } = self;
        let bits = self.view();
        same!((ranges.len(), ranges.is_empty()), (bits.len(), bits.len() == 0));
        let runs = bits.with(bits, |word, _| word & !(word << 1)).len();
        same!([ranges.iter_ranges().count(), context.iter_ranges().count()], [runs as usize; 2]);
        same!(Bits::of(context.iter_ranges()), bits);
        same!(
            Bits::of(context.beyond().iter_ranges()),
            bits.with(bits, |word, _| word & word.wrapping_add(1))
        );
        for (author, word) in (0..).map(id).zip(bits.0) {
            same!(context.version().get(author), u64::from(word.trailing_ones()));
            same!(version.get(author), u64::from(32 - word.leading_zeros()));
        }
        for (dot, is_in) in (0..12).map(|bit| (Dot::new(id(0), bit + 1), bits.0[0] >> bit & 1 == 1)) {
            same!(
                [context.contains(dot), ranges.contains(dot), ranges.contains_span(dot.into())],
                [is_in; 3]
            );
            same!(version.contains(dot), bits.0[0] >> (dot.seq - 1) != 0);
        }
        let authors = bits.0.iter().filter(|word| **word != 0).count();
        same!((version.len(), version.is_empty()), (authors, authors == 0));
        same!(version.total(), Bits::of_version(version).len());
        same!(CausalContext::from(version.clone()).version(), version);
        Ok(())
    }
}

impl Deltas for Events {
    type Version = CausalContext;
    type Delta = Events;

    fn version(&self) -> CausalContext {
        self.context.clone()
    }

    fn delta_since(&self, since: &CausalContext) -> Events {
        let mut delta = Events::default();
        delta.insert(self.context.since(since));
        delta
    }

    fn apply_delta(&mut self, delta: &Events) {
        self.merge(delta);
    }
}

impl Ops for Events {
    type Op = Vec<Span>;
    const CAUSAL: bool = false;

    fn prepare(&mut self, now: u64, spans: &Vec<Span>) -> Vec<Span> {
        self.edit(now, spans);
        spans.clone()
    }

    fn effect(&mut self, spans: &Vec<Span>) {
        self.insert(spans.iter().copied());
    }
}

impl Codec for Events {
    fn to_bytes(&self) -> Vec<u8> {
        to_bytes(&(self.context.clone(), (self.ranges.clone(), self.version.clone())))
    }

    fn from_bytes(_me: u8, bytes: &[u8]) -> Result<Self, String> {
        let anew = |(context, (ranges, version)): &(CausalContext, (DotRanges, VersionVector))| {
            (context.iter_ranges().collect(), (ranges.iter_ranges().collect(), version.iter().collect()))
        };
        read(bytes, anew).map(|(context, (ranges, version))| Events { context, ranges, version })
    }
}

impl Spec for Events {
    fn spec(history: &History<'_, Vec<Span>>) -> Bits {
        Bits::of(history.events().flat_map(|event| event.command.iter().copied()))
    }
}

/// A server that keeps the values of one key.
#[derive(Clone)]
pub(crate) struct Siblings {
    me: u8,
    values: DottedVersionVector<u8>,
}

/// A client's request to [`Siblings`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Request {
    /// Writes a value after reading all siblings.
    Write(u8),
    Discard,
    /// Writes a value without reading first.
    WriteBlindly(u8),
}

impl Model for Siblings {
    type Command = Request;
    type View = Vec<u8>;

    fn new(me: u8) -> Self {
        Siblings { me, values: DottedVersionVector::new() }
    }

    fn command(&self, pick: &mut Pick<'_>) -> Request {
        let n = pick.byte();
        [Request::Write(n), Request::Discard, Request::WriteBlindly(n)][usize::from(n % 3)]
    }

    fn edit(&mut self, _now: u64, request: &Request) {
        let read = self.values.context().clone();
        match *request {
            Request::Write(value) => self.values.write(id(self.me), &read, value),
            Request::Discard => self.values.discard(&read),
            Request::WriteBlindly(value) => self.values.write(id(self.me), &VersionVector::new(), value),
        }
    }

    fn merge(&mut self, other: &Self) {
        let before = self.values.clone();
        self.values.merge(&other.values);
        assert_eq!(before.causal_cmp(&other.values), order(&before, &other.values, &self.values));
    }

    fn view(&self) -> Vec<u8> {
        let mut values: Vec<u8> = self.values.values().copied().collect();
        values.sort_unstable();
        values
    }

    fn reborn(&mut self, me: u8) {
        self.me = me;
    }
}

impl Codec for Siblings {
    fn to_bytes(&self) -> Vec<u8> {
        to_bytes(&self.values)
    }

    fn from_bytes(me: u8, bytes: &[u8]) -> Result<Self, String> {
        let anew = |values: &DottedVersionVector<u8>| {
            let mut anew = DottedVersionVector::new();
            (0..2).for_each(|_| anew.merge(values));
            anew
        };
        read(bytes, anew).map(|values| Siblings { me, values })
    }
}

impl Spec for Siblings {
    /// The values that no client had read before it wrote or discarded.
    fn spec(history: &History<'_, Request>) -> Vec<u8> {
        let readers = || history.events().filter(|event| !matches!(event.command, Request::WriteBlindly(_)));
        let unread = history.events().filter(|event| !readers().any(|reader| reader.saw(event)));
        let written = unread.filter_map(|event| match event.command {
            Request::Write(value) | Request::WriteBlindly(value) => Some(value),
            Request::Discard => None,
        });
        let mut values: Vec<u8> = written.collect();
        values.sort_unstable();
        values
    }
}

/// A matrix clock of three members.
#[derive(Clone)]
pub(crate) struct Matrix(MatrixClock);

/// A member, and how many events it has seen from each author. Replica 3 is not a member.
type Report = (u8, [u64; 3]);

fn version(seqs: [u64; 3]) -> VersionVector {
    (0..).map(id).zip(seqs).collect()
}

impl Model for Matrix {
    type Command = Report;
    type View = [[u64; 3]; 3];

    fn new(_me: u8) -> Self {
        Matrix(MatrixClock::new((0..3).map(id)))
    }

    fn command(&self, pick: &mut Pick<'_>) -> Report {
        (pick.below(4) as u8, [(); 3].map(|()| (pick.below(5) as u64 + 1) % 5))
    }

    fn edit(&mut self, _now: u64, (member, seqs): &Report) {
        assert_eq!(self.0.saw(id(*member), &version(*seqs)), *member < 3);
    }

    fn merge(&mut self, other: &Self) {
        let before = self.0.clone();
        self.0.merge(&other.0);
        assert_eq!(before.partial_cmp(&other.0), order(&before, &other.0, &self.0));
    }

    fn view(&self) -> [[u64; 3]; 3] {
        let seen = |member, author| self.0.row(id(member)).map_or(0, |row| row.get(id(author)));
        [0, 1, 2].map(|member| [0, 1, 2].map(|author| seen(member, author)))
    }

    fn invariant(&self) -> Result<(), String> {
        let rows @ [a, b, c] = self.view();
        let by_all = version([0, 1, 2].map(|author| a[author].min(b[author]).min(c[author])));
        same!(&self.0.seen_by_all(), &by_all);
        for delivered in rows {
            let lacks_nothing = (0..3).all(|member| delivered[member] >= rows[member][member]);
            let stable = if lacks_nothing { by_all.clone() } else { VersionVector::new() };
            same!(self.0.stable(&version(delivered)), stable);
        }
        // Clocks with different memberships are incomparable.
        let mut other = self.0.clone();
        other.add(id(3));
        same!(self.0.partial_cmp(&other), None);
        same!([other.remove(id(2)), other.remove(id(2))], [true, false]);
        same!(other.members().eq([0, 1, 3].map(id)), true);
        same!(self.0.partial_cmp(&other), None);
        Ok(())
    }
}

impl Codec for Matrix {
    fn to_bytes(&self) -> Vec<u8> {
        to_bytes(&self.0)
    }

    fn from_bytes(_me: u8, bytes: &[u8]) -> Result<Self, String> {
        read(bytes, MatrixClock::clone).map(Matrix)
    }
}

impl Spec for Matrix {
    fn spec(history: &History<'_, Report>) -> [[u64; 3]; 3] {
        let of =
            |member| history.events().map(|event| event.command).filter(move |report| report.0 == member);
        [0, 1, 2]
            .map(|member| [0, 1, 2].map(|author| of(member).map(|(_, seqs)| seqs[author]).fold(0, u64::max)))
    }
}

/// A hybrid logical clock, which merges by observing.
#[derive(Clone)]
pub(crate) struct Stamps(Hlc);

impl Model for Stamps {
    /// The time on the wall clock.
    type Command = u64;
    /// Milliseconds, and the counter.
    type View = (u64, u16);

    fn new(_me: u8) -> Self {
        Stamps(Hlc::ZERO)
    }

    fn command(&self, pick: &mut Pick<'_>) -> u64 {
        pick.below(8) as u64
    }

    fn edit(&mut self, _now: u64, wall: &u64) {
        assert_eq!(self.0.tick(*wall), self.0);
    }

    fn merge(&mut self, other: &Self) {
        assert_eq!(self.0.cmp(&other.0), self.view().cmp(&other.view()));
        self.0.observe(other.0);
    }

    fn view(&self) -> (u64, u16) {
        (self.0.millis(), self.0.to_bits() as u16)
    }

    fn invariant(&self) -> Result<(), String> {
        let (millis, counter) = self.view();
        same!([Hlc::new(millis, counter), Hlc::from_bits(self.0.to_bits())], [self.0; 2]);
        same!(format!("{:?}", self.0), format!("{millis}.{counter}"));
        same!([0, 2].map(|drift| self.0.is_ahead_of(3, drift)), [millis > 3, millis > 5]);
        Ok(())
    }
}

impl Spec for Stamps {
    /// The clock holds the latest wall time of any event, and counts the longest chain of events since then.
    fn spec(history: &History<'_, u64>) -> (u64, u16) {
        let mut stamps: Vec<(u64, u16)> = Vec::new();
        for event in history.events() {
            let seen = history.events().zip(&stamps).filter(|(other, _)| event.saw(other));
            let (millis, counter) = seen.map(|(_, stamp)| *stamp).max().unwrap_or_default();
            stamps.push((millis, counter + 1).max((event.command, 0)));
        }
        stamps.into_iter().max().unwrap_or_default()
    }
}
