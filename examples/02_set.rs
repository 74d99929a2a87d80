//! How each kind of set resolves a concurrent insertion and removal: `cargo run -p crdt --example 02_set`

use crdt::ReplicaId;
use crdt::replica::Replica;
use crdt::set::{AwSet, LwwSet, RwSet};

/// Whether "tea" is in the set after one replica removes it while the other adds it again. The removal has
/// the later timestamp.
macro_rules! race {
    ($set:ident) => {{
        let [mut a, mut b] = [1, 2].map(|n| Replica::<$set<&str>>::new(ReplicaId::from_u128(n)));
        b.apply(&a.edit(1_000, |set, cx| set.insert("tea", cx)));
        let removed = a.edit(3_000, |set, cx| set.remove(&"tea", cx));
        let added = b.edit(2_000, |set, cx| set.insert("tea", cx));
        a.apply(&added);
        b.apply(&removed);
        assert_eq!(a.value(), b.value());
        a.value().contains(&"tea")
    }};
}

fn main() {
    let (add_wins, remove_wins, last_wins) = (race!(AwSet), race!(RwSet), race!(LwwSet));
    println!("Tea was removed and added again at the same time. Is it in the set?");
    println!("AwSet: {add_wins}, RwSet: {remove_wins}, LwwSet: {last_wins}");
    assert_eq!((add_wins, remove_wins, last_wins), (true, false, false));
}
