//! The figures of each webhook endpoint.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// How an attempt to deliver a change has ended.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DeliveryResult {
    Ok,
    ErrorStatus,
    NoResponse,
    Unreadable,
}

/// The label of each [`DeliveryResult`], in the same order.
pub(super) const RESULTS: [&str; 4] = ["ok", "error_status", "no_response", "unreadable"];

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Figures {
    pub(super) backlog: u64,
    pub(super) backlog_age_ms: u64,
    pub(super) failing: u64,
    pub(super) deliveries: [u64; RESULTS.len()],
}

/// The figures of one endpoint. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct WebhookStats(Arc<Mutex<Figures>>);

impl WebhookStats {
    pub(crate) fn count(&self, result: DeliveryResult) {
        lock(&self.0).deliveries[result as usize] += 1;
    }

    pub(crate) fn set_backlog(&self, documents: u64, failing: u64, age_ms: u64) {
        let mut figures = lock(&self.0);
        (figures.backlog, figures.failing, figures.backlog_age_ms) = (documents, failing, age_ms);
    }
}

/// The endpoints, each with its URL.
#[derive(Debug, Default)]
pub(crate) struct Webhooks(Mutex<Vec<(String, WebhookStats)>>);

impl Webhooks {
    pub(crate) fn add(&self, url: String) -> WebhookStats {
        let stats = WebhookStats::default();
        lock(&self.0).push((url, stats.clone()));
        stats
    }

    /// The figures by label. URLs are shown without their query, so a number tells equal ones apart.
    pub(super) fn figures(&self) -> Vec<(String, Figures)> {
        let all = lock(&self.0);
        let label =
            |index, url: &String| match all.iter().take(index).filter(|(other, _)| other == url).count() {
                0 => url.clone(),
                earlier => format!("{url}#{}", earlier + 1),
            };
        all.iter().enumerate().map(|(index, (url, stats))| (label(index, url), *lock(&stats.0))).collect()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
