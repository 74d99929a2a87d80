//! [`RawSession`]: the sync protocol for one document and one daemon. TypeScript owns the socket and the timer.
//!
//! Each `now` is a monotonic time in milliseconds.

use crdt::VersionVector;
use crdt::sync::{Config, DocId, Input, Interest, Kind, LinkId, Mux, Node, Output, Role};
use js_sys::Array;
use wasm_bindgen::prelude::*;

use crate::doc::RawDoc;
use crate::error::{Result, type_error};
use crate::hosted::Hosted;
use crate::outbox::RawOutbox;
use crate::pack::{Field, Pack, Packer};
use crate::spans::decode_version;

#[wasm_bindgen]
pub struct RawSession {
    mux: Mux<Hosted>,
    name: DocId,
    /// The present or latest connection.
    link: LinkId,
    /// The version that the document had when that connection began.
    initial: VersionVector,
}

/// What the daemon allows on a connection.
#[wasm_bindgen]
pub enum Permission {
    /// The daemon has not said so yet.
    Unknown,
    None,
    Read,
    Write,
}

/// Throws unless a document can have this name.
#[wasm_bindgen(js_name = checkName)]
pub fn check_name(name: &str) -> Result<()> {
    parse_name(name).map(drop)
}

fn parse_name(name: &str) -> Result<DocId> {
    name.parse().map_err(type_error)
}

impl RawSession {
    fn node(&mut self) -> &mut Node<Hosted> {
        self.mux.node_mut(&self.name)
    }

    /// Tells the node the time, and of the events that the document has got from the app or from other tabs.
    fn prepare(&mut self, now: f64) -> u64 {
        let (now, name) = (now as u64, self.name.clone());
        let node = self.node();
        if node.doc(&name).is_some_and(Hosted::is_stale) {
            // It fails only for a deleted document, which is not stale, or one with millions of writers.
            let _ = node.edit(now, &name, Kind::DOC, Hosted::catch_up);
        }
        now
    }

    fn handle(&mut self, now: f64, input: Input) {
        let now = self.prepare(now);
        self.mux.handle(now, input);
    }
}

#[wasm_bindgen]
impl RawSession {
    /// `client` is the name that the daemon's console shows.
    #[wasm_bindgen(constructor)]
    pub fn new(doc: &RawDoc, name: &str, client: &str, seed: u32) -> Result<RawSession> {
        let name = parse_name(name)?;
        let config = Config::new(doc.read().author(), client, Role::Client);
        let mut mux = Mux::new(Config { interest: Interest::one(name.clone()), ..config }, seed.into());
        mux.node_mut(&name).load(name.clone(), Hosted::new(doc.shared()));
        Ok(RawSession { mux, name, link: LinkId(0), initial: VersionVector::new() })
    }

    pub fn connect(&mut self, now: f64) {
        self.disconnect(now);
        self.link.0 += 1;
        self.initial = self.mux.node(&self.name).version(&self.name).cloned().unwrap_or_default();
        self.handle(now, Input::LinkUp { link: self.link, dialed: true });
    }

    pub fn disconnect(&mut self, now: f64) {
        self.handle(now, Input::LinkDown { link: self.link });
    }

    pub fn receive(&mut self, now: f64, bytes: Vec<u8>) {
        self.handle(now, Input::Frame { link: self.link, bytes });
    }

    /// Reports that the local store has this version.
    pub fn stored(&mut self, now: f64, version: &[u8]) -> Result<()> {
        let version = decode_version(version)?;
        self.handle(now, Input::Durable { doc: self.name.clone(), version });
        Ok(())
    }

    pub fn wake(&mut self, now: f64) {
        self.handle(now, Input::Wake);
    }

    /// When to call `wake`.
    pub fn deadline(&self) -> Option<f64> {
        self.mux.next_deadline().map(|at| at as f64)
    }

    /// The next message for the socket.
    pub fn transmit(&mut self, now: f64) -> Option<Vec<u8>> {
        let now = self.prepare(now);
        self.mux.poll_transmit(now, self.link)
    }

    #[wasm_bindgen(js_name = setPresence)]
    pub fn set_presence(&mut self, now: f64, value: Option<Vec<u8>>) {
        let (now, name) = (self.prepare(now), self.name.clone());
        self.node().set_presence(now, &name, value);
    }

    /// Whether each side has what the other had when the connection began. This daemon may lack edits that another one
    /// has acknowledged.
    #[wasm_bindgen(js_name = isCaughtUp)]
    pub fn is_caught_up(&self) -> bool {
        let node = self.mux.node(&self.name);
        let is_uploaded = self.initial.is_empty()
            || matches!(self.permission(), Permission::Read)
            || node.peer_durable(self.link, &self.name).is_some_and(|durable| durable.covers(&self.initial));
        is_uploaded && node.is_synced(self.link, &self.name)
    }

    pub fn permission(&self) -> Permission {
        let node = self.mux.node(&self.name);
        match node.peer_interest(self.link).zip(node.peer_writable(self.link)) {
            None => Permission::Unknown,
            Some((_, writable)) if writable.includes(&self.name) => Permission::Write,
            Some((readable, _)) if readable.includes(&self.name) => Permission::Read,
            Some(_) => Permission::None,
        }
    }

    /// Why the daemon does not accept the edits, for as long as that lasts.
    pub fn withholding(&self) -> JsValue {
        self.mux.node(&self.name).withholding(self.link, &self.name).map_or(JsValue::UNDEFINED, |why| {
            Packer::build(|out| {
                out.object(&[("isClockSkew", &why.is_clock_skew), ("reason", &why.reason.as_str())])
            })
        })
    }

    /// Returns what has happened since the last call, and records in the outbox what the daemon is known to have.
    pub fn events(&mut self, now: f64, outbox: &mut RawOutbox) -> JsValue {
        self.prepare(now);
        let node = self.mux.node(&self.name);
        outbox.set_read_only(matches!(self.permission(), Permission::Read));
        let is_deleted = node.kind(&self.name) == Some(Kind::DELETED);
        let refusal = if node.is_incompatible(self.link, &self.name) { "otherKind" } else { "refused" };
        let events = Array::new();
        let push = |kind: &str, fields: &[Field<'_>]| {
            events
                .push(&Packer::build(|out| out.object(&[&[("type", &kind as &dyn Pack)], fields].concat())));
        };
        while let Some(output) = self.mux.poll_output() {
            match output {
                // The version of a tombstone includes edits that the daemon has never stored.
                Output::Changed { .. } | Output::Acked { .. } if is_deleted => {}
                Output::Changed { novel, from: Some(_), .. } => {
                    outbox.mark_received(&novel);
                    push("changed", &[]);
                }
                Output::Acked { version, .. } => outbox.mark_acknowledged(&version),
                Output::Deleted { .. } => push("deleted", &[]),
                Output::Presence { from, value, .. } => {
                    push("presence", &[("from", &from), ("value", &value.as_deref())]);
                }
                Output::Refused { reason, .. } => push(refusal, &[("reason", &reason)]),
                Output::Close { reason, .. } => push("close", &[("reason", &reason)]),
                _ => {}
            }
        }
        events.into()
    }
}
