//! Two replicas count while disconnected: `cargo run -p crdt --example 01_counter`

use crdt::ReplicaId;
use crdt::counter::PnCounter;
use crdt::replica::Replica;

fn main() {
    // A replica is an editable copy of the data. A real app gives each one a random id.
    let mut phone: Replica<PnCounter> = Replica::new(ReplicaId::from_u128(1));
    let mut laptop: Replica<PnCounter> = Replica::new(ReplicaId::from_u128(2));

    // Each edit returns a delta for the other replicas. The number is the current time in milliseconds.
    let from_phone = phone.edit(1_000, |likes, cx| likes.add(3, cx));
    let from_laptop = laptop.edit(1_000, |likes, cx| likes.add(-1, cx));
    println!("apart:    phone {}, laptop {}", phone.value().get(), laptop.value().get());

    // Deltas may arrive late, twice, or in any order.
    laptop.apply(&from_phone);
    laptop.apply(&from_phone);
    phone.apply(&from_laptop);
    println!("together: phone {}, laptop {}", phone.value().get(), laptop.value().get());
    assert_eq!((phone.value().get(), laptop.value().get()), (2, 2));
}
