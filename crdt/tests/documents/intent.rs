//! The kit's laws of intent hold for documents.

use crdt_sim::intent;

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

/// `SEEDS` and `FIRST_SEED` choose other ones.
#[test]
fn the_three_laws_hold_for_generated_schemas() {
    let number =
        |name: &str, default: u64| std::env::var(name).map_or(default, |number| number.parse().unwrap());
    let first = number("FIRST_SEED", 0);
    let mut violations = 0;
    for seed in first..first + 10 * number("SEEDS", 30) {
        if let Err(violation) = intent::check_schemas(seed) {
            println!("seed {seed}: {violation}");
            violations += 1;
        }
    }
    assert_eq!(violations, 0);
}
