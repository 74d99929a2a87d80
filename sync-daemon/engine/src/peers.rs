//! [`Peers`]: the set of daemons that a peer dials, which can change while it runs.

mod connection;
mod dialed;
mod handshake;
mod holders;
pub(crate) mod mesh;
mod names;
mod rotation;
mod saved;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::{fmt, io};

use serde::Serialize;
use sync_daemon_store::error::StartError;
use sync_daemon_store::supervisor::Supervisor;
use thiserror::Error;
use tokio::sync::Mutex;

use crate::access::AccessToken;
use crate::access::identity::{Holder, Identity};
use crate::dial::{Credentials, Dialer};
use crate::lane::Lanes;
use crate::net::address::Target;
use crate::net::tls::{self, Authorities};
use crate::status::{DeviceStatus, PeerStatus};
pub(crate) use connection::Connector;
use connection::Order;
use dialed::Dialed;
pub(crate) use handshake::Handshake;
pub(crate) use holders::Holders;
pub use mesh::Search;
pub(crate) use rotation::Rotation;
use saved::SavedPeers;

/// How many peers a peer may dial before it refuses to add more.
const MAX_PEERS: usize = 1000;

/// A change to a running peer has failed. The peer continues as it was.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ReconfigureError {
    /// An address or a certificate is not valid.
    #[error(transparent)]
    Invalid(#[from] StartError),
    /// The list of added peers cannot be written to the data directory.
    #[error("cannot save the list of peers: {0}")]
    Save(io::Error),
    /// The peer already dials 1,000 others.
    #[error("this daemon already dials {MAX_PEERS} peers")]
    TooManyPeers,
    /// The peer has been shut down.
    #[error("the peer has been shut down")]
    Stopped,
}

/// Why a peer is dialed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Source {
    /// The configuration names it.
    Configured,
    /// It was added at run time.
    Added,
}

/// A peer to dial.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Member {
    /// The address as it was given. Its query may contain an access token.
    pub(crate) address: String,
    pub(crate) target: Target,
    pub(crate) source: Source,
}

impl Member {
    pub(crate) fn parse(address: &str, source: Source) -> Result<Member, StartError> {
        // A fragment means nothing, and only there could a line break hide that would damage the saved list.
        let address = address.split_once('#').map_or(address, |(address, _)| address).trim();
        Ok(Member { address: address.to_owned(), target: Target::parse(address)?, source })
    }
}

/// Makes the stopped daemon in a data directory forget the other daemons: its members, and the peers that were added at
/// run time. Returns whether it knew any.
///
/// # Errors
/// If a file cannot be changed.
pub fn forget(data_dir: &Path) -> io::Result<bool> {
    let had_added = saved::forget(data_dir)?;
    Ok(crate::members::forget(data_dir)? || had_added)
}

/// Parses the peers that a configuration names.
fn configured(addresses: &[String]) -> Result<Vec<Member>, StartError> {
    addresses.iter().map(|address| Member::parse(address, Source::Configured)).collect()
}

/// Joins two lists of peers. Of those with the same target, the first one stays.
fn join(first: Vec<Member>, second: impl IntoIterator<Item = Member>) -> Vec<Member> {
    let mut joined: Vec<Member> = Vec::new();
    for member in first.into_iter().chain(second) {
        if joined.iter().all(|other| other.target != member.target) {
            joined.push(member);
        }
    }
    joined
}

/// The peers to dial at the start: the configured ones, and those that were added earlier.
#[derive(Debug)]
pub(crate) struct Initial {
    pub(crate) dialer: Dialer,
    pub(crate) members: Vec<Member>,
    saved: SavedPeers,
}

impl Initial {
    pub(crate) fn load(
        addresses: &[String],
        credentials: &Credentials,
        authorities: &Authorities,
        data_dir: Option<&Path>,
    ) -> Result<Self, StartError> {
        let configured = configured(addresses)?;
        let (saved, added) = SavedPeers::load(data_dir)?;
        let members = join(configured, added);
        let dialer = Dialer::new(credentials, &[])?.trusting(authorities.clone());
        for member in &members {
            dialer.prepare(&member.target)?;
        }
        Ok(Initial { dialer, members, saved })
    }
}

fn dialer_for(members: &[Member], credentials: &Credentials) -> Result<Dialer, StartError> {
    Dialer::new(credentials, &Vec::from_iter(members.iter().map(|member| member.target.clone())))
}

/// The peers that are found and recognized by their keys, instead of by a URL and a token.
pub trait Paired: Send + Sync {
    /// The state of each paired device.
    fn statuses(&self) -> Vec<DeviceStatus>;

    /// Whether any of them may change documents here.
    fn has_writers(&self) -> bool;
}

/// The daemons that a peer dials, and those that it is paired with.
#[derive(Clone)]
pub struct Peers(Arc<Inner>);

/// An address may hold an access token.
impl fmt::Debug for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Peers").finish_non_exhaustive()
    }
}

struct Inner {
    dialer: Dialer,
    dialed: Dialed,
    /// Changes take turns with this lock.
    saved: Mutex<SavedPeers>,
    /// Locked while the app suspends or resumes, so that the later of the two counts.
    resumptions: parking_lot::Mutex<u64>,
    lanes: Lanes,
    /// The lanes set this when a daemon other than a paired device links to this peer.
    has_met_daemon: Arc<AtomicBool>,
    paired: OnceLock<Weak<dyn Paired>>,
    mesh: OnceLock<Weak<mesh::Driver>>,
}

impl Peers {
    /// Starts to dial.
    pub(crate) fn start(
        initial: Initial,
        connector: Connector,
        supervisor: Supervisor,
        lanes: Lanes,
        has_met_daemon: Arc<AtomicBool>,
    ) -> Self {
        let Initial { dialer, members, saved } = initial;
        if let Some(holders) = &connector.handshake.holders {
            holders.listen(lanes.neighbours());
        }
        let dialed = Dialed::start(members, connector, supervisor);
        Peers(Arc::new(Inner {
            dialer,
            dialed,
            saved: Mutex::new(saved),
            resumptions: parking_lot::Mutex::new(0),
            lanes,
            has_met_daemon,
            paired: OnceLock::new(),
            mesh: OnceLock::new(),
        }))
    }

    /// What opens the connections to daemons. Services use it for their own requests too.
    pub fn dialer(&self) -> &Dialer {
        &self.0.dialer
    }

    /// The peers that are dialed, without this daemon itself.
    pub fn targets(&self) -> Vec<Target> {
        self.0.dialed.targets(|status| !status.is_own())
    }

    /// The peers to which there is a link now.
    pub fn connected(&self) -> Vec<Target> {
        self.0.dialed.targets(|status| status.connected)
    }

    /// The state of each connection, without the figures that only the lanes know.
    pub fn statuses(&self) -> Vec<PeerStatus> {
        let all = self.statuses_with_sources().into_iter().map(|(status, _)| status);
        all.filter(|status| !status.is_own()).collect()
    }

    /// These include the daemon's own addresses.
    pub fn statuses_with_sources(&self) -> Vec<(PeerStatus, Source)> {
        self.0.dialed.statuses()
    }

    /// Keeps a link to each address of a name, and tells the lanes how many peers that makes. It never returns.
    pub(crate) async fn follow_names(self) {
        loop {
            let has_names = names::resolve(&self.0.dialed).await;
            let turn = self.0.saved.lock().await;
            self.update_count().await;
            drop(turn);
            if has_names {
                tokio::select! {
                    biased;
                    () = self.0.dialed.changed() => {}
                    () = names::until_due(&self.0.dialed, self.0.lanes.neighbours()) => {}
                }
            } else {
                self.0.dialed.changed().await;
            }
        }
    }

    /// Uses another token from now on, and connects with it at once. Each old link stays until its successor is open, unless
    /// there is no token any more.
    pub fn use_token(&self, token: Option<AccessToken>) {
        if self.dialer().token() == token {
            return;
        }
        let order = if token.is_some() { Order::Connect } else { Order::SignOut };
        self.dialer().set_token(token);
        self.0.dialed.connector().events.clear_turned_away();
        self.0.dialed.order_all(order);
        self.announce_holder();
    }

    /// Tells the daemons that have dialed this one whose token it has now.
    pub fn announce_holder(&self) {
        // An app may set its token on a thread without a runtime, and nobody dials it.
        if let Some((identity, runtime)) = self.identity().zip(tokio::runtime::Handle::try_current().ok()) {
            runtime.spawn(holders::announce(identity, self.0.lanes.neighbours().clone()));
        }
    }

    /// How often the app has [resumed](Self::resume).
    pub(crate) fn resumptions(&self) -> u64 {
        *self.0.resumptions.lock()
    }

    /// Closes the links to the dialed peers and stops dialing, unless the app has resumed since it was asked for that count.
    /// Returns whether it has closed them.
    pub(crate) fn rest_unless_resumed(&self, resumptions: u64) -> bool {
        let latest = self.0.resumptions.lock();
        if *latest == resumptions {
            self.0.dialed.order_all(Order::Rest);
        }
        *latest == resumptions
    }

    /// Gives up the links to the dialed peers, which may have died with a network, and dials at once.
    pub fn resume(&self) {
        let mut resumptions = self.0.resumptions.lock();
        *resumptions += 1;
        self.0.dialed.order_all(Order::Reconnect);
    }

    /// Dials each peer without a link at once, however long its pause has grown.
    pub(crate) fn redial_unconnected(&self) {
        self.0.dialed.redial_unconnected();
    }

    /// Whether no other daemon can change documents here: this peer has no address to dial and no device that may write, and
    /// no other daemon has linked to it since it started. A name that leads only to this daemon counts as an address, because
    /// other daemons may be starting behind it.
    pub fn is_alone(&self) -> bool {
        if self.paired().is_some_and(|paired| paired.has_writers()) {
            return false;
        }
        !self.0.has_met_daemon.load(Ordering::SeqCst) && self.0.dialed.members().is_empty()
    }

    /// The mesh that this daemon is a member of.
    pub(crate) fn mesh(&self) -> Option<Arc<mesh::Driver>> {
        self.0.mesh.get()?.upgrade()
    }

    /// What this daemon shows to the daemons that dial it.
    pub fn identity(&self) -> Option<Identity> {
        let handshake = &self.0.dialed.connector().handshake;
        Some(Identity {
            token: self.dialer().token()?,
            address: handshake.address.clone(),
            is_closed_member: handshake.requires_tokens && self.mesh().is_some(),
            verifier: handshake.verifier.clone()?,
        })
    }

    /// Whose tokens the configured peer with this URL has shown.
    pub fn holders_at(&self, url: &str) -> Vec<Holder> {
        self.0.dialed.connector().handshake.holders.as_ref().map(|it| it.at(url)).unwrap_or_default()
    }

    /// Asks the daemon at a configured address whose token it has, for [`is_revoked_at`](Self::is_revoked_at). Fails if the
    /// store's record of that address cannot be read.
    pub async fn identify(&self, target: &Target) -> Result<(), String> {
        self.0.dialed.connector().handshake.identify(target).await
    }

    /// Whether the daemon at a configured address is revoked. A `--peer` may spell the same address differently.
    pub fn is_revoked_at(&self, target: &Target) -> bool {
        let Some(holders) = &self.0.dialed.connector().handshake.holders else { return false };
        let (base, dialed) = (target.http_base(), self.targets());
        let mut same = dialed.iter().filter(|it| it.http_base() == base).chain([target]);
        same.any(|it| holders.granted(&it.status().url).is_withdrawn())
    }

    /// Begins to look for members that carry other documents than this daemon; `None` without a mesh.
    pub async fn search(&self) -> Option<Search> {
        Some(Search::begin(self.mesh()?).await)
    }

    /// Makes the paired devices known. Only the first call has an effect.
    pub fn set_paired(&self, paired: Weak<dyn Paired>) {
        let _ = self.0.paired.set(paired);
    }

    fn paired(&self) -> Option<Arc<dyn Paired>> {
        self.0.paired.get()?.upgrade()
    }

    /// The state of each paired device, without the figures that only the lanes know.
    pub(crate) fn device_statuses(&self) -> Vec<DeviceStatus> {
        self.paired().map(|paired| paired.statuses()).unwrap_or_default()
    }

    /// Starts to dial another peer. Returns `false` if it is dialed already.
    pub async fn add(&self, address: &str) -> Result<bool, ReconfigureError> {
        let member = Member::parse(address, Source::Added)?;
        self.dialer().prepare(&member.target)?;
        let holders = self.0.dialed.connector().handshake.holders.clone();
        let add = move |members: &mut Vec<Member>| {
            let is_new = members.iter().all(|other| other.target != member.target);
            if is_new && members.len() >= MAX_PEERS {
                return Err(ReconfigureError::TooManyPeers);
            }
            if let Some(holders) = holders.filter(|_| is_new) {
                // The operator vouches for whoever is at the address now.
                holders.forget(&member.target.status().url);
            }
            members.extend(is_new.then_some(member));
            Ok(is_new)
        };
        self.change(add).await
    }

    /// Stops dialing a peer, and closes the link to it. Returns `false` if it was not dialed.
    pub async fn remove(&self, address: &str) -> Result<bool, ReconfigureError> {
        // The address counts as it is listed, which is without its query.
        let url = Target::parse(address.trim())?.status().url;
        let remove = move |members: &mut Vec<Member>| {
            let before = members.len();
            members.retain(|member| member.target.status().url != url);
            Ok(members.len() < before)
        };
        self.change(remove).await
    }

    /// Saves and applies a change in a task, so that it is complete even if the caller stops waiting.
    async fn change(
        &self,
        change: impl FnOnce(&mut Vec<Member>) -> Result<bool, ReconfigureError> + Send + 'static,
    ) -> Result<bool, ReconfigureError> {
        let peers = self.clone();
        let task = tokio::spawn(async move {
            let mut saved = peers.0.saved.lock().await;
            if peers.0.lanes.is_stopped() {
                return Err(ReconfigureError::Stopped);
            }
            let mut members = peers.0.dialed.members();
            let has_changed = change(&mut members)?;
            saved.save(&members).await.map_err(ReconfigureError::Save)?;
            peers.dial_only(members).await;
            Ok(has_changed)
        });
        task.await.unwrap_or(Err(ReconfigureError::Stopped))
    }

    async fn dial_only(&self, members: Vec<Member>) {
        self.0.dialed.replace(members);
        self.update_count().await;
    }

    async fn update_count(&self) {
        let count = self.targets().len();
        // This fails only for a lane that has stopped, and needs no count.
        let _ = self.0.lanes.with_each(move |driver| driver.set_configured_peers(count)).await;
    }

    /// Forgets the added peers that the configuration has taken over, so that deleting them there removes them.
    pub(crate) async fn forget_configured(&self) {
        let mut saved = self.0.saved.lock().await;
        if let Err(error) = saved.save(&self.0.dialed.members()).await {
            tracing::warn!(%error, "cannot save the list of added peers");
        }
    }

    /// Replaces the configured peers and the credentials. `prepare` runs once these are known to be valid, and
    /// nothing changes if it fails.
    pub async fn reconfigure(
        &self,
        addresses: &[String],
        credentials: &Credentials,
        prepare: impl FnOnce() -> Result<(), StartError>,
    ) -> Result<(), ReconfigureError> {
        let turn = self.0.saved.lock().await;
        if self.0.lanes.is_stopped() {
            return Err(ReconfigureError::Stopped);
        }
        let added = self.0.dialed.members().into_iter().filter(|member| member.source == Source::Added);
        let members = join(configured(addresses)?, added);
        let dialer = dialer_for(&members, credentials)?;
        if let Some(authority) = &credentials.authority {
            tls::client_config(Some(authority))?;
        }
        prepare()?;
        let has_new_token = dialer.authorization() != self.dialer().authorization();
        self.dialer().replace(&dialer);
        if has_new_token {
            self.0.dialed.order_all(Order::Connect);
            self.announce_holder();
            if let Some(mesh) = self.mesh() {
                mesh.renew_links();
            }
        }
        self.dial_only(members).await;
        drop(turn);
        if let Some(mesh) = self.mesh() {
            mesh.renew_offer();
        }
        self.forget_configured().await;
        Ok(())
    }
}
