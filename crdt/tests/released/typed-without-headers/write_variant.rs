//! Writes `banned.bin` with release 0.6.0; see README.md. The argument is the path of `golden/typed-struct.bin`.

use crdt::counter::PnCounter;
use crdt::map::OrMap;
use crdt::one_of::OneOf;
use crdt::register::LwwRegister;
use crdt::typed::TypedDoc;
use crdt::{Crdt, Delta, ReplicaId, Replicated, VersionVector};

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
struct Book {
    title: LwwRegister<String>,
    recipes: OrMap<String, Recipe>,
    status: OneOf<Status>,
}

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
struct Recipe {
    stars: PnCounter,
}

#[derive(Crdt, Clone, PartialEq, Debug)]
enum Status {
    Draft,
    Printed { copies: PnCounter },
    Banned,
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let released = std::fs::read(std::env::args().nth(1).ok_or("the path is missing")?)?;
    let mut doc = TypedDoc::new(ReplicaId::from_u128(3));
    doc.apply(&Delta::from_bytes(&released)?)?;
    doc.update(2_000_000_000_000, |book: &mut Book, cx| {
        Status::banned(&mut book.status, cx);
        book.title.set("Banned".into(), cx);
        book.recipes.update("soup".into(), cx, |it, cx| it.stars.add(1, cx));
    })?;
    Ok(std::fs::write("banned.bin", doc.delta_since(&VersionVector::new()).to_bytes())?)
}
