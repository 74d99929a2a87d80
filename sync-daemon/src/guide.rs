//! The call for each task, and the features of this crate.
//!
//! | To | use |
//! |---|---|
//! | edit and read a document | [`Documents::transact`], [`Documents::edit`], [`Documents::read`] |
//! | edit and read a counter, a set, or a struct of CRDTs | [`Documents::update`], [`Documents::update_ops`], [`Documents::view`] |
//! | list documents | [`Documents::list_docs`], [`Documents::doc_info`] |
//! | attach files | [`Documents::attachments`] |
//! | drop a local copy | [`Documents::unsubscribe`], [`Documents::forget`] |
//! | save and restore [versions] | [`Peer::create_version`], [`Peer::restore_version`] |
//! | take a lock or elect a leader | [`Peer::hold_lease`], [`Peer::acquire_lease`] |
//! | be notified of changes | [`Peer::events`], [`Documents::patches`], [`Peer::observe`] |
//! | wait until an edit is on disk | [`Documents::wait_durable`], [`Documents::wait_for`] |
//! | wait until another user has an edit | [`Documents::wait_seen`] |
//! | show "offline" or "syncing" | [`Peer::progress`] |
//! | show who is online | [`Documents::set_presence`], [`Documents::presence`] |
//! | keep offline edits across restarts | [`PeerConfig::data_dir`] |
//! | link to another device | [`Peer::pair`], [`Peer::join`], [`Peer::connect_stream`] |
//! | authenticate users | [`PeerConfig::keys`], [`Keys`], [`Grant`] |
//!
//! See [`crdt::Doc`] for the types that a document can contain, and for undo and history.
//!
//! # Features
//!
//! | feature | default | enables |
//! |---|---|---|
//! | `cli` | yes | the whole `sync-daemon` program; implies `small-cli`, `transfer`, `fleet` and `gateways` |
//! | `small-cli` | yes | the program without the fleet, the gateways, `import` and `export` |
//! | `transfer` | yes | the program's commands `import` and `export`; implies `small-cli` and `gateways` |
//! | `fleet` | yes | the PostgreSQL store and the Redis bus |
//! | `gateways` | yes | Yjs and Automerge documents, and the endpoints for their clients |
//! | `fault-tests` | no | the commands `soak` and `chaos`, for testing the program; implies `cli` |
//! | `simulation` | no | simulated sockets, clocks and disks, for testing this crate |
//!
//! An app that only syncs can use the crate `sync-daemon-client`, which has no server. One that embeds a [`Peer`]
//! can set `default-features = false`. Such a peer answers the gateway endpoints with status 501. It does not store,
//! relay or acknowledge Yjs and Automerge documents, and reports each one that it is offered as [`Event::Refused`].
//! If its data directory already contains one, [`Peer::start`] fails and leaves the directory unchanged.

#[cfg(doc)]
use crate::*;
