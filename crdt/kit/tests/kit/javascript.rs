//! The npm package writes the same bytes as Rust. `js/tests/schema.test.mjs` makes these edits in JavaScript, and compares
//! its bytes with the same file.

use crdt::counter::{BoundedCounter, GCounter, PnCounter};
use crdt::doc::schema::{
    Counter, DwFlag, Flag, List, Log, Map, Max, Min, Plain, Register, RwSet, Schema, Set, Text, Tree, Values,
};
use crdt::replica::Replica;
use crdt::tree::Position;
use crdt::{Doc, ReplicaId, VersionVector};

#[derive(Plain)]
enum State {
    Open,
    Done,
}

#[derive(Schema)]
struct Card {
    title: Register<String>,
    state: Register<State>,
    hours: Register<Option<f64>>,
    notes: Text,
    votes: Counter,
    urgent: Flag,
    tags: Set<String>,
    steps: List<Text>,
}

#[derive(Schema)]
struct Node {
    label: Text,
}

#[derive(Schema)]
struct Board {
    cards: List<Card>,
    outline: Tree<Node>,
    scores: Map<Counter>,
    sizes: List<Register<i64>>,
    best: Max,
    first: Min,
    consent: DwFlag,
    members: RwSet<String>,
    events: Log<String>,
    colour: Values<String>,
    icon: Register<Vec<u8>>,
}

fn id(number: u8) -> ReplicaId {
    format!("00000000-0000-4000-8000-{number:012}").parse().unwrap()
}

fn assert_listed(name: &str, bytes: &[u8]) {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../js/tests/doc/rust-bytes.txt");
    let file = std::fs::read_to_string(path).unwrap();
    let listed = file.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).unwrap();
    assert_eq!(bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>(), listed, "{name}");
}

#[test]
fn a_derived_schema_writes_the_bytes_of_a_schema_in_typescript() {
    let mut doc = Doc::new(id(1));
    doc.transact(1_000, |tx| {
        let mut card = tx.edit_as::<Board>().into_cards().into_push();
        card.title().set("cake");
        card.state().set(State::Done);
        card.hours().set(Some(0.5));
        card.notes().insert(0, "with 🍓");
        card.votes().add(2);
        card.urgent().enable();
        card.tags().insert("food");
        card.steps().push().insert(0, "bake");

        let mut board = tx.edit_as::<Board>();
        board.cards().push();
        let day = board.outline().create(None, Position::Last);
        board.outline().get(day).unwrap().label().insert(0, "day");
        board.scores().entry("ada").add(3);
        board.sizes().push(7);
        board.best().set(9);
        board.first().set(1);
        board.consent().enable();
        board.members().insert("ada");
        board.events().append("opened");
        board.colour().offer("red");
        board.icon().set(vec![1_u8]);
    });
    assert_listed("board", &doc.save_without_blocks());
}

#[test]
fn replicas_of_counters_write_the_bytes_of_those_in_javascript() {
    let nothing = VersionVector::new();
    let mut grow: Replica<GCounter> = Replica::new(id(1));
    grow.update(1_000, |count, cx| count.add(5, cx));
    assert_listed("grow-saved", &grow.save());
    assert_listed("grow-delta", &grow.delta_since(&nothing).to_bytes());

    let mut up_down: Replica<PnCounter> = Replica::new(id(1));
    up_down.update(1_000, |count, cx| count.add(-5, cx));
    assert_listed("upDown-saved", &up_down.save());
    assert_listed("upDown-delta", &up_down.delta_since(&nothing).to_bytes());

    let mut bounded: Replica<BoundedCounter> = Replica::new(id(1));
    bounded.update(1_000, |stock, cx| stock.add(5, cx));
    bounded.update(1_000, |stock, cx| stock.take(1, cx)).unwrap();
    bounded.update(1_000, |stock, cx| stock.transfer(2, id(2), cx)).unwrap();
    assert_listed("bounded-saved", &bounded.save());
    assert_listed("bounded-delta", &bounded.delta_since(&nothing).to_bytes());
}
