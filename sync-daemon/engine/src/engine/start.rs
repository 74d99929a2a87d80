//! Starting an engine: spawning its lanes and dialers on a store.

use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Weak};
use std::time::Duration;

use crdt::doc::AnyDoc;
use crdt::sync::deleted_prefixes::records_about;
use crdt::sync::{Config, Fleet, Interest, Lane, MAX_INTERESTS, Node, Role};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sync_daemon_store::embedded::Store;
use sync_daemon_store::error::StartError;
use sync_daemon_store::lanes::LANES;
use sync_daemon_store::platform;
use sync_daemon_store::reserved;
use sync_daemon_store::storage::policy::Policy;
use sync_daemon_store::supervisor::Supervisor;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{Engine, copies, restore};
use crate::access::identity::Verifier;
use crate::attachments::sweep;
use crate::backend::Backend;
use crate::dial::{Credentials, Dialer};
use crate::documents::{Documents, Parts};
use crate::dropped::DroppedCopies;
use crate::event::Events;
use crate::lane::driver::{COMMAND_QUEUE, Command, Driver, LaneTask, Outbox, Setup, SharedDriver};
use crate::lane::names::Names;
use crate::lane::suspects::Suspects;
use crate::lane::{self, Lanes};
use crate::members::{self, Members};
use crate::metrics::Metrics;
use crate::net::cluster::Cluster;
use crate::net::greeting::Greeting;
use crate::net::tls::Authorities;
use crate::peers::{Connector, Handshake, Holders, Initial, Peers, Rotation};
use crate::prefixes::{KnownPrefixes, all_records};
use crate::quota::{Quota, Quotas};
use crate::store_handle::StoreHandle;
use crate::streams::Streams;
use crate::tasks::Tasks;
use crate::wire::sockets::Sockets;

/// How long a daemon collects lost documents before it closes its connections.
const RECONNECT_AFTER: Duration = Duration::from_millis(250);
/// Idle daemons compare their digests about once an hour, instead of every 30 seconds.
const IDLE_ROUNDS: u32 = 120;

/// The settings of an engine. `PeerConfig` and `PeerOptions` of `sync-daemon` describe them.
#[derive(Clone, Debug)]
pub struct Settings {
    /// What the peer is called in its status.
    pub name: String,
    /// Whether the peer acts as a daemon or as an app.
    pub role: Role,
    /// The first half of an app's replica id.
    pub site: Option<crdt::ReplicaId>,
    /// The documents that the peer carries. A daemon adds their attachments.
    pub interest: Interest,
    /// The addresses of the daemons to dial.
    pub peers: Vec<String>,
    /// Keeps a link to only one of `peers`, and moves to the next when that fails.
    pub failover: bool,
    /// Learns the addresses of other daemons from `peers`, and keeps a few links among them.
    pub mesh: bool,
    /// Peers with different cluster names refuse each other. With `None`, a daemon keeps its stored name, or adopts a peer's.
    pub cluster: Option<String>,
    /// The most bytes per second on each link to a daemon, in each direction.
    pub bandwidth_limit: Option<u64>,
    /// Turns off the compression of links.
    pub no_compression: bool,
    /// The time between pings on an idle link to a daemon.
    pub keepalive: Option<Duration>,
    /// Prefixes of the documents that go before the rest of a backlog.
    pub send_first: Vec<String>,
    /// The access token to send to `peers`, and the certificate authority to trust.
    pub credentials: Credentials,
    /// What an app trusts besides.
    pub authorities: Authorities,
    /// The longest pause between attempts to reach a peer.
    pub dial_backoff_max: Duration,
    /// The directory of the embedded store, if the peer has one.
    pub data_dir: Option<PathBuf>,
    /// The memory for documents, above which the least recently used are evicted.
    pub cache_bytes: usize,
    /// How far ahead of this machine's clock a timestamp may be. Later edits are held back.
    pub max_drift: Duration,
    /// A shared secret. Daemons with the same one use sketches for anti-entropy.
    pub fleet: Option<Fleet>,
    /// The number of daemons that write concerns refer to. With `None`, they refer to the linked ones.
    pub cluster_size: Option<usize>,
    /// Refuses the writes of clients, but still replicates with other daemons.
    pub read_only: bool,
    /// For how long each document keeps its deleted content.
    pub retention: Policy,
    /// The limits for clients at the start. They can be replaced later.
    pub quotas: Vec<Quota>,
    /// Prefixes of the documents in which clients may not deliver the edits of a subject that is away.
    pub strict_authors: Vec<String>,
    /// Prefixes of the documents in which clients may use any id. This overrides `strict_authors`.
    pub allow_relay: Vec<String>,
    /// Where lanes and connections report what happens to them.
    pub metrics: Metrics,
}

impl Settings {
    /// The default memory for documents.
    pub const CACHE_BYTES: usize = 256 << 20;
    /// The default for the longest pause between two attempts to reach a peer.
    pub const DIAL_BACKOFF_MAX: Duration = Duration::from_secs(10);

    /// The defaults: no peers, no store and no limits.
    pub fn new(name: &str, role: Role, interest: Interest) -> Self {
        Settings {
            name: name.to_owned(),
            role,
            site: None,
            interest,
            peers: Vec::new(),
            failover: false,
            mesh: false,
            cluster: None,
            bandwidth_limit: None,
            no_compression: false,
            keepalive: None,
            send_first: Vec::new(),
            credentials: Credentials::default(),
            authorities: Authorities::default(),
            dial_backoff_max: Self::DIAL_BACKOFF_MAX,
            data_dir: None,
            cache_bytes: Self::CACHE_BYTES,
            max_drift: Duration::MAX,
            fleet: None,
            cluster_size: None,
            read_only: false,
            retention: Policy::default(),
            quotas: Vec::new(),
            strict_authors: Vec::new(),
            allow_relay: Vec::new(),
            metrics: Metrics::default(),
        }
    }
}

/// An engine whose settings have been checked. Nothing runs yet, and nothing has been written.
#[derive(Debug)]
pub struct Launch {
    settings: Settings,
    peers: Initial,
    greeting: Greeting,
    requires_tokens: bool,
    verifier: Option<Arc<dyn Verifier>>,
}

impl Launch {
    /// Checks the settings and loads the peers to dial.
    pub fn new(mut settings: Settings) -> Result<Self, StartError> {
        if settings.mesh && (settings.role != Role::Daemon || settings.failover) {
            let reason = "only a daemon without failover can join a mesh".to_owned();
            return Err(StartError::Links { reason });
        }
        let peers = Initial::load(
            &settings.peers,
            &settings.credentials,
            &settings.authorities,
            settings.data_dir.as_deref(),
        )?;
        let fits = |interest: &Interest| {
            let parts = (0..LANES).map(|number| lane::part(interest, number));
            parts.map(|part| part.prefixes.len() + part.names.len()).all(|wanted| wanted <= MAX_INTERESTS)
        };
        if !fits(&settings.interest) {
            return Err(StartError::TooManyInterests);
        }
        if settings.role == Role::Daemon {
            match reserved::extend(&settings.interest) {
                extended if fits(&extended) => settings.interest = extended,
                _ => tracing::warn!(
                    "this daemon carries no attachments: its interest has too many names and prefixes"
                ),
            }
            if !settings.interest.includes_all(&Interest::everything()) {
                // With many prefixes, the daemon takes the records of all deleted ones that its peers let it read.
                let mut choices = [records_about(&settings.interest), all_records()].into_iter();
                let extended =
                    choices.find_map(|records| Some(settings.interest.join(&records)).filter(fits));
                settings.interest = extended.unwrap_or(settings.interest);
            }
        }
        let greeting =
            Greeting::new(settings.cluster.as_deref(), settings.bandwidth_limit, !settings.no_compression)?;
        let greeting = greeting.with_keepalive(settings.keepalive)?;
        Ok(Launch { settings, peers, greeting, requires_tokens: false, verifier: None })
    }

    /// A peer that requires tokens links only to dialed peers that [belong](crate::access::belonging) with it.
    pub fn requiring_tokens(self, requires_tokens: bool) -> Self {
        Launch { requires_tokens, ..self }
    }

    /// Sets what checks the daemons that this daemon dials.
    pub fn with_verifier(self, verifier: Arc<dyn Verifier>) -> Self {
        Launch { verifier: Some(verifier), ..self }
    }

    /// The dialer that the engine will use, for those who need it before the start.
    pub fn dialer(&self) -> &Dialer {
        &self.peers.dialer
    }

    /// Opens the data directory, if the settings name one.
    pub fn open_data_dir(&self) -> BoxFuture<'_, Result<Backend, StartError>> {
        Box::pin(async move {
            let Settings { data_dir, cache_bytes, retention, .. } = &self.settings;
            Backend::open(data_dir.as_deref(), *cache_bytes, retention.clone()).await
        })
    }

    /// Starts the engine. It tells its peers that it can be reached at `url`, which may be empty.
    pub fn start(self, backend: Backend, url: String) -> BoxFuture<'static, Result<Engine, StartError>> {
        Box::pin(async move {
            let Launch { settings, peers, greeting, requires_tokens, verifier } = self;
            let metrics = settings.metrics.clone();
            let has_met_daemon = Arc::new(AtomicBool::new(false));
            let dropped_edits = Arc::default();
            let node_config = node_config(&settings, url, backend.id());
            let (store, shared) =
                (backend.embedded().map(|store| Arc::clone(&store.state)), backend.shared());
            let site = platform::site(backend.id().unwrap_or_else(platform::new_number));
            let storage = backend.storage();
            let uptime = store.as_ref().map(|store| Arc::clone(store.uptime())).unwrap_or_default();
            if let Some(storage) = &storage {
                uptime.resume(&**storage).await;
            }
            let prefixes = Arc::new(KnownPrefixes::default());
            // No link may find the daemon without its deleted prefixes.
            if let Some(storage) = storage.as_ref().filter(|_| settings.role == Role::Daemon)
                && let Err(error) = prefixes.load(&**storage).await
            {
                tracing::error!(%error, "cannot read which prefixes are deleted");
            }
            if let Some(store) = &store {
                let metrics = metrics.clone();
                store.observe_commits(move |took| metrics.committed(took));
            }
            let supervisor = store.as_ref().map(|store| store.supervisor()).unwrap_or_default();
            let events = Events::new();
            let names = Arc::new(Names::new(settings.role));
            let quotas = Quotas::new(&settings.quotas, metrics.clone());
            if let Some(store) = &store {
                let quotas = quotas.clone();
                store.observe_compactions(move |doc| quotas.record_compacted(doc));
            }
            let suspects = (settings.role == Role::Client || storage.is_none()).then(Suspects::default);
            let dropped = DroppedCopies::new(
                storage.as_ref(),
                Arc::clone(&uptime),
                settings.retention.clone(),
                settings.role,
            );
            let dropped = Arc::new(dropped);
            let started = Instant::now();
            let new_driver = |number, mut node: Node<AnyDoc>, commands, outbox| {
                node.send_first(Interest { prefixes: settings.send_first.clone(), names: Vec::new() });
                node.skip_idle_digests(IDLE_ROUNDS);
                node.set_deleted_prefixes(0, prefixes.table());
                node.accept_copies();
                if settings.role == Role::Daemon || storage.is_some() {
                    node.keep_dropped();
                }
                Driver::new(Setup {
                    lane: number,
                    started,
                    node,
                    outbox,
                    commands,
                    events: events.clone(),
                    backend: &backend,
                    configured_peers: peers.members.len(),
                    fails_over: settings.failover,
                    has_met_daemon: Arc::clone(&has_met_daemon),
                    dropped_edits: Arc::clone(&dropped_edits),
                    is_read_only: settings.read_only,
                    retention: settings.retention.clone(),
                    dropped_copies: Arc::clone(&dropped),
                    quotas: quotas.clone(),
                    suspects: suspects.clone(),
                    names: Arc::clone(&names),
                    prefixes: Arc::clone(&prefixes),
                    metrics: metrics.clone(),
                })
            };
            let SpawnedLanes { lanes, drivers, running } =
                spawn_lanes(&node_config, backend.embedded(), &supervisor, &new_driver)?;
            let store = StoreHandle::new(&backend, uptime, lanes.clone());
            let tasks = Tasks::new(supervisor.clone(), backend.close_after(running));

            let sockets = Sockets::default();
            let members = Members::new(members::Setup {
                config: &node_config,
                store: &store,
                data_dir: settings.data_dir.clone(),
                is_mesh: settings.mesh,
                cluster: greeting.cluster(),
            });
            let greeting = match settings.role {
                Role::Daemon => {
                    let cluster =
                        Arc::new(Cluster::open(greeting.cluster(), storage.as_ref(), shared.is_some()).await);
                    tasks.spawn(Arc::clone(&cluster).follow_fleet());
                    greeting.of_daemon(node_config.id, shared.is_some()).in_cluster(cluster)
                }
                _ => greeting,
            };
            let streams = Streams::new(greeting.clone(), lanes.downgrade(), sockets.clone());
            let holders = verifier.clone().filter(|_| settings.role == Role::Daemon);
            let holders = holders.map(|verifier| Holders::new(verifier, storage.as_ref()));
            let connector = Connector {
                handshake: Handshake {
                    dialer: peers.dialer.clone(),
                    greeting,
                    requires_tokens,
                    verifier,
                    holders,
                    address: node_config.address.clone(),
                },
                changed: Arc::default(),
                longest_pause: settings.dial_backoff_max,
                lanes: lanes.downgrade(),
                events: events.clone(),
                sockets: sockets.clone(),
                standby: shared.as_ref().map(|store| store.standby()),
                rotation: settings.failover.then(Rotation::default),
            };
            let peers = Peers::start(peers, connector, supervisor, lanes.clone(), has_met_daemon);
            let documents = Documents::new(Parts {
                config: node_config,
                site,
                cluster_size: settings.cluster_size,
                is_read_only: settings.read_only,
                lanes,
                drivers,
                store: store.clone(),
                quotas,
                metrics,
                events,
                names,
                prefixes,
                tasks: tasks.clone(),
                dropped: Arc::clone(&dropped),
                upload_turns: Default::default(),
            });
            let documents_by_name = documents.by_name();
            let engine = Engine {
                documents,
                documents_by_name,
                members,
                peers,
                sockets,
                streams,
                tasks,
                dropped_edits,
            };
            // An app needs only one daemon, and so does a peer that fails over.
            if settings.role == Role::Daemon && !settings.failover {
                engine.tasks.spawn(engine.peers.clone().follow_names());
            }
            if settings.role == Role::Daemon {
                engine.tasks.spawn(engine.documents.clone().keep_prefixes_installed());
                engine.members.start(engine.neighbours(), &engine.tasks).await;
            }
            if settings.mesh {
                crate::peers::mesh::spawn(
                    &engine.peers,
                    &engine.members,
                    engine.documents.config(),
                    &engine.tasks,
                );
            }
            engine.set_author_rules(&settings).await;
            if let Some(state) = store.embedded().filter(|_| settings.role == Role::Daemon) {
                engine.tasks.spawn(copies::check(engine.documents.clone(), Arc::clone(state)).map(drop));
            }
            if let Some(suspects) = suspects {
                engine.tasks.spawn(sweep::keep_sweeping(suspects, engine.documents.clone()));
            }
            if settings.role == Role::Client {
                engine.tasks.spawn(engine.documents.clone().keep_following_names());
            }
            if store.exists() {
                engine.tasks.spawn(dropped.keep_reviewing());
            }
            engine.spawn_standby_watch();
            engine.tasks.spawn(store.keep_uptime_saved());
            engine.peers.forget_configured().await;
            Ok(engine)
        })
    }
}

impl Engine {
    /// Starts an engine that does not listen, on its data directory or in memory.
    pub async fn start(settings: Settings) -> Result<Engine, StartError> {
        let launch = Launch::new(settings)?;
        let backend = launch.open_data_dir().await?;
        let engine = launch.start(backend, String::new()).await?;
        engine.neighbours().begin_answering();
        Ok(engine)
    }

    /// Applies `PeerOptions::strict_authors` and
    /// `PeerOptions::allow_relay` to all lanes.
    async fn set_author_rules(&self, settings: &Settings) {
        let docs = |prefixes: &[String]| Interest { prefixes: prefixes.to_vec(), names: Vec::new() };
        let (strict, relayable) = (docs(&settings.strict_authors), docs(&settings.allow_relay));
        if !relayable.prefixes.is_empty() {
            tracing::warn!(
                prefixes = relayable.prefixes.join(", "),
                "clients may write as other users in these documents; remove --allow-relay once they have caught up"
            );
        }
        let set = move |driver: &mut Driver| {
            driver.node.set_strict_authors(strict.clone());
            driver.node.allow_relay(relayable.clone());
        };
        let _ = self.documents.lanes().with_each(set).await; // fails only for a lane that has stopped
    }

    /// Closes all connections whenever this daemon becomes a standby, so that clients move to the active one, and
    /// whenever it needs edits from them that the database has lost.
    fn spawn_standby_watch(&self) {
        let Some(store) = self.documents.store().shared() else { return };
        let (mut standby, sockets) = (store.standby(), self.sockets.clone());
        self.tasks.spawn(async move {
            while standby.changed().await.is_ok() {
                if *standby.borrow() {
                    sockets.send_away("this daemon has become a standby");
                }
            }
        });
        let (mut reconnections, sockets) = (store.reconnections(), self.sockets.clone());
        self.tasks.spawn(async move {
            while reconnections.changed().await.is_ok() {
                // One loss affects many documents.
                tokio::time::sleep(RECONNECT_AFTER).await;
                reconnections.mark_unchanged();
                sockets.send_away("the database has lost commits; connect again to send them");
            }
        });
    }
}

/// The configuration that the nodes of all lanes share. `store_id` is `None` for a peer without a store.
fn node_config(config: &Settings, url: String, store_id: Option<u64>) -> Config {
    let id = match store_id {
        Some(store_id) if config.role == Role::Daemon => platform::new_daemon(store_id),
        // An app's id does not name its store: no other peer counts an app's disk, and readers of a document
        // need not learn which edits came from one device.
        _ => config.site.map_or_else(platform::new_identity, |site| platform::new_identity().at_site(site)),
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

struct SpawnedLanes {
    lanes: Lanes,
    /// They are weak, because the store closes only when the drivers are gone.
    drivers: Vec<Weak<SharedDriver>>,
    running: JoinSet<()>,
}

/// Spawns the task of each lane.
fn spawn_lanes(
    config: &Config,
    store: Option<&Store>,
    supervisor: &Supervisor,
    new_driver: &dyn Fn(usize, Node<AnyDoc>, mpsc::WeakSender<Command>, Outbox) -> Driver,
) -> Result<SpawnedLanes, StartError> {
    let new_node = |number| {
        let interest = lane::part(&config.interest, number);
        let lane = Some(Lane { number: number as u8, of: LANES as u8 });
        let mut node: Node<AnyDoc> =
            Node::new(Config { interest, lane, ..config.clone() }, fastrand::u64(..));
        node.store_compact_deltas();
        node
    };
    let mut nodes: Vec<Node<AnyDoc>> = (0..LANES).map(new_node).collect();
    let outboxes = store.map(|store| restore::register_documents(store, config, &mut nodes)).transpose()?;

    let (mut running, mut drivers, mut senders) = (JoinSet::new(), Vec::new(), Vec::new());
    for (number, (node, outbox)) in nodes.into_iter().zip(outboxes.unwrap_or_default()).enumerate() {
        let (sender, commands) = mpsc::channel(COMMAND_QUEUE);
        let task = LaneTask::new(new_driver(number, node, sender.downgrade(), outbox));
        drivers.push(Arc::downgrade(task.driver()));
        running.spawn(supervisor.watch(format!("lane {number}"), task.run(commands)));
        senders.push(sender);
    }
    Ok(SpawnedLanes { lanes: Lanes::new(senders), drivers, running })
}
