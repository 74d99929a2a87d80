//! The addresses of devices, which are texts of the form `host:port`.

use std::net::{IpAddr, SocketAddr};

use crdt::internal::sorted::SortedSet;
use sync_daemon_engine::net::address::{is_host_name, join_port, split_port};

pub(super) const DEFAULT_PORT: u16 = 7430;
/// How many addresses of a device are kept from one source.
pub(super) const MAX_ADDRESSES: usize = 16;
/// How many of its interfaces' addresses a device names. More would make a ticket's QR code too large.
const MAX_INTERFACES: usize = 8;
/// How the interfaces of containers and virtual machines are named. Other machines can rarely reach those.
const VIRTUAL_INTERFACES: [&str; 9] =
    ["br-", "cni", "docker", "lxc", "lxd", "podman", "vEthernet", "virbr", "vmnet"];

/// Returns an address in its usual form. Without a port, it gets the default one.
///
/// # Errors
/// Says what an address looks like.
pub fn check(address: &str) -> Result<String, &'static str> {
    let address = address.trim().to_ascii_lowercase();
    let (host, port) =
        split(&address).ok_or("a device's address is a host and a port, such as home.example:7430")?;
    Ok(join_port(host, port))
}

pub(super) fn split(address: &str) -> Option<(&str, u16)> {
    let (host, port) = split_port(address);
    let port = port.map_or(Some(DEFAULT_PORT), |port| port.parse().ok().filter(|port| *port != 0))?;
    let (ip, zone) = host.split_once('%').unwrap_or((host, "0"));
    let is_host = is_host_name(host) || ip.parse::<IpAddr>().is_ok() && is_host_name(zone);
    (is_host && host.len() <= 253).then_some((host, port))
}

/// The address of a socket. A listener for both families sees IPv4 addresses as mapped IPv6 ones.
pub(super) fn canonical(address: SocketAddr) -> SocketAddr {
    match address.ip().to_canonical() {
        ip @ IpAddr::V4(_) => SocketAddr::new(ip, address.port()),
        IpAddr::V6(_) => address,
    }
}

/// The addresses of this machine's interfaces.
pub(super) fn of_interfaces() -> SortedSet<IpAddr> {
    if_addrs::get_if_addrs().unwrap_or_default().iter().map(if_addrs::Interface::ip).collect()
}

/// Where others may reach a device that listens on `listening`.
pub(super) fn own(configured: &[String], listening: SocketAddr) -> Vec<String> {
    let mut ips = vec![listening.ip()];
    if listening.ip().is_unspecified() {
        // A link-local IPv6 address is of no use without a zone, which only the other side can know.
        let is_usable = |ip: &IpAddr| match ip {
            IpAddr::V4(ip) => !ip.is_loopback(),
            IpAddr::V6(ip) => listening.is_ipv6() && !ip.is_loopback() && !ip.is_unicast_link_local(),
        };
        let mut interfaces = if_addrs::get_if_addrs().unwrap_or_default();
        let is_virtual = |name: &str| VIRTUAL_INTERFACES.iter().any(|start| name.starts_with(start));
        interfaces.sort_by_key(|it| (is_virtual(&it.name), !it.is_oper_up(), it.ip()));
        ips = interfaces.iter().map(if_addrs::Interface::ip).filter(is_usable).take(MAX_INTERFACES).collect();
    }
    if ips.is_empty() {
        ips.push(IpAddr::from([127, 0, 0, 1]));
    }
    let local = ips.into_iter().map(|ip| SocketAddr::new(ip, listening.port()).to_string());
    merge(configured.iter().cloned().chain(local))
}

/// The first few valid addresses, without repetitions.
pub(super) fn merge(addresses: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut seen = SortedSet::new();
    let valid = addresses.into_iter().filter_map(|address| check(&address).ok());
    valid.filter(|address| seen.insert(address.clone())).take(MAX_ADDRESSES).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_people_write_them() {
        let typed = [" Home.Example ", "192.0.2.1:1", "2001:db8::1", "[fe80::1%3]:9", "home.example:7430"];
        let usual = ["home.example:7430", "192.0.2.1:1", "[2001:db8::1]:7430", "[fe80::1%3]:9"];
        assert_eq!(merge(typed.map(str::to_owned)), usual);
        assert!(["", "a:0", "a b:1", "ws://a:1", "a:1/x", "a\r\nb:1"].iter().all(|bad| check(bad).is_err()));
    }
}
