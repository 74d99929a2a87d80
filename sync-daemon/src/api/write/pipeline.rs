//! [`Write`]: a request to change a document, from the check of its rights to its answer.

use crdt::VersionVector;
use crdt::sync::{DocId, Role};
use hyper::StatusCode;

use super::answer::Answer;
use super::concern::Concern;
use super::edit::{Author, Edit};
use super::idempotency::{self, KeyedRequest};
use super::job::Job;
use crate::api::Request;
use crate::api::docs::readable_doc;
use crate::api::etag::Preconditions;
use crate::api::problem::Problem;
use crate::api::response::{self, Response};
use crate::auth::{Denied, Granted};
use crate::authors::Identity;
use crate::error::PeerError;
use crate::peer::Peer;
use crate::peer::loading::Loading;
use crate::quota::{Exceeded, Limit};

/// A request that may write to its document, and whose parameters are valid.
pub(in crate::api) struct Write {
    peer: Peer,
    doc: DocId,
    granted: Granted,
    preconditions: Preconditions,
    concern: Concern,
    key: Option<KeyedRequest>,
    /// Whether the request has been counted towards the rate of edits.
    is_counted: bool,
}

impl Write {
    /// Checks all that can be checked without the body. The document is the one that the request's path ends with.
    pub(in crate::api) fn begin(request: &Request) -> Result<Self, Box<Response>> {
        let doc = writable_doc(request)?;
        Ok(Write {
            peer: request.peer().clone(),
            granted: request.granted().map_err(response::unauthorized)?.clone(),
            preconditions: Preconditions::parse(request.headers()),
            concern: Concern::parse(request)?,
            key: KeyedRequest::parse(request, &doc)?,
            is_counted: false,
            doc,
        })
    }

    pub(in crate::api) fn doc(&self) -> &DocId {
        &self.doc
    }

    pub(super) fn has_key(&self) -> bool {
        self.key.is_some()
    }

    /// Checks the preconditions and the rate of edits ahead of expensive preparations. `version` is the document's
    /// present one. [`run`](Self::run) checks the preconditions again.
    pub(in crate::api) async fn admit(&mut self, version: &VersionVector) -> Result<(), Box<Response>> {
        // A daemon that is catching up may not have the version that the client has seen yet.
        if let Err(problem) = self.preconditions.check_write(version)
            && Loading::of(&self.peer.downgrade(), &self.doc).await.map_err(Problem::from)?.is_none()
        {
            return Err(problem.into());
        }
        self.peer.quotas().admit_edit(self.granted.subject(), &self.doc).map_err(|it| over_quota(&it))?;
        self.is_counted = true;
        Ok(())
    }

    /// Returns `refusal`, unless the request repeats one that has succeeded. `identity` is what the edit would be
    /// [identified by](Edit::identified_by).
    pub(in crate::api) async fn replay_or(
        self,
        identity: &[u8],
        refusal: Box<Response>,
    ) -> Result<Answer, Box<Response>> {
        let Some(key) = &self.key else { return Err(refusal) };
        let receipt =
            key.earlier_receipt(&self.peer, idempotency::digest([identity])).await?.ok_or(refusal)?;
        let reply = self.concern.wait(&self.peer, &self.doc, receipt.events()).await;
        Ok(Answer::new(receipt, reply.map_err(Problem::from)?, true))
    }

    /// Makes the edit, unless a request with the same idempotency key has, and waits for the write concern.
    /// After an error with a 4xx status, nothing was written.
    pub(in crate::api) async fn run(self, edit: Edit) -> Result<Answer, Box<Response>> {
        let Write { peer, doc, granted, preconditions, concern, key, is_counted } = self;
        // The token may have expired or been revoked while the body arrived.
        if granted.has_expired() {
            return Err(Box::new(response::unauthorized(Denied::Expired)));
        }
        let identity = Identity { subject: granted.subject().cloned(), may_relay: granted.access.daemon };
        let (author, digest) = (Author { identity, metrics: peer.metrics().clone() }, edit.digest());
        let job = Job::new(doc.clone(), edit, preconditions, author, peer.quotas().clone(), is_counted);
        let (receipt, is_replay) = match key {
            None => (job.run(&peer).await?, false),
            // A task of its own finishes even if the client disconnects.
            Some(key) => {
                let task = tokio::spawn(key.run_once(peer.clone(), digest, job));
                task.await.map_err(|_| Problem::from(PeerError::Stopped))??
            }
        };
        let reply = concern.wait(&peer, &doc, receipt.events()).await;
        Ok(Answer::new(receipt, reply.map_err(Problem::from)?, is_replay))
    }
}

/// The document of a request, if the client may write to it here.
pub(in crate::api) fn writable_doc(request: &Request) -> Result<DocId, Box<Response>> {
    let doc = readable_doc(request, request.tail())?;
    if !request.access().writes(&doc) {
        return Err(Box::new(request.forbid(StatusCode::FORBIDDEN, "you may read it but not write to it")));
    } else if request.peer().config().role != Role::Daemon {
        let detail = "only daemons run commands and writes, and this peer is an app";
        return Err(Problem::new(StatusCode::FORBIDDEN, "forbidden", detail).into());
    }
    Ok(doc)
}

/// 429 if the request can be repeated soon, and 403 if the quota is used up.
pub(in crate::api) fn over_quota(exceeded: &Exceeded) -> Box<Response> {
    Box::new(if exceeded.limit == Limit::Edits {
        response::with_retry_after(
            1,
            response::problem(StatusCode::TOO_MANY_REQUESTS, "rate_limited", exceeded),
        )
    } else {
        out_of_room(exceeded).into()
    })
}

pub(super) fn out_of_room(exceeded: &Exceeded) -> Problem {
    Problem::new(StatusCode::FORBIDDEN, "quota_exceeded", exceeded)
}
