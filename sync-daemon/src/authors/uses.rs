//! Under which ids the clients of gateways write and are present. The sync node knows that only of its links.
#![cfg_attr(not(feature = "gateways"), allow(dead_code))]

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use crdt::ReplicaId;
use crdt::sync::{DocId, IdUser};

use crate::net::conn::Wire;
use crate::peer::WeakPeer;

/// Ended uses are swept out once there are at least this many ids.
const MIN_SWEEP: usize = 1024;
/// What a user [claims](IdUser::claimed) that can deliver none of its events, so that others may deliver any. Presence
/// is checked like the event after this one, and so stays protected.
pub(crate) const ALL_EVENTS: u64 = u64::MAX - 1;

/// A connection uses an id, until this is dropped.
#[derive(Debug)]
pub(crate) struct IdUse {
    pub(crate) wire: Arc<Wire>,
    pub(crate) user: IdUser,
    /// Whether its token for the document allows writing.
    pub(crate) may_write: bool,
}

/// The ids that one connection uses in one document.
#[derive(Debug, Default)]
pub(crate) struct OwnIds(BTreeMap<ReplicaId, Arc<IdUse>>);

impl OwnIds {
    /// Replaces the ids, and tells the document's lane about those that are new or have changed.
    pub(crate) async fn set(
        &mut self,
        peer: &WeakPeer,
        doc: &DocId,
        wire: &Arc<Wire>,
        may_write: bool,
        ids: Vec<(ReplicaId, IdUser)>,
    ) {
        self.0.retain(|replica, _| ids.iter().any(|(id, _)| id == replica));
        for (replica, user) in ids {
            if self.0.get(&replica).is_some_and(|known| known.user == user && known.may_write == may_write) {
                continue;
            }
            let Some(peer) = peer.upgrade() else { return };
            let used = Arc::new(IdUse { wire: Arc::clone(wire), user, may_write });
            let (id, weak) = (doc.clone(), Arc::downgrade(&used));
            // This fails only if the peer has stopped.
            let _ = peer.with(doc, move |driver, now| driver.add_id_use(now, &id, replica, weak)).await;
            self.0.insert(replica, used);
        }
    }
}

/// The uses of ids in the documents of one lane.
#[derive(Debug, Default)]
pub(crate) struct IdUses {
    all: BTreeMap<(DocId, ReplicaId), Vec<Weak<IdUse>>>,
    /// How many ids there were after the last sweep. The next sweep comes when that has doubled.
    after_sweep: usize,
}

impl IdUses {
    pub(crate) fn add(&mut self, doc: &DocId, replica: ReplicaId, used: Weak<IdUse>) {
        let lasts = |used: &Weak<IdUse>| used.strong_count() > 0;
        if self.all.len() >= MIN_SWEEP.max(2 * self.after_sweep) {
            self.all.retain(|_, uses| uses.iter().any(lasts));
            self.after_sweep = self.all.len();
        }
        let uses = self.all.entry((doc.clone(), replica)).or_default();
        uses.retain(lasts);
        uses.push(used);
    }

    pub(crate) fn of(&self, doc: &DocId, replica: ReplicaId) -> impl Iterator<Item = Arc<IdUse>> {
        self.all.get(&(doc.clone(), replica)).into_iter().flatten().filter_map(Weak::upgrade)
    }
}
