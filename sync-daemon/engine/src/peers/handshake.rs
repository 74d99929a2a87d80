//! One attempt to link to a dialed peer, which gets neither the access token nor a document unless it belongs.

use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, HeaderValue, StatusCode, header};
use sync_daemon_store::platform;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Error;

use super::holders::{Evidence, Holders};
use crate::access::belonging::{PROBE, PROOFS, Probe};
use crate::access::identity::{self, ADDRESS, CHALLENGE, Holder, SHOWN, Verifier, WANTS_HOLDER, WANTS_TOKEN};
use crate::access::{AccessToken, Granted};
use crate::conn::Pipe;
use crate::dial::{self, Dialer, Upgraded};
use crate::members::Daemon;
use crate::net::address::Target;
use crate::net::greeting::{Conflict, Greeting};

const IS_OPEN: &str = "the peer accepts connections without a valid access token, but this daemon requires one; \
    to share all documents with it anyway, add ?allow_open=true to its address";
const HAS_OTHER_KEYS: &str = "the peer has no key that has signed this daemon's access token; \
    it belongs to another cluster, or the token is outdated";
const IS_REVOKED: &str = "its access token or its user has been revoked";
const PEER_IS_REVOKED: &str = "the peer's access token or its user has been revoked; \
    if another daemon has taken over its address, run `sync-daemon peers remove` and `peers add`";
const SHOWS_NO_TOKEN: &str =
    "it shows no access token; it has none, lacks --mesh, or needs an upgrade to release 0.6.0";
const WITHHOLDS_TOKEN: &str = "it shows no access token, as happens if the dialer's own token is limited";
const IS_LIMITED: &str = "its access token does not let it write all documents as a daemon";
const IS_ANOTHER: &str = "another daemon answers at its address";
/// How long a request waits for the daemon that it is meant for to show its token.
const IDENTIFY_WITHIN: Duration = Duration::from_secs(3);

/// Why an attempt has failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error("{}", Conflict::Itself)]
    Itself,
    /// One side refuses the other, so waiting does not help.
    #[error("{0}")]
    Refused(String),
    /// The peer refuses the access token, or wants one.
    #[error("{0}")]
    Unauthorized(String),
    /// Another cause, and the delay that a busy peer has asked for.
    #[error("{0}")]
    Other(String, Option<Duration>),
}

impl Failure {
    pub(super) fn retry_after(&self) -> Option<Duration> {
        if let Failure::Other(_, delay) = self { *delay } else { None }
    }
}

/// Why an address is dialed, from which follows how far the daemon there is trusted.
#[derive(Clone, Copy, Debug)]
pub(super) enum Expected<'a> {
    /// The operator has named it, and so vouches for it until its daemon is revoked.
    Configured,
    /// This member of the mesh offers it.
    Member(&'a Daemon),
}

#[derive(Clone, Debug)]
pub(crate) struct Handshake {
    pub(crate) dialer: Dialer,
    pub(crate) greeting: Greeting,
    /// Whether a peer must show that it [belongs](crate::access::belonging).
    pub(crate) requires_tokens: bool,
    /// Only an engine that runs without its services has none.
    pub(crate) verifier: Option<Arc<dyn Verifier>>,
    /// An app has none, because it gets no revocations.
    pub(crate) holders: Option<Holders>,
    /// The address that this daemon offers, which may be empty.
    pub(crate) address: String,
}

impl Handshake {
    pub(super) async fn connect(
        &self,
        target: &Target,
        expected: Expected<'_>,
    ) -> Result<WebSocketStream<Pipe>, Failure> {
        let own = self.greeting.with_limit(target.limit());
        let mut headers = HeaderMap::new();
        own.write(&mut headers);
        let ((mut ws, answer), granted) = match expected {
            Expected::Configured => self.connect_configured(target, headers).await?,
            Expected::Member(member) => self.connect_member(target, headers, member).await?,
        };
        let theirs = Greeting::read(&answer);
        self.greeting.join(&theirs, true).await.map_err(|conflict| refused(&conflict.to_string()))?;
        ws.get_mut().grant(granted);
        ws.get_ref().wire().agree(own.terms_with(&theirs));
        Ok(ws)
    }

    /// Also returns what the peer may do, which is everything until it is revoked.
    async fn connect_configured(
        &self,
        target: &Target,
        mut headers: HeaderMap,
    ) -> Result<(Upgraded, Granted), Failure> {
        let probes = self.requires_tokens && !target.allows_open();
        let uses_tokens = self.requires_tokens || self.dialer.token().is_some();
        let Some((verifier, holders)) =
            self.verifier.as_deref().zip(self.holders.as_ref()).filter(|_| uses_tokens)
        else {
            if probes {
                self.probe(target.clone(), headers.clone()).await?;
            }
            return Ok((self.upgrade_with_token(target, headers).await?, Granted::everything()));
        };
        let url = target.status().url;
        let unreadable =
            |cause| Failure::Other(format!("cannot read whose token the peer has: {cause}"), None);
        holders.load(&url).await.map_err(unreadable)?;
        headers.insert(WANTS_HOLDER, HeaderValue::from_static("1"));

        // The probe carries no token, so a revoked peer is found out before it gets ours.
        if probes {
            self.ask_holder(verifier, holders, target, headers.clone()).await?;
        }
        if holders.is_shut_out(&url) {
            return Err(refused(PEER_IS_REVOKED));
        }

        let upgraded = self.upgrade_with_token(target, headers).await?;
        // A peer that gave no proof names its holder only now, and that one may be revoked too.
        if let Some(holder) = Holder::read(&upgraded.1) {
            holders.note(&url, holder, Evidence::Word);
        }
        let granted = holders.granted(&url);
        if granted.is_withdrawn() { Err(refused(PEER_IS_REVOKED)) } else { Ok((upgraded, granted)) }
    }

    /// Probes a configured address, and notes the holder that the daemon there shows.
    async fn ask_holder(
        &self,
        verifier: &dyn Verifier,
        holders: &Holders,
        target: &Target,
        mut headers: HeaderMap,
    ) -> Result<(), Failure> {
        let url = target.status().url;
        let proof =
            self.token_for(&mut target.clone()).and_then(|own| verifier.prove(&own, identity::DIALER));
        let proof = proof.and_then(|proof| HeaderValue::try_from(proof).ok());
        headers.insert(WANTS_HOLDER, proof.unwrap_or(HeaderValue::from_static("1")));
        let (challenge, answer) = self.probe_with_challenge(target, headers).await?;
        if let Some(shown) = shown_in(&answer) {
            // A member of release 0.6.0 does not say which address its proof is for.
            let address = answer.get(ADDRESS).and_then(|it| it.to_str().ok()).unwrap_or(&url);
            let is_here = Target::parse(address).is_ok_and(|it| it.http_base() == target.http_base());
            let evidence = match verifier.check_proof(shown, &identity::message(address, &challenge)) {
                Ok(_) if is_here => Evidence::Proof,
                Ok(_) => Evidence::ProofFromElsewhere,
                // Its token may be meant for another daemon that it dials itself, or have expired.
                Err(_) => Evidence::Word,
            };
            holders.note(&url, verifier.holder_in(shown), evidence);
        }
        Ok(())
    }

    /// Finds out whose token the daemon at an address has, without a link. A daemon that does not answer keeps its record.
    pub(super) async fn identify(&self, target: &Target) -> Result<(), String> {
        let Some((verifier, holders)) = self.verifier.as_deref().zip(self.holders.as_ref()) else {
            return Ok(());
        };
        holders.load(&target.status().url).await?;
        if self.requires_tokens && self.dialer.token().is_some() {
            let asking = self.ask_holder(verifier, holders, target, HeaderMap::new());
            let _ = tokio::time::timeout(IDENTIFY_WITHIN, asking).await;
        }
        Ok(())
    }

    /// This daemon's token, or else the one in the target's query. That one is removed from the target.
    fn token_for(&self, target: &mut Target) -> Option<AccessToken> {
        let in_query = target.take_parameter("access_token").as_deref().map(AccessToken::from);
        self.dialer.token().or(in_query)
    }

    /// Also returns what the member may do.
    async fn connect_member(
        &self,
        target: &Target,
        headers: HeaderMap,
        member: &Daemon,
    ) -> Result<(Upgraded, Granted), Failure> {
        let by_table = match &self.verifier {
            Some(verifier) => {
                verifier.trust_until_revoked(member.user.as_deref(), member.token_id.as_deref())
            }
            None => Granted::everything(),
        };
        if by_table.is_withdrawn() {
            return Err(refused(IS_REVOKED));
        }
        let (upgraded, granted) = match self.verifier.as_deref().filter(|_| self.requires_tokens) {
            // A daemon without authentication cannot check a token, so it goes by what the table says.
            None => (self.upgrade_with_token(target, headers).await?, by_table),
            Some(verifier) if self.dialer.token().is_some_and(|own| verifier.has_keys_for(&own)) => {
                let granted = self.challenge(verifier, target, headers.clone(), member).await?;
                (self.upgrade_with_token(target, headers).await?, granted)
            }
            Some(verifier) => self.exchange_tokens(verifier, target, headers).await?,
        };
        // A copy with a new identity may run at the address of its original, and must not be drawn into the mesh.
        let store = Greeting::read(&upgraded.1).store();
        if member.has_store() && store.is_some_and(|store| store != member.store) {
            return Err(refused(IS_ANOTHER));
        }
        Ok((upgraded, granted))
    }

    /// Has a member prove its token, without sending this daemon's own.
    async fn challenge(
        &self,
        verifier: &dyn Verifier,
        target: &Target,
        headers: HeaderMap,
        member: &Daemon,
    ) -> Result<Granted, Failure> {
        let (challenge, answer) = self.probe_with_challenge(target, headers).await?;
        let shown = shown_in(&answer).ok_or_else(|| refused(SHOWS_NO_TOKEN))?;
        admit(verifier.check_proof(shown, &identity::message(&member.address, &challenge)))
    }

    /// Returns the challenge and the headers of the answer.
    async fn probe_with_challenge(
        &self,
        target: &Target,
        mut headers: HeaderMap,
    ) -> Result<(String, HeaderMap), Failure> {
        let challenge = format!("{:016x}{:016x}", platform::new_number(), platform::new_number());
        if let Ok(value) = HeaderValue::try_from(&challenge) {
            headers.insert(CHALLENGE, value);
        }
        Ok((challenge, self.probe(target.clone(), headers).await?))
    }

    /// Sends this daemon's token, and gets that of the member in return.
    async fn exchange_tokens(
        &self,
        verifier: &dyn Verifier,
        target: &Target,
        mut headers: HeaderMap,
    ) -> Result<(Upgraded, Granted), Failure> {
        self.probe(target.clone(), headers.clone()).await?;
        headers.insert(WANTS_TOKEN, HeaderValue::from_static("1"));
        let (ws, answer) = self.upgrade_with_token(target, headers).await?;
        let token = shown_in(&answer).ok_or_else(|| refused(WITHHOLDS_TOKEN))?;
        let granted = admit(verifier.check(token).await)?;
        Ok(((ws, answer), granted))
    }

    /// Returns the headers of the refusal, which is the only right answer to a probe.
    async fn probe(&self, mut target: Target, mut headers: HeaderMap) -> Result<HeaderMap, Failure> {
        let probe = self.token_for(&mut target).as_ref().map(Probe::of);
        headers.insert(PROBE, HeaderValue::from_static("1"));
        headers.extend(probe.iter().flat_map(|probe| Some((header::AUTHORIZATION, probe.token().bearer()?))));
        match self.upgrade(&target, &headers).await? {
            Ok(_) => Err(refused(IS_OPEN)),
            Err(Error::Http(reply))
                if [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&reply.status()) =>
            {
                let proofs = reply.headers().get(PROOFS).map(|value| value.to_str().unwrap_or_default());
                match probe.zip(proofs) {
                    Some((probe, proofs)) if !probe.is_proved_by(proofs) => Err(refused(HAS_OTHER_KEYS)),
                    _ => Ok(reply.into_parts().0.headers),
                }
            }
            Err(error) => Err(failure(&error)),
        }
    }

    async fn upgrade_with_token(&self, target: &Target, mut headers: HeaderMap) -> Result<Upgraded, Failure> {
        headers.extend(self.dialer.authorization().map(|value| (header::AUTHORIZATION, value)));
        self.upgrade(target, &headers).await?.map_err(|error| failure(&error))
    }

    /// Fails if the greeting in the answer rules out a link, whether that answer accepts the connection or not.
    async fn upgrade(
        &self,
        target: &Target,
        headers: &HeaderMap,
    ) -> Result<Result<Upgraded, Error>, Failure> {
        let result = self.dialer.connect(target, headers).await;
        let verdict = match &result {
            Ok((_, answer)) => self.greeting.check_link(&Greeting::read(answer)),
            Err(Error::Http(reply)) => self.greeting.check(&Greeting::read(reply.headers())),
            Err(_) => Ok(()),
        };
        match verdict {
            Ok(()) => Ok(result),
            Err(Conflict::Itself) => Err(Failure::Itself),
            Err(conflict) => Err(Failure::Refused(conflict.to_string())),
        }
    }
}

fn shown_in(answer: &HeaderMap) -> Option<&str> {
    answer.get(SHOWN)?.to_str().ok()
}

/// What the token of a dialed member grants. One with a limited token must not get this daemon's, and dials in instead.
fn admit(checked: Result<Granted, String>) -> Result<Granted, Failure> {
    let granted = checked.map_err(|cause| refused(&format!("it is not admitted: {cause}")))?;
    if granted.is_withdrawn() {
        return Err(refused(IS_REVOKED));
    }
    if identity::is_full_member(&granted) { Ok(granted) } else { Err(refused(IS_LIMITED)) }
}

fn refused(reason: &str) -> Failure {
    Failure::Refused(reason.to_owned())
}

fn failure(error: &Error) -> Failure {
    let is_unauthorized = matches!(error, Error::Http(reply) if reply.status() == StatusCode::UNAUTHORIZED);
    match (dial::refusal_reason(error), dial::retry_after(error)) {
        (Some(reason), None) if is_unauthorized => Failure::Unauthorized(reason),
        (Some(reason), None) => Failure::Refused(reason),
        (reason, delay) => Failure::Other(reason.unwrap_or_else(|| dial::describe(error)), delay),
    }
}
