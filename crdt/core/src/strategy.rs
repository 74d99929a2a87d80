//! Strategies for the clocks, for property tests. The module `crdt::strategy` re-exports them.

use proptest::collection::vec;
use proptest::prelude::Strategy;

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::matrix::MatrixClock;
use crate::clock::version::VersionVector;
use crate::hlc::Hlc;
use crate::id::{Dot, ReplicaId, Span};

/// One of four ids.
pub fn replica_ids() -> impl Strategy<Value = ReplicaId> + Clone {
    (1..=4u128).prop_map(ReplicaId::from_u128)
}

/// Versions of up to four replicas with up to 20 events each: often equal, before, after or concurrent.
///
/// ```
/// use proptest::prelude::*;
/// let versions = crdt::strategy::version_vectors;
/// proptest!(|(a in versions(), b in versions())| {
///     prop_assert_eq!(a.clone().merged(&b), b.clone().merged(&a));
/// });
/// ```
pub fn version_vectors() -> impl Strategy<Value = VersionVector> + Clone {
    vec((replica_ids(), 1..=20u64), 0..5).prop_map(|entries| {
        let mut version = VersionVector::new();
        entries.into_iter().for_each(|(replica, seq)| {
            version.advance(replica, seq);
        });
        version
    })
}

/// Up to eight runs of events of up to four replicas: sets with holes.
pub fn dot_ranges() -> impl Strategy<Value = DotRanges> + Clone {
    let run = (replica_ids(), 0..20u64, 1..=5u64);
    vec(run.prop_map(|(replica, after, len)| Span { replica, after, to: after + len }), 0..9)
        .prop_map(|runs| runs.into_iter().collect())
}

/// What one may have seen that takes events in any order: a version, and what is beyond it.
pub fn causal_contexts() -> impl Strategy<Value = CausalContext> + Clone {
    (version_vectors(), dot_ranges()).prop_map(|(version, beyond)| {
        let mut seen = CausalContext::from(version);
        beyond.iter_ranges().for_each(|span| seen.insert_span(span));
        seen
    })
}

/// Matrix clocks of up to four members, some of which have not reported.
pub fn matrix_clocks() -> impl Strategy<Value = MatrixClock> + Clone {
    vec((replica_ids(), proptest::option::weighted(0.8, version_vectors())), 0..6).prop_map(|rows| {
        let mut clock = MatrixClock::default();
        for (member, row) in rows {
            clock.add(member);
            if let Some(row) = row {
                clock.saw(member, &row);
            }
        }
        clock
    })
}

/// Makes `any::<T>()` the strategy.
#[doc(hidden)]
#[macro_export]
macro_rules! default_strategies {
    ($($type:ty: $strategy:expr;)*) => {
        $(impl ::proptest::arbitrary::Arbitrary for $type {
            type Parameters = ();
            type Strategy = ::proptest::strategy::BoxedStrategy<Self>;

            fn arbitrary_with((): ()) -> Self::Strategy {
                $strategy.boxed()
            }
        })*
    };
}

default_strategies! {
    ReplicaId: replica_ids();
    Dot: (replica_ids(), 1..=20u64).prop_map(|(replica, seq)| Dot::new(replica, seq));
    Hlc: (0..1_000u64, 0..4u16).prop_map(|(millis, counter)| Hlc::new(millis, counter));
    VersionVector: version_vectors();
    DotRanges: dot_ranges();
    CausalContext: causal_contexts();
    MatrixClock: matrix_clocks();
}
