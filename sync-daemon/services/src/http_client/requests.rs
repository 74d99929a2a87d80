//! HTTP requests to a daemon, as the command line makes them. Their time limits apply to each silence.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::{HeaderMap, Method, Request, Response, StatusCode, header};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sync_daemon_engine::dial::{Credentials, Dialer};
use sync_daemon_engine::net::address::Target;
use sync_daemon_engine::net::pulse::{HANDSHAKE_WITHIN, NEXT_SIGN_WITHIN, Pulse, unless};
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::daemon::DaemonClient;

/// The maximum length of an answer that is read at once.
const MAX_ANSWER: usize = 256 << 20;
const PROBLEM_DETAILS: &[u8] = b"application/problem+json";
/// A body of at least this many bytes may take long to arrive.
const LONG_BODY: usize = 2 << 10;
/// In bytes per second. A request that is unanswered after the time that it would take at this rate is lost.
const SLOWEST_UPLOAD: usize = 64;
/// How long a chunk of an answer may take while other bytes arrive: that of a whole TLS record at the same rate.
const LONGEST_CHUNK: Duration = Duration::from_secs(256);

/// Keep-alive connections to a daemon. A request opens one if none is idle.
#[derive(Debug)]
pub struct Connection {
    client: DaemonClient,
    target: Target,
    pulse: Pulse,
    /// Held by the upload that asks for signs of life, which serve all others too.
    asking: Mutex<()>,
}

impl Connection {
    /// Prepares a connection to the daemon at `address`.
    ///
    /// # Errors
    /// If the address or the certificate authority is invalid.
    pub fn new(credentials: &Credentials, address: &str) -> anyhow::Result<Self> {
        let target = Target::parse(address)?;
        let dialer = Dialer::new(credentials, std::slice::from_ref(&target))?;
        let pulse = Pulse::default();
        let client = DaemonClient::new(dialer.watched_by(&pulse));
        Ok(Connection { client, target, pulse, asking: Mutex::new(()) })
    }

    /// Sends a request, at most once. Its URI is that of a route, such as `/v1/status`. The time limit applies to each
    /// silence of the daemon.
    ///
    /// # Errors
    /// If the daemon cannot be reached or does not answer in time. It may have received the request nevertheless.
    pub fn send(&self, request: Request<Bytes>, within: Duration) -> BoxFuture<'_, anyhow::Result<Answer>> {
        Box::pin(async move {
            let length = request.body().len();
            let sent = async { anyhow::Ok(self.client.send(&self.target, request.map(Full::new)).await?) };
            // Other requests may keep the pulse going while the connection of this one is dead.
            let upload = Duration::from_secs((length / SLOWEST_UPLOAD) as u64);
            let longest = within.saturating_add(HANDSHAKE_WITHIN + upload);
            // Signs of life have to pass the queue that the body fills, so a long one gets the patience of a link.
            let queued = if length >= LONG_BODY { upload.min(NEXT_SIGN_WITHIN) } else { Duration::ZERO };
            let answered = timeout(longest, limit(&self.pulse, within.saturating_add(queued), sent));
            let response = tokio::select! {
                biased;
                result = answered => result.map_err(|_| no_answer(longest))??,
                never = self.ask_for_signs(within / 4), if length >= LONG_BODY => match never {},
            };
            Ok(Answer { response, pulse: self.pulse.clone(), within })
        })
    }

    /// A daemon says nothing while a body arrives, and the buffers on the way hide how far that has got.
    async fn ask_for_signs(&self, pause: Duration) -> Infallible {
        let _turn = self.asking.lock().await;
        loop {
            self.pulse.silence(pause).await;
            if let Ok(response) = send_empty(&self.client, &self.target, Method::GET, "/healthz").await {
                let _ = super::read_body(response).await;
            } else {
                // Each attempt restarts the wait for the answer, which must end if the daemon is gone.
                std::future::pending::<()>().await;
            }
        }
    }
}

/// Why a daemon has refused a request.
#[derive(Clone, Debug, Default, serde::Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Problem {
    /// The stable name of the error. It is empty if the answer was not in the form of problem details.
    pub code: String,
    /// The explanation for people, or the whole body of an answer in another form.
    pub detail: String,
}

/// A response whose body is read as it arrives.
#[derive(Debug)]
pub struct Answer {
    response: Response<Incoming>,
    pulse: Pulse,
    /// The longest silence.
    within: Duration,
}

impl Answer {
    /// The status code.
    pub fn status(&self) -> StatusCode {
        self.response.status()
    }

    /// The headers.
    pub fn headers(&self) -> &HeaderMap {
        self.response.headers()
    }

    /// The next part of the body, or `None` at its end.
    ///
    /// # Errors
    /// If the body is cut short, or the daemon is silent for too long.
    pub async fn chunk(&mut self) -> anyhow::Result<Option<Bytes>> {
        loop {
            let body = self.response.body_mut();
            let next = limit(&self.pulse, self.within, async { Ok(body.frame().await.transpose()?) });
            let longest = self.within.saturating_add(LONGEST_CHUNK);
            let Some(frame) = timeout(longest, next).await.map_err(|_| no_answer(longest))?? else {
                return Ok(None);
            };
            if let Ok(data) = frame.into_data() {
                return Ok(Some(data));
            }
        }
    }

    /// The rest of the body.
    ///
    /// # Errors
    /// As [`chunk`](Self::chunk), or if the body is too long.
    pub async fn bytes(mut self) -> anyhow::Result<Vec<u8>> {
        let mut body = Vec::new();
        while let Some(chunk) = self.chunk().await? {
            anyhow::ensure!(
                body.len() + chunk.len() <= MAX_ANSWER,
                "the answer is longer than {} MiB",
                MAX_ANSWER >> 20
            );
            body.extend_from_slice(&chunk);
        }
        Ok(body)
    }

    /// The rest of the body as text. Of problem details, this is only the line that explains the error.
    ///
    /// # Errors
    /// As [`bytes`](Self::bytes), or if the body is not UTF-8.
    pub async fn text(self) -> anyhow::Result<String> {
        if self.is_problem() {
            return Ok(self.problem().await?.detail + "\n");
        }
        Ok(String::from_utf8(self.bytes().await?)?)
    }

    /// Reads the body of an error.
    ///
    /// # Errors
    /// As [`bytes`](Self::bytes).
    pub async fn problem(self) -> anyhow::Result<Problem> {
        let (is_problem, body) = (self.is_problem(), self.bytes().await?);
        let details = is_problem.then(|| serde_json::from_slice(&body).ok()).flatten();
        let text = || String::from_utf8_lossy(&body).trim_end().to_owned();
        Ok(details.unwrap_or_else(|| Problem { code: String::new(), detail: text() }))
    }

    fn is_problem(&self) -> bool {
        let content_type = self.headers().get(header::CONTENT_TYPE);
        content_type.is_some_and(|name| name.as_bytes().starts_with(PROBLEM_DETAILS))
    }
}

/// Gets a path from a daemon at `host:port`. Returns the status and body of the answer.
///
/// # Errors
/// If the daemon cannot be reached or is silent for longer than `within`.
pub async fn get(address: &str, path: &str, within: Duration) -> anyhow::Result<(StatusCode, String)> {
    ask(&Credentials::default(), address, Method::GET, path, within).await
}

/// The same with any method, with credentials, or from a daemon at `wss://host`.
///
/// # Errors
/// As [`get`].
pub async fn ask(
    credentials: &Credentials,
    address: &str,
    method: Method,
    path: &str,
    within: Duration,
) -> anyhow::Result<(StatusCode, String)> {
    read(stream(credentials, address, method, path, within).await?).await
}

/// Like [`ask`], for a body of any length.
///
/// # Errors
/// As [`get`].
pub async fn stream(
    credentials: &Credentials,
    address: &str,
    method: Method,
    path: &str,
    within: Duration,
) -> anyhow::Result<Answer> {
    let Connection { client, target, pulse, .. } = Connection::new(credentials, address)?;
    let response = limit(&pulse, within, send_empty(&client, &target, method, path)).await?;
    Ok(Answer { response, pulse, within })
}

async fn send_empty(
    client: &DaemonClient,
    target: &Target,
    method: Method,
    path: &str,
) -> anyhow::Result<Response<Incoming>> {
    Ok(client.send(target, Request::builder().method(method).uri(path).body(Full::default())?).await?)
}

/// Posts a JSON body. The request is sent only once.
///
/// # Errors
/// As [`get`]. The daemon may have received the request nevertheless.
pub async fn post_json(
    credentials: &Credentials,
    address: &str,
    path: &str,
    body: Vec<u8>,
    within: Duration,
) -> anyhow::Result<(StatusCode, String)> {
    send_json(credentials, address, Method::POST, path, body, within).await
}

/// Like [`post_json`], with any method.
///
/// # Errors
/// As [`post_json`].
pub async fn send_json(
    credentials: &Credentials,
    address: &str,
    method: Method,
    path: &str,
    body: Vec<u8>,
    within: Duration,
) -> anyhow::Result<(StatusCode, String)> {
    let connection = Connection::new(credentials, address)?;
    let request =
        Request::builder().method(method).uri(path).header(header::CONTENT_TYPE, "application/json");
    let request = request.body(body.into())?;
    read(connection.send(request, within).await?).await
}

async fn read(answer: Answer) -> anyhow::Result<(StatusCode, String)> {
    Ok((answer.status(), answer.text().await?))
}

async fn limit<T>(
    pulse: &Pulse,
    within: Duration,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    unless(pulse.silence(within), work).await.ok_or_else(|| no_answer(within))?
}

fn no_answer(within: Duration) -> anyhow::Error {
    anyhow::anyhow!("no answer within {within:?}")
}

/// Percent-encodes a name for use in a path or a query. Slashes are encoded only in a name that a proxy would
/// normalize, such as `a//b` or `a/../b`.
pub fn encode_percent(name: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
    const KEEPING_SLASHES: &AsciiSet = &RESERVED.remove(b'/');
    let is_normal = !name.contains("//") && name.split('/').all(|part| part != "." && part != "..");
    utf8_percent_encode(name, if is_normal { KEEPING_SLASHES } else { RESERVED }).to_string()
}
