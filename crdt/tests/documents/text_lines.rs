//! Setting a text inserts and deletes whole lines, also where neighbouring lines start or end alike.

use crdt::doc::diff_text;
use crdt::{Doc, ReplicaId};

fn assert_merges(start: &str, [ours, theirs]: [&str; 2], expected: &str) {
    for line_break in ["\n", "\r\n"] {
        let text = |text: &str| text.replace('\n', line_break);
        let mut a = Doc::new(ReplicaId::from_u128(1));
        a.transact(0, |tx| tx.text("t").set(&text(start)));
        let mut b = a.fork(ReplicaId::from_u128(2));
        a.transact(1, |tx| tx.text("t").set(&text(ours)));
        b.transact(1, |tx| tx.text("t").set(&text(theirs)));
        a.merge(&b).unwrap();
        assert_eq!(a.text("t").unwrap().to_string(), text(expected));
    }
}

#[test]
fn two_deleted_lines_leave_the_third_whole() {
    let lines = ["- buy milk\n", "- buy eggs\n", "- call Ada\n"];
    let all = lines.concat();
    for [ours, theirs, left] in [[0, 1, 2], [0, 2, 1], [1, 2, 0]] {
        assert_merges(&all, [&all.replace(lines[ours], ""), &all.replace(lines[theirs], "")], lines[left]);
    }
}

#[test]
fn the_last_line_needs_no_line_break() {
    assert_merges("- ab\n- ac\n- d", ["- ac\n- d", "- ab\n- d"], "- d");
    assert_merges("- ab\n- ac\n- d", ["- ac\n- d", "- ab\n- ac"], "- ac");
}

#[test]
fn an_inserted_line_stays_whole_when_the_next_is_deleted() {
    assert_merges("- buy eggs\nend", ["- buy milk\n- buy eggs\nend", "end"], "- buy milk\nend");
}

#[test]
fn a_line_is_deleted_whole_after_another_edit() {
    let edits = diff_text("1\noatmilk\nsoymilk\n", "2\noatmilk\n");
    assert_eq!(edits, [(0..1, "2".to_owned()), (10..18, String::new())]);
}
