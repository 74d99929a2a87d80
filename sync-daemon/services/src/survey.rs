//! [`Survey`]: takes the questions of `status --cluster` to other daemons, link by link.

use std::time::Duration;

use crdt::sync::{Interest, MAX_INTERESTS};
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sync_daemon_engine::monitor::Monitor;
use sync_daemon_engine::neighbours::{Neighbour, Neighbours, Topic};
use sync_daemon_engine::status::{MAX_LISTED, Status};
use sync_daemon_store::reserved;
use tokio::time::timeout;

use crate::devices::Devices;

const SURVEY: Topic<Question, Result<Value, Unanswered>> = Topic::new("survey");
const MAX_HOPS: usize = 64;
/// The command decides how long it waits. This only ends the questions that it has given up on.
const GIVE_UP_AFTER: Duration = Duration::from_mins(5);

/// What a daemon is asked for.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Subject {
    /// Its status.
    Status {
        /// The prefix of the documents to cover.
        within: String,
        /// How many of them to list.
        list: usize,
    },
    /// A comparison with its paired devices.
    Comparison {
        /// The replica id of a linked daemon to compare with instead.
        peer: Option<String>,
    },
}

/// Why there is no answer.
#[derive(Debug, thiserror::Error, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Unanswered {
    /// The rights on a link allow only a comparison of the shared documents.
    #[error("a daemon on the way may not read the status of the next one")]
    Limited,
    /// A link or a daemon on the way has failed.
    #[error("{0}")]
    Failed(String),
}

#[derive(Serialize, Deserialize)]
struct Question {
    /// The replica ids of the daemons that are still ahead.
    via: Vec<String>,
    subject: Subject,
    /// The prefixes and names of the documents that the tokens on the way let through.
    prefixes: Vec<String>,
    names: Vec<String>,
    /// Whether a daemon on the way has taken the question without a token. It must not lend its own token to everybody.
    is_anonymous: bool,
}

/// Asks other daemons through the links, and answers them.
#[derive(Clone, Debug)]
pub struct Survey {
    neighbours: Neighbours,
    monitor: Monitor,
    devices: Devices,
    requires_tokens: bool,
}

impl Survey {
    /// Starts to answer the neighbours.
    pub fn start(neighbours: &Neighbours, monitor: Monitor, devices: Devices, requires_tokens: bool) -> Self {
        devices.answer_comparisons();
        let survey = Survey { neighbours: neighbours.clone(), monitor, devices, requires_tokens };
        let answering = survey.clone();
        neighbours.answer(SURVEY, move |asker, question| {
            let survey = answering.clone();
            async move { Ok(survey.answer(&asker, question).await) }
        });
        survey
    }

    /// Asks the last of the daemons with these replica ids, each of which is linked to the one before it.
    pub fn ask(&self, via: Vec<String>, subject: Subject) -> BoxFuture<'_, Result<Value, Unanswered>> {
        let is_anonymous = !self.requires_tokens;
        let question =
            Question { via, subject, prefixes: vec![String::new()], names: Vec::new(), is_anonymous };
        Box::pin(self.pass_on(question))
    }

    async fn answer(&self, asker: &Neighbour, mut question: Question) -> Result<Value, Unanswered> {
        let may_ask = asker.device().is_none() && asker.granted().may_read_status();
        // Beyond this daemon, the question has this daemon's rights.
        let may_pass = question.via.is_empty() || asker.is_fully_trusted();
        let lacks_token = asker.granted().has_expired() || (question.is_anonymous && self.requires_tokens);
        if !may_ask || !may_pass || lacks_token {
            return Err(Unanswered::Limited);
        }
        question.is_anonymous |= !self.requires_tokens && !asker.is_dialed();
        self.pass_on(question).await
    }

    async fn pass_on(&self, mut question: Question) -> Result<Value, Unanswered> {
        if question.via.len() > MAX_HOPS || question.prefixes.len() + question.names.len() > MAX_INTERESTS {
            return Err(failed("the question names too many daemons or documents"));
        }
        let mut scope = interest(&question.prefixes, &question.names);
        if question.via.is_empty() {
            return match question.subject {
                Subject::Status { within, list } => {
                    self.status(&within, list, &scope).await.map(|it| json!(it))
                }
                Subject::Comparison { peer } => {
                    let comparison = self.devices.compare_with(peer.as_deref()).await;
                    Ok(json!(comparison))
                }
            };
        }
        let id = question.via.remove(0);
        let next = self.link_to(&id).ok_or_else(|| failed("there is no link to it"))?;
        if !next.granted().has_arbiter() {
            scope = scope.meet(&reserved::strip(&next.granted().access().readable()));
        }
        question.prefixes = scope.prefixes;
        question.names = scope.names.iter().map(ToString::to_string).collect();
        match timeout(GIVE_UP_AFTER, next.ask(SURVEY, &question)).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(error)) => Err(failed(error)),
            Err(_) => Err(failed("it does not answer")),
        }
    }

    /// The newest link is the least likely to be dead.
    fn link_to(&self, id: &str) -> Option<Neighbour> {
        self.neighbours
            .all()
            .into_iter()
            .rfind(|link| link.device().is_none() && link.peer().id.to_string() == id)
    }

    async fn status(&self, within: &str, list: usize, scope: &Interest) -> Result<Status, Unanswered> {
        let status = self.monitor.status(within, list.min(MAX_LISTED)).await.map_err(failed)?;
        let mut status = self.devices.complete(status);
        // Lines can be slow, and the check knows the other daemons before it asks about a prefix.
        status.links.retain(|link| link.role == "daemon" && within.is_empty());
        // The members of a mesh all have the same list.
        status.members.retain(|member| within.is_empty() && (member.neighbour || member.is_missing()));
        status.mesh.clear();
        status.stuck.retain(|stuck| stuck.doc.parse().is_ok_and(|doc| scope.includes(&doc)));
        let carried = interest(&status.prefixes, &status.names);
        if !scope.includes_all(&carried) {
            let synced = scope.meet(&carried);
            status.limited = true;
            status.prefixes = synced.prefixes;
            status.names = synced.names.iter().map(ToString::to_string).collect();
        }
        Ok(status)
    }
}

fn interest(prefixes: &[String], names: &[String]) -> Interest {
    let names = names.iter().filter_map(|name| name.parse().ok()).collect();
    Interest { prefixes: prefixes.to_vec(), names }
}

fn failed(cause: impl ToString) -> Unanswered {
    Unanswered::Failed(cause.to_string())
}
