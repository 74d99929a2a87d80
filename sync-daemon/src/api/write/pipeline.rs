//! [`Write`]: a request to change a document, from the check of its rights to its answer.

use crdt::sync::{DocId, Role};
use hyper::StatusCode;

use super::answer::Answer;
use super::concern::Concern;
use super::edit::{Author, Edit};
use super::idempotency::KeyedRequest;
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
use crate::quota::{Exceeded, Limit};

/// A request that may write to its document, and whose parameters are valid.
pub(in crate::api) struct Write {
    peer: Peer,
    doc: DocId,
    granted: Granted,
    preconditions: Preconditions,
    concern: Concern,
    key: Option<KeyedRequest>,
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
            doc,
        })
    }

    pub(in crate::api) fn doc(&self) -> &DocId {
        &self.doc
    }

    pub(super) fn has_key(&self) -> bool {
        self.key.is_some()
    }

    /// Makes the edit, unless a request with the same idempotency key has, and waits for the write concern.
    /// After an error with a 4xx status, nothing was written.
    pub(in crate::api) async fn run(self, edit: Edit) -> Result<Answer, Box<Response>> {
        let Write { peer, doc, granted, preconditions, concern, key } = self;
        // The token may have expired or been revoked while the body arrived.
        if granted.has_expired() {
            return Err(Box::new(response::unauthorized(Denied::Expired)));
        }
        let identity = Identity { subject: granted.subject().cloned(), may_relay: granted.access.daemon };
        let (author, digest) = (Author { identity, metrics: peer.metrics().clone() }, edit.digest());
        let job = Job::new(doc.clone(), edit, preconditions, author, peer.quotas().clone());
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
        response::problem(StatusCode::FORBIDDEN, "quota_exceeded", exceeded)
    })
}
