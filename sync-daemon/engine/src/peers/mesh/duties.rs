//! [`Duties`]: tells each link of a member [how closely it is watched](crate::wire::watch).

use std::time::Duration;

use crdt::ReplicaId;
use crdt::internal::sorted::SortedMap;
use crdt::sync::LinkId;
use tokio::time::Instant;

use crate::neighbours::Neighbour;
use crate::wire::watch::Duty;

/// For how long the links to a member are watched after a quiet one was cut.
const WATCHED_FOR: Duration = Duration::from_hours(6);

#[derive(Debug, Default)]
pub(super) struct Duties {
    /// The members whose quiet link was cut, as a proxy or a router does after some time. A restart changes the id.
    cut_while_quiet: SortedMap<ReplicaId, Instant>,
    /// How often the table of members had changed at the last call.
    table_cursor: u64,
}

impl Duties {
    pub(super) fn handle_link_down(&mut self, neighbour: &Neighbour) {
        if neighbour.wire().is_dormant() && !neighbour.has_parted() {
            self.cut_while_quiet.insert(neighbour.peer().id, Instant::now());
        }
    }

    /// A link that is neither `watched` nor `spare` leads to a daemon outside the mesh.
    pub(super) fn assign(&mut self, neighbours: &[Neighbour], watched: &[LinkId], spare: &[LinkId]) {
        self.cut_while_quiet.retain(|_, at| at.elapsed() < WATCHED_FOR);
        for neighbour in neighbours {
            let is_spare = spare.contains(&neighbour.link());
            let needs_traffic = self.cut_while_quiet.contains_key(&neighbour.peer().id);
            let duty = if watched.contains(&neighbour.link()) || is_spare && needs_traffic {
                Duty::Watched
            } else if is_spare {
                Duty::Spare
            } else {
                Duty::Usual
            };
            neighbour.wire().set_duty(duty);
            if duty != Duty::Usual {
                neighbour.wire().throttle().join_mesh();
            }
        }
    }

    /// A change of the table may mean that a watched link has fallen silent, and so may have others to the same member.
    pub(super) fn handle_table(&mut self, neighbours: &[Neighbour], cursor: u64) {
        if std::mem::replace(&mut self.table_cursor, cursor) == cursor {
            return;
        }
        for neighbour in neighbours.iter().filter(|it| it.wire().duty() == Duty::Spare) {
            neighbour.wire().suspect();
        }
    }
}
