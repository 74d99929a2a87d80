//! Snapshots that record their type, between releases of an app.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;

use crdt::codec::{Decode, DecodeError, Encode, Reader, from_bytes, seal, to_bytes};
use crdt::counter::{BoundedCounter, GCounter, OrCounter, PnCounter};
use crdt::dots::{Cx, DotStore};
use crdt::flag::DwFlag;
use crdt::log::Log;
use crdt::map::{LwwMap, OrMap};
use crdt::one_of::OneOf;
use crdt::oplog::{AwSetOp, LwwMapOp, PoLog};
use crdt::register::{LwwRegister, MvRegister};
use crdt::replica::Replica;
use crdt::set::{AwSet, RwSet};
use crdt::testkit::{Edited, Pick};
use crdt::traits::StateCrdt;
use crdt::tree::Tree;
use crdt::{Crdt, Decode, Encode};
use proptest::prelude::*;

use crate::support::id;

/// Declares the types of one release, with what it has added to each.
macro_rules! release {
    ($name:ident { $($book:tt)* } { $($page:tt)* } { $($cover:tt)* } { $($paper:tt)* } { $($mood:tt)* }) => {
        mod $name {
            use super::*;

            #[derive(Crdt, Clone, Default, PartialEq, Debug)]
            pub(super) struct Book {
                pub(super) pages: OrMap<String, Page>,
                pub(super) cover: OneOf<Cover>,
                pub(super) mood: LwwRegister<Mood>,
                $($book)*
            }

            #[derive(Crdt, Clone, Default, PartialEq, Debug)]
            pub(super) struct Page {
                pub(super) words: AwSet<u32>,
                $($page)*
            }

            #[derive(Crdt, Clone, PartialEq, Debug)]
            pub(super) enum Cover {
                Paper { folds: PnCounter, $($paper)* },
                $($cover)*
            }

            #[derive(Encode, Decode, Clone, PartialEq, Debug)]
            pub(super) enum Mood {
                Calm,
                $($mood)*
            }
        }
    };
}

release!(first {} {} {} {} {});
release!(second { pub(super) stars: PnCounter } { pub(super) notes: Log<u8> } { Cloth } { stains: GCounter } { Wild });

fn reload<A: DotStore + Encode, B: DotStore + Encode + Decode>(
    from: &Replica<A>,
) -> Result<Replica<B>, DecodeError> {
    Replica::load(&from.save_with_type(), from.author())
}

fn book(words: &[(u8, u32)]) -> Replica<first::Book> {
    let mut book: Replica<first::Book> = Replica::new(id(0));
    for (page, word) in words {
        book.update(1_000, |it, cx| {
            it.pages.update(format!("page {page}"), cx, |it, cx| it.words.insert(*word, cx))
        });
    }
    let mut other = book.fork(id(1));
    other.update(2_000, |it, cx| {
        first::Cover::paper(&mut it.cover, cx).add(2, cx);
        it.mood.set(first::Mood::Calm, cx);
        it.pages.remove("page 0", cx);
    });
    book.merge(&other);
    book
}

fn sample() -> Replica<first::Book> {
    book(&[(0, 1), (1, 21), (1, 300), (2, 7)])
}

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
struct Wrapped<T>(T);

/// A derived type around a value gives it frames.
fn round_trips<T: Edited>(edits: &[(bool, [u8; 5])]) {
    let mut both = [0, 1].map(|n| Replica::<T>::new(id(n)));
    let mut wrapped = [0, 1].map(|n| Replica::<Wrapped<T>>::new(id(n)));
    for (now, (at, bytes)) in (0..).zip(edits) {
        both[usize::from(*at)].update(now, |it, cx| it.edit(&mut Pick::new(bytes), cx));
        wrapped[usize::from(*at)].update(now, |it, cx| it.0.edit(&mut Pick::new(bytes), cx));
    }
    let ([mut plain, other], [mut wrapped, other_wrapped]) = (both, wrapped);
    plain.merge(&other);
    wrapped.merge(&other_wrapped);
    assert_eq!(reload(&plain), Ok(plain));
    assert_eq!(reload(&wrapped), Ok(wrapped));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn every_type_loads_as_it_was_saved(edits in prop::collection::vec(any::<(bool, [u8; 5])>(), 0..25)) {
        round_trips::<((PnCounter, GCounter), (OrCounter, BoundedCounter<-3>))>(&edits);
        round_trips::<((AwSet<u8>, RwSet<u8>), (LwwMap<u8, u8>, Log<u8>))>(&edits);
        round_trips::<OrMap<u8, (MvRegister<u8>, DwFlag)>>(&edits);
        round_trips::<Tree<LwwRegister<u8>>>(&edits);
    }

    #[test]
    fn a_later_release_loads_everything(words in prop::collection::vec((0..4u8, any::<u32>()), 0..20)) {
        let old = book(&words);
        let new: Replica<second::Book> = reload(&old).unwrap();
        prop_assert!(new.value().stars.is_bottom());
        let new_words = new.value().pages.iter().map(|(name, page)| (name, &page.words));
        prop_assert!(new_words.eq(old.value().pages.iter().map(|(name, page)| (name, &page.words))));
        // Nothing new is in use, so there is a way back.
        prop_assert_eq!(reload(&new), Ok(old));
    }

    /// The checksum is right, so the damage reaches the decoders.
    #[test]
    fn a_damaged_snapshot_is_refused_or_sound(at: prop::sample::Index, byte: u8) {
        let saved = sample().save_with_type();
        let mut content = saved[5..saved.len() - 4].to_vec();
        *at.get_mut(&mut content) = byte;
        if let Ok(loaded) = Replica::<second::Book>::load(&seal(b"CRDR", 3, &content), id(0)) {
            prop_assert_eq!(reload(&loaded), Ok(loaded));
        }
    }
}

#[test]
fn an_earlier_release_refuses_what_it_would_lose() {
    let uses: [fn(&mut second::Book, &mut Cx); 5] = [
        |it, cx| it.stars.add(1, cx),
        |it, cx| it.pages.update("page 1".into(), cx, |page, cx| page.notes.append(1, cx)),
        |it, cx| second::Cover::cloth(&mut it.cover, cx),
        |it, cx| second::Cover::paper(&mut it.cover, cx).1.add(1, cx),
        |it, cx| it.mood.set(second::Mood::Wild, cx),
    ];
    for edit in uses {
        let mut new: Replica<second::Book> = reload(&sample()).unwrap();
        new.update(3_000, edit);
        let error = reload::<_, first::Book>(&new).unwrap_err().to_string();
        assert!(error.contains("unknown"), "{error}");
        assert_eq!(reload(&new), Ok(new));
    }
}

#[test]
fn a_changed_type_is_an_error() {
    fn refuses<A: DotStore + Encode, B: DotStore + Encode + Decode>() {
        let error = reload::<A, B>(&Replica::new(id(0))).unwrap_err().to_string();
        assert!(error.contains("saved as another type"), "{error}");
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

    refuses::<LwwRegister<u32>, LwwRegister<i32>>();
    refuses::<Wrapped<AwSet<u32>>, Wrapped<AwSet<i32>>>();
    refuses::<OrMap<u8, PnCounter>, OrMap<u8, OrCounter>>();
    refuses::<AwSet<u8>, RwSet<u8>>();
    refuses::<Wrapped<PnCounter>, PnCounter>();
    refuses::<Votes, Swapped>();
}

#[test]
fn a_snapshot_without_its_type_can_be_given_one() {
    let old: Replica<first::Book> = Replica::load(&sample().save(), id(0)).unwrap();
    assert_eq!(reload::<_, second::Book>(&old).unwrap().value().pages.len(), 2);
}

#[test]
fn frozen_snapshots_are_still_written_and_read() {
    let frozen = include_bytes!("../golden/replica-3.bin");
    assert_eq!(sample().save_with_type(), frozen);
    assert_eq!(Replica::load(frozen, id(0)), Ok(sample()));
    assert!(Replica::<second::Book>::load(frozen, id(0)).is_ok());

    let frozen = include_bytes!("../golden/replica-3-no-frames.bin");
    let mut set: Replica<AwSet<u32>> = Replica::new(id(0));
    set.update(1_000, |set, cx| set.insert(21, cx));
    assert_eq!(set.save_with_type(), frozen);
    assert_eq!(Replica::load(frozen, id(0)), Ok(set));
}

#[test]
fn a_log_loads_after_a_variant_was_added_but_as_no_other_type() {
    type Moods<M> = PoLog<LwwMapOp<u32, M>>;
    let mut old: Moods<first::Mood> = PoLog::new(id(0), 0);
    old.apply(1_000, LwwMapOp::Put(1, first::Mood::Calm));
    old.compact(&old.version().clone());
    old.apply(2_000, LwwMapOp::Put(2, first::Mood::Calm));
    let frozen = include_bytes!("../golden/log-of-operations-2.bin");
    assert_eq!(old.save_with_type(), frozen);
    assert_eq!(PoLog::load_with_type(frozen, id(0), 0).as_ref(), Ok(&old));
    assert_eq!(PoLog::load_with_type(&old.save(), id(0), 0).as_ref(), Ok(&old));
    assert!(Moods::<first::Mood>::load(frozen, id(0), 0).unwrap_err().to_string().contains("load_with_type"));

    let mut new = Moods::<second::Mood>::load_with_type(frozen, id(1), 0).unwrap();
    assert_eq!([new.get(&1), new.get(&2)], [Some(second::Mood::Calm), Some(second::Mood::Calm)]);
    new.apply(3_000, LwwMapOp::Put(3, second::Mood::Wild));
    assert!(Moods::<first::Mood>::load_with_type(&new.save_with_type(), id(2), 0).is_err());

    let mut numbers = PoLog::new(id(0), 0);
    numbers.apply(1_000, AwSetOp::Insert(21_u32));
    assert!(PoLog::<AwSetOp<i32>>::load_with_type(&numbers.save_with_type(), id(0), 0).is_err());
}

#[test]
fn a_value_is_saved_only_if_it_is_shallow_enough_to_load() {
    #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    struct Folder {
        inner: OrMap<u8, Folder>,
        note: LwwRegister<Vec<Rc<u32>>>,
    }

    fn write(folder: &mut Folder, levels: usize, cx: &mut Cx) {
        match levels {
            1 => folder.note.set(vec![Rc::new(1)], cx),
            _ => folder.inner.update(0, cx, |inner, cx| write(inner, levels - 1, cx)),
        }
    }

    // The list and the pointer take two levels.
    for (levels, fits) in [(Reader::MAX_DEPTH - 2, true), (Reader::MAX_DEPTH - 1, false)] {
        let mut replica: Replica<Folder> = Replica::new(id(0));
        replica.update(0, |folder, cx| write(folder, levels, cx));
        assert_eq!(from_bytes::<Folder>(&to_bytes(replica.value())).is_ok(), fits);
        for save in [Replica::save, Replica::save_with_type] {
            let saved = catch_unwind(AssertUnwindSafe(|| save(&replica))).ok();
            let loads = saved.map(|saved| Replica::<Folder>::load(&saved, id(0)).is_ok());
            assert_eq!(loads, fits.then_some(true));
        }
    }
}

#[test]
fn a_log_is_saved_only_if_it_is_shallow_enough_to_load() {
    #[derive(Encode, Decode, Clone, PartialEq, Debug)]
    struct Nested(Vec<Nested>);
    for (depth, is_saved) in [(10, true), (300, false)] {
        let mut log = PoLog::new(id(0), 0);
        log.apply(
            0,
            LwwMapOp::Put(0_u8, (0..depth).fold(Nested(Vec::new()), |inner, _| Nested(vec![inner]))),
        );
        for save in [PoLog::save, PoLog::save_with_type] {
            let saved = catch_unwind(AssertUnwindSafe(|| save(&log))).ok();
            let loaded = saved.map(|bytes| PoLog::load_with_type(&bytes, id(0), 0).unwrap());
            assert_eq!(loaded.as_ref(), is_saved.then_some(&log));
        }
    }
}
