//! How release 0.4.0 and earlier ones exchange revocations: with a long poll from each daemon to every peer that it dials.
//!
//! A [`Poll`] carries the dialing daemon's list if the other may lack some of it. The [`Reply`] comes as soon as the other's list
//! differs from what the dialing daemon last saw. So changes travel both ways at once, and lists that stay different, as they do
//! when a daemon of an earlier release drops an expired token, cause no traffic.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use sync_daemon_store::backoff::Backoff;
use sync_daemon_store::throttle::warn_throttled;
use tokio::time::Instant;

use super::{Entry, PAUSE, Revocations};

/// The route. Like `/sync`, it is served under any host name.
pub const ROUTE: &str = "/sync/revocations";
/// How long a poll waits for a change. Proxies commonly end a request after 30 or 60 seconds.
const WAIT: Duration = Duration::from_secs(20);
/// How long a poll may take in all.
const POLL_WITHIN: Duration = Duration::from_secs(40);
/// The first and the longest pause after a poll has failed.
const FIRST_BACKOFF: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_secs(10);
/// How often the token of a waiting poll is checked.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// The long poll with which a daemon compares its revocations with those of a peer that it dials.
#[derive(Serialize, Deserialize)]
pub struct Poll {
    /// The digest of the sender's list.
    digest: String,
    /// The digest in the last reply, if there was one.
    seen: Option<String>,
    entries: Option<Vec<Entry>>,
}

/// The answer to a `Poll`, with the revocations of the daemon that was asked.
#[derive(Serialize, Deserialize)]
pub struct Reply {
    digest: String,
    /// Left out if the other daemon has them.
    entries: Option<Vec<Entry>>,
    /// Whether the entries of the poll were ignored, because its token may not change the list.
    read_only: bool,
}

/// Answers a poll. Returns `None` as soon as `may_continue` no longer holds.
pub async fn answer(
    revocations: &Revocations,
    poll: Poll,
    may_change: bool,
    may_continue: impl Fn() -> bool,
) -> Option<Reply> {
    let read_only = poll.entries.is_some() && !may_change;
    if let Some(entries) = poll.entries.filter(|_| may_change && may_continue()) {
        revocations.merge(entries);
    }
    let (mut changes, deadline) = (revocations.0.list.subscribe(), Instant::now() + WAIT);
    while may_continue() {
        let list = revocations.list();
        let is_new = poll.seen.as_deref() != Some(list.digest());
        if is_new || read_only || Instant::now() >= deadline {
            let entries = (is_new && list.digest() != poll.digest).then(|| list.entries().cloned().collect());
            return Some(Reply { digest: list.digest().to_owned(), entries, read_only });
        }
        let _ = tokio::time::timeout(CHECK_EVERY, changes.changed()).await;
    }
    None
}

/// Passes the list to `send`, now and after each change, for a peer that has a connection open for that. Returns the first error.
pub(crate) async fn push<E, F>(revocations: &Revocations, send: impl Fn(Vec<Entry>) -> F) -> E
where
    F: Future<Output = Result<(), E>>,
{
    let mut changes = revocations.0.list.subscribe();
    let mut sent = None;
    loop {
        let list = revocations.list();
        if sent.as_deref() != Some(list.digest()) {
            let entries = list.entries().cloned().collect();
            if let Err(error) = send(entries).await {
                return error;
            }
            sent = Some(list.digest().to_owned());
        }
        // `revocations` holds the sender, so the channel cannot close.
        let _ = changes.changed().await;
        tokio::time::sleep(PAUSE).await;
    }
}

/// Keeps the list equal to that of one peer, to which `send` takes a poll. It never returns.
pub(crate) async fn follow<F>(revocations: &Revocations, peer: String, send: impl Fn(Poll) -> F)
where
    F: Future<Output = Result<Reply, String>>,
{
    let mut changes = revocations.0.list.subscribe();
    // The digest in the last reply, and that of the list that the peer was offered since.
    let (mut seen, mut offered) = (None::<String>, None::<String>);
    let mut backoff = Backoff::new(FIRST_BACKOFF, MAX_BACKOFF);
    let mut logged = None;
    loop {
        changes.mark_unchanged();
        let list = revocations.list();
        let digest = list.digest().to_owned();
        let is_known = seen.is_none() || [&seen, &offered].contains(&&Some(digest.clone()));
        let entries = (!is_known).then(|| list.entries().cloned().collect());
        let poll = Poll { digest: digest.clone(), seen: seen.clone(), entries };
        let result = tokio::select! {
            biased;
            result = tokio::time::timeout(POLL_WITHIN, send(poll)) => result,
            // Until there is a reply, changes must not start the exchange over.
            _ = changes.changed(), if seen.is_some() => {
                tokio::time::sleep(PAUSE).await;
                continue;
            }
        };
        match result.unwrap_or_else(|_| Err("no answer in time".to_owned())) {
            Ok(reply) => {
                if reply.read_only {
                    warn_throttled!(
                        peer,
                        "a peer does not take revocations from this daemon, which may not write every document there"
                    );
                }
                offered = (seen.as_ref() == Some(&reply.digest)).then_some(digest);
                reply.entries.into_iter().for_each(|entries| revocations.merge(entries));
                (seen, logged) = (Some(reply.digest), None);
                backoff.reset();
                tokio::time::sleep(PAUSE).await;
            }
            Err(reason) => {
                // The first failure usually means that the peer is stopping, which its link reports.
                if backoff.pause() > 2 * FIRST_BACKOFF && logged.as_ref() != Some(&reason) {
                    tracing::warn!(peer, reason, "cannot exchange revocations with a peer; will keep trying");
                    logged = Some(reason);
                }
                (seen, offered) = (None, None);
                tokio::time::sleep(backoff.advance()).await;
            }
        }
    }
}
