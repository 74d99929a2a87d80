//! [`Edit`]: the change that a request makes to a document.

use crdt::doc::AnyDoc;
use crdt::sync::Kind;
use crdt::{Replicated, VersionVector};
use sync_daemon_engine::authors;
use sync_daemon_engine::net::budget::Permit;
use sync_daemon_engine::quota::Reservation;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;

use super::base::OnBase;
use super::idempotency::{self, Digest};
use super::intent::Intent;
use super::receipt::Receipt;
use super::refusal::Refusal;
use crate::command::Command;
use crate::content::json::{self, JsonEdit, JsonOptions};
use crate::content::native::{self, NativeError, Rules};
use crate::versions::PendingRestore;

/// A body of at least this many bytes is parsed and applied on a blocking thread.
const LARGE_BYTES: usize = 16 << 10;

/// A change that is applied as a whole or not at all. It can be applied again after the store has refused it.
pub struct Edit {
    change: Change,
    /// The version that a JSON edit is made on, if that is not the present one.
    base: Option<OnBase>,
    /// The kind of document to create. Without one, a missing document is an error.
    creates: Option<Kind>,
    /// What the edit counts for in quotas.
    bytes: usize,
    /// What tells this edit from others with the same idempotency key.
    digest: Option<Digest>,
    /// The memory that the body is charged with.
    _permit: Option<Permit>,
}

enum Change {
    Json(JsonEdit, JsonOptions),
    Native(Vec<u8>),
    Command(Command),
    Restore(Box<PendingRestore>),
}

impl Edit {
    /// Restores a saved version.
    pub fn restore(pending: PendingRestore) -> Self {
        let bytes = usize::try_from(pending.bytes()).unwrap_or(usize::MAX);
        Edit::of(Change::Restore(Box::new(pending))).sized(bytes)
    }

    /// Runs a command, which creates the document if necessary.
    pub fn command(command: Command) -> Self {
        let kind = if matches!(command, Command::Add { .. }) { Kind::TYPED } else { Kind::DOC };
        Edit::of(Change::Command(command)).creating(Some(kind))
    }

    /// Writes JSON.
    pub fn json(edit: JsonEdit, options: JsonOptions) -> Self {
        Edit::of(Change::Json(edit, options))
    }

    /// Merges an update in the format of the document's library.
    pub fn native(update: Vec<u8>) -> Self {
        Edit::of(Change::Native(update))
    }

    fn of(change: Change) -> Self {
        Edit { change, base: None, creates: None, bytes: 0, digest: None, _permit: None }
    }

    /// Sets the size that counts for quotas.
    fn sized(self, bytes: usize) -> Self {
        Edit { bytes, ..self }
    }

    /// Sets what identifies the edit, besides the method, the path and the preconditions of its request.
    pub fn identified_by(self, bytes: &[u8]) -> Self {
        self.with_digest(Some(idempotency::digest([bytes])))
    }

    /// Like [`identified_by`](Self::identified_by), for bytes that are hashed already.
    pub fn with_digest(self, digest: Option<Digest>) -> Self {
        Edit { digest, ..self }
    }

    /// Sets the version that a JSON edit is made on.
    pub fn on(self, base: Option<OnBase>) -> Self {
        Edit { base, ..self }
    }

    /// Sets the kind that a missing document gets.
    pub fn creating(self, creates: Option<Kind>) -> Self {
        Edit { creates, ..self }
    }

    /// Keeps the body's permit until the edit is over, and takes the size from it.
    pub fn holding(self, permit: Permit) -> Self {
        let bytes = permit.held();
        Edit { _permit: Some(permit), ..self }.sized(bytes)
    }

    pub(super) fn creates(&self) -> Option<Kind> {
        self.creates
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn digest(&self) -> Digest {
        self.digest.unwrap_or_default()
    }

    /// The native update, if this is one.
    pub(super) fn update(&self) -> Option<&[u8]> {
        if let Change::Native(update) = &self.change { Some(update) } else { None }
    }

    /// Whether applying it is likely to take more than a millisecond, even in a small document.
    pub(super) fn is_slow(&self) -> bool {
        is_large(self.bytes)
            || self.base.is_some()
            || self.update().is_some_and(native::may_be_slow)
            || matches!(&self.change, Change::Json(edit, _) if edit.may_copy())
            || matches!(self.change, Change::Restore(_))
    }

    /// Whether it is a JSON patch that has conditions. A base never changes, so tests of one need no decision.
    pub(super) fn has_tests(&self) -> bool {
        self.base.is_none() && matches!(&self.change, Change::Json(edit, _) if edit.has_tests())
    }

    /// The receipt of the last application, which has brought `doc` from the version `before` to its present one.
    pub(super) fn receipt(&self, doc: &mut AnyDoc, before: &VersionVector) -> Receipt {
        let receipt = Receipt::of(doc, before, self.update());
        match &self.base {
            Some(base) => base.amend(receipt),
            None => receipt,
        }
    }

    /// Ends an edit whose last application stands.
    pub(super) async fn finish(self, intent: &Intent) {
        if let Change::Restore(pending) = self.change {
            pending.confirm();
        }
        if let Some(base) = self.base {
            base.finish(intent).await;
        }
    }

    /// Applies the edit to the document, and attributes its events. A native update has to follow `rules`.
    /// What a JSON patch copies is added to `reservation`.
    pub(super) fn apply(
        &mut self,
        intent: &Intent,
        doc: &mut AnyDoc,
        rules: &Rules,
        reservation: &mut Reservation,
    ) -> Result<(), Refusal> {
        let (name, subject, now) = (intent.doc(), intent.granted().subject(), platform::wall_clock_ms());
        let attribution = subject.map(|subject| (doc.version().clone(), subject));
        match &mut self.change {
            Change::Json(edit, options) => {
                let mut room = Ok(());
                let admit = &mut |copied| {
                    if copied > 0 {
                        room = reservation.add(copied);
                    }
                    room.is_ok()
                };
                match &mut self.base {
                    Some(base) => base.write(intent, doc, now, edit, options, admit)?,
                    None => json::write_if(doc, now, edit, options, admit).map_err(Refusal::Json)?,
                }
                room.map_err(Refusal::OverQuota)?;
            }
            Change::Command(command) => command.apply_to_any(doc, name, now).map_err(Refusal::Command)?,
            Change::Restore(pending) => pending.try_apply(doc, now).map_err(Refusal::Restore)?,
            Change::Native(update) => {
                let applied = native::apply(doc, update, rules);
                if let Err(NativeError::ForeignAuthor(replica)) = applied
                    && !rules.has_doubts()
                {
                    let metrics = intent.documents().metrics();
                    authors::report_refusal(metrics, name, replica, subject.map(|it| &**it));
                }
                // The events are not the daemon's own, and `apply` has attributed them.
                return applied.map_err(|error| Refusal::Native(with_hint(error, doc)));
            }
        }
        if let Some((before, subject)) = attribution {
            authors::attribute_to_caller(doc, &before, subject.clone());
        }
        Ok(())
    }
}

/// Explains a native update that `doc` has refused. A name without a library's prefix creates a `Doc`, so an
/// invalid update for one is often a valid update with the wrong name.
fn with_hint(error: NativeError, doc: &AnyDoc) -> NativeError {
    match (error, doc) {
        (NativeError::Invalid { format, reason }, AnyDoc::Doc(_)) => {
            let hint = "Yjs documents are named `yjs/ROOM`, and automerge documents `automerge:ID`";
            NativeError::Invalid { format, reason: format!("{reason}; {hint}") }
        }
        (error, _) => error,
    }
}

/// Whether a body of this size is worth a blocking thread.
pub fn is_large(bytes: usize) -> bool {
    bytes >= LARGE_BYTES
}

/// Runs `work` on a blocking thread if it is slow, and otherwise at once.
pub async fn offload_if<R: Send + 'static>(
    is_slow: bool,
    work: impl FnOnce() -> R + Send + 'static,
) -> Result<R, PeerError> {
    if is_slow { platform::offload(work).await.ok_or(PeerError::Panicked) } else { Ok(work()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_patch_is_slow_if_it_may_copy() {
        for (op, is_slow) in [("copy", true), ("move", true), ("add", false)] {
            let text = format!(r#"[{{"op":"{op}","from":"/a","path":"/b","value":1}}]"#);
            let patch = JsonEdit::parse_json_patch(text.as_bytes()).unwrap();
            assert_eq!(
                Edit::json(patch, JsonOptions::default()).sized(text.len()).is_slow(),
                is_slow,
                "{op}"
            );
        }
    }
}
