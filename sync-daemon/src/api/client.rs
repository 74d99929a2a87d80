//! HTTP requests to a daemon, as the command line makes them.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Method, Request, StatusCode, header};
use hyper_util::rt::TokioIo;

use crate::error::StartError;
use crate::net::dial::{Credentials, Dialer, Target};

/// The maximum length of an answer.
const MAX_ANSWER: usize = 256 << 20;

/// Gets a path from a daemon at `host:port`. Returns the status and body of the answer.
///
/// # Errors
/// If the daemon cannot be reached or does not answer `within` this time.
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
    send(credentials, address, Request::builder().method(method).uri(path).body(Full::default())?, within)
        .await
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
    let request = Request::post(path).header(header::CONTENT_TYPE, "application/json");
    send(credentials, address, request.body(body.into())?, within).await
}

async fn send(
    credentials: &Credentials,
    address: &str,
    mut request: Request<Full<Bytes>>,
    within: Duration,
) -> anyhow::Result<(StatusCode, String)> {
    let target = Target::parse(address)?;
    let dialer = Dialer::new(credentials, std::slice::from_ref(&target))?;
    let ask = async {
        let (read, write) = dialer.open(&target).await?;
        let stream = TokioIo::new(tokio::io::join(read, write));
        let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
        let connection = tokio::spawn(connection);
        request.headers_mut().insert(header::HOST, target.host.parse()?);
        request.headers_mut().extend(dialer.authorization().map(|value| (header::AUTHORIZATION, value)));
        let answer = sender.send_request(request).await?;
        let status = answer.status();
        let body = Limited::new(answer.into_body(), MAX_ANSWER).collect().await;
        let body = body.map_err(|error| anyhow::anyhow!("{error}"))?.to_bytes();
        connection.abort();
        Ok((status, String::from_utf8(body.to_vec())?))
    };
    match tokio::time::timeout(within, ask).await {
        Ok(answer) => answer,
        Err(_) => anyhow::bail!("no answer within {within:?}"),
    }
}

/// Checks that an address has a form that peers and [`ask`] accept.
///
/// # Errors
/// [`StartError::Address`] if it does not.
pub fn check_address(address: &str) -> Result<(), StartError> {
    Target::parse(address).map(drop)
}

/// Percent-encodes a name for use in a path.
pub fn encode_percent(name: &str) -> String {
    let plain = |b: u8| b.is_ascii_alphanumeric() || b"-_.~/".contains(&b);
    name.bytes().map(|b| if plain(b) { char::from(b).to_string() } else { format!("%{b:02X}") }).collect()
}
