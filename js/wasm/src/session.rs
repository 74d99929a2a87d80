//! [`RawSession`]: the sync protocol for one connection to a daemon. TypeScript owns the socket, the timer and the store,
//! and decides which documents are in memory.
//!
//! Each `now` is a monotonic time in milliseconds, and each version is in the bytes of `spans.rs`.

use crdt::internal::sorted::SortedSet;
use crdt::sync::{
    Config, Deleted, DocId, Document, Input, Interest, Kind, Lane, LinkId, Millis, Mux, Node, Output, Role,
};
use crdt::{Delta, Replicated};
use wasm_bindgen::prelude::*;

use crate::convert::parse_replica;
use crate::doc::RawDoc;
use crate::error::{Result, type_error};
use crate::hosted::Hosted;
use crate::pack::{Field, Pack, Packer};
use crate::spans::{decode_version, encode_spans, encode_version};

const LINK: LinkId = LinkId(1);
/// The only daemon sends all edits unasked. A request would mostly repeat what a busy page has not read from its socket yet.
const WANT_DELAY: Millis = 10_000;

#[wasm_bindgen]
pub struct RawSession {
    mux: Mux<Hosted>,
    /// The documents whose acknowledgements are reported even while they are evicted. One frame can acknowledge all others.
    unsent: SortedSet<DocId>,
    /// What `events` returns next.
    outputs: Vec<Output>,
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

/// Which documents of a prefix the daemon lets a connection write.
#[wasm_bindgen]
pub enum Writable {
    /// The daemon has not said so yet.
    Unknown,
    Nothing,
    /// It depends on the document.
    Part,
    All,
}

/// Throws unless a document can have this name.
#[wasm_bindgen(js_name = checkName)]
pub fn check_name(name: &str) -> Result<()> {
    parse_name(name).map(drop)
}

/// Whether a proxy may turn this name into another one, so that no new document gets it.
#[wasm_bindgen(js_name = isAmbiguous)]
pub fn is_ambiguous(name: &str) -> Result<bool> {
    Ok(parse_name(name)?.is_ambiguous())
}

fn parse_name(name: &str) -> Result<DocId> {
    name.parse().map_err(type_error)
}

fn parse_interest(name: &str, is_prefix: bool) -> Result<Interest> {
    Ok(match is_prefix {
        true => Interest { prefixes: vec![name.to_owned()], names: Vec::new() },
        false => Interest::one(parse_name(name)?),
    })
}

impl RawSession {
    fn node(&mut self, name: &str) -> Result<(&mut Node<Hosted>, DocId)> {
        let name = parse_name(name)?;
        Ok((self.mux.node_mut(&name), name))
    }
}

/// The connection.
#[wasm_bindgen]
impl RawSession {
    /// `client` is the name that the daemon's console shows. Earlier sessions may have had the same id.
    #[wasm_bindgen(constructor)]
    pub fn new(now: f64, id: &str, client: &str, seed: u32) -> Result<RawSession> {
        let config = Config::new(parse_replica(id)?, client, Role::Client);
        let config = Config { interest: Interest::default(), want_delay: WANT_DELAY, ..config };
        let mut mux = Mux::new(config, seed.into());
        mux.nodes_mut().iter_mut().for_each(|node| node.succeed(now as u64));
        Ok(RawSession { mux, unsent: SortedSet::new(), outputs: Vec::new() })
    }

    pub fn connect(&mut self, now: f64) {
        self.mux.handle(now as u64, Input::LinkUp { link: LINK, dialed: true });
    }

    pub fn receive(&mut self, now: f64, bytes: Vec<u8>) {
        self.mux.handle(now as u64, Input::Frame { link: LINK, bytes });
    }

    pub fn wake(&mut self, now: f64) {
        self.mux.handle(now as u64, Input::Wake);
    }

    /// When to call `wake`.
    pub fn deadline(&self) -> Option<f64> {
        self.mux.next_deadline().map(|at| at as f64)
    }

    /// The next message for the socket.
    pub fn transmit(&mut self, now: f64) -> Option<Vec<u8>> {
        self.mux.poll_transmit(now as u64, LINK)
    }

    /// Starts or stops receiving a document, or all that start with a prefix.
    pub fn subscribe(&mut self, name: &str, is_prefix: bool, is_wanted: bool) -> Result<()> {
        let interest = parse_interest(name, is_prefix)?;
        for (number, node) in (0..).zip(self.mux.nodes_mut()) {
            let part = Lane { number, of: Lane::COUNT }.part(&interest);
            match is_wanted {
                _ if part == Interest::default() => {}
                true => _ = node.subscribe(part),
                false => node.unsubscribe(&part),
            }
        }
        Ok(())
    }

    /// For a prefix, the most that is allowed for any document in it.
    pub fn permission(&self, name: &str, is_prefix: bool) -> Result<Permission> {
        let wanted = parse_interest(name, is_prefix)?;
        let allows = |interest: &Interest| interest.meet(&wanted) != Interest::default();
        // A lane is told only its own names, and all prefixes.
        let nodes = match wanted.names.first() {
            Some(name) => std::slice::from_ref(self.mux.node(name)),
            None => self.mux.nodes(),
        };
        let mut most = Permission::None;
        for node in nodes {
            match node.peer_interest(LINK).zip(node.peer_writable(LINK)) {
                None => return Ok(Permission::Unknown),
                Some((_, writable)) if allows(writable) => return Ok(Permission::Write),
                Some(_) if is_undecided(node, &wanted) => return Ok(Permission::Unknown),
                Some((readable, _)) if allows(readable) => most = Permission::Read,
                // Documents may be shared later, so an empty prefix is no error.
                Some(_) if is_prefix && node.peer_decided(LINK).is_some() => most = Permission::Read,
                Some(_) => {}
            }
        }
        Ok(most)
    }

    /// Whether the daemon lets this connection write a document, if it has said so.
    #[wasm_bindgen(js_name = canWrite)]
    pub fn can_write(&self, name: &str) -> Result<Option<bool>> {
        let name = parse_name(name)?;
        Ok(self.mux.node(&name).peer_lets_write(LINK, &name))
    }

    #[wasm_bindgen(js_name = writableIn)]
    pub fn writable_in(&self, prefix: &str) -> Result<Writable> {
        let wanted = parse_interest(prefix, true)?;
        let mut found = Writable::Nothing;
        // A lane is told all prefixes, but only its own names.
        for node in self.mux.nodes() {
            let Some(writable) = node.peer_writable(LINK) else { return Ok(Writable::Unknown) };
            if writable.includes_all(&wanted) {
                return Ok(Writable::All);
            }
            if is_undecided(node, &wanted) {
                return Ok(Writable::Unknown);
            }
            // A daemon that decides on request may grant any name when it is asked.
            if node.peer_decided(LINK).is_some() || writable.meet(&wanted) != Interest::default() {
                found = Writable::Part;
            }
        }
        Ok(found)
    }

    /// Whether the daemon may allow more for a document if the client subscribes to its name.
    #[wasm_bindgen(js_name = mayGrantMore)]
    pub fn may_grant_more(&self, name: &str) -> Result<bool> {
        let wanted = parse_interest(name, false)?;
        Ok(wanted.names.iter().any(|name| {
            let node = self.mux.node(name);
            node.peer_decided(LINK).is_some()
                && node.peer_writable(LINK).is_some_and(|writable| !writable.includes(name))
        }))
    }

    /// Whether all that the daemon had within the prefixes has arrived, apart from what is refused.
    #[wasm_bindgen(js_name = hasCaughtUp)]
    pub fn has_caught_up(&self) -> bool {
        self.mux.nodes().iter().all(|node| node.has_caught_up(LINK))
    }

    /// Asks the daemon whether that is so, in the lanes that await nothing. The node would ask only after a growing pause.
    pub fn compare(&mut self) {
        for node in self.mux.nodes_mut().iter_mut().filter(|node| !node.has_caught_up(LINK)) {
            node.compare(LINK);
        }
    }

    /// Returns what has happened since the last call. `js/src/sync/session.ts` describes the events.
    pub fn events(&mut self) -> JsValue {
        self.has_events();
        let outputs = std::mem::take(&mut self.outputs);
        Packer::build(|out| out.array_of(&outputs, |output, out| self.pack(output, out)))
    }

    #[wasm_bindgen(js_name = hasEvents)]
    pub fn has_events(&mut self) -> bool {
        while let Some(output) = self.mux.poll_output() {
            let is_wanted = match &output {
                Output::Changed { from, .. } => from.is_some(),
                Output::Acked { doc, .. } => self.unsent.contains(doc) || self.mux.node(doc).is_in_use(doc),
                Output::Deleted { doc } => {
                    self.mux.node_mut(doc).take_deleted(doc);
                    true
                }
                Output::Ready { .. } | Output::Store { .. } | Output::InStep { .. } => false,
                _ => true,
            };
            self.outputs.extend(is_wanted.then_some(output));
        }
        for node in self.mux.nodes_mut() {
            // New permissions call for the same steps as a greeting.
            if node.poll_decisions() {
                self.outputs
                    .extend(node.links().map(|(link, peer, _)| Output::Hello { link, peer: peer.clone() }));
            }
            while let Some((link, doc, why)) = node.poll_withholding() {
                self.outputs.push(Output::Refused { link, doc, reason: why.reason });
            }
        }
        !self.outputs.is_empty()
    }

    fn pack(&self, output: &Output, out: &mut Packer) {
        let mut event = |kind: &str, doc: Option<&DocId>, fields: &[Field<'_>]| {
            let name = doc.map(DocId::as_str);
            out.object(&[&[("type", &kind as &dyn Pack), ("name", &name)], fields].concat());
        };
        let is_deleted = |doc| self.mux.node(doc).kind(doc) == Some(Kind::DELETED);
        match output {
            Output::Deleted { doc } => event("deleted", Some(doc), &[]),
            Output::Changed { doc, .. } if is_deleted(doc) => event("deleted", Some(doc), &[]),
            Output::Changed { doc, novel, .. } => {
                event("changed", Some(doc), &[("spans", &&encode_spans(novel.clone())[..])]);
            }
            Output::Acked { doc, .. } => event("acknowledged", Some(doc), &[]),
            Output::Load { doc } => event("load", Some(doc), &[]),
            Output::Synced { doc, .. } => event("synced", Some(doc), &[]),
            Output::Presence { doc, .. } => event("presence", Some(doc), &[]),
            Output::Refused { doc, reason, .. } => {
                let node = self.mux.node(doc);
                let kind = match node.refused_snapshot(doc) {
                    Some(_) => "behind",
                    None if node.deletion_conflict(LINK, doc).is_some() => "otherDeleted",
                    None if node.is_incompatible(LINK, doc) => "otherKind",
                    None if node.withholding(LINK, doc).is_some() => "withheld",
                    None => "refused",
                };
                event(kind, Some(doc), &[("reason", reason)]);
            }
            Output::Close { reason, .. } => event("close", None, &[("reason", reason)]),
            _ => event("hello", None, &[]),
        }
    }
}

/// The documents.
#[wasm_bindgen]
impl RawSession {
    /// Tells the session what the store has of a document. A document in memory changes only through `publish`.
    pub fn learn(
        &mut self,
        now: f64,
        name: &str,
        version: &[u8],
        is_deleted: bool,
        is_unsent: bool,
    ) -> Result<()> {
        let (node, name) = self.node(name)?;
        let (kind, version) = (if is_deleted { Kind::DELETED } else { Kind::DOC }, decode_version(version)?);
        node.learn_stored(now as u64, &name, kind, &version);
        if is_deleted {
            node.handle(now as u64, Input::Durable { doc: name.clone(), version });
        }
        _ = if is_unsent { self.unsent.insert(name) } else { self.unsent.remove(&name) };
        Ok(())
    }

    pub fn ignore(&mut self, name: &str) -> Result<()> {
        self.node(name).map(|(node, name)| node.ignore(name))
    }

    /// Causes a `load` event for a document that is evicted.
    pub fn request(&mut self, name: &str) -> Result<()> {
        self.node(name).map(|(node, name)| _ = node.ensure(&name))
    }

    /// Answers a `load` event, and must be followed by `publish`. Returns `false`, and changes nothing, if the document
    /// lacks what `learn` has announced.
    pub fn loaded(&mut self, now: f64, name: &str, doc: &RawDoc) -> Result<bool> {
        let (node, id) = self.node(name)?;
        let announced = node.version(&id).cloned().unwrap_or_default();
        if node.kind(&id) != Some(Kind::DELETED) && !doc.read().version().covers(&announced) {
            return Ok(false);
        }
        node.loaded(now as u64, &id, Some((Hosted::Doc(doc.shared(), announced), 0)));
        Ok(true)
    }

    /// A document that the session has created for the daemon's edits.
    pub fn doc(&mut self, name: &str) -> Result<Option<RawDoc>> {
        let (node, name) = self.node(name)?;
        Ok(node.doc(&name).and_then(Hosted::shared).map(RawDoc::sharing))
    }

    /// Offers the daemon a version. It must follow each change that a document in memory has got from the store or a tab.
    pub fn publish(&mut self, now: f64, name: &str, version: &[u8]) -> Result<()> {
        let version = decode_version(version)?;
        let (node, name) = self.node(name)?;
        if node.doc(&name).is_some_and(|doc| doc.hides_some_of(&version)) {
            // It fails only for a deleted document, which hides nothing, or one with millions of writers.
            let _ = node.edit(now as u64, &name, Kind::DOC, |doc| doc.reveal(&version));
        }
        Ok(())
    }

    /// Reports that the local store has this version.
    pub fn stored(&mut self, now: f64, name: &str, version: &[u8]) -> Result<()> {
        let (node, doc) = self.node(name)?;
        let Some(offered) = node.version(&doc) else { return Ok(()) };
        // The daemon must not hear of initial content through an acknowledgement either.
        let version = decode_version(version)?.meet(offered);
        self.mux.handle(now as u64, Input::Durable { doc, version });
        Ok(())
    }

    /// Returns whether the session no longer uses the content of the document.
    pub fn evict(&mut self, name: &str) -> Result<bool> {
        self.node(name).map(|(node, name)| node.kind(&name) == Some(Kind::DELETED) || node.evict(&name))
    }

    /// Asks the daemon about a document ahead of all others.
    pub fn inquire(&mut self, name: &str) -> Result<()> {
        self.node(name).map(|(node, name)| node.inquire(&name, Kind::DOC))
    }

    /// The version of a document's tombstone.
    pub fn tombstone(&mut self, name: &str) -> Result<Option<Vec<u8>>> {
        let (node, name) = self.node(name)?;
        Ok(node.version(&name).filter(|_| node.kind(&name) == Some(Kind::DELETED)).map(encode_version))
    }

    /// Whether the daemon has said that it has given the name of a document to the next one.
    #[wasm_bindgen(js_name = isNameReused)]
    pub fn is_name_reused(&mut self, name: &str) -> Result<bool> {
        let (node, name) = self.node(name)?;
        Ok(match node.deletion_conflict(LINK, &name) {
            Some(conflict) => conflict.is_name_reused,
            // The daemon announces a tombstone before it sends it.
            None => {
                node.is_name_reused(&name)
                    || node.peer_version(LINK, &name).is_some_and(Deleted::is_name_reused)
            }
        })
    }

    /// What the daemon has confirmed to be on its disk.
    pub fn acknowledged(&mut self, name: &str) -> Result<Vec<u8>> {
        let (node, name) = self.node(name)?;
        Ok(encode_version(&node.peer_durable(LINK, &name).cloned().unwrap_or_default()))
    }

    /// Whether all that the daemon had of a document has arrived.
    #[wasm_bindgen(js_name = hasReceived)]
    pub fn has_received(&mut self, name: &str) -> Result<bool> {
        self.node(name).map(|(node, name)| node.is_synced(LINK, &name))
    }

    /// Why the daemon does not accept the edits, for as long as that lasts.
    pub fn withholding(&mut self, name: &str) -> Result<JsValue> {
        let (node, name) = self.node(name)?;
        Ok(node.withholding(LINK, &name).map_or(JsValue::UNDEFINED, |why| {
            let code = if why.is_clock_skew { "clock-skew" } else { "edits-refused" };
            Packer::build(|out| out.object(&[("code", &code), ("message", &why.reason)]))
        }))
    }

    /// After a `behind` event: the daemon's copy, on which the unsent edits have to be replayed.
    #[wasm_bindgen(js_name = refusedSnapshot)]
    pub fn refused_snapshot(&mut self, name: &str) -> Result<Option<Vec<u8>>> {
        let (node, name) = self.node(name)?;
        Ok(node.refused_snapshot(&name).map(Delta::to_bytes))
    }

    #[wasm_bindgen(js_name = setPresence)]
    pub fn set_presence(&mut self, now: f64, name: &str, value: Option<Vec<u8>>) -> Result<()> {
        self.node(name).map(|(node, name)| node.set_presence(now as u64, &name, value))
    }

    /// The presence values of the other clients, by their ids.
    pub fn presence(&mut self, name: &str) -> Result<JsValue> {
        let (node, name) = self.node(name)?;
        let all = node.presence(&name);
        let others = all.iter().filter(|(id, _)| *id != node.config().id);
        Ok(Packer::build(|out| out.entries(others.map(|(id, value)| (id.to_string(), &value[..])))))
    }
}

/// Whether a daemon that decides on request has yet to do so for one name or prefix.
fn is_undecided<D: Document>(node: &Node<D>, wanted: &Interest) -> bool {
    node.peer_decided(LINK).is_some_and(|decided| {
        // A name may get more than the prefix that includes it, and is refused only when it has been asked for.
        let is_readable = |name| node.peer_interest(LINK).is_some_and(|readable| readable.includes(name));
        let is_awaited = |name| {
            !decided.names.contains(name)
                && (node.config().interest.names.contains(name) || !is_readable(name))
        };
        wanted.prefixes.iter().any(|prefix| !decided.prefixes.contains(prefix))
            || wanted.names.iter().any(is_awaited)
    })
}
