//! Schedules: the sequences of edits, exchanges and faults that the kit runs.
//!
//! Any eight bytes decode to a valid step, so a fuzzer can mutate any byte and the shrinker can drop any
//! step. The first eight bytes give the number of replicas and their topology.

mod faults;
mod session;

use std::fmt;

use crate::topology::Topology;

/// The form in which replicas exchange edits. If the kit has not enabled a form, the whole state is sent
/// instead.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Form {
    /// The whole state.
    State,
    /// A delta with the edits that the receiver lacks.
    Delta,
    /// Operations, one by one.
    Op,
}

/// One step of a schedule. Replicas are numbered from 0.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// A replica makes an edit.
    Edit {
        /// The replica that edits.
        at: u8,
        /// The bytes from which [`Model::command`](super::Model::command) picks the command.
        bytes: [u8; 5],
    },
    /// A replica immediately receives everything that another has.
    Sync {
        /// The sender.
        from: u8,
        /// The receiver.
        to: u8,
        /// The form of the exchange.
        form: Form,
    },
    /// A replica sends a message, which stays in flight until it is delivered or lost.
    Send {
        /// The sender.
        from: u8,
        /// The receiver.
        to: u8,
        /// The form of the message.
        form: Form,
    },
    /// A message in flight arrives. Any message can be chosen, so messages are reordered.
    Deliver {
        /// The index of the message, starting from the oldest.
        pick: u8,
        /// Whether a duplicate stays in flight.
        again: bool,
    },
    /// A message is lost.
    Lose {
        /// The index of the message, starting from the oldest.
        pick: u8,
    },
    /// The network is partitioned in two.
    Cut {
        /// One bit for each replica, which gives its side of the partition.
        sides: u8,
    },
    /// The partition heals.
    Heal,
    /// A replica restarts from its current state, through its encoding if that is enabled. Messages in flight
    /// to it are lost.
    Restart {
        /// The replica that restarts.
        at: u8,
        /// The arguments for [`damaged`](super::damaged). The kit also decodes a corrupt copy of the state,
        /// which may fail but must not panic.
        damage: [u8; 2],
    },
    /// A replica is backed up.
    Save {
        /// The replica that is backed up.
        at: u8,
    },
    /// A replica is restored from its last backup, or starts empty if it has none.
    Rollback {
        /// The replica that is restored.
        at: u8,
    },
    /// A replica is overwritten with a clone of another, so that both have the same id.
    Copy {
        /// The replica that is cloned.
        of: u8,
        /// The replica that is overwritten.
        at: u8,
    },
    /// A replica's clock is skewed.
    Skew {
        /// The replica whose clock changes.
        at: u8,
        /// The offset from the true time, in milliseconds. The encoding holds up to 32,767 milliseconds,
        /// seconds, minutes or hours, and rounds or clamps other values.
        ms: i64,
    },
    /// A late replica joins.
    Join {
        /// The replica that joins.
        at: u8,
    },
}

/// The kind of a [`Step`], without its arguments.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Kind {
    /// [`Step::Edit`]
    Edit,
    /// [`Step::Sync`]
    Sync,
    /// [`Step::Send`]
    Send,
    /// [`Step::Deliver`] that leaves no duplicate
    Deliver,
    /// [`Step::Deliver`] that leaves a duplicate in flight
    Duplicate,
    /// [`Step::Lose`]
    Lose,
    /// [`Step::Cut`]
    Cut,
    /// [`Step::Heal`]
    Heal,
    /// [`Step::Restart`]
    Restart,
    /// [`Step::Save`]
    Save,
    /// [`Step::Rollback`]
    Rollback,
    /// [`Step::Copy`]
    Copy,
    /// [`Step::Skew`]
    Skew,
    /// [`Step::Join`]
    Join,
}

/// Maps a step's first byte to its kind: each kind takes this many of the 256 values. Replay files depend on
/// this table, so it must never change.
const KINDS: [(Kind, u16); 14] = [
    (Kind::Edit, 88),
    (Kind::Sync, 64),
    (Kind::Send, 24),
    (Kind::Deliver, 20),
    (Kind::Duplicate, 8),
    (Kind::Lose, 8),
    (Kind::Cut, 6),
    (Kind::Heal, 6),
    (Kind::Restart, 8),
    (Kind::Save, 6),
    (Kind::Rollback, 6),
    (Kind::Copy, 4),
    (Kind::Skew, 4),
    (Kind::Join, 4),
];

impl Kind {
    /// All kinds.
    pub const ALL: [Kind; 14] = {
        let mut all = [Kind::Edit; 14];
        let mut i = 0;
        while i < all.len() {
            all[i] = KINDS[i].0;
            i += 1;
        }
        all
    };

    /// Returns the name used in reports.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Edit => "edit",
            Kind::Sync => "sync",
            Kind::Send => "send",
            Kind::Deliver => "deliver",
            Kind::Duplicate => "duplicate",
            Kind::Lose => "lose",
            Kind::Cut => "cut",
            Kind::Heal => "heal",
            Kind::Restart => "restart",
            Kind::Save => "save",
            Kind::Rollback => "rollback",
            Kind::Copy => "copy",
            Kind::Skew => "skew",
            Kind::Join => "join",
        }
    }

    fn of(byte: u8) -> Kind {
        let mut left = u16::from(byte);
        for (kind, n) in KINDS {
            if left < n {
                return kind;
            }
            left -= n;
        }
        Kind::Edit
    }

    /// Returns the lowest byte that decodes to this kind.
    fn byte(self) -> u8 {
        let before = KINDS.iter().take_while(|(kind, _)| *kind != self);
        before.map(|(_, n)| n).sum::<u16>() as u8
    }
}

/// A test case: the replicas, the links between them, and a sequence of steps.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Schedule {
    /// The number of replicas, from 2 to 8.
    pub replicas: u8,
    /// How the replicas are linked.
    pub topology: Topology,
    /// The seed for a random topology. It also selects which values the [ready-made commands](crate::semantics) write,
    /// and whether messages are [combined](crate::CombineDeltas).
    pub graph_seed: u8,
    /// The number of replicas that join late. They are the last ones, and join by [`Step::Join`] or at the
    /// end.
    pub late: u8,
    /// The form of the final exchange between all replicas.
    pub form: Form,
    /// The steps, in order.
    pub steps: Vec<Step>,
}

impl Schedule {
    /// The maximum number of replicas.
    pub const MAX_REPLICAS: u8 = 8;
    /// The maximum number of steps.
    pub const MAX_STEPS: usize = 256;

    /// Decodes a schedule from any bytes. An incomplete last step, and steps beyond
    /// [`MAX_STEPS`](Self::MAX_STEPS), are ignored.
    pub fn from_bytes(bytes: &[u8]) -> Self {
        let mut steps = bytes.as_chunks::<8>().0.iter().copied();
        let [replicas, topology, graph_seed, late, form, ..] = steps.next().unwrap_or_default();
        let replicas = 2 + replicas % (Self::MAX_REPLICAS - 1);
        let topology = topology_of(topology);
        let mut schedule = Schedule {
            replicas,
            topology,
            graph_seed,
            late: late % replicas,
            form: form_of(form),
            steps: vec![],
        };
        let links = schedule.links();
        schedule.steps = steps.take(Self::MAX_STEPS).map(|step| decode(step, replicas, &links)).collect();
        schedule
    }

    /// Encodes the schedule in its canonical form.
    pub fn to_bytes(&self) -> Vec<u8> {
        let links = self.links();
        let topology = TOPOLOGIES.iter().position(|t| *t == self.topology).unwrap_or_default() as u8;
        let head = [self.replicas - 2, topology, self.graph_seed, self.late, self.form as u8, 0, 0, 0];
        let steps = self.steps.iter().map(|step| encode(step, self.replicas, &links));
        std::iter::once(head).chain(steps).flatten().collect()
    }

    /// Returns the pairs of replicas that are linked.
    pub fn links(&self) -> Vec<(usize, usize)> {
        self.topology.edges(usize::from(self.replicas), u64::from(self.graph_seed))
    }

    /// Parses the value of an option that limits the length of schedules.
    pub(super) fn parse_steps(option: &str, value: &str) -> Result<usize, String> {
        let steps = value.trim().parse().ok().filter(|steps| (1..=Self::MAX_STEPS).contains(steps));
        steps.ok_or_else(|| format!("{option} must be between 1 and {}, not {value}", Self::MAX_STEPS))
    }

    pub(super) fn sends_ops(&self) -> bool {
        let has_ops = |step: &Step| {
            matches!(step, Step::Sync { form: Form::Op, .. } | Step::Send { form: Form::Op, .. })
        };
        self.form == Form::Op || self.steps.iter().any(has_ops)
    }
}

const TOPOLOGIES: [Topology; 6] =
    [Topology::Mesh, Topology::Line, Topology::Ring, Topology::Star, Topology::Tree, Topology::Random];

fn topology_of(byte: u8) -> Topology {
    TOPOLOGIES.get(usize::from(byte) % TOPOLOGIES.len()).copied().unwrap_or(Topology::Mesh)
}

fn form_of(byte: u8) -> Form {
    match byte % 3 {
        0 => Form::State,
        1 => Form::Delta,
        _ => Form::Op,
    }
}

/// The units of clock skew, in milliseconds. Each divides the next.
const UNITS: [i64; 4] = [1, 1_000, 60_000, 3_600_000];

fn decode(step: [u8; 8], replicas: u8, links: &[(usize, usize)]) -> Step {
    let [what, a, b, c, d, e, f, g] = step;
    let at = a % replicas;
    let link = || {
        let (from, to) = links.get(usize::from(a) % links.len().max(1)).copied().unwrap_or((0, 1));
        let (from, to) = (from as u8, to as u8);
        if b % 2 == 0 { (from, to) } else { (to, from) }
    };
    match Kind::of(what) {
        // An edit does not use `b`.
        Kind::Edit => Step::Edit { at, bytes: [c, d, e, f, g] },
        Kind::Sync => Step::Sync { from: link().0, to: link().1, form: form_of(c) },
        Kind::Send => Step::Send { from: link().0, to: link().1, form: form_of(c) },
        Kind::Deliver => Step::Deliver { pick: a, again: false },
        Kind::Duplicate => Step::Deliver { pick: a, again: true },
        Kind::Lose => Step::Lose { pick: a },
        Kind::Cut => Step::Cut { sides: a },
        Kind::Heal => Step::Heal,
        Kind::Restart => Step::Restart { at, damage: [c, d] },
        Kind::Save => Step::Save { at },
        Kind::Rollback => Step::Rollback { at },
        Kind::Copy => Step::Copy { at, of: b % replicas },
        Kind::Skew => {
            Step::Skew { at, ms: i64::from(i16::from_le_bytes([c, d])) * UNITS[usize::from(e % 4)] }
        }
        Kind::Join => Step::Join { at },
    }
}

fn encode(step: &Step, replicas: u8, links: &[(usize, usize)]) -> [u8; 8] {
    let what = step.kind().byte();
    let link = |from: u8, to: u8| {
        let (from, to) = (usize::from(from), usize::from(to));
        let at = |pair| links.iter().position(|link| *link == pair);
        match (at((from, to)), at((to, from))) {
            (Some(i), _) => (i as u8, 0),
            (None, Some(i)) => (i as u8, 1),
            (None, None) => (0, 0),
        }
    };
    debug_assert!(replicas <= Schedule::MAX_REPLICAS, "the index of a link must fit in a byte");
    match *step {
        Step::Edit { at, bytes: [c, d, e, f, g] } => [what, at, 0, c, d, e, f, g],
        Step::Sync { from, to, form } | Step::Send { from, to, form } => {
            let (a, b) = link(from, to);
            [what, a, b, form as u8, 0, 0, 0, 0]
        }
        Step::Deliver { pick, .. } | Step::Lose { pick } => [what, pick, 0, 0, 0, 0, 0, 0],
        Step::Cut { sides } => [what, sides, 0, 0, 0, 0, 0, 0],
        Step::Heal => [what, 0, 0, 0, 0, 0, 0, 0],
        Step::Restart { at, damage: [c, d] } => [what, at, 0, c, d, 0, 0, 0],
        Step::Save { at } | Step::Rollback { at } | Step::Join { at } => [what, at, 0, 0, 0, 0, 0, 0],
        Step::Copy { at, of } => [what, at, of, 0, 0, 0, 0, 0],
        Step::Skew { at, ms } => {
            let fits = |unit: &i64| i16::try_from(ms / unit).is_ok();
            let unit = UNITS.iter().position(fits).unwrap_or(UNITS.len() - 1);
            let n = (ms / UNITS[unit]).clamp(i16::MIN.into(), i16::MAX.into()) as i16;
            let [c, d] = n.to_le_bytes();
            [what, at, 0, c, d, unit as u8, 0, 0]
        }
    }
}

impl Step {
    /// Returns the kind of this step.
    pub fn kind(&self) -> Kind {
        match self {
            Step::Edit { .. } => Kind::Edit,
            Step::Sync { .. } => Kind::Sync,
            Step::Send { .. } => Kind::Send,
            Step::Deliver { again: false, .. } => Kind::Deliver,
            Step::Deliver { again: true, .. } => Kind::Duplicate,
            Step::Lose { .. } => Kind::Lose,
            Step::Cut { .. } => Kind::Cut,
            Step::Heal => Kind::Heal,
            Step::Restart { .. } => Kind::Restart,
            Step::Save { .. } => Kind::Save,
            Step::Rollback { .. } => Kind::Rollback,
            Step::Copy { .. } => Kind::Copy,
            Step::Skew { .. } => Kind::Skew,
            Step::Join { .. } => Kind::Join,
        }
    }

    /// Returns the replicas that this step refers to.
    pub(super) fn replicas(&mut self) -> [Option<&mut u8>; 2] {
        match self {
            Step::Edit { at, .. }
            | Step::Restart { at, .. }
            | Step::Save { at }
            | Step::Rollback { at }
            | Step::Skew { at, .. }
            | Step::Join { at } => [Some(at), None],
            Step::Sync { from, to, .. } | Step::Send { from, to, .. } => [Some(from), Some(to)],
            Step::Copy { at, of } => [Some(at), Some(of)],
            Step::Deliver { .. } | Step::Lose { .. } | Step::Cut { .. } | Step::Heal => [None, None],
        }
    }
}

impl fmt::Display for Form {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Form::State => "state",
            Form::Delta => "delta",
            Form::Op => "op",
        })
    }
}

/// Which choices a command can make. Each variant is a format of replay files, and adds to the one before.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Choices {
    /// Further ones are zero. The first format of replay files means this.
    Five,
    Unlimited,
    /// The schedule also selects the values of the ready-made commands.
    WithPalette,
}
