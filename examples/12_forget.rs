//! Garbage-collect removals that all members have seen. A replica that was offline can still catch up:
//! `cargo run -p crdt --example 12_forget`

use crdt::ReplicaId;
use crdt::matrix::MatrixClock;
use crdt::replica::Replica;
use crdt::set::AwSet;

fn main() {
    let ids = [1, 2, 3].map(ReplicaId::from_u128);
    let [mut a, mut b, mut away] = ids.map(Replica::<AwSet<u32>>::new);
    let added = a.edit(0, |set, cx| (0..1_000).for_each(|n| set.insert(n, cx)));
    b.apply(&added);
    away.apply(&added);
    away.edit(0, |set, cx| set.insert(7_777, cx)); // written while away
    for n in 0..900 {
        b.apply(&a.edit(0, |set, cx| set.remove(&n, cx)));
    }

    // The members report their versions. The offline replica is not a member, so nobody waits for it.
    let mut clock = MatrixClock::new([ids[0], ids[1]]);
    clock.saw(ids[0], a.seen().version());
    clock.saw(ids[1], b.seen().version());
    println!("removals before garbage collection: {}", a.removals().len());
    a.collect_garbage(&clock.stable(a.seen().version()));
    println!("removals after garbage collection: {}", a.removals().len());

    // One exchange catches it up. Removed elements do not come back, and its own edit is kept.
    away.apply(&a.delta_since(away.seen().version()));
    a.apply(&away.delta_since(a.seen().version()));
    println!("the replica that was offline now has {} elements, like the others", away.value().len());
    assert_eq!(a.value(), away.value());
    assert!(a.value().contains(&7_777) && a.value().len() == 101 && a.removals().is_empty());
}
