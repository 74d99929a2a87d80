//! [`Port`]: the accepting side, which admits paired devices and those with a ticket.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use sync_daemon_engine::net::greeting::Conflict;
use sync_daemon_engine::net::pulse::{HANDSHAKE_WITHIN, LATE_SIGN_WITHIN, NEXT_SIGN_WITHIN};
use sync_daemon_store::platform::{self, TcpListener, TcpStream};
use sync_daemon_store::throttle::warn_throttled;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{sleep, timeout};

use super::addresses::{self, DEFAULT_PORT};
use super::admission::admit;
use super::hello::{self, Hello, Reply};
use super::key::DeviceKey;
use super::{Devices, PairError, dialing, discovery};

/// How many connections may be on their way to becoming a link.
const MAX_HANDSHAKES: usize = 128;
/// The pause after `accept` has failed.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
const CHECK_INTERFACES_EVERY: Duration = Duration::from_secs(1);

/// The open port for devices, and the key that it answers with.
pub(super) struct Port {
    key: DeviceKey,
    address: SocketAddr,
    task: Mutex<Option<JoinHandle<()>>>,
}

impl Port {
    /// The future is boxed because its type would contain itself: a handshake asks for the port.
    pub(super) fn open(devices: Devices) -> BoxFuture<'static, Result<Port, PairError>> {
        Box::pin(Port::listen(devices))
    }

    async fn listen(devices: Devices) -> Result<Port, PairError> {
        let configured = devices.0.options.listen;
        let has_fixed_port = configured.is_some_and(|address| address.port() != 0);
        let saved = devices.0.registry.port().await.filter(|_| !has_fixed_port);
        let (listener, address) = bind(configured, saved).await?;
        // Firewalls and routers expect the saved port, so a substitute lasts only for this run.
        let usual = saved.unwrap_or(address.port());
        if usual != address.port() {
            tracing::warn!(port = usual, %address, "the port for devices is busy; using another until the next start");
        } else if configured.is_none() && usual != DEFAULT_PORT {
            tracing::warn!(%address, "devices link on another port than {DEFAULT_PORT}; --pair-listen chooses it");
        }
        let key = devices.0.registry.open(usual).await?;
        tracing::info!(%address, device = %key.id(), "listening for devices");
        let (id, tasks) = (key.id(), devices.0.host.tasks.clone());
        let task = tokio::spawn(async move {
            tokio::select! {
                biased;
                () = tasks.stopped() => {}
                () = accept(&listener, &devices) => {}
                () = follow_interfaces(&devices) => {}
                () = discovery::run(&devices.0.registry, id, address), if devices.0.options.discover => {}
            }
        });
        Ok(Port { key, address, task: Mutex::new(Some(task)) })
    }

    pub(super) fn key(&self) -> &DeviceKey {
        &self.key
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    pub(super) async fn close(&self) {
        let task = self.task.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(task) = task.inspect(JoinHandle::abort) {
            let _ = task.await;
        }
    }
}

/// Unless a port is configured, this prefers the saved one, which the paired devices remember.
async fn bind(
    configured: Option<SocketAddr>,
    last: Option<u16>,
) -> Result<(TcpListener, SocketAddr), PairError> {
    let ports = match configured.map(|address| address.port()) {
        None => vec![last.unwrap_or(DEFAULT_PORT), 0],
        Some(0) => last.into_iter().chain([0]).collect(),
        Some(port) => vec![port],
    };
    // Elsewhere than on Windows, a socket for IPv6 also accepts IPv4.
    let ips = match configured {
        Some(address) => vec![address.ip()],
        None if cfg!(windows) => vec![Ipv4Addr::UNSPECIFIED.into()],
        None => vec![Ipv6Addr::UNSPECIFIED.into(), Ipv4Addr::UNSPECIFIED.into()],
    };
    let mut failure = PairError::Stopped;
    let addresses =
        Vec::from_iter(ports.iter().flat_map(|port| ips.iter().map(|ip| SocketAddr::new(*ip, *port))));
    for address in addresses {
        match platform::listen(address).await.and_then(|socket| Ok((socket.local_addr()?, socket))) {
            Ok((address, socket)) => return Ok((socket, address)),
            Err(cause) => failure = PairError::Listen { address, cause },
        }
    }
    Err(failure)
}

async fn follow_interfaces(devices: &Devices) {
    let mut known = addresses::of_interfaces();
    loop {
        sleep(CHECK_INTERFACES_EVERY).await;
        let current = addresses::of_interfaces();
        if current != known {
            let lost = known.difference(&current).copied().collect();
            devices.0.registry.all().iter().for_each(|device| device.follow_interfaces(&lost));
            known = current;
        }
    }
}

async fn accept(listener: &TcpListener, devices: &Devices) {
    let mut handshakes = JoinSet::new();
    loop {
        let accepted = listener.accept().await;
        while handshakes.try_join_next().is_some() {}
        match accepted {
            Ok(_) if handshakes.len() >= MAX_HANDSHAKES => {
                warn_throttled!("too many devices are connecting at once; dropped a connection");
            }
            Ok((stream, address)) => {
                let devices = devices.clone();
                handshakes.spawn(async move {
                    // A device that has raced several addresses drops all connections but one.
                    if let Ok(Err(error)) = timeout(HANDSHAKE_WITHIN, handshake(&devices, stream)).await {
                        tracing::debug!(%address, %error, "a device's handshake has failed");
                    }
                });
            }
            Err(error) => {
                warn_throttled!(%error, "cannot accept a device's connection");
                sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

async fn handshake(devices: &Devices, stream: TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let (port, host) = (devices.port().await.map_err(io::Error::other)?, &devices.0.host);
    let (mut stream, id) = timeout(LATE_SIGN_WITHIN, port.key().accept(stream)).await??;
    let connection = dialing::connection(&stream, id < port.key().id())?;
    let theirs: Hello = timeout(NEXT_SIGN_WITHIN, hello::receive(&mut stream, hello::MAX_HELLO)).await??;
    let mut reached_at = connection.remote;
    reached_at.set_port(theirs.port);

    // Saving a pairing must not be cut short by the time limit.
    let admission = tokio::spawn(admit(devices.clone(), id, theirs, Some(reached_at.to_string())));
    let admitted = admission.await?.and_then(|device| Ok((device.granted(&host.authenticator)?, device)));
    let (granted, device) = match admitted {
        Ok(admitted) => admitted,
        Err(reason) => {
            warn_throttled!(address = %connection.remote, device = %id, reason, "refused a device");
            return hello::send(&mut stream, &Reply::Refused(reason)).await;
        }
    };
    let own = devices.hello(port, id);
    let said = own.sharing.clone().unwrap_or_default();
    hello::send(&mut stream, &Reply::Welcome(own)).await?;
    let link = host.streams.accept(stream, granted).await;
    // This daemon's own attempts set the device's error, but a firewall may keep them from finding this cause.
    if let Some(reason @ Conflict::TooOld) = link.as_ref().err().and_then(|it| it.get_ref()?.downcast_ref()) {
        let name = device.status().name;
        warn_throttled!(address = %connection.remote, device = name, %reason, "refused a device");
        host.documents.metrics().refused("release");
        host.documents.metrics().list_too_old(&format!("the device {name}"));
    }
    device.check_still_shared(&said).map_err(io::Error::other)?;
    devices.hold(device, connection, link?.with_device(id.to_string()).run());
    Ok(())
}
