//! Sends a write to the HTTP API. Its idempotency key makes it safe to repeat until it is confirmed.

use std::time::{Duration, Instant};

use anyhow::Context;
use bytes::Bytes;
use hyper::header::CONTENT_TYPE;
use hyper::{Method, Request, StatusCode};
use serde_json::{Map, Value};
use sync_daemon::internal::http::Connection;

use super::super::remote::{GRACE, MAX_WAIT, RETRY_INTERVAL};
use super::{Destination, UNCERTAIN, Unconfirmed};
use crate::output::escape;

impl Destination {
    /// Sends a request until its write is on enough disks or the time is up, and returns the daemon's answer. `body`
    /// is a content type with its bytes. This fails with [`Unconfirmed`] if the write may have been made.
    pub(in crate::cli) async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<(&str, Bytes)>,
    ) -> anyhow::Result<Value> {
        let client = &self.client;
        // Only a failure before the first attempt shows that nothing was written.
        client.request(Method::GET, "/healthz", client.timeout()).await?;
        let started = Instant::now();
        let connection = Connection::new(&client.credentials(), client.address())?;
        let (key, left) =
            (uuid::Uuid::now_v7().to_string(), || client.timeout().saturating_sub(started.elapsed()));
        let (mut answer, mut failure) = (Map::new(), None);
        loop {
            let (wait, separator) = (left().min(MAX_WAIT), if path.contains('?') { '&' } else { '?' });
            let fence = self.fence.as_ref().map(|fence| format!("&{fence}")).unwrap_or_default();
            let uri = format!("{path}{separator}disks={}&wait={}{fence}", self.disks, wait.as_secs_f64());
            let mut request = Request::builder().method(&method).uri(uri).header("idempotency-key", &key);
            if let Some((content_type, _)) = body {
                request = request.header(CONTENT_TYPE, content_type);
            }
            let request = request.body(body.clone().map(|(_, bytes)| bytes).unwrap_or_default())?;
            match exchange(&connection, request, left() + GRACE).await {
                Ok((status, text)) if status.is_success() => {
                    let unexpected =
                        || format!("unexpected response from {}; is it a sync-daemon?", client.host());
                    // A repeated answer may have fewer fields than the first.
                    answer.extend(serde_json::from_str::<Map<_, _>>(&text).with_context(unexpected)?);
                    if answer.get("outcome").is_none_or(|outcome| outcome != "pending") {
                        break;
                    }
                }
                Ok((status, text)) if status.is_client_error() && answer.is_empty() && failure.is_none() => {
                    return Err(client.refused(status, &text));
                }
                Ok((status, text)) => failure = Some(client.refused(status, &text).to_string()),
                Err(error) => failure = Some(escape(&format!("{error:#}"))),
            }
            tokio::time::sleep(RETRY_INTERVAL.min(left())).await;
            if left().is_zero() {
                break;
            }
        }
        match failure {
            Some(cause) if answer.is_empty() => {
                Err(Unconfirmed(format!("the write was not confirmed ({cause}); {UNCERTAIN}")).into())
            }
            _ => Ok(answer.into()),
        }
    }
}

async fn exchange(
    connection: &Connection,
    request: Request<Bytes>,
    within: Duration,
) -> anyhow::Result<(StatusCode, String)> {
    let answer = connection.send(request, within).await?;
    Ok((answer.status(), answer.text().await?))
}
