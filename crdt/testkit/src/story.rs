//! [`Counterexample`] presents a run as text, as a diagram, as a replay and as a regression test.

mod html;

use std::fmt;

use crdt_core::messages;

use data_encoding::HEXLOWER_PERMISSIVE;

use super::identity::Identity;
use super::law::{Broken, Law};
use super::picture;
use super::saved_commands::one_line;
use super::schedule::{Choices, Schedule};
use super::trace::{Mark, Trace};

/// The trace of one run, usually a shrunk counterexample to a law. `Display` draws it as text.
#[derive(Clone, Debug)]
pub struct Counterexample {
    pub(super) schedule: Schedule,
    /// The number of steps before shrinking.
    pub(super) from: usize,
    pub(super) trace: Trace,
    /// A line about where the run comes from or how well it repeats.
    pub(super) remark: Option<String>,
    /// What the failure was before shrinking.
    pub(super) found_as: Option<Identity>,
    choices: Choices,
    shows_internals: bool,
}

/// The error for text that is not a valid replay.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct BadReplay;

messages! { BadReplay {
    BadReplay => "invalid replay: expected `{VERSION}` followed by hexadecimal bytes (lines that start with # are ignored)",
} }

/// Why a replay failed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum ReplayError {
    /// The text is not a valid replay.
    Text(BadReplay),
    /// A law does not hold.
    Failed(Box<Counterexample>),
}

messages! { ReplayError {
    Self::Text(error) => "{error}",
    Self::Failed(story) => "{story}",
} }

impl From<BadReplay> for ReplayError {
    fn from(error: BadReplay) -> Self {
        Self::Text(error)
    }
}

/// The outcome of a run without a failure.
pub(super) const HOLDS: &str = "holds";
/// The first word of a replay.
const VERSION: &str = "crdt-fuzz/1";
/// The first word if a command has made more than five choices.
const VERSION_UNLIMITED: &str = "crdt-fuzz/1+";
/// The first word if a ready-made command could write repeated or empty values.
const VERSION_WITH_PALETTE: &str = "crdt-fuzz/1++";

impl Counterexample {
    pub(super) fn new(schedule: Schedule, choices: Choices, trace: Trace) -> Self {
        Counterexample {
            from: schedule.steps.len(),
            schedule,
            trace,
            remark: None,
            found_as: None,
            choices,
            shows_internals: false,
        }
    }

    /// Makes the text and the SVG show each replica's [internal state](super::Model::internals) below its view. The HTML
    /// page always has them.
    pub fn with_internals(self) -> Self {
        Counterexample { shows_internals: true, ..self }
    }

    /// Returns the law that failed, or `None` if every law held.
    pub fn law(&self) -> Option<Law> {
        self.trace.broken.as_ref().map(|broken| broken.law)
    }

    pub(super) fn identity(&self) -> Option<Identity> {
        self.trace.broken.as_ref().map(Broken::identity)
    }

    /// The command of each edit.
    pub(super) fn commands(&self) -> Vec<String> {
        let mut commands = Vec::new();
        for (mark, _) in &self.trace.marks {
            if let Mark::Edit { label, .. } = mark {
                // A label starts with the number of its edit.
                commands.push(one_line(label.split_once(": ").map_or(label, |(_, command)| command)));
            }
        }
        commands
    }

    /// Returns the name of the law that failed, or `holds`.
    pub fn outcome(&self) -> &'static str {
        self.law().map_or(HOLDS, Law::name)
    }

    /// Returns the label and value of each side of the failed comparison.
    pub fn sides(&self) -> &[(String, String)] {
        self.trace.broken.as_ref().map_or(&[], |broken| &broken.sides)
    }

    /// Returns the schedule that was run.
    pub fn schedule(&self) -> &Schedule {
        &self.schedule
    }

    /// Returns the number of steps that the schedule had before shrinking.
    pub fn found_with(&self) -> usize {
        self.from
    }

    /// Returns a line of text from which [`Kit::replay`](super::Kit::replay) reproduces the run on any
    /// machine.
    pub fn replay(&self) -> String {
        replay_line(&self.schedule, self.choices)
    }

    /// Returns the source code of a test that replays the run. `kit` is a Rust expression that builds the
    /// kit.
    pub fn regression_test(&self, name: &str, kit: &str) -> String {
        let name: String = name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect();
        let law = self.outcome().replace('-', "_");
        format!(
            "/// {}.\n#[test]\nfn {name}_{law}() {{\n    let kit = {kit};\n    kit.replay(\"{}\").unwrap_or_else(|story| panic!(\"{{story}}\"));\n}}\n",
            self.law().map_or("every law holds", Law::broken),
            self.replay()
        )
    }

    /// Returns a space-time diagram as SVG, with replicas as lines, messages as arrows and faults as symbols.
    /// It supports light and dark themes.
    pub fn svg(&self) -> String {
        picture::svg::draw(&self.trace, self.shows_internals)
    }

    /// Returns an HTML page with the diagram, the failed comparison and the replay line.
    pub fn html(&self, title: &str) -> String {
        html::page(self, title)
    }
}

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(law) = self.law() {
            writeln!(f, "law broken: {law}: {}", law.broken())?;
            writeln!(f, "found with {} steps, shrunk to {}", self.from, self.schedule.steps.len())?;
            self.remark.iter().try_for_each(|remark| writeln!(f, "{remark}"))?;
            writeln!(f)?;
        }
        f.write_str(&picture::text::draw(&self.trace, self.shows_internals))?;
        writeln!(f, "\nreplay: {}", self.replay())
    }
}

pub(super) fn replay_line(schedule: &Schedule, choices: Choices) -> String {
    let steps = schedule.to_bytes();
    let steps = steps.chunks(8).map(|step| HEXLOWER_PERMISSIVE.encode(step));
    let version = match choices {
        Choices::Five => VERSION,
        Choices::Unlimited => VERSION_UNLIMITED,
        Choices::WithPalette => VERSION_WITH_PALETTE,
    };
    format!("{version} {}", steps.collect::<Vec<_>>().join(" "))
}

/// Parses the output of [`Counterexample::replay`].
pub(super) fn parse(text: &str) -> Result<(Schedule, Choices), BadReplay> {
    let lines = crdt_input::trim(text).lines().filter(|line| !line.trim_start().starts_with('#'));
    let words: Vec<&str> = lines.flat_map(str::split_whitespace).collect();
    let (version, words) = words.split_first().ok_or(BadReplay)?;
    let choices = match *version {
        VERSION => Choices::Five,
        VERSION_UNLIMITED => Choices::Unlimited,
        VERSION_WITH_PALETTE => Choices::WithPalette,
        _ => return Err(BadReplay),
    };
    let bytes = HEXLOWER_PERMISSIVE.decode(words.concat().as_bytes()).map_err(|_| BadReplay)?;
    if bytes.is_empty() || !bytes.len().is_multiple_of(8) {
        return Err(BadReplay);
    }
    Ok((Schedule::from_bytes(&bytes), choices))
}
