//! Writes with a base in all three kinds of document, without a daemon.

mod generated;

use crdt::doc::AnyDoc;
use crdt::sync::{Document, Kind};
use crdt::{ReplicaId, Replicated};
use serde_json::{Value as Json, json};

use super::super::{JsonEdit, JsonErrorKind, JsonOptions, convert, write, write_on};

const ALL: &[Kind] = &[Kind::DOC, Kind::YJS, Kind::AUTOMERGE];
/// The kinds that have ProseMirror nodes.
const NODES: &[Kind] = &[Kind::DOC, Kind::YJS];
const COUNTERS: &[Kind] = &[Kind::DOC, Kind::AUTOMERGE];
const DOC: &[Kind] = &[Kind::DOC];
const YJS: &[Kind] = &[Kind::YJS];

fn options(kind: Kind) -> JsonOptions {
    let options = JsonOptions::default().rich().text("/text").for_document(&"a".parse().unwrap());
    match kind {
        Kind::DOC => options.counter("/data/votes").set("/data/tags"),
        Kind::AUTOMERGE => options.counter("/data/votes"),
        _ => options,
    }
}

fn create(kind: Kind, author: u128, content: &Json) -> AnyDoc {
    let mut doc = AnyDoc::create(kind, ReplicaId::from_u128(author)).unwrap();
    write(&mut doc, 1, &JsonEdit::Put(content.clone()), &options(kind)).unwrap();
    doc
}

/// The rich view after the write, or `None` for a conflict. The id of the `person` decides ties.
fn race(kind: Kind, person: u128, versions: [&Json; 3]) -> Option<Json> {
    race_with(kind, person, versions, &options(kind))
}

fn race_with(
    kind: Kind,
    person: u128,
    [base, current, written]: [&Json; 3],
    rules: &JsonOptions,
) -> Option<Json> {
    let mut doc = create(kind, person, base);
    let mut fork = AnyDoc::create(kind, ReplicaId::from_u128(2)).unwrap();
    fork.apply(&doc.delta_since(fork.version())).unwrap();
    // An editor gives each new block a marker of its own.
    write(&mut doc, 2, &JsonEdit::Put(current.clone()), &options(kind).with_own_markers(true)).unwrap();
    let before = doc.rich_value();
    match write_on(&mut doc, &mut fork, 3, &JsonEdit::Put(written.clone()), rules, &mut |_| true) {
        Ok(_) => Some(convert::to_json(doc.rich_value())),
        Err(error) => {
            assert_eq!((error.kind(), doc.rich_value()), (JsonErrorKind::Conflict, before), "{error}");
            None
        }
    }
}

fn text(text: &str) -> Json {
    json!({"text": text})
}

fn node(kind: &str, content: impl IntoIterator<Item = Json>) -> Json {
    let content = Vec::from_iter(content);
    if content.is_empty() { json!({"type": kind}) } else { json!({"type": kind, "content": content}) }
}

fn paragraph(text: &str) -> Json {
    node("paragraph", (!text.is_empty()).then(|| json!({"type": "text", "text": text})))
}

/// A page with a paragraph for each line. One that starts with "- " is a list of one item.
fn page(lines: &str) -> Json {
    let block = |line: &str| match line.strip_prefix("- ") {
        Some(item) => node("bulletList", [node("listItem", [paragraph(item)])]),
        None => paragraph(line),
    };
    json!({"page": node("doc", lines.split('\n').map(block))})
}

/// A page with one code block.
fn code(text: &str) -> Json {
    json!({"page": node("doc", [node("codeBlock", [json!({"type": "text", "text": text})])])})
}

/// A page with one list. A line that starts with a space is a child of the item above it.
fn outline(lines: &str) -> Json {
    let lines = Vec::from_iter(lines.split('\n'));
    let item = |lines: &[&str]| {
        let children = lines[1..].iter().map(|line| node("listItem", [paragraph(line.trim())]));
        let list = (lines.len() > 1).then(|| node("bulletList", children));
        node("listItem", [paragraph(lines[0])].into_iter().chain(list))
    };
    let items = lines.chunk_by(|_, next| next.starts_with(' ')).map(item);
    json!({"page": node("doc", [node("bulletList", items)])})
}

/// A page with one line, which is a heading after "# ", and bold after "*".
fn styled(line: &str) -> Json {
    let mut run = json!({"type": "text", "text": line.trim_start_matches(['#', ' ', '*'])});
    if line.contains('*') {
        run["marks"] = json!([{"type": "bold"}]);
    }
    json!({"page": node("doc", [node(if line.starts_with('#') { "heading" } else { "paragraph" }, [run])])})
}

/// A table with a row for each line, and "|" between its cells.
fn table(rows: &str) -> Json {
    let row = |row: &str| node("tableRow", row.split('|').map(|cell| node("tableCell", [paragraph(cell)])));
    json!({"page": node("doc", [node("table", rows.split('\n').map(row))])})
}

fn data(json: &str) -> Json {
    json!({"data": serde_json::from_str::<Json>(json).unwrap()})
}

const CONFLICT: &str = "a conflict";

type Case = (&'static [Kind], fn(&str) -> Json, [&'static str; 4]);

/// The kinds, the form, and then the base, what a person has made of it, what is written, and the outcome.
#[rustfmt::skip]
const CASES: &[Case] = &[
    // Words
    (ALL, text, ["Pay on Monday.", "Pay by Monday.", "Pay on Friday.", "Pay by Friday."]),
    (ALL, text, ["We recieve it.", "We receive it.", "They receive it.", "They receive it."]),
    (ALL, text, ["One two three four five.", "One four five.", "One two five.", "One five."]),
    (ALL, text, ["Hi. See you.", "Hi. See you. Bring tea.", "Hi. See them.", "Hi. See them. Bring tea."]),
    (ALL, text, ["It is 1,500.", "It is 1,800.", "It is 2,500.", CONFLICT]),
    (ALL, text, ["Hi. It is a bad idea. Bye.", "Hi. It is a very bad idea. Bye.", "Hi. Bye.", CONFLICT]),
    (ALL, text, ["We go to stroe.", "We go to the stroe.", "We go to the store.", CONFLICT]),
    (ALL, text, ["The a. The c.", "The a. A c.", "The a. The b. The c.", CONFLICT]),
    // Unfinished lines
    (ALL, text, ["Total: $", "Total: $12", "Total: $15", CONFLICT]),
    (NODES, page, ["Owner:", "Owner: Ada", "Owner: Max", CONFLICT]),
    (NODES, table, ["Ada|", "Ada|Rome.", "Ada|Oslo.", CONFLICT]),
    // Runs without spaces
    (ALL, text, ["预算为三十五万元。", "预算为三十八万元。", "预算为四十五万元。", CONFLICT]),
    (ALL, text, ["我们去北京，你们去上海。", "我们去南京，你们去上海。", "我们去北京，你们去广州。", "我们去南京，你们去广州。"]),
    (ALL, text, ["if a < b", "if a <= b", "if a > b", CONFLICT]),
    // Lines
    (ALL, text, ["a\nb\nc", "a\nb x\nc", "z\na\nb", "z\na\nb x"]),
    (ALL, text, ["Milk\nTea", "Milk\nEggs\nTea", "Milk\nEggs\nTea bags", "Milk\nEggs\nTea bags"]),
    (ALL, text, ["Milk\nTea", "Milk\nEggs\nTea", "Milk\nEggs\nHam\nTea", CONFLICT]),
    (ALL, text, ["a\nb\nc", "a\nb x\nc", "a\nc", CONFLICT]),
    (ALL, text, ["a\nstep\nb", "a\nstep one\nb", "a\nstep\nstep\nb", CONFLICT]),
    (ALL, text, ["1. Mix\n2. Bake", "1. Mix\n2. Bake well", "1. Mix\n2. Stir\n3. Bake", CONFLICT]),
    (NODES, code, ["a()\nb()\nc()", "a()\nx()\nb()\nc()", "a()\nb()\nc()\ny()", "a()\nx()\nb()\nc()\ny()"]),
    (ALL, text, ["\n}\nthey == date(x);\n}\nend", "\n}\n}\nthey == date(x);\n}\nend", "\n}\nthey = date(x);\n}\n}\nend", "\n}\n}\nthey = date(x);\n}\n}\nend"]),
    // Lines whose neighbours have gone elsewhere
    (ALL, text, ["Fruit\napple\nTools\nsaw", "Fruit\napple\npear\nTools\nsaw", "Tools\nsaw\nFruit\napple", CONFLICT]),
    (ALL, text, ["Fruit\napple\nTools\nsaw", "Tools\nsaw\nFruit\napple", "Fruit\napple\npear\nTools\nsaw", CONFLICT]),
    (ALL, text, ["Ada\nto do\nBen\nto do", "Ada\nto do soon\nBen\nto do", "Ben\nto do\nAda\nto do", CONFLICT]),
    (NODES, outline, ["Pack\nShop\nCook", "Pack\nShop\n Milk\nCook", "Pack\nCook", CONFLICT]),
    (NODES, outline, ["Pack\nShop\nCook", "Pack\nCook", "Pack\nShop\n Milk\nCook", CONFLICT]),
    (ALL, text, ["One a.\nTwo b.\nEnd", "One a.\nEnd", "One a. Two b.\nEnd", CONFLICT]),
    (ALL, text, ["One a.\nTwo b.\nEnd", "One a. Two b.\nEnd", "One a.\nEnd", CONFLICT]),
    // Blocks that a Doc changes in place, and Yjs by a copy
    (DOC, page, ["One.\nTwo.", "One.\nTwo more.", "One.\n- Two.", "One.\n- Two more."]),
    (YJS, page, ["One.\nTwo.", "One.\nTwo more.", "One.\n- Two.", CONFLICT]),
    (DOC, page, ["One a.\nTwo b.", "One a.\nTwo x b.", "One a. Two b.", "One a. Two x b."]),
    (DOC, page, ["One a. Two b.", "One a. Two x b.", "One a.\nTwo b.", "One a.\nTwo x b."]),
    (YJS, page, ["One a. Two b.", "One a. Two x b.", "One a.\nTwo b.", CONFLICT]),
    (DOC, styled, ["*Plan", "Plan", "# *Plan", "# Plan"]),
    (YJS, styled, ["*Plan", "Plan", "# *Plan", CONFLICT]),
    // Tables
    (NODES, table, ["Item|Price\nTent|120", "Item|Price\nTent|120\nLamp|30", "Item|Stock\nTent|4", CONFLICT]),
    (NODES, table, ["Item|Price\nTent|120", "Item|Price\nTent|120\nLamp|30", "Item|Cost\nTent|120", "Item|Cost\nTent|120\nLamp|30"]),
    (NODES, table, ["a|b|c\nAda||", "a|b|c\nAda|Rome|", "a|b|c\nAda||May", "a|b|c\nAda|Rome|May"]),
    (NODES, table, ["Item|Price\nTent|120", "Item|Price\nTent|99", "Item|Stock|Price\nTent|4|120", "Item|Stock|Price\nTent|4|99"]),
    (DOC, table, ["Item|Price\nTent|120", "Item|Price\nTent|120\nLamp|30", "Item|Stock|Price\nTent|4|120", "Item|Stock|Price\nTent|4|120\nLamp||30"]),
    (YJS, table, ["Item|Price\nTent|120", "Item|Price\nTent|120\nLamp|30", "Item|Stock|Price\nTent|4|120", CONFLICT]),
    (NODES, table, ["#|Name|Team\n1|Tom|Sales", "#|Name|Team\n1|Tom|Legal", "#|Name|Team\n1|Ian|Sales\n2|Tom|Sales", CONFLICT]),
    // Numbers, counters and sets
    (COUNTERS, data, [r#"{"votes":5}"#, r#"{"votes":6}"#, r#"{"votes":6}"#, r#"{"votes":7}"#]),
    (ALL, data, [r#"{"n":5}"#, r#"{"n":6}"#, r#"{"n":6}"#, r#"{"n":6}"#]),
    (ALL, data, [r#"{"a":1000,"b":500}"#, r#"{"a":900,"b":600}"#, r#"{"a":1100,"b":550}"#, CONFLICT]),
    (DOC, data, [r#"{"tags":["a"]}"#, r#"{"tags":["a","b","d"]}"#, r#"{"tags":["c","d","e"]}"#, r#"{"tags":["b","c","d","e"]}"#]),
    // Lists and records
    (ALL, data, [r#"{"l":[1,2,3]}"#, r#"{"l":[1,3]}"#, r#"{"l":[1,3,4]}"#, r#"{"l":[1,3,4]}"#]),
    (ALL, data, [r#"{"l":[1,2,3]}"#, r#"{"l":[1,7,3]}"#, r#"{"l":[1,9,3]}"#, CONFLICT]),
    (ALL, data, [r#"{"l":[1,2,3,4]}"#, r#"{"l":[2,3,4,1]}"#, r#"{"l":[2,3,1,4]}"#, CONFLICT]),
    (ALL, data, [r#"{"l":[1,2,3]}"#, r#"{"l":[2,3,1]}"#, r#"{"l":[2,3,1,5]}"#, r#"{"l":[2,3,1,5]}"#]),
    (ALL, data, [r#"{"l":[]}"#, r#"{"l":[{"id":1,"t":"a"}]}"#, r#"{"l":[{"id":1,"t":"b"}]}"#, CONFLICT]),
    (ALL, data, [r#"{"a":[{"id":1}],"b":[]}"#, r#"{"a":[{"id":1,"n":2}],"b":[]}"#, r#"{"a":[],"b":[{"id":1}]}"#, CONFLICT]),
    // These keys are those of ProseMirror, but the document knows better.
    (ALL, data, [r#"{"l":[{"type":"text","text":"hi"}]}"#, r#"{"l":[{"type":"text","text":"Yes"},{"type":"text","text":"hi"}]}"#,
        r#"{"l":[{"type":"text","text":"hi"},{"type":"text","text":"No"}]}"#,
        r#"{"l":[{"type":"text","text":"Yes"},{"type":"text","text":"hi"},{"type":"text","text":"No"}]}"#]),
];

/// These writes leave out their conflicts. Each also changes something else, which is made.
#[rustfmt::skip]
const PARTIAL_CASES: &[Case] = &[
    // A join, a split and a moved sentence
    (ALL, text, ["Fee is 10.\nPay soon.\n\nEnd", "Fee is 12.\nPay soon.\n\nEnd", "Fee is 15. Pay soon.\n\nThe End", "Fee is 12.\nPay soon.\n\nThe End"]),
    (ALL, text, ["Fee is 10. Pay soon.\n\nEnd", "Fee is 10. Pay now.\n\nEnd", "Fee is 10.\nDo pay soon.\n\nThe End", "Fee is 10. Pay now.\n\nThe End"]),
    (ALL, text, ["Hi all. Pay soon.\nMid\nBye now.\nEnd", "Hi all. Pay today.\nMid\nBye now.\nEnd", "Hi all.\nMid\nBye now. Pay soon.\nThe End",
        "Hi all. Pay today.\nMid\nBye now.\nThe End"]),
    // A record that goes into a deleted one
    (ALL, data, [r#"{"a":[{"id":"x"}],"b":{"l":[]}}"#, r#"{"a":[{"id":"x"}]}"#, r#"{"a":[],"b":{"l":[{"id":"x"}]},"n":1}"#, r#"{"a":[{"id":"x"}],"n":1}"#]),
];

#[test]
fn each_case_has_its_outcome() {
    check_cases(CASES, options);
}

#[test]
fn both_halves_of_a_change_are_left_out_together() {
    check_cases(PARTIAL_CASES, |kind| options(kind).skip_conflicts());
}

#[test]
fn two_decrements_to_zero_both_count_unless_they_are_resets() {
    let versions = [r#"{"votes":1}"#, r#"{"votes":0}"#, r#"{"votes":0}"#].map(data);
    let declared = options(Kind::DOC).declared();
    for (rules, votes) in [(declared.clone(), -1), (declared.resettable("/data/votes"), 0)] {
        let mut doc = AnyDoc::create(Kind::DOC, ReplicaId::from_u128(1)).unwrap();
        let [base, current, written] = versions.clone().map(JsonEdit::Put);
        write(&mut doc, 1, &base, &rules).unwrap();
        let mut fork = AnyDoc::create(Kind::DOC, ReplicaId::from_u128(2)).unwrap();
        fork.apply(&doc.delta_since(fork.version())).unwrap();
        write(&mut doc, 2, &current, &rules).unwrap();
        write_on(&mut doc, &mut fork, 3, &written, &rules, &mut |_| true).unwrap();
        assert_eq!(convert::to_json(doc.value()), json!({"data": {"votes": votes}}));
    }
}

fn check_cases(cases: &[Case], rules: fn(Kind) -> JsonOptions) {
    let mut failures = Vec::new();
    for (kinds, form, case @ [base, current, written, outcome]) in cases {
        for kind in *kinds {
            let expected = (*outcome != CONFLICT)
                .then(|| convert::to_json(create(*kind, 1, &form(outcome)).rich_value()));
            let versions = [base, current, written].map(|version| form(version));
            let actual = race_with(*kind, 1, versions.each_ref(), &rules(*kind));
            if actual != expected {
                failures.push(format!("{kind:?}: {case:?} gives {}", json!(actual)));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn two_people_may_append_whole_sentences_or_lines() {
    for kind in ALL {
        for (person, joint) in [(1, " "), (1, "\n"), (u128::MAX, " "), (u128::MAX, "\n")] {
            let [base, current, written] =
                [&["Hi."][..], &["Hi.", "Yes."], &["Hi.", "No."]].map(|it| text(&it.join(joint)));
            let merged = race(*kind, person, [&base, &current, &written]).unwrap();
            let lines = generated::lines_of(&merged).join(joint);
            assert!(
                [["Hi.", "Yes.", "No."].join(joint), ["Hi.", "No.", "Yes."].join(joint)].contains(&lines),
                "{lines:?}"
            );
        }
    }
}
