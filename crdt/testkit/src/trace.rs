//! [`Trace`] records a run so that it can be drawn.

use super::law::Broken;
use super::schedule::Form;

/// One thing that happened.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Mark {
    Edit {
        at: u8,
        label: String,
    },
    Sync {
        from: u8,
        to: u8,
        form: Form,
    },
    Send {
        from: u8,
        to: u8,
        form: Form,
        number: usize,
    },
    Arrive {
        from: u8,
        to: u8,
        form: Form,
        number: usize,
        again: bool,
    },
    Lost {
        from: u8,
        to: u8,
        number: usize,
    },
    Cut {
        sides: u8,
    },
    Heal,
    Restart {
        at: u8,
    },
    Save {
        at: u8,
    },
    Rollback {
        at: u8,
    },
    Copy {
        at: u8,
        of: u8,
    },
    Skew {
        at: u8,
        ms: i64,
    },
    Join {
        at: u8,
    },
    /// From here on there are no faults: everyone exchanges.
    Settle,
}

/// What happened in one run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Trace {
    pub(super) replicas: u8,
    /// Each mark, with the replica that it changed and that replica's new view.
    pub(super) marks: Vec<(Mark, Option<(u8, String)>)>,
    /// Each replica's final view, and the numbers of the edits it had seen.
    pub(super) ends: Vec<(String, Vec<usize>)>,
    pub(super) broken: Option<Broken>,
}

impl Trace {
    pub(super) fn new(replicas: u8) -> Self {
        Trace { replicas, marks: Vec::new(), ends: Vec::new(), broken: None }
    }
}
