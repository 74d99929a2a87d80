//! `POST /v1/command/NAME`: runs a [`Command`] under the daemon's own replica id, and waits until its write
//! is durable.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use crdt::VersionVector;
use crdt::sync::{DocId, OpenError};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use hyper::StatusCode;
use hyper::header::RETRY_AFTER;

use super::docs::wait_time;
use super::problem::{Problem, shorten};
use super::response::{self, Response, text};
use super::write::concern::{Concern, respond};
use super::write::{self, writable_doc};
use super::{Request, body};
use crate::auth::{Denied, Granted};
use crate::command::{
    self, Command, CommandError, CommandOutcome, CommandReply, CommandRequest, MAX_DISKS, MAX_REQUEST_BYTES,
};
use crate::error::PeerError;
use crate::peer::Peer;
use crate::quota::Exceeded;
use crate::quota::Reservation;

/// How many commands are remembered by their ids.
const MAX_REMEMBERED: usize = 16_384;
/// The longest id of a command, in bytes.
const MAX_ID_BYTES: usize = 64;

/// The result of a command: its new events, or why there are none.
type Execution = Shared<BoxFuture<'static, Result<VersionVector, NotRun>>>;

#[derive(Clone, Debug)]
enum NotRun {
    /// The command would fail on every replica, for this reason.
    Invalid(String),
    /// The daemon's copy of the document is damaged, so it cannot write under its own id.
    Damaged,
    Stopping,
}

/// The latest commands, so that a request that arrives twice runs once.
#[derive(Debug, Default)]
pub(crate) struct RecentCommands(Mutex<Recent>);

#[derive(Debug, Default)]
struct Recent {
    by_id: BTreeMap<(DocId, String), Execution>,
    /// The keys of `by_id`, oldest first.
    order: VecDeque<(DocId, String)>,
}

impl RecentCommands {
    fn contains(&self, doc: &DocId, id: &str) -> bool {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .by_id
            .contains_key(&(doc.clone(), id.to_owned()))
    }

    /// Returns the execution with this id. If there is none, starts `command`, if there is one.
    fn get_or_start(
        &self,
        peer: &Peer,
        doc: &DocId,
        id: String,
        command: Option<Command>,
        subject: Option<Arc<str>>,
    ) -> Option<Execution> {
        let mut recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (doc.clone(), id);
        if let Some(known) = recent.by_id.get(&key) {
            return Some(known.clone());
        }
        // A task of its own finishes even if the client disconnects.
        let task = tokio::spawn(run(peer.clone(), doc.clone(), command?, subject));
        let execution = task.map(|result| result.unwrap_or(Err(NotRun::Stopping))).boxed().shared();
        if recent.order.len() >= MAX_REMEMBERED
            && let Some(oldest) = recent.order.pop_front()
        {
            recent.by_id.remove(&oldest);
        }
        recent.order.push_back(key.clone());
        recent.by_id.insert(key, execution.clone());
        Some(execution)
    }
}

/// Runs the command in the body, or reports on an earlier one. A 4xx status means that nothing was written.
pub(super) async fn post(request: Request) -> Response {
    try_post(request).await.unwrap_or_else(|refusal| *refusal)
}

async fn try_post(mut request: Request) -> Result<Response, Box<Response>> {
    let doc = writable_doc(&request)?;
    let mut permit = body::WRITES.permit();
    let CommandRequest { id, command, disks, wait } = request.json(MAX_REQUEST_BYTES, &mut permit).await?;
    if request.granted().is_ok_and(|granted| granted.has_expired()) {
        return Ok(response::unauthorized(Denied::Expired));
    }
    let disks = disks.unwrap_or(1);
    if !(1..=MAX_ID_BYTES).contains(&id.len()) || !(1..=MAX_DISKS).contains(&disks) {
        let limits =
            format!("`id` must have 1 to {MAX_ID_BYTES} bytes, and `disks` must be 1 to {MAX_DISKS}\n");
        return Ok(text(StatusCode::BAD_REQUEST, &limits));
    }
    let (peer, concern) = (request.peer(), Concern::new(disks, wait_time(wait)));
    let subject = request.granted().ok().and_then(Granted::subject);
    peer.prepare_quotas(&doc).await;
    let mut reservation = Reservation::new(peer.quotas().clone(), subject.cloned(), doc.clone());
    if command.is_some() && !request.recent_commands().contains(&doc, &id) {
        reservation.admit(permit.held()).map_err(|exceeded| over_quota(&exceeded))?;
        // The command runs even if the client disconnects.
        reservation.keep();
    }
    let Some(execution) = request.recent_commands().get_or_start(peer, &doc, id, command, subject.cloned())
    else {
        return Ok(respond(&CommandReply::new(CommandOutcome::Unknown)));
    };
    let result = execution.await;
    drop(permit);
    if !result.as_ref().is_ok_and(|events| !events.is_empty()) {
        reservation.release();
    }
    Ok(match result {
        Ok(events) if events.is_empty() => respond(&CommandReply::new(CommandOutcome::Unchanged)),
        Ok(events) => match concern.wait(peer, &doc, &events).await {
            Ok(reply) => respond(&reply),
            Err(error) => response::unavailable(error),
        },
        Err(NotRun::Invalid(reason)) => {
            respond(&CommandReply { reason: Some(reason), ..CommandReply::new(CommandOutcome::Failed) })
        }
        Err(NotRun::Damaged) => Problem::from(PeerError::Open(OpenError::Lost)).into(),
        Err(NotRun::Stopping) => response::stopping(),
    })
}

async fn run(
    peer: Peer,
    doc: DocId,
    command: Command,
    subject: Option<Arc<str>>,
) -> Result<VersionVector, NotRun> {
    let run = async {
        command::check_name(&doc)?;
        let id = doc.clone();
        if peer.with_doc(&doc, move |driver, _| driver.is_lost(&id)).await? {
            return Err(PeerError::Open(OpenError::Lost).into());
        }
        command.run_for(&peer, &doc, subject).await
    };
    run.await.map_err(|error| match error {
        CommandError::Peer(PeerError::Open(OpenError::Lost)) => NotRun::Damaged,
        CommandError::Peer(PeerError::Stopped) => NotRun::Stopping,
        error => NotRun::Invalid(shorten(&error.to_string())),
    })
}

/// The refusal of a quota, with a reply in place of problem details.
fn over_quota(exceeded: &Exceeded) -> Box<Response> {
    let (refusal, reason) = (write::over_quota(exceeded), Some(exceeded.to_string()));
    let mut response = respond(&CommandReply { reason, ..CommandReply::new(CommandOutcome::Failed) });
    *response.status_mut() = refusal.status();
    response
        .headers_mut()
        .extend(refusal.headers().get(RETRY_AFTER).map(|value| (RETRY_AFTER, value.clone())));
    Box::new(response)
}
