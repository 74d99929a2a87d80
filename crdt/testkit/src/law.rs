//! The laws that the kit checks, and the record of a violation.

use std::fmt;

use crate::raised::Raised;

/// A property that a CRDT must satisfy. Below, `⊔` is [`Model::merge`](super::Model::merge), and states are
/// compared by their [views](super::Model::view).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub enum Law {
    /// `a ⊔ b` equals `b ⊔ a`.
    Commutative,
    /// `(a ⊔ b) ⊔ c` equals `a ⊔ (b ⊔ c)`.
    Associative,
    /// `a ⊔ a` equals `a`, and merging a state twice equals merging it once.
    Idempotent,
    /// Edits and merges only move a state up the lattice: merging an earlier state back in changes nothing.
    Inflation,
    /// Applying a delta has the same effect as merging the whole state.
    DeltaIsState,
    /// Applying operations has the same effect as merging the whole state.
    OpIsState,
    /// An encoded state decodes to an equal state, which encodes to the same bytes.
    RoundTrip,
    /// Equal states encode to equal bytes.
    EqualBytes,
    /// Replicas that have seen the same edits are equal, however the edits reached them.
    Convergence,
    /// A replica's view is what the [specification](super::Spec) computes from the edits it has seen.
    Spec,
    /// The type's own [invariant](super::Model::invariant) holds.
    Invariant,
    /// The type never panics. In another process, it also never raises an error, crashes or hangs.
    NoPanic,
    /// In a live system, an edit that was reported as saved survives when processes are killed.
    Durability,
    /// In a live system, a connected replica reports its edits as saved within the kit's patience.
    Progress,
}

impl Law {
    /// All laws of simulated replicas, that is, all but [`Durability`](Law::Durability) and
    /// [`Progress`](Law::Progress).
    pub const ALL: [Law; 12] = [
        Law::Commutative,
        Law::Associative,
        Law::Idempotent,
        Law::Inflation,
        Law::DeltaIsState,
        Law::OpIsState,
        Law::RoundTrip,
        Law::EqualBytes,
        Law::Convergence,
        Law::Spec,
        Law::Invariant,
        Law::NoPanic,
    ];

    /// Returns the name used in reports.
    pub fn name(self) -> &'static str {
        match self {
            Law::Commutative => "commutative",
            Law::Associative => "associative",
            Law::Idempotent => "idempotent",
            Law::Inflation => "inflation",
            Law::DeltaIsState => "delta-is-state",
            Law::OpIsState => "op-is-state",
            Law::RoundTrip => "round-trip",
            Law::EqualBytes => "equal-bytes",
            Law::Convergence => "convergence",
            Law::Spec => "specification",
            Law::Invariant => "invariant",
            Law::NoPanic => "no-panic",
            Law::Durability => "durability",
            Law::Progress => "progress",
        }
    }

    /// Returns a one-line description of a violation of this law.
    pub fn broken(self) -> &'static str {
        match self {
            Law::Commutative => "the result of a merge depends on its direction",
            Law::Associative => "the result of merging three states depends on their grouping",
            Law::Idempotent => "merging the same state again changes the result",
            Law::Inflation => "merging an earlier state back in changes the result",
            Law::DeltaIsState => "applying a delta differs from merging the whole state",
            Law::OpIsState => "applying operations differs from merging the whole state",
            Law::RoundTrip => "a state does not survive encoding and decoding",
            Law::EqualBytes => "equal states have different bytes",
            Law::Convergence => "replicas that have seen the same edits differ",
            Law::Spec => "a replica differs from the specification",
            Law::Invariant => "the type's invariant does not hold",
            Law::NoPanic => "the type panics",
            Law::Durability => "an edit that was reported as saved is lost",
            Law::Progress => "a connected replica does not report its edits as saved",
        }
    }
}

impl fmt::Display for Law {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

pub(super) type Checked<R = ()> = Result<R, Box<Broken>>;

/// A violation of a law, with the evidence.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Broken {
    pub(super) law: Law,
    /// The replicas involved.
    pub(super) at: Vec<u8>,
    /// The label and value of each side of the comparison.
    pub(super) sides: Vec<(String, String)>,
    /// Where the error comes from, if the type has raised one.
    pub(super) origin: Option<String>,
    /// Whether the build that the type is compared with fails on the same schedule.
    pub(super) is_shared: bool,
}

impl Broken {
    pub(super) fn new(law: Law, at: &[u8], sides: &[(impl AsRef<str>, String)]) -> Box<Self> {
        let sides = sides.iter().map(|(label, value)| (label.as_ref().to_owned(), value.clone())).collect();
        Box::new(Broken { law, at: at.to_vec(), sides, origin: None, is_shared: false })
    }

    /// A violation that the type has reported with this text, which may be that of a [`Raised`].
    pub(super) fn raised(law: Law, at: &[u8], label: &str, text: &str) -> Box<Self> {
        let Raised { message, origin, stack } = Raised::parse(text);
        let mut broken = Broken::new(law, at, &[(label, message.to_owned())]);
        broken.origin = origin.map(str::to_owned);
        for (index, frame) in stack.into_iter().enumerate() {
            let label = if index == 0 { "stack" } else { "" };
            broken.sides.push((label.to_owned(), frame.to_owned()));
        }
        broken
    }
}

/// Returns the letter that stands for a replica in diagrams.
pub(super) fn letter(replica: u8) -> char {
    char::from(b'A' + replica % 26)
}
