//! Finds the members that the daemons list, but to which the check has found no link.

use crdt::internal::sorted::SortedSet;
use sync_daemon::{MemberStatus, Status};

use super::daemon_links;
use crate::cli::natural;

/// The digits that the id of a member has in common with its replica ids.
const STORE_DIGITS: usize = 16;

/// A member, and the name of a daemon that lists it.
pub(super) struct Unseen {
    pub(super) observer: String,
    pub(super) member: MemberStatus,
}

/// `is_whole` says that every linked daemon has given its status. The result is sorted by the members' names.
pub(super) fn find(statuses: &[&Status], is_whole: bool) -> Vec<Unseen> {
    let linked = statuses.iter().flat_map(|status| daemon_links(status).map(|link| &link.id));
    let replicas = SortedSet::from_iter(linked.chain(statuses.iter().map(|status| &status.id)));
    let stores = SortedSet::from_iter(replicas.iter().map(|id| store_of(id)));

    let mut unseen: Vec<Unseen> = Vec::new();
    for status in statuses {
        for member in &status.members {
            let is_seen = if is_known_by_replica(status, member) {
                replicas.contains(&member.replica)
            } else {
                stores.contains(&member.id)
            };
            // A member that is known only from a saved address may be behind a daemon that has not said whom it is linked to.
            let is_unsure = member.is_missing() && member.replica.is_empty();
            if !is_seen && (is_whole || !is_unsure) {
                unseen.push(Unseen { observer: status.name.clone(), member: member.clone() });
            }
        }
    }
    unseen.sort_by_cached_key(|Unseen { member, .. }| (natural::key(&member.name), member.id.clone()));
    unseen
}

/// Any daemon with the member's store usually is that member, which may have moved to another hub. That does not hold
/// for copies of a store. In a mesh, the list also follows a member wherever it moves.
fn is_known_by_replica(status: &Status, member: &MemberStatus) -> bool {
    let store = store_of(&member.id);
    let is_copy = |other: &MemberStatus| other.id != store && other.id.starts_with(&store);
    status.members.iter().any(is_copy) || status.in_mesh && !member.release.is_empty()
}

fn store_of(id: &str) -> String {
    id.replace('-', "").chars().take(STORE_DIGITS).collect()
}
