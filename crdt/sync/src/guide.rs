//! How the protocol works, and how to extend it.
//!
//! # How it works
//!
//! **Deltas are computed when they are sent.** For each link and document, a node tracks the version that the
//! peer is known to have. An edit only marks the document as dirty on the links whose peers want it. When a
//! socket has room, the node computes the delta from the peer's version to its own. A slow peer therefore
//! costs one mark per document, however many edits there are, and a peer is never sent its own data back.
//! Relaying needs nothing more: a delta from one link makes the document dirty on the others.
//!
//! **Anti-entropy finds what gossip missed.** When a link comes up, and periodically afterwards, the peers
//! compare one digest of all documents that both want. If the digests differ, they find the differing
//! documents from their change feeds, by a [`sketch`], or by [range-based reconciliation](reconcile). They
//! announce their versions of these documents in Have frames, and each sends what the other lacks. When the
//! edits pause, they compare again, so that both know that they are in sync.
//!
//! **Gossip follows a tree per author.** In a graph with cycles, events arrive over several links. A node
//! keeps the link that delivers an author's events first and prunes the others, which then only announce new
//! versions (Plumtree; reverse path forwarding, Dalal and Metcalfe 1978). If that link breaks, the next best
//! ones are grafted at once, and a link that proves faster takes over. Announced events that do not arrive in
//! time are requested in a Want frame.
//!
//! **A slow answer is not a lost one.** A Want says how many deltas its sender has received, so events that are
//! still on the line are not sent again. While one peer is delivering a backlog, no other is asked for it.
//!
//! **Large deltas do not block small ones.** A large delta is split into steps that each lead to a valid
//! version, and steps travel in fragments, one document at a time. Small deltas go first, but leave a third
//! of a busy link to large ones. After a reconnect, an interrupted transfer resumes where it stopped.
//!
//! **Received deltas are checked, stored and acknowledged.** A delta whose dependencies are missing waits in
//! a bounded buffer. Two deltas can wait for each other, so one that waits too long is requested again, together
//! with all that it may depend on. A daemon makes the same request if a document refuses a delta of another
//! daemon, after ever longer pauses, and both list the document as [`Stuck`]. A malformed delta closes the link.
//! If [`Config::max_drift`] is set, events with timestamps further in the future are requested again later. A
//! node acknowledges events once the shell reports them as durable. [`Node::ask`] collects acknowledgements
//! from peers beyond the direct neighbours.
//!
//! **Ephemeral data is never stored.** Presence, such as cursors and names, follows the same trees; only the
//! latest value counts, and its rate is limited per link. Every [`Broadcast`] is flooded to all daemons.
//!
//! **Documents need not fit in memory.** When memory is short, a node evicts (*parks*) the least recently
//! used documents and keeps only their names, kinds and versions, which is enough for anti-entropy. It asks
//! the shell for the content when it needs it ([`Output::Load`]). With a [`Catalogue`], even names and
//! versions stay on disk.
//!
//! # For contributors
//!
//! Each feature keeps its state in one struct per link and, if needed, one per node, with private fields. Its
//! `handle_*` methods take received frames, and its `stage_*` methods write the frames to send. They are given
//! the other parts that they need, and never the node. Each row of this table imports only rows below it.
//!
//! | in `src` | contents |
//! |---|---|
//! | `mux.rs` | for clients: all lanes of a connection to a daemon |
//! | `node.rs`, `node/` | the public methods; `receive.rs` dispatches frames, `transmit.rs` runs tasks |
//! | `authors.rs` | under which ids a client may write and be present |
//! | `presence.rs`, `broadcast.rs` | ephemeral data |
//! | `progress.rs`, `ack_query.rs` | what has synced; acknowledgements from neighbours, and from further away |
//! | `plumtree.rs`, `cursors.rs` | the tree of each author; positions in change feeds |
//! | `clock_skew.rs` | events that are held back because of their timestamps |
//! | `link.rs`, `link/` | one connection: handshake, permissions, gossip, anti-entropy, transfers |
//! | `docs.rs`, `docs/` | the documents: their indexes, eviction, offloading, tombstones, buffered deltas |
//! | `frame.rs`, `frame/` | the encoding of frames, which `docs/internals/formats.md` in the repository specifies |
//! | `io.rs`, `config.rs`, `index.rs` and others | the vocabulary: inputs, outputs, settings, names, sums |
//!
//! To add a frame:
//!
//! 1. In `frame.rs`, add a variant to `Frame`, give it an unused type number in `write` and `read`, and pin
//!    its bytes in the tests there. If it refers to a document, list it in `Frame::doc`, so that permissions
//!    are checked. Describe it in `docs/internals/formats.md`.
//! 2. Peers skip unknown frames. If the sender must know whether the peer understands the frame, add a
//!    bit to `Capabilities` in `link/handshake.rs`.
//! 3. Write `handle_x` on the part that owns the state, and add an arm for it in `node/receive.rs`.
//! 4. Record the need to send it, with a limit, in the feature's part of `Link`. Write `stage_x`, which
//!    clears that record, list it in `link/tasks.rs`, and add an arm for it in `node/transmit.rs`.

#[cfg(doc)]
use crate::*;
