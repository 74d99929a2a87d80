//! [`Record`]: what is saved about a paired device, and the rights that follow from it.

use crdt::sync::Interest;
use serde::{Deserialize, Serialize};
use sync_daemon_store::platform::wall_clock_ms;

use super::PairError;
use super::key::DeviceId;
use super::sharing::{Sharing, SharingChange, documents, matching, overlap};
use crate::auth::Grant;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) id: DeviceId,
    pub(super) name: String,
    /// What the device may do here.
    #[serde(flatten)]
    pub(super) ours: Sharing,
    /// What this daemon may do there, as the device has last said. The records of release 0.3.0 lack it.
    pub(super) theirs: Option<Sharing>,
    /// The patterns under which this daemon may only read there, and refuses changes for that reason.
    #[serde(default)]
    pub(super) mirrored: Vec<String>,
    /// The documents that this daemon mirrors from a third device, and that this device syncs with the third.
    #[serde(default)]
    pub(super) relayed: Vec<String>,
    /// The latest addresses, beginning with the one that worked last.
    pub(super) addresses: Vec<String>,
    /// The addresses that a user has typed. Newer ones do not push them out.
    #[serde(default)]
    pub(super) typed_addresses: Vec<String>,
    /// The patterns that the device still shares after they were withdrawn here. They are no offer.
    #[serde(default)]
    withdrawn: Vec<String>,
    ticket_maker: Option<Side>,
    pub(super) paired_by: Option<String>,
    pub(super) paired_ms: Option<u64>,
    pub(super) last_seen_ms: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Side {
    Here,
    There,
}

impl Record {
    /// A device with which nothing is shared yet.
    pub(super) fn new(id: DeviceId) -> Self {
        Record {
            id,
            name: String::new(),
            ours: Sharing::default(),
            theirs: None,
            mirrored: Vec::new(),
            relayed: Vec::new(),
            addresses: Vec::new(),
            typed_addresses: Vec::new(),
            withdrawn: Vec::new(),
            ticket_maker: None,
            paired_by: None,
            paired_ms: None,
            last_seen_ms: None,
        }
    }

    /// Replaces what is shared with the grant of a ticket.
    pub(super) fn pair(&mut self, grant: &Grant, maker: Side, user: Option<&str>) {
        let of_maker = Sharing { read: grant.read.clone(), write: grant.write.clone() };
        // To deliver the documents that the joining side may only read, the maker must be allowed to write them there.
        let of_joiner = Sharing { read: Vec::new(), write: [&grant.write[..], &grant.read].concat() };
        let (ours, theirs) = match maker {
            Side::Here => (of_maker, of_joiner),
            Side::There => (of_joiner, of_maker),
        };
        self.ticket_maker = Some(maker);
        self.paired_by = user.map(str::to_owned);
        self.paired_ms = Some(wall_clock_ms());
        self.ours = ours;
        self.set_theirs(theirs);
    }

    /// Whether the device has joined with a ticket of this daemon.
    pub(super) fn was_invited(&self) -> bool {
        self.ticket_maker == Some(Side::Here)
    }

    /// Whether the device has what a ticket of this daemon with that grant would give it.
    pub(super) fn has_joined_with(&self, grant: &Grant) -> bool {
        self.was_invited() && self.ours.read == grant.read && self.ours.write == grant.write
    }

    /// Earlier releases did not save who made the ticket. Only a ticket for reading shows it.
    pub(super) fn infer_ticket_maker(&mut self) {
        if self.theirs.is_some() || self.ticket_maker.is_some() {
            return;
        }
        if !self.mirrored.is_empty() {
            self.ticket_maker = Some(Side::There);
        } else if !self.ours.read.is_empty() {
            self.ticket_maker = Some(Side::Here);
        }
    }

    pub(super) fn share(&mut self, change: &SharingChange) -> Result<(), PairError> {
        let offered = self.offered();
        self.ours = self.ours.clone().changed(change)?;
        let left_over = self.offered().into_iter().filter(|pattern| !offered.contains(pattern));
        self.withdrawn.extend(left_over);
        self.update_mirrored(&documents(&change.write));
        Ok(())
    }

    pub(super) fn set_theirs(&mut self, theirs: Sharing) {
        let unmatched = theirs.beyond(&self.ours);
        self.withdrawn.retain(|pattern| unmatched.contains(pattern));
        self.theirs = Some(theirs);
        self.update_mirrored(&Interest::default());
    }

    /// Mirroring stops all other writers here, so a device that has joined must not be able to impose it. It needs a user
    /// here who has `accepted` the documents, or has joined the device's ticket.
    fn update_mirrored(&mut self, accepted: &Interest) {
        let Some(theirs) = &self.theirs else { return };
        let mut agreed = documents(&self.ours.write);
        if self.ticket_maker != Some(Side::There) {
            agreed = agreed.meet(&documents(&self.mirrored).join(accepted));
        }
        let read_only = theirs.read.iter().filter(|pattern| !theirs.write.contains(pattern));
        let is_agreed = |pattern: &&String| match self.ticket_maker {
            Some(Side::There) => overlap(&agreed, &matching(pattern)),
            _ => agreed.includes_all(&matching(pattern)),
        };
        self.mirrored = read_only.filter(is_agreed).cloned().collect();
    }

    /// The documents that this daemon receives from the device as a reader, unless it may also [write](Self::written_there) them.
    pub(super) fn mirrored(&self) -> Interest {
        documents(&self.mirrored).meet(&documents(&self.ours.write))
    }

    /// The documents that this daemon may change on the device.
    pub(super) fn written_there(&self) -> Interest {
        if let Some(theirs) = &self.theirs {
            return documents(&theirs.write);
        }
        let both_ways = self.ours.write.iter().filter(|pattern| !self.mirrored.contains(pattern));
        documents(&Vec::from_iter(both_ways.cloned()))
    }

    /// Whether the device may write all documents here, and not merely in order to deliver them to a reader.
    pub(super) fn may_write_all(&self) -> bool {
        let has_all = |patterns: &[String]| patterns.iter().any(|pattern| pattern == "*");
        has_all(&self.ours.write) && !has_all(&self.mirrored)
    }

    /// What the device shares and this daemon does not, unless a user here has withdrawn it.
    pub(super) fn offered(&self) -> Vec<String> {
        let mut offered = self.theirs.as_ref().map(|theirs| theirs.beyond(&self.ours)).unwrap_or_default();
        offered.retain(|pattern| !self.withdrawn.contains(pattern));
        offered
    }

    /// The shared documents in which edits are allowed here, although the device does not take them.
    pub(super) fn one_sided(&self) -> Vec<String> {
        let mut read_only = self.theirs.as_ref().map(|theirs| theirs.read.clone()).unwrap_or_default();
        read_only.retain(|pattern| !self.mirrored.contains(pattern));
        read_only.retain(|pattern| overlap(&self.ours.readable(), &matching(pattern)));
        read_only.retain(|pattern| !self.written_there().includes_all(&matching(pattern)));
        read_only
    }

    /// Whether the device's revocations count here. As between peers, they go to the side that was given limited rights.
    pub(super) fn may_revoke(&self) -> bool {
        self.ticket_maker == Some(Side::There) || self.may_write_all()
    }

    /// Whether this daemon's revocations count on the device.
    pub(super) fn takes_revocations(&self) -> bool {
        self.was_invited() || self.written_there().includes_all(&Interest::everything())
    }

    /// A device relays the edits of others, so it links as a daemon.
    pub(super) fn grant(&self) -> Grant {
        let Sharing { read, write } = self.ours.clone();
        Grant { sub: Some(self.id.to_string()), read, write, daemon: true, ..Grant::default() }
    }
}
