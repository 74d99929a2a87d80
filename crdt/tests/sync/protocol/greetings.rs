//! What a Hello may contain, and what becomes of a peer whose Hello shows that it is too old.

use std::ops::Range;

use crdt::codec::Writer;
use crdt::sync::{
    Access, DocId, Input, Interest, Kind, LinkId, MAX_PRESENCE_BYTES, Millis, Node, Output, Role,
};

use super::ring;
use crate::net::{Net, config, id};
use crate::toy::Toy;

const LINK: LinkId = LinkId(1);
const LONG_INTEREST: u64 = 27;
/// The feature bits that every peer must set.
const REQUIRED: [u16; 10] = [2, 4, 8, 16, 32, 64, 128, 256, 512, 4096];

fn long_name() -> String {
    format!("{:n<1$}", "a/", DocId::MAX_BYTES)
}

fn doc(name: &str) -> DocId {
    name.parse().unwrap()
}

fn linked(number: usize, role: Role, interest: Interest) -> Node<Toy> {
    let mut node = Node::new(config(id(number, 0), role, interest), 1);
    node.handle(0, Input::LinkUp { link: LINK, dialed: number > 0 });
    node
}

/// Clears a feature bit. The bits end a Hello, seven in each of its last two bytes.
fn without(mut hello: Vec<u8>, bit: u16) -> Vec<u8> {
    let [low, high] = hello.last_chunk_mut().unwrap();
    *low &= !(bit & 127) as u8;
    *high &= !(bit >> 7) as u8;
    hello
}

fn exchange(a: &mut Node<Toy>, b: &mut Node<Toy>, during: Range<Millis>) {
    for now in during.step_by(10) {
        while let Some(bytes) = a.poll_transmit(now, LINK) {
            b.handle(now, Input::Frame { link: LINK, bytes });
        }
        while let Some(bytes) = b.poll_transmit(now, LINK) {
            a.handle(now, Input::Frame { link: LINK, bytes });
        }
        a.handle(now, Input::Wake);
        b.handle(now, Input::Wake);
    }
}

fn reasons_for_closing(node: &mut Node<Toy>) -> Vec<String> {
    let reason = |output| if let Output::Close { reason, .. } = output { Some(reason) } else { None };
    std::iter::from_fn(|| node.poll_output()).filter_map(reason).collect()
}

#[test]
fn a_peer_that_lacks_a_required_feature_is_told_which_release_it_needs() {
    for (ours, theirs, named) in [
        (Role::Daemon, Role::Client, "app"),
        (Role::Daemon, Role::Daemon, "daemon"),
        (Role::Client, Role::Daemon, "daemon"),
    ] {
        for bit in REQUIRED {
            let mut node = linked(0, ours, Interest::everything());
            let hello = linked(1, theirs, Interest::everything()).poll_transmit(0, LINK).unwrap();
            node.handle(0, Input::Frame { link: LINK, bytes: without(hello, bit) });
            let expected = format!(
                "the {named} is too old to sync: it needs release 0.6.0 or later, and keeps its edits"
            );
            assert_eq!(reasons_for_closing(&mut node), [expected], "bit {bit}");
            assert_eq!(node.links().count(), 0);
        }
    }
}

#[test]
fn a_refused_peer_keeps_its_edits_and_sends_them_once_it_is_upgraded() {
    let note = doc("note");
    for role in [Role::Client, Role::Daemon] {
        let (mut daemon, mut old) =
            (linked(0, Role::Daemon, Interest::everything()), linked(1, role, Interest::everything()));
        old.edit(0, &note, Kind(7), |toy| toy.write(b"unsent")).unwrap();
        let written = old.doc(&note).unwrap().events.clone();

        // The daemon's Hello is on its way before the refusal, so the peer goes on as if it were linked.
        let hello = without(old.poll_transmit(0, LINK).unwrap(), 4096);
        old.handle(0, Input::Frame { link: LINK, bytes: daemon.poll_transmit(0, LINK).unwrap() });
        daemon.handle(0, Input::Frame { link: LINK, bytes: hello });
        exchange(&mut old, &mut daemon, 0..2_000);
        assert_eq!((reasons_for_closing(&mut daemon).len(), daemon.doc_count()), (1, 0));
        assert!(!old.is_in_step(LINK) && old.peer_durable(LINK, &note).is_none_or(|acked| acked.is_empty()));
        old.handle(2_000, Input::LinkDown { link: LINK });
        assert_eq!(old.doc(&note).unwrap().events, written);

        old.handle(2_000, Input::LinkUp { link: LINK, dialed: true });
        daemon.handle(2_000, Input::LinkUp { link: LINK, dialed: false });
        exchange(&mut old, &mut daemon, 2_000..4_000);
        assert_eq!(daemon.doc(&note).unwrap().events, written);
    }
}

/// Release 0.6.0 leaves the long names out of its Hello, and sends them in a frame before it.
#[test]
fn the_long_part_of_an_interest_may_precede_the_hello() {
    let (long, short) = (doc(&long_name()), doc("short"));
    let (mut interest, mut frame) = (Writer::new(), Writer::new());
    interest.u64(0); // no prefixes
    interest.u64(1);
    interest.str(long.as_str());
    frame.u64(LONG_INTEREST);
    frame.bytes(&interest.into_body());
    let hello = linked(1, Role::Client, Interest::one(short.clone())).poll_transmit(0, LINK).unwrap();

    let mut daemon = linked(0, Role::Daemon, Interest::everything());
    daemon.handle(0, Input::Frame { link: LINK, bytes: [frame.into_body(), hello].concat() });
    let wanted = daemon.peer_interest(LINK).unwrap();
    assert_eq!([&long, &short, &doc("other")].map(|name| wanted.includes(name)), [true, true, false]);
}

#[test]
fn long_names_and_large_presence_cross_links() {
    let mut net = Net::daemons(4, &ring(4));
    let (name, avatar) = (long_name(), vec![7; MAX_PRESENCE_BYTES]);
    let app = net.add(Role::Client, Interest::one(doc(&name)));
    let wire = net.connect(app, 2, 5);
    net.cut(wire);
    let write = Interest { prefixes: vec![name[..300].to_owned()], names: vec![] };
    net.limit(wire, Access { write, ..Access::default() });
    net.heal(wire);
    net.edit(0, &name, b"x");
    net.edit(app, &name, b"y");
    net.peers[app].node.set_presence(0, &doc(&name), Some(avatar.clone()));
    net.run(5_000);
    net.assert_converged(&[&name]);
    assert_eq!(net.version(0, &name).total(), 2);
    assert_eq!(net.peers[0].node.presence(&doc(&name)).pop().unwrap().1, avatar);
}
