//! Follows the addresses of the peers' names, so that a daemon links to each of the daemons behind one name.

use std::net::IpAddr;
use std::time::Duration;

use crdt::internal::sorted::SortedSet;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::MAX_PEERS;
use super::dialed::Dialed;
use crate::dial::{Proxy, happy_eyeballs};
use crate::neighbours::{Neighbour, Neighbours};
use crate::net::pulse::LATE_SIGN_WITHIN;

/// The pause between two lookups of a name.
const RESOLVE_EVERY: Duration = Duration::from_secs(5);
/// The same while all peers are linked and remote. Lookups would otherwise cost more than the idle links.
const RESOLVE_REMOTE_EVERY: Duration = Duration::from_secs(900);

/// Waits until it is time for the next lookup.
pub(super) async fn until_due(dialed: &Dialed, neighbours: &Neighbours) {
    let began = Instant::now();
    while began.elapsed() < RESOLVE_REMOTE_EVERY {
        sleep(RESOLVE_EVERY).await;
        let lacks_link = !dialed.targets(|status| !status.connected).is_empty();
        if lacks_link || neighbours.all().iter().any(needs_quick_lookups) {
            return;
        }
    }
}

fn needs_quick_lookups(neighbour: &Neighbour) -> bool {
    let Some(url) = neighbour.url() else { return false };
    // A name with several addresses stands for a cluster whose members change, however slow their links look.
    let is_one_of_several = url.contains('#');
    neighbour.wire().keepalive().is_none() && (is_one_of_several || !neighbour.wire().is_slow())
}

/// Looks up each name once, and returns whether there is any. A name whose lookup fails keeps its addresses.
pub(super) async fn resolve(dialed: &Dialed) -> bool {
    let targets = dialed.members().into_iter().map(|member| member.target);
    // A proxy resolves names itself.
    let direct = targets.filter(|target| Proxy::of(target.name(), target.port(), target.is_tls()).is_none());
    let mut names = SortedSet::from_iter(direct.map(|target| target.name().to_owned()));
    names.retain(|name| name.parse::<IpAddr>().is_err() && !name.contains(':'));
    let lookups = names.iter().map(|name| async move {
        if let Ok(Ok(found)) = timeout(LATE_SIGN_WITHIN, happy_eyeballs::resolve(name, 0)).await {
            dialed.set_addresses(name, of_one_family(found.iter().map(|address| address.ip())));
        }
    });
    !join_all(lookups).await.is_empty()
}

/// A machine often has an address of each family, so only one family is counted.
fn of_one_family(addresses: impl Iterator<Item = IpAddr>) -> Vec<IpAddr> {
    let (ipv4, ipv6): (SortedSet<_>, SortedSet<_>) = addresses.partition(IpAddr::is_ipv4);
    if ipv4.is_empty() { ipv6 } else { ipv4 }.into_iter().take(MAX_PEERS).collect()
}
