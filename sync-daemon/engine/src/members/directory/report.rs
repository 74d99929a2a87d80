//! [`Report`]: the members as the status shows them, and what keeps their mesh from healing.

use crdt::internal::sorted::{SortedMap, SortedSet};

use super::Directory;
use crate::members::entry::Member;
use crate::status::MemberStatus;

/// With fewer members, there is nobody left to sync with when one fails.
const MIN_STAR: usize = 3;
const MAX_PROBLEMS: usize = 20;

/// The fields of the same names in [`Status`](crate::status::Status).
#[derive(Debug, Default)]
pub(crate) struct Report {
    pub(crate) in_mesh: bool,
    pub(crate) members: Vec<MemberStatus>,
    pub(crate) mesh: Vec<MemberStatus>,
    pub(crate) mesh_problems: Vec<String>,
}

/// A member for people. The rows of a fleet make one.
pub(super) struct Listed<'a> {
    pub(super) status: MemberStatus,
    pub(super) rows: Vec<&'a Member>,
}

pub(super) fn of(directory: &Directory, now: u64) -> Report {
    let mut report = Report { in_mesh: directory.is_mesh, ..Report::default() };
    let own = &directory.own;
    for Listed { status, rows } in members(directory, now) {
        if rows.iter().any(|row| row.daemon.offer.is_some()) {
            report.mesh.push(status.clone());
        }
        let is_own = |row: &&Member| {
            // The neighbours of a limited member may not have rewritten its row since its start.
            let is_earlier_run = directory.own_id.is_none() && row.daemon.name == own.name;
            row.daemon.replica == own.replica
                || row.daemon.store == own.store && (own.in_fleet || is_earlier_run)
        };
        if !rows.iter().any(is_own) {
            report.members.push(status);
        }
    }
    if directory.is_mesh {
        report.mesh_problems = problems(directory);
    }
    report
}

/// The members with a store, including this daemon, sorted by their ids.
pub(super) fn members(directory: &Directory, now: u64) -> Vec<Listed<'_>> {
    let rows = Vec::from_iter(directory.table.members().filter(|member| member.daemon.has_store()));
    let mut listed = Vec::new();
    for of_store in rows.chunk_by(|a, b| a.daemon.store == b.daemon.store) {
        let is_one = of_store.len() == 1 || of_store.iter().any(|row| row.daemon.in_fleet);
        for rows in of_store.chunks(if is_one { of_store.len() } else { 1 }) {
            // Of the daemons of a fleet, the first connected one stands for all.
            let shown = rows.iter().find(|row| directory.is_connected(row)).or(rows.first());
            let Some(shown) = shown else { continue };
            let mut status = status_of(directory, now, shown);
            if is_one {
                status.id = shown.daemon.store.clone();
            }
            listed.push(Listed { status, rows: rows.to_vec() });
        }
    }
    listed
}

fn status_of(directory: &Directory, now: u64, member: &Member) -> MemberStatus {
    let sighting = directory.sightings.of(&member.id);
    let state = if sighting.is_connected { MemberStatus::CONNECTED } else { MemberStatus::MISSING };
    let daemon = member.daemon.clone();
    MemberStatus {
        id: member.id.clone(),
        name: daemon.name,
        replica: daemon.replica,
        address: daemon.address,
        user: daemon.user,
        connected: sighting.is_connected,
        since_ms: sighting.since_ms,
        last_seen_ms: sighting.last_seen_ms(now),
        state: state.to_owned(),
        release: daemon.release,
        // Without a mesh, each member has dialed this daemon or its fleet.
        neighbour: sighting.is_neighbour || !directory.is_mesh,
    }
}

fn problems(directory: &Directory) -> Vec<String> {
    let connected = Vec::from_iter(directory.table.members().filter(|member| directory.is_connected(member)));
    let names = SortedMap::from_iter(connected.iter().map(|it| (&it.daemon.replica, &it.daemon.name)));
    // A member that is missing has an alarm of its own, so only failures between connected members count.
    let mut failures = SortedMap::new();
    for links in directory.table.current_links() {
        let Some(&dialer) = names.get(&links.from) else { continue };
        for failure in &links.failed {
            failures.entry(&failure.address).or_insert((dialer, &failure.cause));
        }
    }
    // A limited member has no entry for its links, so only it knows its failures.
    if directory.is_limited() {
        for failure in &directory.failures {
            failures.entry(&failure.address).or_insert((&directory.own.name, &failure.cause));
        }
    }

    let mut problems = Vec::new();
    let mut dialable = Vec::new();
    for Member { daemon, .. } in connected.iter().filter(|member| member.daemon.offer.is_some()) {
        match failures.get(&daemon.address) {
            Some((dialer, cause)) => {
                problems.push(format!("{dialer} cannot dial {} at {}: {cause}", daemon.name, daemon.address));
            }
            None => dialable.push(daemon.name.as_str()),
        }
    }
    if connected.len() >= MIN_STAR && dialable.len() < 2 {
        problems.insert(0, describe_star(dialable.first().copied(), &connected));
    }
    problems.truncate(MAX_PROBLEMS);
    problems
}

fn describe_star(centre: Option<&str>, connected: &[&Member]) -> String {
    let mut text = match centre {
        Some(name) => format!("only {name} can be dialed, so the mesh is a star that fails with it"),
        None => "no member can be dialed, so the mesh cannot replace a seed that fails".to_owned(),
    };
    // Sites are usually set up alike, so one example of each obstacle is enough.
    let mut told = SortedSet::new();
    for Member { daemon, .. } in connected.iter().filter(|member| member.daemon.offer.is_none()) {
        let obstacle =
            daemon.obstacle.as_deref().unwrap_or("its access token is limited, or it lacks --mesh");
        if told.insert(obstacle) {
            text += &format!("; {} offers no address, because {obstacle}", daemon.name);
        }
    }
    text
}
