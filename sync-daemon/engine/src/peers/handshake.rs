//! One attempt to link to a dialed peer, which gets neither the access token nor a document unless it belongs.

use std::time::Duration;

use http::{HeaderMap, HeaderValue, StatusCode, header};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Error;

use crate::access::AccessToken;
use crate::access::belonging::{PROBE, PROOFS, Probe};
use crate::conn::Pipe;
use crate::dial::{self, Dialer, Upgraded};
use crate::net::address::Target;
use crate::net::greeting::{Conflict, Greeting};

const IS_OPEN: &str = "the peer accepts connections without a valid access token, but this daemon requires one; \
    to share all documents with it anyway, add ?allow_open=true to its address";
const HAS_OTHER_KEYS: &str = "the peer has no key that has signed this daemon's access token; \
    it belongs to another cluster, or the token is outdated";

/// Why an attempt has failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("{}", Conflict::Itself)]
    Itself,
    /// One side refuses the other, so waiting does not help.
    #[error("{0}")]
    Refused(String),
    /// Another cause, and the delay that a busy peer has asked for.
    #[error("{0}")]
    Other(String, Option<Duration>),
}

impl Failure {
    pub(super) fn retry_after(&self) -> Option<Duration> {
        if let Failure::Other(_, delay) = self { *delay } else { None }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Handshake {
    pub(crate) dialer: Dialer,
    pub(crate) greeting: Greeting,
    /// Whether a peer must show that it [belongs](crate::access::belonging).
    pub(crate) requires_tokens: bool,
}

impl Handshake {
    pub(super) async fn connect(&self, target: &Target) -> Result<WebSocketStream<Pipe>, Failure> {
        let own = self.greeting.with_limit(target.limit());
        let mut headers = HeaderMap::new();
        own.write(&mut headers);
        if self.requires_tokens && !target.allows_open() {
            self.probe(target.clone(), headers.clone()).await?;
        }
        headers.extend(self.dialer.authorization().map(|value| (header::AUTHORIZATION, value)));
        let (ws, answer) = self.upgrade(target, &headers).await?.map_err(|error| failure(&error))?;
        ws.get_ref().wire().agree(own.terms_with(&Greeting::read(&answer)));
        Ok(ws)
    }

    async fn probe(&self, mut target: Target, mut headers: HeaderMap) -> Result<(), Failure> {
        let in_query = target.take_parameter("access_token").as_deref().map(AccessToken::from);
        let probe = self.dialer.token().or(in_query).as_ref().map(Probe::of);
        headers.insert(PROBE, HeaderValue::from_static("1"));
        headers.extend(probe.iter().flat_map(|probe| Some((header::AUTHORIZATION, probe.token().bearer()?))));
        match self.upgrade(&target, &headers).await? {
            Ok(_) => Err(Failure::Refused(IS_OPEN.to_owned())),
            Err(Error::Http(reply))
                if [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&reply.status()) =>
            {
                let proofs = reply.headers().get(PROOFS).map(|value| value.to_str().unwrap_or_default());
                match probe.zip(proofs) {
                    Some((probe, proofs)) if !probe.is_proved_by(proofs) => {
                        Err(Failure::Refused(HAS_OTHER_KEYS.to_owned()))
                    }
                    _ => Ok(()),
                }
            }
            Err(error) => Err(failure(&error)),
        }
    }

    /// Fails if the greeting in the answer rules out a link, whether that answer accepts the connection or not.
    async fn upgrade(
        &self,
        target: &Target,
        headers: &HeaderMap,
    ) -> Result<Result<Upgraded, Error>, Failure> {
        let result = self.dialer.connect(target, headers).await;
        let theirs = match &result {
            Ok((_, answer)) => Greeting::read(answer),
            Err(Error::Http(reply)) => Greeting::read(reply.headers()),
            Err(_) => Greeting::default(),
        };
        match self.greeting.check(&theirs) {
            Ok(()) => Ok(result),
            Err(Conflict::Itself) => Err(Failure::Itself),
            Err(conflict) => Err(Failure::Refused(conflict.to_string())),
        }
    }
}

fn failure(error: &Error) -> Failure {
    match (dial::refusal_reason(error), dial::retry_after(error)) {
        (Some(reason), None) => Failure::Refused(reason),
        (reason, delay) => Failure::Other(reason.unwrap_or_else(|| dial::describe(error)), delay),
    }
}
