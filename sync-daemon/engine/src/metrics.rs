//! [`Metrics`]: where the lanes and connections report what happens to them. A client records nothing.

pub mod backlog;
mod recent;

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use recent::Recent;

/// Counts and times what the engine reports.
pub trait Recorder: Debug + Send + Sync {
    /// Counts a refusal because of a limit or a quota, such as `connections` or `quota_bytes`.
    fn limit_hit(&self, limit: &'static str);

    /// Counts a client that was refused, for a cause such as `expired` or `origin`.
    fn refused(&self, cause: &'static str);

    /// Records how long the store took to make a batch of edits durable.
    fn committed(&self, took: Duration);

    /// Records how long it took until another daemon had received an edit.
    fn delivered(&self, took: Duration);
}

/// A handle to the recorder of a peer, if it has one.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    recorder: Option<Arc<dyn Recorder>>,
    withheld: Arc<Recent>,
    too_old: Arc<Recent>,
}

impl Metrics {
    /// Makes a handle that passes reports on to `recorder`.
    pub fn new(recorder: Arc<dyn Recorder>) -> Self {
        Metrics { recorder: Some(recorder), ..Metrics::default() }
    }

    /// Counts a refusal because of a limit or a quota, such as `connections` or `quota_bytes`.
    pub fn limit_hit(&self, limit: &'static str) {
        self.recorder.iter().for_each(|recorder| recorder.limit_hit(limit));
    }

    /// Counts a client that was refused, for a cause such as `expired` or `origin`.
    pub fn refused(&self, cause: &'static str) {
        self.recorder.iter().for_each(|recorder| recorder.refused(cause));
    }

    /// Records how long a commit to the store has taken.
    pub fn committed(&self, took: Duration) {
        self.recorder.iter().for_each(|recorder| recorder.committed(took));
    }

    pub(crate) fn delivered(&self, took: Duration) {
        self.recorder.iter().for_each(|recorder| recorder.delivered(took));
    }

    /// Lists a daemon in the status that has dialed this one, and was refused because of its release.
    pub fn list_too_old(&self, daemon: &str) {
        self.too_old.record(&daemon);
    }

    /// The documents in which edits under another subject's id were refused recently.
    pub(crate) fn withheld(&self) -> &Recent {
        &self.withheld
    }

    pub(crate) fn too_old(&self) -> &Recent {
        &self.too_old
    }
}
