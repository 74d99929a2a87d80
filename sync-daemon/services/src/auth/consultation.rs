//! [`Consultation`]: the backend's answers about one connection or request, and whether they still hold.
//!
//! A question that gets no answer does not end a connection, whose other documents go on. It is repeated in the background,
//! and the client is made to reconnect once there is an answer.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, Interest};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sync_daemon_engine::access::{Arbiter, Granted, Level, Withdrawable};
use sync_daemon_store::backoff::{Backoff, jitter};
use sync_daemon_store::platform;

use super::backend::{Answer, Backend, Credentials};
use super::revocations::Withdrawal;
use super::{Action, Denied, Question};

/// How many documents one connection may ask about.
const MAX_DOCS: usize = 20_000;
/// How often a new client's question is asked if its answer is withdrawn while it is on its way.
const MAX_ATTEMPTS: usize = 3;
/// The first and the longest pause before a question without an answer is repeated.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(6);

#[derive(Debug)]
pub(super) struct Consultation {
    this: Weak<Consultation>,
    backend: Arc<Backend>,
    credentials: Credentials,
    subject: Option<Arc<str>>,
    /// What the first answer lets the client read, unless that answer was about one document.
    general: Interest,
    /// Whether the first answer lists the user's documents, to which any other one may be added.
    is_listing: bool,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// Every document that the backend was asked about, with the answer; `None` if it has failed to give one.
    docs: SortedMap<DocId, Option<Level>>,
    /// The questions to repeat.
    unanswered: Vec<Question>,
    /// When the first of the later answers expires, in milliseconds since 1970.
    expires_at: Option<u64>,
    /// How many withdrawals are known not to concern these answers; `None` once the answers are out of date.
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
            let answered = first_answer(backend, credentials, signed, question).await;
            let has_failed = answered.is_err();
            let (granted, general) = answered.or_else(|denied| {
                let enough = signed.filter(|signed| denied.is_temporary() && question.can_wait(signed));
                enough.map(|signed| (signed.clone(), Interest::default())).ok_or(denied)
            })?;
            let docs = question.doc().map(|doc| (doc.clone(), Some(Level::None))).into_iter().collect();
            let consultation = Arc::new_cyclic(|this| Consultation {
                this: this.clone(),
                backend: Arc::clone(backend),
                credentials: credentials.clone(),
                subject: granted.subject().cloned(),
                general,
                is_listing: matches!(question, Question::List | Question::Link),
                state: Mutex::new(State { docs, unanswered: Vec::new(), expires_at: None, passed }),
            });
            if has_failed {
                consultation.repeat_later(question.clone());
            }
            if !consultation.is_withdrawn() {
                return Ok(granted.with_arbiter(consultation));
            }
        }
        Err(Denied::Unavailable)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn open(&self, doc: &DocId) -> Result<(), String> {
        {
            let mut state = self.state();
            if state.docs.len() >= MAX_DOCS && !state.docs.contains_key(doc) {
                return Err("the connection has asked for too many documents; connect again".to_owned());
            }
            // The entry comes first, so that a withdrawal during the call is seen to concern this connection.
            if *state.docs.entry(doc.clone()).or_insert(Some(Level::None)) != Some(Level::None) {
                return Ok(());
            }
        }
        let question = Question::About(doc.clone(), Action::Open);
        match self.backend.answer(&self.credentials, &question).await {
            Ok(Answer::Allowed(granted)) => {
                let mut state = self.state();
                state.docs.insert(doc.clone(), Some(granted.level(doc)));
                state.expires_at = state.expires_at.into_iter().chain(granted.expires_at()).min();
            }
            Ok(Answer::UnknownClient | Answer::Forbidden) => {}
            Err(denied) if denied.is_temporary() => {
                self.state().docs.insert(doc.clone(), None);
                self.repeat_later(question);
            }
            Err(denied) => return Err(denied.to_string()),
        }
        Ok(())
    }

    fn repeat_later(&self, question: Question) {
        let mut state = self.state();
        if state.unanswered.is_empty() {
            tokio::spawn(repeat(self.this.clone()));
        }
        state.unanswered.push(question);
    }

    fn is_concerned_by(&self, withdrawal: &Withdrawal, docs: &SortedMap<DocId, Option<Level>>) -> bool {
        let Some(changed) = withdrawal.docs() else { return true };
        let was_asked = changed.names.iter().any(|doc| docs.contains_key(doc))
            || !changed.prefixes.is_empty() && docs.keys().any(|doc| changed.includes(doc));
        was_asked
            || self.general.meet(changed) != Interest::default()
            || self.is_listing && withdrawal.names_user()
    }
}

/// Asks the unanswered questions of a connection in turn, until one gets an answer or the connection ends.
async fn repeat(consultation: Weak<Consultation>) {
    let mut pauses = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE);
    for turn in 0.. {
        tokio::time::sleep(jitter(pauses.advance(), 0.5..1.0)).await;
        let Some(consultation) = consultation.upgrade() else { return };
        let question = consultation.state().unanswered.iter().cycle().nth(turn % MAX_DOCS).cloned();
        let Some(question) = question else { return };
        if consultation.backend.answer(&consultation.credentials, &question).await.is_ok() {
            consultation.state().passed = None;
            return;
        }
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
        None => Arc::unwrap_or_clone(allowed),
    };
    Ok((granted, general))
}

impl Withdrawable for Consultation {
    fn is_withdrawn(&self) -> bool {
        let state = &mut *self.state();
        let concerns = |withdrawal: &Withdrawal| self.is_concerned_by(withdrawal, &state.docs);
        let withdrawals = self.backend.withdrawals();
        let passed =
            state.passed.and_then(|passed| withdrawals.pass(passed, self.subject.as_deref(), concerns));
        state.passed = passed;
        passed.is_none() || state.expires_at.is_some_and(|at| at <= platform::wall_clock_ms())
    }
}

impl Arbiter for Consultation {
    fn ask<'a>(&'a self, doc: &'a DocId) -> BoxFuture<'a, Result<(), String>> {
        self.open(doc).boxed()
    }

    fn level(&self, doc: &DocId) -> Level {
        self.state().docs.get(doc).copied().flatten().unwrap_or_default()
    }

    fn has_failed(&self, doc: &DocId) -> bool {
        self.state().docs.get(doc) == Some(&None)
    }

    fn has_failed_to_list(&self) -> bool {
        self.state().unanswered.contains(&Question::Link)
    }
}
