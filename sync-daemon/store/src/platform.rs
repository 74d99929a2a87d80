//! What a peer needs from its machine: sockets, directories, time and unique ids.
//!
//! With the `simulation` feature these belong to a simulated machine, and so does the disk
//! (`embedded/testing/sim_disk.rs`).

pub mod fs;
pub mod private;
pub mod runtime;
#[cfg(feature = "simulation")]
pub(crate) mod simulated_clock;

#[cfg(not(feature = "simulation"))]
pub use tokio::net::{TcpListener, TcpStream};
#[cfg(feature = "simulation")]
pub use turmoil::net::{TcpListener, TcpStream};

use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use crdt::ReplicaId;
#[cfg(not(feature = "simulation"))]
use tokio::sync::Semaphore;

/// How many connections may wait to be accepted; the system may limit this further. Beyond that, a connecting client gets no
/// answer and retries after one second, then two, then four. After a restart, thousands may arrive at once.
#[cfg(not(feature = "simulation"))]
const BACKLOG: u32 = 4096;

/// Runs long work in a separate thread. `None` if it panicked.
///
/// One more job runs at a time than there are processors, so that one long job never makes the others wait.
pub async fn offload<R: Send + 'static>(work: impl FnOnce() -> R + Send + 'static) -> Option<R> {
    offload_in(Queue::Long, work).await
}

/// Jobs wait only for those in the same queue.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Queue {
    /// Work that is usually short, but may turn out to be long.
    Uncertain,
    /// Work that is known to be long.
    Long,
}

/// Like [`offload`], in a given queue.
#[cfg_attr(feature = "simulation", allow(unused_variables))]
pub async fn offload_in<R: Send + 'static>(
    queue: Queue,
    work: impl FnOnce() -> R + Send + 'static,
) -> Option<R> {
    #[cfg(feature = "simulation")]
    return Some(work());
    #[cfg(not(feature = "simulation"))]
    {
        static TURNS: LazyLock<[Semaphore; 2]> = LazyLock::new(|| {
            [(); 2].map(|()| Semaphore::new(std::thread::available_parallelism().map_or(1, usize::from) + 1))
        });
        let _one = TURNS[queue as usize].acquire().await.ok()?;
        runtime::current().spawn_blocking(work).await.ok()
    }
}

/// Listens on an address.
pub async fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    #[cfg(feature = "simulation")]
    return TcpListener::bind(address).await;
    #[cfg(not(feature = "simulation"))]
    {
        use tokio::net::TcpSocket;
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        // Lets a restarted daemon use its port at once. On Windows this would share the port.
        #[cfg(not(windows))]
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(BACKLOG)
    }
}

/// A free address on this machine, for tests and tools that restart daemons and need their port to stay free. A port that the
/// system picks, with port 0, may meanwhile be taken by an outgoing connection.
///
/// # Errors
/// If no port is free; returns the error for the last one.
pub fn free_address() -> std::io::Result<SocketAddr> {
    /// Below the ports that systems use for outgoing connections: from 32768 on Linux, from 49152 on others.
    const PORTS: Range<u16> = 10_000..32_000;
    static NEXT: LazyLock<AtomicUsize> = LazyLock::new(|| AtomicUsize::new(fastrand::usize(..PORTS.len())));
    let mut last = std::io::ErrorKind::AddrInUse.into();
    for _ in PORTS {
        let port = PORTS.start + (NEXT.fetch_add(1, Ordering::Relaxed) % PORTS.len()) as u16;
        match std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port)) {
            Ok(free) => return free.local_addr(),
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// An id that no other peer has, and that this peer has never had before.
pub fn new_identity() -> ReplicaId {
    #[cfg(feature = "simulation")]
    return ReplicaId::from_u128(fastrand::u128(..));
    #[cfg(not(feature = "simulation"))]
    ReplicaId::from(uuid::Uuid::now_v7())
}

/// A random number that is unique across machines, even if they were started in the same way.
pub fn new_number() -> u64 {
    // The second half of a UUID comes from the system's randomness.
    u128::from_be_bytes(*new_identity().as_bytes()) as u64
}

/// An id for a daemon. Its first half is the number of the daemon's store, which a restart does not change. So others can tell
/// how many disks have an edit, without any support for disks in the protocol.
pub fn new_daemon(store: u64) -> ReplicaId {
    ReplicaId::from_u128(u128::from(store) << 64 | u128::from(new_number()))
}

/// The site id of a peer with this store: see `Peer::site`.
pub fn site(store: u64) -> ReplicaId {
    ReplicaId::from_u128(u128::from(store) << 64)
}

/// The number of a daemon's store.
pub fn store_of(daemon: ReplicaId) -> u64 {
    (u128::from_be_bytes(*daemon.as_bytes()) >> 64) as u64
}

/// Milliseconds since 1970, by this machine's clock.
pub fn wall_clock_ms() -> u64 {
    #[cfg(feature = "simulation")]
    return simulated_clock::clock();
    #[cfg(not(feature = "simulation"))]
    {
        let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        since.map_or(0, |since| since.as_millis() as u64)
    }
}
