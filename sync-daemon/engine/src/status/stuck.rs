//! [`StuckDocument`]: a document that does not sync over a link.

use crdt::doc::AnyDoc;
use crdt::sync::{LinkId, Node};
use serde::{Deserialize, Serialize};
use sync_daemon_store::reserved;

use super::Status;

/// How many stuck documents a status lists.
pub(super) const MAX_STUCK: usize = 100;

/// A document that does not sync with a linked daemon, because one of the two refuses the other's edits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StuckDocument {
    /// Its name.
    pub doc: String,
    /// The name of the other daemon.
    pub peer: String,
    /// The cause, in words.
    pub cause: String,
}

impl Status {
    /// Adds the stuck documents of a lane, and lists those whose names start with `prefix`. Call it after the lag has been
    /// added, which counts an event as confirmed once it is received.
    pub(crate) fn add_stuck(&mut self, node: &Node<AnyDoc>, prefix: &str) {
        for link in &mut self.links {
            let mut unconfirmed = 0_u64;
            for stuck in node.stuck(LinkId(link.link)) {
                link.stuck += 1;
                unconfirmed = unconfirmed.saturating_add(stuck.unconfirmed);

                let (doc, cause) = match reserved::owner(stuck.doc) {
                    Some(owner) => (owner.name(), format!("an attachment: {}", stuck.cause)),
                    None => (stuck.doc.name(), stuck.cause.to_owned()),
                };
                if self.stuck.len() < MAX_STUCK && doc.as_str().starts_with(prefix) {
                    self.stuck.push(StuckDocument { doc: doc.to_string(), peer: link.name.clone(), cause });
                }
            }
            if link.stuck == 0 {
                continue;
            }
            link.catching_up = true;
            link.behind = link.behind.max(unconfirmed);
            // A configured peer has the same figure as its link.
            for reached in self.reached.values_mut().filter(|reached| reached.id.to_string() == link.id) {
                reached.lag.events = reached.lag.events.max(unconfirmed);
            }
        }
    }
}
