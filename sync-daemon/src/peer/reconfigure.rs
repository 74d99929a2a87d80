//! Changing a running peer: the peers that it dials, and the settings that need no restart.

use std::io;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use thiserror::Error;
use tokio::sync::{Mutex, oneshot};

use super::Peer;
use crate::config::PeerConfig;
use crate::error::StartError;
use crate::net::dial::{Dialer, Target};
use crate::net::peers::{self, Member, Peers, Source, saved};
use crate::net::tls;
use crate::platform;
use crate::status::PeerStatus;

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

/// A request of `POST /v1/reload`, which the program answers with a report or an error message.
#[doc(hidden)] // for the program
pub type ReloadRequest = oneshot::Sender<Result<ReloadReport, String>>;

/// What a reload has found, in a sentence for each setting.
#[doc(hidden)] // for the program
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReloadReport {
    /// The changes that are in effect.
    pub applied: Vec<String>,
    /// The changes that take effect at the next start.
    pub needs_restart: Vec<String>,
}

/// The lock with which changes to a peer take turns, and the file that they keep up to date.
#[derive(Debug)]
pub(super) struct Changes(Mutex<SavedPeers>);

#[derive(Debug)]
struct SavedPeers {
    data_dir: Option<PathBuf>,
    /// The addresses in the file of added peers.
    addresses: Vec<String>,
}

impl Changes {
    /// Also returns the peers to dial at the start: the configured ones, and those that were added earlier.
    pub(super) fn load(config: &PeerConfig) -> Result<(Changes, Vec<Member>), StartError> {
        let configured = peers::configured(&config.peers)?;
        let added = config.data_dir.as_deref().map(saved::read).transpose()?.unwrap_or_default();
        let saved = SavedPeers { data_dir: config.data_dir.clone(), addresses: added_addresses(&added) };
        Ok((Changes(Mutex::new(saved)), peers::join(configured, added)))
    }
}

impl SavedPeers {
    /// Brings the file of added peers up to date.
    async fn save(&mut self, members: &[Member]) -> io::Result<()> {
        let addresses = added_addresses(members);
        let Some(dir) = self.data_dir.clone().filter(|_| addresses != self.addresses) else { return Ok(()) };
        let written = platform::offload(move || saved::write(&dir, &addresses).map(|()| addresses)).await;
        self.addresses = written.ok_or(io::ErrorKind::Interrupted)??;
        Ok(())
    }
}

fn added_addresses(members: &[Member]) -> Vec<String> {
    let added = members.iter().filter(|member| member.source == Source::Added);
    added.map(|member| member.address.clone()).collect()
}

impl Peer {
    pub(crate) fn dialed(&self) -> &Peers {
        &self.0.peers
    }

    pub(crate) fn dialer(&self) -> &Dialer {
        &self.0.dialer
    }

    /// The peers that this one dials, with the state of each connection. This does not wait for the lanes, so it
    /// leaves out the name, id and lag of each peer, which [`status`](Self::status) has.
    pub fn peers(&self) -> Vec<PeerStatus> {
        self.dialed().statuses().into_iter().map(|(status, _)| status).collect()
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
        let member = Member::parse(address, Source::Added)?;
        self.dialer().prepare(&member.target)?;
        let add = move |members: &mut Vec<Member>| {
            let is_new = members.iter().all(|other| other.target != member.target);
            if is_new && members.len() >= MAX_PEERS {
                return Err(ReconfigureError::TooManyPeers);
            }
            members.extend(is_new.then_some(member));
            Ok(is_new)
        };
        self.change_peers(add).await
    }

    /// Stops dialing a peer, and closes the link to it. Returns `false` if it was not dialed.
    ///
    /// A link that the other peer has dialed stays up. One of the [configured peers](PeerConfig::peers) is
    /// dialed again after the next start or [`reconfigure`](Self::reconfigure), if it is still configured then.
    ///
    /// # Errors
    /// See [`ReconfigureError`].
    pub async fn remove_peer(&self, address: &str) -> Result<bool, ReconfigureError> {
        // The address counts as it is listed, which is without its query.
        let url = Target::parse(address.trim())?.status().url;
        let remove = move |members: &mut Vec<Member>| {
            let before = members.len();
            members.retain(|member| member.target.status().url != url);
            Ok(members.len() < before)
        };
        self.change_peers(remove).await
    }

    /// Saves and applies a change in a task, so that it is complete even if the caller stops waiting.
    async fn change_peers(
        &self,
        change: impl FnOnce(&mut Vec<Member>) -> Result<bool, ReconfigureError> + Send + 'static,
    ) -> Result<bool, ReconfigureError> {
        let peer = self.clone();
        let task = tokio::spawn(async move {
            let mut saved = peer.0.changes.0.lock().await;
            if peer.is_stopped() {
                return Err(ReconfigureError::Stopped);
            }
            let mut members = peer.dialed().members();
            let has_changed = change(&mut members)?;
            saved.save(&members).await.map_err(ReconfigureError::Save)?;
            peer.dial_only(members).await;
            Ok(has_changed)
        });
        task.await.unwrap_or(Err(ReconfigureError::Stopped))
    }

    async fn dial_only(&self, members: Vec<Member>) {
        let count = members.len();
        self.dialed().replace(members);
        // This fails only for a lane that has stopped, and needs no count.
        let _ = self.with_each(move |driver| driver.set_configured_peers(count)).await;
    }

    /// Forgets the added peers that the configuration has taken over, so that deleting them there removes them.
    pub(super) async fn forget_configured_peers(&self) {
        let mut saved = self.0.changes.0.lock().await;
        if let Err(error) = saved.save(&self.dialed().members()).await {
            tracing::warn!(%error, "cannot save the list of added peers");
        }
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
        let turn = self.0.changes.0.lock().await;
        if self.is_stopped() {
            return Err(ReconfigureError::Stopped);
        }
        let added = self.dialed().members().into_iter().filter(|member| member.source == Source::Added);
        let members = peers::join(peers::configured(&config.peers)?, added);
        // Everything that can fail comes first. Of that, only the last step changes anything.
        let targets = Vec::from_iter(members.iter().map(|member| member.target.clone()));
        let dialer = Dialer::new(&config.credentials, &targets)?;
        if let Some(authority) = &config.credentials.authority {
            tls::client_config(Some(authority))?;
        }
        if let Some(server) = self.server() {
            server.reload_certificate()?;
            server.set_origins_and_hosts(&config.origins, &config.hosts);
        }
        let has_new_token = dialer.authorization() != self.dialer().authorization();
        self.dialer().replace(&dialer);
        if has_new_token {
            self.dialed().renew_links();
        }
        self.dial_only(members).await;
        drop(turn);
        self.forget_configured_peers().await;
        Ok(())
    }
}
