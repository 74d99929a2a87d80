//! [`Policy`]: for how long each document keeps its deleted content. Both stores and the lanes follow it.

use std::collections::BTreeMap;
use std::time::Duration;

use crdt::Replicated;
use crdt::doc::AnyDoc;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, Document, Kind};

use crate::reserved;

/// A period is divided into this many intervals, and a document has at most one mark for each.
pub(crate) const INTERVALS: u64 = 16;

/// The minimum and maximum time between two sweeps, in milliseconds.
const SWEEP_EVERY: (u64, u64) = (20, 60_000);
/// The minimum and maximum time until a trimming that has failed or was interrupted is repeated, in milliseconds.
const RETRY_AFTER: (u64, u64) = (1_000, 600_000);

/// The default keeps everything, for commands that open a store without the settings of its daemon.
#[derive(Clone, Debug)]
pub struct Policy {
    /// Milliseconds, by prefix.
    periods: SortedMap<String, u64>,
    /// The prefixes of the Yjs documents that keep deleted content without a period.
    keep_deleted: Vec<String>,
}

impl Default for Policy {
    fn default() -> Self {
        Policy::new(&BTreeMap::new(), &[String::new()])
    }
}

impl Policy {
    /// The keys of `periods` and the entries of `keep_deleted` are prefixes of document names.
    pub fn new(periods: &BTreeMap<String, Duration>, keep_deleted: &[String]) -> Self {
        let millis = |period: &Duration| u64::try_from(period.as_millis()).unwrap_or(u64::MAX);
        let periods = periods.iter().map(|(prefix, period)| (prefix.clone(), millis(period))).collect();
        Policy { periods, keep_deleted: keep_deleted.to_vec() }
    }

    /// The prefixes that have a period, even if it never ends.
    pub fn prefixes(&self) -> impl Iterator<Item = &String> {
        self.periods.keys()
    }

    fn rule(&self, name: &str) -> Option<u64> {
        // The parts of attachments have no history.
        if reserved::is_reserved(name) {
            return None;
        }
        // Of two prefixes of one name, the longer one sorts last.
        self.periods.iter().rfind(|(prefix, _)| name.starts_with(*prefix)).map(|(_, period)| *period)
    }

    /// The period of the longest matching prefix in milliseconds, unless the document is of a kind that cannot be
    /// trimmed or the period never ends.
    pub fn period(&self, name: &str, kind: Kind) -> Option<u64> {
        self.rule(name).filter(|period| matches!(kind, Kind::DOC | Kind::YJS) && *period < u64::MAX)
    }

    /// Whether a document is a Yjs document whose deleted content nothing keeps.
    pub fn drops_deleted(&self, doc: &DocId, kind: Kind) -> bool {
        kind == Kind::YJS && self.rule(doc.as_str()).is_none() && !self.keeps_deleted(doc)
    }

    /// Whether clients get the deleted content of a Yjs document with this name.
    pub fn keeps_deleted(&self, doc: &DocId) -> bool {
        self.keep_deleted.iter().any(|prefix| doc.as_str().starts_with(prefix))
    }

    /// Erases the deleted content of a document, if it [drops](Self::drops_deleted) that. Returns its length.
    ///
    /// A `Doc` with a period loses the text of the records that were emptied out of its trash.
    pub fn collect_garbage(&self, doc: &DocId, content: &mut AnyDoc) -> u64 {
        if let Some(content) = content.as_doc_mut() {
            let has_period = self.period(doc.as_str(), Kind::DOC).is_some();
            return if has_period { content.erase_emptied_records() } else { 0 };
        }
        let version = self.drops_deleted(doc, content.kind()).then(|| content.version().clone());
        version.map_or(0, |version| content.trim(&version))
    }

    /// The time between two sweeps; `None` if there are no periods.
    pub fn sweep_interval(&self) -> Option<Duration> {
        let shortest = self.periods.values().min()?;
        Some(Duration::from_millis((shortest / INTERVALS).clamp(SWEEP_EVERY.0, SWEEP_EVERY.1)))
    }

    /// When to look again at a document with this period that is due `now`, in case its trimming does not succeed.
    pub fn retry_at(now: u64, period: u64) -> u64 {
        now.saturating_add((period / INTERVALS).clamp(RETRY_AFTER.0, RETRY_AFTER.1))
    }

    /// Tells whether the periods have changed since an earlier run.
    pub fn checksum(&self) -> u64 {
        let mut sum = crc32fast::Hasher::new();
        for (prefix, period) in &self.periods {
            for part in [prefix.as_bytes(), &[0], &period.to_le_bytes()] {
                sum.update(part);
            }
        }
        sum.finalize().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(periods: &[(&str, Duration)], keep_deleted: &[String]) -> Policy {
        let periods = periods.iter().map(|(prefix, period)| ((*prefix).to_owned(), *period));
        Policy::new(&periods.collect(), keep_deleted)
    }

    #[test]
    fn the_longest_prefix_wins() {
        let seconds = Duration::from_secs;
        let periods = [("", seconds(1)), ("a/", seconds(2)), ("a/b/", seconds(3)), ("a/c/", Duration::MAX)];
        let policy = policy(&periods, &[]);
        let found = ["z", "a/d", "a/b/c", "a/c/d"].map(|name| policy.period(name, Kind::DOC));
        assert_eq!(found, [Some(1_000), Some(2_000), Some(3_000), None]);
        assert_eq!(policy.period("z", Kind::AUTOMERGE), None);
    }

    #[test]
    fn any_period_keeps_deleted_yjs_content() {
        let policy = policy(&[("a/", Duration::from_secs(1)), ("b/", Duration::MAX)], &["c/".to_owned()]);
        let docs = ["a/1", "b/1", "c/1", "d/1"].map(|name| name.parse::<DocId>().unwrap());
        assert_eq!(
            docs.each_ref().map(|doc| policy.drops_deleted(doc, Kind::YJS)),
            [false, false, false, true]
        );
        assert!(!policy.drops_deleted(&docs[3], Kind::DOC));
        assert!(!Policy::default().drops_deleted(&docs[3], Kind::YJS));
    }
}
