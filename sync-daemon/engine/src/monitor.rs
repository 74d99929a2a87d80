//! [`Monitor`]: collects the [`Status`] of a peer from its parts.

use std::sync::Arc;

use crdt::sync::{Interest, Role};
use futures_util::future::BoxFuture;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::reserved;
use sync_daemon_store::supervisor::Supervisor;

use crate::documents::Documents;
use crate::lane::driver::Driver;
use crate::members::{Members, Report};
use crate::peers::Peers;
use crate::status::Status;
use crate::wire::clients::Clients;

/// Collects the status of a peer from its documents, links, clients and tasks.
#[derive(Clone, Debug)]
pub struct Monitor {
    documents: Documents,
    members: Members,
    peers: Peers,
    clients: Clients,
    supervisor: Supervisor,
}

impl Monitor {
    pub(crate) fn new(
        documents: Documents,
        members: Members,
        peers: Peers,
        clients: Clients,
        supervisor: Supervisor,
    ) -> Self {
        Monitor { documents, members, peers, clients, supervisor }
    }

    /// The daemons that this one remembers.
    pub fn members(&self) -> &Members {
        &self.members
    }

    /// The status for the documents whose names start with `prefix`. It lists at most `list` of them.
    pub fn status<'a>(&'a self, prefix: &'a str, list: usize) -> BoxFuture<'a, Result<Status, PeerError>> {
        Box::pin(async move {
            let prefix: Arc<str> = prefix.into();
            let lanes = self.of_lanes(list, move |driver| driver.status(&prefix, list)).await?;
            let store = self.documents.store();
            let failed = store.failure().await?.map(|reason| format!("failed: {reason}"));
            let failed = failed.or_else(|| store.outage().map(|reason| format!("unavailable: {reason}")));
            let fine = if store.exists() { "ok" } else { "memory" };
            let (dropped_copies, dropped_documents) = self.documents.dropped().summary();
            let prefixes = self.documents.prefixes();
            Ok(Status {
                cluster_size: self.documents.cluster_size(),
                store: failed.unwrap_or_else(|| fine.to_owned()),
                fleet: store.fleet_status(),
                failure: self.supervisor.death().map(ToString::to_string),
                quarantined: store.quarantined(),
                copies: store.copies(),
                dropped_copies,
                dropped_documents,
                deleted_prefixes: prefixes
                    .table()
                    .iter()
                    .filter(|(_, deletion)| !deletion.is_reused())
                    .count(),
                expiring: prefixes.expiring(),
                compaction: store.embedded().map(|store| store.compaction()).unwrap_or_default(),
                ..lanes
            })
        })
    }

    /// The links, clients and traffic, without what is slow to collect.
    pub fn brief_status(&self) -> BoxFuture<'_, Result<Status, PeerError>> {
        Box::pin(async move { self.of_lanes(0, |driver| driver.brief_status("", 0)).await })
    }

    /// A hash of the versions of these documents and their attachments. It is equal on daemons that have the same.
    pub async fn fingerprint(&self, docs: &Interest) -> Result<u64, PeerError> {
        let docs = reserved::extend(docs);
        let of_lanes = self.documents.lanes().with_each(move |driver| driver.fingerprint_of(&docs)).await?;
        Ok(of_lanes.into_iter().fold(0, u64::wrapping_add))
    }

    /// A summary of the task that has died, if any. It reveals no panic message.
    pub fn death(&self) -> Option<String> {
        self.supervisor.death().map(|death| death.summary())
    }

    async fn of_lanes(
        &self,
        list: usize,
        of_lane: impl Fn(&mut Driver) -> Status + Clone + Send + 'static,
    ) -> Result<Status, PeerError> {
        let mut lanes = self.documents.lanes().with_each(of_lane).await?.into_iter();
        let mut status = lanes.next().ok_or(PeerError::Stopped)?;
        lanes.for_each(|lane| status.add(lane, list));
        status.peers = self.peers.statuses();
        let Report { in_mesh, members, mesh, mut mesh_problems } = self.members.report();
        if let Some(mesh) = self.peers.mesh() {
            mesh_problems.extend(mesh.revoked_members());
        }
        status = Status { in_mesh, members, mesh, mesh_problems, ..status };
        status.devices = self.peers.device_statuses();
        status.read_only = self.documents.is_read_only();
        status.withheld = self.documents.metrics().withheld().names();
        status.too_old = self.documents.metrics().too_old().names();
        let neighbours = self.documents.lanes().neighbours();
        neighbours.count_bytes(&mut status);
        // An app asks its daemons no questions, so its links lack nothing.
        if self.documents.config().role == Role::Daemon {
            neighbours.mark_bare_links(&mut status);
        }
        let (clients, gateway_traffic) = self.clients.totals();
        Ok(status.complete(clients, gateway_traffic))
    }
}
