//! The WebAssembly side of the npm package: thin classes over `crdt`, which the TypeScript in `js/src` wraps.
//!
//! A panic stops the module for all documents. So TypeScript checks the types of arguments, this crate checks
//! them against the document before an edit, and nothing here calls back into the app.

mod address;
mod anchor;
mod blocks;
mod changes;
mod collections;
mod convert;
mod copy;
mod counters;
mod doc;
mod error;
mod handle;
mod hash;
mod history;
mod hosted;
mod layout;
mod leaves;
mod memory;
mod moves;
mod outbox;
mod pack;
mod panic;
mod readings;
mod rebase;
mod session;
mod spans;
mod text;
mod trash;
mod tree;
mod typed;
mod undo;
mod unpack;
mod values;
