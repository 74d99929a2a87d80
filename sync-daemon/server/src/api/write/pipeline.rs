//! [`Write`]: a request to change a document, from the check of its rights to its answer.

use std::sync::Arc;

use crdt::VersionVector;
use crdt::sync::{DocId, Role};
use hyper::StatusCode;
use sync_daemon_services::auth::Denied;
use sync_daemon_services::decision::edit::Edit;
use sync_daemon_services::decision::idempotency::KeyedRequest;
use sync_daemon_services::decision::intent::Intent;
use sync_daemon_services::decision::receipt::Receipt;
use sync_daemon_services::decision::task::Task;

use super::answer::Answer;
use super::concern::Concern;
use super::conditions::Conditions;
use super::{idempotency, over_quota, refused};
use crate::api::Request;
use crate::api::docs::readable_doc;
use crate::api::problem::Problem;
use crate::api::response::{self, Response};

/// A request that may write to its document, and whose parameters are valid.
pub(in crate::api) struct Write {
    intent: Arc<Intent>,
    concern: Concern,
    key: Option<KeyedRequest>,
    /// Whether the request has been counted towards the rate of edits.
    is_counted: bool,
}

impl Write {
    /// Checks all that can be checked without the body. The document is the one that the request's path ends with.
    pub(in crate::api) fn begin(request: &Request) -> Result<Self, Box<Response>> {
        let doc = writable_doc(request)?;
        let conditions = Conditions::parse(request)?;
        let concern = Concern::parse(request)?;
        let intent = conditions.into_intent(request, doc, concern.patience())?;
        let key = idempotency::parse(request, &intent)?;
        Ok(Write { intent, concern, key, is_counted: false })
    }

    /// The write of a command, which has been counted towards the rate of edits, and has an id in place of a key.
    pub(in crate::api) fn of_command(
        request: &Request,
        doc: &DocId,
        conditions: Conditions,
        concern: Concern,
    ) -> Result<Self, Box<Response>> {
        let intent = conditions.into_intent(request, doc.clone(), concern.patience())?;
        Ok(Write { intent, concern, key: None, is_counted: true })
    }

    pub(in crate::api) fn intent(&self) -> &Intent {
        &self.intent
    }

    pub(in crate::api) fn doc(&self) -> &DocId {
        self.intent.doc()
    }

    pub(super) fn has_key(&self) -> bool {
        self.key.is_some()
    }

    /// Counts the request towards the rate of edits, ahead of expensive preparations.
    pub(in crate::api) fn admit(&mut self) -> Result<(), Box<Response>> {
        let (quotas, subject) = (self.intent.documents().quotas(), self.intent.granted().subject());
        quotas.admit_edit(subject, self.doc()).map_err(|it| over_quota(&it))?;
        self.is_counted = true;
        Ok(())
    }

    /// Returns `refusal`, unless the request repeats one that has succeeded. `identity` is what the edit would be
    /// [identified by](Edit::identified_by).
    pub(in crate::api) async fn replay_or(
        mut self,
        identity: &[u8],
        refusal: Box<Response>,
    ) -> Result<Answer, Box<Response>> {
        let Some(key) = self.key.take() else { return Err(refusal) };
        let earlier = key.replay(&self.intent, identity).await.map_err(refused)?;
        self.answer(earlier.ok_or(refusal)?, true).await
    }

    /// Makes the edit, unless a request with the same idempotency key has, and waits for the write concern.
    /// After an error with a 4xx status, nothing was written.
    pub(in crate::api) async fn run(mut self, edit: Edit) -> Result<Answer, Box<Response>> {
        // The token may have expired or been revoked while the body arrived.
        if self.intent.granted().has_expired() {
            return Err(Box::new(response::unauthorized(Denied::Expired)));
        }
        let task = Task::new(&self.intent, edit, self.key.take(), self.is_counted);
        let (receipt, is_replay) = task.run_in_time().await.map_err(refused)?;
        self.answer(receipt, is_replay).await
    }

    /// Makes the edit, however long the store takes, and returns its events. There are none if nothing has changed.
    pub(in crate::api) async fn commit(self, edit: Edit) -> Result<VersionVector, Box<Response>> {
        let task = Task::new(&self.intent, edit, self.key, self.is_counted);
        let (receipt, _) = task.run().await.map_err(refused)?;
        Ok(if receipt.is_changed() { receipt.events().clone() } else { VersionVector::new() })
    }

    async fn answer(self, receipt: Receipt, is_replay: bool) -> Result<Answer, Box<Response>> {
        let reply = self.concern.wait(self.intent.documents(), self.doc(), receipt.events()).await;
        Ok(Answer::new(receipt, reply.map_err(Problem::from)?, is_replay))
    }
}

/// The document of a request, if the client may write to it here.
pub(in crate::api) fn writable_doc(request: &Request) -> Result<DocId, Box<Response>> {
    let doc = readable_doc(request, request.tail())?;
    if !request.access().writes(&doc) {
        return Err(Box::new(request.forbid(StatusCode::FORBIDDEN, "you may read it but not write to it")));
    } else if request.documents().config().role != Role::Daemon {
        let detail = "only daemons run commands and writes, and this peer is an app";
        return Err(Problem::new(StatusCode::FORBIDDEN, "forbidden", detail).into());
    }
    request.documents().check_writable(&doc).map_err(Problem::from)?;
    Ok(doc)
}
