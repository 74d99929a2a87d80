//! Connects to a name that has several addresses, of which some may be dead or silent (RFC 8305).

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

/// How long an attempt runs alone before the next address is tried as well.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// The addresses of a host, with IPv6 and IPv4 taking turns.
pub async fn resolve(name: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    #[cfg(feature = "simulation")]
    let found = [SocketAddr::new(turmoil::lookup(name), port)];
    #[cfg(not(feature = "simulation"))]
    let found = tokio::net::lookup_host((name, port)).await?;
    let (mut ipv4, mut ipv6) = (0.., 0..);
    let mut turn = |address: &SocketAddr| if address.is_ipv4() { ipv4.next() } else { ipv6.next() };
    let mut addresses: Vec<(Option<usize>, _)> = found.into_iter().map(|it| (turn(&it), it)).collect();
    addresses.sort_by_key(|(turn, _)| *turn);
    Ok(addresses.into_iter().map(|(_, address)| address).collect())
}

/// Returns the first attempt that succeeds. Each one starts when the one before has failed or is slow.
pub async fn race<A, T, F: Future<Output = io::Result<T>>>(
    addresses: Vec<A>,
    attempt: impl Fn(A) -> F,
) -> io::Result<T> {
    let (mut waiting, mut running) = (addresses.into_iter(), FuturesUnordered::new());
    let mut failure = io::Error::new(io::ErrorKind::NotFound, "the host name has no address");
    loop {
        running.extend(waiting.next().map(&attempt));
        match tokio::time::timeout(ATTEMPT_DELAY, running.next()).await {
            Ok(Some(Ok(connection))) => return Ok(connection),
            Ok(Some(Err(error))) if weight(&error) >= weight(&failure) => failure = error,
            Ok(None) => return Err(failure),
            Ok(Some(Err(_))) | Err(_) => {}
        }
    }
}

/// A rejected certificate says more than an address that is down, and that says more than an address that leads nowhere.
fn weight(error: &io::Error) -> u8 {
    match error.kind() {
        io::ErrorKind::InvalidData => 2,
        io::ErrorKind::NotFound => 0,
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn dead_and_silent_addresses_are_passed_over() {
        let attempt = |address: SocketAddr| async move {
            match address.port() {
                0 => std::future::pending().await,
                1 => Err(io::ErrorKind::ConnectionRefused.into()),
                2 => Err(io::ErrorKind::InvalidData.into()),
                port => Ok(port),
            }
        };
        let race =
            |ports: &[u16]| race(ports.iter().map(|port| ([192, 0, 2, 1], *port).into()).collect(), attempt);
        assert_eq!(race(&[0, 1, 0, 2, 7, 8]).await.unwrap(), 7);
        assert_eq!(race(&[1, 2, 1]).await.unwrap_err().kind(), io::ErrorKind::InvalidData);
        assert_eq!(race(&[]).await.unwrap_err().kind(), io::ErrorKind::NotFound);
    }
}
