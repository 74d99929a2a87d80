//! CRDTs with common bugs, each of which the kit must find.
//!
//! The gallery tests the kit, and is worth reading before you write your own type. `crdt-fuzz list` describes
//! each bug, and `crdt-fuzz fuzz NAME` draws a counterexample.
//!
//! ```
//! use crdt_kit::gallery;
//! for mistake in gallery::all().iter().take(3) {
//!     let report = mistake.run_while(1, &mut |report| report.schedules < 10_000);
//!     println!("{}: {}", mistake.about(), report.failure.expect("it is found"));
//! }
//! ```

mod bytes;
mod counters;
mod deltas;
mod history;
mod maps;
mod ops;
mod registers;
mod sequences;
mod sets;

use crdt::testkit::Subject;

/// Returns every type in the gallery.
pub fn all() -> Vec<Subject> {
    [
        registers::all(),
        counters::all(),
        sets::all(),
        maps::all(),
        sequences::all(),
        deltas::all(),
        ops::all(),
        bytes::all(),
        history::all(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// Defines a [`Model`](crdt::testkit::Model) that consists of a state `s` and the replica's number `me`.
macro_rules! wrong {
    (
        $(#[$doc:meta])*
        $name:ident($state:ty) -> $view:ty;
        command($cs:pat, $pick:ident) -> $command:ty $make:block
        edit($es:ident, $me:pat, $now:pat, $c:pat) $edit:block
        merge($ms:ident, $other:ident) $merge:block
        view($vs:ident) $show:block
        $(invariant($is:ident) $holds:block)?
    ) => {
        $(#[$doc])*
        #[derive(Clone, Default, Debug)]
        struct $name {
            me: u8,
            s: $state,
        }

        impl crdt::testkit::Model for $name {
            type Command = $command;
            type View = $view;

            fn new(me: u8) -> Self {
                $name { me, s: Default::default() }
            }

            fn command(&self, $pick: &mut crdt::testkit::Pick<'_>) -> $command {
                let $cs = &self.s;
                $make
            }

            fn edit(&mut self, $now: u64, command: &$command) {
                let ($es, $me, $c) = (&mut self.s, self.me, command);
                $edit
            }

            fn merge(&mut self, other: &Self) {
                let ($ms, $other) = (&mut self.s, &other.s);
                $merge
            }

            fn view(&self) -> $view {
                let $vs = &self.s;
                $show
            }

            fn internals(&self) -> Option<String> {
                Some(format!("{:?}", self.s))
            }

            $(fn invariant(&self) -> Result<(), String> {
                let $is = &self.s;
                $holds
            })?
        }
    };
}
use wrong;
