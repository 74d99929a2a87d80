//! [`Invitations`]: the tickets that this daemon has made. They are kept only in memory.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crdt::internal::sorted::SortedMap;
use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use sync_daemon_engine::access::Granted;
use sync_daemon_store::platform::wall_clock_ms;

use super::key::DeviceId;
use super::ticket::Secret;
use super::{PairError, Ticket};
use crate::auth::Grant;

/// How many tickets are remembered. Expired ones stay until there is no room, so that their refusal can name the cause.
const MAX_INVITATIONS: usize = 1_000;
/// How much of a secret's hash is the id of its ticket.
const ID_BYTES: usize = 6;

/// By the hash of the secret, so that the time of a lookup does not reveal it.
#[derive(Default)]
pub(super) struct Invitations(Mutex<SortedMap<Vec<u8>, Invitation>>);

struct Invitation {
    grant: Grant,
    expires_ms: u64,
    /// The permissions of whoever has asked for the ticket. Revoking those ends it.
    maker: Granted,
    state: Use,
}

#[derive(PartialEq, Eq)]
enum Use {
    Open,
    /// That device may repeat its attempt, because the answer may have been lost.
    By(DeviceId),
    Spent,
    Cancelled,
}

/// A ticket that can still be used. This does not reveal the ticket itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct OpenTicket {
    /// The name by which it can be cancelled.
    pub id: String,
    /// The documents that it lets a device read.
    pub read: Vec<String>,
    /// The documents that it lets a device read and write.
    pub write: Vec<String>,
    /// When it expires, in milliseconds since 1970.
    pub expires_ms: u64,
    /// The user who made it, if their token names one.
    pub made_by: Option<String>,
}

impl Invitation {
    /// Returns `None` unless the ticket can still be used.
    fn describe(&self, key: &[u8]) -> Option<OpenTicket> {
        if self.state != Use::Open || self.expires_ms <= wall_clock_ms() || self.maker.is_withdrawn() {
            return None;
        }
        Some(OpenTicket {
            id: HEXLOWER.encode(key.get(..ID_BYTES)?),
            read: self.grant.read.clone(),
            write: self.grant.write.clone(),
            expires_ms: self.expires_ms,
            made_by: self.maker.subject().map(ToString::to_string),
        })
    }
}

fn key(secret: &Secret) -> Vec<u8> {
    digest(&SHA256, secret).as_ref().to_vec()
}

impl Invitations {
    fn all(&self) -> MutexGuard<'_, SortedMap<Vec<u8>, Invitation>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn add(&self, ticket: &Ticket, maker: Granted) -> Result<(), PairError> {
        let mut all = self.all();
        if all.len() >= MAX_INVITATIONS {
            all.retain(|_, invitation| {
                invitation.expires_ms > wall_clock_ms() && invitation.state == Use::Open
            });
        }
        if all.len() >= MAX_INVITATIONS {
            return Err(PairError::Invalid("1,000 tickets are open already; wait until some have expired"));
        }
        let invitation =
            Invitation { grant: ticket.grant(), expires_ms: ticket.expires_ms(), maker, state: Use::Open };
        all.insert(key(&ticket.secret()), invitation);
        Ok(())
    }

    /// Uses up a ticket. Returns its grant and the user who made it, or the reason to give to the device.
    pub(super) fn redeem(
        &self,
        secret: &Secret,
        device: DeviceId,
    ) -> Result<(Grant, Option<Arc<str>>), &'static str> {
        let mut all = self.all();
        let invitation = all
            .get_mut(&key(secret))
            .ok_or("it does not know the ticket, perhaps after a restart; make a new one")?;
        if invitation.state == Use::Cancelled {
            return Err("the ticket has been cancelled; make a new one");
        } else if ![Use::Open, Use::By(device)].contains(&invitation.state) {
            return Err("the ticket has been used already; make a new one");
        } else if invitation.expires_ms <= wall_clock_ms() {
            return Err("the ticket has expired; make a new one");
        } else if invitation.maker.is_withdrawn() {
            return Err("the access of the ticket's maker has been revoked");
        }
        let grant = invitation.grant.clone();
        let user = invitation.maker.subject().cloned();
        // An earlier ticket must not bring back what this one takes away.
        spend(&mut all, device);
        all.entry(key(secret)).and_modify(|invitation| invitation.state = Use::By(device));
        Ok((grant, user))
    }

    /// Whether a ticket is valid and unused.
    pub(super) fn is_open(&self, secret: &Secret) -> bool {
        let key = key(secret);
        self.all().get(&key).is_some_and(|invitation| invitation.describe(&key).is_some())
    }

    /// The grant of a ticket, if it is the one that this device has redeemed last.
    pub(super) fn redeemed_by(&self, secret: &Secret, device: DeviceId) -> Option<Grant> {
        let all = self.all();
        let invitation = all.get(&key(secret))?;
        (invitation.state == Use::By(device)).then(|| invitation.grant.clone())
    }

    /// The tickets that can still be used, in the order in which they expire.
    pub(super) fn open(&self) -> Vec<OpenTicket> {
        let mut open =
            Vec::from_iter(self.all().iter().filter_map(|(key, invitation)| invitation.describe(key)));
        open.sort_by_key(|ticket| ticket.expires_ms);
        open
    }

    pub(super) fn cancel(&self, id: &str) -> Result<OpenTicket, PairError> {
        for (key, invitation) in self.all().iter_mut() {
            if let Some(ticket) = invitation.describe(key)
                && ticket.id.eq_ignore_ascii_case(id.trim())
            {
                invitation.state = Use::Cancelled;
                return Ok(ticket);
            }
        }
        Err(PairError::UnknownTicket)
    }

    pub(super) fn withdraw_from(&self, device: DeviceId) {
        spend(&mut self.all(), device);
    }
}

fn spend(all: &mut SortedMap<Vec<u8>, Invitation>, device: DeviceId) {
    let used = all.values_mut().filter(|invitation| invitation.state == Use::By(device));
    used.for_each(|invitation| invitation.state = Use::Spent);
}
