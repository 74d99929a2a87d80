//! [`Holders`]: whose token each configured peer has shown. The store keeps that, so a revoked peer cannot get back in by
//! showing no token, or one that it has signed itself.

use std::fmt;
use std::future::ready;
use std::sync::{Arc, Weak};

use crdt::internal::sorted::SortedMap;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use sync_daemon_store::storage::{SideWrite, Space, Storage};

use crate::access::identity::{Holder, Identity, Verifier};
use crate::access::{Granted, Withdrawable};
use crate::neighbours::{Neighbours, Topic};

/// A daemon tells those that have dialed it about its new token, because their links outlast the old one.
const NEW_HOLDER: Topic<Holder, ()> = Topic::new("holder");

/// What backs the holder that a peer names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Evidence {
    Word,
    /// A proof of the token, for the address that was dialed.
    Proof,
    /// A proof for another address. The peer may have several, or have passed the challenge on to another daemon.
    ProofFromElsewhere,
}

/// What is known about the token of the daemon at one address.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
struct Known {
    /// The holder that it has last proved or, without any proof, the first user that it has named.
    settled: Holder,
    is_proved: bool,
    /// The holder that it has last named.
    latest: Holder,
}

impl Known {
    fn handle(&mut self, holder: Holder, evidence: Evidence, verifier: &dyn Verifier) {
        let is_same_user = self.settled.user.is_none() || self.settled.user == holder.user;
        if evidence == Evidence::Proof || evidence == Evidence::ProofFromElsewhere && is_same_user {
            *self = Known { settled: holder.clone(), is_proved: true, latest: holder };
        } else if !self.is_shut_out(verifier) {
            if !self.is_proved && self.settled.user.is_none() {
                self.settled.user.clone_from(&holder.user);
            }
            // Naming nobody changes nothing.
            self.latest.user = holder.user.or(self.latest.user.take());
            self.latest.token_id = holder.token_id.or(self.latest.token_id.take());
        }
    }

    /// Whether only a proof can bring the peer back. One that has never given any is taken at its word for a new token of the
    /// same user, or else each rotation would shut it out.
    fn is_shut_out(&self, verifier: &dyn Verifier) -> bool {
        [&self.settled, &self.latest].into_iter().any(|Holder { user, token_id }| {
            let token_id = token_id.as_deref().filter(|_| self.is_proved);
            verifier.trust_until_revoked(user.as_deref(), token_id).is_withdrawn()
        })
    }
}

/// What is known about each URL. Clones share it.
#[derive(Clone)]
pub(crate) struct Holders {
    verifier: Arc<dyn Verifier>,
    /// Weak, so that dialing does not keep a store open.
    storage: Option<Weak<dyn Storage>>,
    /// What has been read or written in this run. A fleet can therefore dial again while its database is away.
    entries: Arc<Mutex<SortedMap<String, Entry>>>,
}

struct Entry {
    known: Known,
    /// What ends when either of its holders is revoked. A link checks that for each message.
    trust: [Granted; 2],
}

impl fmt::Debug for Holders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Holders").finish_non_exhaustive()
    }
}

impl Holders {
    pub(crate) fn new(verifier: Arc<dyn Verifier>, storage: Option<&Arc<dyn Storage>>) -> Self {
        Holders { verifier, storage: storage.map(Arc::downgrade), entries: Arc::default() }
    }

    /// Takes in what linked peers [announce] from now on.
    pub(super) fn listen(&self, neighbours: &Neighbours) {
        let holders = self.clone();
        neighbours.answer(NEW_HOLDER, move |from, holder| {
            if let Some(url) = from.url() {
                holders.note(url, holder, Evidence::Word);
            }
            ready(Ok(()))
        });
    }

    /// Reads the record of a URL, which the other methods need. One that cannot be read is an error, because ignoring it could
    /// let a revoked peer in.
    pub(super) async fn load(&self, url: &str) -> Result<(), String> {
        if self.entries.lock().contains_key(url) {
            return Ok(());
        }
        let mut known = Known::default();
        if let Some(storage) = self.storage()
            && let Some(json) = storage.side_get(Space::Auth, &key(url)).await.map_err(|it| it.to_string())?
        {
            known = serde_json::from_slice(&json).map_err(|error| error.to_string())?;
        }
        // Another caller may have read it meanwhile, and noted something newer.
        if self.known(url).is_none() {
            self.remember(url, known);
        }
        Ok(())
    }

    /// Takes in the holder that the peer at a URL has named.
    pub(super) fn note(&self, url: &str, holder: Holder, evidence: Evidence) {
        let Some(before) = self.known(url) else { return };
        let mut known = before.clone();
        known.handle(holder, evidence, &*self.verifier);
        if known != before {
            self.save(url, known);
        }
    }

    /// Whether the peer is revoked, whichever token it may name next.
    pub(super) fn is_shut_out(&self, url: &str) -> bool {
        self.known(url).is_some_and(|known| known.is_shut_out(&*self.verifier))
    }

    /// All rights, until the peer is revoked.
    pub(super) fn granted(&self, url: &str) -> Granted {
        Granted::everything().depending_on(Unrevoked { holders: self.clone(), url: url.to_owned() })
    }

    /// Forgets the daemon at a URL, and those at each address of its name.
    pub(super) fn forget(&self, url: &str) {
        let is_pinned = |other: &&String| other.split_once('#').is_some_and(|(start, _)| start == url);
        let pinned = Vec::from_iter(self.entries.lock().keys().filter(is_pinned).cloned());
        for url in pinned.iter().map(String::as_str).chain([url]) {
            self.save(url, Known::default());
        }
    }

    /// The holders under which the peer at a URL can be revoked.
    pub(super) fn at(&self, url: &str) -> Vec<Holder> {
        self.known(url).map(|known| vec![known.settled, known.latest]).unwrap_or_default()
    }

    fn known(&self, url: &str) -> Option<Known> {
        self.entries.lock().get(url).map(|entry| entry.known.clone())
    }

    fn remember(&self, url: &str, known: Known) {
        let trust = [&known.settled, &known.latest]
            .map(|it| self.verifier.trust_until_revoked(it.user.as_deref(), it.token_id.as_deref()));
        self.entries.lock().insert(url.to_owned(), Entry { known, trust });
    }

    fn save(&self, url: &str, known: Known) {
        if let Some(storage) = self.storage() {
            let json = serde_json::to_vec(&known).unwrap_or_default();
            // The queue keeps the order, and the empty write makes it durable. The store reports its own failures.
            storage.side_queue(vec![SideWrite::Put(Space::Auth, key(url), json)]);
            tokio::spawn(async move { storage.side_write(Vec::new()).await });
        }
        self.remember(url, known);
    }

    fn storage(&self) -> Option<Arc<dyn Storage>> {
        self.storage.as_ref()?.upgrade()
    }
}

/// Tells the daemons that have dialed this one whose token it has now.
pub(super) async fn announce(identity: Identity, neighbours: Neighbours) {
    let holder = identity.holder().await;
    let mut dialers = neighbours.all();
    dialers.retain(|it| !it.is_dialed() && it.device().is_none() && !it.is_app_stream());
    // A daemon of release 0.6.0 refuses the question, and one whose link ends asks again when it dials.
    futures_util::future::join_all(dialers.iter().map(|dialer| dialer.ask(NEW_HOLDER, &holder))).await;
}

/// The condition on which a configured peer is trusted.
#[derive(Debug)]
struct Unrevoked {
    holders: Holders,
    url: String,
}

impl Withdrawable for Unrevoked {
    fn is_withdrawn(&self) -> bool {
        let entries = self.holders.entries.lock();
        entries.get(&self.url).is_some_and(|entry| entry.trust.iter().any(Granted::is_withdrawn))
    }
}

fn key(url: &str) -> Vec<u8> {
    format!("holder/{url}").into_bytes()
}
