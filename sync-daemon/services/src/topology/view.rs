//! Combines the reports of all daemons, which differ in age and may contradict each other, into one graph.

use std::time::Duration;

use crdt::ReplicaId;
use crdt::internal::sorted::{SortedMap, SortedSet};
use serde::Serialize;
use sync_daemon_engine::status::{MemberStatus, Status};
use sync_daemon_store::platform;

use super::report::{Figures, Neighbour, Report};

/// The response to `GET /v1/network`.
#[derive(Debug, Serialize)]
pub struct Network {
    /// The daemon that answers.
    id: String,
    daemons: Vec<Daemon>,
    links: Vec<Link>,
    members: Vec<MemberStatus>,
    mesh_problems: Vec<String>,
}

impl Network {
    /// Adds what the answering daemon knows about the members.
    pub(super) fn with_members(self, status: &Status) -> Self {
        let mut members = status.all_members();
        // A token for metrics may read this, but learns no users.
        for member in &mut members {
            member.user = None;
        }
        Network { members, mesh_problems: status.mesh_problems.clone(), ..self }
    }

    /// Whether every reachable daemon has a report of at most this age.
    pub(super) fn has_reports_within(&self, age: Duration) -> bool {
        let is_fresh = |report: &Figures| Duration::from_millis(report.age_ms) <= age;
        self.daemons.iter().all(|daemon| !daemon.reachable || daemon.report.as_ref().is_some_and(is_fresh))
    }
}

#[derive(Debug, Serialize)]
struct Daemon {
    id: String,
    name: String,
    address: String,
    /// Whether working links lead to it.
    reachable: bool,
    report: Option<Figures>,
}

#[derive(Debug, Serialize)]
struct Link {
    /// The daemon that dials.
    from: String,
    to: String,
    state: State,
    error: Option<String>,
    /// The events that each end has not confirmed to the other.
    from_behind: u64,
    to_behind: u64,
    /// The age of the oldest of these events.
    lag_ms: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
enum State {
    Up,
    Down,
    /// Neither end is reachable.
    Unknown,
}

/// `others` must be sorted by age, newest first.
pub(super) fn network(own: Report, others: Vec<Report>) -> Network {
    let id = own.id.clone();
    let mut reports: Vec<Report> = std::iter::once(own).chain(others).collect();
    let successors = successors(daemons(&reports, &reachable(&id, &links(&reports))));
    reports.retain(|report| !successors.contains_key(&report.id));
    for neighbour in reports.iter_mut().flat_map(|report| &mut report.neighbours) {
        neighbour.id = successors.get(&neighbour.id).unwrap_or(&neighbour.id).clone();
    }

    let mut links = links(&reports);
    let (reachable, known) = (reachable(&id, &links), connected(&id, links.iter()));
    links.retain(|link| known.contains(&link.from));
    for link in &mut links {
        // What an unreachable daemon last said about the other end is out of date.
        match (reachable.contains(&link.from), reachable.contains(&link.to)) {
            (false, false) => {
                (link.state, link.from_behind, link.to_behind, link.lag_ms) = (State::Unknown, 0, 0, 0)
            }
            (false, true) => link.to_behind = 0,
            (true, false) => link.from_behind = 0,
            (true, true) => {}
        }
    }
    let mut daemons = daemons(&reports, &reachable);
    daemons.retain(|daemon| known.contains(&daemon.id));
    daemons.sort_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));
    Network { id, daemons, links, members: Vec::new(), mesh_problems: Vec::new() }
}

/// The daemons with a report, in the order of `reports`, and then those that are only mentioned.
fn daemons(reports: &[Report], reachable: &SortedSet<String>) -> Vec<Daemon> {
    let reporting = reports.iter().map(|of| (&of.id, &of.name, &of.address, Some(&of.figures)));
    let neighbours = reports.iter().flat_map(|report| &report.neighbours);
    let mentioned = neighbours.map(|of| (&of.id, &of.name, &of.address, None));
    let mut seen = SortedSet::new();
    let distinct = reporting.chain(mentioned).filter(|(id, ..)| seen.insert(*id));
    let daemon = |(id, name, address, figures): (&String, &String, &String, Option<&Figures>)| Daemon {
        id: id.clone(),
        name: name.clone(),
        address: address.clone(),
        reachable: reachable.contains(id),
        report: figures.cloned(),
    };
    distinct.map(daemon).collect()
}

/// A daemon has a new id at each start. Maps the ids of earlier starts to the latest one.
fn successors(mut daemons: Vec<Daemon>) -> SortedMap<String, String> {
    daemons.sort_by_key(|daemon| (!daemon.reachable, daemon.store().is_none()));
    let (mut latest, mut successors) = (SortedMap::new(), SortedMap::new());
    let members =
        daemons.iter().filter(|daemon| daemon.report.as_ref().is_some_and(|report| report.in_fleet));
    let shared_stores: SortedSet<u64> = members.filter_map(Daemon::store).collect();
    for daemon in &daemons {
        let address = daemon.address.trim_end_matches("/sync");
        let (by_name, by_address) = (Trait::Name(&daemon.name, address), Trait::Address(address));
        let sought = match daemon.store() {
            // Of a peer that has never answered, only the address is known.
            None => vec![by_address],
            Some(store) if shared_stores.contains(&store) => vec![by_name],
            Some(store) => vec![Trait::Store(store), by_name],
        };
        match sought.iter().find_map(|sought| latest.get(sought).copied()).filter(|_| !daemon.reachable) {
            Some(successor) => drop(successors.insert(daemon.id.clone(), String::from(successor))),
            None => {
                for own in sought.into_iter().chain([by_address]) {
                    latest.entry(own).or_insert(daemon.id.as_str());
                }
            }
        }
    }
    successors
}

/// Something by which a daemon is recognized after a restart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Trait<'a> {
    Store(u64),
    /// With the address.
    Name(&'a str, &'a str),
    Address(&'a str),
}

impl Daemon {
    fn store(&self) -> Option<u64> {
        self.id.parse::<ReplicaId>().ok().map(platform::store_of)
    }
}

/// One link for each two daemons of which either mentions the other. `reports` has the newest first.
fn links(reports: &[Report]) -> Vec<Link> {
    let mut claims: SortedMap<[&str; 2], Vec<(&str, &Neighbour)>> = SortedMap::new();
    for report in reports {
        for neighbour in report.neighbours.iter().filter(|neighbour| neighbour.id != report.id) {
            let (a, b) = (report.id.as_str(), neighbour.id.as_str());
            claims.entry([a.min(b), a.max(b)]).or_default().push((a, neighbour));
        }
    }
    let rank: SortedMap<&str, usize> = reports.iter().map(|report| report.id.as_str()).zip(0..).collect();
    let link = |([a, b], claims): ([&str; 2], Vec<(&str, &Neighbour)>)| {
        let said_by = |id| claims.iter().filter(move |(by, _)| *by == id).map(|(_, said)| *said);
        let dials =
            |own, other| said_by(own).any(|said| said.dialed) || said_by(other).any(|said| !said.dialed);
        let (from, to) = if dials(a, b) { (a, b) } else { (b, a) };
        // The end with the newer report decides.
        let witness = std::cmp::min_by_key(from, to, |id| rank.get(id).unwrap_or(&usize::MAX));
        let is_up = said_by(witness).any(|said| said.connected);
        let was_removed =
            said_by(witness).next().is_none() && !dials(if witness == a { b } else { a }, witness);
        let behind = |id| said_by(id).map(|said| said.behind).max().unwrap_or(0);
        (!was_removed).then(|| Link {
            from: from.to_owned(),
            to: to.to_owned(),
            state: if is_up { State::Up } else { State::Down },
            error: claims.iter().find_map(|(_, said)| said.error.clone()).filter(|_| !is_up),
            from_behind: behind(to),
            to_behind: behind(from),
            lag_ms: claims.iter().map(|(_, said)| said.lag_ms).max().unwrap_or(0),
        })
    };
    claims.into_iter().filter_map(link).collect()
}

fn reachable(start: &str, links: &[Link]) -> SortedSet<String> {
    connected(start, links.iter().filter(|link| link.state == State::Up))
}

/// The daemons to which these links lead from `start`.
fn connected<'a>(start: &'a str, links: impl Iterator<Item = &'a Link>) -> SortedSet<String> {
    let mut neighbours: SortedMap<&str, Vec<&str>> = SortedMap::new();
    for link in links {
        neighbours.entry(&link.from).or_default().push(&link.to);
        neighbours.entry(&link.to).or_default().push(&link.from);
    }
    let (mut found, mut next) = (SortedSet::new(), vec![start]);
    while let Some(id) = next.pop() {
        found.insert(id.to_owned());
        next.extend(neighbours.remove(id).unwrap_or_default());
    }
    found
}
