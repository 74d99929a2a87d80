//! [`Devices`]: daemons that pair with a ticket, and from then on know each other by their keys.
//!
//! Devices link on a port of their own, so that the port for clients can stay on loopback or keep its certificate. A
//! connection goes through three steps:
//!
//! 1. TLS, in which both sides prove their [`key`]. An address is only a hint, so the dialing side stops here unless
//!    the key is the expected one.
//! 2. A [`hello`] from each side, which the accepting side refuses unless the other is paired or has a [`ticket`].
//! 3. An ordinary link, limited to the documents that both are [`sharing`]. It also carries their [`control`] requests.
//!
//! [`dialing`] and [`accepting`] take these steps, [`device`] has what is known about one paired device, and [`saved`]
//! keeps it. [`addresses`] and [`discovery`] supply the hints. [`unpairing`] ends a pairing, once [`remains`] finds no other
//! path to the device.

mod accepting;
mod addresses;
mod admission;
mod comparison;
mod control;
mod device;
mod dialing;
mod discovery;
mod error;
mod hello;
mod invitations;
mod key;
mod record;
mod registry;
mod remains;
mod request;
mod revocations;
mod saved;
mod sharing;
#[cfg(test)]
#[cfg(not(feature = "simulation"))]
mod tests;
mod ticket;
mod unpairing;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crdt::sync::Interest;
use futures_util::future::BoxFuture;
use sync_daemon_engine::access::Granted;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::monitor::Monitor;
use sync_daemon_engine::peers::{Paired, Peers};
use sync_daemon_engine::quota::Mirrored;
use sync_daemon_engine::status::{DeviceStatus, Status};
use sync_daemon_engine::streams::Streams;
use sync_daemon_engine::tasks::Tasks;
use sync_daemon_store::error::StartError;
use tokio::sync::{OnceCell, watch};

use crate::auth::{Authenticator, Grant, interest};
use accepting::Port;
pub use addresses::check as check_address;
pub use comparison::Comparison;
use device::{Connection, Device};
pub use error::PairError;
use hello::Hello;
use invitations::Invitations;
pub use invitations::OpenTicket;
use key::DeviceId;
use record::Record;
use registry::Registry;
pub use remains::Remains;
use saved::Saved;
pub use saved::forget;
pub use sharing::SharingChange;
pub use ticket::{BadTicket, Ticket};

/// How long a ticket is valid by default, and at most.
pub const TICKET_LIFETIME: Duration = Duration::from_mins(10);
const MAX_TICKET_LIFETIME: Duration = Duration::from_hours(7 * 24);

/// How a daemon and its paired devices reach each other. More options may be added, so start from the default.
///
/// ```
/// let mut options = sync_daemon::PeerOptions::default();
/// options.devices.discover = true;
/// options.devices.addresses.push("home.example:7430".into());
/// ```
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct DeviceOptions {
    /// Where to listen for devices. The default is all interfaces, and port 7430 if that is free. Nothing listens
    /// until the daemon makes a ticket, joins with one, or has [`discover`](Self::discover) set.
    pub listen: Option<SocketAddr>,
    /// Further addresses at which devices reach this one, as `host:port`, such as a forwarded port of a router.
    pub addresses: Vec<String>,
    /// Whether to announce this device and look for paired ones on the local network, by multicast DNS.
    pub discover: bool,
}

/// The settings and the saved devices, which have been checked. Nothing runs yet.
pub struct Prepared {
    options: DeviceOptions,
    saved: Saved,
    /// Why this peer cannot pair.
    obstacle: Option<&'static str>,
}

impl Prepared {
    /// Checks the options and loads the saved state. `obstacle` says why this peer cannot pair, if it cannot.
    pub fn new(
        options: &DeviceOptions,
        data_dir: Option<&Path>,
        obstacle: Option<&'static str>,
    ) -> Result<Self, StartError> {
        let invalid = |reason: &str| StartError::Links { reason: reason.to_owned() };
        let addresses = options.addresses.iter().map(|address| addresses::check(address));
        let addresses = addresses.collect::<Result<_, _>>().map_err(invalid)?;
        if let Some(obstacle) = obstacle.filter(|_| options.discover) {
            return Err(invalid(obstacle));
        }
        let saved = Saved::load(data_dir.filter(|_| obstacle.is_none()))?;
        Ok(Prepared { options: DeviceOptions { addresses, ..options.clone() }, saved, obstacle })
    }
}

/// The parts of a running peer that devices use.
#[derive(Debug)]
pub struct Host {
    /// What is synced with the devices.
    pub documents: Documents,
    /// The upper limit of the backoff between attempts to reach a device.
    pub longest_pause: Duration,
    /// Decides who a client is and what it may do.
    pub authenticator: Authenticator,
    /// Collects the peer's status.
    pub monitor: Monitor,
    /// The set of dialed daemons, which is told about the paired ones.
    pub peers: Peers,
    /// Makes links from the streams to devices.
    pub streams: Streams,
    /// Spawns background work that ends with the peer.
    pub tasks: Tasks,
}

/// The paired devices of a daemon. Clones share their state.
#[derive(Clone)]
pub struct Devices(Arc<Inner>);

struct Inner {
    host: Host,
    options: DeviceOptions,
    obstacle: Option<&'static str>,
    registry: Registry,
    invitations: Invitations,
    /// See [`Hello::run`].
    run: u64,
    publishing: Mutex<()>,
    /// Marked when a pairing begins, changes or ends.
    pairings_changed: watch::Sender<()>,
    /// Opened when it is first needed.
    port: OnceCell<Port>,
}

impl Paired for Inner {
    fn statuses(&self) -> Vec<DeviceStatus> {
        self.registry.all().iter().map(|device| device.status()).collect()
    }

    fn has_writers(&self) -> bool {
        self.registry.all().iter().any(|device| device.may_write())
    }
}

impl std::fmt::Debug for Devices {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Devices").finish_non_exhaustive()
    }
}

impl Devices {
    /// Starts to link to the devices that were paired in earlier runs.
    pub fn start(prepared: Prepared, host: Host) -> BoxFuture<'static, Result<Devices, StartError>> {
        Box::pin(async move {
            let Prepared { options, saved, obstacle } = prepared;
            let registry = Registry::new(saved, host.documents.lanes().neighbours().clone());
            let devices = Devices(Arc::new(Inner {
                run: fastrand::u64(1..),
                publishing: Mutex::default(),
                host,
                options,
                obstacle,
                registry,
                invitations: Invitations::default(),
                pairings_changed: watch::Sender::new(()),
                port: OnceCell::new(),
            }));
            devices.0.host.peers.set_paired(Arc::<Inner>::downgrade(&devices.0));
            devices.publish_mirrored();
            let paired = devices.0.registry.all();
            if devices.0.options.discover || !paired.is_empty() {
                devices.port().await.map_err(|error| StartError::Links { reason: error.to_string() })?;
            }
            control::spawn(&devices);
            devices.answer_what_remains();
            for device in paired {
                devices.keep_linked(device);
            }
            Ok(devices)
        })
    }

    /// Closes the port, so that it is free when this returns, and saves when the devices were last seen.
    pub async fn stop(&self) {
        if let Some(port) = self.0.port.get() {
            port.close().await;
            self.save().await;
            self.0.registry.close().await;
        }
    }

    /// Makes a ticket with which one device can join, unless the permissions of its `maker` are withdrawn first.
    pub fn pair<'a>(
        &'a self,
        grant: &'a Grant,
        lifetime: Duration,
        maker: Granted,
    ) -> BoxFuture<'a, Result<Ticket, PairError>> {
        Box::pin(async move {
            grant.check()?;
            if grant.read.is_empty() && grant.write.is_empty() {
                return Err(PairError::Invalid("a ticket must grant some documents; \"*\" stands for all"));
            } else if grant.sub.is_some() || grant.nbf.is_some() || grant.exp.is_some() {
                return Err(PairError::Invalid("the grant of a ticket cannot have sub, nbf or exp"));
            } else if lifetime.is_zero() || lifetime > MAX_TICKET_LIFETIME {
                return Err(PairError::Invalid(
                    "the lifetime of a ticket must be above zero and at most 7 days",
                ));
            }
            self.check_carried(grant)?;
            let port = self.port().await?;
            let ticket = Ticket::new(port.key().id(), self.own_addresses(port), grant, lifetime)?;
            self.0.invitations.add(&ticket, maker)?;
            Ok(ticket)
        })
    }

    /// The tickets with which a device can still pair.
    pub fn tickets(&self) -> Vec<OpenTicket> {
        self.0.invitations.open()
    }

    /// Withdraws an open ticket, so that nobody can pair with it, and returns it.
    pub fn cancel_ticket(&self, id: &str) -> Result<OpenTicket, PairError> {
        self.0.invitations.cancel(id)
    }

    /// Pairs with the device that has made a ticket. This goes on even if the caller stops waiting.
    pub fn join<'a>(
        &'a self,
        ticket: &'a Ticket,
        user: Option<Arc<str>>,
        here_only: bool,
    ) -> BoxFuture<'a, Result<DeviceStatus, PairError>> {
        Box::pin(async move {
            let before = Vec::from_iter(self.0.registry.all().iter().map(|device| device.record()));
            let task = tokio::spawn(dialing::join(self.clone(), ticket.clone(), user));
            let status = task.await.unwrap_or(Err(PairError::Stopped))?;
            // A new ticket replaces what was shared, which may have been more.
            if !here_only
                && let Some(before) = before.iter().find(|record| record.id.to_string() == status.id)
                && let Some(device) = self.0.registry.get(before.id)
            {
                self.check_narrowing(&device, before.ours.readable()).await?;
            }
            Ok(status)
        })
    }

    /// Changes what a device may do here. It learns of that with its next link.
    pub fn share<'a>(
        &'a self,
        name: &'a str,
        change: SharingChange,
    ) -> BoxFuture<'a, Result<DeviceStatus, PairError>> {
        Box::pin(async move {
            let device = self.0.registry.find(name)?;
            // Otherwise the device could repeat its `join`, and get back what the ticket has granted.
            self.0.invitations.withdraw_from(device.id());
            let (before, here_only) = (device.record().ours.readable(), change.here_only);
            self.edit(device.id(), move |record| record.share(&change)).await?;
            let status = device.status();
            tracing::info!(device = status.id, ?status.read, ?status.write, "changed what is shared with a device");
            if !here_only {
                self.check_narrowing(&device, before).await?;
            }
            Ok(status)
        })
    }

    /// Asks the devices what they have, and compares that with this daemon.
    pub fn compare(&self) -> BoxFuture<'_, Comparison> {
        Box::pin(async move {
            comparison::compare_all(self, &Interest::everything(), Vec::new(), comparison::ANSWER_WITHIN)
                .await
        })
    }

    /// This daemon's device id, if it has one yet.
    pub fn id(&self) -> Option<String> {
        self.0.registry.id().map(|id| id.to_string())
    }

    /// The state of each paired device.
    pub fn statuses(&self) -> Vec<DeviceStatus> {
        self.0.statuses()
    }

    /// Adds the cluster and this daemon's device id to a peer's status.
    pub fn complete(&self, mut status: Status) -> Status {
        status.cluster = self.0.host.streams.greeting().cluster().map(str::to_owned);
        status.device = self.id();
        status
    }

    /// Creates the key and opens the port, unless that has been done.
    async fn port(&self) -> Result<&Port, PairError> {
        if let Some(obstacle) = self.0.obstacle {
            return Err(PairError::Invalid(obstacle));
        } else if self.0.host.tasks.has_stopped() {
            return Err(PairError::Stopped);
        }
        self.0.port.get_or_try_init(|| Port::open(self.clone())).await
    }

    fn own_addresses(&self, port: &Port) -> Vec<String> {
        addresses::own(&self.0.options.addresses, port.address())
    }

    fn hello(&self, port: &Port, to: DeviceId) -> Hello {
        let sharing = self.0.registry.get(to).map(|device| device.record().ours);
        let cluster = self.0.host.streams.greeting().cluster().map(str::to_owned);
        let name = self.0.host.documents.config().name.clone();
        let addresses = self.own_addresses(port);
        Hello {
            name,
            cluster,
            port: port.address().port(),
            addresses,
            run: self.0.run,
            secret: None,
            answers: true,
            sharing: Some(sharing.unwrap_or_default()),
        }
    }

    fn check_carried(&self, grant: &Grant) -> Result<(), PairError> {
        let granted = interest(&grant.read)?.join(&interest(&grant.write)?);
        if self.0.host.documents.config().interest.meet(&granted) == Interest::default() {
            return Err(PairError::Invalid(
                "this daemon carries none of the ticket's documents; see its --only",
            ));
        }
        Ok(())
    }

    /// Makes the daemon refuse the changes that its devices would not accept.
    fn publish_mirrored(&self) {
        // The lock keeps an older list from replacing a newer one.
        let _turn = self.0.publishing.lock().unwrap_or_else(PoisonError::into_inner);
        let mut mirrored = Mirrored::default();
        for device in self.0.registry.all() {
            let record = device.record();
            if !record.mirrored.is_empty() {
                mirrored.add(record.id.to_string(), record.mirrored(), record.written_there());
            }
            if !record.relayed.is_empty() {
                mirrored.add_relay(record.id.to_string(), sharing::documents(&record.relayed));
            }
        }
        self.0.host.documents.quotas().set_mirrored(mirrored);
        self.0.pairings_changed.send_replace(());
    }

    /// Saves a pairing, which `fill` writes into a new record or into that of an earlier pairing.
    async fn add(&self, id: DeviceId, fill: impl Fn(&mut Record)) -> Result<Arc<Device>, PairError> {
        let (device, is_new) = self.0.registry.insert(id, fill).await?;
        self.publish_mirrored();
        tracing::info!(device = %id, name = device.status().name, "paired with a device");
        if is_new {
            self.keep_linked(Arc::clone(&device));
        }
        Ok(device)
    }

    /// Changes a pairing and restarts its link. This goes on even if the caller stops waiting.
    async fn edit(
        &self,
        id: DeviceId,
        edit: impl Fn(&mut Record) -> Result<(), PairError> + Send + Sync + 'static,
    ) -> Result<(), PairError> {
        let devices = self.clone();
        let task = tokio::spawn(async move {
            devices.0.registry.edit(id, edit).await?;
            devices.publish_mirrored();
            Ok(())
        });
        task.await.unwrap_or(Err(PairError::Stopped))
    }

    fn keep_linked(&self, device: Arc<Device>) {
        self.0.host.tasks.spawn(dialing::keep_linked(self.clone(), device));
    }

    /// Runs a link in a task of its own, unless a simultaneous one wins.
    fn hold(&self, device: Arc<Device>, connection: Connection, running: BoxFuture<'static, String>) {
        let status = device.status();
        let Some(held) = device.hold(connection, running) else { return };
        if let Some(warning) = status.warning {
            tracing::warn!(device = status.name, "{warning}");
        }
        let devices = self.clone();
        self.0.host.tasks.spawn(async move {
            held.await;
            // The record now says when the device was last seen.
            devices.save().await;
        });
    }

    /// Remembers what a device has said about itself, and where it can be reached.
    async fn update(&self, device: &Device, hello: &Hello, reached_at: Option<String>) {
        if device.update(hello, reached_at) {
            self.publish_mirrored();
            self.save().await;
        }
    }

    async fn save(&self) {
        // A save that was cancelled halfway would release its lock while the file is still being written.
        let devices = self.clone();
        let task = tokio::spawn(async move { devices.0.registry.save().await });
        if let Ok(Err(PairError::Save(error))) = task.await {
            tracing::warn!(%error, "cannot save the latest state of the paired devices");
        }
    }
}
