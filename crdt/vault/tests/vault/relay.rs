//! A relay that owns the carrier, and does with it whatever it likes.

use crdt::Doc;
use crdt_vault::{Fault, Log, Role};
use sha2::{Digest, Sha256};

use crate::device::*;

/// The key under which an entry is not recognized as altered by its hash alone.
fn key_for(bytes: &[u8]) -> String {
    base16ct::lower::encode_string(&Sha256::digest(bytes)[..8])
}

#[test]
fn no_bit_of_an_entry_can_be_changed_and_it_fits_no_other_document() {
    let (mut ada, _) = Device::owner();
    ada.write("pay 10");
    let entry = entries(&ada.carrier).into_values().next().unwrap();
    let read = |name, bytes: &[u8]| {
        let mut log = Log::new(ada.keyring.carrier(name).unwrap());
        log.set(&key_for(bytes), Some(bytes));
        log.read(&ada.keyring);
        log.problems(&Default::default())[0].fault
    };
    assert_eq!((read(NAME, &entry), read("other", &entry)), (Fault::Gap, Fault::Forged));
    for at in 0..entry.len() {
        let mut altered = entry.clone();
        altered[at] ^= 1 << (at % 8);
        assert!(read(NAME, &altered) != Fault::Gap && read(NAME, &entry[..at]) != Fault::Gap, "at {at}");
    }
}

fn tamper(relay: &mut Doc, seen: &mut Vec<Vec<u8>>, rng: &mut fastrand::Rng) {
    let held = Vec::from_iter(entries(relay));
    seen.extend(held.iter().map(|(_, bytes)| bytes.clone()));
    let (Some((key, bytes)), Some((other_key, other))) = (rng.choice(&held), rng.choice(&held)) else {
        return;
    };
    let old = rng.choice(&*seen).unwrap();
    let mut altered = bytes.clone();
    altered[rng.usize(10..bytes.len())] ^= 1;
    relay.transact(9, |tx| match rng.u8(..6) {
        0 => tx.map("log").put(key, altered),
        1 => tx.map("log").put(&key_for(&altered), altered),
        2 => tx.map("log").put(&key_for(old), old.clone()),
        3 => {
            tx.map("log").put(key, other.clone());
            tx.map("log").put(other_key, bytes.clone());
        }
        4 => tx.map("log").remove(key),
        _ => {
            held.iter().for_each(|(key, _)| tx.map("log").remove(key));
            tx.map("log").put(&key_for(&seen[0]), seen[0].clone());
        }
    });
}

#[test]
fn a_relay_that_alters_replays_swaps_withholds_and_rolls_back_adds_and_destroys_nothing() {
    for seed in 0..12 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let (mut ada, _) = Device::owner();
        let (mut bob, mut eve) = (ada.invite(Role::Writer, "Bob"), ada.invite(Role::Reader, "Eve"));
        sync(&mut [&mut ada, &mut bob, &mut eve]);
        let (mut relay, mut seen, mut written) = (Doc::new(any_id()), Vec::new(), String::new());
        let mut devices = [&mut ada, &mut bob, &mut eve];
        for letter in ('a'..='z').chain('A'..='Z') {
            let writer = &mut devices[rng.usize(..2)];
            writer.write(&letter.to_string());
            written.push(letter);
            relay.merge(&writer.carrier).unwrap();
            tamper(&mut relay, &mut seen, &mut rng);

            let device = &mut devices[rng.usize(..3)];
            let before = device.text();
            device.carrier.merge(&relay).unwrap();
            device.bridge();
            let after = device.text();
            assert!(before.chars().all(|it| after.contains(it)), "seed {seed}: {before} became {after}");
            assert!(
                after.chars().all(|it| written.contains(it) && after.matches(it).count() == 1),
                "seed {seed}"
            );
        }
        // Once the relay behaves, the writers restore what it has destroyed.
        devices[0].carrier.merge(&relay).unwrap();
        sync(&mut devices);
        let new = ada.invite(Role::Reader, "Dan");
        assert_eq!((new.text().len(), new.text()), (written.len(), eve.text()), "seed {seed}");
    }
}

#[test]
fn a_new_device_reads_the_edits_that_build_on_an_entry_that_was_sent_again() {
    let (mut ada, _) = Device::owner();
    let mut bob = ada.invite(Role::Writer, "Bob");
    ada.write("a");
    sync(&mut [&mut ada, &mut bob]);
    let earlier = entries(&bob.carrier);
    bob.write("b");
    let lost = entries(&bob.carrier).into_keys().find(|key| !earlier.contains_key(key)).unwrap();
    ada.pull(&bob);
    ada.write("c");
    ada.write("d");
    bob.pull(&ada);

    bob.carrier.transact(9, |tx| tx.map("log").remove(&lost));
    bob.bridge();
    ada.pull(&bob);
    let new = ada.invite(Role::Reader, "Dan");
    assert_eq!((new.text(), new.faults()), ("abcd".to_owned(), vec![]));
}

#[test]
fn a_new_device_reads_a_repaired_document_whose_writers_took_turns() {
    for (lost_entries, restarts) in [(1, false), (1, true), (2, false), (2, true)] {
        let (mut ada, _) = Device::owner();
        let mut bob = ada.invite(Role::Writer, "Bob");
        let mut keys_of_bob = Vec::new();
        for (by_ada, by_bob) in [("a", "b"), ("c", "d")] {
            ada.write(by_ada);
            bob.pull(&ada);
            let earlier = entries(&bob.carrier);
            bob.write(by_bob);
            keys_of_bob.extend(entries(&bob.carrier).into_keys().filter(|key| !earlier.contains_key(key)));
            ada.pull(&bob);
        }

        for key in &keys_of_bob[..lost_entries] {
            bob.carrier.transact(9, |tx| tx.map("log").remove(key));
        }
        if restarts {
            bob = bob.clone();
        }
        bob.bridge();
        ada.pull(&bob);

        let new = ada.invite(Role::Reader, "Dan");
        assert_eq!(new.text(), "abcd", "{lost_entries} lost, restart: {restarts}");
        assert_eq!(new.faults(), []);
    }
}
