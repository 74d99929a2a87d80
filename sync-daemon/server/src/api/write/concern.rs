//! [`Concern`]: how many disks a request waits for, and for how long.

use std::time::Duration;

use crdt::VersionVector;
use crdt::sync::DocId;
use hyper::StatusCode;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::write_concern::{Outcome, WriteConcern};
use sync_daemon_services::command::{CommandOutcome, CommandReply, parse_disks};
use sync_daemon_store::error::PeerError;

use crate::api::Request;
use crate::api::docs::wait_time;
use crate::api::problem::Problem;
use crate::api::response::{self, Response};

/// The write concern of a request.
#[derive(Clone, Copy, Debug)]
pub(in crate::api) struct Concern {
    /// 1 means this daemon's own disk.
    disks: usize,
    wait: Duration,
}

impl Concern {
    pub(in crate::api) fn new(disks: usize, wait: Duration) -> Self {
        Concern { disks, wait }
    }

    /// Reads `?disks=` and `?wait=`.
    pub(super) fn parse(request: &Request) -> Result<Self, Problem> {
        let seconds = request.query("wait").map(|text| {
            let seconds = text.trim().parse().ok().filter(|seconds: &f64| *seconds >= 0.0);
            seconds.ok_or_else(|| Problem::parameter("wait", "a number of seconds"))
        });
        let disks = request.query("disks").map(|text| count_disks(&text, request.documents().cluster_size()));
        Ok(Concern::new(disks.transpose()?.unwrap_or(1), wait_time(seconds.transpose()?)))
    }

    /// How long the request waits.
    pub(in crate::api) fn patience(self) -> Duration {
        self.wait
    }

    /// Waits until enough disks have these events, or the time is up.
    pub(in crate::api) async fn wait(
        self,
        documents: &Documents,
        doc: &DocId,
        events: &VersionVector,
    ) -> Result<CommandReply, PeerError> {
        if events.is_empty() {
            return Ok(CommandReply::after_wait(events, &Outcome::Acked { by: Vec::new() }));
        } else if self.disks > 1 {
            let waited = documents.wait_for(doc, events, WriteConcern::N(self.disks), self.wait).await?;
            return Ok(CommandReply::after_wait(events, &waited));
        } else if !documents.store().exists() {
            return Ok(CommandReply::in_memory(events, "the daemon was started with --in-memory".to_owned()));
        }
        // Only this daemon's disk was asked for, although others may have the write as well.
        match documents.wait_saved(doc, events, self.wait).await {
            Ok(true) => Ok(CommandReply::after_wait(events, &Outcome::Acked { by: vec![documents.id()] })),
            Ok(false) => Ok(CommandReply::after_wait(events, &Outcome::Pending { by: Vec::new() })),
            Err(error @ PeerError::Store(_)) => Ok(CommandReply::in_memory(events, error.to_string())),
            Err(error) => Err(error),
        }
    }
}

fn count_disks(text: &str, cluster_size: Option<usize>) -> Result<usize, Problem> {
    let concern = parse_disks(text).map_err(|valid| Problem::parameter("disks", valid))?;
    match cluster_size.map_or(concern, |size| concern.in_cluster(size)) {
        WriteConcern::N(disks) => Ok(disks),
        _ => Err(Problem::parameter("disks", "a number, because the daemon runs without --cluster-size")),
    }
}

/// The status that reports an outcome. Only 200 means that the write concern was met.
pub(in crate::api) fn status(outcome: CommandOutcome) -> StatusCode {
    match outcome {
        CommandOutcome::Unknown | CommandOutcome::Unchanged | CommandOutcome::Durable => StatusCode::OK,
        CommandOutcome::InMemory | CommandOutcome::Pending => StatusCode::ACCEPTED,
        CommandOutcome::Failed => StatusCode::UNPROCESSABLE_ENTITY,
    }
}

/// A response whose body is the reply.
pub(in crate::api) fn respond(reply: &CommandReply) -> Response {
    let mut response = response::ok(response::JSON, serde_json::to_vec(reply).unwrap_or_default());
    *response.status_mut() = status(reply.outcome);
    response
}
