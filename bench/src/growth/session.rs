//! [`Session`]: two replicas of a document, as an app would hold them.

use std::hint::black_box;

use anyhow::ensure;
use crdt::doc::{Subscription, Tx, UndoManager, UndoOptions};
use crdt::tree::NodeId;
use crdt::{Delta, Doc, Replicated};

use crate::random::{Random, replica};

/// Both replicas have a subscriber, which receives patches and conflicts. The local one has an undo manager.
pub(super) struct Session {
    pub(super) local: Doc,
    pub(super) remote: Doc,
    undo: UndoManager,
    _subscriptions: [Subscription; 2],
    /// The size with which the document was built.
    pub(super) size: usize,
    /// The number of operations so far.
    pub(super) steps: usize,
    /// The nodes that the tree had at the start, in the order of its rows.
    pub(super) nodes: Vec<NodeId>,
    random: Random,
    now: u64,
}

impl Session {
    pub(super) fn new(mut local: Doc, size: usize) -> Self {
        local.set_author(replica(1 << 24));
        let mut remote = local.fork(replica(1 << 25));
        let subscribe = |doc: &mut Doc| {
            doc.report_sets_as_splices();
            doc.subscribe(|change| _ = black_box(change))
        };
        Session {
            _subscriptions: [subscribe(&mut local), subscribe(&mut remote)],
            undo: UndoManager::new(&mut local, UndoOptions::default()),
            nodes: local.tree("tree").iter().flat_map(|tree| tree.walk()).map(|(_, node)| node).collect(),
            local,
            remote,
            size,
            steps: 0,
            random: Random::new(3),
            now: 1_800_000_000_000,
        }
    }

    /// Runs an operation, which gets a random number below half the size.
    pub(super) fn step(&mut self, operation: fn(&mut Session, usize)) {
        let random = self.random.below(self.size / 2);
        operation(self, random);
        self.steps += 1;
    }

    /// A time at which a new undo step starts.
    fn tick(&mut self) -> u64 {
        self.now += 1_000;
        self.now
    }

    /// Makes a local transaction, and sends it to the remote replica.
    pub(super) fn edit<R>(&mut self, edit: impl FnOnce(&mut Tx<'_>) -> R) -> R {
        let now = self.tick();
        let result = self.local.transact(now, edit);
        send(&self.local, &mut self.remote);
        result
    }

    /// Makes a transaction on each replica, and then exchanges them.
    pub(super) fn edit_both(&mut self, edit: impl Fn(&mut Tx<'_>)) {
        self.remote.transact(self.now, &edit);
        self.edit(edit);
        send(&self.remote, &mut self.local);
    }

    /// Undoes the last local transaction, and sends that to the remote replica.
    pub(super) fn undo(&mut self) {
        let now = self.tick();
        assert!(self.undo.undo(&mut self.local, now), "nothing to undo");
        send(&self.local, &mut self.remote);
    }

    pub(super) fn check(&self) -> anyhow::Result<()> {
        ensure!(self.local.value() == self.remote.value(), "the replicas differ");
        Ok(())
    }
}

fn send(from: &Doc, to: &mut Doc) {
    let message = from.delta_since(to.version()).to_bytes();
    to.apply(&Delta::from_bytes(&message).expect("a delta")).expect("a delta that fits");
}
