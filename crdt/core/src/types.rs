//! The state-based and delta-state CRDTs: counters, flags, registers, sets, maps, a log, a tree and a sum
//! type.
//!
//! Each type is a [`DotStore`](crate::dots::DotStore) and holds only its value.
//! [`Replica`](crate::replica::Replica) adds the identity and the causal context, and derives states, deltas
//! and operations from the store's one join.
//!
//! # Adding a data type
//!
//! `types/flag/ew.rs` is the smallest complete example. Paths are relative to `crdt/core/src`.
//!
//! 1. Create a file in the folder of the type's family, and export the type from the family's module. A new
//!    family also needs a line below and a re-export in `lib.rs`, here and in the facade.
//! 2. Define the type as a tuple struct around a `DotSet`, `DotFun` or `DotMap`. The `wraps_store!` macro
//!    then implements `DotStore`, `Encode` and `Decode`. If the type keeps tombstones, pass the macro a
//!    function that drops the stable ones, as `types/flag/dw.rs` does.
//! 3. Write the mutators. Each takes a [`Cx`](crate::dots::Cx), which issues new dots and records removed
//!    ones. Add `clear` and `Eq`, and for a collection the `iterator!` of `types/iter.rs`.
//! 4. Document how concurrent edits resolve and what each operation costs, with a runnable example.
//! 5. Implement `Display` in `display.rs` and `Serialize` in `plain.rs`.
//! 6. Test convergence: implement `Edited` in `testkit.rs`, write the specification in
//!    `crdt/testkit/src/own/meaning.rs`, and list the type in `crdt/kit/src/own.rs`. `crdt-fuzz fuzz NAME`
//!    then checks every law.
//! 7. List it in `sync-daemon/services/src/builtin/store.rs`, so that `get` can show it.
//! 8. Specify the encoding in `docs/internals/formats.md`, and add a case to the golden tests.
//!
//! These steps make the type usable in a `Replica`, in a typed document and inside the maps. To offer it in a
//! `Doc` as well, follow the steps in `crdt/doc/src/state/leaf.rs`. That extends the document format, and older
//! releases cannot read documents that use the new type.

pub mod counter;
pub mod flag;
mod iter;
pub mod log;
pub mod map;
pub mod one_of;
pub mod register;
pub mod set;
pub mod tree;
