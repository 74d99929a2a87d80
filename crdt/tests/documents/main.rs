//! Tests of `Doc`: merging, text, events, history, garbage collection and files.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)] // a test may

mod aliases;
mod assignments;
mod blocks;
mod buffer;
mod compact_files;
mod conflicts;
mod containers;
mod convergence;
mod conversion;
mod copies;
mod cursors;
mod damaged_files;
mod defaults;
mod deleted_records;
mod delta_sizes;
mod erasure;
mod exhaustive;
mod forged_edits;
mod formatting;
mod garbage_collection;
mod hidden_conflicts;
mod history;
mod history_of_new_devices;
mod incremental;
mod indexed_files;
mod initial_content;
mod initial_records;
mod initial_rich_text;
mod intent;
mod known_bugs;
mod long_lived_board;
mod matching;
mod moves;
mod one_id_two_documents;
mod patches;
mod pattern_typos;
mod rare_sequences;
mod reconcile;
mod releases;
mod removal;
mod repeated_ids;
mod replacement;
mod rich_text;
mod schema;
mod schema_trash;
mod serialized_moves;
mod shapes;
mod superseded_content;
#[path = "../support/mod.rs"]
mod support;
mod text;
mod text_lines;
mod text_model;
mod tombstones;
mod transactions;
mod trash;
mod trees;
mod undo_drafts;
mod undo_records;
mod undo_structs;
mod undo_with_others;
mod unknown_members;
mod update;
mod utf16;
mod values;
mod wrong_clocks;

/// The daemon's allocator, which is faster than the system's and reuses large blocks.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
