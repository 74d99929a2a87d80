//! [`Admissions`]: checks the tokens that a Hocuspocus client shows for its documents.
//!
//! The app's backend may take long over one document. So several are checked at a time, and only the messages about those wait.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use crdt::internal::sorted::SortedMap;
use crdt::sync::DocId;
use sync_daemon_engine::access::Granted;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::net::budget::Permit;
use sync_daemon_engine::wire::{Code, Refusal};
use sync_daemon_services::auth::{Action, Authenticator, Forwarded, Question};
use sync_daemon_store::throttle::warn_throttled;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::caller::Caller;
use crate::gateway::admit;

/// The longest name that a client may use for a document: the document's, a zero byte, and what follows it.
const MAX_NAME: usize = 2 * DocId::MAX_BYTES;
/// How many documents of one connection the backend is asked about at a time.
const MAX_CHECKS: usize = 32;
/// How many bytes of messages may wait for checks before the connection has to wait.
const MAX_HELD_BYTES: usize = 1 << 20;
/// How many bytes of stateless messages may wait for the tokens of their documents.
const MAX_EARLY_BYTES: usize = 128 << 10;
/// How many refused documents are watched for a new answer.
const MAX_REFUSED: usize = 1_024;
/// How long after a check without a result the client is made to reconnect, and how long if it has other documents open.
const RETRY_SOON: Duration = Duration::from_secs(1);
const RETRY_LATER: Duration = Duration::from_secs(15);

/// A message, and its share of the memory for long ones.
pub(super) type Frame = (Bytes, Permit);

/// What the upgrade request has said about a client.
pub(crate) struct Login {
    authenticator: Authenticator,
    /// The cookies, the origin and the query of that request, if the app's backend decides.
    forwarded: Forwarded,
    caller: Caller,
}

impl Login {
    pub(crate) fn new(authenticator: Authenticator, forwarded: Forwarded, caller: Caller) -> Self {
        Login { authenticator, forwarded, caller }
    }

    pub(crate) fn is_required(&self) -> bool {
        self.authenticator.is_required()
    }

    /// What a token grants, and the document that it may open under this name.
    async fn check(&self, documents: &Documents, name: &[u8], token: &str) -> Verdict {
        // After a zero byte, clients may number several sessions on one document.
        let room = name.split(|byte| *byte == 0).next().and_then(|room| std::str::from_utf8(room).ok());
        let open = |room| Question::about(&format!("{}{room}", admit::PREFIX), Action::Open);
        let checked = self
            .authenticator
            .check(Some(token), &self.forwarded, &room.map_or(Question::Identify, open))
            .await;
        let granted = checked.inspect_err(|denied| self.caller.refused_token(denied))?;
        let doc = match room {
            None => Err(Code::Invalid.because("the room name is not UTF-8")),
            Some(room) => admit::room(documents, &self.caller, granted.access(), room).await,
        };
        let too_long = || Code::Invalid.because("the session id after the room name is too long");
        let doc = doc.and_then(|doc| if name.len() > MAX_NAME { Err(too_long()) } else { Ok(doc) });
        Ok((admit::permissions(documents, granted), doc))
    }
}

type Verdict = Result<(Granted, Result<DocId, Refusal>), Refusal>;

/// A finished check, and the messages about its document that have arrived since it began.
pub(super) struct Checked {
    pub(super) name: Vec<u8>,
    pub(super) outcome: Result<(DocId, Granted), Refusal>,
    pub(super) held: Vec<Frame>,
}

pub(super) struct Admissions {
    login: Arc<Login>,
    documents: Documents,
    checks: JoinSet<(Vec<u8>, Verdict)>,
    /// The messages that wait, for each name that is being checked.
    held: SortedMap<Vec<u8>, Vec<Frame>>,
    held_bytes: usize,
    /// The stateless messages that have come before a token, oldest first, each with the name of its document.
    early: VecDeque<(Vec<u8>, Frame)>,
    early_bytes: usize,
    /// Whether a document has been admitted. Until then, the connection may not send long messages.
    has_admitted: bool,
    /// The answers by which the backend has refused documents.
    refused: SortedMap<Vec<u8>, Granted>,
    /// The first check that has had no result, and when it ended.
    failed: Option<(Instant, Refusal)>,
}

impl Admissions {
    pub(super) fn new(login: Login, documents: Documents) -> Self {
        Admissions {
            login: Arc::new(login),
            documents,
            checks: JoinSet::new(),
            held: SortedMap::new(),
            held_bytes: 0,
            early: VecDeque::new(),
            early_bytes: 0,
            has_admitted: false,
            refused: SortedMap::new(),
            failed: None,
        }
    }

    /// Whether a request for a document may stand in for a token.
    pub(super) fn may_need_no_token(&self, sends_tokens: bool) -> bool {
        !self.login.is_required() || self.login.forwarded.may_identify() && !sends_tokens
    }

    /// Whether the next message may be read.
    pub(super) fn has_room(&self) -> bool {
        let most = if self.has_admitted && self.login.authenticator.has_backend() { MAX_CHECKS } else { 1 };
        self.checks.len() < most && self.held_bytes < MAX_HELD_BYTES
    }

    pub(super) fn is_checking(&self) -> bool {
        !self.checks.is_empty()
    }

    pub(super) fn is_pending(&self, name: &[u8]) -> bool {
        self.held.contains_key(name)
    }

    pub(super) fn start(&mut self, name: &[u8], token: &[u8]) {
        let (login, documents) = (Arc::clone(&self.login), self.documents.clone());
        let (name, token) = (name.to_vec(), String::from_utf8_lossy(token).into_owned());
        self.forget(&name);
        self.held.insert(name.clone(), Vec::new());
        for (of, frame) in std::mem::take(&mut self.early) {
            if of == name {
                self.early_bytes -= cost(&frame);
                self.hold(&name, frame);
            } else {
                self.early.push_back((of, frame));
            }
        }
        self.checks.spawn(async move {
            let verdict = login.check(&documents, &name, &token).await;
            (name, verdict)
        });
    }

    /// Keeps a message until the [pending](Self::is_pending) check of its document has finished.
    pub(super) fn hold(&mut self, name: &[u8], frame: Frame) {
        if let Some(held) = self.held.get_mut(name) {
            self.held_bytes += cost(&frame);
            held.push(frame);
        }
    }

    /// Keeps a stateless message until the client shows a token for its document. A provider sends those of its `onOpen` first,
    /// and unlike edits, it never sends them again.
    pub(super) fn hold_early(&mut self, name: &[u8], frame: Frame) {
        self.early_bytes += cost(&frame);
        self.early.push_back((name.to_vec(), frame));
        while self.early_bytes > MAX_EARLY_BYTES
            && let Some((_, oldest)) = self.early.pop_front()
        {
            self.early_bytes -= cost(&oldest);
            warn_throttled!("dropped a client's stateless message about a document that it has not opened");
        }
    }

    /// Notes that the client no longer wants a document that it was refused.
    pub(super) fn forget(&mut self, name: &[u8]) {
        self.refused.remove(name);
    }

    /// Fails if the backend has withdrawn a refusal. A provider asks for a document again only on a new connection.
    pub(super) fn check_refusals(&self) -> Result<(), Refusal> {
        if self.refused.values().any(Granted::needs_new_answer) {
            return Err(Code::Retry.because("the permissions have changed; connect again"));
        }
        Ok(())
    }

    /// The next check that finishes. Fails when it is time to repeat one that has had no result. Cancel safe.
    pub(super) async fn next(&mut self, has_open_documents: bool) -> Result<Checked, Refusal> {
        let Some(finished) = self.checks.join_next().await else {
            let Some((at, refusal)) = &self.failed else { return std::future::pending().await };
            tokio::time::sleep_until(*at + if has_open_documents { RETRY_LATER } else { RETRY_SOON }).await;
            return Err(refusal.clone());
        };
        let (name, verdict) = finished.map_err(|_| Refusal::stopping())?;
        let held = self.held.remove(&name).unwrap_or_default();
        self.held_bytes -= held.iter().map(cost).sum::<usize>();
        let outcome = verdict.and_then(|(granted, doc)| {
            if doc.is_err()
                && granted.has_arbiter()
                && self.refused.len() < MAX_REFUSED
                && name.len() <= MAX_NAME
            {
                self.refused.insert(name.clone(), granted.clone());
            }
            Ok((doc?, granted))
        });
        match &outcome {
            Ok(_) => self.has_admitted = true,
            Err(refusal) if refusal.code() == Code::Retry => {
                self.failed.get_or_insert_with(|| (Instant::now(), refusal.clone()));
            }
            Err(_) => {}
        }
        Ok(Checked { name, outcome, held })
    }
}

fn cost(frame: &Frame) -> usize {
    frame.0.len() + size_of::<Frame>()
}
