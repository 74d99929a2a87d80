//! Replays the fuzz corpora through their targets.

use std::collections::BTreeSet;
use std::path::Path;

use crdt::codec::{Writer, seal};
use crdt::doc::AnyDoc;
use crdt::sync::{Access, Config, DocId, Input, Kind, LinkId, Node, Role};
use crdt::testkit::{edit_doc, frames};
use crdt::{ApplyError, Delta, Doc, ReplicaId, Replicated, VersionVector};
use crdt_kit::targets::{TARGETS, Target, attack, victim};
use proptest::prelude::*;

const CORPUS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../fuzz/corpus");

/// The kit's targets, and that of the network simulator.
fn targets() -> impl Iterator<Item = Target> {
    let network: Target = ("network", crdt_sim::network::fuzz);
    TARGETS.iter().copied().chain([network])
}

#[test]
fn corpora_are_replayed() {
    let fuzz = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../fuzz");
    for (name, target) in targets() {
        assert!(fuzz.join(format!("fuzz_targets/{name}.rs")).exists(), "{name} has no libFuzzer target");
        let corpus: Vec<_> = std::fs::read_dir(fuzz.join("corpus").join(name)).unwrap().collect();
        assert!(!corpus.is_empty(), "{name} has no corpus");
        for file in corpus {
            let path = file.unwrap().path();
            println!("{}", path.display());
            target(&std::fs::read(path).unwrap());
        }
    }
}

/// Regenerates the fuzzers' seeds. Run it after a change to the encoding of deltas or messages.
#[test]
#[ignore = "rewrites fuzz/corpus: cargo test -p crdt-kit --test kit by_hand -- --ignored"]
fn write_seeds_by_hand() {
    let author = ReplicaId::from_u128(7);
    let mut doc = Doc::new(author);
    doc.transact(0, |tx| tx.text("t").insert(0, "a"));
    let typed = doc.delta_since(&VersionVector::new()).to_bytes();
    for kind in 0..40 {
        doc.transact(u64::from(kind), |tx| edit_doc(tx, kind, kind, 3 * kind, kind));
    }
    let events = doc.delta_since(&VersionVector::new()).to_bytes();
    let at = typed.windows(16).position(|id| id == author.as_bytes()).unwrap();
    let mut nil_author = typed.clone();
    nil_author[at..at + 16].fill(0);
    for (name, seed) in [
        ("delta/typed", typed),
        ("delta/events", events),
        ("delta/nil-author", nil_author),
        ("node/conversation", conversation()),
    ] {
        std::fs::write(Path::new(CORPUS).join(name), seed).unwrap();
    }
}

/// Returns the length-prefixed messages that an honest peer sends after its greeting, having edited the target's document.
fn conversation() -> Vec<u8> {
    let (doc, link) = ("d".parse::<DocId>().unwrap(), LinkId(1));
    let mut node = victim(&[&doc]);
    let mut peer = Node::<AnyDoc>::new(Config::new(ReplicaId::from_u128(52), "peer", Role::Daemon), 1);
    let write = |doc: &mut AnyDoc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.text("t").insert(0, "new"));
    peer.edit(0, &doc, Kind::DOC, write).unwrap();
    peer.set_presence(0, &doc, Some(b"here".to_vec()));
    node.handle(0, Input::LinkUp { link, dialed: false });
    peer.handle(0, Input::LinkUp { link, dialed: true });
    let mut said = Vec::new();
    for now in (0..2_000).step_by(20) {
        peer.handle(now, Input::Wake);
        while let Some(bytes) = peer.poll_transmit(now, link) {
            said.push(bytes.clone());
            node.handle(0, Input::Frame { link, bytes });
        }
        while let Some(bytes) = node.poll_transmit(0, link) {
            peer.handle(now, Input::Frame { link, bytes });
        }
    }
    let with_length = |message: &Vec<u8>| [&[u8::try_from(message.len()).unwrap()], &message[..]].concat();
    said[1..].iter().flat_map(with_length).collect()
}

/// A seed in an outdated format would be rejected by the first decoder, and replaying it would test nothing.
#[test]
fn seeds_get_past_the_decoders() {
    let seed = |name: &str| std::fs::read(Path::new(CORPUS).join(name)).unwrap();
    let applied = |name: &str| {
        let delta = Delta::from_bytes(&seed(name)).unwrap();
        Doc::new(ReplicaId::from_u128(201)).apply(&delta).map(|applied| !applied.novel.is_empty())
    };
    for name in ["delta/typed", "delta/events", "delta/whole-forgot", "delta/whole-packed"] {
        assert_eq!(applied(name), Ok(true), "{name}");
    }
    assert_eq!(
        applied("delta/nil-author"),
        Err(ApplyError::Refused("the nil replica id cannot be the author of events"))
    );

    for name in ["saved/pieces", "saved/piece-content"] {
        let mut piece = Writer::new();
        piece.bytes(&seed(name));
        let file = if name == "saved/pieces" { seed(name) } else { seal(b"CRDP", 1, &piece.into_body()) };
        let loaded = Doc::load_incremental(&file, ReplicaId::from_u128(1)).unwrap();
        assert!(loaded.pieces > 0 && loaded.torn == 0, "{name}");
    }

    let (doc, conversation) = ("d".parse::<DocId>().unwrap(), seed("node/conversation"));
    let (mut node, mut rest, mut read) = (victim(&[&doc]), &conversation[..], 0);
    while let Some((len, after)) = rest.split_first() {
        let (message, after) = after.split_at(usize::from(*len));
        let written = frames(message);
        assert_eq!(written.concat(), message, "the whole message must decode as frames");
        (read, rest) = (read + written.len(), after);
    }
    assert!(read >= 5, "{read} frames");
    attack(&mut node, &Access::everything(), &conversation);
    let text = node.doc(&doc).unwrap().as_doc().unwrap().text("t").unwrap().to_string();
    assert!(text.contains("new") && text.contains("kept"), "{text}");
}

/// A file must be valid from its first byte to its last, so a fuzzer cannot reach a format without a seed.
#[test]
fn every_frozen_document_is_a_seed() {
    let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let all = |dir: &str| {
        let paths = std::fs::read_dir(top.join(dir)).unwrap().map(|file| file.unwrap().path());
        paths.map(|path| (path.clone(), std::fs::read(path).unwrap())).collect::<Vec<_>>()
    };
    let seeds = all("fuzz/corpus/files");
    let (mut formats, mut newest) = (BTreeSet::new(), 0);
    for (path, file) in all("crdt/tests/golden") {
        // A seed is the content between the magic and the checksum.
        let Some(content) = file.strip_prefix(b"CRDT").and_then(|rest| rest.split_last_chunk::<4>()) else {
            continue;
        };
        let seed = seeds.iter().any(|(_, seed)| seed == content.0);
        assert!(
            seed,
            "{}: add this file to fuzz/corpus/files, without its first and last four bytes",
            path.display()
        );
        formats.insert(content.0[0]);
    }
    let mut doc = Doc::new(ReplicaId::MIN);
    doc.transact(0, |tx| tx.text("t").insert(0, "gone"));
    doc.transact(0, |tx| tx.text("t").clear());
    let whole = doc.save();
    doc.collect_garbage(&crdt::Replicated::version(&doc).clone());
    doc.expire_tombstones();
    doc.keep_history();
    let mut large = Doc::new(ReplicaId::from_u128(1));
    large.transact(0, |tx| tx.list("numbers").push_all(0..1_000));
    large.transact(0, |tx| tx.enable_moves());
    for saved in [whole, doc.save_shallow(), doc.save(), large.save(), large.save_quickly()] {
        newest = newest.max(saved[4]);
    }
    assert_eq!(formats, (6..=newest).collect());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn any_schedule_merges(steps in prop::collection::vec(any::<[u8; 8]>(), 0..64)) {
        crdt_kit::targets::merge(&steps.concat());
    }

    #[test]
    #[ignore = "slow"]
    fn arbitrary_bytes_violate_no_guarantee(bytes in prop::collection::vec(any::<u8>(), 0..512)) {
        targets().for_each(|(_, target)| target(&bytes));
    }
}
