//! What went wrong in other libraries, each as a test of this one. Those that are not here stand where their subject is:
//!
//! | what broke | where it is tried here |
//! |---|---|
//! | in sync, and yet not the same (automerge 870) | `documents::any_connected_graph_converges`, `convergence::replicas_converge` |
//! | another conflict wins after loading; replaying differs from loading (automerge 579, 1269) | `known_bugs::loading_replaying_and_merging_come_to_the_same` |
//! | a cache of what events had seen left events out (automerge 3df5fb6) | `graph::ancestry_queries_match_a_graph_walk` |
//! | a column was rewritten in place, wrongly (automerge a53672b) | value, graph and bytes: `convergence::replicas_converge` |
//! | saved in mid-sync, not loadable (automerge 536, 567) | `known_bugs::a_document_saved_during_sync_loads`, `known_bugs::an_automerge_document_saved_during_sync_loads` |
//! | two events of one name (automerge 34b98ca; harmony 79; orbitdb 1032) | `known_bugs::a_copy_that_reuses_a_replica_id_corrupts_no_replica`, `known_bugs::duplicate_event_ids_do_not_corrupt_a_replica`, by their hashes `known_bugs::an_automerge_change_with_a_reused_id_is_detected`, `documents::a_duplicated_replica_id_does_not_disturb_other_documents`, `automerge::two_changes_with_one_name_are_refused` |
//! | asking for ever for what nobody has (automerge bbe1088) | `documents::any_connected_graph_converges`, `documents::nothing_is_lost_between_prune_and_graft` |
//! | a message lost: a loop, or a change never sent (automerge-repo 206, automerge-classic 305) | each message of a conversation: `protocol::any_one_message_can_be_lost`; links are cut with what is on them: `documents::any_connected_graph_converges` |
//! | removals lost in merged updates (yrs 648e7fe) | `known_bugs::removals_survive_joining_and_doubling`, of documents `known_bugs::updates_in_any_order_come_to_the_same`, `ops::the_forms_of_a_document_agree` |
//! | holes between updates; their order (yrs c93820d, y-crdt 413) | `known_bugs::updates_in_any_order_come_to_the_same`; against a second implementation: `known_bugs::maps_show_what_the_slow_model_says_in_every_order` |
//! | two programs read one update differently (y-crdt 632) | one program, which reads in three ways: `golden::every_frozen_document_reads_the_same_in_every_way` |
//! | merging ranges (y-crdt 607) | `exhaustive::ranges_are_sets_of_events` |
//! | three writers, four operations, two texts (y-octo 53) | `exhaustive::every_short_history_of_a_text_converges` |
//! | insertion into a range that another removed (yorkie 1302) | `exhaustive::every_pair_of_edits_commutes` |
//! | attributes depend on when an update comes (yjs 291) | `kit::own_types_hold_every_law`, whose view of a document has them; `exhaustive::every_pair_of_edits_commutes` |
//! | a snapshot of the past lacks its end (loro 1038) | `exhaustive::every_version_saved_reads_back` |
//! | removed members come back, or stay (riak_dt 78, 82) | `laws::a_removed_member_does_not_come_back`, `laws::a_member_removed_on_both_sides_goes` |
//! | a nested counter counted twice (riak_dt 53) | `known_bugs::nested_counters_count_each_addition_once` |
//! | siblings on the disk (riak_kv 1495) | `exhaustive::the_stored_form_is_sound_after_every_edit` |
//! | a nested removal took what it had not seen (rust-crdt 35) | `laws::a_nested_removal_takes_only_what_it_saw` |
//! | a later event, an earlier stamp (calimero 2662) | `known_bugs::timestamps_respect_causality` |
//! | what was acknowledged is gone after partition and kill; who was down never catches up (antidote 489, 420) | `documents::any_connected_graph_converges`; real daemons: `sync-daemon soak`, `chaos` |
//! | a cycle of causes (antidote 458) | `exhaustive::the_events_of_a_replica_are_causally_closed`, of recorded reads `known_bugs::reads_are_causally_consistent` |
//! | removed before it was written (actor-ts 722) | two forms of it: `known_bugs::future_events_of_an_author_cannot_be_removed_in_advance`; that who may write can do it to a third is in README |
//! | stamps of the future (Rustchain 2706, iroh 1439) | `known_bugs::a_value_with_a_future_timestamp_can_be_overwritten` |
//! | a peer's clock in gossip (solana 9593) | none is sent but in stamps; presence ends by the clock of who shows it: `protocol::presence_reaches_all_is_renewed_and_ends_with_the_link` |
//! | a link that takes all and gives nothing counts as good (gossipsub) | `protocol::silent_links_delay_and_lose_nothing` |
//! | web pages that talk to a local server (Cline, Theia, Vite) | `network::malformed_requests_are_refused_without_affecting_other_clients` of the daemon |

use std::collections::BTreeSet;

use automerge::ROOT;
use automerge::transaction::Transactable;
use crdt::automerge::AutomergeDoc;
use crdt::codec::Encode;
use crdt::context::DotRanges;
use crdt::counter::PnCounter;
use crdt::doc::Expand;
use crdt::map::OrMap;
use crdt::replica::{Change, Replica};
use crdt::set::LwwSet;
use crdt::strategy;
use crdt::testkit::Model;
use crdt::traits::StateCrdt;
use crdt::tree::Position;
use crdt::{ApplyError, Delta, Doc, Dot, Hlc, Replicated, Span, VersionVector};
use proptest::prelude::*;

use crate::support::{id, sync, whole};

/// All that a document shows, what lost included.
fn shown(doc: &Doc) -> String {
    format!("{doc:#} {:?}", doc.conflicts())
}

/// Each step of a large difference can be taken once those before it were: a step that shows a value waits for
/// nothing that overwrites it later, it takes that along.
#[test]
fn steps_are_taken_one_after_another() {
    let mut from = Doc::new(id(1));
    let put =
        |doc: &mut Doc, at, key: u64| doc.transact(at, |tx| tx.map("m").put(&key.to_string(), at as i64));
    (0..1000).for_each(|n| put(&mut from, n, n));
    [7, 300, 301, 7].iter().enumerate().for_each(|(n, key)| put(&mut from, 2000 + n as u64, *key));
    (1000..1500).for_each(|n| put(&mut from, 3000 + n, n));
    let (mut to, mut steps) = (Doc::new(id(2)), 0);
    while to.version() != from.version() {
        let until = from.step(to.version(), 100);
        to.apply(&from.delta_between(to.version(), &until)).unwrap();
        steps += 1;
    }
    assert_eq!(to.save(), from.save());
    assert!(steps > 4, "{steps}");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, ..ProptestConfig::default() })]

    /// So is each step of a difference of any document, however small the steps are, for one who has nothing and for one who
    /// has some: what an element of a list holds and where it stands are two events, and no step ends between them.
    #[test]
    fn every_step_of_a_split_delta_applies(docs in strategy::docs(3), events in 1..12u64) {
        let mut to = Doc::new(id(9));
        for from in &docs {
            while !to.version().covers(from.version()) {
                let before = to.version().total();
                let until = from.step(to.version(), events);
                prop_assert!(until.meet(from.version()) == until);
                let taken = to.apply(&from.delta_between(to.version(), &until));
                prop_assert!(taken.is_ok(), "{taken:?}");
                prop_assert!(to.version().total() > before, "a step goes on");
            }
        }
        let mut merged = docs[0].clone();
        docs[1..].iter().for_each(|other| drop(merged.apply(&other.delta_since(merged.version()))));
        prop_assert_eq!(to.save(), merged.save());
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, ..ProptestConfig::default() })]

    /// A step that ended in the middle of a move showed an element that holds nothing: the place was there, and not yet whose
    /// it is.
    #[test]
    fn no_step_shows_an_element_that_holds_nothing(
        edits in prop::collection::vec((0..2usize, 0..6u8, 0..4usize, 0..4usize), 1..24),
        events in 1..6u64,
    ) {
        let mut docs = [1, 2].map(|n| Doc::new(id(n)));
        for (now, (at, what, a, b)) in edits.into_iter().enumerate() {
            if what == 5 {
                let delta = docs[1 - at].delta_since(docs[at].version());
                docs[at].apply(&delta).unwrap();
                continue;
            }
            docs[at].transact(now as u64, |tx| match what {
                0 | 1 => tx.list("l").insert(a, now as i64),
                2 => drop(tx.list("l").remove(a)),
                _ => drop(tx.list("l").move_to(a, b)),
            });
        }
        let mut to = Doc::new(id(9));
        for from in &docs {
            while !to.version().covers(from.version()) {
                let until = from.step(to.version(), events);
                to.apply(&from.delta_between(to.version(), &until)).unwrap();
                let shown = to.value().to_string();
                prop_assert!(!shown.contains("null"), "{shown} at {until:?}");
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    /// After saving and loading another of the conflicting values was shown (automerge issue 579), or marks stood
    /// otherwise than after replaying all changes (automerge issue 1269). Three ways to one state.
    #[test]
    fn loading_replaying_and_merging_come_to_the_same(docs in strategy::docs(3)) {
        let mut merged = docs[0].clone();
        for other in &docs[1..] {
            merged.apply(&other.delta_since(merged.version())).unwrap();
        }
        let loaded = Doc::load(&merged.save(), merged.author()).unwrap();
        let mut replayed = Doc::new(id(9));
        replayed.apply(&whole(&merged)).unwrap();
        prop_assert_eq!(shown(&loaded), shown(&merged));
        prop_assert_eq!(shown(&replayed), shown(&merged));
        prop_assert_eq!(loaded.save(), merged.save());
        prop_assert_eq!(replayed.save(), merged.save());
    }

    /// A document that was saved while it took changes from two sides did not load (automerge issues 536, 567). Differences of
    /// two sources come in pieces by turns, some to an old version, so that they overlap, some too early; it is saved after each.
    #[test]
    fn a_document_saved_during_sync_loads(
        docs in strategy::docs(3),
        pieces in prop::collection::vec((1..3usize, 1..6u64, any::<bool>(), any::<bool>()), 1..24),
    ) {
        let mut here = docs[0].clone();
        let mut old = here.version().clone();
        for (source, events, from_old, cut) in pieces {
            let from = &docs[source];
            let since = if from_old { old.clone() } else { here.version().clone() };
            let mut until = from.step(&since, events);
            if cut {
                // As a link does that leaves an author out: what builds on it is too early.
                until = until.iter().map(|(r, seq)| (r, if r == id(2) { seq / 2 } else { seq })).collect();
            }
            old = here.version().clone();
            match here.apply(&from.delta_between(&since, &until)) {
                Ok(_) => {}
                Err(ApplyError::Missing) => prop_assert_eq!(here.version(), &old),
                Err(error) => panic!("{error}"),
            }
            let loaded = Doc::load(&here.save(), here.author()).unwrap();
            prop_assert_eq!(shown(&loaded), shown(&here));
            prop_assert_eq!(loaded.save(), here.save());
        }
        for from in &docs[1..] {
            here.apply(&from.delta_since(here.version())).unwrap();
        }
        let mut straight = docs[2].clone();
        [1, 0].into_iter().for_each(|n| drop(straight.apply(&docs[n].delta_since(straight.version()))));
        prop_assert_eq!(here.save(), straight.save());
    }

    /// So with documents of automerge, whose bug it was.
    #[test]
    fn an_automerge_document_saved_during_sync_loads(edits in prop::collection::vec((0..3usize, any::<[u8; 3]>(), 0..3usize, any::<bool>()), 1..16)) {
        let mut docs: Vec<AutomergeDoc> = (0..3).map(|n| Model::new(n as u8)).collect();
        let mut old = VersionVector::new();
        for (at, command, from, from_old) in edits {
            Model::edit(&mut docs[at], 0, &command);
            let source = docs[from].clone();
            let known = docs[0].version().clone();
            let delta = source.delta_since(if from_old { &old } else { &known });
            old = known;
            docs[0].apply(&delta).unwrap();
            let saved = docs[0].save().unwrap();
            let loaded = AutomergeDoc::load(&saved, id(9)).unwrap();
            prop_assert_eq!(loaded.version(), docs[0].version());
            prop_assert_eq!(Model::view(&loaded), Model::view(&docs[0]));
        }
    }

    /// Two changes of one name, of which the second came while others were awaited, were both taken, and what was saved did not
    /// load (automerge 34b98ca, 24ae6de). A copy goes on under the id of the first; a third takes from both, in pieces, in any
    /// order: it refuses with a typed error or has it already, and is whole and loads after each.
    #[test]
    fn duplicate_event_ids_do_not_corrupt_a_replica(
        start in prop::collection::vec(any::<[u8; 4]>(), 0..4),
        edits in prop::collection::vec((0..2usize, any::<[u8; 4]>()), 2..12),
        takes in prop::collection::vec((0..2usize, 1..8u64, any::<bool>()), 1..16),
    ) {
        let mut first: Doc = Model::new(0);
        start.iter().for_each(|command| Model::edit(&mut first, 0, command));
        let mut both = [first.clone(), first];
        edits.iter().enumerate().for_each(|(now, (at, command))| Model::edit(&mut both[*at], now as u64, command));
        let mut third: Doc = Model::new(2);
        let mut author: Doc = Model::new(3);
        for (n, (from, events, early)) in takes.into_iter().enumerate() {
            let from = &both[from];
            let since = if early { from.step(third.version(), 2) } else { third.version().clone() };
            let delta = from.delta_between(&since, &from.step(&since, events));
            let before = third.save();
            match third.apply(&delta) {
                Ok(_) => {}
                Err(ApplyError::Missing | ApplyError::Refused(_)) => prop_assert_eq!(third.save(), before),
                Err(error) => panic!("{error}"),
            }
            let loaded = Doc::load(&third.save(), id(9)).unwrap();
            prop_assert_eq!(shown(&loaded), shown(&third));
            // Honest edits go on from whatever it has.
            author.apply(&third.delta_since(author.version())).unwrap();
            author.transact(n as u64, |tx| tx.put("honest", n as i64));
            third.apply(&author.delta_since(third.version())).unwrap();
            prop_assert_eq!(third.get("/honest"), Some((n as i64).into()));
            prop_assert_eq!(third.save(), author.save());
        }
    }

    /// The same of automerge, where changes have hashes: here the second is told from the first, and refused.
    #[test]
    fn an_automerge_change_with_a_reused_id_is_detected(
        edits in prop::collection::vec((0..2usize, 0..99u8), 2..10),
        takes in prop::collection::vec((0..2usize, any::<bool>()), 1..12),
    ) {
        let mut both: [AutomergeDoc; 2] = [(); 2].map(|()| Model::new(0));
        for (n, (at, value)) in edits.iter().enumerate() {
            both[*at].edit(|doc| doc.put(ROOT, "k", format!("{at} {value} {n}"))).unwrap();
        }
        let mut third: AutomergeDoc = Model::new(2);
        let mut of = None;
        for (from, whole) in takes {
            let since = if whole { VersionVector::new() } else { third.version().clone() };
            let delta = both[from].delta_since(&since);
            let result = third.apply(&delta);
            if delta.is_empty() || delta.is_known_to(third.version()) && result.is_ok() {
                of = of.or((!third.version().is_empty()).then_some(from));
            } else {
                prop_assert!(matches!(result, Err(ApplyError::Missing | ApplyError::Refused(_))), "{result:?}");
            }
            // Of each name the change that came first stays: one of the two histories, whole.
            let saved = third.save().unwrap();
            let loaded = AutomergeDoc::load(&saved, id(9)).unwrap();
            prop_assert_eq!(loaded.version(), third.version());
            if let Some(of) = of {
                let mut mine = both[of].clone();
                prop_assert!(mine.apply(&third.delta_since(&VersionVector::new())).is_ok());
            }
        }
    }

    /// The same updates in another order, or with holes that are filled later, came to another state (y-crdt issue
    /// 413 and three fixes of June 2026), and removals in them were lost (yrs 648e7fe). Updates of one event or a few, some split,
    /// some joined, some twice, in any order. A refused delta changes nothing, and is taken when it comes again.
    #[test]
    fn updates_in_any_order_come_to_the_same(
        docs in strategy::docs(2),
        size in 1..4u64,
        joined in prop::collection::vec((any::<prop::sample::Index>(), 1..4usize), 0..6),
        order in prop::collection::vec(any::<u16>(), 64),
    ) {
        let mut from = docs[0].clone();
        from.apply(&docs[1].delta_since(from.version())).unwrap();
        let mut cuts = vec![VersionVector::new()];
        while cuts[cuts.len() - 1] != *from.version() {
            cuts.push(from.step(&cuts[cuts.len() - 1], size));
        }
        let mut updates: Vec<Delta> = cuts.windows(2).map(|cut| from.delta_between(&cut[0], &cut[1])).collect();
        // Some that bring what others bring, too.
        for (at, many) in joined {
            let at = at.index(cuts.len());
            updates.push(from.delta_between(&cuts[at], &cuts[(at + many).min(cuts.len() - 1)]));
        }
        let mut order: Vec<(u16, usize)> = (0..updates.len()).map(|n| (order[n % order.len()].wrapping_mul(n as u16 | 1), n)).collect();
        order.sort_unstable();
        let mut to = Doc::new(id(9));
        for _ in 0..=updates.len() {
            for (_, n) in &order {
                let before = (to.version().clone(), to.save());
                match to.apply(&updates[*n]) {
                    Ok(_) => prop_assert!(updates[*n].is_known_to(to.version())),
                    Err(ApplyError::Missing) => prop_assert_eq!((to.version().clone(), to.save()), before),
                    Err(error) => panic!("{error}"),
                }
            }
            if to.version() == from.version() {
                break;
            }
        }
        prop_assert_eq!(to.save(), from.save());
        prop_assert_eq!(shown(&to), shown(&from));
    }

    /// Three updates in another order came to another value of a map than the first implementation shows (y-crdt issue 413).
    /// The second implementation here is done slowly: a key shows, of the writes that no known write or removal of it had
    /// seen, the last by stamp and author; a stamp is that of the clock, or just after what was there. All orders of three updates, each tried until it is taken.
    #[test]
    fn maps_show_what_the_slow_model_says_in_every_order(
        steps in prop::collection::vec((0..3usize, 0..4usize, 0..2usize, 0..4u64), 1..24),
    ) {
        let mut docs: Vec<Doc> = (0..3).map(|n| Doc::new(id(n))).collect();
        // Key, value, stamp, author, and the writes its author had seen.
        type Write = (usize, Option<i64>, (Hlc, usize), BTreeSet<usize>);
        let mut writes: Vec<Write> = Vec::new();
        let mut known: [BTreeSet<usize>; 3] = Default::default();
        for (at, what, key, now) in steps {
            let name = ["k", "l"][key];
            match what {
                3 => {
                    let from = (at + 1 + key) % 3;
                    let delta = docs[from].delta_since(docs[at].version());
                    docs[at].apply(&delta).unwrap();
                    let more = known[from].clone();
                    known[at].extend(more);
                }
                0 if docs[at].get(&format!("/m/{name}")).is_none() => {}
                _ => {
                    let value = (what > 0).then_some(writes.len() as i64);
                    docs[at].transact(now, |tx| match value {
                        Some(value) => tx.map("m").put(name, value),
                        None => tx.map("m").remove(name),
                    });
                    let replaced = |n: &usize| known[at].iter().any(|other| writes[*other].0 == key && writes[*other].3.contains(n));
                    let here = known[at].iter().filter(|n| writes[**n].0 == key && writes[**n].1.is_some() && !replaced(n));
                    let mut stamp = Hlc::new(now, 0);
                    if let Some(last) = here.map(|n| writes[*n].2.0).max().filter(|last| *last >= stamp) {
                        stamp.observe(last);
                        stamp.tick(0);
                    }
                    writes.push((key, value, (stamp, at), known[at].clone()));
                    known[at].insert(writes.len() - 1);
                }
            }
        }
        let model = |key: usize| {
            let seen = |write: usize| writes.iter().any(|other| other.0 == key && other.3.contains(&write));
            let all = (0..writes.len()).filter(|n| writes[*n].0 == key && writes[*n].1.is_some() && !seen(*n));
            all.max_by_key(|n| writes[*n].2).and_then(|n| writes[n].1)
        };
        let updates: Vec<Delta> = docs.iter().map(whole).collect();
        for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
            let mut to = Doc::new(id(9));
            order.iter().for_each(|n| drop(to.apply(&updates[*n]).unwrap()));
            for (key, name) in ["k", "l"].iter().enumerate() {
                prop_assert_eq!(to.get(&format!("/m/{name}")), model(key).map(Into::into), "{:?}", order);
            }
        }
    }

    /// A read saw a write whose cause it did not see, and two transactions each saw the other's write (antidote issue 458).
    /// Every read of every replica is recorded with what was written before; then causality is checked as Jepsen does.
    #[test]
    fn reads_are_causally_consistent(steps in prop::collection::vec((0..3usize, 0..3usize, 0..4usize, 1..9u64), 1..40)) {
        let mut docs: Vec<Doc> = (0..3).map(|n| Doc::new(id(n))).collect();
        // The key of each write, and all that its author had read or written, with what those had, told by reads alone.
        let mut writes: Vec<(usize, BTreeSet<usize>)> = Vec::new();
        let mut past: [BTreeSet<usize>; 3] = Default::default();
        for (now, (at, from, what, events)) in steps.into_iter().enumerate() {
            if what == 3 {
                let until = docs[from].step(docs[at].version(), events);
                let delta = docs[from].delta_between(docs[at].version(), &until);
                docs[at].apply(&delta).unwrap();
            } else {
                let value = writes.len();
                docs[at].transact(now as u64 % 5, |tx| tx.put(["x", "y", "z"][what], value as i64));
                writes.push((what, past[at].clone()));
                past[at].insert(value);
            }
            let read = |key: usize| {
                let value = docs[at].get(&format!("/{}", ["x", "y", "z"][key]))?;
                (0..writes.len()).find(|n| value == (*n as i64).into())
            };
            let reads = [0, 1, 2].map(read);
            for write in reads.into_iter().flatten() {
                past[at].insert(write);
                let before = writes[write].1.clone();
                past[at].extend(before);
            }
            for (key, read) in reads.into_iter().enumerate() {
                // Nothing is read that something read or written here before replaced, and nothing that was seen is gone.
                let last: Vec<usize> = past[at].iter().copied().filter(|n| writes[*n].0 == key).collect();
                prop_assert_eq!(read.is_some(), !last.is_empty(), "key {} at {}", key, at);
                if let Some(read) = read {
                    prop_assert!(!last.iter().any(|other| writes[*other].1.contains(&read)), "{read} was replaced");
                }
            }
            // No write is among its own causes.
            prop_assert!(writes.iter().enumerate().all(|(n, (_, before))| before.iter().all(|cause| *cause < n)));
        }
    }

    /// A nested counter was decremented twice, when two replicas agreed to forget while a third went on (riak_dt
    /// issue 53).
    #[test]
    fn nested_counters_count_each_addition_once(
        steps in prop::collection::vec((0..3usize, 0..3usize, any::<bool>(), 0..2u8), 0..40),
    ) {
        let mut all: Vec<Replica<OrMap<u8, OrMap<u8, PnCounter>>>> = (0..3).map(|n| Replica::new(id(n))).collect();
        let mut sums = [0i64; 2];
        for (to, from, add, key) in steps {
            if add {
                sums[usize::from(key)] -= 1;
                all[to].update(0, |map, cx| map.update(key, cx, |map, cx| map.update(0, cx, |n, cx| n.add(-1, cx))));
            } else {
                let other = all[from].clone();
                StateCrdt::merge(&mut all[to], &other);
                let both = all[to].seen().version().meet(all[from].seen().version());
                all[to].collect_garbage(&both);
            }
        }
        let mut everything = Replica::new(id(9));
        all.iter().chain(all.iter()).for_each(|replica| StateCrdt::merge(&mut everything, replica));
        for key in 0..2u8 {
            let value = everything.value().get(&key).and_then(|map| map.get(&0)).map_or(0, PnCounter::get);
            prop_assert_eq!(value, sums[usize::from(key)]);
        }
    }

    /// An event that had seen another got an earlier stamp (calimero issue 2662). Random messages, skewed clocks.
    #[test]
    fn timestamps_respect_causality(
        steps in prop::collection::vec((0..3usize, 0..3usize, 0..100u64), 1..60),
    ) {
        let mut clocks = [Hlc::ZERO; 3];
        let mut seen: [VersionVector; 3] = Default::default();
        let mut events: Vec<(usize, VersionVector, Hlc)> = Vec::new();
        for (to, from, now) in steps {
            if to == from {
                let stamp = clocks[to].tick(now);
                let past = seen[to].clone();
                seen[to].advance(id(to), past.get(id(to)) + 1);
                events.push((to, past, stamp));
            } else {
                let (clock, known) = (clocks[from], seen[from].clone());
                clocks[to].observe(clock);
                seen[to].merge(&known);
            }
        }
        for (author, past, stamp) in &events {
            let seq = past.get(id(*author)) + 1;
            for (_, later_past, later) in &events {
                prop_assert!(later_past.get(id(*author)) < seq || later > stamp);
            }
        }
    }
}

/// A copied file went on under its old name in two places, and the edits of both were stranded (harmony issue 79). Here
/// the second of two events of one name is refused or found known, nobody breaks, and under a new name all goes on.
#[test]
fn a_copy_that_reuses_a_replica_id_corrupts_no_replica() {
    let mut a = Doc::new(id(0));
    a.transact(0, |tx| tx.text("note").insert(0, "x"));
    let file = a.save();
    let mut copy = Doc::load(&file, id(0)).unwrap(); // the mistake: the id is in use
    a.transact(1, |tx| tx.text("note").insert(1, "a"));
    copy.transact(1, |tx| tx.text("note").insert(1, "b"));
    let before = shown(&a);
    let taken = a.apply(&copy.delta_since(&VersionVector::new()));
    assert!(taken.is_err() || taken.unwrap().novel.is_empty());
    assert_eq!(shown(&a), before);
    Doc::load(&a.save(), id(0)).unwrap();

    // Who reads the file under a name of its own keeps both, whoever syncs first and however often.
    let mut right = Doc::load(&file, id(1)).unwrap();
    right.transact(1, |tx| tx.text("note").insert(1, "b"));
    for _ in 0..2 {
        sync(&mut a, &mut right);
    }
    assert_eq!(a.save(), right.save());
    let note = a.text("note").unwrap().to_string();
    assert!(note == "xab" || note == "xba", "{note}");
    // And the mistaken copy: what it wrote is seen to be of a name that is in use, and can be made anew under another.
    let mut copy = Doc::load(&file, id(2)).unwrap();
    copy.transact(1, |tx| tx.text("note").insert(1, "c"));
    a.apply(&copy.delta_since(a.version())).unwrap();
    assert_eq!(a.text("note").unwrap().len(), 4);
}

/// A peer removed a victim's future members in advance, since their names can be guessed (actor-ts issue 722). A document
/// refuses events of its own author that it never wrote; so a victim's own replica cannot be led to skip its next event.
#[test]
fn future_events_of_an_author_cannot_be_removed_in_advance() {
    let mut victim = Doc::new(id(0));
    let mut forger = Doc::new(id(0)); // writes in the victim's name
    forger.transact(0, |tx| {
        tx.set("s").insert("x");
        tx.set("s").remove("x");
    });
    assert!(matches!(victim.apply(&whole(&forger)), Err(ApplyError::Refused(_))));
    victim.transact(0, |tx| tx.set("s").insert("mine"));
    assert_eq!(victim.value().to_string(), r#"{"s":["mine"]}"#);

    // A third is told, in the forger's own name, that the victim's next hundred events are removed.
    let spans = vec![Span { replica: id(2), after: 0, to: 1 }];
    for (after, to) in [(0, 100), (1, 2), (7, 8)] {
        let mut w = Delta::writer(&spans);
        [1, 0, 0, 1].iter().for_each(|n| w.u8(*n)); // a tree, no parents, nothing needed, one removal
        w.dot(Dot::new(id(2), 1));
        let ended: DotRanges = [Span { replica: id(0), after, to }].into_iter().collect();
        ended.encode(&mut w);
        w.u64(0);
        let forged = Delta::from_writer(spans.clone(), w);
        let mut third = Doc::new(id(3));
        let before = third.save();
        assert!(matches!(third.apply(&forged), Err(ApplyError::Refused(_))), "{after}..{to}");
        assert_eq!(third.save(), before);
        third.apply(&whole(&victim)).unwrap();
        // What was written may be removed, what was not may not.
        let said = third.apply(&forged);
        assert!(matches!(said, Err(ApplyError::Refused(_))), "{after}..{to}: {said:?}");
        assert_eq!(third.value().to_string(), r#"{"s":["mine"]}"#);
        let mut later = victim.clone();
        later.transact(0, |tx| tx.set("s").insert("more"));
        third.apply(&later.delta_since(third.version())).unwrap();
        assert_eq!(third.save(), later.save());
    }
}

/// A stamp of the year 2038 pinned a register for good (Rustchain issue 2706), and so one of the last moment that there is. An
/// edit that has seen it wins, whatever its clock says, in all that goes by stamps; and who takes edits from their author can
/// ask before (iroh issue 1439).
#[test]
fn a_value_with_a_future_timestamp_can_be_overwritten() {
    for far in [2_145_916_800_000, (1 << 48) - 1, u64::MAX] {
        let (mut a, mut b) = (Doc::new(id(5)), Doc::new(id(1)));
        let [x, y] = a.transact(1, |tx| {
            tx.text("note").insert(0, "abc");
            (0..3).for_each(|n| tx.list("l").push(n));
            [(); 2].map(|()| tx.tree("t").create(None, Position::Last))
        });
        // So often that the counter within one millisecond is used up, too.
        a.transact(far, |tx| {
            tx.put("title", "pinned");
            tx.text("note").mark(0..3, "bold", 1, Expand::After);
            tx.list("l").move_to(0, 2);
            tx.tree("t").move_to(x, Some(y), Position::Last);
        });
        (0..3).for_each(|_| a.transact(far, |tx| tx.put("title", "pinned")));
        b.apply(&whole(&a)).unwrap();
        for doc in [&mut b, &mut a] {
            doc.transact(1_000, |tx| {
                tx.put("title", "free");
                tx.text("note").mark(0..3, "bold", 2, Expand::After);
                tx.list("l").move_to(2, 0);
                tx.tree("t").move_to(x, None, Position::First);
            });
            let marked = doc.to_delta("note").unwrap().to_string();
            assert_eq!(marked, r#"[{"attributes":{"bold":2},"insert":"abc"}]"#, "{far}");
            assert_eq!(doc.get("/title"), Some("free".into()));
            assert_eq!(doc.get("/l").unwrap().to_string(), "[0,1,2]");
            assert_eq!(doc.tree("t").unwrap().parent(x), None);
        }
        sync(&mut a, &mut b);
        assert_eq!(a.save(), b.save());
        assert_eq!(a.get("/title"), Some("free".into()));

        let mut set: Replica<LwwSet<u8>> = Replica::new(id(5));
        let mut other: Replica<LwwSet<u8>> = Replica::new(id(1));
        other.apply(&set.edit(far, |set, cx| set.insert(1, cx)));
        other.update(1_000, |set, cx| set.remove(&1, cx));
        set.apply(&other.delta_since(set.seen().version()));
        assert!(set.value().is_empty(), "{far}");
    }
    let (now, drift) = (1_000_000, 600_000);
    assert!(!Hlc::new(now + drift, u16::MAX).is_ahead_of(now, drift));
    assert!(Hlc::new(now + drift + 1, 0).is_ahead_of(now, drift));
    assert!(!Hlc::new(0, 0).is_ahead_of(0, 0));
    assert!(!Hlc::new((1 << 48) - 1, 0).is_ahead_of(u64::MAX, 1), "the sum does not run over");
}

/// Deltas that were joined, doubled and came in two halves lost removals (yrs, 648e7fe).
#[test]
fn removals_survive_joining_and_doubling() {
    let mut a: Replica<OrMap<u8, PnCounter>> = Replica::new(id(0));
    let put = a.edit(0, |map, cx| map.update(1, cx, |n, cx| n.add(1, cx)));
    let gone = a.edit(0, |map, cx| map.remove(&1, cx));
    let mut both = Change::default();
    both.join(&gone);
    both.join(&put);
    for order in [vec![&gone, &put], vec![&put, &gone, &put], vec![&both], vec![&put, &both, &gone]] {
        let mut b = Replica::new(id(1));
        order.into_iter().for_each(|change| b.apply(change));
        assert!(b.value().is_empty());
    }
}
