//! `POST /v1/command/NAME`: runs a [`Command`] under the daemon's own replica id, and waits until its write
//! is durable.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use crdt::VersionVector;
use crdt::sync::{DocId, OpenError, Role};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use hyper::StatusCode;
use tokio::time::Instant;

use super::docs::{readable_doc, wait_time};
use super::problem::shorten;
use super::response::{self, Response, text};
use super::{Request, body};
use crate::auth::{Denied, Granted};
use crate::command::{
    self, Command, CommandError, CommandOutcome, CommandReply, CommandRequest, MAX_DISKS, MAX_REQUEST_BYTES,
};
use crate::error::PeerError;
use crate::peer::Peer;
use crate::peer::write_concern::WriteConcern;
use crate::quota::{Exceeded, Limit};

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
    let (peer, deadline) = (request.peer(), Instant::now() + wait_time(wait));
    let subject = request.granted().ok().and_then(Granted::subject);
    if command.is_some() && !request.recent_commands().contains(&doc, &id) {
        peer.quotas()
            .admit_request(subject, &doc, permit.held())
            .map_err(|exceeded| over_quota(&exceeded))?;
    }
    let Some(execution) = request.recent_commands().get_or_start(peer, &doc, id, command, subject.cloned())
    else {
        return Ok(respond(&CommandReply::new(CommandOutcome::Unknown)));
    };
    let result = execution.await;
    drop(permit);
    Ok(match result {
        Ok(events) if events.is_empty() => respond(&CommandReply::new(CommandOutcome::Unchanged)),
        Ok(events) => match wait_for_disks(peer, &doc, &events, disks, deadline).await {
            Ok(reply) => respond(&reply),
            Err(error) => response::unavailable(error),
        },
        Err(NotRun::Invalid(reason)) => {
            respond(&CommandReply { reason: Some(reason), ..CommandReply::new(CommandOutcome::Failed) })
        }
        Err(NotRun::Damaged) => text(
            StatusCode::CONFLICT,
            "the stored document is damaged, and is in quarantine until a peer restores it\n",
        ),
        Err(NotRun::Stopping) => response::stopping(),
    })
}

/// The document of a request, if the client may write to it here.
fn writable_doc(request: &Request) -> Result<DocId, Box<Response>> {
    let doc = readable_doc(request, request.tail())?;
    let refusal = if !request.access().writes(&doc) {
        return Err(Box::new(request.forbid(StatusCode::FORBIDDEN, "you may read it but not write to it")));
    } else if request.peer().config().role != Role::Daemon {
        "only daemons run commands, and this peer is an app\n"
    } else {
        return Ok(doc);
    };
    Err(Box::new(text(StatusCode::FORBIDDEN, refusal)))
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

async fn wait_for_disks(
    peer: &Peer,
    doc: &DocId,
    events: &VersionVector,
    disks: usize,
    deadline: Instant,
) -> Result<CommandReply, PeerError> {
    let timeout = deadline.saturating_duration_since(Instant::now());
    if disks > 1 {
        let waited = peer.wait_for(doc, events, WriteConcern::N(disks), timeout).await?;
        return Ok(CommandReply::after_wait(events, &waited));
    }
    if !peer.has_store() {
        return Ok(CommandReply::in_memory(events, "the daemon was started with --in-memory".to_owned()));
    }
    match peer.wait_for(doc, events, WriteConcern::Local, timeout).await {
        // Only this daemon's disk was asked for, although others may have the write as well.
        Ok(waited) => {
            Ok(CommandReply { disks: waited.is_acked().into(), ..CommandReply::after_wait(events, &waited) })
        }
        Err(error @ PeerError::Store(_)) => Ok(CommandReply::in_memory(events, error.to_string())),
        Err(error) => Err(error),
    }
}

/// 429 if the request can be repeated soon, and 403 if the quota is used up.
fn over_quota(exceeded: &Exceeded) -> Box<Response> {
    let reason = Some(exceeded.to_string());
    let mut response = respond(&CommandReply { reason, ..CommandReply::new(CommandOutcome::Failed) });
    *response.status_mut() = StatusCode::FORBIDDEN;
    if exceeded.limit == Limit::Edits {
        *response.status_mut() = StatusCode::TOO_MANY_REQUESTS;
        response.headers_mut().insert(hyper::header::RETRY_AFTER, 1.into());
    }
    Box::new(response)
}

fn respond(reply: &CommandReply) -> Response {
    let mut response = response::ok("application/json", serde_json::to_vec(reply).unwrap_or_default());
    *response.status_mut() = match reply.outcome {
        CommandOutcome::Unknown | CommandOutcome::Unchanged | CommandOutcome::Durable => StatusCode::OK,
        CommandOutcome::InMemory | CommandOutcome::Pending => StatusCode::ACCEPTED,
        CommandOutcome::Failed => StatusCode::UNPROCESSABLE_ENTITY,
    };
    response
}
