//! The terms, guarantees and features of this crate, and the call for each task.
//!
//! # Terms
//!
//! - A *replica* is one copy of the data. It writes under its own [`ReplicaId`].
//! - Every edit, including a removal, creates one or more *events*. A [`Dot`] identifies an event by its
//!   author and sequence number.
//! - A [`VersionVector`] records how many events of each author a replica has seen.
//! - A [`Delta`] holds the events between two versions. A *snapshot* holds a whole state.
//! - A *tombstone* records that something was removed. *Garbage collection* drops tombstones and history once
//!   they are *causally stable*: every replica has seen them, and no concurrent event can still arrive.
//!
//! # Tasks
//!
//! | To | Use |
//! |---|---|
//! | edit text, lists, maps, sets and counters in one document | [`Doc::transact`]; [`doc`] lists the types |
//! | format text, or attach a link or a comment | [`TextMut::mark`](doc::TextMut::mark), [`Doc::spans`], [`Doc::attributes`] |
//! | exchange rich text with Quill | [`Doc::to_delta`], [`TextMut::apply_delta`](doc::TextMut::apply_delta) |
//! | read and edit a document through your own struct | [`doc::schema`], [`Doc::read_as`], [`Tx::edit_as`](doc::Tx::edit_as), feature `derive` |
//! | edit a list and move its elements | [`MapMut::list`](doc::MapMut::list), [`ListMut`](doc::ListMut) |
//! | edit a tree and move its nodes | [`MapMut::tree`](doc::MapMut::tree), [`TreeMut`](doc::TreeMut), [`Doc::tree`] |
//! | keep a maximum or a minimum in a document | [`MapMut::max`](doc::MapMut::max), [`MapMut::min`](doc::MapMut::min) |
//! | make a removal win over a concurrent addition | [`MapMut::rw_set`](doc::MapMut::rw_set), [`MapMut::dw_flag`](doc::MapMut::dw_flag) |
//! | keep a log in a document, and see who wrote what and when | [`MapMut::log`](doc::MapMut::log), [`Doc::log`] |
//! | read a value by JSON pointer or through typed accessors | [`Doc::get`], [`Doc::root`], [`Doc::text`] |
//! | print a document or a value, optionally with its authors | `{doc}`, `{doc:#}`: [`Doc`] and every type implement [`Display`](core::fmt::Display) |
//! | create, change and read your own serde types | `Doc::initialize`, `MapMut::update`, `Doc::hydrate`, feature `serde` |
//! | take over a whole value that comes from outside | `MapMut::reconcile`, feature `serde` |
//! | serialize values, patches and conflicts | module `plain`, feature `serde` |
//! | be notified of every change, with its origin and authors | [`Doc::subscribe`], [`Doc::transact_with_origin`] |
//! | know whether a change affects a field | [`Patch::touches`](doc::Patch::touches) |
//! | show what a merge changed | [`Doc::record_patches`], [`Doc::take_patches`] |
//! | see which concurrent writes conflicted, which won and why | [`Doc::conflicts`], [`Change::conflicts`](doc::Change) |
//! | undo and redo | [`UndoManager`](doc::UndoManager) |
//! | keep a cursor in place while others type | [`Doc::cursor`], [`Doc::position`] |
//! | keep a plain copy of a document up to date | [`Value::apply_patch`](doc::Value::apply_patch) |
//! | connect an editor that counts UTF-16 code units, such as Quill | [`TextMut::replace_utf16`](doc::TextMut::replace_utf16), [`TextMut::apply_delta_utf16`](doc::TextMut::apply_delta_utf16), [`patches_to_delta_utf16`](doc::patches_to_delta_utf16) |
//! | view, compare or fork past versions | [`Doc::keep_history`], [`Doc::at`], [`Doc::diff`], [`Doc::fork`] |
//! | save and load a snapshot | [`Doc::save`], [`Doc::load`] |
//! | save incrementally | [`Doc::save_incremental`], [`Doc::load_incremental`] |
//! | let the later write win, or keep all concurrent values | [`MapMut::put`](doc::MapMut::put), [`MapMut::offer`](doc::MapMut::offer) |
//! | exchange deltas with another replica | [`Replicated::delta_since`], [`Delta::to_bytes`], [`Replicated::apply`] |
//! | apply deltas in any order | [`DeltaBuffer`](doc::DeltaBuffer) |
//! | hold back edits from clocks that run ahead | [`Replicated::apply_until`]; `sync::Node::set_clock` |
//! | know whether one replica has seen everything that another has | [`VersionVector`] |
//! | draw the causal graph of events | [`EventGraph::to_dot`](graph::EventGraph::to_dot), [`to_mermaid`](graph::EventGraph::to_mermaid) |
//! | replicate one value without a document | [`Replica`](replica::Replica) |
//! | put changes, operations or whole replicas into your own serde messages | `Snapshot`, feature `serde-types` |
//! | merge your own struct or enum of CRDTs | `#[derive(Crdt)]`, feature `derive`; [`OneOf`](one_of::OneOf) |
//! | choose a type | [`counter`], [`register`], [`set`], [`flag`], [`map`], [`tree`], [`log`] |
//! | keep a counter from going below zero, even offline | [`BoundedCounter`](counter::BoundedCounter) |
//! | move folders without creating cycles | [`Tree`](tree::Tree) |
//! | garbage-collect history and tombstones | [`Leases`](lease::Leases), [`Doc::collect_garbage`], [`Doc::expire_tombstones`], [`Replica::collect_garbage`](replica::Replica::collect_garbage) |
//! | rebase the edits of a replica that was offline during garbage collection | [`Doc::rebase`] |
//! | save a document without its history | [`Doc::save_shallow`] |
//! | send operations instead of states | [`oplog`], [`causal`] |
//! | track concurrent values (siblings) in a key-value store | [`DottedVersionVector`](dvv::DottedVersionVector) |
//! | use automerge documents | `AutomergeDoc`, feature `automerge` |
//! | use Yjs documents | `YjsDoc`, feature `yjs` |
//! | sync over your own connections | `sync::Node`, feature `sync` |
//! | write your own CRDT | [`dots::DotStore`] |
//! | test that it converges | `testkit`, feature `kit` |
//! | generate documents, versions and replicas in property tests and fuzz targets | `strategy`, feature `proptest`; `Arbitrary`, feature `arbitrary` |
//!
//! # Guarantees
//!
//! - Replicas that have seen the same events are equal, and encode to the same bytes.
//! - Deltas may be lost, duplicated or reordered. A document rejects a delta whose dependencies have not
//!   arrived, and accepts it once they have.
//! - Invalid input never causes a panic, or an allocation of more than a small multiple of its size. A call
//!   that returns an error changes nothing.
//! - The library uses no clock, socket, file, thread or source of randomness: time and ids are arguments.
//!   Only the test kit's runners read the clock, start threads and write files.
//!
//! # Crates
//!
//! This crate re-exports five others, which are in its folder in the repository. Depend on this one: the others
//! also export their internals to each other, and those may change in any release.
//!
//! | Crate | Builds on | Provides |
//! |---|---|---|
//! | `crdt-core` | | ids and clocks, [`codec`], [`Delta`], [`traits`], [`dots`], [`replica`], the data types, [`causal`], [`oplog`] |
//! | `crdt-doc` | core | [`doc`], [`text`], [`graph`], `plain` |
//! | `crdt-sync` | core | `sync`: the protocol, for any type of document |
//! | `crdt-interop` | doc, sync | `typed`, `automerge`, `yjs`, and `AnyDoc`, which holds a document of any kind |
//! | `crdt-testkit` | all of these | `testkit`, `strategy`, `arbitrary` |
//!
//! # Features
//!
//! No feature is enabled by default. The data types, [`Replica`](replica::Replica), the clocks and the codec
//! are always available, and need only `alloc`.
//!
//! | Feature | Provides |
//! |---|---|
//! | `std` | encodings of `HashMap` and `HashSet`. `doc` includes them |
//! | `doc` | [`Doc`]: documents with text, lists, undo, history and snapshots. Every feature below except `derive`, `serde-types` and `kit` enables it |
//! | `sync` | modules `sync`, the protocol without I/O, and `typed`; the `sync-daemon` crate adds networking and storage |
//! | `automerge` | `AutomergeDoc` |
//! | `yjs` | `YjsDoc` |
//! | `derive` | `#[derive(Crdt)]`, `#[derive(Encode, Decode)]`; for documents `#[derive(Schema)]`, `#[derive(Plain)]` |
//! | `serde-types` | serde for changes, operations, deltas, ids and clocks; `Snapshot`, for whole replicas; `Serde`, for serde types in registers and sets. It needs `std` |
//! | `serde` | `serde-types`; `put_value`, `reconcile` and `hydrate`; module `plain`: serde support for the visible content |
//! | `json` | `Value::to_json`, `from_json` and `parse_json`: JSON without loss. It enables `serde` |
//! | `kit` | module `testkit`: the convergence kit for your own types, without documents |
//! | `testkit` | `kit`, and its models of documents |
//! | `proptest` | module `strategy`: strategies for property tests |
//! | `arbitrary` | `Arbitrary` for plain values, versions and schedules, for use in fuzz targets |
//!
//! `docs/internals/formats.md` in the repository specifies all encodings.

#[cfg(doc)]
use crate::*;
