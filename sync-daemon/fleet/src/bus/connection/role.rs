//! Whether a server is a primary. A replica accepts messages too, but passes them only to its own subscribers.

use redis::Value;

use super::{Connection, Fault, field, text};

impl Connection {
    /// Fails if the server is a replica. From now on, the reply to the [heartbeat](Self::heartbeat) shows its role, unless
    /// the server does not tell.
    pub(in crate::bus) async fn require_primary(mut self) -> Result<Self, Fault> {
        // `HELLO` needs no permission, but Redis 6.
        for command in [redis::cmd("HELLO").arg(2).clone(), redis::cmd("ROLE")] {
            let reply = self.ask(&command).await?;
            if role(&reply).is_some() {
                refuse_replica(&reply)?;
                self.heartbeat = command;
                break;
            }
        }
        Ok(self)
    }
}

/// Fails if this is the reply of a replica to a heartbeat.
pub(in crate::bus) fn refuse_replica(reply: &Value) -> Result<(), Fault> {
    match role(reply).as_deref() {
        Some("replica" | "slave") => Err(Fault::temporary("the server is a replica, and not the primary")),
        _ => Ok(()),
    }
}

/// The role in a reply to `HELLO` or `ROLE`.
fn role(reply: &Value) -> Option<String> {
    let role = field(reply, "role").or_else(|| text(reply.as_sequence()?.first()?));
    role.filter(|role| ["master", "replica", "slave"].contains(&role.as_str()))
}
