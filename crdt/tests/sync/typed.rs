//! Typed documents behave like the `Replica` or `PoLog` that they hold, whatever their snapshots replace.

mod evolution;
mod legacy;

use std::panic::{AssertUnwindSafe, catch_unwind};

use crdt::counter::{BoundedCounter, GCounter, PnCounter};
use crdt::dots::Cx;
use crdt::flag::DwFlag;
use crdt::map::{LwwMap, OrMap};
use crdt::one_of::OneOf;
use crdt::oplog::{Add, LwwMapOp, MapOp, PoLog, RwSetOp};
use crdt::register::{LwwRegister, MvRegister};
use crdt::replica::Replica;
use crdt::set::{AwSet, RwSet};
use crdt::traits::OpCrdt;
use crdt::tree::{Position, Tree};
use crdt::typed::{DocType, TypeError, TypedDoc};
use crdt::{ApplyError, Crdt, Decode, Delta, Dot, Encode, ReplicaId, Replicated};
use proptest::prelude::*;

use crate::support::{id, pull, whole};

fn reloaded(doc: &TypedDoc, author: ReplicaId) -> TypedDoc {
    let mut copy = TypedDoc::new(author);
    copy.apply(&Delta::from_bytes(&whole(doc).to_bytes()).unwrap()).unwrap();
    assert_eq!(copy.version(), doc.version());
    copy
}

fn add(doc: &mut TypedDoc, now: u64, n: i64) {
    doc.update(now, |counter: &mut PnCounter, cx| counter.add(n, cx)).unwrap();
}

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
struct Board {
    /// Large values, so that a few edits make a snapshot due.
    banner: MvRegister<String>,
    votes: OrMap<u8, PnCounter>,
    tags: AwSet<u8>,
    admins: RwSet<u8>,
    open: DwFlag,
    names: LwwMap<u8, u8>,
    folders: Tree<GCounter>,
    body: OneOf<Body>,
}

#[derive(Crdt, Clone, PartialEq, Debug)]
enum Body {
    Poll(PnCounter),
    Line,
}

fn edit_board(board: &mut Board, cx: &mut Cx, n: u8) {
    let key = n / 16 % 3;
    let nodes: Vec<_> = board.folders.walk().map(|(_, node)| node).collect();
    match n % 16 {
        0 => board.votes.update(key, cx, |votes, cx| votes.add(n.into(), cx)),
        1 => _ = board.votes.remove(&key, cx),
        2 => board.tags.insert(key, cx),
        3 => _ = board.tags.remove(&key, cx),
        4 => board.admins.insert(key, cx),
        5 => _ = board.admins.remove(&key, cx),
        6 if key == 0 => board.open.disable(cx),
        6 => board.open.enable(cx),
        7 => board.names.put(key, n, cx),
        8 => _ = board.names.remove(&key, cx),
        9 => _ = board.folders.create(nodes.get(usize::from(key)).copied(), Position::First, cx),
        10 if nodes.len() > 1 => {
            let parent = nodes.get(usize::from(key)).copied();
            board.folders.move_to(nodes[nodes.len() - 1], parent, Position::Last, cx);
        }
        11 if key == 0 => Body::line(&mut board.body, cx),
        11 => Body::poll(&mut board.body, cx).add(1, cx),
        _ => board.banner.set(n.to_string().repeat(4_000), cx),
    }
}

#[derive(Clone, Debug)]
enum Step {
    Edit(usize, u8),
    /// Sends everything, all but one author, or a step of a few events.
    Send {
        from: usize,
        to: usize,
        how: u8,
    },
    Reload(usize),
}

fn schedule() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        5 => (0..3_usize, any::<u8>()).prop_map(|(at, n)| Step::Edit(at, n)),
        4 => (0..4_usize, 0..4_usize, 0..8_u8).prop_map(|(from, to, how)| Step::Send { from, to, how }),
        1 => (0..4_usize).prop_map(Step::Reload),
    ];
    proptest::collection::vec(step, 0..120)
}

/// Runs a schedule on typed documents and on models, which get every edit separately and no snapshots.
fn run<M, Op>(
    schedule: &[Step],
    mut models: [M; 4],
    edit: impl Fn(&mut TypedDoc, &mut M, u64, u8) -> Op,
    deliver: impl Fn(&mut M, &Op),
    compare: impl Fn(&TypedDoc, &M),
) {
    let mut docs = [0, 1, 2, 3].map(|n| TypedDoc::new(id(n)));
    let mut history: Vec<(Dot, Op)> = Vec::new();
    let everything = (0..16).map(|n| Step::Send { from: n % 4, to: (n + 1) % 4, how: 7 });
    for (now, step) in (1..).zip(schedule.iter().cloned().chain(everything)) {
        match step {
            Step::Edit(at, n) => {
                let next = Dot::new(id(at), docs[at].version().get(id(at)) + 1);
                let op = edit(&mut docs[at], &mut models[at], now, n);
                history.extend(docs[at].version().contains(next).then_some((next, op)));
            }
            Step::Send { from, to, how } => {
                let (since, all) = (docs[to].version().clone(), docs[from].version());
                let until = match how {
                    0..3 => all.iter().filter(|(author, _)| *author != id(how.into())).collect(),
                    3 | 4 => docs[from].step(&since, u64::from(how - 2)),
                    _ => all.clone(),
                };
                let delta = Delta::from_bytes(&docs[from].delta_between(&since, &until).to_bytes()).unwrap();
                match docs[to].apply(&delta) {
                    Ok(_) => assert!(docs[to].version().covers(&until)),
                    Err(error) => {
                        assert!(how < 3 && error == ApplyError::Missing && *docs[to].version() == since)
                    }
                }
                for (_, op) in history
                    .iter()
                    .filter(|(dot, _)| docs[to].version().contains(*dot) && !since.contains(*dot))
                {
                    deliver(&mut models[to], op);
                }
                // Some views fall behind, so that snapshots replace entries that they have not decoded.
                if now % 3 == 0 {
                    compare(&docs[to], &models[to]);
                }
            }
            Step::Reload(at) => docs[at] = reloaded(&docs[at], id(at)),
        }
    }
    for (doc, model) in docs.iter().zip(&models) {
        compare(doc, model);
        assert_eq!(whole(doc), whole(&docs[0]), "equal versions must have equal bytes");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_typed_document_equals_a_replica(schedule in schedule()) {
        run(
            &schedule,
            [0, 1, 2, 3].map(|n| Replica::<Board>::new(id(n))),
            |doc, model, now, n| {
                doc.update(now, |board, cx| edit_board(board, cx, n)).unwrap();
                model.edit(now, |board, cx| edit_board(board, cx, n))
            },
            |model, change| model.apply(change),
            |doc, model| doc.view(|board: &Board| assert!(board == model.value())).unwrap(),
        );
    }

    #[test]
    fn a_typed_document_equals_a_log_of_operations(schedule in schedule()) {
        type Op = MapOp<u8, RwSetOp<String>>;
        let op = |n: u8| match (n % 5, n / 5 % 2, (n / 10 % 2).to_string().repeat(6_000)) {
            (0, key, _) => Op::Remove(key),
            (1 | 2, key, member) => Op::Update(key, RwSetOp::Remove(member)),
            (_, key, member) => Op::Update(key, RwSetOp::Insert(member)),
        };
        run(
            &schedule,
            [0, 1, 2, 3].map(|n| PoLog::<Op>::new(id(n), 0)),
            |doc, model, now, n| {
                doc.update_ops(now, |ops| ops.apply(op(n))).unwrap();
                model.apply(now, op(n))
            },
            |model, op| model.effect(op).unwrap(),
            |doc, model| doc.view(|log: &PoLog<Op>| assert!(log == model || log.value() == model.value() && log.len() == model.len())).unwrap(),
        );
    }

    #[test]
    fn a_damaged_delta_is_refused_or_leaves_a_log_that_can_be_passed_on(
        damage in proptest::collection::vec((any::<proptest::sample::Index>(), 0..6_u8), 1..4),
        has_first: bool,
    ) {
        let [mut a, mut b, mut receiver] = [0, 1, 2].map(|n| TypedDoc::new(id(n)));
        let pad = |doc: &mut TypedDoc, n| doc.update(0, |r: &mut LwwRegister<String>, cx| r.set("x".repeat(n), cx));
        for n in [30_000, 1] {
            pad(&mut a, n).unwrap();
        }
        pull(&mut b, &a);
        if has_first {
            pull(&mut receiver, &a);
        }
        for n in [30_000, 2] {
            pad(&mut b, n).unwrap();
        }
        pad(&mut a, 3).unwrap();
        pull(&mut b, &a);
        let mut delta = b.delta_since(receiver.version());
        for (at, byte) in damage {
            *at.get_mut(&mut delta.body) = byte;
        }
        let before = whole(&receiver);
        if receiver.apply(&delta).is_ok() {
            let _ = reloaded(&receiver, id(3)).view(|_: &LwwRegister<String>| ());
        } else {
            prop_assert_eq!(whole(&receiver), before);
        }
    }
}

#[test]
fn snapshots_keep_the_log_near_the_size_of_the_value() {
    let [mut a, mut b, mut relay] = [0, 1, 2].map(|n| TypedDoc::new(id(n)));
    let (mut largest, mut sent) = (0, 0);
    for n in 0..3_000_u64 {
        for doc in [&mut a, &mut b] {
            let replace = |set: &mut AwSet<u64>, cx: &mut Cx| {
                set.insert(n + 10, cx);
                set.remove(&n, cx);
            };
            doc.update(n, replace).unwrap();
            let delta = doc.delta_since(relay.version());
            sent += delta.body.len();
            relay.apply(&delta).unwrap();
        }
        pull(&mut a, &relay);
        pull(&mut b, &relay);
        largest = largest.max(if n % 20 == 0 { whole(&relay).body.len() } else { 0 });
    }
    assert!(largest < 20_000 && sent > 20 * largest, "the log has up to {largest} of {sent} bytes");
    assert_eq!(reloaded(&relay, id(3)).view(AwSet::<u64>::len), Ok(10));
}

#[test]
fn an_edit_made_offline_survives_the_snapshots_of_others() {
    let [mut online, mut offline] = [0, 1].map(|n| TypedDoc::new(id(n)));
    add(&mut online, 0, 1);
    pull(&mut offline, &online);
    add(&mut offline, 0, 1_000_000);
    for now in 0..1_000 {
        add(&mut online, now, 1);
    }
    assert!(online.is_behind(offline.version()));
    pull(&mut offline, &online);
    pull(&mut online, &offline);
    assert_eq!([&online, &offline].map(|doc| doc.view(PnCounter::get)), [Ok(1_001_001), Ok(1_001_001)]);
}

#[test]
fn a_delta_names_the_edits_of_others_that_it_follows() {
    let [mut a, mut b, late] = [0, 1, 2].map(|n| TypedDoc::new(id(n)));
    add(&mut a, 0, 1);
    pull(&mut b, &a);
    add(&mut b, 0, 1);
    assert_eq!(&late.dependencies(&b.delta_since(a.version())), a.version());
    assert!(late.dependencies(&whole(&b)).is_empty());
}

#[test]
fn another_type_is_an_error_that_changes_nothing() {
    let [mut a, mut b] = [0, 1].map(|n| TypedDoc::new(id(n)));
    add(&mut a, 0, 5);
    let before = whole(&a);
    let error = a.update(0, |n: &mut GCounter, cx| n.add(1, cx)).unwrap_err();
    assert_eq!(error.to_string(), "the document has the type PnCounter, not GCounter; it is unchanged");
    assert!(a.update_ops(0, |ops| ops.apply(Add(1))).is_err());
    b.update(0, |n: &mut GCounter, cx| n.add(1, cx)).unwrap();
    let error = a.apply(&whole(&b)).unwrap_err();
    assert!(error.to_string().contains("PnCounter here, but GCounter at the sender"), "{error}");
    assert_eq!(whole(&a), before);
}

/// These names are stored in documents, so they must never change.
#[test]
fn type_names_are_frozen() {
    #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    #[crdt(display, name = "Old")]
    struct Renamed(BoundedCounter<-5>);
    #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    struct Folder(OrMap<String, Folder>, LwwRegister<Point>);
    #[derive(Encode, Decode, Clone, PartialEq, Debug)]
    struct Point(i64, u32);
    type Plain = (Option<Vec<u8>>, (((), bool), (ReplicaId, (Dot, (crdt::Hlc, crdt::doc::Scalar)))));

    assert_eq!(
        Board::document_type(),
        "Board(MvRegister<String>, OrMap<u8, PnCounter>, AwSet<u8>, RwSet<u8>, DwFlag, LwwMap<u8, u8>, \
         Tree<GCounter>, OneOf<Body>)"
    );
    assert_eq!(Renamed::document_type(), "Old(BoundedCounter<-5>)");
    assert_eq!(Folder::document_type(), "Folder(OrMap<String, Folder>, LwwRegister<Point(i64, u32)>)");
    assert_eq!(
        crdt::log::Log::<Plain>::document_type(),
        "Log<(Option<Vec<u8>>, (((), bool), (ReplicaId, (Dot, (Hlc, Scalar)))))>"
    );
    assert_eq!(
        PoLog::<MapOp<u64, LwwMapOp<u8, i64>>>::document_type(),
        "PoLog<MapOp<u64, LwwMapOp<u8, i64>>>"
    );
}

#[test]
fn an_edit_that_returns_an_error_writes_nothing() {
    let [mut state, mut ops] = [0, 1].map(|n| TypedDoc::new(id(n)));
    for (amount, expected, total, entries) in
        [(-1, Err(-1), 0, 0), (5, Ok(5), 5, 1), (-7, Err(-2), 5, 1), (-2, Ok(3), 3, 2)]
    {
        let check = |balance: i64| if balance < 0 { Err(balance) } else { Ok(balance) };
        let by_state = state.try_update(0, |balance: &mut PnCounter, cx| {
            balance.add(amount, cx);
            check(balance.get())
        });
        let by_ops = ops.try_update_ops(0, |balance| {
            balance.apply(Add(amount));
            check(balance.value())
        });
        assert_eq!((by_state, by_ops), (Ok(expected), Ok(expected)));
        assert_eq!((state.view(PnCounter::get), ops.view(PoLog::<Add>::value)), (Ok(total), Ok(total)));
        assert_eq!([&state, &ops].map(|doc| doc.version().total()), [entries; 2]);
    }
}

#[test]
fn an_edit_that_panics_or_cannot_be_decoded_leaves_nothing() {
    #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    struct Nest(PnCounter, OrMap<u8, Nest>);
    fn add_at(nest: &mut Nest, depth: usize, cx: &mut Cx) {
        match depth {
            0 => nest.0.add(1, cx),
            _ => nest.1.update(0, cx, |inner, cx| add_at(inner, depth - 1, cx)),
        }
    }
    let mut doc = TypedDoc::new(id(0));
    doc.update(0, |nest, cx| add_at(nest, 0, cx)).unwrap();
    let before = doc.view(Nest::clone).unwrap();
    assert!(matches!(doc.update(0, |nest, cx| add_at(nest, 70, cx)), Err(TypeError::Unencodable(_))));
    let fails = |nest: &mut Nest, cx: &mut Cx| {
        add_at(nest, 1, cx);
        panic!("halfway");
    };
    assert!(catch_unwind(AssertUnwindSafe(|| doc.update(0, fails))).is_err());
    assert_eq!((doc.view(Nest::clone).unwrap(), doc.version().total()), (before, 1));
}

#[test]
fn edits_from_the_future_are_held_back_with_those_that_depend_on_them() {
    let [mut wrong, mut follower, mut right, mut receiver] = [0, 1, 2, 3].map(|n| TypedDoc::new(id(n)));
    add(&mut wrong, 1_000, 1);
    add(&mut wrong, 9_000_000, 10);
    pull(&mut follower, &wrong);
    add(&mut follower, 1_000, 100);
    add(&mut right, 1_000, 1_000);
    pull(&mut follower, &right);
    let delta = whole(&follower);
    assert!(
        matches!(receiver.apply_until(&delta, 60_000), Err(ApplyError::Early(authors)) if authors.len() == 2)
    );
    receiver.apply_until(&receiver.part_until(&delta, 60_000).unwrap(), 60_000).unwrap();
    assert_eq!(receiver.view(PnCounter::get), Ok(1_001));
    receiver.apply_until(&delta, 9_000_000).unwrap();
    assert_eq!(receiver.view(PnCounter::get), Ok(1_111));
}

#[test]
fn rights_belong_to_a_site_whichever_of_its_ids_spends_them() {
    let sites = [1_u128, 2].map(|n| ReplicaId::from_u128(n << 64));
    let start = |from: &TypedDoc, author, site| {
        let mut doc = reloaded(from, id(author));
        doc.set_site(sites[site]);
        doc
    };
    let take = |doc: &mut TypedDoc, n| {
        doc.update(0, |stock: &mut BoundedCounter, cx| stock.take(n, cx).is_ok()).unwrap()
    };
    let mut first = start(&TypedDoc::new(id(0)), 0, 0);
    first.update(0, |stock: &mut BoundedCounter, cx| stock.add(10, cx)).unwrap();
    let mut second = start(&first, 1, 0);
    second.update(0, |stock: &mut BoundedCounter, cx| stock.transfer(4, sites[1], cx)).unwrap().unwrap();
    let (mut third, mut other) = (start(&second, 2, 0), start(&second, 3, 1));
    assert_eq!(
        [take(&mut third, 7), take(&mut third, 5), take(&mut other, 5), take(&mut other, 4)],
        [false, true, false, true]
    );
    pull(&mut other, &third);
    let left = other.view(|stock: &BoundedCounter| (stock.get(), sites.map(|site| stock.site_rights(site))));
    assert_eq!(left, Ok((1, [1, 0])));
}

#[test]
fn rights_that_a_restored_site_spends_again_show_as_its_debt() {
    let sites = [1_u128, 2].map(|n| ReplicaId::from_u128(n << 64));
    let edit = |doc: &mut TypedDoc, site: usize, amount: i64| {
        doc.set_site(sites[site]);
        let change = |stock: &mut BoundedCounter<10>, cx: &mut Cx| match amount {
            0.. => stock.add(amount.unsigned_abs(), cx),
            _ => stock.take(amount.unsigned_abs(), cx).unwrap(),
        };
        doc.update(0, change).unwrap();
        let read = |stock: &BoundedCounter<10>| {
            (stock.get(), stock.overspent(), sites.map(|site| stock.site_debt(site)))
        };
        doc.view(read).unwrap()
    };
    let mut shop = TypedDoc::new(id(0));
    edit(&mut shop, 0, 5);
    let [mut restored, mut other] = [1, 2].map(|n| reloaded(&shop, id(n)));
    assert_eq!([edit(&mut shop, 0, -4), edit(&mut restored, 0, -4)], [(11, 0, [0, 0]); 2]);
    pull(&mut other, &shop);
    pull(&mut other, &restored);
    assert_eq!(edit(&mut other, 1, 1), (10, 2, [3, 0]));
    assert_eq!(
        edit(&mut other, 1, 6),
        (14, 0, [3, 0]),
        "the other site's rights hide the excess in the total"
    );
    pull(&mut restored, &other);
    assert_eq!(edit(&mut restored, 0, 3), (17, 0, [0, 0]));
}

/// Each operation listed every past writer in its causal past.
#[test]
fn the_size_of_an_edit_does_not_depend_on_past_writers() {
    use crdt::oplog::LwwWrite;
    let edits: [fn(&mut TypedDoc); 3] = [
        |doc| add(doc, 0, 1),
        |doc| doc.update_ops(0, |ops| ops.apply(Add(1))).unwrap(),
        |doc| doc.update_ops(0, |ops| ops.apply(LwwWrite(7_u8))).unwrap(),
    ];
    for edit in edits {
        let (mut doc, mut sizes) = (TypedDoc::new(id(0)), Vec::new());
        for writer in 0..1_000 {
            let before = doc.version().clone();
            doc.set_author(id(writer));
            edit(&mut doc);
            sizes.push(doc.delta_since(&before).to_bytes().len());
        }
        // The few large entries are snapshots.
        let large = sizes.iter().filter(|size| **size > 150).count();
        let mean = sizes.iter().sum::<usize>() / sizes.len();
        assert!(large < 10 && mean < 250, "{large} large entries, and {mean} bytes on average");
    }
}
