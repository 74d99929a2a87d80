//! [`Watches`]: the daemons on which somebody watches the network, and the link that leads to each of them.
//!
//! A site with two hubs hears of the first hub's console from both, at one hop and at two. It reports only to the first, and
//! so does the second hub. The site's line thus carries no report but its own.

use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use crdt::sync::LinkId;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// How long the network counts as watched after a request.
pub(super) const WATCH_FOR: Duration = Duration::from_secs(60);
/// What each link takes off that time, so that daemons cannot keep each other busy for ever.
const LOSS: Duration = Duration::from_secs(2);
const MAX_WATCHERS: usize = 64;
const MAX_ID_BYTES: usize = 64;

/// Says that somebody watches on the daemon `at`, which is so many links from the sender, for so much longer.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Watch {
    pub(super) at: String,
    hops: u32,
    pub(super) ms: u64,
}

#[derive(Debug)]
pub(super) struct Watches {
    own_id: String,
    /// By the id of the watching daemon.
    paths: SortedMap<String, Vec<Path>>,
}

#[derive(Debug)]
struct Path {
    /// `None` for this daemon itself.
    link: Option<LinkId>,
    hops: u32,
    until: Instant,
}

/// What is left here of the time that a neighbour has named.
pub(super) fn after_one_link(ms: u64) -> Duration {
    Duration::from_millis(ms).min(WATCH_FOR).saturating_sub(LOSS)
}

impl Watches {
    pub(super) fn new(own_id: String) -> Self {
        Watches { own_id, paths: SortedMap::new() }
    }

    /// Returns whether nobody was watching here.
    pub(super) fn watch_here(&mut self, now: Instant, time: Duration) -> bool {
        let paths = self.paths.entry(self.own_id.clone()).or_default();
        let previous_end = paths.pop().map_or(now, |path| path.until);
        paths.push(Path { link: None, hops: 0, until: previous_end.max(now + time) });
        previous_end <= now
    }

    pub(super) fn receive(&mut self, now: Instant, link: LinkId, watch: Watch) {
        self.paths.retain(|_, paths| paths.iter().any(|path| path.until > now));
        let has_room = self.paths.len() < MAX_WATCHERS || self.paths.contains_key(&watch.at);
        if !has_room || watch.at == self.own_id || watch.at.len() > MAX_ID_BYTES {
            return;
        }
        let paths = self.paths.entry(watch.at).or_default();
        paths.retain(|path| path.link != Some(link) && path.until > now);
        paths.push(Path {
            link: Some(link),
            hops: watch.hops.saturating_add(1),
            until: now + after_one_link(watch.ms),
        });
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        for paths in self.paths.values_mut() {
            paths.retain(|path| path.link != Some(link));
        }
    }

    pub(super) fn time_left(&self, now: Instant) -> Duration {
        self.shortest(now).map(|(_, path)| path.until - now).max().unwrap_or_default()
    }

    /// Whether reports should take this link.
    pub(super) fn leads_to_watcher(&self, now: Instant, link: LinkId) -> bool {
        self.shortest(now).any(|(_, path)| path.link == Some(link))
    }

    /// What the neighbour on a link can be told.
    pub(super) fn to_pass_on(&self, now: Instant, link: LinkId) -> Vec<Watch> {
        let others = self.shortest(now).filter(|(_, path)| path.link != Some(link));
        let watch = |(at, path): (&String, &Path)| Watch {
            at: at.clone(),
            hops: path.hops,
            ms: (path.until - now).as_millis() as u64,
        };
        others.map(watch).collect()
    }

    /// The shortest path to each watcher.
    fn shortest(&self, now: Instant) -> impl Iterator<Item = (&String, &Path)> {
        self.paths.iter().filter_map(move |(at, paths)| {
            let valid = paths.iter().filter(|path| path.until > now);
            Some((at, valid.min_by_key(|path| (path.hops, path.link))?))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn watch(at: &str, hops: u32) -> Watch {
        Watch { at: at.to_owned(), hops, ms: u64::MAX }
    }

    #[test]
    fn reports_take_the_shortest_path_that_is_left() {
        let now = Instant::now();
        let mut watches = Watches::new("site".to_owned());
        watches.receive(now, LinkId(1), watch("hub", 1));
        watches.receive(now, LinkId(2), watch("hub", 0));
        assert!(!watches.leads_to_watcher(now, LinkId(1)));
        assert!(watches.leads_to_watcher(now, LinkId(2)));
        assert!(watches.to_pass_on(now, LinkId(2)).is_empty());

        watches.remove_link(LinkId(2));
        assert!(watches.leads_to_watcher(now, LinkId(1)));
        assert_eq!(watches.time_left(now), WATCH_FOR - LOSS);
        assert!(!watches.leads_to_watcher(now + WATCH_FOR, LinkId(1)));
    }

    #[test]
    fn a_watch_that_comes_back_is_ignored() {
        let now = Instant::now();
        let mut watches = Watches::new("hub".to_owned());
        watches.receive(now, LinkId(1), watch("hub", 2));
        assert_eq!(watches.time_left(now), Duration::ZERO);
    }
}
