//! Typed documents whose payloads have no header. Release 5da4fa16 wrote `typed-struct.bin`. It also wrote
//! `typed-struct-marked.bin`, by editing that document after a current build had marked it, until it wrote a snapshot.
//! Release 0.6.0 wrote the files in `released/typed-without-headers`.

use crdt::codec::{Decode, Reader};
use crdt::counter::{GCounter, PnCounter};
use crdt::dots::{Cx, DotStore};
use crdt::map::OrMap;
use crdt::one_of::{OneOf, Variants};
use crdt::oplog::{AwSetOp, PoLog};
use crdt::register::LwwRegister;
use crdt::typed::{DocType, TypeError, TypedDoc};
use crdt::{Crdt, Decode, Delta, Encode, Replicated, VersionVector};

use super::reloaded;
use crate::support::{id, pull, whole};

const RELEASED: &[u8] = include_bytes!("../../golden/typed-struct.bin");

#[derive(Crdt, Clone, PartialEq, Debug)]
struct Book<R: DotStore = Recipe, S: Variants = Status> {
    title: LwwRegister<String>,
    recipes: OrMap<String, R>,
    status: OneOf<S>,
}

impl<R: DotStore, S: Variants> Default for Book<R, S> {
    fn default() -> Self {
        Book { title: LwwRegister::default(), recipes: OrMap::default(), status: OneOf::default() }
    }
}

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
struct Recipe {
    stars: PnCounter,
}

#[derive(Crdt, Clone, PartialEq, Debug)]
enum Status {
    Draft,
    Printed { copies: PnCounter },
}

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
#[crdt(name = "Book")]
struct NewBook {
    title: LwwRegister<String>,
    recipes: OrMap<String, NewRecipe>,
    status: OneOf<Status>,
    readers: GCounter,
}

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
#[crdt(name = "Recipe")]
struct NewRecipe {
    stars: PnCounter,
    cooked: GCounter,
}

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
#[crdt(name = "Recipe")]
struct WrongRecipe {
    stars: GCounter,
}

/// The released document, which has a snapshot, an edit after it and a concurrent one.
fn released(author: usize) -> TypedDoc {
    opened(RELEASED, author)
}

fn opened(sample: &[u8], author: usize) -> TypedDoc {
    let mut doc = TypedDoc::new(id(author));
    doc.apply(&Delta::from_bytes(sample).unwrap()).unwrap();
    doc
}

fn assert_is_whole(doc: &TypedDoc) {
    let book = doc.view(NewBook::clone).unwrap();
    let stars: Vec<_> =
        book.recipes.iter().map(|(name, recipe)| (name.as_str(), recipe.stars.get())).collect();
    assert_eq!((book.title.get().unwrap().as_str(), stars), ("Dinner", vec![("soup", 5), ("stew", 3)]));
    assert!(matches!(book.status.get(), Some(Status::Printed { copies }) if copies.get() == 100));
}

#[test]
fn a_released_document_opens_with_more_fields() {
    #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    #[crdt(name = "Book")]
    struct OldBook {
        title: LwwRegister<String>,
        recipes: OrMap<String, Recipe>,
        status: OneOf<Status>,
    }
    let mut doc = released(2);
    assert_is_whole(&doc);
    assert_eq!(doc.skipped::<NewBook>(), Ok(Vec::new()));
    doc.update(0, |book: &mut NewBook, cx| {
        book.recipes.update("soup".into(), cx, |it, cx| it.cooked.add(2, cx))
    })
    .unwrap();
    doc.update(0, |book: &mut OldBook, cx| book.title.set("Dinner".into(), cx)).unwrap();
    let doc = reloaded(&doc, id(3));
    assert_is_whole(&doc);
    assert_eq!(doc.view(|book: &NewBook| book.recipes.get("soup").unwrap().cooked.get()), Ok(2));
    assert!(matches!(doc.view(|_: &Book<WrongRecipe>| ()), Err(TypeError::OtherType { .. })));
    assert!(refusal::<Book<Recipe, Inserted>>(&doc).contains("`Printed` as variant 2"));
}

#[test]
fn a_released_document_merges_with_one_that_a_new_app_created_offline() {
    let (mut old, mut new, mut wrong) = (released(2), TypedDoc::new(id(3)), TypedDoc::new(id(4)));
    new.update(0, |book: &mut NewBook, cx| book.readers.add(4, cx)).unwrap();
    wrong.update(0, |book: &mut Book<WrongRecipe>, cx| book.title.set("wrong".into(), cx)).unwrap();
    pull(&mut old, &wrong);
    assert_is_whole(&old);
    pull(&mut old, &new);
    pull(&mut new, &old);
    assert_is_whole(&new);
    assert_eq!(new.view(|book: &NewBook| book.readers.get()), Ok(4));
    assert_eq!((whole(&old), new.type_name()), (whole(&new), Some(&*<Book>::document_type())));
}

macro_rules! statuses {
    ($($name:ident $variants:tt)*) => {$(
        #[derive(Crdt, Clone, PartialEq, Debug)]
        #[crdt(name = "Status")]
        enum $name $variants
    )*};
}

statuses! {
    Inserted { Draft, Reprinted { copies: PnCounter }, Printed { copies: PnCounter } }
    Appended { Draft, Printed { copies: PnCounter }, Banned }
    Widened { Draft, Printed { copies: PnCounter, sold: GCounter } }
    Shifted { Draft, Review(LwwRegister<String>), Printed { copies: PnCounter } }
}

fn set_title<S: Variants>(book: &mut Book<Recipe, S>, cx: &mut Cx) {
    book.title.set("Dinner".into(), cx);
}

fn refusal<T: DocType>(doc: &TypedDoc) -> String {
    doc.view(|_: &T| ()).unwrap_err().to_string()
}

/// The payload of the one entry that `doc` has beyond `since`.
fn payload(doc: &TypedDoc, since: &VersionVector) -> Vec<u8> {
    let delta = doc.delta_since(since);
    let table = delta.table();
    let mut r = Reader::new(&delta.body, &table);
    r.u8().unwrap();
    if delta.spans[0].after == 0 {
        r.str().unwrap();
    }
    let _ = (r.u64(), r.u8(), r.u64(), VersionVector::decode(&mut r));
    r.bytes().unwrap().to_vec()
}

#[test]
fn an_unchanged_type_writes_headers_and_describes_itself_once() {
    let (mut doc, mut sizes) = (released(2), Vec::new());
    let long = "x".repeat(30_000);
    // The entry after the long one is a snapshot.
    for title in ["Lunch", "Dinner", &long, "Dinner"] {
        let before = doc.version().clone();
        doc.update(0, |book: &mut Book, cx| book.title.set(title.into(), cx)).unwrap();
        assert_eq!(payload(&doc, &before)[..2], [0, 1]);
        sizes.push(payload(&doc, &before).len());
    }
    assert!(sizes[0] > 500 && sizes[1] < 150, "{sizes:?}");
    assert!(whole(&doc).body.len() < long.len());
    assert_is_whole(&reloaded(&doc, id(3)));
}

#[test]
fn the_first_update_records_the_names_even_if_it_changes_nothing() {
    let mut doc = released(2);
    let versions = [(); 2].map(|()| {
        doc.update(0, |_: &mut Book, _| ()).unwrap();
        doc.version().clone()
    });
    assert_eq!(versions[0], versions[1]);
    assert_is_whole(&doc);
    assert!(refusal::<Book<Recipe, Inserted>>(&reloaded(&doc, id(3))).contains("`Printed` as variant 2"));
}

#[test]
fn the_names_survive_a_snapshot_by_the_release() {
    let doc = opened(include_bytes!("../../golden/typed-struct-marked.bin"), 3);
    assert_is_whole(&doc);
    assert!(refusal::<Book<Recipe, Inserted>>(&doc).contains("`Printed` as variant 2"));
}

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
struct Votes {
    up: GCounter,
    down: GCounter,
}

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
#[crdt(name = "Votes")]
struct Swapped {
    down: GCounter,
    up: GCounter,
}

#[test]
fn swapped_fields_are_refused_or_skipped() {
    let mut right = opened(include_bytes!("../../released/typed-without-headers/votes.bin"), 0);
    let wrong = opened(include_bytes!("../../released/typed-without-headers/swapped.bin"), 1);
    assert_eq!(right.type_name(), Some("Votes(GCounter, GCounter)"));
    assert!(refusal::<Swapped>(&right).contains("`up: GCounter` as field 1"));

    pull(&mut right, &wrong);
    assert_eq!(right.view(|votes: &Votes| (votes.up.get(), votes.down.get())), Ok((2, 0)));
    assert_eq!(right.view(|votes: &Swapped| (votes.up.get(), votes.down.get())), Ok((20, 0)));
    assert_eq!(right.skipped::<Votes>().unwrap().len(), 2);

    right.update(0, |votes: &mut Votes, cx| votes.down.add(1, cx)).unwrap();
    let right = reloaded(&right, id(2));
    assert_eq!(right.view(|votes: &Votes| (votes.up.get(), votes.down.get())), Ok((2, 1)));
}

#[test]
fn named_tuple_fields_cannot_swap() {
    #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    struct Pair(#[crdt(name = "up")] GCounter, #[crdt(name = "down")] GCounter);
    #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    #[crdt(name = "Pair")]
    struct Reversed(#[crdt(name = "down")] GCounter, #[crdt(name = "up")] GCounter);
    let mut doc = TypedDoc::new(id(0));
    doc.update(0, |pair: &mut Pair, cx| pair.0.add(1, cx)).unwrap();
    assert!(refusal::<Reversed>(&doc).contains("`up: GCounter` as field 1"));
}

#[test]
fn an_edit_that_does_not_fit_its_variant_is_an_error_until_the_type_is_described() {
    let mut doc = released(2);
    let edited = doc.update(0, set_title::<Shifted>);
    assert!(matches!(edited, Err(TypeError::Undecodable { .. })), "{edited:?}");
    assert!(matches!(doc.view(|_: &Book<Recipe, Widened>| ()), Err(TypeError::Undecodable { .. })));
}

#[test]
fn a_variant_gains_a_field_once_the_type_is_described() {
    let mut doc = released(2);
    doc.update(0, set_title::<Status>).unwrap();
    doc.update(0, |book: &mut Book<Recipe, Widened>, cx| Widened::printed(&mut book.status, cx).1.add(7, cx))
        .unwrap();
    let doc = reloaded(&doc, id(3));
    assert_is_whole(&doc);
    let book = doc.view(Book::<Recipe, Widened>::clone).unwrap();
    assert!(
        matches!(book.status.get(), Some(Widened::Printed { copies, sold }) if (copies.get(), sold.get()) == (100, 7))
    );
    assert!(matches!(&doc.skipped::<Book>().unwrap()[..], [entry] if entry.is_partial));
}

#[test]
fn an_app_that_skips_a_whole_edit_for_its_variant_writes_but_does_not_remove() {
    let mut doc = opened(include_bytes!("../../released/typed-without-headers/banned.bin"), 3);
    let removal = doc.update(0, |book: &mut Book, cx| book.recipes.remove("soup", cx));
    assert!(matches!(removal, Err(TypeError::Undecodable { .. })));
    doc.update(2_000_000_000_000 - 1_000, set_title::<Status>).unwrap();
    assert_eq!(
        doc.view(|book: &Book<Recipe, Appended>| book.title.get().cloned()),
        Ok(Some("Dinner".into()))
    );
}

#[test]
fn operations_record_their_names_too() {
    macro_rules! levels {
        ($($name:ident $variants:tt)*) => {$(
            #[derive(Encode, Decode, Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
            #[crdt(name = "Level")]
            enum $name $variants
        )*};
    }
    levels!(Old { Low, High } New { Low, High, Urgent } Wrong { Low, High, Medium, Urgent });
    let mut doc = opened(include_bytes!("../../released/typed-without-headers/levels.bin"), 1);
    assert!(refusal::<PoLog<AwSetOp<Wrong>>>(&doc).contains("`Urgent` as variant 3"));
    assert_eq!(doc.view(PoLog::<AwSetOp<Old>>::value), Ok([Old::High].into()));
    doc.update_ops(0, |ops| ops.apply(AwSetOp::<Old>::Clear)).unwrap();
    assert_eq!(doc.view(PoLog::<AwSetOp<New>>::value), Ok([].into()));
}
