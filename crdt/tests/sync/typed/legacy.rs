//! Typed documents whose payloads have no header. Release 5da4fa16 wrote `typed-struct.bin`.

use crdt::counter::{GCounter, PnCounter};
use crdt::map::OrMap;
use crdt::one_of::OneOf;
use crdt::register::LwwRegister;
use crdt::typed::{DocType, TypeError, TypedDoc};
use crdt::{Crdt, Delta, Replicated};

use super::reloaded;
use crate::support::{id, pull, whole};

const RELEASED: &[u8] = include_bytes!("../../golden/typed-struct.bin");

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
struct Book<R: crdt::dots::DotStore = Recipe> {
    title: LwwRegister<String>,
    recipes: OrMap<String, R>,
    status: OneOf<Status>,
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
    let mut doc = TypedDoc::new(id(author));
    doc.apply(&Delta::from_bytes(RELEASED).unwrap()).unwrap();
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
    let mut doc = released(2);
    assert_is_whole(&doc);
    assert_eq!(doc.skipped::<NewBook>(), Ok(Vec::new()));
    doc.update(0, |book: &mut NewBook, cx| {
        book.recipes.update("soup".into(), cx, |it, cx| it.cooked.add(2, cx))
    })
    .unwrap();
    doc.update(0, |book: &mut Book, cx| book.title.set("Dinner".into(), cx)).unwrap();
    let doc = reloaded(&doc, id(3));
    assert_is_whole(&doc);
    assert_eq!(doc.view(|book: &NewBook| book.recipes.get("soup").unwrap().cooked.get()), Ok(2));
    assert!(matches!(doc.view(|_: &Book<WrongRecipe>| ()), Err(TypeError::OtherType { .. })));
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

#[test]
fn an_unchanged_type_writes_what_the_release_wrote() {
    #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    #[crdt(name = "Recipe", legacy_format)]
    struct Marked {
        stars: PnCounter,
    }
    let ([mut a, mut b], now) = ([0, 1].map(|n| TypedDoc::new(id(n))), 1_790_000_000_000);
    for (doc, name, stars) in [(&mut a, "soup", 5), (&mut b, "stew", 3)] {
        doc.update(now, |book: &mut Book<Marked>, cx| {
            book.recipes.update(name.into(), cx, |it, cx| it.stars.add(stars, cx))
        })
        .unwrap();
    }
    // The type of these edits is not marked, but it finds a document without headers.
    for title in ["x".repeat(30_000), "Dinner".into()] {
        a.update(now, |book: &mut Book, cx| book.title.set(title, cx)).unwrap();
    }
    a.update(now, |book: &mut Book, cx| Status::printed(&mut book.status, cx).add(100, cx)).unwrap();
    pull(&mut a, &b);
    assert_eq!(whole(&a).to_bytes(), RELEASED);
}
