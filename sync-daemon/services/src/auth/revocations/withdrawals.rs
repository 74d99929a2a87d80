//! [`Withdrawals`]: the answers that the app's backend has taken back.
//!
//! A withdrawal reaches other daemons as an entry of the revocation list that revokes nothing. So it needs no exchange of
//! its own, and daemons that do not know withdrawals pass it on.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{PoisonError, RwLock};

use crdt::sync::Interest;
use sync_daemon_engine::access::short_fingerprint;

use super::Target;
use crate::auth::BadGrant;
use crate::auth::grant::interest;

/// How many withdrawals are kept, here and in the list. Whoever has missed more asks about everything again.
pub(super) const MAX_KEPT: usize = 1_000;
/// The start of the token id that stands for a withdrawal. The user and the document follow, with a colon between them.
const PREFIX: &str = "withdrawn:";
/// The longest name of a document that fits into that id, in bytes.
const MAX_DOC_BYTES: usize = 220;

/// The answers about a user, about documents, or about the two together. The default stands for all answers.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Withdrawal {
    /// A hash of the subject.
    user: Option<String>,
    /// A name or a prefix as grants have them, and what it stands for.
    docs: Option<(String, Interest)>,
}

impl Withdrawal {
    /// A name that is too long stands for all documents, which costs only some more questions.
    pub fn new(user: Option<&str>, docs: Option<&str>) -> Result<Self, BadGrant> {
        let docs = docs.map(parse).transpose()?.filter(|(name, _)| name.len() <= MAX_DOC_BYTES);
        Ok(Withdrawal { user: user.map(short_fingerprint), docs })
    }

    pub(in crate::auth) fn names_user(&self) -> bool {
        self.user.is_some()
    }

    pub(in crate::auth) fn docs(&self) -> Option<&Interest> {
        self.docs.as_ref().map(|(_, docs)| docs)
    }

    pub(super) fn target(&self) -> Target {
        let user = self.user.as_deref().unwrap_or_default();
        Target::TokenId(format!("{PREFIX}{user}:{}", self.docs.as_ref().map_or("", |(name, _)| name)))
    }

    pub(super) fn of_target(target: &Target) -> Option<Self> {
        let Target::TokenId(id) = target else { return None };
        let (user, docs) = id.strip_prefix(PREFIX)?.split_once(':')?;
        Some(Withdrawal { user: (!user.is_empty()).then(|| user.to_owned()), docs: parse(docs).ok() })
    }
}

fn parse(name: &str) -> Result<(String, Interest), BadGrant> {
    Ok((name.to_owned(), interest(&[name.to_owned()])?))
}

/// The latest withdrawals, in the order in which this daemon has learned of them.
#[derive(Debug, Default)]
pub(in crate::auth) struct Withdrawals {
    latest: RwLock<VecDeque<Withdrawal>>,
    /// How many there have been. It changes only while `latest` is locked.
    count: AtomicU64,
}

impl Withdrawals {
    pub(in crate::auth) fn count(&self) -> u64 {
        self.count.load(Ordering::Acquire)
    }

    pub(super) fn add(&self, mut news: Vec<Withdrawal>) {
        // The list may have dropped some before this daemon saw them.
        if news.len() >= MAX_KEPT {
            news = vec![Withdrawal::default()];
        }
        let mut latest = self.latest.write().unwrap_or_else(PoisonError::into_inner);
        self.count.fetch_add(news.len() as u64, Ordering::Release);
        latest.extend(news);
        let excess = latest.len().saturating_sub(MAX_KEPT);
        latest.drain(..excess);
    }

    /// Checks the withdrawals after the first `passed` against the answers about a user. `concerns` says whether
    /// the documents of one are among those of the answers.
    /// Returns how many there have been, or `None` if one of them applies.
    pub(in crate::auth) fn pass(
        &self,
        passed: u64,
        subject: Option<&str>,
        concerns: impl Fn(&Withdrawal) -> bool,
    ) -> Option<u64> {
        if self.count() == passed {
            return Some(passed);
        }
        let latest = self.latest.read().unwrap_or_else(PoisonError::into_inner);
        let count = self.count();
        let first = latest.len().checked_sub(usize::try_from(count - passed).ok()?)?;
        // An answer that names no user may be about anyone.
        let user = subject.map(short_fingerprint);
        let applies = |withdrawal: &Withdrawal| {
            (withdrawal.user.is_none() || user.is_none() || withdrawal.user == user) && concerns(withdrawal)
        };
        (!latest.range(first..).any(applies)).then_some(count)
    }
}
