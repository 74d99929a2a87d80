//! [`Route`]: how the check reaches a daemon.

use futures_util::{StreamExt, stream};
use hyper::Method;
use serde::de::DeserializeOwned;
use sync_daemon::Status;
use sync_daemon::internal::http::encode_percent;
use sync_daemon_services::devices::Comparison;

use crate::cli::client::Client;

const QUESTIONS_AT_ONCE: usize = 16;
/// An answer from another daemon gets this many timeouts, because nothing is heard while it crosses a slow line.
const TIMEOUTS: u32 = 3;

/// A daemon to dial, and the ids of those that the question then passes through.
#[derive(Clone)]
pub(super) struct Route {
    client: Client,
    via: Vec<String>,
}

impl Route {
    pub(super) fn direct(client: Client) -> Route {
        Route { client, via: Vec::new() }
    }

    /// The route to a daemon that is linked to this route's.
    pub(super) fn to(&self, id: &str) -> Route {
        let mut route = self.clone();
        route.via.push(encode_percent(id));
        route
    }

    pub(super) async fn status(&self, prefix: &str, list: usize) -> anyhow::Result<Status> {
        if self.via.is_empty() {
            return self.client.status_of_prefix(prefix, list).await;
        }
        self.get("/v1/status", vec![format!("list={list}"), format!("within={}", encode_percent(prefix))])
            .await
    }

    /// Has the daemon compare itself with a linked one, or else with its devices.
    pub(super) async fn comparison(&self, peer: Option<&str>) -> anyhow::Result<Comparison> {
        let peer = peer.map(|id| format!("peer={}", encode_percent(id)));
        self.get("/v1/devices/comparison", Vec::from_iter(peer)).await
    }

    async fn get<T: DeserializeOwned>(&self, path: &str, mut query: Vec<String>) -> anyhow::Result<T> {
        if !self.via.is_empty() {
            query.push(format!("via={}", self.via.join(",")));
        }
        let path = format!("{path}?{}", query.join("&"));
        let (status, body) =
            self.client.request(Method::GET, &path, TIMEOUTS * self.client.timeout()).await?;
        if !status.is_success() {
            return Err(self.client.refused(status, &body));
        }
        Ok(serde_json::from_str(&body)?)
    }
}

/// Asks a few questions at a time, and returns the answers in their order. A silent daemon holds up no other.
pub(super) async fn ask_all<F: Future>(questions: impl Iterator<Item = F>) -> Vec<F::Output> {
    let numbered = questions.enumerate().map(|(number, question)| async move { (number, question.await) });
    let mut answers: Vec<_> = stream::iter(numbered).buffer_unordered(QUESTIONS_AT_ONCE).collect().await;
    answers.sort_by_key(|(number, _)| *number);
    answers.into_iter().map(|(_, answer)| answer).collect()
}
