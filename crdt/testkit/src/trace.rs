//! [`Trace`] records a run so that it can be drawn.

use super::law::{Broken, letter};
use super::schedule::Form;

/// One event of a run.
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
    Join {
        at: u8,
    },
    /// A fault or another event of one replica, with its symbol.
    Note {
        at: u8,
        sign: char,
        label: String,
    },
    /// An event that concerns all replicas.
    Rule(&'static str),
    /// The faults end, and all replicas exchange everything.
    Settle,
    /// A replica is read. Only its view is drawn.
    Read {
        at: u8,
    },
}

/// A replica after an event.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Snapshot {
    pub(super) at: u8,
    pub(super) view: String,
    pub(super) internals: Option<String>,
}

/// A replica at the end of a run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct End {
    pub(super) at: u8,
    pub(super) view: String,
    /// The edits that it has seen. In a live system they are unknown.
    pub(super) known: Option<Vec<usize>>,
}

impl End {
    /// Returns the words that come before the view in a sentence.
    pub(super) fn caption(&self) -> String {
        let name = letter(self.at);
        match self.known.as_deref() {
            None => format!("{name} shows"),
            Some([]) => format!("{name} knows no edits and shows"),
            Some(known) => {
                let numbers = Vec::from_iter(known.iter().map(|edit| (edit + 1).to_string()));
                format!("{name} knows edits {} and shows", numbers.join(", "))
            }
        }
    }
}

/// The events of one run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Trace {
    pub(super) replicas: u8,
    /// The server of a live system. Only a new device comes after it.
    pub(super) server: Option<u8>,
    /// Each event, with the replica that it has changed.
    pub(super) marks: Vec<(Mark, Option<Snapshot>)>,
    pub(super) ends: Vec<End>,
    pub(super) broken: Option<Broken>,
}

impl Trace {
    pub(super) fn new(replicas: u8) -> Self {
        Trace { replicas, server: None, marks: Vec::new(), ends: Vec::new(), broken: None }
    }

    pub(super) fn name(&self, at: u8) -> String {
        match self.server {
            Some(server) if at == server => "server".to_owned(),
            Some(server) if at > server => "new".to_owned(),
            _ => letter(at).to_string(),
        }
    }

    pub(super) fn joins_late(&self, at: u8) -> bool {
        self.marks.iter().any(|(mark, _)| *mark == Mark::Join { at })
    }

    pub(super) fn has_internals(&self) -> bool {
        self.marks.iter().flat_map(|(_, snapshot)| snapshot).any(|snapshot| snapshot.internals.is_some())
    }
}
