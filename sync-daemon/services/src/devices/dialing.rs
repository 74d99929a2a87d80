//! The dialing side: joining with a ticket, and keeping a link to a paired device.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use sync_daemon_engine::dial::{Proxy, happy_eyeballs};
use sync_daemon_engine::status::DeviceStatus;
use sync_daemon_store::backoff::{Backoff, jitter};
use sync_daemon_store::platform::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsStream;

use super::device::{Connection, Device};
use super::hello::{self, Hello, Reply, printable};
use super::key::{DeviceId, DeviceKey};
use super::saved::Record;
use super::{Devices, PairError, Ticket, addresses, revocations};

const FIRST_PAUSE: Duration = Duration::from_millis(200);
/// The time for one address, and for the greetings.
const STEP_WITHIN: Duration = Duration::from_secs(5);
/// A link that lasted this long counts as stable, so that the next pause is short again.
const STABLE_AFTER: Duration = Duration::from_secs(10);

/// A connection on which the device has welcomed this one.
struct Welcomed {
    stream: TlsStream<TcpStream>,
    address: String,
    hello: Hello,
}

pub(super) async fn join(devices: Devices, ticket: Ticket) -> Result<DeviceStatus, PairError> {
    if devices.0.registry.id() == Some(ticket.device()) {
        return Err(PairError::Invalid(
            "this daemon has made the ticket itself, or has a copy of that daemon's data directory; \
             join on the other machine, or run `sync-daemon new-identity` on the copy",
        ));
    }
    devices.check_carried(&ticket.grant())?;
    let (addresses, secret) = (addresses::merge(ticket.addresses().to_vec()), Some(ticket.secret()));
    let welcomed =
        greet(&devices, ticket.device(), addresses.clone(), |hello| Hello { secret, ..hello }).await?;
    // To deliver the documents that this side may only read, the other must be allowed to write them here.
    let grant = ticket.grant();
    let device = devices
        .add(Record {
            id: ticket.device(),
            name: printable(&welcomed.hello.name),
            read: Vec::new(),
            mirrored: grant.read.iter().filter(|it| !grant.write.contains(it)).cloned().collect(),
            write: [grant.write, grant.read].concat(),
            addresses: addresses::merge([welcomed.address.clone()].into_iter().chain(addresses)),
        })
        .await?;
    // The two are paired now. If this link fails, the next attempt follows.
    if let Err(reason) = link(&devices, &device, welcomed).await {
        device.fail(reason);
    }
    Ok(device.status())
}

/// Dials a device whenever there is no link to it, until it is unpaired. Both sides do so, because a firewall may block
/// one direction.
pub(super) async fn keep_linked(devices: Devices, device: Arc<Device>) {
    let mut backoff = Backoff::new(FIRST_PAUSE, devices.0.host.longest_pause);
    loop {
        // Announcements cannot make the attempts follow each other faster than this.
        sleep(jitter(FIRST_PAUSE, 0.5..1.5)).await;
        let addresses = device.addresses_to_dial();
        if device.has_ended() {
            return;
        } else if !addresses.is_empty()
            && let Err(reason) = dial(&devices, &device, addresses).await
            && device.fail(reason.clone())
        {
            tracing::warn!(
                device = device.status().name,
                reason,
                "cannot connect to a device; will keep trying"
            );
        }
        let since = Instant::now();
        let next = async {
            if device.is_linked() {
                device.until_unlinked().await;
                if since.elapsed() > STABLE_AFTER {
                    return backoff.reset();
                }
            }
            sleep(jitter(backoff.advance(), 0.5..1.5)).await;
        };
        tokio::select! {
            biased;
            () = device.news() => backoff.reset(),
            () = next => {}
        }
    }
}

async fn dial(devices: &Devices, device: &Arc<Device>, addresses: Vec<String>) -> Result<(), String> {
    let welcomed =
        greet(devices, device.id(), addresses, |hello| hello).await.map_err(|error| match error {
            PairError::Unreachable(reason) => reason,
            error => error.to_string(),
        })?;
    link(devices, device, welcomed).await
}

/// Starts a link, which then runs in a task of its own.
async fn link(devices: &Devices, device: &Arc<Device>, welcomed: Welcomed) -> Result<(), String> {
    let (Welcomed { stream, address, hello }, host) = (welcomed, &devices.0.host);
    devices.update(device, &hello, address.clone()).await;
    let connection = connection(&stream, devices.0.registry.id() < Some(device.id()));
    let connection = connection.map_err(|error| error.to_string())?;
    let link = host.streams.connect(stream, device.granted(&host.authenticator)?).await;
    let link = link.map_err(|error| error.to_string())?;
    let (owner, id, name) = (devices.clone(), device.id(), device.status().name);
    let running = async move {
        let open = || async {
            let welcomed =
                greet(&owner, id, vec![address.clone()], |hello| Hello { polls: true, ..hello }).await;
            welcomed.map(|welcomed| welcomed.stream).map_err(|error| error.to_string())
        };
        let is_trusted = owner.0.registry.get(id).is_some_and(|device| device.record().may_write_all());
        tokio::select! {
            biased;
            reason = link.run() => reason,
            () = revocations::follow(&owner.0.host.authenticator, name, open), if is_trusted => String::new(),
        }
    };
    if let Some(held) = Arc::clone(device).hold(connection, running) {
        host.tasks.spawn(held);
    }
    Ok(())
}

pub(super) fn connection(stream: &TlsStream<TcpStream>, is_preferred: bool) -> io::Result<Connection> {
    let socket = stream.get_ref().0;
    let [local, remote] = [socket.local_addr()?, socket.peer_addr()?].map(addresses::canonical);
    Ok(Connection { local, remote, began: Instant::now(), is_preferred })
}

/// Finds a device, and exchanges greetings once it has proved its key.
async fn greet(
    devices: &Devices,
    id: DeviceId,
    addresses: Vec<String>,
    purpose: impl FnOnce(Hello) -> Hello,
) -> Result<Welcomed, PairError> {
    let port = devices.port().await?;
    let unreachable = |error: io::Error| PairError::Unreachable(error.to_string());
    let (mut stream, address) = find(port.key(), id, &addresses).await.map_err(unreachable)?;
    let exchange = async {
        hello::send(&mut stream, &purpose(devices.hello(port))).await?;
        hello::receive(&mut stream, hello::MAX_HELLO).await
    };
    match in_time(exchange).await.map_err(|error| unreachable(at(&address, &error)))? {
        Reply::Welcome(hello) => Ok(Welcomed { stream, address, hello }),
        Reply::Refused(reason) => Err(PairError::Refused(printable(&reason))),
    }
}

/// Races the addresses. Only a handshake with the right key counts as a success.
async fn find(
    key: &DeviceKey,
    id: DeviceId,
    addresses: &[String],
) -> io::Result<(TlsStream<TcpStream>, String)> {
    let mut ways = Vec::from_iter(addresses.iter().map(|address| (address.clone(), None)));
    // Most addresses are on the local network, which a proxy cannot reach, so it comes second.
    for address in addresses {
        let proxy = addresses::split(address).and_then(|(host, port)| Proxy::of(host, port, true));
        ways.extend(proxy.map(|proxy| (address.clone(), Some(proxy))));
    }
    let attempt = |(address, proxy): (String, Option<Proxy>)| async move {
        let stream = in_time(open(key, id, &address, proxy)).await.map_err(|error| at(&address, &error))?;
        Ok((stream, address))
    };
    happy_eyeballs::race(ways, attempt).await
}

async fn open(
    key: &DeviceKey,
    id: DeviceId,
    address: &str,
    proxy: Option<Proxy>,
) -> io::Result<TlsStream<TcpStream>> {
    let (host, port) = addresses::split(address).ok_or(io::ErrorKind::InvalidInput)?;
    let stream = match proxy {
        Some(proxy) => proxy.tunnel(host, port).await?,
        None => happy_eyeballs::race(happy_eyeballs::resolve(host, port).await?, TcpStream::connect).await?,
    };
    stream.set_nodelay(true)?;
    key.connect(stream, id).await
}

async fn in_time<T>(step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = || io::Error::new(io::ErrorKind::TimedOut, format!("no answer within {STEP_WITHIN:?}"));
    timeout(STEP_WITHIN, step).await.unwrap_or_else(|_| Err(late()))
}

fn at(address: &str, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{address}: {error}"))
}
