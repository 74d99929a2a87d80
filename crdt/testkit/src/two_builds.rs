//! [`TwoBuilds`] runs two releases of one type in the same schedule.

use crdt_core::testkit::Pick;

use crate::model::{Codec, Deltas, Model, Ops, Reload};

/// A model that tests a release of a type against an earlier one. The odd replicas (B, D and so on) start as `Old`.
///
/// States travel as bytes, which each build must accept from the other. With [`Kit::reload`](crate::Kit::reload), a
/// restart upgrades a replica: `New` loads what `Old` has saved. [`Deltas`] and [`Ops`] work if both builds use the same
/// types for them, such as `Vec<u8>`.
///
/// To depend on both releases, rename one in `Cargo.toml`: `old = { package = "my-crdt", version = "=0.3.0" }`.
///
/// ```
/// use crdt::testkit::{Codec, Kit, Model, Pick, TwoBuilds};
///
/// /// The best score. Release 2 has changed the order of its bytes.
/// #[derive(Clone)]
/// struct Best<const RELEASE: u8>(u16);
///
/// impl<const RELEASE: u8> Model for Best<RELEASE> {
///     type Command = u8;
///     type View = u16;
///     fn new(_me: u8) -> Self {
///         Best(0)
///     }
///     fn command(&self, pick: &mut Pick<'_>) -> u8 {
///         pick.byte()
///     }
///     fn edit(&mut self, _now: u64, &score: &u8) {
///         self.0 = self.0.max(score.into());
///     }
///     fn merge(&mut self, other: &Self) {
///         self.0 = self.0.max(other.0);
///     }
///     fn view(&self) -> u16 {
///         self.0
///     }
/// }
///
/// impl<const RELEASE: u8> Codec for Best<RELEASE> {
///     fn to_bytes(&self) -> Vec<u8> {
///         Vec::from(if RELEASE == 1 { self.0.to_le_bytes() } else { self.0.to_be_bytes() })
///     }
///     fn from_bytes(_me: u8, bytes: &[u8]) -> Result<Self, String> {
///         let bytes = bytes.try_into().map_err(|_| "expected two bytes")?;
///         Ok(Best(if RELEASE == 1 { u16::from_le_bytes(bytes) } else { u16::from_be_bytes(bytes) }))
///     }
/// }
///
/// assert!(Kit::<Best<2>>::new().codec().run(1, 100).passed());
/// assert!(!Kit::<TwoBuilds<Best<2>, Best<1>>>::new().reload().run(1, 100).passed());
/// ```
#[derive(Clone, Debug)]
pub struct TwoBuilds<New, Old> {
    me: u8,
    build: Build<New, Old>,
}

#[derive(Clone, Debug)]
enum Build<New, Old> {
    New(New),
    Old(Old),
}

/// Evaluates the same expression for whichever build a replica runs.
macro_rules! either {
    ($build:expr, $state:ident => $call:expr) => {
        match $build {
            Build::New($state) => $call,
            Build::Old($state) => $call,
        }
    };
}

impl<New: Codec, Old: Codec> TwoBuilds<New, Old> {
    #[allow(clippy::panic)] // The kit reports a panic as a finding.
    fn decoded_as<T: Codec>(&self) -> T {
        let bytes = either!(&self.build, state => state.to_bytes());
        T::from_bytes(self.me, &bytes).unwrap_or_else(|error| {
            let reader = std::any::type_name::<T>();
            panic!("{reader} cannot decode a state of the {} build: {error}", self.build_name())
        })
    }

    fn build_name(&self) -> &'static str {
        match self.build {
            Build::New(_) => "new",
            Build::Old(_) => "old",
        }
    }
}

impl<New, Old> Model for TwoBuilds<New, Old>
where
    New: Codec,
    Old: Codec<Command = New::Command, View = New::View>,
{
    type Command = New::Command;
    type View = New::View;

    fn new(me: u8) -> Self {
        let build = if me % 2 == 1 { Build::Old(Old::new(me)) } else { Build::New(New::new(me)) };
        TwoBuilds { me, build }
    }

    fn command(&self, pick: &mut Pick<'_>) -> Self::Command {
        either!(&self.build, state => state.command(pick))
    }

    fn edit(&mut self, now: u64, command: &Self::Command) {
        either!(&mut self.build, state => state.edit(now, command));
    }

    fn merge(&mut self, other: &Self) {
        either!(&mut self.build, state => state.merge(&other.decoded_as()));
    }

    fn view(&self) -> Self::View {
        either!(&self.build, state => state.view())
    }

    fn invariant(&self) -> Result<(), String> {
        either!(&self.build, state => state.invariant())
    }

    fn internals(&self) -> Option<String> {
        let internals = either!(&self.build, state => state.internals())?;
        Some(format!("{}: {internals}", self.build_name()))
    }

    fn fingerprint(&self) -> Option<String> {
        let fingerprint = either!(&self.build, state => state.fingerprint())?;
        Some(format!("{}: {fingerprint}", self.build_name()))
    }

    fn reborn(&mut self, me: u8) {
        self.me = me;
        // A type with a codec may take its new id from `from_bytes` alone.
        self.build = match self.build {
            Build::New(_) => Build::New(self.decoded_as()),
            Build::Old(_) => Build::Old(self.decoded_as()),
        };
        either!(&mut self.build, state => state.reborn(me));
    }
}

impl<New: Codec, Old: Codec> Reload for TwoBuilds<New, Old> {
    fn reload(&self) -> Self {
        TwoBuilds { me: self.me, build: Build::New(self.decoded_as()) }
    }
}

impl<New, Old> Deltas for TwoBuilds<New, Old>
where
    New: Codec + Deltas,
    Old: Codec<Command = New::Command, View = New::View> + Deltas<Version = New::Version, Delta = New::Delta>,
{
    type Version = New::Version;
    type Delta = New::Delta;

    fn version(&self) -> Self::Version {
        either!(&self.build, state => state.version())
    }

    fn delta_since(&self, since: &Self::Version) -> Self::Delta {
        either!(&self.build, state => state.delta_since(since))
    }

    fn apply_delta(&mut self, delta: &Self::Delta) {
        either!(&mut self.build, state => state.apply_delta(delta));
    }
}

impl<New, Old> Ops for TwoBuilds<New, Old>
where
    New: Codec + Ops,
    Old: Codec<Command = New::Command, View = New::View> + Ops<Op = New::Op>,
{
    type Op = New::Op;

    const CAUSAL: bool = New::CAUSAL || Old::CAUSAL;
    const ONCE: bool = New::ONCE || Old::ONCE;

    fn prepare(&mut self, now: u64, command: &Self::Command) -> Self::Op {
        either!(&mut self.build, state => state.prepare(now, command))
    }

    fn effect(&mut self, op: &Self::Op) {
        either!(&mut self.build, state => state.effect(op));
    }
}
