//! Data that several replicas can change concurrently and that converges on all of them: counters, registers, sets,
//! maps, flags and text that merge without conflicts, documents made of them, and the protocol that exchanges their
//! differences. With the feature `doc`:
//!
//! ```
//! use crdt::{Doc, ReplicaId, Replicated};
//!
//! // Two replicas; the app chooses the ids, such as random UUIDs.
//! let mut alice = Doc::new(ReplicaId::from_u128(1));
//! let mut bob = Doc::new(ReplicaId::from_u128(2));
//!
//! // Both edit while offline. The number is the wall clock, in milliseconds.
//! alice.transact(1_000, |tx| {
//!     tx.text("note").insert(0, "buy milk");
//!     tx.counter("votes").add(3);
//! });
//! bob.transact(1_000, |tx| {
//!     tx.text("note").insert(0, "hello, ");
//!     tx.set("tags").insert("shopping");
//! });
//!
//! // What does the other lack? A delta is a plain value: send its `to_bytes()` any way you like.
//! let for_bob = alice.delta_since(bob.version());
//! let for_alice = bob.delta_since(alice.version());
//! alice.apply(&for_alice)?;
//! bob.apply(&for_bob)?;
//!
//! assert_eq!(alice.value(), bob.value());
//! # Ok::<(), crdt::ApplyError>(())
//! ```
//!
//! # I want to …
//!
//! | … | use |
//! |---|---|
//! | edit text, lists, maps, sets, counters in one document; which types there are | [`Doc::transact`]; [`doc`] |
//! | make text bold, a link, a comment | [`TextMut::mark`](doc::TextMut::mark), [`Doc::spans`], [`Doc::attributes`] |
//! | exchange rich text with Quill | [`Doc::to_delta`], [`TextMut::apply_delta`](doc::TextMut::apply_delta) |
//! | read and edit a document as a struct of my own, checked by the compiler | [`doc::schema`], [`Doc::read_as`], [`Tx::edit_as`](doc::Tx::edit_as), feature `derive` |
//! | edit a list, move its elements | [`MapMut::list`](doc::MapMut::list), [`ListMut`](doc::ListMut) |
//! | edit an outline, move its nodes | [`MapMut::tree`](doc::MapMut::tree), [`TreeMut`](doc::TreeMut), [`Doc::tree`] |
//! | keep the greatest or least number in a document | [`MapMut::max`](doc::MapMut::max), [`MapMut::min`](doc::MapMut::min) |
//! | withdraw a right or a consent for sure | [`MapMut::rw_set`](doc::MapMut::rw_set), [`MapMut::dw_flag`](doc::MapMut::dw_flag) |
//! | keep a log in a document, and see who wrote what and when | [`MapMut::log`](doc::MapMut::log), [`Doc::log`] |
//! | read a value by path: a JSON pointer, or typed steps | [`Doc::get`], [`Doc::root`], [`Doc::text`] |
//! | print a document or a value, with who wrote what | `{doc}`, `{doc:#}`: [`Doc`] and every type are [`Display`](core::fmt::Display) |
//! | export values, patches, conflicts as JSON or in other formats | module `plain`, feature `serde` |
//! | be notified of every change, with its origin and authors | [`Doc::subscribe`], [`Doc::transact_with_origin`] |
//! | know whether a change affects a field | [`Patch::touches`](doc::Patch::touches) |
//! | show what a merge changed | [`Doc::record_patches`], [`Doc::take_patches`] |
//! | see which concurrent writes conflicted, which won and why | [`Doc::conflicts`], [`Change::conflicts`](doc::Change) |
//! | undo and redo | [`UndoManager`](doc::UndoManager) |
//! | keep a cursor in place while others type | [`Doc::cursor`], [`Doc::position`] |
//! | view past versions, compare them, fork | [`Doc::keep_history`], [`Doc::at`], [`Doc::diff`], [`Doc::fork`] |
//! | keep a document in a file | [`Doc::save`], [`Doc::load`] |
//! | append only what is new to a file | [`Doc::save_since`], [`Doc::load_pieces`] |
//! | let the later write win, or keep all concurrent values | [`MapMut::put`](doc::MapMut::put), [`MapMut::offer`](doc::MapMut::offer) |
//! | send what another replica lacks, apply what it sends | [`Replicated::delta_since`], [`Delta::to_bytes`], [`Replicated::apply`] |
//! | be safe from clocks that run ahead | [`Replicated::apply_until`]; `sync::Node::set_clock` |
//! | know whether one replica has seen everything that another has | [`VersionVector`] |
//! | draw which events had seen which | [`EventGraph::to_dot`](graph::EventGraph::to_dot), [`to_mermaid`](graph::EventGraph::to_mermaid) |
//! | replicate one value without a document | [`Replica`](replica::Replica) |
//! | merge a struct of my own; an enum whose variants hold CRDTs | `#[derive(Crdt)]`, feature `derive`; [`OneOf`](one_of::OneOf) |
//! | choose a type | [`counter`], [`register`], [`set`], [`flag`], [`map`], [`tree`], [`log`] |
//! | never go below zero, even offline | [`BoundedCounter`](counter::BoundedCounter) |
//! | move folders without creating cycles | [`Tree`](tree::Tree) |
//! | drop history and deleted text that everybody has seen | [`Leases`](lease::Leases), [`Doc::forget`], [`Doc::expire`], [`Replica::forget`](replica::Replica::forget) |
//! | recover the edits of a replica that was away when the others forgot | [`Doc::rescue`] |
//! | save a document without its history | [`Doc::save_shallow`] |
//! | send operations instead of states | [`oplog`], [`causal`] |
//! | keep siblings in a key-value store | [`DottedVersionVector`](dvv::DottedVersionVector) |
//! | use automerge documents | `AutomergeDoc`, feature `automerge` |
//! | use Yjs documents | `YjsDoc`, feature `yjs` |
//! | sync over connections of my own | `sync::Node`, feature `sync` |
//! | write a type of my own | [`dots::DotStore`] |
//! | test that it converges | `testkit`, feature `testkit` |
//! | generate documents, versions, and replicas of my types in property tests and fuzz targets | `strategy`, feature `proptest`; `Arbitrary`, feature `arbitrary` |
//!
//! # Guarantees
//!
//! - Replicas that have seen the same events are equal, and encode to the same bytes.
//! - Differences may be lost, duplicated or reordered.
//! - Invalid input never causes a panic, nor allocations beyond a small multiple of its size; after an error, nothing
//!   has changed.
//! - No side effects: no clock, socket, file, thread or random source. Time and ids are arguments.
//!
//! # Layers
//!
//! Modules use only those in the lines above them.
//!
//! | modules | purpose |
//! |---|---|
//! | [`ReplicaId`], [`Dot`], [`VersionVector`], [`Hlc`], [`codec`], [`context`], [`matrix`], [`dvv`] | ids, events, versions, time, encoding |
//! | [`Delta`], [`Replicated`], [`traits`] | replication by difference; the laws |
//! | [`dots`], then [`counter`], [`register`], [`set`], [`map`], [`flag`], [`log`], [`tree`], [`one_of`], [`replica`] | types that merge |
//! | [`causal`], [`oplog`] | types made of operations |
//! | [`graph`], [`text`] | what each event had seen; the order of characters |
//! | [`doc`], `automerge`, `yjs` | documents |
//! | `sync` | the protocol, for any type of data |
//!
//! # Features
//!
//! None is on by default. The types, [`Replica`](replica::Replica), clocks and the codec are always there, and need only
//! `alloc`.
//!
//! | feature | provides |
//! |---|---|
//! | `doc` | [`Doc`]: documents with text, lists, undo, history and files. All features below but `derive` include it |
//! | `sync` | module `sync`: the protocol, for connections of your own; `sync-daemon` provides some |
//! | `automerge` | `AutomergeDoc` |
//! | `yjs` | `YjsDoc` |
//! | `derive` | `#[derive(Crdt)]`, `#[derive(Encode, Decode)]`; for documents `#[derive(Schema)]`, `#[derive(Plain)]` |
//! | `serde` | module `plain`: visible content in other formats |
//! | `testkit` | the convergence kit for any type; the network simulator; the bodies of the fuzz targets |
//! | `proptest` | module `strategy`: strategies for property tests |
//! | `arbitrary` | `Arbitrary` for plain values, versions, schedules, for fuzz targets |
//!
//! All encodings are described in `docs/format.md`, beside this crate's `Cargo.toml`.

#![cfg_attr(not(feature = "doc"), no_std)]
#![cfg_attr(docsrs, feature(doc_cfg))]

extern crate alloc;

#[macro_use]
mod util;

mod clock;
pub mod codec;
mod delta;
#[cfg(feature = "doc")]
pub mod doc;
pub mod dots;
#[cfg(feature = "doc")]
pub mod graph;
mod interop;
mod ops;
#[cfg(feature = "serde")]
pub mod plain;
pub mod replica;
#[cfg(feature = "sync")]
pub mod sync;
#[cfg(feature = "testkit")]
pub mod testkit;
#[cfg(feature = "doc")]
pub mod text;
pub mod traits;
mod types;

pub use clock::hlc::Hlc;
pub use clock::id::{BadReplicaId, Dot, ReplicaId, Span};
pub use clock::version::VersionVector;
pub use clock::{context, dvv, lease, matrix};
#[cfg(feature = "derive")]
#[doc = include_str!("derive.md")]
pub use crdt_derive::Crdt;
#[cfg(feature = "derive")]
pub use crdt_derive::{Decode, Encode};
pub use delta::{Applied, ApplyError, Delta, Replicated};
#[cfg(feature = "doc")]
pub use doc::Doc;
#[cfg(feature = "automerge")]
pub use interop::automerge;
#[cfg(feature = "yjs")]
pub use interop::yjs;
pub use ops::{causal, oplog};
#[cfg(feature = "arbitrary")]
pub use testkit::arbitrary;
#[cfg(feature = "proptest")]
pub use testkit::strategy;
pub use types::{counter, flag, log, map, one_of, register, set, tree};

#[cfg(doctest)]
#[doc = include_str!("../../README.md")]
struct Readme;
