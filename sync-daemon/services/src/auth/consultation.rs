//! [`Consultation`]: the backend's answers about one connection or request, and whether they still hold.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crdt::sync::{DocId, Interest};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sync_daemon_engine::access::{Arbiter, Granted, Level, Withdrawable};
use sync_daemon_engine::wire::{Code, Refusal};
use sync_daemon_store::platform;

use super::backend::{Answer, Backend, Credentials};
use super::{Action, Denied, Question};

/// How many documents one connection may ask about.
const MAX_DOCS: usize = 20_000;
/// How often a new client's question is asked if its answer is withdrawn while it is on its way.
const MAX_ATTEMPTS: usize = 3;

#[derive(Debug)]
pub(super) struct Consultation {
    backend: Arc<Backend>,
    credentials: Credentials,
    subject: Option<Arc<str>>,
    /// What the first answer lets the client read, unless that answer was about one document.
    general: Interest,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// Every document that the backend was asked about.
    docs: BTreeMap<DocId, Level>,
    /// When the first of the later answers expires, in milliseconds since 1970.
    expires_at: Option<u64>,
    /// How many withdrawals are known not to concern these answers; `None` once one has.
    passed: Option<u64>,
}

impl Consultation {
    /// Asks the backend about a new client. `signed` is what its token allows by itself, if a known key has signed that.
    pub(super) async fn begin(
        backend: &Arc<Backend>,
        credentials: &Credentials,
        signed: Option<&Granted>,
        question: &Question,
    ) -> Result<Granted, Denied> {
        for _ in 0..MAX_ATTEMPTS {
            let passed = Some(backend.withdrawals().count());
            let (granted, general) = first_answer(backend, credentials, signed, question).await?;
            let docs = question.doc().map(|doc| (doc.clone(), Level::None)).into_iter().collect();
            let consultation = Consultation {
                backend: Arc::clone(backend),
                credentials: credentials.clone(),
                subject: granted.subject().cloned(),
                general,
                state: Mutex::new(State { docs, expires_at: None, passed }),
            };
            if !consultation.is_withdrawn() {
                return Ok(granted.with_arbiter(Arc::new(consultation)));
            }
        }
        Err(Denied::Unavailable)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn open(&self, doc: &DocId) -> Result<(), Refusal> {
        {
            let mut state = self.state();
            if state.docs.len() >= MAX_DOCS && !state.docs.contains_key(doc) {
                return Err(
                    Code::Retry.because("the connection has asked for too many documents; connect again")
                );
            }
            // The entry comes first, so that a withdrawal during the call is seen to concern this connection.
            if *state.docs.entry(doc.clone()).or_default() > Level::None {
                return Ok(());
            }
        }
        let question = Question::About(doc.clone(), Action::Open);
        if let Answer::Allowed(granted) = self.backend.answer(&self.credentials, &question).await? {
            let mut state = self.state();
            state.docs.insert(doc.clone(), granted.level(doc));
            state.expires_at = state.expires_at.into_iter().chain(granted.expires_at()).min();
        }
        Ok(())
    }
}

/// What a new client may do, and what it may read by an answer that is not about one document.
async fn first_answer(
    backend: &Backend,
    credentials: &Credentials,
    signed: Option<&Granted>,
    question: &Question,
) -> Result<(Granted, Interest), Denied> {
    if let Some(signed) = signed.filter(|signed| question.is_settled_by(signed)) {
        return Ok((signed.clone(), Interest::default()));
    }
    let mut question = question;
    let mut answer = backend.answer(credentials, question).await?;
    // A client that may not have one document must not be told that its session is invalid.
    if matches!(answer, Answer::Forbidden) && signed.is_none() && *question != Question::Identify {
        question = &Question::Identify;
        answer = backend.answer(credentials, question).await?;
    }
    let Answer::Allowed(allowed) = answer else {
        return signed.map(|signed| (signed.clone(), Interest::default())).ok_or(Denied::Backend);
    };
    let general = if question.doc().is_some() { Interest::default() } else { allowed.access().readable() };
    let granted = match signed {
        Some(signed) => signed.clone().with_documents_of(&allowed),
        None => *allowed,
    };
    Ok((granted, general))
}

impl Withdrawable for Consultation {
    fn is_withdrawn(&self) -> bool {
        let state = &mut *self.state();
        let concerns = |doc: &DocId| state.docs.contains_key(doc) || self.general.includes(doc);
        let withdrawals = self.backend.withdrawals();
        let passed =
            state.passed.and_then(|passed| withdrawals.pass(passed, self.subject.as_deref(), concerns));
        state.passed = passed;
        passed.is_none() || state.expires_at.is_some_and(|at| at <= platform::wall_clock_ms())
    }
}

impl Arbiter for Consultation {
    fn ask<'a>(&'a self, doc: &'a DocId) -> BoxFuture<'a, Result<(), Refusal>> {
        self.open(doc).boxed()
    }

    fn level(&self, doc: &DocId) -> Level {
        self.state().docs.get(doc).copied().unwrap_or_default()
    }
}
