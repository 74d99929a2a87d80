//! Which daemon decides strong operations: leases, conditional writes and linearizable reads.

use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crdt::sync::Role;

use super::remote::Remote;
use crate::error::StartError;
use crate::http_client::daemon::DaemonClient;
use crate::net::dial::{Dialer, Target};
use crate::options::PeerOptions;
use crate::peer::Peer;

const IN_MESH: &str = "leases, conditional writes and linearizable reads need one daemon that decides them, but this \
     daemon replicates with others that have their own stores; run one of them with `--decider self`, and the others \
     with `--decider URL`";
const WITHOUT_DAEMON: &str = "this app has no daemon that could decide";

/// The daemon that decides strong operations in a mesh, for [`PeerOptions::decider`].
///
/// ```
/// use sync_daemon::lease::Decider;
/// assert_eq!("self".parse::<Decider>()?, Decider::ThisDaemon);
/// assert_eq!("https://hub.example".parse::<Decider>()?, Decider::Url("https://hub.example".into()));
/// # Ok::<(), sync_daemon::StartError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Decider {
    /// This daemon decides. No other daemon of the mesh may have this setting.
    ThisDaemon,
    /// The daemon or the fleet at this address decides.
    Url(String),
}

impl FromStr for Decider {
    type Err = StartError;

    fn from_str(text: &str) -> Result<Self, StartError> {
        let text = text.trim();
        if text.eq_ignore_ascii_case("self") {
            return Ok(Decider::ThisDaemon);
        }
        parse_url(text).map(|_| Decider::Url(text.to_owned()))
    }
}

fn parse_url(url: &str) -> Result<Target, StartError> {
    let invalid = |reason: &str| StartError::Decider { reason: reason.to_owned() };
    // A token in the query would be lent to every client whose request is forwarded.
    if url.contains('?') {
        return Err(invalid(
            "the decider's URL must not have a query; each caller sends its own access token",
        ));
    }
    Target::parse(url).map_err(|_| invalid("the decider must be `self` or a URL such as https://hub.example"))
}

/// Where a peer's strong operations are decided.
pub(crate) enum Authority {
    Local,
    Remote(Remote),
    /// Nowhere, for this reason.
    Nobody(&'static str),
}

/// What a peer needs to find and reach its decider.
#[derive(Debug)]
pub(crate) struct DeciderState {
    /// The address in [`Decider::Url`].
    target: Option<Target>,
    has_met_daemon: Arc<AtomicBool>,
    client: DaemonClient,
}

impl DeciderState {
    pub(crate) fn new(options: &PeerOptions, dialer: &Dialer) -> Result<Self, StartError> {
        let target = match &options.decider {
            Some(Decider::Url(_)) if options.has_shared_store() => {
                let reason =
                    "a daemon with --store cannot have another decider, because its database decides";
                return Err(StartError::Decider { reason: reason.to_owned() });
            }
            Some(Decider::Url(url)) => Some(parse_url(url)?),
            Some(Decider::ThisDaemon) | None => None,
        };
        target.iter().try_for_each(|target| dialer.prepare(target))?;
        Ok(DeciderState { target, has_met_daemon: Arc::default(), client: DaemonClient::new(dialer.clone()) })
    }

    /// The flag that the lanes set when another daemon links to this one.
    pub(crate) fn daemon_flag(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.has_met_daemon)
    }
}

impl Peer {
    /// Whether this peer's own store decides leases, conditional writes and linearizable reads.
    ///
    /// That holds for a member of a fleet, for a daemon with [`Decider::ThisDaemon`], and for a daemon without a decider
    /// that has no peers and to which no daemon has linked since it started.
    pub fn decides(&self) -> bool {
        matches!(self.authority(), Authority::Local)
    }

    pub(crate) fn authority(&self) -> Authority {
        let state = self.decider_state();
        let remote = |target| Authority::Remote(Remote::new(state.client.clone(), target));
        if let Some(target) = &state.target {
            return remote(target.clone());
        }
        if self.config().role != Role::Daemon {
            return self.own_daemon().map_or(Authority::Nobody(WITHOUT_DAEMON), remote);
        }
        let is_alone = || !state.has_met_daemon.load(Ordering::SeqCst) && self.dialed().targets().is_empty();
        if self.shared_store().is_some() || self.options().decider == Some(Decider::ThisDaemon) || is_alone()
        {
            Authority::Local
        } else {
            Authority::Nobody(IN_MESH)
        }
    }

    /// The first daemon that this app is connected to, or else the first one that it dials.
    fn own_daemon(&self) -> Option<Target> {
        let daemons = self.dialed().targets().into_iter().zip(self.dialed().statuses());
        daemons.min_by_key(|(_, (status, _))| !status.connected).map(|(target, _)| target)
    }
}
