//! The call for each task.
//!
//! | To | Use |
//! |---|---|
//! | test a type | `fuzz_crdt!`, [`Kit`] |
//! | test its deltas, operations and encoding | [`Deltas`], [`Ops`], [`Codec`]; `fuzz_crdt!(name: Type, deltas, ops, codec)` |
//! | check it against a specification or an invariant | [`semantics`], [`Spec`], [`Model::invariant`] |
//! | make sure that the schedules reach the hard cases | [`Model::SITUATIONS`], [`reach`] |
//! | test a type that cannot be cloned, and its restarts | [`Replayed`], [`Kit::running`], [`Reload`] |
//! | test clients of a server, or a type that edits when it receives something | [`Kit::star`], [`Kit::repairs`] |
//! | test combined messages | [`CombineDeltas`], [`CombineOps`] |
//! | test a release against the last | [`TwoBuilds`] |
//! | test a purely operation-based type | [`ByOps`] |
//! | compare a text CRDT with a reference implementation | [`FugueMax`] |
//! | run every schedule up to a small size | [`Kit::exhaustive`] |
//! | use a coverage-guided fuzzer or a property test | [`Kit::check`] |
//! | run it from a command line | [`cli`](cli()) |
//! | test a type in another language, or clients with their server | `crdt-fuzz external`, in the `crdt-kit` crate |
//! | see common bugs | `crdt-fuzz list`, in the `crdt-kit` crate |
//! | read a failure report | [`reading`] |
//!
//! Every byte string is a valid [`Schedule`], with eight bytes per step. Seeds, fuzzers, property tests and
//! replay files therefore share one generator, and differ only in where the bytes come from.
//!
//! The kit catches panics and reports them as failures. To shrink a hang or a crash of the process, such as a stack
//! overflow, run a test of `fuzz_crdt!` with `CRDT_FUZZ_ISOLATE=2`.

#[cfg(doc)]
use crate::*;
