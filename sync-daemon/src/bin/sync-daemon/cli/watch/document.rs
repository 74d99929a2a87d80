//! Follows the content of one document, through a replica of it.

use std::time::Duration;

use anyhow::bail;
use crdt::doc::{AnyDoc, Patch, Value};
use crdt::sync::Kind;
use crdt::{Doc, ReplicaId, Replicated, VersionVector};
use serde_json::json;
use sync_daemon::{Event, PeerError};
use tokio::sync::broadcast::{self, error::RecvError};

use super::{Printer, patch};
use crate::cli::client::Client;
use crate::cli::session::Session;
use crate::cli::typed;
use crate::output::{self, errln};

/// How long a daemon may take to say whether a new link has the document.
const DECIDED_WITHIN: Duration = Duration::from_secs(10);

pub(super) struct Watcher {
    session: Session,
    events: broadcast::Receiver<Event>,
    source: Source,
    host: String,
}

/// Where the changes come from, which depends on the kind of the document.
enum Source {
    /// The document does not exist yet.
    Absent,
    /// A [`Doc`] that records patches.
    Patches,
    /// A Yjs or automerge document, with its last value.
    Compared(Value),
    /// A typed document, with its last value.
    Values(Option<serde_json::Value>),
}

enum Change {
    Patch(Patch),
    /// The whole new value of a typed document.
    Value(serde_json::Value),
}

impl Watcher {
    /// Loads the document. What it has now does not count as a change.
    pub(super) async fn connect(name: &str, client: Client) -> anyhow::Result<Watcher> {
        let (host, timeout) = (client.host().to_owned(), client.timeout());
        let session = Session::connect(name.parse()?, client, timeout).await?;
        let mut watcher = Watcher { events: session.peer().events(), session, source: Source::Absent, host };
        watcher.changes().await?;
        if matches!(watcher.source, Source::Absent) && name.ends_with(['/', '*']) {
            errln!("waiting for a document named {name}; to watch all documents with a prefix, use --prefix");
        }
        Ok(watcher)
    }

    /// Prints changes until the printer has had enough, or the document is deleted.
    pub(super) async fn follow(&mut self, printer: &mut Printer) -> anyhow::Result<()> {
        while !printer.is_done() {
            match self.events.recv().await {
                // The session has only this document, and lost events may have been about it.
                Ok(Event::Changed { .. } | Event::Deleted { .. }) | Err(RecvError::Lagged(_)) => {
                    if self.session.kind().await? == Some(Kind::DELETED) {
                        errln!("{} was deleted", self.session.doc());
                        break;
                    }
                    self.changes().await?.iter().try_for_each(|change| change.print(printer))?;
                }
                Ok(Event::Disconnected { .. }) => errln!("lost the connection to the daemon; reconnecting"),
                // The permissions of a new link may be fewer.
                Ok(Event::Connected { .. }) => {
                    let synced = self.session.peer().wait_synced(self.session.doc());
                    if let Ok(Err(PeerError::NotCarried { .. })) =
                        tokio::time::timeout(DECIDED_WITHIN, synced).await
                    {
                        bail!(
                            "the access token no longer allows {}, or the daemon no longer carries it",
                            self.session.doc()
                        );
                    }
                }
                Ok(Event::TurnedAway { reason, .. }) => {
                    bail!("cannot reconnect to the daemon at {}: {reason}", self.host)
                }
                Ok(_) => {}
                Err(RecvError::Closed) => break,
            }
        }
        Ok(())
    }

    pub(super) async fn close(self) {
        self.session.peer().shutdown().await;
    }

    /// Returns the changes since the last call.
    async fn changes(&mut self) -> anyhow::Result<Vec<Change>> {
        let (peer, doc) = (self.session.peer(), self.session.doc());
        if matches!(self.source, Source::Absent) {
            match self.session.kind().await? {
                None => return Ok(Vec::new()),
                Some(Kind::TYPED) => self.source = Source::Values(None),
                Some(Kind::YJS | Kind::AUTOMERGE) => self.source = Source::Compared(Value::Map([].into())),
                Some(_) => {}
            }
        }
        let patches = match &mut self.source {
            Source::Values(last) => {
                let value = typed::value(&self.session).await?.filter(|value| last.as_ref() != Some(value));
                return Ok(Vec::from_iter(value.map(|value| Change::Value(last.insert(value).clone()))));
            }
            // Only a document that was deleted a moment ago has a value that is not a map.
            Source::Compared(last) => match peer.read_any(doc, AnyDoc::value).await? {
                Some(value @ Value::Map(_)) => patch::between(&std::mem::replace(last, value), last),
                _ => Vec::new(),
            },
            Source::Patches => peer.patches(doc).await?,
            Source::Absent => {
                self.source = Source::Patches;
                // This fails if the document is already deleted, in which case no event would report it.
                peer.edit(doc, |doc, _| start_recording(doc)).await?.value?
            }
        };
        Ok(patches.into_iter().map(Change::Patch).collect())
    }
}

impl Change {
    fn print(&self, printer: &mut Printer) -> Result<(), output::WriteError> {
        match self {
            Change::Patch(patch) => printer.print(|| patch::to_line(patch), || patch::to_json(patch)),
            Change::Value(value) => printer
                .print(|| output::escape_json(&value.to_string()), || json!({"path": "", "value": value})),
        }
    }
}

/// Makes a document record its patches, and returns those that lead to its current content.
fn start_recording(doc: &mut Doc) -> Result<Vec<Patch>, crdt::ApplyError> {
    doc.record_patches();
    let mut copy = Doc::new(ReplicaId::MIN);
    copy.record_patches();
    copy.apply(&doc.delta_since(&VersionVector::new()))?;
    Ok(copy.take_patches())
}
