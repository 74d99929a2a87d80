//! [`Metrics`]: the counters and histograms that a peer's parts update as things happen.

/// The peer's instruments. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Metrics {}

impl Metrics {
    /// Counts a refusal because of a limit or a quota, such as `connections` or `quota_bytes`.
    pub(crate) fn limit_hit(&self, _limit: &'static str) {}

    /// Counts a client that was refused, for a cause such as `token` or `origin`.
    pub(crate) fn refused(&self, _cause: &'static str) {}
}
