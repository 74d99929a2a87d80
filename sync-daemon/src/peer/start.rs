//! Starting a peer: binding its port, opening its store, and spawning its lanes and dialers.

use std::sync::{Arc, Mutex};

use crdt::doc::AnyDoc;
use crdt::sync::{Config, Lane, MAX_INTERESTS, Node, Role};
use tokio::sync::{broadcast, mpsc};
use tokio::task::JoinSet;

use super::backend::Backend;
use super::reconfigure::Changes;
use super::shutdown::Sockets;
use super::{Inner, Peer, restore};
use crate::auth::Authenticator;
use crate::config::PeerConfig;
use crate::error::StartError;
use crate::event::EVENT_BUFFER;
use crate::lane::driver::{COMMAND_QUEUE, Command, Driver, Outbox, Setup};
use crate::lane::{self, LANES, Lanes};
use crate::lease::decider::DeciderState;
use crate::metrics::Metrics;
use crate::net::dial::Dialer;
use crate::net::listener::Listener;
use crate::net::peers::{Connector, Peers};
use crate::options::PeerOptions;
use crate::platform;
use crate::quota::Quotas;
use crate::store::{Store, Trimmed};
use crate::supervisor::Supervisor;
use crate::webhook::Webhooks;

impl Peer {
    /// Starts a peer on the current Tokio runtime.
    ///
    /// The peer gets a new replica id at every start. Two edits therefore never have the same id, even after
    /// a backup was restored or a data directory was copied.
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn start(config: PeerConfig) -> Result<Peer, StartError> {
        Peer::start_with(config, PeerOptions::default()).await
    }

    /// Like [`start`](Self::start), with additional options.
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn start_with(config: PeerConfig, options: PeerOptions) -> Result<Peer, StartError> {
        let (changes, members) = Changes::load(&config)?;
        let targets = Vec::from_iter(members.iter().map(|member| member.target.clone()));
        let dialer = Dialer::new(&config.credentials, &targets)?;
        let decider = DeciderState::new(&options, &dialer)?;
        let metrics = Metrics::default();
        let authenticator = Authenticator::new(&config, &options.auth, &metrics)?;
        let webhooks = Webhooks::new(&config, &options)?;
        let listener = Listener::bind(&config, &options, &authenticator).await?;
        let parts = (0..LANES).map(|number| lane::part(&config.interest, number));
        if parts.map(|part| part.prefixes.len() + part.names.len()).any(|wanted| wanted > MAX_INTERESTS) {
            return Err(StartError::TooManyInterests);
        }
        let backend = Backend::open(&config, &options, &metrics).await?;
        authenticator.use_store(backend.shared()).await?;

        let address = listener.as_ref().and_then(Listener::local_addr);
        let url = listener.as_ref().and_then(|listener| listener.url(&config)).unwrap_or_default();
        let node_config = node_config(&config, url, backend.id());
        let (store, shared) = (backend.embedded().map(|store| Arc::clone(&store.state)), backend.shared());
        let site = platform::site(backend.id().unwrap_or_else(platform::new_number));
        let storage = backend.storage();
        let uptime = store.as_ref().map(|store| Arc::clone(store.uptime())).unwrap_or_default();
        if let Some(storage) = &storage {
            uptime.resume(&**storage).await;
        }
        if let Some(store) = &store {
            let metrics = metrics.clone();
            store.observe_commits(move |took| metrics.committed(took));
        }
        let supervisor = store.as_ref().map(|store| store.supervisor()).unwrap_or_default();
        let events = broadcast::channel(EVENT_BUFFER).0;
        let quotas = Quotas::new(&options.quotas, metrics.clone());
        if let Some(store) = &store {
            let quotas = quotas.clone();
            store.observe_compactions(move |doc| quotas.record_compacted(doc));
        }
        let new_driver = |number, node: Node<AnyDoc>, commands, outbox| {
            Driver::new(Setup {
                lane: number,
                node,
                outbox,
                commands,
                events: events.clone(),
                storage: storage.clone(),
                store: backend.embedded().cloned(),
                shared: shared.clone(),
                configured_peers: targets.len(),
                has_met_daemon: decider.daemon_flag(),
                is_read_only: options.read_only,
                retention: options.retention_policy(),
                quotas: quotas.clone(),
                metrics: metrics.clone(),
            })
        };
        let (lanes, drivers) = spawn_lanes(&node_config, backend.embedded(), &supervisor, &new_driver)?;
        let (storage, running) =
            (storage.map(|storage| Arc::downgrade(&storage)), backend.close_after(drivers));

        let sockets = Sockets::default();
        let connector = Connector {
            dialer: dialer.clone(),
            longest_pause: config.dial_backoff_max,
            lanes: lanes.downgrade(),
            events: events.clone(),
            sockets: sockets.clone(),
            standby: shared.as_ref().map(|store| store.standby()),
        };
        let peers = Peers::start(members, connector, supervisor.clone());

        let peer = Peer(Arc::new(Inner {
            config: node_config,
            options,
            authenticator,
            metrics,
            quotas,
            topology: Arc::default(),
            versions: Default::default(),
            uptime: Arc::clone(&uptime),
            jobs: Default::default(),
            address,
            server: listener.as_ref().map(Listener::server),
            cluster_size: config.cluster_size,
            dialer,
            decider,
            site,
            peers,
            changes,
            sockets,
            supervisor,
            lanes,
            storage,
            shared,
            store,
            running,
            events,
            listening: Mutex::new(None),
        }));
        peer.set_author_rules().await;
        peer.start_quotas(config.data_dir.as_deref()).await;
        peer.spawn_copy_check();
        peer.spawn_standby_watch();
        webhooks.start(&peer).await;
        peer.start_versions();
        tokio::spawn(uptime.keep_saved(peer.downgrade()));
        crate::retention::spawn(&peer);
        if let Some(listener) = listener {
            let task = peer.supervisor().watch("the accept loop".to_owned(), listener.run(peer.downgrade()));
            *peer.listening() = Some(tokio::spawn(task));
        }
        peer.forget_configured_peers().await;
        crate::topology::exchange::spawn(&peer);
        peer.authenticator().start(&peer);
        Ok(peer)
    }

    /// What [retention](PeerOptions::retention) has trimmed since this peer started.
    pub fn trimmed(&self) -> Trimmed {
        let embedded = self.0.store.as_ref().map(|store| store.retention());
        let retention = embedded.or_else(|| Some(self.shared_store()?.retention()));
        retention.map(|retention| retention.trimmed()).unwrap_or_default()
    }
}

/// The configuration that the nodes of all lanes share. `store_id` is `None` for a peer without a store.
fn node_config(config: &PeerConfig, url: String, store_id: Option<u64>) -> Config {
    let id = match store_id {
        Some(store_id) if config.role == Role::Daemon => platform::new_daemon(store_id),
        // An app's id does not name its store: no other peer counts an app's disk, and readers of a document
        // need not learn which edits came from one device.
        _ => platform::new_identity(),
    };
    Config {
        address: url,
        interest: config.interest.clone(),
        // Without a store, an evicted document would be lost.
        cache_bytes: if store_id.is_some() { (config.cache_bytes / LANES).max(1) } else { usize::MAX },
        aside_bytes: lane::OFFLOAD_BYTES,
        max_drift: u64::try_from(config.max_drift.as_millis()).unwrap_or(u64::MAX),
        fleet: config.fleet,
        ..Config::new(id, &config.name, config.role)
    }
}

/// Spawns the driver of each lane.
fn spawn_lanes(
    config: &Config,
    store: Option<&Store>,
    supervisor: &Supervisor,
    new_driver: &dyn Fn(usize, Node<AnyDoc>, mpsc::WeakSender<Command>, Outbox) -> Driver,
) -> Result<(Lanes, JoinSet<()>), StartError> {
    let new_node = |number| {
        let interest = lane::part(&config.interest, number);
        let lane = Some(Lane { number: number as u8, of: LANES as u8 });
        Node::new(Config { interest, lane, ..config.clone() }, fastrand::u64(..))
    };
    let mut nodes: Vec<Node<AnyDoc>> = (0..LANES).map(new_node).collect();
    let outboxes = store.map(|store| restore::register_documents(store, config, &mut nodes)).transpose()?;

    let (mut drivers, mut senders) = (JoinSet::new(), Vec::new());
    for (number, (node, outbox)) in nodes.into_iter().zip(outboxes.unwrap_or_default()).enumerate() {
        let (sender, commands) = mpsc::channel(COMMAND_QUEUE);
        let driver = new_driver(number, node, sender.downgrade(), outbox);
        drivers.spawn(supervisor.watch(format!("lane {number}"), driver.run(commands)));
        senders.push(sender);
    }
    Ok((Lanes::new(senders), drivers))
}
