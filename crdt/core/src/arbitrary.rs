//! `Arbitrary` for the clocks and for deltas. The module `crdt::arbitrary` describes it.

mod delta;

use ::arbitrary::{Arbitrary, Result, Unstructured};

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::dvv::DottedVersionVector;
use crate::clock::matrix::MatrixClock;
use crate::clock::version::VersionVector;
use crate::hlc::Hlc;
use crate::id::{Dot, ReplicaId, Span};
use crate::replica::{Change, Replica};
use crate::testkit::{Edited, Pick, id};

/// One line for each type: how it is made of bytes.
macro_rules! from_bytes {
    ($($type:ty: |$bytes:ident| $make:expr;)*) => {
        $(impl<'a> Arbitrary<'a> for $type {
            fn arbitrary($bytes: &mut Unstructured<'a>) -> Result<Self> {
                $make
            }
        })*
    };
}

from_bytes! {
    // Few, so that what is drawn twice meets.
    ReplicaId: |bytes| Ok(ReplicaId::from_u128(bytes.int_in_range(1..=4)?));
    Dot: |bytes| Ok(Dot::new(bytes.arbitrary()?, bytes.int_in_range(1..=Dot::MAX_SEQ)?));
    Hlc: |bytes| Ok(Hlc::from_bits(bytes.arbitrary()?));
    VersionVector: |bytes| {
        let mut version = VersionVector::new();
        for dot in bytes.arbitrary_iter::<Dot>()? {
            let dot = dot?;
            version.advance(dot.replica, dot.seq);
        }
        Ok(version)
    };
    DotRanges: |bytes| bytes.arbitrary_iter::<Run>()?.map(|run| Ok(run?.0)).collect();
    CausalContext: |bytes| {
        let mut seen = CausalContext::from(VersionVector::arbitrary(bytes)?);
        DotRanges::arbitrary(bytes)?.iter_ranges().for_each(|span| seen.insert_span(span));
        Ok(seen)
    };
    MatrixClock: |bytes| {
        let mut clock = MatrixClock::default();
        for row in bytes.arbitrary_iter::<(ReplicaId, VersionVector)>()? {
            let (member, row) = row?;
            clock.add(member);
            clock.saw(member, &row);
        }
        Ok(clock)
    };
}

/// A run of events.
struct Run(Span);

impl<'a> Arbitrary<'a> for Run {
    fn arbitrary(bytes: &mut Unstructured<'a>) -> Result<Self> {
        let Dot { replica, seq } = bytes.arbitrary()?;
        Ok(Run(Span {
            replica,
            after: seq - 1,
            to: seq.saturating_add(bytes.int_in_range(0..=20)?).min(Dot::MAX_SEQ),
        }))
    }
}

/// What one server has, after writes at two by clients that had read or had not.
impl<'a, T: Arbitrary<'a> + Clone> Arbitrary<'a> for DottedVersionVector<T> {
    fn arbitrary(bytes: &mut Unstructured<'a>) -> Result<Self> {
        let mut servers = [DottedVersionVector::new(), DottedVersionVector::new()];
        let mut read = VersionVector::new();
        for _ in 0..bytes.int_in_range(0..=8)? {
            let [here, there] = &mut servers;
            match bytes.int_in_range(0..=4)? {
                0 => here.write(ReplicaId::from_u128(1), &read, bytes.arbitrary()?),
                1 => there.write(ReplicaId::from_u128(2), &read, bytes.arbitrary()?),
                2 => here.merge(there),
                3 => here.discard(&read),
                _ => read = here.context().clone(),
            }
        }
        let [here, _] = servers;
        Ok(here)
    }
}

/// The whole state of one of two replicas that have edited and synced as the bytes direct.
impl<'a, T: Edited> Arbitrary<'a> for Change<T> {
    fn arbitrary(bytes: &mut Unstructured<'a>) -> Result<Self> {
        let [mut here, mut there] = [1, 2].map(|me| Replica::<T>::new(id(me)));
        for now in 0..bytes.int_in_range(0..=12)? {
            match bytes.int_in_range(0..=4)? {
                0 => here.apply(&there.delta_since(here.seen().version())),
                1 => there.apply(&here.delta_since(there.seen().version())),
                step => {
                    let replica = if step == 2 { &mut there } else { &mut here };
                    let command: [u8; 5] = bytes.arbitrary()?;
                    replica.edit_with(now, |value, cx| value.edit(&mut Pick::new(&command), cx));
                }
            }
        }
        Ok(here.delta_since(&VersionVector::new()))
    }
}
