//! Which daemon decides strong operations: leases, conditional writes and linearizable reads.

use std::str::FromStr;

use crdt::sync::Role;
use sync_daemon_engine::dial::Dialer;
use sync_daemon_engine::net::address::Target;
use sync_daemon_engine::peers::Peers;
use sync_daemon_store::error::StartError;

use super::remote::Remote;
use crate::http_client::daemon::DaemonClient;

const IN_MESH: &str = "leases, conditional writes and linearizable reads need one daemon that decides them, but this \
     daemon replicates with others that have their own stores; run one of them with `--decider self`, and the others \
     with `--decider URL`";
const WITHOUT_DAEMON: &str = "this app has no daemon that could decide";

/// The daemon that decides strong operations in a mesh, for `PeerOptions::decider`.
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
#[allow(clippy::large_enum_variant, reason = "it is never stored")]
pub enum Authority {
    /// In this daemon, or in its database.
    Local,
    /// In another daemon, to which they are forwarded.
    Remote(Remote),
    /// Nowhere, for this reason.
    Nobody(&'static str),
}

/// The decider that a daemon's settings name, checked before the daemon starts.
#[derive(Debug)]
pub enum Choice {
    /// This daemon, or its database.
    Local,
    /// The daemon at this address.
    Remote(Target),
    /// The daemon decides only while it is alone.
    None,
}

impl Choice {
    /// Fails if the decider's URL is unusable, or if a daemon with a shared store names one.
    pub fn new(
        decider: Option<&Decider>,
        has_shared_store: bool,
        dialer: &Dialer,
    ) -> Result<Self, StartError> {
        match decider {
            Some(Decider::Url(_)) if has_shared_store => {
                let reason =
                    "a daemon with --store cannot have another decider, because its database decides";
                Err(StartError::Decider { reason: reason.to_owned() })
            }
            Some(Decider::Url(url)) => {
                let target = parse_url(url)?;
                dialer.prepare(&target).map(|()| Choice::Remote(target))
            }
            None if !has_shared_store => Ok(Choice::None),
            _ => Ok(Choice::Local),
        }
    }

    /// Who decides at the moment, for a peer of this role that dials `peers`.
    pub(super) fn authority(&self, role: Role, peers: &Peers, client: &DaemonClient) -> Authority {
        let remote = |target| Authority::Remote(Remote::new(client.clone(), target));
        match self {
            Choice::Remote(target) => remote(target.clone()),
            _ if role != Role::Daemon => {
                // An app prefers a daemon to which it is connected.
                let daemon = peers.connected().into_iter().chain(peers.targets()).next();
                daemon.map_or(Authority::Nobody(WITHOUT_DAEMON), remote)
            }
            Choice::Local => Authority::Local,
            Choice::None if peers.is_alone() => Authority::Local,
            Choice::None => Authority::Nobody(IN_MESH),
        }
    }
}
