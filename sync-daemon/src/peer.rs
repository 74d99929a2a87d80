//! [`Peer`]: the handle through which an app uses a running peer. It owns the engine, the services and the server,
//! and passes each call to one of them.

mod devices;
mod documents;
mod freeing;
mod prefixes;
mod services;
mod start;
mod stop;
#[cfg(all(test, not(feature = "simulation")))]
mod tests;

use std::net::SocketAddr;
use std::sync::Arc;

use crdt::ReplicaId;
use sync_daemon_engine::engine::Engine;
use sync_daemon_engine::status::DEFAULT_LISTED;
use sync_daemon_server::Server;
use sync_daemon_services::accounting::Accountant;
use sync_daemon_services::auth::Authenticator;
use sync_daemon_services::changes::Feed;
use sync_daemon_services::devices::Devices;
use sync_daemon_services::jobs::Jobs;
use sync_daemon_services::lease::Leases;
use sync_daemon_services::metrics::Instruments;
use sync_daemon_services::versions::Versions;
use tokio::sync::broadcast;

use crate::{
    AccessToken, Documents, Event, MemberStatus, PeerConfig, PeerError, PeerStatus, Progress, Quota,
    ReconfigureError, RetireError, Status, Trimmed,
};

/// A running peer, with its documents, its store and its links to other peers.
///
/// Cloning a `Peer` is cheap and gives another handle to the same peer. The peer stops when the last handle
/// is dropped. Call [`shutdown`](Self::shutdown) to also wait until all edits are on disk.
///
/// A peer dereferences to its [`Documents`], whose methods edit, read and wait, as in `peer.transact(..)`.
///
/// The [crate documentation](crate) has an example with a daemon and an app.
#[derive(Clone, Debug)]
pub struct Peer(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// This comes first, so that the tasks which end when the rest is dropped do not count as failures.
    engine: Engine,
    server: Option<Server>,
    accountant: Accountant,
    authenticator: Authenticator,
    devices: Devices,
    feed: Feed,
    instruments: Arc<Instruments>,
    jobs: Jobs,
    leases: Leases,
    versions: Versions,
}

impl Peer {
    #[doc(hidden)] // for the program
    pub fn documents(&self) -> &Documents {
        self.0.engine.documents_by_name()
    }

    /// The replica id under which this peer makes its edits. It is new at every start.
    pub fn id(&self) -> ReplicaId {
        self.documents().id()
    }

    /// The id of this peer's site: of its data directory, of its fleet's database or, without either, of this run.
    ///
    /// The rights of a [`BoundedCounter`](crdt::counter::BoundedCounter) belong to sites, so they survive a
    /// restart. Pass this id to `site_rights`, and give it to others so that they can `transfer` rights here.
    pub fn site(&self) -> ReplicaId {
        self.documents().site()
    }

    /// The address that this peer listens on, if any.
    pub fn local_addr(&self) -> Option<SocketAddr> {
        self.0.server.as_ref()?.local_addr()
    }

    /// Subscribes to this peer's [`Event`]s, from now on.
    ///
    /// A receiver that falls thousands of events behind gets
    /// [`RecvError::Lagged`](broadcast::error::RecvError), and should then read its documents again.
    pub fn events(&self) -> broadcast::Receiver<Event> {
        self.documents().events()
    }

    /// Reports whether this peer is connected, and how many of its edits have not reached other peers yet.
    /// The cost grows with the number of documents.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn progress(&self) -> Result<Progress, PeerError> {
        self.documents().progress().await
    }

    /// The state of this peer: its links, documents and store.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn status(&self) -> Result<Status, PeerError> {
        Ok(self.0.devices.complete(self.0.engine.monitor().status("", DEFAULT_LISTED).await?))
    }

    /// Whether no task of this peer has died, and every lane still takes work. A watchdog can call this often,
    /// as its cost does not depend on the number of documents. It waits for as long as a lane is stuck.
    pub async fn is_alive(&self) -> bool {
        self.documents().lanes().with_each(|_| ()).await.is_ok()
            && self.0.engine.tasks().supervisor().death().is_none()
    }

    /// The reason why the store has failed, if it has.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn store_failure(&self) -> Result<Option<String>, PeerError> {
        self.documents().store().failure().await
    }

    /// Why the database cannot be used at the moment. Edits are accepted meanwhile, and become durable later.
    pub fn store_outage(&self) -> Option<String> {
        self.documents().store().outage()
    }

    /// Whether this daemon waits for the active daemon of its database to fail, and serves no clients until then.
    pub fn is_standby(&self) -> bool {
        self.documents().store().is_standby()
    }

    /// What [retention](crate::PeerOptions::retention) has trimmed since this peer started.
    pub fn trimmed(&self) -> Trimmed {
        self.documents().store().trimmed()
    }

    /// The peers that this one dials, with the state of each connection. This does not wait for the lanes, so it
    /// leaves out the name, id and lag of each peer, which [`status`](Self::status) has.
    pub fn peers(&self) -> Vec<PeerStatus> {
        self.0.engine.peers().statuses()
    }

    /// Starts to dial another peer. Returns `false` if it is dialed already.
    ///
    /// With a [data directory](PeerConfig::data_dir), the peer is remembered across restarts, until it is
    /// [removed](Self::remove_peer) or the configuration takes it over by naming it.
    ///
    /// ```
    /// # use sync_daemon::{Peer, PeerConfig};
    /// # tokio::runtime::Runtime::new()?.block_on(async {
    /// let peer = Peer::start(PeerConfig::new("n1")).await?;
    /// assert!(peer.add_peer("ws://127.0.0.1:7421").await?);
    /// assert_eq!(peer.peers().len(), 1);
    /// assert!(peer.remove_peer("127.0.0.1:7421").await?);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// See [`ReconfigureError`].
    pub async fn add_peer(&self, address: &str) -> Result<bool, ReconfigureError> {
        self.0.engine.peers().add(address).await
    }

    /// Stops dialing a peer, and closes the link to it. Returns `false` if it was not dialed.
    ///
    /// A link that the other peer has dialed stays up. One of the [configured peers](PeerConfig::peers) is
    /// dialed again after the next start or [`reconfigure`](Self::reconfigure), if it is still configured then.
    ///
    /// # Errors
    /// See [`ReconfigureError`].
    pub async fn remove_peer(&self, address: &str) -> Result<bool, ReconfigureError> {
        self.0.engine.peers().remove(address).await
    }

    /// Forgets a missing [member](Status::members), given its name or id. It becomes a member again if it connects.
    ///
    /// # Errors
    /// See [`RetireError`].
    pub async fn retire_member(&self, name: &str) -> Result<MemberStatus, RetireError> {
        self.0.engine.monitor().members().retire(name).await
    }

    /// Sets the access token for future connections. A daemon closes a connection when its token expires, and
    /// [`Event::TurnedAway`] then tells the app to fetch a new one.
    pub fn set_access_token(&self, token: Option<AccessToken>) {
        self.0.engine.peers().dialer().set_token(token);
        self.0.engine.peers().announce_holder();
    }

    /// Applies the `peers`, `credentials`, `origins` and `hosts` of a configuration, and reads the files of the
    /// TLS certificate again. All other fields are ignored. To change the keys, use
    /// [`Keys::replace`](crate::Keys::replace).
    ///
    /// Links to peers that are still configured stay up, and so do [added](Self::add_peer) peers. If the access
    /// token has changed, each link is closed only after one with the new token has replaced it.
    ///
    /// # Errors
    /// See [`ReconfigureError`].
    pub async fn reconfigure(&self, config: &PeerConfig) -> Result<(), ReconfigureError> {
        let reload =
            || self.0.server.as_ref().map_or(Ok(()), |server| server.reload(&config.origins, &config.hosts));
        self.0.engine.peers().reconfigure(&config.peers, &config.credentials, reload).await
    }

    /// Replaces the [quotas](crate::PeerOptions::quotas), and counts the documents that they limit. Nothing is
    /// removed from an account that is above its new quota, and open connections stay.
    ///
    /// # Errors
    /// [`PeerError::Stopped`]; [`PeerError::Store`] if the sizes of the documents cannot be read;
    /// [`PeerError::Unavailable`] if the database is away.
    pub async fn set_quotas(&self, quotas: Vec<Quota>) -> Result<(), PeerError> {
        self.0.accountant.set_quotas(quotas).await
    }

    /// Records in the metrics whether a reload of the configuration succeeded.
    #[doc(hidden)] // for the program
    pub fn record_reload(&self, ok: bool) {
        self.0.instruments.record_reload(ok);
    }
}
