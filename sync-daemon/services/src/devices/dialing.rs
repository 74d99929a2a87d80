//! The dialing side: joining with a ticket, and keeping a link to a paired device.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use sync_daemon_engine::dial::{Proxy, happy_eyeballs};
use sync_daemon_engine::net::pulse::{FIRST_SIGN_WITHIN, LATE_SIGN_WITHIN, NEXT_SIGN_WITHIN};
use sync_daemon_engine::status::DeviceStatus;
use sync_daemon_store::backoff::{Backoff, jitter};
use sync_daemon_store::platform::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsStream;

use super::device::{Connection, Device};
use super::hello::{self, Hello, Reply, printable};
use super::key::{DeviceId, DeviceKey};
use super::record::Side;
use super::request::Request;
use super::sharing::Sharing;
use super::ticket::Secret;
use super::{Devices, PairError, Ticket, addresses};

const FIRST_PAUSE: Duration = Duration::from_millis(200);
/// How long a link may take to come back after its pairing has changed.
const RESTART_WITHIN: Duration = Duration::from_secs(2);
/// A link that lasted this long counts as stable, so that the next pause is short again.
const STABLE_AFTER: Duration = Duration::from_secs(10);

/// A connection on which the device has welcomed this one.
struct Welcomed {
    stream: TlsStream<TcpStream>,
    address: String,
    hello: Hello,
    /// What this daemon has said that it shares.
    said: Option<Sharing>,
}

pub(super) async fn join(
    devices: Devices,
    ticket: Ticket,
    user: Option<Arc<str>>,
) -> Result<DeviceStatus, PairError> {
    if devices.0.registry.id() == Some(ticket.device()) {
        return Err(PairError::Invalid(
            "this daemon has made the ticket itself, or has a copy of that daemon's data directory; \
             join on the other machine, or run `sync-daemon new-identity` on the copy",
        ));
    }
    devices.check_carried(&ticket.grant())?;
    let addresses = addresses::merge(ticket.addresses().to_vec());
    let secret = Some(ticket.secret());
    let (hello, dialed) = match greet(&devices, ticket.device(), addresses.clone(), secret).await {
        Ok(Welcomed { stream, address, hello, .. }) => (hello, Some((stream, address))),
        Err(error @ PairError::Unreachable(_)) => {
            let own = Hello { secret, ..devices.hello(devices.port().await?, ticket.device()) };
            let reply = join_on_link(&devices, ticket.device(), own).await.ok_or(error)?;
            (welcome(reply)?, None)
        }
        Err(error) => return Err(error),
    };

    // An address that the device does not name itself was added to the ticket by the user.
    let typed = Vec::from_iter(addresses.iter().filter(|it| !hello.addresses.contains(it)).cloned());
    let added = devices.add(ticket.device(), |record| {
        record.name = printable(&hello.name);
        record.addresses = addresses::merge([&record.addresses[..], &addresses].concat());
        record.typed_addresses = addresses::merge([&typed[..], &record.typed_addresses].concat());
        record.pair(&ticket.grant(), Side::There, user.as_deref());
    });
    let device = added.await?;
    devices.lift_ban(device.id());
    // The two are paired now. If this link fails, the next attempt follows.
    if let Some((stream, address)) = dialed
        && let Err(reason) = link(&devices, &device, Welcomed { stream, address, hello, said: None }).await
    {
        report_failure(&device, &reason);
    }
    Ok(device.status())
}

/// A device that cannot be dialed may have dialed this one, if they are paired already.
async fn join_on_link(devices: &Devices, id: DeviceId, own: Hello) -> Option<Reply> {
    let device = devices.0.registry.get(id)?;
    timeout(RESTART_WITHIN, device.until_linked()).await.ok()?;
    // Redeeming the ticket ends the link before the answer is sent, so that comes on the next one.
    let asking = async {
        loop {
            match device.ask::<Reply>(Request::Join(Box::new(own.clone())), LATE_SIGN_WITHIN).await {
                Ok(reply) => return reply,
                Err(_) => sleep(FIRST_PAUSE).await,
            }
        }
    };
    timeout(LATE_SIGN_WITHIN, asking).await.ok()
}

fn welcome(reply: Reply) -> Result<Hello, PairError> {
    match reply {
        Reply::Welcome(hello) => Ok(hello),
        Reply::Refused(reason) => Err(PairError::Refused(printable(&reason))),
    }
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
        {
            report_failure(&device, &reason);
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

/// A device that stays away is logged once, not at every attempt.
fn report_failure(device: &Device, reason: &str) {
    if device.fail(reason.to_owned()) {
        tracing::warn!(device = device.status().name, reason, "cannot connect to a device; will keep trying");
    }
}

async fn dial(devices: &Devices, device: &Arc<Device>, addresses: Vec<String>) -> Result<(), String> {
    let welcomed = greet(devices, device.id(), addresses, None).await.map_err(|error| match error {
        PairError::Unreachable(reason) => reason,
        error => error.to_string(),
    })?;
    // A copy announces itself on the local network like the original.
    device.check_not_copy(welcomed.hello.run).await?;
    link(devices, device, welcomed).await
}

/// Starts a link, which then runs in a task of its own.
async fn link(devices: &Devices, device: &Arc<Device>, welcomed: Welcomed) -> Result<(), String> {
    let (Welcomed { stream, address, hello, said }, host) = (welcomed, &devices.0.host);
    devices.update(device, &hello, Some(address)).await;
    let connection = connection(&stream, devices.0.registry.id() < Some(device.id()));
    let connection = connection.map_err(|error| error.to_string())?;
    let link = host.streams.connect(stream, device.granted(&host.authenticator)?).await;
    if let Some(said) = &said {
        device.check_still_shared(said)?;
    }
    let link = link.map_err(|error| error.to_string())?.with_device(device.id().to_string());
    devices.hold(Arc::clone(device), connection, link.run());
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
    secret: Option<Secret>,
) -> Result<Welcomed, PairError> {
    let port = devices.port().await?;
    let unreachable = |error: io::Error| PairError::Unreachable(error.to_string());
    let (mut stream, address) = find(port.key(), id, &addresses).await.map_err(unreachable)?;
    let own = Hello { secret, ..devices.hello(port, id) };
    let exchange = async {
        hello::send(&mut stream, &own).await?;
        hello::receive(&mut stream, hello::MAX_HELLO).await
    };
    let reply =
        in_time(NEXT_SIGN_WITHIN, exchange).await.map_err(|error| unreachable(at(&address, &error)))?;
    Ok(Welcomed { stream, address, hello: welcome(reply)?, said: own.sharing })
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
        let stream = open(key, id, &address, proxy).await.map_err(|error| at(&address, &error))?;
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
        Some(proxy) => in_time(LATE_SIGN_WITHIN, proxy.tunnel(host, port)).await?,
        None => {
            let found = in_time(LATE_SIGN_WITHIN, happy_eyeballs::resolve(host, port)).await?;
            in_time(FIRST_SIGN_WITHIN, happy_eyeballs::race(found, TcpStream::connect)).await?
        }
    };
    stream.set_nodelay(true)?;
    in_time(LATE_SIGN_WITHIN, key.connect(stream, id)).await
}

/// Each step waits for one short answer, so its time is that of a silence.
async fn in_time<T>(within: Duration, step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = || io::Error::new(io::ErrorKind::TimedOut, format!("no answer within {within:?}"));
    timeout(within, step).await.unwrap_or_else(|_| Err(late()))
}

fn at(address: &str, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{address}: {error}"))
}
