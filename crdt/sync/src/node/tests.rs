//! Tests that drive a whole node and look at its state.

mod access;
mod limits;
mod memory;
mod offload;
mod public;

use crdt_core::ReplicaId;
use crdt_doc::Doc;

use crate::frame::{Frame, Hello};
use crate::{Config, Input, Kind, LinkId, Node, Role};

fn id(n: u64) -> ReplicaId {
    ReplicaId::from_u128(n.into())
}

/// A daemon, and what a daemon on one link has told it: the name of `a` and of this many replicas.
fn met(replicas: u64) -> Node<Doc> {
    let mut node = Node::new(Config::new(id(1), "n1", Role::Daemon), 1);
    link_up(&mut node, LinkId(1));
    say(&mut node, 0, &Frame::DefineDoc { kind: Kind::DOC, name: "a".parse().unwrap() });
    (0..replicas).for_each(|n| say(&mut node, 0, &Frame::DefineReplica(id(n + 100))));
    node
}

fn link_up(node: &mut Node<Doc>, link: LinkId) {
    node.handle(0, Input::LinkUp { link, dialed: false });
    let hello = Frame::Hello(Hello::of(id(link.0 + 1), Role::Daemon));
    node.handle(0, Input::Frame { link, bytes: hello.to_bytes() });
}

fn say(node: &mut Node<Doc>, now: u64, frame: &Frame) {
    node.handle(now, Input::Frame { link: LinkId(1), bytes: frame.to_bytes() });
    assert!(node.links.contains_key(&LinkId(1)), "{frame:?}");
}
