//! [`Layout`]: which server carries which channels.

use std::collections::HashMap;

use redis::Value;
use redis::cluster_routing::Slot;

use super::connection::{Connection, Fault};
use super::url::Address;

const SLOTS: usize = 16_384;
/// The channel with which a daemon tests its permissions. It starts like all channels of a fleet.
const PROBE: &str = "sync1:probe";

/// The names of the commands for one kind of channels.
#[derive(Debug)]
pub(super) struct Verbs {
    pub(super) publish: &'static str,
    pub(super) subscribe: &'static str,
    pub(super) unsubscribe: &'static str,
}

const PLAIN: Verbs = Verbs { publish: "PUBLISH", subscribe: "SUBSCRIBE", unsubscribe: "UNSUBSCRIBE" };
const SHARDED: Verbs = Verbs { publish: "SPUBLISH", subscribe: "SSUBSCRIBE", unsubscribe: "SUNSUBSCRIBE" };

#[derive(Debug, Default)]
pub(super) struct Layout {
    /// The only server, or the primaries of a cluster.
    servers: Vec<Address>,
    /// In a cluster, the index of the server that owns each slot.
    owners: Option<HashMap<Slot, u16>>,
}

impl Layout {
    /// Asks a server whether it is part of a cluster, and checks that it lets this user publish and subscribe.
    pub(super) async fn ask(mut connection: Connection, address: &Address) -> Result<Layout, Fault> {
        let layout = match connection.ask(redis::cmd("CLUSTER").arg("SLOTS")).await? {
            Value::Array(ranges) => Layout::of_cluster(&ranges, address)?,
            Value::ServerError(error) if !["ERR", "NOPERM"].contains(&error.code()) => {
                return Err(error.into());
            }
            _ => Layout { servers: vec![address.clone()], owners: None },
        };
        let verbs = layout.verbs();
        for probe in [redis::cmd(verbs.publish).arg(PROBE).arg(""), redis::cmd(verbs.subscribe).arg(PROBE)] {
            let Value::ServerError(error) = connection.ask(probe).await? else { continue };
            if layout.is_cluster() && error.details().is_some_and(|text| text.starts_with("unknown command"))
            {
                return Err(Fault::permanent("a cluster needs Redis 7 or later, for sharded channels"));
            }
            // A server checks permissions before it redirects.
            if !["MOVED", "CLUSTERDOWN"].contains(&error.code()) {
                return Err(error.into());
            }
        }
        Ok(layout)
    }

    fn of_cluster(ranges: &[Value], asked: &Address) -> Result<Layout, Fault> {
        let (mut servers, mut owners) = (Vec::new(), HashMap::with_capacity(SLOTS));
        for (first, last, primary) in ranges.iter().filter_map(|range| slot_range(range, asked)) {
            let index = servers.iter().position(|server| *server == primary).unwrap_or_else(|| {
                servers.push(primary);
                servers.len() - 1
            });
            owners.extend((first..=last).filter_map(Slot::new).map(|slot| (slot, index as u16)));
        }
        if owners.is_empty() {
            return Err(Fault::temporary("the cluster has not assigned its slots"));
        }
        Ok(Layout { servers, owners: Some(owners) })
    }

    pub(super) fn is_cluster(&self) -> bool {
        self.owners.is_some()
    }

    /// Whether every channel has a server.
    pub(super) fn is_complete(&self) -> bool {
        self.owners.as_ref().is_none_or(|owners| owners.len() == SLOTS)
    }

    pub(super) fn verbs(&self) -> &'static Verbs {
        if self.is_cluster() { &SHARDED } else { &PLAIN }
    }

    pub(super) fn servers(&self) -> &[Address] {
        &self.servers
    }

    pub(super) fn server_of(&self, channel: &str) -> Option<&Address> {
        let Some(owners) = &self.owners else { return self.servers.first() };
        self.servers.get(usize::from(*owners.get(&Slot::for_key(channel))?))
    }
}

/// Reads one entry of the reply to `CLUSTER SLOTS`: its first slot, its last slot and its primary.
fn slot_range(range: &Value, asked: &Address) -> Option<(u16, u16, Address)> {
    let [Value::Int(first), Value::Int(last), primary, ..] = range.as_sequence()? else { return None };
    let [host, Value::Int(port), ..] = primary.as_sequence()? else { return None };
    let host = match host {
        Value::BulkString(host) if !host.is_empty() && host != b"?" => {
            String::from_utf8_lossy(host).into_owned()
        }
        // The node does not know its own address, and is reached like the one that was asked.
        _ => asked.host.clone(),
    };
    let number = |value: &i64| u16::try_from(*value).ok();
    Some((number(first)?, number(last)?, Address { host, port: number(port)? }))
}
