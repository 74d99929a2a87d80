//! [`Arbitrary`] implementations for this crate's types, for use in fuzz targets. Requires the `arbitrary`
//! feature.
//!
//! ```
//! use arbitrary::{Arbitrary, Unstructured};
//! use crdt::doc::Value;
//! use crdt::testkit::Schedule;
//! use crdt::VersionVector;
//!
//! let mut bytes = Unstructured::new(b"any bytes, as a fuzzer makes them");
//! let version = VersionVector::arbitrary(&mut bytes)?;
//! let value = Value::arbitrary(&mut bytes)?;
//! let schedule = Schedule::arbitrary(&mut bytes)?; // for `Kit::check_schedule`
//! # let _ = (version, value, schedule);
//! # Ok::<(), arbitrary::Error>(())
//! ```
//!
//! Generated deltas are valid, so that a fuzz target gets past input validation. A `Change` comes from replicas
//! that edit and sync as the bytes direct. A `Delta` holds concurrent edits of a document's counters and of a
//! text; for every kind of edit, pass the bytes to [`edit_doc`](crate::edit_doc).
//!
//! ```
//! use arbitrary::{Arbitrary, Unstructured};
//! use crdt::context::CausalContext;
//! use crdt::dvv::DottedVersionVector;
//! use crdt::matrix::MatrixClock;
//! use crdt::replica::{Change, Replica};
//! use crdt::set::AwSet;
//! use crdt::{Delta, Doc, ReplicaId, Replicated};
//!
//! let mut bytes = Unstructured::new(&[7; 400]);
//! let mut doc = Doc::new(ReplicaId::from_u128(90));
//! assert!(doc.apply(&Delta::arbitrary(&mut bytes)?).is_ok());
//! let mut set = Replica::<AwSet<u8>>::new(ReplicaId::from_u128(90));
//! set.apply(&Change::arbitrary(&mut bytes)?);
//! let (seen, clock) = (CausalContext::arbitrary(&mut bytes)?, MatrixClock::arbitrary(&mut bytes)?);
//! let value = DottedVersionVector::<u8>::arbitrary(&mut bytes)?;
//! # let _ = (seen, clock, value);
//! # Ok::<(), arbitrary::Error>(())
//! ```

use ::arbitrary::{Arbitrary, Result, Unstructured};

use crate::Schedule;

// The other implementations are in the crates that define their types.
impl<'a> Arbitrary<'a> for Schedule {
    fn arbitrary(bytes: &mut Unstructured<'a>) -> Result<Self> {
        Ok(Schedule::from_bytes(bytes.bytes(bytes.len())?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crdt_core::context::CausalContext;
    use crdt_core::dvv::DottedVersionVector;
    use crdt_core::replica::{Change, Replica};
    use crdt_core::set::AwSet;
    use crdt_core::{Delta, ReplicaId, VersionVector};
    use crdt_doc::Doc;
    use proptest::prelude::*;

    proptest! {
        /// Honest deltas are taken, whatever the bytes, and bytes that go on give something to take.
        #[test]
        fn generated_deltas_apply(bytes in proptest::collection::vec(any::<u8>(), 0..400)) {
            let mut from = Unstructured::new(&bytes);
            let mut doc = Doc::new(ReplicaId::from_u128(90));
            let delta = Delta::arbitrary(&mut from).unwrap();
            let novel = crdt_core::Replicated::apply(&mut doc, &delta).unwrap().novel;
            prop_assert_eq!(novel, delta.spans);
            let change = Change::<AwSet<u8>>::arbitrary(&mut from).unwrap();
            let mut set = Replica::<AwSet<u8>>::new(ReplicaId::from_u128(90));
            set.apply(&change);
            let taken = set.delta_since(&VersionVector::new());
            prop_assert_eq!(taken.events(), change.events());
            let seen = CausalContext::arbitrary(&mut from).unwrap();
            prop_assert_eq!(crdt_core::codec::from_bytes::<CausalContext>(&crdt_core::codec::to_bytes(&seen)).unwrap(), seen);
            let value = DottedVersionVector::<u8>::arbitrary(&mut from).unwrap();
            prop_assert_eq!(crdt_core::codec::from_bytes::<DottedVersionVector<u8>>(&crdt_core::codec::to_bytes(&value)).unwrap(), value);
        }
    }

    #[test]
    fn bytes_make_deltas_that_hold_something() {
        let all: Vec<u8> = (0..4_000u32).map(|n| (n.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
        let mut held = 0;
        for bytes in all.as_chunks::<100>().0 {
            held += u32::from(!Delta::arbitrary(&mut Unstructured::new(bytes)).unwrap().is_empty());
            let change = Change::<AwSet<u8>>::arbitrary(&mut Unstructured::new(bytes)).unwrap();
            held += u32::from(!change.events().is_empty());
        }
        assert!(held > 40, "{held} of 80");
    }
}
