//! How `YjsDoc::value` shows rich and deeply nested documents. `sync-daemon/tests/clients/get.test.mjs` compares it with Yjs itself.

use crdt::ReplicaId;
use crdt::codec::Writer;
use crdt::doc::Value;
use crdt::yjs::YjsDoc;
use serde_json::json;

const CLIENT: u64 = 11;

/// The content of an item.
#[derive(Clone, Copy)]
enum Item<'a> {
    Text(&'a str),
    Embed(&'a str),
    Format(&'a str, &'a str),
    Str(&'a str),
    /// One value in the binary encoding of Yjs.
    Any(&'a [u8]),
    Array,
    Map,
    Element(&'a str),
    Fragment,
    XmlText,
}

/// Where an item is inserted. Numbers are the clocks of earlier items.
#[derive(Clone, Copy)]
enum At<'a> {
    Root,
    RootKey(&'a str),
    In(u64),
    Key(u64, &'a str),
    After(u64),
}

/// Encodes an update of one client, whose root type is named `r`.
#[derive(Default)]
struct Update {
    items: Vec<Vec<u8>>,
    clock: u64,
}

impl Update {
    /// Adds an item, and returns the clock of its last unit.
    fn add(&mut self, at: At<'_>, item: Item<'_>) -> u64 {
        let (mut w, mut content) = (Writer::new(), Writer::new());
        let (kind, prefix, strings): (u8, &[u8], &[&str]) = match item {
            Item::Text(text) => (4, &[], &[text]),
            Item::Embed(json) => (5, &[], &[json]),
            Item::Format(name, json) => (6, &[], &[name, json]),
            Item::Str(text) => (8, &[1, 119], &[text]),
            Item::Any(value) => (8, &[&[1], value].concat(), &[]),
            Item::Array => (7, &[0], &[]),
            Item::Map => (7, &[1], &[]),
            Item::Element(name) => (7, &[3], &[name]),
            Item::Fragment => (7, &[4], &[]),
            Item::XmlText => (7, &[6], &[]),
        };
        content.raw(prefix);
        strings.iter().for_each(|string| content.str(string));
        match at {
            At::Root => w.raw(&[kind, 1, 1, b'r']),
            At::RootKey(_) => w.raw(&[kind | 0x20, 1, 1, b'r']),
            At::In(_) => w.raw(&[kind, 0]),
            At::Key(..) => w.raw(&[kind | 0x20, 0]),
            At::After(_) => w.u8(kind | 0x80),
        }
        if let At::In(clock) | At::Key(clock, _) | At::After(clock) = at {
            w.u64(CLIENT);
            w.u64(clock);
        }
        if let At::RootKey(key) | At::Key(_, key) = at {
            w.str(key);
        }
        self.items.push([w.into_body(), content.into_body()].concat());
        self.clock += if let Item::Text(text) = item { text.len() as u64 } else { 1 };
        self.clock - 1
    }

    /// Adds items one after the other, and returns the clock of the last.
    fn sequence(&mut self, first: At<'_>, items: &[Item<'_>]) -> u64 {
        items.iter().fold(first, |at, item| At::After(self.add(at, *item)));
        self.clock - 1
    }

    fn value(&self) -> Value {
        let mut w = Writer::new();
        [1, self.items.len() as u64, CLIENT, 0].into_iter().for_each(|number| w.u64(number));
        w.raw(&self.items.concat());
        w.u8(0);
        let mut doc = YjsDoc::new(ReplicaId::from_u128(1));
        assert!(doc.take(&w.into_body()).unwrap());
        doc.value()
    }

    fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.value().pointer("/r").unwrap().to_string()).unwrap()
    }
}

/// Links and other marks were missing from XML.
#[test]
fn marks_in_xml_are_tags() {
    let mut update = Update::default();
    let paragraph = update.add(At::Root, Item::Element("p"));
    let text = update.add(At::In(paragraph), Item::XmlText);
    let items = [
        Item::Format("link", r#"{"rel":null,"href":"/a"}"#),
        Item::Text("a"),
        Item::Format("bold", "true"),
        Item::Text("b"),
        Item::Format("link", "null"),
        Item::Format("bold", "null"),
        Item::Format("color", r#""red""#),
        Item::Text("c"),
    ];
    update.sequence(At::In(text), &items);
    let link = r#"<link href="/a" rel="null">"#;
    let xml = format!(r#"<p>{link}a</link><bold>{link}b</link></bold><color value="red">c</color></p>"#);
    assert_eq!(update.json(), xml);
}

/// A root with attributes, which Lexical writes, was shown as a map without its children.
#[test]
fn a_type_with_attributes_and_children_shows_both() {
    let mut update = Update::default();
    update.add(At::RootKey("dir"), Item::Str("ltr"));
    let block = update.add(At::Root, Item::XmlText);
    update.add(At::Key(block, "type"), Item::Str("quote"));
    let items = [Item::Map, Item::Embed(r#"{"src":"u"}"#), Item::Format("bold", "true"), Item::Text("hi")];
    update.sequence(At::In(block), &items);
    let children = json!([{}, { "src": "u" }, { "insert": "hi", "attributes": { "bold": true } }]);
    let block = json!({ "attrs": { "type": "quote" }, "children": children });
    assert_eq!(update.json(), json!({ "attrs": { "dir": "ltr" }, "children": [block] }));
}

/// Yjs 14 writes maps and lists as XML fragments, which were shown as empty strings.
#[test]
fn fragments_are_shown_by_their_content() {
    let mut update = Update::default();
    let map = update.add(At::RootKey("map"), Item::Fragment);
    update.add(At::Key(map, "k"), Item::Str("v"));
    let list = update.add(At::RootKey("list"), Item::Fragment);
    update.sequence(At::In(list), &[Item::Str("a"), Item::Str("b")]);
    let named = update.add(At::RootKey("named"), Item::Element("todoList"));
    update.add(At::In(named), Item::Str("c"));
    let named = json!({ "name": "todoList", "children": ["c"] });
    assert_eq!(update.json(), json!({ "map": { "k": "v" }, "list": ["a", "b"], "named": named }));
}

/// Nests types of one class, puts a string into the innermost, and shows them.
fn nested(class: Item<'_>, depth: usize) -> String {
    let inside = |parent| if let Item::Map = class { At::Key(parent, "k") } else { At::In(parent) };
    let mut update = Update::default();
    let outermost = update.add(At::Root, class);
    let innermost = (1..depth).fold(outermost, |parent, _| update.add(inside(parent), class));
    update.add(
        inside(innermost),
        if let Item::XmlText = class { Item::Text("core") } else { Item::Str("core") },
    );
    update.value().to_string()
}

#[test]
fn deep_types_are_shown_and_deeper_ones_do_not_overflow_the_stack() {
    for class in [Item::Array, Item::Map, Item::Element("e"), Item::Fragment, Item::XmlText] {
        assert!(nested(class, 512).contains("core"));
        assert!(nested(class, 20_000).contains("nested too deeply"));
    }
}

/// Decoding the value from within the walk over the types overflowed the stack.
#[test]
fn the_deepest_value_is_shown_inside_the_deepest_types() {
    let mut update = Update::default();
    let mut at = At::Root;
    for _ in 0..512 {
        let text = update.sequence(at, &[Item::Format("bold", "true"), Item::XmlText]);
        update.add(At::Key(text, "key"), Item::Str("value"));
        at = At::In(text);
    }
    update.add(at, Item::Any(&[&[118, 1, 1, b'k'].repeat(1000)[..], &[119, 4], b"core"].concat()));
    assert!(update.value().to_string().contains("core"));
}

#[test]
fn repeated_marks_do_not_make_the_output_quadratic() {
    let mut update = Update::default();
    let (text, large) = (update.add(At::Root, Item::XmlText), format!("\"{}\"", "x".repeat(100_000)));
    let mut last = update.add(At::In(text), Item::Format("large", &large));
    for _ in 0..5_000 {
        last = update.sequence(At::After(last), &[Item::Text("#"), Item::Format("other", "null")]);
    }
    let shown = update.value().to_string();
    assert_eq!(shown.matches('#').count(), 5_000);
    assert!(shown.len() < 4 << 20, "{} bytes", shown.len());
}
