//! The kit's laws of intent hold for documents.

use crdt::testkit::intent;

/// `SEEDS=100000` plays more.
#[test]
fn the_laws_of_intent_hold() {
    let seeds = std::env::var("SEEDS").map_or(30, |seeds| seeds.parse().unwrap());
    for seed in 0..10 * seeds {
        if let Err(violation) = intent::check(seed) {
            panic!("seed {seed}: {violation}");
        }
    }
}

#[test]
fn the_laws_of_intent_hold_for_moves() {
    let seeds = std::env::var("SEEDS").map_or(30, |seeds| seeds.parse().unwrap());
    let mut violations = 0;
    for seed in 0..10 * seeds {
        if let Err(violation) = intent::check_moves(seed) {
            println!("seed {seed}: {violation}");
            violations += 1;
        }
    }
    assert_eq!(violations, 0);
}
