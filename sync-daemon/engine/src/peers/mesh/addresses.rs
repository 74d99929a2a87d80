//! [`Rules`]: which addresses a member offers and learns.

use std::net::IpAddr;

use crate::net::address::Target;

/// What follows from a member's own address and from those of its seeds.
pub(super) struct Rules {
    needs_tls: bool,
    /// Only then does a loopback address mean the same to all members.
    is_on_one_machine: bool,
}

impl Rules {
    pub(super) fn new(configured: &[Target]) -> Self {
        Rules {
            needs_tls: configured.iter().any(Target::is_tls),
            is_on_one_machine: configured.iter().all(is_loopback),
        }
    }

    /// The error says why the address is of no use.
    pub(super) fn check(&self, address: &str) -> Result<Target, &'static str> {
        let target = Target::parse(address).map_err(|_| "it is not valid")?;
        // A query could hold a token, or turn off the check that the daemon belongs.
        if target.announced() != address || !address.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err("it is not a plain address");
        }
        if !self.is_shared(&target) {
            return Err("other machines cannot dial it");
        }
        if self.needs_tls && !target.is_tls() {
            return Err("it has no TLS");
        }
        Ok(target)
    }

    /// Whether an address leads all members to the same place.
    pub(super) fn is_shared(&self, target: &Target) -> bool {
        match ip(target) {
            _ if is_loopback(target) => self.is_on_one_machine,
            Some(IpAddr::V4(ip)) => !ip.is_unspecified() && !ip.is_link_local(),
            Some(IpAddr::V6(ip)) => !ip.is_unspecified() && !ip.is_unicast_link_local(),
            None => !target.name().contains('%'),
        }
    }
}

fn ip(target: &Target) -> Option<IpAddr> {
    target.name().parse::<IpAddr>().ok().map(|ip| ip.to_canonical())
}

fn is_loopback(target: &Target) -> bool {
    target.name() == "localhost" || ip(target).is_some_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_addresses_that_others_can_dial_are_used() {
        for (seed, address, is_used) in [
            ("ws://hub.test:1", "ws://site.test:1", true),
            ("ws://hub.test:1", "wss://site.test:443/crdt/sync", true),
            ("ws://localhost:1", "ws://127.0.0.1:2", true),
            ("ws://hub.test:1", "ws://127.0.0.1:2", false),
            ("ws://hub.test:1", "ws://0.0.0.0:1", false),
            ("ws://hub.test:1", "ws://[::]:1", false),
            ("wss://hub.test:1", "ws://site.test:1", false),
            ("ws://hub.test:1", "ws://site.test:1?allow_open=true", false),
            ("ws://hub.test:1", "ws://site.test:1?access_token=x", false),
            ("ws://hub.test:1", "", false),
        ] {
            let rules = Rules::new(&[Target::parse(seed).unwrap()]);
            assert_eq!(rules.check(address).is_ok(), is_used, "{address} with {seed}");
        }
    }
}
