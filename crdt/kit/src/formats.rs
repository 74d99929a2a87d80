//! The fuzz targets for file formats, garbage collection, leases, and reconciliation between two daemons of a
//! fleet. Like those in `targets.rs`, each accepts arbitrary bytes.

use crdt::codec::{Decode, Encode, Reader, Writer, from_bytes, seal, to_bytes};
use crdt::doc::AnyDoc;
use crdt::lease::Leases;
use crdt::matrix::MatrixClock;
use crdt::sync::{Config, DocId, Fleet, Input, Kind, LinkId, Node, Role};
use crdt::testkit::edit_doc as edit;
use crdt::{Delta, Doc, ReplicaId, Replicated, VersionVector};

use crate::own::id;

/// Loads the bytes as the part of a document file between the magic and the checksum, starting with the format
/// byte. A document that loads must support reading, editing, sending, garbage collection and saving in every
/// format.
pub fn files(bytes: &[u8]) {
    let Some((format, content)) = bytes.split_first() else { return };
    let Ok(mut doc) = Doc::load(&seal(b"CRDT", *format, content), id(201)) else { return };
    let nothing = VersionVector::new();
    let whole = Delta::from_bytes(&doc.delta_since(&nothing).to_bytes());
    assert!(whole.is_ok(), "an encoded value must decode: {whole:?}");
    let mut reader = Doc::new(id(203));
    // A forged history is only detected when it is read, so applying it may fail.
    if whole.is_ok_and(|whole| reader.apply(&whole).is_ok()) && doc.gc_horizon().is_empty() {
        assert_eq!(reader.version(), doc.version());
    }
    let before = doc.version().clone();
    let kinds = (0..16).chain(32..40);
    doc.transact(u64::from(*format), |tx| kinds.for_each(|kind| edit(tx, kind, *format, kind, kind)));
    assert!(doc.version().covers(&before));
    can_be_written(&doc);
    doc.collect_garbage(&before);
    can_be_written(&doc);
    doc.expire_tombstones();
    can_be_written(&doc);
}

/// Builds a compact document and damages it. Each step has five bytes, and edits, reloads, or names a byte to
/// change at the end. The intact document must pass all checks, and the damaged one must cause no panic.
pub fn compact(bytes: &[u8]) {
    let mut doc = Doc::new(id(0));
    // A short document would be saved in another format.
    doc.transact(0, |tx| tx.text("padding").insert(0, &"-".repeat(1_024)));
    let earlier = doc.fork(id(200));
    let mut damage = Vec::new();
    for (number, &[what, kind, a, b, c]) in (1..128).zip(bytes.as_chunks().0) {
        match what % 8 {
            0..=5 => doc.transact(u64::from(number), |tx| edit(tx, kind, a, b, c)),
            6 => {
                let mut copy = Doc::new(id(number));
                assert_eq!(copy.apply_stored(&doc.compact_delta(true)).err(), None);
                doc = copy;
            }
            _ => damage.push((usize::from(u16::from_be_bytes([kind, a])), b)),
        }
    }
    let mut file = doc.save_quickly();
    let mut delta = doc.compact_delta(true);
    assert_eq!(Doc::load_untrusted(&file, id(201)).map(|copy| copy.value()), Ok(doc.value()));
    assert_eq!(Doc::checked_snapshot(&delta).err(), None);

    // `files` adds the magic and the checksum again.
    file.drain(..4);
    file.truncate(file.len() - 4);
    for (at, mask) in damage {
        for content in [&mut file, &mut delta.body] {
            let at = at % content.len();
            content[at] ^= mask;
        }
    }
    files(&file);
    if let Ok(snapshot) = Doc::checked_snapshot(&delta) {
        let _ = Doc::new(id(201)).apply(&snapshot);
    }
    for mut receiver in [Doc::new(id(201)), earlier] {
        let _ = receiver.apply_stored(&delta);
        // Unlike in `files`, the past is still closed here.
        receiver.value();
        for kind in 0..16 {
            receiver.transact(200, |tx| edit(tx, kind, kind, kind, kind));
        }
        can_be_written(&receiver);
    }
}

/// Checks that saving and loading in every format does not panic. Loading may fail, because each format drops
/// or rejects a forged history at a different point.
fn can_be_written(doc: &Doc) {
    let _ = Doc::load_incremental(&doc.save_incremental(&VersionVector::new()), id(202));
    for saved in [doc.save_quickly(), doc.save(), doc.save_shallow()] {
        let _ = Doc::load(&saved, id(202)).map(|copy| copy.save());
    }
}

/// Checks that the document survives a round trip through every file format.
fn can_be_kept(doc: &Doc) {
    let value = doc.value();
    let mut pieces = doc.save_incremental(&VersionVector::new());
    pieces.extend(doc.save_incremental(doc.version()));
    let whole = pieces.len();
    let loaded = Doc::load_incremental(&pieces, id(202));
    assert_eq!(loaded.map(|loaded| (loaded.len, loaded.doc.value())), Ok((whole, value.clone())));
    for saved in [doc.save(), doc.save_shallow()] {
        let copy = Doc::load(&saved, id(202));
        assert_eq!(
            copy.as_ref().map(|copy| (copy.version(), copy.value())),
            Ok((doc.version(), value.clone()))
        );
        assert_eq!(copy.map(|copy| copy.save()), Ok(saved), "equal states must encode to equal bytes");
    }
}

/// Runs a schedule with eight bytes for each step. Three replicas edit, mark text, exchange deltas, collect
/// garbage, and are saved and loaded in every format. At the end, they must converge.
pub fn forget(bytes: &[u8]) {
    let mut docs: Vec<Doc> = (0..3).map(|n| Doc::new(id(n))).collect();
    for (time, &[what, to, from, kind, a, b, c, _]) in bytes.as_chunks().0.iter().take(192).enumerate() {
        let cut = stable(&docs, to % 3);
        let Some(source) = docs.get(usize::from(from % 3)).cloned() else { continue };
        let Some(doc) = docs.get_mut(usize::from(to % 3)) else { continue };
        match what % 8 {
            0..=2 => doc.transact(time as u64, |tx| edit(tx, kind, a, b, c)),
            3 => doc.transact(time as u64, |tx| edit(tx, 3, a, b | 128, c)),
            4 | 5 => catch_up(doc, &source),
            6 => {
                let shown = doc.value();
                doc.collect_garbage(&cut);
                assert_eq!(doc.value(), shown, "garbage collection must not change the value");
            }
            _ => {
                can_be_kept(doc);
                let copy = Doc::load(&doc.save(), id(to % 3));
                assert!(copy.is_ok(), "a snapshot must load: {copy:?}");
                copy.into_iter().for_each(|copy| *doc = copy);
            }
        }
    }
    for _ in 0..2 {
        for (to, from) in [(0, 1), (0, 2), (1, 0), (2, 0)] {
            let Some(source) = docs.get(from).cloned() else { continue };
            docs.get_mut(to).into_iter().for_each(|doc| catch_up(doc, &source));
        }
    }
    let all = stable(&docs, 0);
    docs.iter_mut().for_each(|doc| doc.collect_garbage(&all));
    let [first, rest @ ..] = &docs[..] else { return };
    for doc in rest {
        assert_eq!((doc.value(), doc.version()), (first.value(), first.version()));
        assert_eq!(
            doc.save(),
            first.save(),
            "replicas with the same garbage collection horizon must encode to equal bytes"
        );
    }
}

/// Returns the version that would be causally stable at replica `at` if all replicas exchanged their versions now.
fn stable(docs: &[Doc], at: u8) -> VersionVector {
    let mut seen = MatrixClock::new((0..3).map(id));
    for (n, doc) in (0..).zip(docs) {
        seen.saw(id(n), doc.version());
    }
    docs.get(usize::from(at)).map(|doc| seen.stable(doc.version())).unwrap_or_default()
}

fn catch_up(doc: &mut Doc, source: &Doc) {
    let delta = Delta::from_bytes(&source.delta_since(doc.version()).to_bytes());
    let taken = delta.map(|delta| doc.apply(&delta).map(drop));
    assert_eq!(taken, Ok(Ok(())), "a valid delta must be accepted");
}

/// Decodes and merges arbitrary lease tables. Merging must be idempotent, and the result must survive a round trip.
pub fn leases(bytes: &[u8]) {
    let mut table = Leases::new(id(0), (0..3).map(id), 1_000);
    let ids: Vec<ReplicaId> = (0..4).map(id).collect();
    let mut r = Reader::new(bytes, &ids);
    while let Ok(theirs) = Leases::decode(&mut r) {
        let mut w = Writer::new();
        theirs.encode(&mut w);
        let (body, names) = w.into_parts();
        assert_eq!(Leases::decode(&mut Reader::new(&body, &names)), Ok(theirs.clone()));
        let before = table.clone();
        if table.merge(&theirs).is_ok() {
            let once = table.clone();
            assert!(
                table.merge(&theirs).is_err() || table == once,
                "merging a table again must change nothing"
            );
            assert!(
                table.merge(&before).is_err() || table == once,
                "merging an older table must change nothing"
            );
        }
        table.report(&VersionVector::new());
        table.tick(theirs.silences().map(|(_, silent)| silent).max().unwrap_or_default());
        assert!(table.stable(&VersionVector::new()).is_empty());
        let again = from_bytes::<Leases>(&to_bytes(&table)).map(|again| to_bytes(&again));
        assert_eq!(again, Ok(to_bytes(&table)));
    }
}

/// Lets two daemons of a fleet reconcile many documents by sketches and digests. The bytes may select one
/// message to corrupt. Neither daemon may lose data, and without corruption they must converge.
pub fn meet(bytes: &[u8]) {
    let &[damaged, at, mask, shared, ref names @ ..] = bytes else { return };
    let mut nodes = [0, 1].map(|n| {
        let fleet = Some(Fleet::of("secret"));
        let node = Config { fleet, ..Config::new(id(n), "node", Role::Daemon) };
        Node::<AnyDoc>::new(node, u64::from(n))
    });
    let name = |n: usize| format!("d/{n}").parse::<DocId>();
    let mut write = |who: usize, n: usize| {
        let (Some(node), Ok(doc)) = (nodes.get_mut(who), name(n)) else { return };
        let put = |doc: &mut AnyDoc| doc.as_doc_mut().map(|doc| doc.transact(0, |tx| tx.put("x", n as i64)));
        assert!(node.edit(0, &doc, Kind::DOC, put).is_ok());
    };
    for (n, who) in names.iter().take(200).enumerate() {
        write(usize::from(who % 2), n);
    }
    (0..usize::from(shared)).for_each(|n| write(n % 2, 1_000 + n));
    let held = nodes.each_ref().map(Node::doc_count);
    let link = LinkId(1);
    let (mut sent, mut open) = (0, true);
    let [a, b] = &mut nodes;
    a.handle(0, Input::LinkUp { link, dialed: true });
    b.handle(0, Input::LinkUp { link, dialed: false });
    for now in (0..4_000u64).step_by(20) {
        for ahead in [true, false] {
            let (from, to) = if ahead { (&mut *a, &mut *b) } else { (&mut *b, &mut *a) };
            from.handle(now, Input::Wake);
            while let Some(mut bytes) = from.poll_transmit(now, link).filter(|_| open) {
                sent += 1;
                if sent == usize::from(damaged)
                    && mask != 0
                    && let Some(index) = usize::from(at).checked_rem(bytes.len())
                {
                    bytes.get_mut(index).into_iter().for_each(|byte| *byte ^= mask);
                }
                to.handle(now, Input::Frame { link, bytes });
            }
            while let Some(output) = from.poll_output() {
                open &= !matches!(output, crdt::sync::Output::Close { .. });
            }
        }
    }
    assert!(a.doc_count() >= held[0] && b.doc_count() >= held[1], "a node lost events");
    if mask == 0 || damaged == 0 {
        assert!(
            open && a.fingerprint() == b.fingerprint(),
            "{held:?} became {} and {}",
            a.doc_count(),
            b.doc_count()
        );
    }
}
