//! [`Supervisor`]: keeps a link to each server of the bus. The loss of one shard leaves the links to the others alone.

use std::sync::Arc;
use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use futures_util::future::{join_all, try_join};
use sync_daemon_store::backoff::{Backoff, jitter};
use tokio::task::{AbortHandle, JoinSet};

use super::connection::{Connection, Dialer, Fault};
use super::layout::Layout;
use super::link::Link;
use super::url::Address;
use super::{Listener, Shared};

/// The pause between attempts to reconnect doubles from the first value to the second.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);
/// How often a cluster is asked for its layout. A primary that is cut off from its cluster does not report a failover.
const REVIEW_EVERY: Duration = Duration::from_secs(30);
/// How often sentinels are asked for the primary, for the same reason.
const ASK_SENTINELS_EVERY: Duration = Duration::from_secs(2);

pub(super) struct Supervisor {
    shared: Arc<Shared>,
    dialer: Dialer,
    listener: Arc<dyn Listener>,
    /// The tasks that run the links.
    tasks: JoinSet<()>,
    task_of: SortedMap<Address, AbortHandle>,
}

impl Supervisor {
    pub(super) fn new(shared: Arc<Shared>, dialer: Dialer, listener: Arc<dyn Listener>) -> Self {
        Supervisor { shared, dialer, listener, tasks: JoinSet::new(), task_of: SortedMap::new() }
    }

    pub(super) async fn run(mut self) {
        let mut backoff = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE);
        loop {
            if self.shared.router().outage().is_none() {
                self.wait_for_change().await;
                backoff.reset();
            }
            tokio::time::sleep(jitter(backoff.advance(), 0.5..1.0)).await;
            if let Err(fault) = self.repair().await {
                self.shared.report_outage(&fault);
            }
        }
    }

    async fn wait_for_change(&mut self) {
        let is_cluster = self.shared.router().layout().is_cluster();
        let (dialer, servers) = (&self.dialer, self.shared.router().layout().servers().to_vec());
        let failover = async {
            loop {
                tokio::time::sleep(ASK_SENTINELS_EVERY).await;
                // A link that works stays in use while the sentinels are away.
                if dialer.ask_sentinels().await.is_ok_and(|primary| !servers.contains(&primary)) {
                    return;
                }
            }
        };
        tokio::select! {
            _ = self.tasks.join_next() => {}
            () = failover, if dialer.has_sentinels() => {}
            () = tokio::time::sleep(REVIEW_EVERY), if is_cluster => {}
        }
    }

    /// Finds the servers, links to those that have no link, and waits until all subscriptions are in force.
    pub(super) async fn repair(&mut self) -> Result<(), Fault> {
        while self.tasks.try_join_next().is_some() {}
        let layout = self.discover().await?;
        let linked = Vec::from_iter(self.shared.router().links().keys().cloned());
        let missing = layout.servers().iter().filter(|server| !linked.contains(server));
        let (mut opened, mut faults) = (Vec::new(), Vec::new());
        for outcome in join_all(missing.map(|server| self.connect(server))).await {
            match outcome {
                Ok(server) => opened.push(server),
                Err(fault) => faults.push(fault),
            }
        }
        if !layout.is_complete() {
            faults.push(Fault::temporary("some slots of the cluster have no server"));
        }
        let has_moved = self.adopt(layout, opened);
        if let Some(fault) = faults.into_iter().max_by_key(Fault::is_permanent) {
            return Err(fault);
        }
        let confirmations =
            Vec::from_iter(self.shared.router().links().values().map(|link| link.confirmation()));
        for confirmation in confirmations {
            confirmation.wait().await;
        }
        if self.shared.report_recovery() || has_moved {
            self.listener.reconnected();
        }
        Ok(())
    }

    async fn layout_at(&self, server: &Address) -> Result<Layout, Fault> {
        let layout = async { Layout::ask(self.dialer.connect(server).await?, server).await };
        layout.await.map_err(|fault| fault.at(server))
    }

    /// Asks for the layout. Without sentinels, it asks first the servers that have links, then those of the URL, then all
    /// that are known.
    async fn discover(&self) -> Result<Layout, Fault> {
        if self.dialer.has_sentinels() {
            let last = self.shared.router().layout().servers().first().cloned();
            // Without any sentinel, the last primary will do for as long as it says that it is one.
            let primary = self.dialer.ask_sentinels().await.or_else(|fault| last.ok_or(fault))?;
            return self.layout_at(&primary).await;
        }
        let seeds = self.dialer.seeds();
        let candidates = {
            let router = self.shared.router();
            Vec::from_iter(router.links().keys().chain(&seeds).chain(router.layout().servers()).cloned())
        };
        let mut fault = Fault::temporary("it has no address");
        for (index, server) in candidates.iter().enumerate() {
            if candidates[..index].contains(server) {
                continue;
            }
            match self.layout_at(server).await {
                // Daemons that chose different servers would not hear each other.
                Ok(layout) if !layout.is_cluster() && seeds.len() > 1 => {
                    let reason = "the URL has several hosts, but this server is not part of a cluster";
                    fault = Fault::permanent(reason).at(server);
                }
                Ok(layout) => return Ok(layout),
                Err(_) if fault.is_permanent() => {}
                Err(error) => fault = error,
            }
        }
        Err(fault)
    }

    async fn connect(&self, server: &Address) -> Result<(Address, [Connection; 2]), Fault> {
        let connect = || async { self.dialer.connect(server).await?.require_primary().await };
        let connections = try_join(connect(), connect()).await;
        Ok((server.clone(), connections.map_err(|fault| fault.at(server))?.into()))
    }

    /// Ends the links that the layout does not need, and starts new ones. Returns whether any channel has moved.
    fn adopt(&mut self, layout: Layout, opened: Vec<(Address, [Connection; 2])>) -> bool {
        // A link that fails at once must wait for this lock, and so finds itself in the router.
        let mut router = self.shared.router();
        let mut links = router.links().clone();
        links.retain(|server, _| layout.servers().contains(server));
        self.task_of.retain(|server, task| {
            let is_needed = links.contains_key(server);
            if !is_needed {
                task.abort();
            }
            is_needed
        });
        for (server, connections) in opened {
            let link = Arc::new(Link::new(layout.verbs(), Arc::clone(&self.shared.traffic)));
            links.insert(server.clone(), Arc::clone(&link));
            let (shared, listener, address) =
                (Arc::clone(&self.shared), Arc::clone(&self.listener), server.clone());
            let task = self.tasks.spawn(async move {
                let fault = link.run(connections, &*listener).await;
                shared.report_lost_link(&address, fault);
            });
            self.task_of.insert(server, task);
        }
        router.rearrange(layout, links)
    }
}
