//! Announces this device and looks for paired ones, by multicast DNS (RFC 6762 and 6763).
//!
//! An announcement has a random name, the port and the device id. Anybody can make one, so it is only a hint.

use std::net::{SocketAddr, SocketAddrV6};
use std::time::Duration;

use mdns_sd::{ResolvedService, ScopedIp, ServiceDaemon, ServiceEvent, ServiceInfo};
use sync_daemon_store::platform;
use sync_daemon_store::throttle::warn_throttled;

use super::addresses;
use super::key::DeviceId;
use super::registry::Registry;

const SERVICE: &str = "_sync-daemon._tcp.local.";
/// The key of the device id in the TXT record.
const ID: &str = "id";
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// Owns the library's thread, and withdraws the announcement when it is dropped.
struct Responder(ServiceDaemon);

impl Drop for Responder {
    fn drop(&mut self) {
        let _ = self.0.shutdown();
    }
}

/// Never returns. Without multicast, devices still reach each other at the addresses that they remember.
pub(super) async fn run(registry: &Registry, id: DeviceId, listening: SocketAddr) {
    loop {
        if let Err(error) = discover(registry, id, listening).await {
            warn_throttled!(%error, "cannot use multicast DNS; will keep trying");
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
}

async fn discover(registry: &Registry, id: DeviceId, listening: SocketAddr) -> mdns_sd::Result<()> {
    let responder = Responder(ServiceDaemon::new()?);
    // With a name made from the id, an impostor could cause a conflict over it.
    let name = format!("sync-{:016x}", platform::new_number());
    let (host, properties) = (format!("{name}.local."), [(ID, id.to_string())]);
    let ip = if listening.ip().is_unspecified() { String::new() } else { listening.ip().to_string() };
    let service = ServiceInfo::new(SERVICE, &name, &host, ip.as_str(), listening.port(), &properties[..])?;
    responder.0.register(if ip.is_empty() { service.enable_addr_auto() } else { service })?;

    let events = responder.0.browse(SERVICE)?;
    while let Ok(event) = events.recv_async().await {
        match event {
            ServiceEvent::ServiceResolved(service) => {
                let id =
                    service.get_property_val_str(ID).and_then(|id| DeviceId::try_from(id.to_owned()).ok());
                if let Some(device) = id.and_then(|id| registry.get(id)) {
                    device.announce(service.get_fullname(), addresses_of(&service));
                }
            }
            ServiceEvent::ServiceRemoved(_, name) => {
                registry.all().iter().for_each(|device| device.announce(&name, Vec::new()));
            }
            _ => {}
        }
    }
    Ok(())
}

fn addresses_of(service: &ResolvedService) -> Vec<String> {
    let port = service.get_port();
    let address = |ip: &ScopedIp| match ip {
        ScopedIp::V6(ip) if ip.addr().is_unicast_link_local() => {
            SocketAddrV6::new(*ip.addr(), port, 0, ip.scope_id().index).into()
        }
        ip => SocketAddr::new(ip.to_ip_addr(), port),
    };
    let mut all = Vec::from_iter(service.get_addresses().iter().map(address));
    // Others must not be able to direct this daemon to the services of its own machine.
    all.retain(|address| !address.ip().is_loopback() && !address.ip().is_unspecified());
    all.sort();
    addresses::merge(all.iter().map(ToString::to_string))
}
