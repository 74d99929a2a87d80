//! Versions of a type that differ by added fields and variants share a document, and all others are refused.

use crdt::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crdt::counter::{BoundedCounter, GCounter, PnCounter};
use crdt::dots::{Cx, DotStore};
use crdt::log::Log;
use crdt::map::OrMap;
use crdt::one_of::OneOf;
use crdt::oplog::{AwSetOp, PoLog};
use crdt::register::LwwRegister;
use crdt::set::AwSet;
use crdt::typed::{DocType, TypeError, TypedDoc};
use crdt::{Crdt, Decode, Encode, Replicated};
use proptest::prelude::*;

mod removals;

use super::reloaded;
use crate::support::{id, pull, whole};

/// Declares one release of an app, with the fields and variants that it adds to the first.
macro_rules! release {
    ($name:ident { $($book:tt)* } { $($recipe:tt)* } { $($printed:tt)* } { $($status:tt)* } { $($tag:tt)* }) => {
        mod $name {
            use super::*;

            #[derive(Crdt, Clone, Default, PartialEq, Debug)]
            pub(super) struct Book {
                pub(super) cover: LwwRegister<String>,
                pub(super) recipes: OrMap<u8, Recipe>,
                pub(super) status: OneOf<Status>,
                pub(super) tags: AwSet<Tag>,
                pub(super) best: LwwRegister<(Tag, u64)>,
                pub(super) events: Log<Tag>,
                $($book)*
            }

            #[derive(Crdt, Clone, Default, PartialEq, Debug)]
            pub(super) struct Recipe {
                pub(super) stars: PnCounter,
                $($recipe)*
            }

            #[derive(Crdt, Clone, PartialEq, Debug)]
            pub(super) enum Status {
                Draft,
                Printed { copies: PnCounter, $($printed)* },
                $($status)*
            }

            #[derive(Encode, Decode, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
            pub(super) enum Tag {
                Quick,
                Cheap,
                $($tag)*
            }
        }
    };
}

release!(v1 {} {} {} {} {});
release!(v2 { pub(super) readers: GCounter } { pub(super) cooked: GCounter } { sold: GCounter } { Banned(GCounter) } { Spicy(u8) });

fn edit_old(doc: &mut TypedDoc, now: u64, edit: impl FnOnce(&mut v1::Book, &mut Cx)) {
    doc.update(now, edit).unwrap();
}

fn edit_new(doc: &mut TypedDoc, now: u64, edit: impl FnOnce(&mut v2::Book, &mut Cx)) {
    doc.update(now, edit).unwrap();
}

/// Makes enough edits with the old release for a snapshot to be due, and returns whether one was written.
fn fill_old(doc: &mut TypedDoc) -> bool {
    let before = doc.version().clone();
    (0..4).for_each(|_| edit_old(doc, 0, |book, cx| book.cover.set("x".repeat(30_000), cx)));
    doc.is_behind(&before)
}

fn fill_new(doc: &mut TypedDoc) -> bool {
    let before = doc.version().clone();
    (0..4).for_each(|_| edit_new(doc, 0, |book, cx| book.cover.set("y".repeat(30_000), cx)));
    doc.is_behind(&before)
}

fn skipped<T: DocType>(doc: &TypedDoc) -> Vec<bool> {
    doc.skipped::<T>().unwrap().iter().map(|skipped| skipped.is_partial).collect()
}

#[test]
fn old_and_new_apps_share_a_document_whoever_creates_it() {
    for (old_knows, new_knows) in [(false, true), (true, false), (false, false)] {
        let [mut old, mut new, mut relay] = [0, 1, 2].map(|n| TypedDoc::new(id(n)));
        let by_old = |doc: &mut TypedDoc| {
            edit_old(doc, 0, |book, cx| book.recipes.update(7, cx, |it, cx| it.stars.add(1, cx)))
        };
        if new_knows {
            by_old(&mut old);
            pull(&mut new, &old);
        }
        edit_new(&mut new, 0, |book, cx| {
            book.readers.add(3, cx);
            book.recipes.update(7, cx, |recipe, cx| {
                recipe.stars.add(10, cx);
                recipe.cooked.add(2, cx);
            });
        });
        if old_knows {
            pull(&mut old, &new);
        }
        if !new_knows {
            by_old(&mut old);
        }
        pull(&mut relay, &old);
        pull(&mut relay, &new);
        pull(&mut old, &relay);
        pull(&mut new, &relay);
        assert_eq!(relay.type_name(), Some("Book(..)"));
        assert_eq!(old.view(|book: &v1::Book| book.recipes.get(&7).unwrap().stars.get()), Ok(11));
        let book = new.view(v2::Book::clone).unwrap();
        let recipe = book.recipes.get(&7).unwrap();
        assert_eq!((book.readers.get(), recipe.stars.get(), recipe.cooked.get()), (3, 11, 2));
        assert_eq!((skipped::<v1::Book>(&old), skipped::<v2::Book>(&new)), (vec![true], vec![]));
    }
}

#[test]
fn an_old_app_writes_snapshots_only_while_it_has_skipped_nothing() {
    let [mut old, mut new] = [0, 1].map(|n| TypedDoc::new(id(n)));
    edit_new(&mut new, 0, |book, cx| book.tags.insert(v2::Tag::Cheap, cx));
    pull(&mut old, &new);
    // This edit refers to a description in an entry that the snapshot replaces.
    edit_new(&mut new, 0, |book, cx| book.readers.add(3, cx));
    assert!(fill_old(&mut old));
    pull(&mut old, &new);
    assert!(!fill_old(&mut old));
    edit_old(&mut old, 0, |book, cx| book.tags.clear(cx));

    let mut new = reloaded(&old, id(2));
    assert_eq!(new.view(|book: &v2::Book| (book.readers.get(), book.tags.len())), Ok((3, 0)));
    edit_new(&mut new, 0, |book, cx| book.readers.clear(cx));
    assert!(fill_new(&mut new));
    pull(&mut old, &new);
    assert!(skipped::<v1::Book>(&old).is_empty() && fill_old(&mut old));
}

#[test]
fn an_unknown_variant_costs_only_the_value_that_holds_it() {
    for in_snapshot in [false, true] {
        let [mut old, mut new] = [0, 1].map(|n| TypedDoc::new(id(n)));
        edit_new(&mut new, 0, |book, cx| v2::Status::printed(&mut book.status, cx).0.add(5, cx));
        edit_new(&mut new, 1, |book, cx| {
            v2::Status::banned(&mut book.status, cx).add(1, cx);
            book.best.set((v2::Tag::Spicy(1), 9), cx);
            for tag in [v2::Tag::Spicy(2), v2::Tag::Cheap] {
                book.tags.insert(tag, cx);
                book.events.append(tag, cx);
            }
        });
        assert!(!in_snapshot || fill_new(&mut new));
        pull(&mut old, &new);
        let book = old.view(v1::Book::clone).unwrap();
        assert_eq!((book.status.get(), book.status.choices().count(), book.best.get()), (None, 0, None));
        assert!(book.tags.iter().eq(&[v1::Tag::Cheap]) && book.events.iter().eq(&[v1::Tag::Cheap]));

        // The old app's writes win over what it could not read, although its clock is behind.
        edit_old(&mut old, 0, |book, cx| {
            v1::Status::printed(&mut book.status, cx).add(1, cx);
            book.best.set((v1::Tag::Quick, 4), cx);
        });
        pull(&mut new, &old);
        let book = new.view(v2::Book::clone).unwrap();
        assert!(matches!(book.status.get(), Some(v2::Status::Printed { copies, .. }) if copies.get() == 6));
        assert_eq!((book.best.get(), book.tags.len()), (Some(&(v2::Tag::Quick, 4)), 2));
    }
}

#[test]
fn an_unknown_operation_does_not_hold_up_later_ones() {
    type Old = PoLog<AwSetOp<(v1::Tag, String)>>;
    type New = PoLog<AwSetOp<(v2::Tag, String)>>;
    for padding in [0, 30_000] {
        let [mut old, mut new] = [0, 1].map(|n| TypedDoc::new(id(n)));
        for tag in [v2::Tag::Spicy(1), v2::Tag::Quick] {
            new.update_ops(0, |ops| ops.apply(AwSetOp::Insert((tag, "x".repeat(padding))))).unwrap();
        }
        assert_eq!(new.is_behind(old.version()), padding > 0);
        pull(&mut old, &new);
        for _ in 0..4 {
            old.update_ops(0, |ops| ops.apply(AwSetOp::Insert((v1::Tag::Cheap, "x".repeat(padding)))))
                .unwrap();
        }
        assert_eq!((old.view(|log: &Old| log.value().len()), skipped::<Old>(&old)), (Ok(2), vec![true]));
        assert_eq!(reloaded(&old, id(2)).view(|log: &New| log.value().len()), Ok(3));
    }
}

/// Why `New` cannot open a document that `Old` has written. `Old` must not open one of `New` either.
fn refusal<
    Old: DotStore + Encode + Decode + Send + 'static,
    New: DotStore + Encode + Decode + Send + 'static,
>() -> String {
    fn written<T: DotStore + Encode + Decode + Send + 'static>() -> TypedDoc {
        let mut doc = TypedDoc::new(id(0));
        doc.update(0, |_: &mut T, cx| cx.event()).unwrap();
        doc
    }
    assert!(matches!(written::<New>().view(|_: &Old| ()), Err(TypeError::OtherType { .. })));
    written::<Old>().update(0, |_: &mut New, cx| cx.event()).unwrap_err().to_string()
}

#[test]
fn any_other_change_is_refused_by_name() {
    macro_rules! refused {
        ($derive:tt $wrap:ident, $kind:tt $old:tt => $new:tt, $message:literal) => {{
            #[derive $derive]
            #[derive(Clone, PartialEq, Debug)]
            #[crdt(name = "T")]
            $kind Old $old
            #[derive $derive]
            #[derive(Clone, PartialEq, Debug)]
            #[crdt(name = "T")]
            $kind New $new
            let expected = concat!("the document has the type ", $message, "; it is unchanged");
            assert_eq!(refusal::<$wrap<Old>, $wrap<New>>(), expected);
        }};
    }
    type InMap<T> = OrMap<u8, T>;
    refused!((Crdt, Default) InMap, struct { a: PnCounter } => { a: GCounter },
        "T with `a: PnCounter` as field 1, not T with `a: GCounter` as field 1");
    refused!((Crdt, Default) InMap, struct { a: GCounter, b: GCounter } => { b: GCounter, a: GCounter },
        "T with `a: GCounter` as field 1, not T with `b: GCounter` as field 1");
    refused!((Crdt, Default) InMap, struct { a: GCounter, b: GCounter, c: GCounter } => { a: GCounter, c: GCounter },
        "T with `b: GCounter` as field 2, not T with `c: GCounter` as field 2");
    refused!((Crdt) OneOf, enum { Open, Closed } => { Open, Review, Closed },
        "T with `Closed` as variant 2, not T with `Review` as variant 2");
    refused!((Crdt) OneOf, enum { Open(GCounter) } => { Open(PnCounter) },
        "T::Open with `0: GCounter` as field 1, not T::Open with `0: PnCounter` as field 1");
    refused!((Encode, Decode) LwwRegister, enum { Low, High } => { Low, Medium, High },
        "T with `High` as variant 2, not T with `Medium` as variant 2");
    refused!((Encode, Decode) LwwRegister, struct { x: u64 } => { x: u64, y: Option<u64> },
        "T without a field 2, not T with `y: Option<u64>` as field 2");
}

#[test]
fn each_instance_of_a_generic_struct_is_checked() {
    #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    struct Page<T>(T, GCounter);
    #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    struct Site<T>(Page<GCounter>, Page<T>);
    assert!(refusal::<Site<GCounter>, Site<PnCounter>>().contains("not Page with `0: PnCounter` as field 1"));
}

#[test]
fn renamed_and_recursive_types_open_their_documents() {
    #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    struct Folder {
        folders: OrMap<u8, Folder>,
        size: GCounter,
    }
    #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    #[crdt(name = "Folder")]
    struct Directory {
        #[crdt(name = "folders")]
        children: OrMap<u8, Directory>,
        size: GCounter,
        visits: GCounter,
    }
    let mut doc = TypedDoc::new(id(0));
    doc.update(0, |top: &mut Folder, cx| top.folders.update(1, cx, |inner, cx| inner.size.add(4, cx)))
        .unwrap();
    let inner = doc.view(|top: &Directory| top.children.get(&1).unwrap().clone()).unwrap();
    assert_eq!((inner.size.get(), inner.visits.get()), (4, 0));
}

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
#[crdt(name = "Book")]
struct WrongBook(GCounter);

#[test]
fn a_wrong_build_that_writes_offline_locks_nobody_out() {
    let [mut old, mut wrong] = [0, 1].map(|n| TypedDoc::new(id(n)));
    edit_old(&mut old, 0, |book, cx| book.tags.insert(v1::Tag::Quick, cx));
    wrong.update(0, |book: &mut WrongBook, cx| book.0.add(8, cx)).unwrap();
    pull(&mut old, &wrong);
    assert!(!fill_old(&mut old));
    assert_eq!(
        (old.view(|book: &v2::Book| book.tags.len()), skipped::<v2::Book>(&old)),
        (Ok(1), vec![false])
    );
    assert_eq!(old.view(|book: &WrongBook| book.0.get()), Ok(8));
}

/// A value with a hand-written encoding, whose reader accepts numbers up to `MAX`.
#[derive(Clone, PartialEq, Debug)]
struct Level<const MAX: u64>(u64);

impl<const MAX: u64> Encode for Level<MAX> {
    fn encode(&self, w: &mut Writer) {
        w.u64(self.0);
    }
}

impl<const MAX: u64> Decode for Level<MAX> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Some(r.u64()?).filter(|n| *n <= MAX).map(Level).ok_or_else(|| r.invalid("too high"))
    }
}

#[test]
fn an_undecodable_entry_costs_that_entry_and_survives() {
    type Value<const MAX: u64> = (Log<(Level<MAX>, String)>, BoundedCounter);
    fn append<const MAX: u64>(doc: &mut TypedDoc, level: u64, padding: usize) -> Result<(), TypeError> {
        doc.update(0, |value: &mut Value<MAX>, cx| value.0.append((Level(level), "x".repeat(padding)), cx))
    }
    let [mut strict, mut lax] = [0, 1].map(|n| TypedDoc::new(id(n)));
    [1, 50, 2].into_iter().try_for_each(|level| append::<99>(&mut lax, level, 0)).unwrap();
    pull(&mut strict, &lax);
    let skipped = strict.skipped::<Value<9>>().unwrap();
    assert!(matches!(&skipped[..], [entry] if entry.author == id(1) && !entry.is_partial));
    assert!(skipped[0].error.to_string().contains("too high"));
    (0..3).for_each(|_| append::<9>(&mut strict, 3, 30_000).unwrap());
    assert_eq!(strict.view(|value: &Value<9>| value.0.len()), Ok(5));
    assert_eq!(reloaded(&strict, id(2)).view(|value: &Value<99>| value.0.len()), Ok(6));

    // The entry may have spent this site's rights, and its author would use its events again.
    strict.update(0, |value: &mut Value<9>, cx| value.1.add(1, cx)).unwrap();
    let sale = strict.update(0, |value: &mut Value<9>, cx| value.1.take(1, cx));
    assert!(matches!(sale, Err(TypeError::Undecodable { .. })));
    assert!(matches!(append::<9>(&mut lax, 1, 0), Err(TypeError::Undecodable { .. })));

    // A snapshot stands for all that it has replaced, so skipping it would show a wrong value.
    pull(&mut lax, &strict);
    append::<99>(&mut lax, 1, 0).unwrap();
    assert!(matches!(lax.view(|_: &Value<9>| ()), Err(TypeError::Undecodable { .. })));
}

#[test]
fn a_derived_encoding_still_fits_a_hand_written_decoder() {
    #[derive(Encode, Clone, PartialEq, Debug)]
    struct Range(u64, u64);
    impl Decode for Range {
        fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
            Ok(Range(r.u64()?, r.u64()?))
        }
    }
    let mut doc = TypedDoc::new(id(0));
    doc.update(0, |register: &mut LwwRegister<Range>, cx| register.set(Range(1, 2), cx)).unwrap();
    assert_eq!(
        reloaded(&doc, id(1)).view(|it: &LwwRegister<Range>| it.get().cloned()),
        Ok(Some(Range(1, 2)))
    );
}

#[test]
fn only_the_first_edit_of_a_release_carries_its_description() {
    let mut doc = TypedDoc::new(id(0));
    let sizes = [0, 1].map(|n| {
        let before = doc.version().clone();
        doc.set_author(id(n));
        edit_new(&mut doc, 0, |book, cx| book.readers.add(1, cx));
        doc.delta_since(&before).body.len()
    });
    assert!(sizes[0] > 300 && sizes[1] < 70, "{sizes:?}");
}

fn random_old_edit(book: &mut v1::Book, cx: &mut Cx, n: u8) {
    match n % 6 {
        0 => book.recipes.update(n % 4, cx, |recipe, cx| recipe.stars.add(1, cx)),
        1 => _ = book.recipes.remove(&(n % 4), cx),
        2 => book.tags.insert(v1::Tag::Quick, cx),
        3 => book.tags.clear(cx),
        _ => book.cover.set(n.to_string().repeat(4_000), cx),
    }
}

/// Returns how many things it has added that only the new release knows, and that no edit removes.
fn random_new_edit(book: &mut v2::Book, cx: &mut Cx, n: u8) -> u64 {
    match n % 12 {
        0 => book.recipes.update(n % 5, cx, |recipe, cx| recipe.cooked.add(1, cx)),
        1 => book.readers.add(1, cx),
        2 => book.events.append(v2::Tag::Spicy(n), cx),
        3..=5 => book.recipes.update(n % 5, cx, |recipe, cx| recipe.stars.add(1, cx)),
        6 => book.tags.insert(v2::Tag::Cheap, cx),
        _ => book.cover.set(n.to_string().repeat(4_000), cx),
    }
    u64::from(matches!(n % 12, 1 | 2))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn old_apps_see_what_they_know_and_lose_nothing_else(
        steps in prop::collection::vec((0..4_usize, prop::option::of(0..4_usize), any::<u8>()), 0..120),
    ) {
        let (mut docs, mut added) = ([0, 1, 2, 3].map(|n| TypedDoc::new(id(n))), 0);
        let everything = (0..8).map(|n| ((n + 1) % 4, Some(n % 4), 0));
        for (now, (at, from, n)) in (0..).zip(steps.into_iter().chain(everything)) {
            match from {
                Some(from) => {
                    let delta = docs[from].delta_since(docs[at].version());
                    docs[at].apply(&delta).unwrap();
                }
                None if at < 2 => edit_old(&mut docs[at], now, |book, cx| random_old_edit(book, cx, n)),
                None => added += docs[at].update(now, |book, cx| random_new_edit(book, cx, n)).unwrap(),
            }
        }
        let (old, new) = (docs[0].view(v1::Book::clone).unwrap(), docs[2].view(v2::Book::clone).unwrap());
        for other in [&docs[1], &reloaded(&docs[0], id(4))] {
            prop_assert!(other.view(|book: &v1::Book| *book == old).unwrap());
        }
        for other in [&docs[3], &docs[0]] {
            prop_assert!(other.view(|book: &v2::Book| *book == new).unwrap());
        }
        prop_assert_eq!(new.readers.get() + new.events.len() as u64, added);
        let stars = new.recipes.iter().map(|(key, recipe)| (key, &recipe.stars)).filter(|(_, stars)| !stars.is_bottom());
        prop_assert!(stars.eq(old.recipes.iter().map(|(key, recipe)| (key, &recipe.stars))));
        prop_assert!(old.cover == new.cover && old.tags.len() == new.tags.len());
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn damaged_payloads_are_skipped_or_refused(
        damage in prop::collection::vec((any::<prop::sample::Index>(), prop_oneof![0..6_u8, any::<u8>()]), 1..4),
    ) {
        let [mut writer, mut reader] = [0, 1].map(|n| TypedDoc::new(id(n)));
        for _ in 0..3 {
            edit_new(&mut writer, 0, |book, cx| {
                (0..7).for_each(|n| _ = random_new_edit(book, cx, n));
                v2::Status::banned(&mut book.status, cx).add(1, cx);
            });
        }
        let mut delta = whole(&writer);
        for (at, byte) in damage {
            *at.get_mut(&mut delta.body) = byte;
        }
        if reader.apply(&delta).is_ok() && reader.update(0, |book: &mut v1::Book, cx| book.tags.insert(v1::Tag::Quick, cx)).is_ok() {
            let has_edit = reloaded(&reader, id(2)).view(|book: &v1::Book| book.tags.contains(&v1::Tag::Quick));
            prop_assert_eq!(has_edit, Ok(true));
            let _ = reader.skipped::<v2::Book>();
        }
    }
}
