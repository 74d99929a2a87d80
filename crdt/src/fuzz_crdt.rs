//! The macro that turns a model into a test. It is defined here so that its only path is `crdt::fuzz_crdt`.

/// Defines a test that checks every law on a type, first exhaustively on small schedules and then on 2,000
/// random ones.
///
/// `fuzz_crdt!(name: Type)` defines the test `name` for a type that implements [`Model`](crate::testkit::Model). Further arguments
/// call the builder methods of [`Kit`](crate::testkit::Kit), such as `deltas`, `ops`, `codec`, `add_wins_set`, `rollback` and
/// `replicas(2..=5)`.
///
/// A failure is saved, and tried first in later runs. The test reads these environment variables:
///
/// - `CRDT_FUZZ_OUT` names the folder of saved failures, which is `target/crdt-fuzz` by default.
/// - `CRDT_FUZZ_INTERNALS=1` draws the replicas' [internal states](crate::testkit::Model::internals).
/// - `CRDT_FUZZ` sets the number of random schedules.
/// - `CRDT_FUZZ_STEPS` sets their greatest length, up to 256.
/// - `CRDT_FUZZ_SEED` sets their seed, which is 1 by default.
/// - `CRDT_FUZZ_ISOLATE=2` runs the random schedules in child processes first. A crash, such as a stack overflow, or a
///   schedule that takes over two seconds, is then shrunk and saved like any failure.
/// - `CRDT_FUZZ_REPLAY` names a replay file to run instead.
///
/// ```
/// # use crdt::testkit::{Model, Pick};
/// # #[derive(Clone)]
/// # struct Highest(u8);
/// # impl Model for Highest {
/// #     type Command = u8;
/// #     type View = u8;
/// #     fn new(_me: u8) -> Self { Highest(0) }
/// #     fn command(&self, pick: &mut Pick<'_>) -> u8 { pick.byte() }
/// #     fn edit(&mut self, _now: u64, command: &u8) { self.0 = self.0.max(*command) }
/// #     fn merge(&mut self, other: &Self) { self.0 = self.0.max(other.0) }
/// #     fn view(&self) -> u8 { self.0 }
/// # }
/// crdt::fuzz_crdt!(highest: Highest);
/// crdt::fuzz_crdt!(highest_from_backups: Highest, rollback, replicas(2..=5));
/// ```
#[macro_export]
macro_rules! fuzz_crdt {
    ($name:ident: $type:ty $(, $option:ident $(($($arg:expr),*))?)* $(,)?) => {
        #[test]
        fn $name() {
            let kit = $crate::testkit::Kit::<$type>::new()$(.$option($($($arg),*)?))*;
            $crate::testkit::test(&kit, concat!(module_path!(), "::", stringify!($name)), env!("CARGO_MANIFEST_DIR"));
        }
    };
}
