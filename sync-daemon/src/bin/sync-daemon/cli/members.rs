//! How the commands show the members of a daemon.

use sync_daemon::MemberStatus;

use super::inspect::describe_duration;
use super::natural;
use crate::output::{self, WriteError, outln};

pub(super) const RETIRE_HINT: &str =
    "if a member is gone for good, run `sync-daemon peers retire NAME` on a daemon that misses it";

pub(super) fn show_table(members: &[MemberStatus]) -> Result<(), WriteError> {
    let row = |member: &MemberStatus| {
        let release = if member.release.is_empty() { "unknown" } else { &member.release };
        let last_seen = match time_away(member) {
            _ if member.connected => "now".to_owned(),
            Some(away) => format!("{away} ago"),
            None => "never".to_owned(),
        };
        let MemberStatus { name, address, state, id, .. } = member.clone();
        vec![name, address, state, release.to_owned(), last_seen, id]
    };
    let header = ["member", "address", "state", "release", "last seen", "id"];
    output::table(&header, by_name(members).into_iter().map(row))
}

pub(super) fn show_missing(members: &[MemberStatus]) -> Result<(), WriteError> {
    let mut missing = by_name(members);
    missing.retain(|member| member.is_missing());
    for member in &missing {
        outln!("{}", describe_missing(member))?;
    }
    if !missing.is_empty() {
        outln!("{RETIRE_HINT}")?;
    }
    Ok(())
}

pub(super) fn describe_missing(member: &MemberStatus) -> String {
    let MemberStatus { name, address, id, .. } = member;
    match time_away(member) {
        Some(away) => format!("{name} is missing (last seen {away} ago, id {id})"),
        None => format!("{name} is missing (its address is {address}, id {id})"),
    }
}

fn by_name(members: &[MemberStatus]) -> Vec<&MemberStatus> {
    let mut sorted = Vec::from_iter(members);
    sorted.sort_by_cached_key(|member| natural::key(&member.name));
    sorted
}

fn time_away(member: &MemberStatus) -> Option<String> {
    let away = sync_daemon::wall_clock_ms().saturating_sub(member.last_seen_ms);
    (member.last_seen_ms > 0).then(|| describe_duration(away))
}
