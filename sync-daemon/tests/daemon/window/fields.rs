//! Single cases of text fields. The module `law` generates the rest.

use std::collections::BTreeMap;

use super::*;

#[tokio::test]
async fn positions_count_in_the_unit_of_the_toolkit() {
    for (unit, end, inside) in [(Unit::Chars, 2, None), (Unit::Utf16, 3, Some(2)), (Unit::Utf8, 6, Some(1))] {
        let (_, board) = offline().await;
        let mut body = board.field("/body").unwrap().counting(unit);
        body.replace(0..0, "é👋").unwrap();
        assert_eq!(body.selection().head, end);
        for position in inside.into_iter().chain([end + 1, usize::MAX]) {
            let refused = body.replace(position..position, "x");
            assert!(matches!(refused, Err(HandleError::Position { len, .. }) if len == end), "{refused:?}");
        }
        assert!(body.replace(std::ops::Range { start: end, end: 0 }, "x").is_err());
        type_into_body(&board, "!");
        assert_eq!(body.take_changes().unwrap(), [TextChange { range: end..end, text: "!".into() }]);
    }
}

#[tokio::test]
async fn a_path_that_leads_to_no_text_says_why() {
    let (_, board) = offline().await;
    board.now().edit(|doc, now| doc.transact(now, |tx| tx.put("body", 7))).unwrap();
    let reasons = [
        ("/title", "does not declare"),
        ("body", "slash"),
        ("/todo/0/notes", "record"),
        ("/body", "not a string"),
    ];
    for (path, reason) in reasons {
        let error = board.field(path).unwrap_err().to_string();
        assert!(error.contains(path) && error.contains(reason), "{error}");
    }
    assert!(board.record_field("id", "a", "/notes").unwrap_err().to_string().contains("no record"));
    let twice =
        |tx: &mut crdt::doc::Tx<'_>| ["todo", "done"].map(|list| tx.list(list).push_map().put("id", "a"));
    board.now().edit(|doc, now| doc.transact(now, twice)).unwrap();
    assert!(board.record_field("id", "a", "/notes").unwrap_err().to_string().contains("several"));
}

#[tokio::test]
async fn the_caret_tells_which_of_equal_letters_was_typed() {
    let ((laptop, here), (phone, there)) = (offline().await, offline().await);
    type_into_body(&here, "aa");
    deliver(&laptop, &phone).await;
    there.field("/body").unwrap().replace(1..1, "|").unwrap();
    here.field("/body").unwrap().set_text("aaa", 1).unwrap();
    deliver(&phone, &laptop).await;
    assert_eq!(here.get().unwrap().body, "aa|a");
}

#[tokio::test]
async fn a_field_outlasts_the_trash_and_a_reused_name() {
    let (client, board) = offline().await;
    let set_cards = |cards: Vec<Card>| {
        board.stop_capturing().unwrap();
        board.now().update_from_at("/todo", &board.get().unwrap().todo, &cards).unwrap();
    };
    set_cards(vec![card("a", "tent")]);
    let (mut notes, mut body) = (board.field("/todo/0/notes").unwrap(), board.field("/body").unwrap());
    set_cards(vec![card("b", "other")]);
    assert!(matches!(notes.take_changes(), Err(HandleError::FieldGone)));
    assert!(matches!(notes.replace(0..0, "x"), Err(HandleError::FieldGone)));
    board.now().undo().unwrap();
    notes.replace(4..4, "s").unwrap();
    assert_eq!(board.get().unwrap().todo, [card("a", "tents")]);

    body.replace(0..0, "old").unwrap();
    client.delete(&note()).await.unwrap();
    assert!(body.replace(0..0, "x").is_err());
    client.reuse_name(&note()).await.unwrap();
    board.edit(|_, _| ()).await.unwrap();
    assert_eq!(body.take_changes().unwrap(), [TextChange { range: 0..3, text: String::new() }]);
    body.replace(0..0, "new").unwrap();
    assert_eq!(board.get().unwrap().body, "new");
}

#[tokio::test]
async fn an_optional_text_and_one_in_a_list_can_be_typed_into() {
    let client = Client::start(config(None, None)).await.unwrap();
    let shape = Shape::new().text("/a~1b").text("/lines/*");
    let options = OpenOptions::new(json!({"a/b": null, "lines": ["one", "two"]})).shape(shape);
    let page = client.open(&note(), options).await.unwrap();
    let (mut optional, mut second) = (page.field("/a~1b").unwrap(), page.field("/lines/1").unwrap());
    page.now().edit(|doc, now| doc.transact(now, |tx| tx.list("lines").move_to(1, 0))).unwrap();
    optional.replace(0..0, "set").unwrap();
    second.replace(0..3, "").unwrap();
    second.replace(0..0, "2").unwrap();
    assert_eq!(*page.get().unwrap(), json!({"a/b": "set", "lines": ["2", "one"]}));
}

#[tokio::test]
async fn a_text_that_others_have_emptied_stays_when_its_first_edit_is_undone() {
    let mut devices = Vec::new();
    for _ in 0..2 {
        let client = Client::start(config(None, None)).await.unwrap();
        let initial = Board { body: "Untitled".into(), ..Board::default() };
        devices.push((client.open(&note(), options_with(initial)).await.unwrap(), client));
    }
    let [(here, laptop), (there, phone)] = &devices[..] else { unreachable!() };
    type_into_body(here, "!");
    deliver(laptop, phone).await;
    there.field("/body").unwrap().replace(0..9, "").unwrap();
    deliver(phone, laptop).await;
    here.now().undo().unwrap();
    assert_eq!(here.get().unwrap().body, "");
}

/// After an undo, the next key landed before the text that had come back.
#[tokio::test]
async fn the_caret_is_after_what_undo_and_redo_restore() {
    let (_, board) = offline().await;
    let mut body = board.field("/body").unwrap();
    body.replace(0..0, "hello world").unwrap();
    board.stop_capturing().unwrap();
    body.replace(6..11, "").unwrap();
    for (is_undo, caret) in [(true, 11), (true, 0), (false, 11), (false, 6)] {
        assert!(if is_undo { board.now().undo() } else { board.redo().await }.unwrap());
        body.take_changes().unwrap();
        assert_eq!(body.selection().head, caret);
    }
    type_into_body(&board, "there");
    body.take_changes().unwrap();
    assert_eq!(body.selection().head, 6);
}

/// Deleting the shown text removed similar letters from a document that the user had never seen.
#[tokio::test]
async fn a_field_does_not_edit_the_next_document_of_a_name_before_it_shows_that() {
    let (client, board) = offline().await;
    let mut body = board.field("/body").unwrap();
    body.replace(0..0, "old words").unwrap();
    client.delete(&note()).await.unwrap();
    client.reuse_name(&note()).await.unwrap();
    board.update(|board| Ok(std::mem::replace(&mut board.body, "new words".into()))).await.unwrap();
    assert!(matches!(body.replace(0..9, ""), Err(HandleError::FieldGone)));
    body.take_changes().unwrap();
    body.replace(9..9, "!").unwrap();
    assert_eq!(board.get().unwrap().body, "new words!");
}

/// A field could not be opened in a struct that the record of an older release lacks, and showed no default.
#[tokio::test]
async fn the_first_key_in_an_absent_struct_writes_the_fields_that_it_needs() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Review {
        summary: String,
        stars: u8,
    }
    #[derive(Serialize, Deserialize)]
    struct Report {
        #[serde(default = "review")]
        review: Review,
        reply: Option<Review>,
    }
    fn review() -> Review {
        Review { summary: "Good".into(), stars: 3 }
    }
    let client = Client::start(config(None, None)).await.unwrap();
    let options = OpenOptions::new(BTreeMap::<String, Report>::new());
    let reports = client.open(&note(), options.shape(Shape::new().text("/*/*/summary"))).await.unwrap();
    reports.now().edit(|doc, now| doc.transact(now, |tx| tx.map("old").put("title", "Depot"))).unwrap();
    let version = || reports.now().read(|doc| doc.version().clone()).unwrap();

    let before = version();
    let mut summary = reports.field("/old/review/summary").unwrap();
    assert_eq!((summary.text(), version()), ("Good", before));
    summary.replace(4..4, "!").unwrap();
    assert_eq!(reports.get().unwrap()["old"].review, Review { summary: "Good!".into(), stars: 3 });
    assert_eq!(summary.take_changes().unwrap(), []);
    // An optional struct has no default to continue from.
    assert!(reports.field("/old/reply/summary").unwrap_err().to_string().contains("record"));
}
