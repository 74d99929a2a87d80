//! [`Session`]: two replicas of a document, as an app would hold them.

use std::hint::black_box;

use anyhow::ensure;
use crdt::counter::BoundedCounter;
use crdt::doc::{Subscription, Tx, UndoManager, UndoOptions};
use crdt::tree::NodeId;
use crdt::typed::TypedDoc;
use crdt::{Delta, Doc, ReplicaId, Replicated, VersionVector};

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
    /// The number of parts of the running operation, by which its time is divided.
    parts: usize,
    stock: Option<Stock>,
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
            parts: 1,
            stock: None,
            random: Random::new(3),
            now: 1_800_000_000_000,
        }
    }

    /// Runs an operation, which gets a random number below half the size. Returns the number of its parts.
    pub(super) fn step(&mut self, operation: fn(&mut Session, usize)) -> usize {
        let random = self.random.below(self.size / 2);
        operation(self, random);
        self.steps += 1;
        std::mem::replace(&mut self.parts, 1)
    }

    /// Reports the time of the running operation for each of its parts, because their number grows with the size.
    pub(super) fn count_as(&mut self, parts: usize) {
        self.parts = parts;
    }

    /// A bounded counter after as many restarts as the size says. The first call builds it.
    pub(super) fn stock(&mut self) -> &mut Stock {
        self.stock.get_or_insert_with(|| Stock::new(self.size))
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

    /// Makes a transaction on each replica, and then exchanges them. Returns their versions before the exchange.
    pub(super) fn edit_both(&mut self, edit: impl Fn(&mut Tx<'_>)) -> [VersionVector; 2] {
        self.remote.transact(self.now, &edit);
        let remote = self.remote.version().clone();
        self.edit(edit);
        let local = self.local.version().clone();
        send(&self.remote, &mut self.local);
        [local, remote]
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

/// A bounded counter, which needs a typed document.
pub(super) struct Stock {
    doc: TypedDoc,
    starts: usize,
}

impl Stock {
    fn new(restarts: usize) -> Self {
        let mut doc = TypedDoc::new(replica(0));
        doc.set_site(ReplicaId::from_u128(9 << 100));
        doc.update(0, |stock: &mut BoundedCounter, cx| stock.add(1 << 40, cx)).expect("a counter");
        let mut stock = Stock { doc, starts: 0 };
        (0..restarts).for_each(|_| stock.restart_and_take());
        stock
    }

    pub(super) fn restart_and_take(&mut self) {
        self.starts += 1;
        self.doc.set_author(replica(self.starts));
        let taken = self.doc.update(0, |stock: &mut BoundedCounter, cx| stock.take(1, cx));
        taken.expect("a counter").expect("enough rights");
    }
}

fn send(from: &Doc, to: &mut Doc) {
    let message = from.delta_since(to.version()).to_bytes();
    to.apply(&Delta::from_bytes(&message).expect("a delta")).expect("a delta that fits");
}
