//! Rich text with blocks, through the JSON of ProseMirror. The tests of the npm package drive it with real editors.

use crdt::doc::{BlocksError, Expand, Scalar, UndoManager, UndoOptions};
use crdt::internal::Outline;
use crdt::{Delta, Doc, ReplicaId, Replicated};
use proptest::prelude::*;
use serde_json::{Value as Json, json};

fn node(kind: &str, content: impl IntoIterator<Item = Json>) -> Json {
    let content: Vec<Json> = content.into_iter().collect();
    if content.is_empty() { json!({"type": kind}) } else { json!({"type": kind, "content": content}) }
}

fn p(text: &str) -> Json {
    node("paragraph", (!text.is_empty()).then(|| json!({"type": "text", "text": text})))
}

fn list(items: &[&str]) -> Json {
    node("list", items.iter().map(|text| node("item", [p(text)])))
}

/// Rows such as `"a b"`, in which `_` is an empty cell.
fn table(rows: &[&str]) -> Json {
    let cell = |text: &str| node("tableCell", [p(text.trim_matches('_'))]);
    node("table", rows.iter().map(|row| node("tableRow", row.split(' ').map(cell))))
}

fn with_attrs(mut node: Json, attrs: Json) -> Json {
    node["attrs"] = attrs;
    node
}

/// A short form of a node, for messages.
fn outline(node: &Json) -> String {
    let fields =
        ["attrs", "marks", "text"].map(|field| node.get(field).map(Json::to_string).unwrap_or_default());
    let content: Vec<String> = node["content"].as_array().into_iter().flatten().map(outline).collect();
    format!("{}{}({})", node["type"].as_str().unwrap(), fields.concat(), content.join(" "))
}

fn set(doc: &mut Doc, content: &Json) {
    doc.transact(1_000, |tx| tx.text("body").set_blocks(content)).unwrap();
    assert_eq!(outline(&doc.blocks("body").unwrap()), outline(content));
}

fn replica(id: u128) -> Doc {
    Doc::new(ReplicaId::from_u128(id))
}

fn exchange(a: &mut Doc, b: &mut Doc) -> Json {
    a.merge(b).unwrap();
    b.merge(a).unwrap();
    assert_eq!(a.blocks("body"), b.blocks("body"));
    a.blocks("body").unwrap()
}

/// Checks two concurrent changes, with both orders of their authors.
#[track_caller]
fn assert_merges(start: &[Json], first: &[Json], second: &[Json], expected: &[Json]) {
    for ids in [[2, 3], [3, 2]] {
        let mut base = replica(1);
        set(&mut base, &node("doc", start.to_vec()));
        // The deleted characters that end each block must outlast garbage collection.
        base.collect_garbage(&base.version().clone());
        base.expire_tombstones();
        base.collect_garbage(&base.version().clone());
        let [mut a, mut b] = ids.map(|id| base.fork(ReplicaId::from_u128(id)));
        set(&mut a, &node("doc", first.to_vec()));
        set(&mut b, &node("doc", second.to_vec()));
        assert_eq!(outline(&exchange(&mut a, &mut b)), outline(&node("doc", expected.to_vec())));
    }
}

#[test]
fn typing_stays_in_its_block() {
    let (start, typed) = ([p("one"), p("two"), p("three")], [p("one"), p("two too"), p("three")]);
    assert_merges(
        &start,
        &[p("one"), p("two"), p("new"), p("three")],
        &typed,
        &[p("one"), p("two too"), p("new"), p("three")],
    );
    assert_merges(&start, &[p("one"), p("three")], &typed, &[p("one"), p(" too"), p("three")]);
    assert_merges(&start, &[p("onetwo"), p("three")], &typed, &[p("onetwo too"), p("three")]);
    assert_merges(
        &start,
        &[p("three"), list(&["two", "one"])],
        &typed,
        &[p("three"), list(&["two too", "one"])],
    );
}

#[test]
fn a_container_is_shown_once() {
    let details = |lines: &[&str]| node("details", lines.iter().map(|text| p(text)));
    assert_merges(
        &[details(&["one"]), p("end")],
        &[details(&["one", "two", "three"]), p("end")],
        &[details(&["one"]), p("below"), p("end")],
        &[details(&["one", "two", "three"]), p("below"), p("end")],
    );
}

#[test]
fn the_content_and_the_attributes_of_an_inline_node_merge() {
    let page = |text: &str, attrs: Json| {
        let note = with_attrs(node("note", [json!({"type": "text", "text": text})]), attrs);
        [node("paragraph", [note])]
    };
    assert_merges(
        &page("one two", json!({"a": 0, "b": 0})),
        &page("one, two", json!({"a": 1, "b": 0})),
        &page("one two 😀", json!({"a": 0})),
        &page("one, two 😀", json!({"a": 1})),
    );
}

#[test]
fn a_placeholder_is_written_as_what_it_carries() {
    let video = json!({"type": "video", "attrs": {"url": "talk.mp4"}});
    let placeholder = json!({"type": "crdtUnknownBlock", "attrs": {"stored": video.to_string()}});
    let mut doc = replica(1);
    doc.transact(0, |tx| tx.text("body").set_blocks(&node("doc", [placeholder]))).unwrap();
    assert_eq!(doc.blocks("body"), Some(node("doc", [video])));
}

#[test]
fn the_fields_of_a_container_merge_one_by_one() {
    let task =
        |attrs: Json, lines: &[&str]| with_attrs(node("task", lines.iter().map(|text| p(text))), attrs);
    assert_merges(
        &[task(json!({"done": false, "due": 1}), &["a", "b"])],
        &[task(json!({"done": true, "due": 1}), &["a", "b"])],
        &[node("quote", [task(json!({"done": false, "due": 2}), &["b", "c"])])],
        &[node("quote", [task(json!({"done": true, "due": 2}), &["b", "c"])])],
    );
}

#[test]
fn a_new_block_does_not_bring_back_an_earlier_value_of_its_container() {
    let mut doc = replica(1);
    for (done, lines) in
        [(0, &["a", "b", "c"][..]), (1, &["a", "b", "c"]), (1, &["c"]), (2, &["c"]), (2, &["new", "c"])]
    {
        set(
            &mut doc,
            &node(
                "doc",
                [p("top"), with_attrs(node("task", lines.iter().map(|text| p(text))), json!({"done": done}))],
            ),
        );
    }
}

#[test]
fn an_attribute_of_a_large_container_is_stored_once() {
    let content = |done: bool| {
        node("doc", [with_attrs(node("task", (0..500).map(|n| p(&n.to_string()))), json!({"done": done}))])
    };
    let mut doc = replica(1);
    set(&mut doc, &content(false));
    let version = doc.version().clone();
    set(&mut doc, &content(true));
    assert!(doc.delta_since(&version).to_bytes().len() < 300);
}

#[test]
fn tables_stay_rectangles_with_each_text_in_its_cell() {
    let merges = |first: &[&str], second: &[&str], expected: &[&str]| {
        assert_merges(&[table(&["a b", "c d"])], &[table(first)], &[table(second)], &[table(expected)]);
    };
    merges(&["a b", "e f", "c d"], &["a x b", "c y d"], &["a x b", "e _ f", "c y d"]);
    merges(&["c d", "a b"], &["b a", "d c"], &["d c", "b a"]);
    merges(&["a b"], &["a b _", "c d _"], &["a b _"]);
    merges(&["a", "c"], &["a b", "c d", "_ _"], &["a", "c", "_"]);
    merges(&["a b"], &["a b", "c d!"], &["a b", "_ !"]);
}

#[test]
fn undoing_a_new_row_leaves_what_others_have_typed_in_it() {
    let mut ada = replica(1);
    set(&mut ada, &node("doc", [table(&["a b"])]));
    let mut undo = UndoManager::new(&mut ada, UndoOptions::default());
    set(&mut ada, &node("doc", [table(&["a b", "_ _"])]));
    let mut bob = ada.fork(ReplicaId::from_u128(2));
    set(&mut bob, &node("doc", [table(&["a b", "_ x"])]));
    undo.undo(&mut ada, 5_000);
    assert_eq!(ada.blocks("body").unwrap(), node("doc", [table(&["a b"])]));
    assert_eq!(exchange(&mut ada, &mut bob), node("doc", [table(&["a b", "_ x"])]));
}

#[test]
fn initial_content_appears_once() {
    let content = node("doc", [p("Untitled"), table(&["a b"])]);
    let [mut a, mut b] = [1, 2].map(replica);
    assert!(a.initialize_blocks("body", &content).unwrap());
    set(&mut a, &node("doc", [p("Untitled note"), table(&["a b"])]));
    assert!(b.initialize_blocks("body", &content).unwrap());
    assert!(!a.initialize_blocks("body", &content).unwrap());
    assert_eq!(exchange(&mut a, &mut b), node("doc", [p("Untitled note"), table(&["a b"])]));
    a.transact(0, |tx| tx.list("notes").push(1));
    assert_eq!(a.initialize_blocks("/notes/0/body", &content), Err(BlocksError::NotInMap));
}

#[test]
fn content_that_cannot_be_stored_is_refused_without_an_edit() {
    let deep = (0..101).fold(p("x"), |inner, _| node("quote", [inner]));
    let reserved = node("paragraph", [json!({"type": "text", "text": "x", "marks": [{"type": "$block"}]})]);
    let mut doc = replica(1);
    for content in [
        json!([]),
        json!({"type": "doc", "content": 1}),
        node("doc", [p("a"), json!({})]),
        node("doc", [deep]),
        node("doc", [p("a"), reserved]),
    ] {
        assert!(doc.transact(0, |tx| tx.text("body").set_blocks(&content)).is_err(), "{content}");
    }
    assert!(doc.version().is_empty());
}

#[test]
fn the_rich_view_has_the_same_json() {
    let (mut doc, content) = (replica(1), node("doc", [list(&["a"]), table(&["b c"])]));
    set(&mut doc, &content);
    assert_eq!(doc.rich_value().to_json().unwrap(), json!({"body": content}));
}

fn without_nulls(json: &Json) -> Json {
    match json {
        Json::Array(items) => items.iter().map(without_nulls).collect(),
        Json::Object(fields) => {
            let fields = fields.iter().map(|(key, value)| (key.clone(), without_nulls(value)));
            Json::Object(fields.filter(|(_, value)| !value.is_null() && *value != json!({})).collect())
        }
        other => other.clone(),
    }
}

/// Tiptap wrote the sample with the first stored form, and the delta has the later edits of a second such editor.
#[test]
fn the_first_stored_form_opens_whole_and_keeps_merging() {
    let shown = without_nulls(&serde_json::from_str(include_str!("samples/rich-text-1.json")).unwrap());
    let load = |id| Doc::load(include_bytes!("samples/rich-text-1.doc"), ReplicaId::from_u128(id)).unwrap();
    assert_eq!(load(1).blocks("body").unwrap(), shown);

    // Each edit has its place in the expected document, whichever author wins a tie.
    for ids in [[1, 2], [u128::MAX - 1, u128::MAX - 2]] {
        let [mut a, mut b] = ids.map(load);
        let (mut inserted, mut ticked) = (shown.clone(), shown.clone());
        inserted["content"].as_array_mut().unwrap().insert(1, p("new"));
        ticked["content"][2]["content"][0]["attrs"]["checked"] = true.into();
        ticked["content"][5]["content"].as_array_mut().unwrap().reverse();
        set(&mut a, &inserted);
        set(&mut b, &ticked);
        a.apply(&Delta::from_bytes(include_bytes!("samples/rich-text-1.delta")).unwrap()).unwrap();

        let mut expected = ticked;
        expected["content"][0]["content"][0]["text"] = "Trip north".into();
        expected["content"][2]["content"]
            .as_array_mut()
            .unwrap()
            .push(with_attrs(node("taskItem", [p("fuel")]), json!({"checked": false})));
        expected["content"][5]["content"][0]["content"][1]["content"][0] = p("400");
        expected["content"][8] =
            with_attrs(node("heading", [json!({"type": "text", "text": "end"})]), json!({"level": 3}));
        expected["content"].as_array_mut().unwrap().insert(1, p("new"));
        assert_eq!(outline(&exchange(&mut a, &mut b)), outline(&expected));
    }
}

fn letters_in(json: &Json) -> Vec<char> {
    let own = json["text"].as_str().unwrap_or_default().chars().filter(char::is_ascii_alphabetic);
    let mut letters: Vec<char> =
        own.chain(json["content"].as_array().into_iter().flatten().flat_map(letters_in)).collect();
    letters.sort_unstable();
    letters
}

/// Each text and each empty block, with the types and attributes of its ancestors, sorted.
fn leaves(node: &Json) -> Vec<String> {
    let Some(content) = node["content"].as_array() else { return vec![outline(node)] };
    let inner = content.iter().flat_map(leaves);
    let mut all: Vec<String> =
        inner.map(|leaf| format!("{}{} {leaf}", node["type"], node["attrs"])).collect();
    all.sort();
    all
}

fn any_document() -> impl Strategy<Value = Json> {
    let text = prop::sample::select(&["", "", "a", "b", "c", "a b", "ab", "b c 😀", "x\ny"][..]);
    let bold = text.clone().prop_map(|text| {
        node("paragraph", [json!({"type": "text", "text": format!("{text}."), "marks": [{"type": "bold"}]})])
    });
    let leaf = prop_oneof![4 => text.prop_map(p), 1 => bold, 1 => Just(json!({"type": "rule"}))];
    let block = leaf.prop_recursive(3, 16, 3, |block| {
        let blocks = || prop::collection::vec(block.clone(), 1..3);
        let rows = |width| {
            prop::collection::vec(
                prop::collection::vec(blocks().prop_map(|blocks| node("tableCell", blocks)), width),
                1..3,
            )
        };
        let tables = prop_oneof![rows(1), rows(2)]
            .prop_map(|rows| node("table", rows.into_iter().map(|cells| node("tableRow", cells))));
        let quote = (blocks(), 0..2)
            .prop_map(|(blocks, level)| with_attrs(node("quote", blocks), json!({"level": level})));
        prop_oneof![
            quote,
            blocks().prop_map(|blocks| node("list", blocks.into_iter().map(|block| node("item", [block])))),
            tables
        ]
    });
    prop::collection::vec(block, 1..5).prop_map(|blocks| node("doc", blocks))
}

/// Attributes of the structure that name each other in any way, as a faulty program might write them.
fn any_attribute() -> impl Strategy<Value = (&'static str, String)> {
    let keys = [
        "$block",
        "$block",
        "$block",
        "$was",
        "$at",
        "$slot",
        "$:parents",
        "$a:parents",
        "$b:type",
        "$a:order.b",
        "$c:columns",
        "$:id",
        "$end",
    ];
    let id = || prop::sample::select(&["a", "b", "c", ""][..]);
    let container = (id(), prop::sample::select(&["tableCell", "quote"][..]), id(), 0..4_u64).prop_map(|(id, kind, column, span)| {
        json!({"id": id, "type": kind, "attrs": {"rowspan": span, "colwidth": [span]}, "columns": [[column, [span], span > 1], ["b", [], false]], "joins": span == 0})
    });
    (prop::sample::select(keys.to_vec()), id(), prop::collection::vec(container, 0..5)).prop_map(|(key, id, parents)| {
        let value = match key {
            "$at" | "$slot" => id.to_owned(),
            "$block" | "$was" => json!({"type": "paragraph", "id": id, "into": id, "depth": parents.len(), "parents": parents}).to_string(),
            _ => json!(parents).to_string(),
        };
        (key, value)
    })
}

/// The documents are the start, the edit of one user, two edits of another, and what is written over their merge.
fn write_over_a_merge_and_undo(documents: &[Json]) {
    let mut a = replica(1);
    set(&mut a, &documents[0]);
    let mut b = a.fork(ReplicaId::from_u128(2));
    set(&mut a, &documents[1]);
    set(&mut b, &documents[2]);
    let mut undo = UndoManager::new(&mut b, UndoOptions::default());
    set(&mut b, &documents[3]);
    undo.undo(&mut b, 1_000);
    assert_eq!(outline(&b.blocks("body").unwrap()), outline(&documents[2]));
    undo.redo(&mut b, 1_000);
    let merged = exchange(&mut a, &mut b);
    assert_eq!(letters_in(&merged), letters_in(&json!({"text": a.text("body").unwrap().to_string()})));

    let has_lost_marker =
        a.spans("body").unwrap().any(|span| span.attributes().iter().any(|(key, _)| key == "$was"));
    let mut undo = UndoManager::new(&mut a, UndoOptions::default());
    set(&mut a, &documents[4]);
    undo.undo(&mut a, 5_000);
    // Where the merge had to choose a shape or an order, the undo may choose another. That includes the
    // container of text that was written into a block while the other side deleted that block.
    let undone = a.blocks("body").unwrap();
    assert_eq!(letters_in(&undone), letters_in(&merged));
    if !has_lost_marker {
        assert_eq!(leaves(&undone), leaves(&merged));
    }
    undo.redo(&mut a, 5_000);
    assert_eq!(outline(&a.blocks("body").unwrap()), outline(&documents[4]));
}

/// The JSON that the character at a position has under a key.
fn stored(doc: &Doc, pos: usize, key: &str) -> Json {
    let span = doc.spans("body").unwrap().find(|span| span.range().contains(&pos)).unwrap();
    let Some(Scalar::Str(json)) = span.attributes().get(key).cloned() else { panic!("no {key} at {pos}") };
    serde_json::from_str(&json).unwrap()
}

#[test]
fn a_description_is_written_again_only_if_its_block_starts_other_containers() {
    let mut doc = replica(1);
    let item = |blocks: Vec<Json>| node("list", [node("item", blocks)]);
    set(&mut doc, &node("doc", [item(vec![p("a"), p("b")])]));
    let described = [0, 2].map(|marker| stored(&doc, marker, "$block"));
    assert_eq!(described[1]["parents"][1]["start"], Json::Null);

    let centered = || with_attrs(p("b"), json!({"align": "center"}));
    set(&mut doc, &node("doc", [with_attrs(item(vec![p("a"), centered()]), json!({"tight": true}))]));
    assert_eq!([0, 2].map(|marker| stored(&doc, marker, "$block")), described);

    set(&mut doc, &node("doc", [with_attrs(item(vec![centered()]), json!({"tight": true}))]));
    let now = stored(&doc, 0, "$block");
    assert_eq!((&now["id"], &now["parents"][1]["start"]), (&described[1]["id"], &json!(true)));
}

/// The search for attachments reads the attributes of an inline node from `$node` alone.
#[test]
fn an_inline_node_is_copied_for_a_changed_attribute_and_not_for_typing() {
    let page = |hash: &str, text: &str| {
        let note = with_attrs(node("note", [json!({"type": "text", "text": text})]), json!({"hash": hash}));
        node("doc", [node("paragraph", [json!({"type": "text", "text": "a"}), note])])
    };
    let mut doc = replica(1);
    set(&mut doc, &page("first", "one"));
    let first = stored(&doc, 2, "$node");
    set(&mut doc, &page("first", "one two"));
    assert_eq!(stored(&doc, 2, "$node"), first);

    set(&mut doc, &page("second", "one two"));
    assert_eq!(stored(&doc, 2, "$node")["attrs"]["hash"], "second");
    set(&mut doc, &page("second", "two three"));
}

fn one_row<const N: usize>(cells: [Vec<Json>; N]) -> Json {
    node("table", [node("tableRow", cells.map(|blocks| node("tableCell", blocks)))])
}

#[test]
fn a_new_block_does_not_bring_back_the_former_place_of_a_table() {
    let dot = || node("paragraph", [json!({"type": "text", "text": ".", "marks": [{"type": "bold"}]})]);
    let documents = [
        vec![node("quote", [table(&["c b"])])],
        vec![one_row([vec![p("b"), p("c"), dot()]]), dot(), p("b")],
        vec![p("b")],
        vec![p("")],
        vec![one_row([vec![table(&["_"]), dot(), p("")], vec![p("b")]])],
    ];
    write_over_a_merge_and_undo(&documents.map(|blocks| node("doc", blocks)));
}

#[test]
fn an_undo_returns_a_block_to_a_table_that_a_merge_has_divided() {
    let rule = || vec![node("rule", [])];
    let row = |cells: [Vec<Json>; 2]| node("tableRow", cells.map(|blocks| node("tableCell", blocks)));
    let documents = [
        vec![node("table", [row([rule(), vec![p("")]]), row([vec![p("")], vec![p("a"), p("ab")]])])],
        vec![p("a"), p("ab"), one_row([vec![p("")], rule()])],
        vec![one_row([rule()]), p("ab")],
        vec![one_row([vec![node("quote", [one_row([rule(), vec![p("")]])]), p("ab")]])],
        rule(),
    ];
    write_over_a_merge_and_undo(&documents.map(|blocks| node("doc", blocks)));
}

#[test]
fn a_container_that_leaves_a_list_stays_out_of_it_when_its_blocks_are_replaced() {
    let bold =
        |text: &str| node("paragraph", [json!({"type": "text", "text": text, "marks": [{"type": "bold"}]})]);
    let quote = |blocks: Vec<Json>| with_attrs(node("quote", blocks), json!({"level": 0}));
    let item = |block: Json| node("item", [block]);
    let documents = [
        vec![quote(vec![p(""), p("c")]), one_row([vec![one_row([vec![p("a")], vec![bold("ab.")]])]])],
        vec![node("list", [item(p("")), item(bold("x\ny."))])],
        vec![list(&[""]), node("list", [item(quote(vec![p("a"), p("")]))]), p("")],
        vec![quote(vec![p(""), p("a")])],
        vec![quote(vec![p("x\ny")])],
    ];
    write_over_a_merge_and_undo(&documents.map(|blocks| node("doc", blocks)));
}

/// Regression test: the write replaced all blocks of a merged quote, which then showed its old level.
#[test]
fn a_quote_gets_the_level_that_is_written() {
    let bold = || node("paragraph", [json!({"type": "text", "text": "b.", "marks": [{"type": "bold"}]})]);
    let quote = |level: u8, blocks: Vec<Json>| with_attrs(node("quote", blocks), json!({"level": level}));
    let documents = [
        vec![
            node("list", [node("item", [one_row([vec![p("b c 😀")], vec![p("")]])])]),
            quote(0, vec![quote(0, vec![bold(), node("rule", [])])]),
            list(&[""]),
        ],
        vec![quote(1, vec![one_row([vec![bold()], vec![p("c")]])])],
        vec![quote(0, vec![p("b c 😀")]), p("")],
        vec![quote(0, vec![p("a b")])],
        vec![table(&["c"]), quote(0, vec![one_row([vec![p("b c 😀")], vec![table(&["c"])]])])],
    ];
    write_over_a_merge_and_undo(&documents.map(|blocks| node("doc", blocks)));
}

/// Regression test: the new cells were stored apart from their rows, and readers then swapped `ab` and `b`.
#[test]
fn the_blocks_of_a_cell_keep_their_order_when_rows_swap_and_get_a_column() {
    let in_list = |block: Json| node("list", [node("item", [block])]);
    let row = |cells: Vec<Vec<Json>>| node("tableRow", cells.into_iter().map(|cell| node("tableCell", cell)));
    let rule = || node("rule", []);
    let mut doc = replica(1);
    let old_rows = [row(vec![vec![rule()]]), row(vec![vec![p("a b")]])];
    set(&mut doc, &node("doc", [in_list(p("b")), node("table", old_rows)]));

    let quotes = vec![in_list(node("quote", [p("ab"), p("b")])), node("quote", [p("a b")])];
    let new_rows = [row(vec![vec![p("")], quotes]), row(vec![vec![in_list(p(""))], vec![in_list(rule())]])];
    set(&mut doc, &node("doc", [node("table", new_rows)]));
}

/// Regression test: only the first character of a deleted block's remains had been moved, and the write deleted it.
#[test]
fn the_remains_of_a_block_stay_in_place_when_their_first_character_is_deleted() {
    let quote = |block: Json| with_attrs(node("quote", [block]), json!({"level": 0}));
    let items = |blocks: Vec<Json>| node("list", blocks.into_iter().map(|block| node("item", [block])));
    let row = |cells: Vec<Vec<Json>>| node("tableRow", cells.into_iter().map(|cell| node("tableCell", cell)));
    let rule = || node("rule", []);
    let dot = node("paragraph", [json!({"type": "text", "text": ".", "marks": [{"type": "bold"}]})]);
    let first_rows = [
        row(vec![vec![one_row([vec![rule()], vec![p("")]]), p("a b")], vec![p("")]]),
        row(vec![vec![p("b")], vec![quote(rule())]]),
    ];
    let later_rows = [row(vec![vec![p("x\ny")]]), row(vec![vec![rule()]])];
    let documents = [
        vec![node("table", first_rows), quote(items(vec![p("b")])), quote(quote(p("b c 😀")))],
        vec![items(vec![p(""), p("a b")]), quote(p("a b"))],
        vec![items(vec![p(""), dot]), node("table", later_rows), p("b")],
        vec![items(vec![p("a b")])],
        vec![quote(p("b")), p("")],
    ];
    write_over_a_merge_and_undo(&documents.map(|blocks| node("doc", blocks)));
}

/// Regression test: two lines named different parents for one list, and the write took away the line that counted.
#[test]
fn a_list_keeps_its_place_when_its_first_block_leaves_it_after_a_merge() {
    let quote = |blocks: Vec<Json>| with_attrs(node("quote", blocks), json!({"level": 0}));
    let items = |blocks: Vec<Json>| node("list", blocks.into_iter().map(|block| node("item", [block])));
    let row = |cells: Vec<Vec<Json>>| node("tableRow", cells.into_iter().map(|cell| node("tableCell", cell)));
    let rule = || node("rule", []);
    let bold = node("paragraph", [json!({"type": "text", "text": "x\ny.", "marks": [{"type": "bold"}]})]);
    let rows = [
        row(vec![vec![one_row([vec![rule()], vec![p("")]]), p("a b")], vec![p("")]]),
        row(vec![vec![p("b")], vec![quote(vec![rule()])]]),
    ];
    let documents = [
        vec![
            node("table", rows),
            quote(vec![items(vec![p("a")]), rule()]),
            quote(vec![quote(vec![p("a b")])]),
        ],
        vec![
            quote(vec![rule()]),
            items(vec![items(vec![p("ab"), p("x\ny")]), p("a b")]),
            quote(vec![p("a b")]),
        ],
        vec![items(vec![p("")]), quote(vec![bold])],
        vec![items(vec![p("x\ny")])],
        vec![quote(vec![p("b")]), items(vec![p("")])],
    ];
    write_over_a_merge_and_undo(&documents.map(|blocks| node("doc", blocks)));
}

/// One user gives a quote the level `new`, while another adds a block to it and gives it the level `concurrent` a little
/// earlier. The first user then deletes the block that both have seen.
fn delete_the_block_with_a_changed_attribute([old, new, concurrent]: &[String; 3], blocks: &[&str]) {
    let page = |level: &str, texts: &[&str]| {
        let quote = node("quote", texts.iter().map(|text| p(text)));
        node("doc", [with_attrs(quote, json!({"level": level}))])
    };
    let mut a = replica(1);
    set(&mut a, &page(old, &["seen"]));
    let mut b = a.fork(ReplicaId::from_u128(2));
    set(&mut b, &page(old, blocks));
    set(&mut b, &page(concurrent, blocks));
    a.transact(2_000, |tx| tx.text("body").set_blocks(&page(new, &["seen"]))).unwrap();
    assert_eq!(exchange(&mut a, &mut b), page(new, blocks));

    let mut undo = UndoManager::new(&mut a, UndoOptions::default());
    set(&mut a, &page(new, &["added"]));
    assert_eq!(exchange(&mut a, &mut b), page(new, &["added"]));
    undo.undo(&mut a, 5_000);
    assert_eq!(a.blocks("body"), Some(page(new, blocks)));
}

#[test]
fn a_container_keeps_its_changed_attribute_when_only_concurrent_blocks_are_left() {
    for levels in [["old", "new", "old"], ["old", "new", "earlier"]] {
        // Long attributes are stored in another way.
        for repeats in [1, 1_000] {
            let levels = levels.map(|level| level.repeat(repeats));
            delete_the_block_with_a_changed_attribute(&levels, &["seen", "added"]);
            delete_the_block_with_a_changed_attribute(&levels, &["added", "seen"]);
        }
    }
}

/// The rows that an editor has, which reads only the changed range of the text again.
struct Follower {
    outline: Outline,
    rows: Vec<String>,
    /// Each character with its id and attributes, once for each of its UTF-16 code units.
    units: Vec<String>,
}

impl Follower {
    fn of(doc: &Doc) -> Follower {
        let mut follower = Follower { outline: Outline::default(), rows: Vec::new(), units: Vec::new() };
        follower.follow(doc);
        follower
    }

    fn follow(&mut self, doc: &Doc) {
        let mut units = Vec::new();
        for span in doc.spans("body").unwrap() {
            for (pos, letter) in span.range().zip(span.to_string().chars()) {
                let unit = format!("{:?} {}", doc.text("body").unwrap().dot_at(pos), span.attributes());
                units.extend(std::iter::repeat_n(unit, letter.len_utf16()));
            }
        }
        let head = units.iter().zip(&self.units).take_while(|(new, old)| new == old).count();
        let tail =
            units.iter().rev().zip(self.units.iter().rev()).take_while(|(new, old)| new == old).count();
        let splice = self.outline.refresh(doc, Some("body"), head, tail);
        let read = splice.from..splice.from + splice.inserted;
        let contents = self.outline.content(doc, "body", read.clone());
        let rows =
            read.zip(contents).map(|(row, runs)| format!("{:?} {runs:?}", self.outline.description(row)));
        self.rows.splice(splice.from..splice.from + splice.removed, rows);
        self.units = units;
    }
}

proptest! {
    #[test]
    fn reading_only_what_has_changed_gives_the_same_rows(
        start in any_document(),
        edits in prop::collection::vec((0..2_usize, 0..8_usize, 0..8_usize, any_document()), 1..8),
        marks in prop::collection::vec((0..24_usize, any_attribute()), 0..4),
    ) {
        let mut reader = replica(1);
        set(&mut reader, &start);
        let mut writers = [2, 3].map(|id| reader.fork(ReplicaId::from_u128(id)));
        let mut follower = Follower::of(&reader);
        for (writer, from, to, other) in edits {
            // Moves one node at the top level, and puts other content in its place.
            let mut blocks = writers[writer].blocks("body").unwrap()["content"].as_array().unwrap().clone();
            let (from, to) = (from % blocks.len(), to % (blocks.len() + 2));
            let moved = std::mem::replace(&mut blocks[from], other["content"][0].clone());
            if to < blocks.len() {
                blocks.insert(to, moved);
            }
            set(&mut writers[writer], &node("doc", blocks));
            reader.merge(&writers[writer]).unwrap();
            follower.follow(&reader);
            prop_assert_eq!(&follower.rows, &Follower::of(&reader).rows);
        }
        for (at, (key, value)) in marks {
            reader.transact(2_000, |tx| tx.text("body").mark(at..at + 2, key, value, Expand::None));
            follower.follow(&reader);
            prop_assert_eq!(&follower.rows, &Follower::of(&reader).rows);
        }
    }

    #[test]
    fn any_marks_of_an_inline_node_can_be_read_and_written_over(
        marks in prop::collection::vec((0..4_usize, -1..3_i64, 0..4_u32, "[ab]{0,3}", any::<bool>()), 0..6),
    ) {
        let page = |text: &str| node("doc", [node("paragraph", [node("note", [json!({"type": "text", "text": text})])])]);
        let mut doc = replica(1);
        set(&mut doc, &page("ab"));
        for (key, order, depth, letters, is_text) in marks {
            let runs = json!([[[order], letters, depth, depth, {"type": if is_text { "text" } else { "box" }}], 7]);
            let snapshot = json!({"type": "note", "attrs": order, "content": runs});
            let (key, value) = match key {
                0 => ("$node.base", snapshot),
                1 => ("$node", json!({"type": "note", "content": runs, "copy": snapshot})),
                2 => ("$node.attrs.a", runs),
                _ => ("$node.content.a", runs),
            };
            doc.transact(0, |tx| tx.text("body").mark(1..2, key, value.to_string(), Expand::None));
        }
        doc.transact(0, |tx| tx.text("body").set_blocks(&page("xyz"))).unwrap();
        prop_assert_eq!(letters_in(&doc.blocks("body").unwrap()), ['x', 'y', 'z']);
    }

    #[test]
    fn any_document_can_be_written_over_any_merge_and_undone(documents in prop::collection::vec(any_document(), 5)) {
        write_over_a_merge_and_undo(&documents);
    }

    #[test]
    fn any_attributes_show_all_text_and_can_be_written_over(
        text in "[\n\n\na-c\u{2060}]{0,24}",
        marks in prop::collection::vec((0..24_usize, 1..4_usize, any_attribute()), 0..24),
        document in any_document(),
    ) {
        let mut doc = replica(1);
        doc.transact(0, |tx| {
            tx.text("body").insert(0, &format!("\n{text}"));
            for (from, len, (key, value)) in marks {
                tx.text("body").mark(from..from + len, key, value, Expand::None);
            }
        });
        prop_assert_eq!(letters_in(&doc.blocks("body").unwrap()), letters_in(&json!({"text": text})));
        doc.transact(0, |tx| tx.text("body").set_blocks(&document)).unwrap();
        prop_assert_eq!(letters_in(&doc.blocks("body").unwrap()), letters_in(&document));
    }
}

#[test]
fn an_item_with_bare_text_leaves_the_other_items_alone() {
    let bare = node("item", [json!({"type": "text", "text": "Flour"})]);
    let good = node("doc", [list(&["Budget"]), p("Shopping"), list(&["Milk"])]);
    let mut malformed = good.clone();
    malformed["content"][2]["content"].as_array_mut().unwrap().push(bare);

    let mut doc = Doc::new(ReplicaId::from_u128(1));
    for (content, text) in
        [(malformed, "\nBudget\nShopping\nMilk\nFlour"), (good, "\nBudget\nShopping\nMilk")]
    {
        doc.transact(0, |tx| tx.text("body").set_blocks(&content)).unwrap();
        assert_eq!(doc.blocks("body"), Some(content));
        assert_eq!(doc.get("/body"), Some(text.into()));
        assert!(!doc.has_blocks_in_text("body"));
    }
}

/// A page with each kind of node that has attributes, whose strings end with a number for that node.
fn page_with_attributes(numbers: [u8; 5]) -> Json {
    let attrs = |node: usize| json!({"src": format!("secret-{node}-{}.", numbers[node]), "width": 3});
    let text = json!({"type": "text", "text": "caption"});
    let inner = with_attrs(node("details", [p("one"), p("two")]), attrs(4));
    node(
        "doc",
        [
            node("paragraph", [text.clone(), with_attrs(node("image", []), attrs(0))]),
            with_attrs(node("picture", []), attrs(1)),
            with_attrs(node("figure", [text]), attrs(2)),
            with_attrs(node("callout", [p("first"), inner]), attrs(3)),
        ],
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// A daemon removes dead marks for its readers at any time, and the writer hears of that at any later time.
    #[test]
    fn an_overwritten_attribute_is_erased_and_can_still_be_undone(
        steps in prop::collection::vec((prop::option::of(0..5_usize), any::<bool>()), 1..12),
    ) {
        let (mut ada, mut daemon) = (replica(1), replica(2));
        let mut states = vec![[0; 5]];
        set(&mut ada, &page_with_attributes(states[0]));
        let mut undo = UndoManager::new(&mut ada, UndoOptions::default());
        for (number, (changed, hears)) in (1..).zip(steps) {
            let now = u64::from(number) * 10_000;
            if let Some(node) = changed {
                let mut next = states[states.len() - 1];
                next[node] = number;
                states.push(next);
                ada.transact(now, |tx| tx.text("body").set_blocks(&page_with_attributes(next))).unwrap();
            } else if states.len() > 1 {
                states.pop();
                undo.undo(&mut ada, now);
            }
            daemon.merge(&ada).unwrap();
            daemon.remove_dead_marks();
            prop_assert_eq!(daemon.remove_dead_marks(), 0);
            if hears {
                ada.merge(&daemon).unwrap();
            }

            let state = states[states.len() - 1];
            for doc in [&ada, &daemon] {
                prop_assert_eq!(outline(&doc.blocks("body").unwrap()), outline(&page_with_attributes(state)));
            }
            let mut later = daemon.fork(ReplicaId::from_u128(3));
            later.transact(now, |tx| tx.put("later", true));
            // A part of a document is not compressed.
            let sent = later.concealed_delta(&Default::default(), daemon.version()).body;
            for (node, old) in (0..5).flat_map(|node| (0..=number).map(move |old| (node, old))) {
                let is_sent = String::from_utf8_lossy(&sent).contains(&format!("secret-{node}-{old}."));
                prop_assert_eq!(is_sent, state[node] == old, "value {} of node {}", old, node);
            }
        }
    }
}
