//! The bodies of the fuzz targets. Each accepts arbitrary bytes, and panics only if a guarantee is violated.
//!
//! libFuzzer calls them from `fuzz/`, and `cargo test` replays the corpora through them. You can also call them directly:
//!
//! ```
//! crdt_kit::targets::delta(b"any bytes");
//! crdt_kit::targets::merge(&[1, 2, 3, 4, 5, 6, 7, 8]);
//! ```

use crdt::causal::Tagged;
use crdt::codec::{Decode, Encode, Reader, Writer, from_bytes, to_bytes};
use crdt::context::CausalContext;
use crdt::counter::{BoundedCounter, PnCounter};
use crdt::doc::{AnyDoc, Cursor};
use crdt::dots::DotStore;
use crdt::dvv::DottedVersionVector;
use crdt::flag::EwFlag;
use crdt::lease::Leases;
use crdt::log::Log;
use crdt::map::OrMap;
use crdt::matrix::MatrixClock;
use crdt::one_of::OneOf;
use crdt::register::{LwwRegister, MvRegister};
use crdt::replica::{Change, Replica};
use crdt::set::{AwSet, RwSet};
use crdt::sync::{Access, Config, DocId, Input, Interest, Kind, LinkId, Node, Role};
use crdt::testkit::{Subject, edit_doc as edit, frames};
use crdt::tree::Tree;
use crdt::{ApplyError, Delta, Doc, ReplicaId, Replicated, VersionVector};

pub use crate::formats::{compact, files, forget, leases, meet};
use crate::own::id;

/// A target: its name and its body.
pub type Target = (&'static str, fn(&[u8]));

/// The targets of this crate.
pub const TARGETS: &[Target] = &[
    ("delta", delta),
    ("saved", saved),
    ("merge", merge),
    ("node", node),
    ("types", types),
    ("decode", decode),
    ("files", files),
    ("compact", compact),
    ("forget", forget),
    ("leases", leases),
    ("meet", meet),
    #[cfg(feature = "automerge")]
    ("automerge", automerge),
    #[cfg(feature = "automerge")]
    ("repo", repo),
    ("yjs", yjs),
];

/// Applies an arbitrary delta. A rejected delta must change nothing, and an accepted one must leave a valid document.
pub fn delta(bytes: &[u8]) {
    let Ok(delta) = Delta::from_bytes(bytes) else { return };
    assert_eq!(Delta::from_bytes(&delta.to_bytes()).as_ref(), Ok(&delta));
    let mut doc = Doc::new(id(200));
    doc.transact(0, |tx| tx.text("t").insert(0, "kept"));
    let before = doc.save();
    match doc.apply(&delta) {
        Ok(_) => sound(&doc),
        Err(_) => assert_eq!(doc.save(), before, "an error must change nothing"),
    }
}

/// Loads the bytes as a file of pieces, and as the content of one piece with a valid checksum. [`files`] covers whole files.
pub fn saved(bytes: &[u8]) {
    let piece = |bytes: &[u8]| {
        let mut w = Writer::new();
        w.bytes(bytes);
        crdt::codec::seal(b"CRDP", 1, &w.into_body())
    };
    for bytes in [bytes.to_vec(), piece(bytes)] {
        if let Ok(loaded) = Doc::load_incremental(&bytes, id(201)) {
            assert_eq!(loaded.len + loaded.torn, bytes.len());
            sound(&loaded.doc);
        }
    }
}

fn sound(doc: &Doc) {
    let saved = doc.save();
    let copy = Doc::load(&saved, id(202));
    assert!(copy.is_ok(), "a snapshot must load: {copy:?}");
    assert_eq!(copy.map(|copy| copy.save()).ok(), Some(saved));
}

/// Runs a schedule with eight bytes for each step, in which three replicas edit and exchange deltas. At the
/// end, they must converge and encode to the same bytes.
pub fn merge(bytes: &[u8]) {
    let mut docs: Vec<Doc> = (0..3).map(|n| Doc::new(id(n))).collect();
    for (time, &[what, to, from, kind, a, b, c, _]) in bytes.as_chunks().0.iter().take(256).enumerate() {
        let (to, from) = (usize::from(to % 3), usize::from(from % 3));
        let Some(source) = docs.get(from).cloned() else { continue };
        let Some(doc) = docs.get_mut(to) else { continue };
        match what % 8 {
            0..=4 => doc.transact(time as u64, |tx| edit(tx, kind, a, b, c)),
            5 => {
                let lacks = source.delta_since(doc.version());
                take(doc, &lacks);
            }
            6 => take(doc, &source.delta_since(&VersionVector::new())),
            _ => {
                let until = source.version().iter().map(|(r, seq)| (r, seq.saturating_sub(u64::from(a % 4))));
                let part = source.delta_between(doc.version(), &until.collect());
                take(doc, &part);
            }
        }
    }
    let mut whole = Doc::new(id(100));
    for doc in &docs {
        let lacks = doc.delta_since(whole.version());
        take(&mut whole, &lacks);
    }
    for doc in &mut docs {
        let lacks = whole.delta_since(doc.version());
        take(doc, &lacks);
        assert_eq!(doc.version(), whole.version());
        assert_eq!(doc.save(), whole.save());
    }
    sound(&whole);
}

fn take(doc: &mut Doc, delta: &Delta) {
    let delta = Delta::from_bytes(&delta.to_bytes());
    assert!(delta.is_ok(), "an encoded value must decode: {delta:?}");
    if let Ok(delta) = delta {
        let result = doc.apply(&delta);
        assert!(
            matches!(result, Ok(_) | Err(ApplyError::Missing)),
            "a valid delta must be accepted: {result:?}"
        );
    }
}

/// Sends the bytes to a node as length-prefixed messages from a hostile peer. The node must survive and keep
/// its data. A peer with read-only access to one document must not change anything or learn of another
/// document.
///
/// # Panics
/// Panics if one of these guarantees is violated.
pub fn node(bytes: &[u8]) {
    let (Ok(doc), Ok(hidden)) = ("d".parse::<DocId>(), "hidden".parse::<DocId>()) else { return };
    let mut node = victim(&[&doc]);
    let written = node.version(&doc).cloned().unwrap_or_default();
    attack(&mut node, &Access::everything(), bytes);
    // This peer may write and delete, but the text must not change unless the version does.
    let Some(held) = node.doc(&doc).and_then(AnyDoc::as_doc) else {
        unreachable!("the document must still exist")
    };
    assert!(held.version().covers(&written), "the node lost an edit");
    let text = held.text("t").map(ToString::to_string);
    assert!(
        *held.version() != written || text.as_deref() == Some("kept"),
        "the text changed to {text:?} without an edit"
    );
    sound(held);

    let mut node = victim(&[&doc, &hidden]);
    let told =
        attack(&mut node, &Access { read: Interest::one(doc), daemon: true, ..Access::default() }, bytes);
    let name = hidden.as_str().as_bytes();
    assert!(
        !told.windows(name.len()).any(|part| part == name),
        "the node revealed a document that the peer may not read"
    );
    assert!(
        node.versions().map(|(_, _, version)| version).eq([&written; 2]),
        "the node accepted a write that the peer may not make"
    );
}

/// Returns the node that the [`node`] target tests. It has written a text in each of `docs`.
pub fn victim(docs: &[&DocId]) -> Node<AnyDoc> {
    let mut node = Node::new(Config::new(id(50), "victim", Role::Daemon), 1);
    for doc in docs {
        let write = |doc: &mut AnyDoc| {
            doc.as_doc_mut().map(|doc| doc.transact(0, |tx| tx.text("t").insert(0, "kept")))
        };
        assert!(node.edit(0, doc, Kind::DOC, write).is_ok_and(|written| written.is_some()));
    }
    node
}

/// Sends the bytes to `node` from a peer with the given access, as the [`node`] target does. Returns all that the node sent.
pub fn attack(node: &mut Node<AnyDoc>, access: &Access, bytes: &[u8]) -> Vec<u8> {
    let (mut rest, mut link, mut told) = (bytes, LinkId(0), Vec::new());
    // Start with a valid greeting, so that the bytes get past the handshake.
    let mut peer: Node<AnyDoc> = Node::new(Config::new(id(51), "peer", Role::Daemon), 1);
    peer.handle(0, Input::LinkUp { link, dialed: true });
    let hello = peer.poll_transmit(0, link).unwrap_or_default();
    let mut connect = |node: &mut Node<AnyDoc>| {
        link = LinkId(link.0 + 1);
        node.handle(0, Input::LinkUp { link, dialed: false });
        node.limit(link, access.clone());
        node.handle(0, Input::Frame { link, bytes: hello.clone() });
        link
    };
    let mut link = connect(node);
    while let Some((len, after)) = rest.split_first() {
        let (message, after) = after.split_at(usize::from(*len).min(after.len()));
        node.handle(0, Input::Frame { link, bytes: message.to_vec() });
        while let Some(said) = node.poll_transmit(0, link) {
            told.extend(said);
        }
        while let Some(output) = node.poll_output() {
            if matches!(output, crdt::sync::Output::Close { .. }) {
                link = connect(node);
            }
        }
        rest = after;
    }
    told
}

/// Runs a schedule on one of this crate's subjects. The first byte selects the subject, and the rest encode the steps.
///
/// # Panics
/// Panics with a failure report if a law is violated.
#[allow(clippy::panic)] // A fuzz target reports a failure by panicking.
pub fn types(bytes: &[u8]) {
    thread_local! {
        static OWN: Vec<Subject> = crate::subjects().into_iter().filter(|subject| !subject.is_wrong()).collect();
    }
    let Some((which, schedule)) = bytes.split_first() else { return };
    OWN.with(|own| {
        let Some(subject) = own.get(usize::from(*which) % own.len().max(1)) else { return };
        if let Err(story) = subject.check(schedule) {
            panic!("{}: {story}", subject.name());
        }
    });
}

/// Runs the kit on a type with a planted bug. A fuzzer that finds no crash here is broken.
///
/// # Panics
/// Panics if the schedule exposes the bug, which takes two writes with the same timestamp.
#[allow(clippy::panic)] // A fuzz target reports a failure by panicking.
pub fn canary(bytes: &[u8]) {
    thread_local! {
        static WRONG: Vec<Subject> = crate::gallery::all();
    }
    WRONG.with(|wrong| {
        let planted = wrong.iter().find(|subject| subject.name() == "no-tie-break");
        if let Some(Err(story)) = planted.map(|subject| subject.check(bytes)) {
            panic!("{story}");
        }
    });
}

/// Runs every decoder of the wire and disk formats. Each accepted value must survive a round trip.
pub fn decode(bytes: &[u8]) {
    type Deep = OrMap<u8, OrMap<u8, (AwSet<String>, LwwRegister<String>)>>;
    replica::<PnCounter>(bytes);
    replica::<BoundedCounter<-3>>(bytes);
    replica::<AwSet<String>>(bytes);
    replica::<RwSet<u64>>(bytes);
    replica::<MvRegister<Option<i64>>>(bytes);
    replica::<EwFlag>(bytes);
    replica::<Log<Vec<u8>>>(bytes);
    replica::<Deep>(bytes);
    replica::<Tree<LwwRegister<String>>>(bytes);
    replica::<OneOf<Shape>>(bytes);
    value::<VersionVector>(bytes);
    value::<CausalContext>(bytes);
    value::<DottedVersionVector<u64>>(bytes);
    value::<MatrixClock>(bytes);
    value::<Leases>(bytes);
    value::<Tagged<String>>(bytes);
    value::<Cursor>(bytes);
    if let Ok(cursor) = Cursor::from_bytes(bytes) {
        assert_eq!(
            Cursor::from_bytes(&cursor.to_bytes()),
            Ok(cursor.clone()),
            "an encoded value must decode"
        );
        // The cursor may refer to content that does not exist.
        assert_eq!(Doc::new(id(1)).position(&cursor), None);
    }
    let _ = frames(bytes);
}

/// An enum with every kind of variant. It matches the enum whose format is frozen.
#[derive(crdt::Crdt, Clone, PartialEq, Debug)]
enum Shape {
    Nothing,
    Circle { radius: LwwRegister<u64>, labels: AwSet<String> },
    Group(PnCounter, OneOf<Inner>),
}

#[derive(crdt::Crdt, Clone, PartialEq, Debug)]
enum Inner {
    Count(PnCounter),
}

/// Decodes the bytes as a change and as a saved replica, the latter also with a valid checksum.
fn replica<T: DotStore + Encode + Decode>(bytes: &[u8]) {
    value::<Change<T>>(bytes);
    if let Ok(change) = Change::<T>::from_bytes(bytes) {
        assert_eq!(change.to_bytes(), bytes, "a change must have only one encoding");
    }
    let _ = Replica::<T>::load(bytes, id(1));
    for format in [2, 3] {
        let sealed = crdt::codec::seal(b"CRDR", format, bytes);
        if let Ok(replica) = Replica::<T>::load(&sealed, id(1)) {
            let saved = replica.save();
            assert!(format != 2 || saved == sealed, "a replica must have only one encoding");
            let again = Replica::<T>::load(&saved, id(1));
            assert_eq!(again.as_ref().map(Replica::value), Ok(replica.value()), "a snapshot must load");
        }
    }
}

/// Decodes the bytes as a value, first with their own table of replica ids and then with a fixed table.
fn value<V: Encode + Decode + PartialEq + std::fmt::Debug>(bytes: &[u8]) {
    if let Ok(value) = from_bytes::<V>(bytes) {
        assert_eq!(from_bytes::<V>(&to_bytes(&value)).as_ref(), Ok(&value), "an encoded value must decode");
    }
    let table: Vec<ReplicaId> = (0..4).map(id).collect();
    let mut r = Reader::new(bytes, &table);
    let Ok(value) = V::decode(&mut r) else { return };
    let mut w = Writer::new();
    value.encode(&mut w);
    let (body, table) = w.into_parts();
    let again = V::decode(&mut Reader::new(&body, &table));
    assert_eq!(again.as_ref(), Ok(&value), "an encoded value must decode");
}

/// Replaces libFuzzer's panic hook, which would abort on the panics of automerge that `AutomergeDoc` catches.
/// An uncaught panic still ends the run and is reported.
#[cfg(feature = "automerge")]
pub fn let_automerge_panic() {
    std::panic::set_hook(Box::new(|panic| {
        if !panic.location().is_some_and(|at| at.file().contains("/automerge-")) {
            eprintln!("{panic}");
        }
    }));
}

/// Loads the bytes as an automerge file and as a delta, both unchanged and with repaired checksums.
#[cfg(feature = "automerge")]
pub fn automerge(bytes: &[u8]) {
    use crdt::automerge::AutomergeDoc;
    for bytes in [bytes, &with_checksums(bytes)] {
        if let Ok(mut doc) = AutomergeDoc::load(bytes, id(1)) {
            let _ = doc.save();
        }
        if let Ok(delta) = Delta::from_bytes(bytes) {
            let mut doc = AutomergeDoc::new(id(1));
            if doc.apply(&delta).is_err() {
                assert!(doc.version().is_empty(), "an error must change nothing");
            }
        }
    }
}

/// Returns the bytes with a valid checksum in each uncompressed automerge chunk. The checksum is a prefix of
/// the chunk's hash.
#[cfg(feature = "automerge")]
fn with_checksums(bytes: &[u8]) -> Vec<u8> {
    use sha2::{Digest, Sha256};
    let mut bytes = bytes.to_vec();
    for at in 0..bytes.len() {
        let Some(([0x85, 0x6f, 0x4a, 0x83, _, _, _, _], rest)) = bytes.split_at(at).1.split_first_chunk()
        else {
            continue;
        };
        let mut r = Reader::new(rest, &[]);
        if r.u8().and_then(|_| r.bytes()).is_ok() {
            let hash = Sha256::digest(rest.split_at(r.position()).0);
            bytes.iter_mut().skip(at + 4).zip(hash).take(4).for_each(|(byte, right)| *byte = right);
        }
    }
    bytes
}

/// Treats the bytes as messages from a hostile Yjs client, each with a two-byte length prefix. Each is parsed
/// in both the y-websocket and the Hocuspocus framing. The document must be able to pass on everything that it
/// accepts, both to a replica and to a client.
pub fn yjs(bytes: &[u8]) {
    use crdt::yjs::{Hocuspocus, Message, YjsDoc};
    let (nothing, mut rest) = (VersionVector::new(), bytes);
    let [mut doc, mut other, mut client] = [1, 2, 3].map(|n| YjsDoc::new(id(n)));
    while let Some((len, after)) = rest.split_first_chunk() {
        let (message, after) = after.split_at(usize::from(u16::from_be_bytes(*len)).min(after.len()));
        rest = after;
        let within = match Hocuspocus::read(message) {
            Ok((_, Hocuspocus::Messages(within))) => within,
            _ => &[],
        };
        for message in [message, within].into_iter().flat_map(|all| Message::read(all).unwrap_or_default()) {
            if let Message::Answer(update) | Message::Update(update) = message {
                let before = doc.version().clone();
                let taken = doc.take(&update);
                assert!(doc.version().covers(&before) && (taken.is_ok() || *doc.version() == before));
            }
        }
    }
    assert!(other.apply(&doc.delta_since(&nothing)).is_ok());
    assert_eq!(other.version(), doc.version());
    assert_eq!(client.take(&other.update_since(&nothing)), Ok(true));
    client.value();
}

/// Treats the bytes as messages from a hostile automerge-repo client, each with a two-byte length prefix. The
/// document applies valid changes, and an error must change nothing.
#[cfg(feature = "automerge")]
pub fn repo(bytes: &[u8]) {
    use crdt::automerge::AutomergeDoc;
    use crdt::automerge::repo::{Event, Session};
    let (mut session, mut doc) = (Session::new("daemon"), AutomergeDoc::new(id(1)));
    let bytes = with_checksums(bytes);
    let mut rest = &*bytes;
    while let Some((len, after)) = rest.split_first_chunk() {
        let (message, after) = after.split_at(usize::from(u16::from_be_bytes(*len)).min(after.len()));
        rest = after;
        let Ok(Event::Sync { doc: name }) = session.receive(message) else { continue };
        let before = doc.version().clone();
        if let Ok(Some(news)) = session.news(&name, &doc) {
            let taken = doc.apply(&news).is_ok();
            assert!(
                doc.version().covers(&before) && (*doc.version() != before) == taken,
                "the version must advance exactly when a delta is accepted"
            );
        }
        let told = session.reply(&name, &mut doc);
        assert!(!matches!(told, Ok(Some(message)) if message.is_empty()));
    }
}
