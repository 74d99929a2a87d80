//! `POST /v1/command/NAME`: runs a [`Command`] under the daemon's own replica id, and waits until its write
//! is durable.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use crdt::VersionVector;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, OpenError};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use hyper::StatusCode;
use hyper::header::RETRY_AFTER;
use sync_daemon_engine::access::Granted;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::quota::{Exceeded, Reservation};
use sync_daemon_services::auth::Denied;
use sync_daemon_services::command::{
    self, Command, CommandError, CommandOutcome, CommandReply, CommandRequest, MAX_DISKS, MAX_REQUEST_BYTES,
};
use sync_daemon_services::decision::edit::Edit;
use sync_daemon_services::decision::refusal::Refusal;
use sync_daemon_store::error::PeerError;

use super::docs::wait_time;
use super::problem::{Problem, shorten};
use super::response::{self, Response, text};
use super::write::concern::{Concern, respond};
use super::write::conditions::Conditions;
use super::write::{self, Write, refused, writable_doc};
use super::{Request, body};

/// How many commands are remembered by their ids.
const MAX_REMEMBERED: usize = 16_384;
/// The longest id of a command, in bytes.
const MAX_ID_BYTES: usize = 64;

/// The result of a command: its new events, or why there are none.
type Run = BoxFuture<'static, Result<VersionVector, NotRun>>;
type Execution = Shared<Run>;

#[derive(Clone, Debug)]
enum NotRun {
    /// The command would fail on every replica, for this reason.
    Invalid(String),
    /// A condition does not hold, or this daemon cannot write at the moment. The command may be sent again.
    Refused(Problem),
    Stopping,
}

/// The latest commands, so that a request that arrives twice runs once.
#[derive(Debug, Default)]
pub(crate) struct RecentCommands(Mutex<Recent>);

#[derive(Debug, Default)]
struct Recent {
    by_id: SortedMap<(DocId, String), Execution>,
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

    fn forget(&self, doc: &DocId, id: &str) {
        let (mut recent, key) =
            (self.0.lock().unwrap_or_else(PoisonError::into_inner), (doc.clone(), id.to_owned()));
        if recent.by_id.remove(&key).is_some()
            && let Some(place) = recent.order.iter().rposition(|known| *known == key)
        {
            recent.order.remove(place);
        }
    }

    /// Returns the execution with this id. If there is none, starts `run`, if there is one.
    fn get_or_start(&self, doc: &DocId, id: String, run: Option<Run>) -> Option<Execution> {
        let mut recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (doc.clone(), id);
        if let Some(known) = recent.by_id.get(&key) {
            return Some(known.clone());
        }
        // A task of its own finishes even if the client disconnects.
        let task = tokio::spawn(run?);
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
    let name = writable_doc(&request)?;
    let conditions = Conditions::parse(&request)?;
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
    let (documents, concern) = (request.documents(), Concern::new(disks, wait_time(wait)));
    let subject = request.granted().ok().and_then(Granted::subject);
    // A client probes with an unknown id, and has to get its answer even while the database is away.
    if command.is_none() && !request.recent_commands().contains(&name, &id) {
        return Ok(respond(&CommandReply::new(CommandOutcome::Unknown)));
    }
    let doc = documents.resolve(&name).await.map_err(Problem::from)?;
    documents.prepare_quotas(&doc).await;
    let mut reservation = Reservation::new(documents.quotas().clone(), subject.cloned(), doc.clone());
    if command.is_some() && !request.recent_commands().contains(&name, &id) {
        reservation.admit(permit.held()).map_err(|exceeded| over_quota(&exceeded))?;
        // The command runs even if the client disconnects.
        reservation.keep();
    }
    let is_conditional = !conditions.is_empty();
    let run = match command {
        Some(command) if is_conditional => {
            Some(run_if(Write::of_command(&request, &doc, conditions, concern)?, command).boxed())
        }
        command => {
            command.map(|command| run(documents.clone(), doc.clone(), command, subject.cloned()).boxed())
        }
    };
    let Some(execution) = request.recent_commands().get_or_start(&name, id.clone(), run) else {
        return Ok(respond(&CommandReply::new(CommandOutcome::Unknown)));
    };
    let result = if is_conditional {
        let ended = documents.store().await_decision(concern.patience(), execution).await;
        ended.ok_or_else(|| refused(Refusal::undecided(documents)))?
    } else {
        execution.await
    };
    drop(permit);
    if !result.as_ref().is_ok_and(|events| !events.is_empty()) {
        reservation.release();
    }
    Ok(match result {
        Ok(events) if events.is_empty() => respond(&CommandReply::new(CommandOutcome::Unchanged)),
        Ok(events) => match concern.wait(documents, &doc, &events).await {
            Ok(reply) => respond(&reply),
            Err(error) => response::unavailable(error),
        },
        Err(NotRun::Invalid(reason)) => {
            respond(&CommandReply { reason: Some(reason), ..CommandReply::new(CommandOutcome::Failed) })
        }
        Err(NotRun::Refused(problem)) => {
            request.recent_commands().forget(&name, &id);
            problem.into()
        }
        Err(NotRun::Stopping) => response::stopping(),
    })
}

async fn run(
    documents: Documents,
    doc: DocId,
    command: Command,
    subject: Option<Arc<str>>,
) -> Result<VersionVector, NotRun> {
    let run = async {
        command::check_name(&doc)?;
        // During an outage, the command works on what this daemon has.
        let _ = documents.try_refresh(&doc).await;
        let id = doc.clone();
        if documents.with_doc(&doc, move |driver, _| driver.is_lost(&id)).await? {
            return Err(PeerError::Open(OpenError::Lost).into());
        }
        command.run_for(&documents, &doc, subject).await
    };
    run.await.map_err(|error| match error {
        CommandError::Peer(error @ (PeerError::Open(OpenError::Lost) | PeerError::Unavailable(_))) => {
            NotRun::Refused(error.into())
        }
        CommandError::Peer(PeerError::Stopped) => NotRun::Stopping,
        error => NotRun::Invalid(shorten(&error.to_string())),
    })
}

/// Runs a command that has conditions.
async fn run_if(write: Write, command: Command) -> Result<VersionVector, NotRun> {
    command::check_name(write.doc()).map_err(|error| NotRun::Invalid(shorten(&error.to_string())))?;
    write.commit(Edit::command(command)).await.map_err(|refusal| {
        let problem = Problem::of(&refusal);
        problem.unprocessable().map(str::to_owned).map_or(NotRun::Refused(problem), NotRun::Invalid)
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
