//! One attempt to deliver an event: reading the document, signing the request, and judging the response.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Kind, Millis};
use crdt::{Replicated, VersionVector};
use hyper::header::{self, HeaderMap, HeaderValue};
use hyper::{Method, StatusCode};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;
use sync_daemon_store::version_token::VersionToken;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::Webhook;
use super::payload::{Content, Event};
use super::schedule::Outcome;
use crate::builtin;
use crate::http_client::read_body;
use crate::http_client::web::{self, WebClient};
use crate::metrics::webhooks::DeliveryResult;
use crate::versions::View;

/// How long an endpoint has to accept a request and begin its response.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for the rest of the response, which is read only so that the connection can be used again.
const BODY_TIMEOUT: Duration = Duration::from_secs(1);

/// Why an attempt has failed.
#[derive(Debug)]
pub(super) enum Error {
    /// The document could not be read, so nothing was sent.
    Unreadable(String),
    NoResponse(String),
    Status {
        status: StatusCode,
        retry_after: Option<Millis>,
    },
}

impl Error {
    pub(super) fn outcome(&self) -> Outcome {
        const ABOUT_THE_BODY: [StatusCode; 3] =
            [StatusCode::BAD_REQUEST, StatusCode::PAYLOAD_TOO_LARGE, StatusCode::UNPROCESSABLE_ENTITY];
        match *self {
            Error::Unreadable(_) => Outcome::Rejected,
            Error::NoResponse(_) => Outcome::Failed { retry_after: None },
            Error::Status { status, retry_after: None } if ABOUT_THE_BODY.contains(&status) => {
                Outcome::Rejected
            }
            Error::Status { retry_after, .. } => Outcome::Failed { retry_after },
        }
    }

    pub(super) fn result(&self) -> DeliveryResult {
        match self {
            Error::Unreadable(_) => DeliveryResult::Unreadable,
            Error::NoResponse(_) => DeliveryResult::NoResponse,
            Error::Status { .. } => DeliveryResult::ErrorStatus,
        }
    }

    pub(super) fn cause(&self) -> String {
        match self {
            Error::Unreadable(cause) => format!("cannot read the document: {cause}"),
            Error::NoResponse(cause) => cause.clone(),
            Error::Status { status, .. } => web::unexpected(*status),
        }
    }
}

/// A webhook with its HTTP client.
#[derive(Debug)]
pub(super) struct Endpoint {
    webhook: Webhook,
    client: WebClient,
}

impl Endpoint {
    pub(super) fn new(webhook: Webhook, client: WebClient) -> Self {
        Endpoint { webhook, client }
    }

    pub(super) fn webhook(&self) -> &Webhook {
        &self.webhook
    }

    pub(super) async fn deliver(
        &self,
        documents: &Documents,
        doc: &DocId,
        event: Event,
    ) -> Result<(), Error> {
        let id = event.id(doc);
        if !self.webhook.include_content || event.is_deletion() {
            return self.post(&id, event.body(doc, None)).await;
        }
        let read = timeout(TIMEOUT, read_durable(documents, doc, self.webhook.view)).await;
        let read = read.unwrap_or_else(|_| Err("the store is too slow".to_owned()));
        let (version, content) = read.map_err(Error::Unreadable)?;
        let event = match content {
            Some(_) => event.with_version(version.to_string()),
            None => event.into_deletion(version.to_string()),
        };
        // The content may be newer than the event. With just the id of that version, an endpoint would skip the next
        // request, which names its writers.
        let newer = event.id(doc);
        let id = if newer == id { id } else { format!("{id}_{newer}") };
        self.post(&id, event.body(doc, content)).await
    }

    async fn post(&self, id: &str, body: String) -> Result<(), Error> {
        let headers = self.headers(id, platform::wall_clock_ms() / 1000, body.as_bytes());
        let response =
            timeout(TIMEOUT, self.client.send(Method::POST, &self.webhook.url, headers, body.into())).await;
        let response =
            response.unwrap_or_else(|_| Err("no answer in time".to_owned())).map_err(Error::NoResponse)?;
        let now = UNIX_EPOCH + Duration::from_millis(platform::wall_clock_ms());
        let retry_after = response.headers().get(header::RETRY_AFTER).and_then(|value| pause(value, now));
        let status = response.status();
        let _ = timeout(BODY_TIMEOUT, read_body(response)).await;
        if status.is_success() { Ok(()) } else { Err(Error::Status { status, retry_after }) }
    }

    fn headers(&self, id: &str, timestamp: u64, body: &[u8]) -> HeaderMap {
        let signatures =
            Vec::from_iter(self.webhook.secrets.iter().map(|secret| secret.sign(id, timestamp, body)));
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("content-type", "application/json"),
            ("webhook-id", id),
            ("webhook-timestamp", &timestamp.to_string()),
            ("webhook-signature", &signatures.join(" ")),
        ] {
            if let Some(value) = HeaderValue::from_str(value).ok().filter(|value| !value.is_empty()) {
                headers.insert(name, value);
            }
        }
        headers
    }
}

/// Parses `Retry-After`, which is a number of seconds or a date.
fn pause(value: &HeaderValue, now: SystemTime) -> Option<Millis> {
    let text = value.to_str().ok()?.trim();
    let until_date = || Some(httpdate::parse_http_date(text).ok()?.duration_since(now).ok()?.as_secs() + 1);
    Some(text.parse().ok().or_else(until_date)?.saturating_mul(1000))
}

/// The current version of a document, and its content unless it has been deleted.
///
/// The document may be ahead of the feed. This waits until it is on disk, so that an endpoint never has an edit that
/// a crash takes from the daemon.
async fn read_durable(
    documents: &Documents,
    doc: &DocId,
    view: View,
) -> Result<(VersionToken, Option<Content>), String> {
    // A member of a fleet can find a change in the feed before it hears of it on the bus.
    let doc = &latest_written(documents, doc).await.map_err(|error| error.to_string())?;
    // Under a deleted prefix, there is no tombstone to read.
    if documents.prefixes().table().is_dead(doc, Kind::DOC) {
        return Ok((VersionToken::short(VersionVector::new()), None));
    }
    let (id, (reply, answer)) = (doc.clone(), oneshot::channel());
    let start_reading = move |driver: &mut Driver, now| {
        let read = move |doc: &mut AnyDoc| (doc.version_with_heads(doc.version()), content(doc, view));
        driver.read_in(now, &id, read, reply);
    };
    documents.with_doc(doc, start_reading).await.map_err(|error| error.to_string())?;
    let (version, content) = answer.await.map_err(|_| "it is missing or in quarantine".to_owned())?;
    documents.wait_durable(doc, &version).await.map_err(|error| error.to_string())?;
    Ok((VersionToken::short(version), content))
}

/// The last document that has had a name, and has any events.
async fn latest_written(documents: &Documents, name: &DocId) -> Result<DocId, PeerError> {
    // The feed may be ahead of what this member of a fleet knows about the holder.
    documents.refresh(&documents.resolve_to_read(name).await?).await?;
    let doc = documents.resolve_to_read(name).await?;
    let Some(predecessor) = doc.predecessor() else { return Ok(doc) };
    documents.refresh(&doc).await?;
    let is_written = !documents.version(&doc).await?.is_empty();
    Ok(if is_written { doc } else { predecessor })
}

fn content(doc: &AnyDoc, view: View) -> Option<Content> {
    match doc {
        AnyDoc::Deleted(_) => None,
        AnyDoc::Typed(doc) => {
            Some(builtin::to_json(doc).ok().flatten().map_or(Content::UnknownType, Content::new))
        }
        doc => Some(Content::new(view.value(doc).to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_a_number_of_seconds_or_a_date() {
        let now = UNIX_EPOCH + Duration::from_millis(10_500);
        for (text, expected) in [
            ("120", Some(120_000)),
            ("18446744073709551615", Some(Millis::MAX)),
            ("Thu, 01 Jan 1970 00:01:00 GMT", Some(50_000)),
            ("Thu, 01 Jan 1970 00:00:01 GMT", None),
            ("-1", None),
            ("soon", None),
        ] {
            assert_eq!(pause(&HeaderValue::from_static(text), now), expected, "{text}");
        }
    }
}
