//! Passes watches and reports over the links.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use sync_daemon_engine::neighbours::{AskError, Neighbour, Neighbours, Topic};
use sync_daemon_engine::tasks::Tasks;
use tokio::time::Instant;

use super::Topology;
use super::report::Report;
use super::watches::{Watch, after_one_link};

const WATCH: Topic<Vec<Watch>, ()> = Topic::new("watch");
const REPORTS: Topic<Vec<Report>, ()> = Topic::new("reports");

/// The most bytes of reports in one message. If not all fit, the oldest are left out.
const MAX_MESSAGE_BYTES: usize = 4 << 20;
/// While somebody watches, each link carries this many bytes of reports away from the watcher, once. In a small network, a
/// daemon that is then cut off can still show what lay behind the link.
const UNASKED_BYTES: usize = 6 << 10;
/// A watch is renewed once that adds this much time, or doubles what is left.
const MIN_EXTENSION: Duration = Duration::from_secs(25);

pub(super) fn start(topology: &Arc<Topology>, neighbours: &Neighbours, tasks: &Tasks) {
    // A daemon whose token covers only some documents speaks only for itself, and learns nothing.
    let this = Arc::clone(topology);
    neighbours.answer(WATCH, move |from, watches| {
        if from.granted().may_read_status() {
            for watch in watches {
                this.watches().receive(Instant::now(), from.link(), watch);
            }
            this.news.send_replace(());
        }
        ready(Ok(()))
    });
    let this = Arc::clone(topology);
    neighbours.answer(REPORTS, move |from, mut reports| {
        if !from.granted().may_read_status() {
            let sender = from.peer().id.to_string();
            reports.retain(|report| report.id == sender);
        }
        this.add_reports(reports, from.link());
        ready(Ok(()))
    });
    let this = Arc::clone(topology);
    tasks.spawn(neighbours.for_each(move |neighbour| Relay::new(Arc::clone(&this), neighbour).run()));
}

/// What one neighbour has been told.
struct Relay {
    topology: Arc<Topology>,
    neighbour: Neighbour,
    /// When each watch ends there.
    watches: SortedMap<String, Instant>,
    /// The uptime in the last report that was sent of each daemon.
    reports: SortedMap<String, u64>,
    unasked_room: usize,
}

impl Relay {
    fn new(topology: Arc<Topology>, neighbour: Neighbour) -> Self {
        Relay {
            topology,
            neighbour,
            watches: SortedMap::new(),
            reports: SortedMap::new(),
            unasked_room: UNASKED_BYTES,
        }
    }

    async fn run(mut self) {
        let mut news = self.topology.news.subscribe();
        // Each message waits for the answer to the last, so a narrow line gets fewer reports and no backlog of them.
        while self.tell_news().await.is_ok() && news.changed().await.is_ok() {}
    }

    async fn tell_news(&mut self) -> Result<(), AskError> {
        let watches = self.due_watches();
        if !watches.is_empty() {
            self.neighbour.ask(WATCH, &watches).await?;
        }
        let reports = self.due_reports();
        if !reports.is_empty() {
            self.neighbour.ask(REPORTS, &reports).await?;
        }
        Ok(())
    }

    fn due_watches(&mut self) -> Vec<Watch> {
        let now = Instant::now();
        self.watches.retain(|_, end| *end > now);
        let mut due = Vec::new();
        for watch in self.topology.watches().to_pass_on(now, self.neighbour.link()) {
            let time = after_one_link(watch.ms);
            let left_there = self.watches.get(&watch.at).map_or(Duration::ZERO, |end| *end - now);
            if time > left_there + left_there.min(MIN_EXTENSION) {
                self.watches.insert(watch.at.clone(), now + time);
                due.push(watch);
            }
        }
        due
    }

    fn due_reports(&mut self) -> Vec<Report> {
        let link = self.neighbour.link();
        let is_asked = self.topology.watches().leads_to_watcher(Instant::now(), link);
        let room = if is_asked { MAX_MESSAGE_BYTES } else { self.unasked_room };
        if room == 0 || !self.topology.is_watched() || !self.neighbour.granted().may_read_status() {
            return Vec::new();
        }
        let known = self.topology.reports();
        self.reports.retain(|id, _| known.contains(id));
        let due = known.newest(room, |report, from| {
            from != Some(link) && self.reports.get(&report.id) != Some(&report.figures.uptime_ms)
        });
        for report in &due.reports {
            self.reports.insert(report.id.clone(), report.figures.uptime_ms);
        }
        if !is_asked {
            self.unasked_room = due.room;
        }
        due.reports
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.topology.watches().remove_link(self.neighbour.link());
        self.topology.news.send_replace(());
    }
}
