//! [`Invitations`]: the tickets that this daemon has made. They are kept only in memory.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crdt::sorted::SortedMap;
use ring::digest::{SHA256, digest};
use sync_daemon_engine::access::Granted;
use sync_daemon_store::platform::wall_clock_ms;

use super::key::DeviceId;
use super::ticket::Secret;
use super::{PairError, Ticket};
use crate::auth::Grant;

/// How many tickets are remembered. Expired ones stay until there is no room, so that their refusal can name the cause.
const MAX_INVITATIONS: usize = 1_000;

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

    /// Uses up a ticket. Returns its grant, or the reason to give to the device.
    pub(super) fn redeem(&self, secret: &Secret, device: DeviceId) -> Result<Grant, &'static str> {
        let mut all = self.all();
        let invitation = all
            .get_mut(&key(secret))
            .ok_or("it does not know the ticket, perhaps after a restart; make a new one")?;
        if ![Use::Open, Use::By(device)].contains(&invitation.state) {
            return Err("the ticket has been used already; make a new one");
        } else if invitation.expires_ms <= wall_clock_ms() {
            return Err("the ticket has expired; make a new one");
        } else if invitation.maker.is_withdrawn() {
            return Err("the access of the ticket's maker has been revoked");
        }
        // An earlier ticket must not bring back what this one takes away.
        let grant = invitation.grant.clone();
        spend(&mut all, device);
        all.entry(key(secret)).and_modify(|invitation| invitation.state = Use::By(device));
        Ok(grant)
    }

    pub(super) fn withdraw_from(&self, device: DeviceId) {
        spend(&mut self.all(), device);
    }
}

fn spend(all: &mut SortedMap<Vec<u8>, Invitation>, device: DeviceId) {
    let used = all.values_mut().filter(|invitation| invitation.state == Use::By(device));
    used.for_each(|invitation| invitation.state = Use::Spent);
}
