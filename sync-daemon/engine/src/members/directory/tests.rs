//! The laws of the list of members, on random histories of daemons that start, die, link, are copied and are replaced.
//!
//! Once the tables have been exchanged:
//!
//! 1. A daemon lists each running member that a path of links leads to exactly once, as connected, and no other as connected.
//! 2. Linked daemons list the same members, and nothing more is written.
//! 3. A member that a daemon has listed stays listed until it is retired or replaced.

use std::collections::{BTreeMap, BTreeSet};

use crdt::ReplicaId;
use fastrand::Rng;

use super::*;

/// Exchanging tables must have come to rest after this many rounds.
const MAX_ROUNDS: usize = 40;

/// A machine with its disk.
struct Site {
    store: u64,
    name: String,
    /// Nobody takes the entries of a limited site, so its neighbours write its row.
    is_limited: bool,
    /// How far its clock is off.
    skew: u64,
    saved: Vec<Remembered>,
    running: Option<Directory>,
}

struct World {
    rng: Rng,
    now: u64,
    sites: Vec<Site>,
    /// The two ends of each link, and how far each has read the other's table.
    links: BTreeMap<LinkId, ([usize; 2], [u64; 2])>,
    next_link: u64,
    history: Vec<String>,
}

impl World {
    fn new(seed: u64) -> Self {
        let rng = Rng::with_seed(seed);
        World {
            rng,
            now: 1 << 30,
            sites: Vec::new(),
            links: BTreeMap::new(),
            next_link: 0,
            history: Vec::new(),
        }
    }

    fn add_site(&mut self, is_limited: bool) -> usize {
        let name = format!("site-{}", self.sites.len());
        let store = self.new_store();
        let skew = if self.rng.u8(..4) == 0 { self.rng.u64(..1 << 20) } else { 0 };
        self.sites.push(Site { store, name, is_limited, skew, saved: Vec::new(), running: None });
        self.start(self.sites.len() - 1);
        self.sites.len() - 1
    }

    /// With its first bit set, an id never looks like that of a daemon without a store.
    fn new_store(&mut self) -> u64 {
        self.rng.u64(..) | 1 << 63
    }

    fn clock(&self, site: usize) -> u64 {
        self.now + self.sites[site].skew
    }

    fn start(&mut self, site: usize) {
        let now = self.clock(site);
        let run = self.rng.u64(..);
        let Site { store, name, saved, running, .. } = &mut self.sites[site];
        let replica = ReplicaId::from_u128(u128::from(*store) << 64 | u128::from(run));
        let own = Daemon { release: "1".to_owned(), ..Daemon::new(replica, name, &format!("ws://{run}")) };
        let mut directory = Directory::new(own, true);
        for row in saved.drain(..) {
            directory.remember(row);
        }
        directory.set_offer(Ok(Offered::default()), None);
        directory.refresh(now);
        *running = Some(directory);
    }

    fn kill(&mut self, site: usize) {
        let Some(directory) = self.sites[site].running.take() else { return };
        self.sites[site].saved = directory.remembered();
        for link in self.links_where(|ends| ends.contains(&site)) {
            self.cut(link);
        }
    }

    fn links_where(&self, is_wanted: impl Fn([usize; 2]) -> bool) -> Vec<LinkId> {
        self.links.iter().filter(|(_, (ends, _))| is_wanted(*ends)).map(|(link, _)| *link).collect()
    }

    fn change(&mut self, site: usize, change: impl FnOnce(&mut Directory, u64)) {
        let now = self.clock(site);
        if let Some(directory) = &mut self.sites[site].running {
            change(directory, now);
            directory.refresh(now);
        }
    }

    fn directory(&self, site: usize) -> &Directory {
        self.sites[site].running.as_ref().unwrap()
    }

    /// The user of a site is its name without what a renaming has added.
    fn user(&self, site: usize) -> Option<String> {
        Some(self.sites[site].name.trim_end_matches('+').to_owned())
    }

    /// `from` dials `to`, which is never limited.
    fn link(&mut self, from: usize, to: usize) {
        self.next_link += 1;
        let link = LinkId(self.next_link);
        let mut cursors = [0; 2];
        for (cursor, (asker, other)) in cursors.iter_mut().zip([(from, to), (to, from)]) {
            let digest = self.directory(asker).digest();
            let entries = self.directory(other).differing(&digest);
            let theirs = self.directory(other).digest_like(&digest);
            *cursor = self.directory(other).cursor();
            let daemon = Daemon { user: self.user(other), ..self.directory(other).own.clone() };
            let is_limited = self.sites[other].is_limited;
            let standing = Standing { is_trusted: !self.sites[asker].is_limited, user: self.user(asker) };
            self.change(asker, |directory, now| {
                if is_limited {
                    return directory.handle_link_up(now, link, daemon, Author::ThisDaemon);
                }
                if asker == from {
                    directory.set_standing(standing);
                }
                let unknown = directory.lacked_by(&digest, &theirs, &entries);
                directory.merge(now, entries, Some(link));
                directory.handle_link_up(now, link, daemon, Author::Itself);
                if directory.is_limited() {
                    directory.drop_unknown(now, &unknown);
                }
            });
        }
        self.links.insert(link, ([from, to], cursors));
    }

    fn cut(&mut self, link: LinkId) {
        let Some((ends, _)) = self.links.remove(&link) else { return };
        for end in ends {
            self.change(end, |directory, now| directory.handle_link_down(now, link, false));
        }
    }

    /// Lets one end of a link ask the other. Returns whether there was news.
    fn ask(&mut self, link: LinkId, end: usize) -> bool {
        let (ends, mut cursors) = self.links[&link];
        let (asker, other) = (ends[end], ends[1 - end]);
        if self.sites[other].is_limited {
            return false;
        }
        let entries = self.directory(other).since(cursors[end], link);
        cursors[end] = self.directory(other).cursor();
        self.links.insert(link, (ends, cursors));
        let has_news = !entries.is_empty();
        self.change(asker, |directory, now| directory.merge(now, entries, Some(link)));
        has_news
    }

    /// Each end of each link asks with this chance, in a random order.
    fn round(&mut self, percent: u8) -> bool {
        // Now and then, the links grow old enough to be written in any case.
        self.now += if percent < 100 && self.rng.u8(..8) == 0 { 100_000 } else { 100 };
        let mut turns = Vec::from_iter(self.links.keys().flat_map(|link| [(*link, 0), (*link, 1)]));
        self.rng.shuffle(&mut turns);
        let mut has_news = false;
        for (link, end) in turns {
            has_news |= self.rng.u8(..100) < percent && self.ask(link, end);
        }
        has_news
    }

    fn settle(&mut self) {
        let has_settled = (0..MAX_ROUNDS).any(|_| !self.round(100));
        assert!(has_settled, "the tables keep changing after {:#?}", self.history);
    }

    fn running(&self) -> Vec<usize> {
        (0..self.sites.len()).filter(|site| self.sites[*site].running.is_some()).collect()
    }

    fn random_link(&mut self, from: usize) {
        let mut others = self.running();
        others.retain(|to| *to != from && !self.sites[*to].is_limited);
        if let Some(to) = self.rng.choice(others) {
            self.history.push(format!("{from} dials {to}"));
            self.link(from, to);
        }
    }

    /// The oracle: the sites that a path leads to. A limited site passes nothing on.
    fn reachable_from(&self, start: usize) -> BTreeSet<usize> {
        let mut found = BTreeSet::from([start]);
        let mut next = vec![start];
        while let Some(site) = next.pop() {
            for ([a, b], _) in self.links.values().filter(|(ends, _)| ends.contains(&site)) {
                let other = if *a == site { *b } else { *a };
                if found.insert(other) && !self.sites[other].is_limited {
                    next.push(other);
                }
            }
        }
        found
    }

    /// The names of the members of a site, with `!` after those that are missing.
    fn listed(&self, site: usize) -> Vec<String> {
        let members = self.directory(site).report(self.now).members;
        let mut names =
            Vec::from_iter(members.iter().map(|it| it.name.clone() + if it.connected { "" } else { "!" }));
        names.sort();
        names
    }

    /// A limited site passes nothing on. If it has a row from the other side of a partition, it may be alone with that. So
    /// it is checked only where no rows are retired or change hands.
    fn check(&self, with_limited: bool) {
        for site in self.running().into_iter().filter(|site| with_limited || !self.sites[*site].is_limited) {
            let mut expected = self.reachable_from(site);
            expected.remove(&site);
            let mut names = Vec::from_iter(expected.iter().map(|other| self.sites[*other].name.clone()));
            names.sort();
            let mut connected = self.listed(site);
            connected.retain(|name| !name.ends_with('!'));
            assert_eq!(connected, names, "at {site} after {:#?}", self.history);
        }
        for ([a, b], _) in self.links.values().filter(|([a, _], _)| !self.sites[*a].is_limited) {
            let rows = |site: usize| Vec::from_iter(self.directory(site).table.rows());
            assert_eq!(rows(*a), rows(*b), "at {a} and {b} after {:#?}", self.history);
        }
    }

    /// One random event. With `keeps_members`, it is none that replaces, renames or retires a member.
    fn step(&mut self, keeps_members: bool) {
        let site = self.rng.usize(..self.sites.len());
        let is_running = self.sites[site].running.is_some();
        let event = self.rng.u8(..if keeps_members { 10 } else { 13 });
        self.history.push(format!("event {event} at {site}, which is running: {is_running}"));
        match event {
            0..=3 if is_running => self.random_link(site),
            0..=3 => self.start(site),
            4 | 5 => {
                let links = self.links_where(|ends| ends.contains(&site));
                if let Some(link) = self.rng.choice(links) {
                    self.cut(link);
                }
            }
            6 => self.kill(site),
            7 => {
                self.kill(site);
                self.start(site);
                self.random_link(site);
            }
            8 => {
                let is_limited = self.rng.u8(..3) == 0;
                let new = self.add_site(is_limited);
                self.random_link(new);
            }
            9 if !keeps_members && is_running => self.copy(site),
            10 => {
                self.kill(site);
                self.sites[site].name.push('+');
                self.start(site);
            }
            11 => self.replace_disk(site),
            12 if is_running => {
                let name = self.sites[self.rng.usize(..self.sites.len())].name.clone();
                self.change(site, |directory, now| drop(directory.retire(now, &name)));
            }
            _ => {}
        }
    }

    /// Starts a new site from a disk image of a running one.
    fn copy(&mut self, original: usize) {
        let Site { store, is_limited, .. } = self.sites[original];
        let name = format!("site-{}", self.sites.len());
        let saved = self.directory(original).remembered();
        self.sites.push(Site { store, name, is_limited, skew: 0, saved, running: None });
        self.start(self.sites.len() - 1);
        self.random_link(self.sites.len() - 1);
    }

    fn replace_disk(&mut self, site: usize) {
        self.kill(site);
        self.sites[site].store = self.new_store();
        self.sites[site].saved.clear();
        self.start(site);
        self.random_link(site);
    }

    /// Sites that are all connected, the last of which is limited.
    fn joined(seed: u64, sites: usize) -> World {
        let mut world = World::new(seed);
        for number in 0..sites {
            let site = world.add_site(number == sites - 1);
            world.random_link(site);
        }
        // The first site has had nobody to dial, and so to show its token to.
        world.random_link(0);
        world.settle();
        world
    }

    /// Links each running site to the first one, which is started if necessary.
    fn heal(&mut self) {
        if self.sites[0].running.is_none() {
            self.start(0);
        }
        for site in self.running().into_iter().skip(1) {
            self.link(site, 0);
        }
        self.settle();
    }
}

fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("SEEDS").map_or(60, |seeds| seeds.parse().unwrap())
}

#[test]
fn a_member_is_connected_exactly_if_a_path_leads_to_it() {
    for seed in seeds() {
        let mut world = World::joined(seed, 5);
        world.history.push(format!("seed {seed}"));
        let keeps_members = seed % 3 == 0;
        for _ in 0..25 {
            world.step(keeps_members);
            // The next event often comes before the news of this one has spread.
            world.round(40);
            if world.rng.u8(..5) == 0 {
                world.settle();
                world.check(keeps_members);
            }
        }
        world.heal();
        world.check(keeps_members);
    }
}

#[test]
fn a_member_is_never_forgotten_by_itself() {
    for seed in seeds() {
        let mut world = World::joined(seed, 5);
        let mut known = BTreeSet::new();
        for _ in 0..25 {
            world.step(true);
            world.round(40);
            for site in world.running().into_iter().filter(|site| *site == 0) {
                known.extend(world.listed(site).iter().map(|name| name.trim_end_matches('!').to_owned()));
            }
        }
        world.heal();
        let listed = Vec::from_iter(world.listed(0).iter().map(|name| name.trim_end_matches('!').to_owned()));
        let distinct = BTreeSet::from_iter(listed.iter().cloned());
        assert_eq!(distinct.len(), listed.len(), "seed {seed}: {listed:?}");
        assert!(known.is_subset(&distinct), "seed {seed}: {known:?} became {listed:?}");
    }
}

#[test]
fn a_new_disk_or_a_new_name_leaves_one_member() {
    for seed in seeds() {
        let mut world = World::joined(seed, 5);
        for site in [2, 4] {
            // The new daemon is there before the others have heard that the old one has died.
            world.replace_disk(site);
            world.heal();
            world.kill(site);
            world.sites[site].name.push('+');
            world.settle();
            world.start(site);
            world.heal();
        }
        assert_eq!(world.listed(0), ["site-1", "site-2+", "site-3", "site-4+"], "seed {seed}");
    }
}

#[test]
fn a_copy_is_a_member_of_its_own_and_is_missed_until_it_is_retired() {
    for seed in seeds() {
        let mut world = World::joined(seed, 4);
        for original in [2, 3] {
            world.copy(original);
            world.heal();
            world.kill(world.sites.len() - 1);
            world.kill(original);
            world.start(original);
            world.heal();
        }
        assert_eq!(world.listed(0), ["site-1", "site-2", "site-3", "site-4!", "site-5!"], "seed {seed}");

        world.change(3, |directory, now| {
            assert!(matches!(directory.retire(now, "site-4"), Err(RetireError::Limited)))
        });
        for name in ["site-4", "site-5"] {
            world.change(1, |directory, now| assert!(directory.retire(now, name).is_ok()));
        }
        world.settle();
        assert_eq!(world.listed(3), ["site-0", "site-1", "site-2"], "seed {seed}");
    }
}

#[test]
fn a_newcomer_learns_when_a_missing_member_was_last_seen() {
    let mut world = World::joined(0, 4);
    for site in &mut world.sites {
        site.skew = 0;
    }
    world.kill(2);
    world.heal();
    let died_by = world.now;
    world.now += 86_400_000;
    let newcomer = world.add_site(false);
    world.link(newcomer, 0);
    world.settle();
    let members = world.directory(newcomer).report(world.now).members;
    let missing = members.iter().find(|member| member.is_missing()).unwrap();
    assert!((died_by - 5_000..=died_by).contains(&missing.last_seen_ms), "{missing:?}");
}

#[test]
fn a_short_link_that_adds_no_path_changes_no_table() {
    let mut world = World::joined(0, 20);
    let cursors = |world: &World| Vec::from_iter((0..20).map(|site| world.directory(site).cursor()));
    let before = cursors(&world);
    world.link(3, 17);
    world.settle();
    world.cut(LinkId(world.next_link));
    world.settle();
    assert_eq!(cursors(&world), before);
}

/// The other neighbours of the silent member check their links only when their table changes.
#[test]
fn a_short_link_that_falls_silent_changes_every_table() {
    let mut world = World::joined(0, 20);
    world.link(3, 17);
    world.settle();
    let before = Vec::from_iter((0..20).map(|site| world.directory(site).cursor()));
    let link = LinkId(world.next_link);
    world.change(3, |directory, now| {
        directory.handle_silence(link);
        directory.handle_link_down(now, link, false);
    });
    world.cut(link);
    world.settle();
    assert!((0..20).all(|site| world.directory(site).cursor() > before[site]));
}

#[test]
fn a_limited_site_drops_a_hub_that_nobody_else_remembers() {
    let mut world = World::new(0);
    let [hub, shop] = [false, true].map(|is_limited| world.add_site(is_limited));
    world.link(shop, hub);
    world.settle();
    world.replace_disk(hub);
    world.heal();
    assert_eq!(world.listed(shop), ["site-0"]);
}

#[test]
fn a_new_link_carries_little_of_a_table_that_both_ends_have() {
    let mut world = World::joined(0, 60);
    world.link(3, 40);
    let entries = world.directory(3).differing(&world.directory(20).digest());
    let sent = entries.members.len() + entries.links.len();
    assert!(sent < 30, "{sent}");
}
