//! A removal covers all that its author had received, including what that release cannot read.

use crdt::map::LwwMap;
use crdt::oplog::{MapOp, MvWrite};
use crdt::register::{MaxRegister, MvRegister};
use crdt::tree::{Position, Tree};

use super::*;

macro_rules! shelf {
    ($name:ident $release:ident { $($item:tt)* }) => {
        mod $name {
            use super::*;
            use $release::{Recipe, Status, Tag};

            #[derive(Crdt, Clone, Default, PartialEq, Debug)]
            pub(super) struct Item {
                pub(super) recipes: OrMap<u8, Recipe>,
                pub(super) status: OneOf<Status>,
                pub(super) tags: AwSet<Tag>,
                pub(super) choice: MvRegister<Tag>,
                pub(super) top: MaxRegister<Tag>,
                pub(super) labels: LwwMap<u8, Tag>,
                pub(super) events: Log<Tag>,
                pub(super) folders: Tree<Recipe>,
                $($item)*
            }

            pub(super) type Shelf = OrMap<u8, Item>;
        }
    };
}

shelf!(old v1 {});
shelf!(new v2 { pub(super) stock: BoundedCounter, pub(super) copy: LwwRegister<GCounter> });

/// Writes one of ten things that the old release cannot read.
fn write_unknown(item: &mut new::Item, cx: &mut Cx, n: u8) {
    let tag = v2::Tag::Spicy(n);
    match n % 10 {
        0 => item.recipes.update(n % 3, cx, |recipe, cx| recipe.cooked.add(1, cx)),
        1 => v2::Status::banned(&mut item.status, cx).add(1, cx),
        2 => v2::Status::printed(&mut item.status, cx).1.add(1, cx),
        3 => item.tags.insert(tag, cx),
        4 => item.choice.set(tag, cx),
        5 => item.top.set(tag, cx),
        6 => item.labels.put(0, tag, cx),
        7 => item.events.append(tag, cx),
        8 => {
            let node = item.folders.create(None, Position::Last, cx);
            item.folders.update(node, cx, |recipe, cx| recipe.cooked.add(1, cx));
        }
        _ => {
            // The dots of a store inside a plain value are not those of the document.
            let mut copy = GCounter::default();
            copy.add(1, &mut Cx::new(id(9), 0, cx.stamp()));
            item.copy.set(copy, cx);
        }
    }
}

/// Lets the old release edit an item that is full of unknown content, and returns what the new one then sees.
fn after_old_edit(edit: impl Fn(&mut old::Item, &mut Cx)) -> new::Item {
    let [mut old, mut new] = [0, 1].map(|n| TypedDoc::new(id(n)));
    for n in 0..10 {
        new.update(5, |shelf: &mut new::Shelf, cx| {
            shelf.update(0, cx, |item, cx| write_unknown(item, cx, n))
        })
        .unwrap();
    }
    pull(&mut old, &new);
    old.update(0, |shelf: &mut old::Shelf, cx| shelf.update(0, cx, &edit)).unwrap();
    pull(&mut new, &old);
    new.view(|shelf: &new::Shelf| shelf.get(&0).unwrap().clone()).unwrap()
}

#[test]
fn a_removed_key_does_not_come_back() {
    for in_snapshot in [false, true] {
        let [mut old, mut new] = [0, 1].map(|n| TypedDoc::new(id(n)));
        edit_new(&mut new, 0, |book, cx| {
            book.recipes.update(1, cx, |recipe, cx| recipe.stars.add(1, cx));
            (1..4).for_each(|key| book.recipes.update(key, cx, |recipe, cx| recipe.cooked.add(2, cx)));
        });
        assert!(!in_snapshot || fill_new(&mut new));
        pull(&mut old, &new);
        edit_old(&mut old, 0, |book, cx| assert!(book.recipes.remove(&1, cx)));
        edit_old(&mut old, 0, |book, cx| {
            assert!(book.recipes.remove(&2, cx) && !book.recipes.remove(&2, cx))
        });
        pull(&mut new, &old);
        let left = new.view(|book: &v2::Book| {
            Vec::from_iter(book.recipes.iter().map(|(key, it)| (*key, it.cooked.get())))
        });
        assert_eq!(left, Ok(vec![(3, 2)]));
    }
}

#[test]
fn clearing_a_store_covers_its_unknown_content() {
    let item = after_old_edit(|item, cx| {
        item.recipes.clear(cx);
        item.status.clear(cx);
        item.tags.clear(cx);
        item.choice.clear(cx);
        item.top.clear(cx);
        item.labels.clear(cx);
        item.events.clear(cx);
        let nodes: Vec<_> = item.folders.walk().map(|(_, node)| node).collect();
        assert!(nodes.len() == 1 && item.folders.remove(nodes[0], cx));
        item.folders.purge(cx);
    });
    assert!(item.copy.get().is_some());
    assert_eq!(item, new::Item { copy: item.copy.clone(), ..new::Item::default() });
}

#[test]
fn a_write_replaces_an_unknown_value_unless_that_may_be_the_maximum() {
    let item = after_old_edit(|item, cx| {
        item.choice.set(v1::Tag::Quick, cx);
        item.top.set(v1::Tag::Quick, cx);
        item.labels.put(0, v1::Tag::Quick, cx);
    });
    assert!(item.choice.iter().eq(&[v2::Tag::Quick]));
    assert_eq!((item.top.get(), item.labels.get(&0)), (Some(&v2::Tag::Spicy(5)), Some(&v2::Tag::Quick)));
    assert_eq!((item.tags.len(), item.events.len(), item.recipes.len()), (1, 1, 1));
}

#[test]
fn a_key_with_an_unknown_value_can_be_removed() {
    assert!(after_old_edit(|item, cx| assert!(item.labels.remove(&0, cx))).labels.is_empty());
}

#[test]
fn an_unknown_bounded_counter_keeps_its_rights() {
    let mut doc = TypedDoc::new(id(0));
    doc.update(0, |shelf: &mut new::Shelf, cx| shelf.update(0, cx, |item, cx| item.stock.add(4, cx)))
        .unwrap();
    doc.update(0, |shelf: &mut old::Shelf, cx| shelf.clear(cx)).unwrap();
    assert_eq!(doc.view(|shelf: &new::Shelf| shelf.get(&0).unwrap().stock.get()), Ok(4));
}

#[test]
fn clearing_a_struct_with_unknown_fields_is_an_error() {
    let mut doc = TypedDoc::new(id(0));
    edit_new(&mut doc, 0, |book, cx| book.tags.insert(v2::Tag::Cheap, cx));
    edit_old(&mut doc, 0, DotStore::clear);
    edit_new(&mut doc, 0, |book, cx| book.readers.add(1, cx));
    let before = doc.version().clone();
    assert!(matches!(doc.update(0, v1::Book::clear), Err(TypeError::Undecodable { .. })));
    assert_eq!(*doc.version(), before);
}

#[test]
fn an_operation_overrides_unknown_ones() {
    type Op<Tag> = MapOp<u8, MvWrite<(Tag, String)>>;
    for padding in [0, 30_000] {
        let [mut old, mut new] = [0, 1].map(|n| TypedDoc::new(id(n)));
        for key in 0..3 {
            let value = MvWrite((v2::Tag::Spicy(key), "x".repeat(padding)));
            new.update_ops(0, |ops| ops.apply(Op::Update(key, value))).unwrap();
        }
        pull(&mut old, &new);
        old.update_ops(0, |ops| {
            ops.apply(Op::Remove(0));
            ops.apply(Op::Update(1, MvWrite((v1::Tag::Quick, String::new()))));
        })
        .unwrap();
        pull(&mut new, &old);
        let value = new.view(PoLog::<Op<v2::Tag>>::value).unwrap();
        let tags = value.iter().flat_map(|(key, values)| values.iter().map(|(tag, _)| (*key, *tag)));
        assert_eq!(Vec::from_iter(tags), [(1, v2::Tag::Quick), (2, v2::Tag::Spicy(2))]);
    }
}

/// Makes the same edit with either release.
macro_rules! known_edit {
    ($shelf:ident, $cx:ident, $release:ident, $n:ident) => {
        match ($n / 2 % 8, $n % 2) {
            (0 | 1, key) => _ = $shelf.remove(&key, $cx),
            (2, key) => $shelf.update(key, $cx, |item, cx| _ = item.recipes.remove(&($n % 3), cx)),
            (3, key) => $shelf.update(key, $cx, |item, cx| item.choice.set($release::Tag::Quick, cx)),
            (4, key) => $shelf.update(key, $cx, |item, cx| item.tags.clear(cx)),
            (5, key) => $shelf.update(key, $cx, |item, cx| item.status.clear(cx)),
            (6, key) => $shelf.update(key, $cx, |item, cx| item.labels.put(0, $release::Tag::Cheap, cx)),
            (_, key) => $shelf.update(key, $cx, |item, cx| item.events.clear(cx)),
        }
    };
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// In the first of two worlds, replica 0 runs the old release. In the second, it has been upgraded.
    #[test]
    fn an_old_app_removes_what_a_new_one_would(steps in prop::collection::vec((0..3_usize, 0..4_u8, any::<u8>()), 0..150)) {
        let values = [true, false].map(|has_old| {
            let mut docs = [0, 1, 2].map(|n| TypedDoc::new(id(n)));
            let everything = (0..6).map(|n| ((n + 1) % 3, 0, n as u8 % 3));
            for (now, (at, action, n)) in (0..).zip(steps.iter().copied().chain(everything)) {
                match (action, at) {
                    (0, _) => {
                        let delta = docs[usize::from(n % 3)].delta_since(docs[at].version());
                        docs[at].apply(&delta).unwrap();
                    }
                    (_, 0) if has_old => docs[0].update(now, |shelf: &mut old::Shelf, cx| known_edit!(shelf, cx, v1, n)).unwrap(),
                    (_, 0) => docs[0].update(now, |shelf: &mut new::Shelf, cx| known_edit!(shelf, cx, v2, n)).unwrap(),
                    _ => docs[at].update(now, |shelf: &mut new::Shelf, cx| shelf.update(n % 2, cx, |item, cx| write_unknown(item, cx, n / 2))).unwrap(),
                }
            }
            // A removal may take another number of events, so the dots of replica 0 are not compared.
            docs[1].view(|shelf: &new::Shelf| {
                let mut dots = Vec::new();
                shelf.for_each_dot(&mut |dot| dots.extend((dot.replica != id(0)).then_some(dot)));
                (Vec::from_iter(shelf.iter().map(|(key, _)| *key)), dots)
            })
        });
        prop_assert_eq!(&values[0], &values[1]);
    }
}
