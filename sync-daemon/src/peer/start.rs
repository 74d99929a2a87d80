//! Starting a peer: checking its settings, binding its port, opening its store, and connecting its parts.

use std::sync::Arc;

use crdt::sync::{Interest, Role};
use futures_util::future::BoxFuture;
use sync_daemon_engine::backend::Backend;
use sync_daemon_engine::engine::{Launch, Settings};
use sync_daemon_engine::metrics::Metrics;
use sync_daemon_engine::net::tls::Authorities;
use sync_daemon_server::{KeepDeleted, Listener, Services};
use sync_daemon_services::accounting::Accountant;
use sync_daemon_services::attachments;
use sync_daemon_services::auth::Authenticator;
use sync_daemon_services::auth::revocations;
use sync_daemon_services::changes::Feed;
use sync_daemon_services::devices::{self, Devices};
use sync_daemon_services::freeing;
use sync_daemon_services::jobs::Jobs;
use sync_daemon_services::lease::Leases;
use sync_daemon_services::lease::decider::Choice;
use sync_daemon_services::metrics::Instruments;
use sync_daemon_services::prefixes::{self, Expiry};
use sync_daemon_services::retention;
use sync_daemon_services::survey::Survey;
use sync_daemon_services::topology::Topology;
use sync_daemon_services::versions::Versions;
use sync_daemon_services::webhook::Webhooks;

use super::{Inner, Peer};
use crate::{PeerConfig, PeerOptions, StartError};

/// The parts of a peer that follow from its settings alone. Making them finds whatever is wrong with those, and changes
/// nothing.
struct Checked {
    instruments: Arc<Instruments>,
    metrics: Metrics,
    launch: Launch,
    decider: Choice,
    authenticator: Authenticator,
    webhooks: Webhooks,
    devices: devices::Prepared,
    expiry: Expiry,
}

impl Checked {
    fn new(config: &PeerConfig, options: &PeerOptions) -> Result<Self, StartError> {
        let instruments = Arc::new(Instruments::default());
        let metrics = Metrics::new(Arc::clone(&instruments) as _);
        let authority = config.credentials.authority.as_deref();
        let data_dir = config.data_dir.as_deref();
        let launch = Launch::new(engine_settings(config, options, metrics.clone()))?;
        let decider = Choice::new(options.decider.as_ref(), options.has_shared_store(), launch.dialer())?;
        let authenticator =
            Authenticator::new(config.keys.clone(), &options.auth, authority, data_dir, &instruments)?;
        let webhooks =
            Webhooks::new(&options.webhooks, data_dir.is_some() || options.has_shared_store(), authority)?;
        check_store(config, options)?;
        let has_store = data_dir.is_some() || options.has_shared_store();
        let expiry = Expiry::new(&options.expire, has_store && config.role == Role::Daemon)?;
        let devices =
            devices::Prepared::new(&options.devices, data_dir, obstacle_to_pairing(config, options))?;
        let launch = launch.requiring_tokens(authenticator.is_required());
        let launch = launch.with_verifier(Arc::new(authenticator.clone()));
        Ok(Checked { instruments, metrics, launch, decider, authenticator, webhooks, devices, expiry })
    }
}

impl Peer {
    /// Checks settings without starting a peer. This reads the files that they name, but opens no store and no socket.
    ///
    /// # Errors
    /// The error that [`start_with`](Self::start_with) would have because of them.
    pub fn check_settings(config: &PeerConfig, options: &PeerOptions) -> Result<(), StartError> {
        let Checked { authenticator, .. } = Checked::new(config, options)?;
        Listener::check(&server_settings(config, options, authenticator.is_required()))
    }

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
        Peer::assemble(config, options).await
    }

    /// Starts each part, and gives it the handles of the others.
    fn assemble(config: PeerConfig, options: PeerOptions) -> BoxFuture<'static, Result<Peer, StartError>> {
        Box::pin(async move {
            let Checked { instruments, metrics, launch, decider, authenticator, webhooks, devices, expiry } =
                Checked::new(&config, &options)?;
            let data_dir = config.data_dir.as_deref();
            let listener =
                Listener::bind(server_settings(&config, &options, authenticator.is_required())).await?;
            let backend = open_store(&launch, &config, &options, metrics).await?;
            authenticator.use_store(backend.shared()).await?;

            let engine =
                launch.start(backend, listener.as_ref().and_then(Listener::url).unwrap_or_default()).await?;
            let documents = engine.documents();
            let store = documents.store();
            let peers = engine.peers();
            let tasks = engine.tasks();

            let host = devices::Host {
                documents: documents.clone(),
                longest_pause: config.dial_backoff_max,
                authenticator: authenticator.clone(),
                monitor: engine.monitor(),
                peers: peers.clone(),
                streams: engine.streams().clone(),
                tasks: tasks.clone(),
            };
            let devices = match Devices::start(devices, host).await {
                Ok(devices) => devices,
                Err(error) => {
                    engine.shutdown().await; // frees the data directory for another attempt
                    return Err(error);
                }
            };

            // An app's interest can grow, so its feed has everything that it has stored.
            let served =
                if config.role == Role::Daemon { config.interest.clone() } else { Interest::everything() };
            let feed = Feed::new(store.clone(), served);
            let jobs = Jobs::new(config.name.clone(), store.shared().cloned(), tasks.clone());
            let leases =
                Leases::new(decider, config.role, peers.clone(), store.clone(), engine.sockets().clone());
            let topology = Topology::start(&engine);
            let versions =
                Versions::new(documents.clone(), feed.clone(), options.versions, options.retention);
            let accountant = Accountant::start(
                documents.clone(),
                versions.clone(),
                tasks.clone(),
                data_dir,
                &options.quotas,
            )
            .await;
            webhooks.start(documents, &feed, &jobs, &instruments).await;
            versions.start(&jobs, tasks);
            attachments::spawn(documents, &feed, &jobs);
            retention::spawn(documents, &jobs, tasks);
            prefixes::spawn(&versions, &feed, peers, expiry, &jobs, tasks);
            authenticator.start(tasks, peers, config.role);
            revocations::linked::spawn(&authenticator, devices.clone(), engine.neighbours(), peers, tasks);
            let survey = Survey::start(
                engine.neighbours(),
                engine.monitor(),
                devices.clone(),
                authenticator.is_required(),
            );
            freeing::answer_neighbours(documents);
            engine.neighbours().begin_answering();

            let server = listener.map(|listener| {
                listener.serve(Services {
                    documents: documents.clone(),
                    monitor: engine.monitor(),
                    peers: peers.clone(),
                    sockets: engine.sockets().clone(),
                    tasks: tasks.clone(),
                    greeting: engine.streams().greeting().clone(),
                    devices: devices.clone(),
                    authenticator: authenticator.clone(),
                    feed: feed.clone(),
                    instruments: Arc::clone(&instruments),
                    leases: leases.clone(),
                    survey,
                    topology,
                    versions: versions.clone(),
                    keep_deleted: KeepDeleted(options.yjs_keep_deleted),
                    reload_requests: options.reload_requests,
                })
            });
            Ok(Peer(Arc::new(Inner {
                engine,
                server,
                accountant,
                authenticator,
                devices,
                feed,
                instruments,
                jobs,
                leases,
                versions,
            })))
        })
    }
}

fn engine_settings(config: &PeerConfig, options: &PeerOptions, metrics: Metrics) -> Settings {
    Settings {
        authorities: Authorities::default(),
        site: None,
        name: config.name.clone(),
        role: config.role,
        interest: config.interest.clone(),
        peers: config.peers.clone(),
        failover: options.failover,
        mesh: options.mesh,
        cluster: options.cluster.clone(),
        bandwidth_limit: options.bandwidth_limit,
        no_compression: options.no_compression,
        keepalive: options.keepalive,
        send_first: options.send_first.clone(),
        credentials: config.credentials.clone(),
        dial_backoff_max: config.dial_backoff_max,
        data_dir: config.data_dir.clone(),
        cache_bytes: config.cache_bytes,
        max_drift: config.max_drift,
        fleet: config.fleet,
        cluster_size: config.cluster_size,
        read_only: options.read_only,
        retention: options.retention_policy(),
        quotas: options.quotas.clone(),
        strict_authors: options.strict_authors.clone(),
        allow_relay: options.allow_relay.clone(),
        metrics,
    }
}

fn server_settings(
    config: &PeerConfig,
    options: &PeerOptions,
    requires_tokens: bool,
) -> sync_daemon_server::Settings {
    sync_daemon_server::Settings {
        address: config.listen,
        public_url: options.public_url.clone(),
        tls: config.tls.clone(),
        insecure: config.insecure,
        no_auth: options.auth.no_auth,
        requires_tokens,
        origins: config.origins.clone(),
        hosts: config.hosts.clone(),
        max_connections: config.max_connections,
        max_connections_per_address: config.max_connections_per_address,
        max_arriving: config.max_arriving,
        max_waiting: config.max_waiting,
        idle_timeout: options.idle_timeout,
        #[cfg(feature = "fleet")]
        database_sockets: options.store.as_ref().map_or(0, crate::fleet::StoreUrl::max_sockets),
        #[cfg(not(feature = "fleet"))]
        database_sockets: 0,
    }
}

fn obstacle_to_pairing(config: &PeerConfig, options: &PeerOptions) -> Option<&'static str> {
    if config.role != Role::Daemon {
        Some("only daemons pair, because devices relay edits; start the peer with PeerConfig::new")
    } else if options.has_shared_store() {
        Some("a member of a fleet does not pair or discover; link to it with --peer and an access token")
    } else {
        None
    }
}

/// Refuses settings that need another kind of store.
fn check_store(config: &PeerConfig, options: &PeerOptions) -> Result<(), StartError> {
    #[cfg(feature = "fleet")]
    if options.store.is_some() || options.bus.is_some() {
        let reason = if options.store.is_none() {
            "a bus needs a PostgreSQL store"
        } else if config.role != Role::Daemon {
            "only a daemon can use a PostgreSQL store; an app connects to a daemon"
        } else if config.data_dir.is_some() {
            "a daemon has either a data directory or a PostgreSQL store"
        } else {
            return Ok(());
        };
        return Err(StartError::Fleet { reason: reason.to_owned() });
    }
    match config.data_dir {
        None if !options.versions.intervals.is_empty() => Err(StartError::VersionsWithoutStore),
        None if !options.retention.is_empty() => Err(StartError::RetentionWithoutStore),
        _ => Ok(()),
    }
}

#[cfg_attr(not(feature = "fleet"), allow(unused_variables))]
async fn open_store(
    launch: &Launch,
    config: &PeerConfig,
    options: &PeerOptions,
    metrics: Metrics,
) -> Result<Backend, StartError> {
    #[cfg(feature = "fleet")]
    if let Some(url) = &options.store {
        return join_fleet(url, config, options, metrics).await;
    }
    launch.open_data_dir().await
}

#[cfg(feature = "fleet")]
async fn join_fleet(
    url: &crate::fleet::StoreUrl,
    config: &PeerConfig,
    options: &PeerOptions,
    metrics: Metrics,
) -> Result<Backend, StartError> {
    let settings = sync_daemon_fleet::Settings {
        name: &config.name,
        url,
        bus: options.bus.as_ref(),
        authority: config.credentials.authority.as_deref(),
        retention: options.retention_policy(),
        metrics,
    };
    let member = sync_daemon_fleet::Member::join(settings).await?;
    Ok(Backend::Shared { id: member.store_id(), store: member })
}
