//! [`Reports`]: the latest report of each daemon.

use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use crdt::sync::LinkId;
use tokio::time::Instant;

use super::report::Report;

const MAX_REPORT_BYTES: usize = 384 << 10;
const MAX_REPORTS: usize = 1000;
/// How long the last report of a daemon is kept.
const FORGET_AFTER: Duration = Duration::from_hours(1);

/// By replica id.
#[derive(Debug, Default)]
pub(super) struct Reports(SortedMap<String, Kept>);

/// A report and when it arrived. Ages add up from daemon to daemon, so clocks need not agree.
#[derive(Debug)]
struct Kept {
    report: Report,
    arrived: Instant,
    from: Option<LinkId>,
    bytes: usize,
}

impl Kept {
    fn age(&self) -> Duration {
        Duration::from_millis(self.report.figures.age_ms).saturating_add(self.arrived.elapsed())
    }
}

pub(super) struct Selection {
    pub(super) reports: Vec<Report>,
    /// The bytes that are left; 0 if a report has not fitted.
    pub(super) room: usize,
}

impl Reports {
    pub(super) fn add(&mut self, reports: Vec<Report>, from: Option<LinkId>) {
        for report in reports.into_iter().take(MAX_REPORTS) {
            let known = self.0.get(&report.id);
            if known.is_some_and(|known| known.report.figures.uptime_ms >= report.figures.uptime_ms) {
                continue;
            }
            let bytes = serde_json::to_vec(&report).map_or(usize::MAX, |json| json.len());
            if bytes <= MAX_REPORT_BYTES {
                self.0.insert(report.id.clone(), Kept { report, arrived: Instant::now(), from, bytes });
            }
        }
        let mut ages: Vec<Duration> = self.0.values().map(Kept::age).collect();
        ages.sort_unstable();
        let too_old = ages.get(MAX_REPORTS).map_or(FORGET_AFTER, |age| FORGET_AFTER.min(*age));
        self.0.retain(|_, kept| kept.age() < too_old);
    }

    pub(super) fn contains(&self, id: &str) -> bool {
        self.0.contains_key(id)
    }

    /// The wanted reports with their present ages, newest first, as far as they fit into this many bytes. `is_wanted` also
    /// gets the link on which a report has arrived.
    pub(super) fn newest(
        &self,
        room: usize,
        is_wanted: impl Fn(&Report, Option<LinkId>) -> bool,
    ) -> Selection {
        let mut wanted = Vec::from_iter(self.0.values().filter(|kept| is_wanted(&kept.report, kept.from)));
        wanted.retain(|kept| kept.age() < FORGET_AFTER);
        wanted.sort_by_cached_key(|kept| kept.age());
        let mut selection = Selection { reports: Vec::new(), room };
        for kept in wanted {
            selection.room = selection.room.saturating_sub(kept.bytes);
            if selection.room == 0 {
                break;
            }
            let mut report = kept.report.clone();
            report.figures.age_ms = kept.age().as_millis() as u64;
            selection.reports.push(report);
        }
        selection
    }
}
