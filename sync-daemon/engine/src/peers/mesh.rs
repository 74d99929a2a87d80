//! Carries out what a [`Mesh`] decides: dials learned addresses, closes links, and lets spare seeds rest.

mod addresses;
mod exchange;
mod offers;

use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use crdt::sync::internal::mesh::{Action, Mesh};
use crdt::sync::{Config, Millis};
use sync_daemon_store::internal::{platform, reserved};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};

use super::{Connector, Peers};
use crate::neighbours::Neighbour;
use crate::net::address::Target;
use crate::status::MemberStatus;
use crate::tasks::Tasks;
use crate::wire::Wire;
use addresses::Rules;
use offers::Offers;

const NOT_NEEDED: &str = "this peer is no longer dialed";
/// The pause after the addresses could not be saved.
const SAVE_AGAIN_AFTER: Duration = Duration::from_secs(60);

pub(crate) struct Driver {
    peers: Peers,
    /// This daemon's address, which may be empty.
    address: String,
    started: Instant,
    mesh: Mutex<Mesh>,
    changed: Notify,
    /// The cursor of the mesh's directory.
    cursor: watch::Sender<u64>,
    /// The connection to each learned address.
    wires: Mutex<SortedMap<String, Arc<Wire>>>,
}

/// Makes a daemon a member of the mesh that its peers belong to.
pub(crate) fn spawn(peers: &Peers, config: &Config, data_dir: Option<PathBuf>, tasks: &Tasks) {
    // Other members may be writing although none is linked yet.
    peers.0.has_met_daemon.store(true, Ordering::SeqCst);
    let driver = Arc::new(Driver::new(peers.clone(), config));
    let _ = peers.0.mesh.set(Arc::downgrade(&driver));
    // Whoever dials a daemon grants it everything. So with tokens, it offers its address only once a member has
    // confirmed that its own token grants as much.
    if !driver.requires_tokens() {
        driver.begin_offering();
    } else if peers.dialer().token().is_none() {
        tracing::warn!("this daemon needs an access token to dial the other members of the mesh");
    }
    if let Some(dir) = data_dir {
        driver.learn(Offers::load(&dir));
        tasks.spawn(Arc::clone(&driver).keep_saved(dir));
    }
    let neighbours = peers.0.lanes.neighbours();
    let answering = Arc::clone(&driver);
    neighbours.answer(exchange::MESH, move |from, question| {
        exchange::answer(Arc::clone(&answering), from, question)
    });
    let following = Arc::clone(&driver);
    let links = neighbours.for_each(move |neighbour| exchange::follow(Arc::clone(&following), neighbour));
    tasks.spawn_essential("the exchange of addresses", links);
    tasks.spawn_essential("the mesh", driver.run());
}

fn rules(peers: &Peers, own_address: &str) -> Rules {
    let seeds = peers.0.dialed.members().into_iter().map(|member| member.target);
    Rules::new(&Vec::from_iter(seeds.chain(Target::parse(own_address).ok())))
}

impl Driver {
    fn new(peers: Peers, config: &Config) -> Self {
        let address = config.address.clone();
        let name = match rules(&peers, &address).check(&address) {
            Ok(_) => address.clone(),
            Err(reason) => {
                tracing::info!(%address, reason, "this member only dials out; --public-url offers an address");
                platform::store_of(config.id).to_string()
            }
        };
        let mesh = Mesh::new(name, reserved::strip(&config.interest));
        let store = MemberStatus::id_of(config.id).unwrap_or_default();
        Driver {
            peers,
            address,
            started: Instant::now(),
            mesh: Mutex::new(mesh.with_identity(store, config.name.clone())),
            changed: Notify::new(),
            cursor: watch::Sender::new(0),
            wires: Mutex::default(),
        }
    }

    /// The members with a store that offer an address, sorted by their ids.
    pub(crate) fn offered(&self) -> Vec<MemberStatus> {
        let mut members = SortedMap::new();
        for offer in
            self.mesh().directory().since(0).filter(|offer| !offer.is_retired && !offer.store.is_empty())
        {
            let member = MemberStatus {
                id: offer.store.clone(),
                name: offer.name.clone(),
                address: offer.address.clone(),
                ..MemberStatus::default()
            };
            members.insert(offer.store.clone(), member);
        }
        members.into_values().collect()
    }

    pub(crate) fn retire(&self, member: &MemberStatus) {
        self.change(|mesh| mesh.retire(&member.id));
    }

    pub(crate) fn is_retired(&self, member: &MemberStatus) -> bool {
        self.mesh().directory().is_retired(&member.address)
    }

    pub(crate) fn set_missed(&self, addresses: Vec<String>) {
        self.change(|mesh| mesh.set_missed(self.now(), addresses));
    }

    /// Tells when an offer has changed.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.cursor.subscribe()
    }

    fn mesh(&self) -> MutexGuard<'_, Mesh> {
        self.mesh.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wires(&self) -> MutexGuard<'_, SortedMap<String, Arc<Wire>>> {
        self.wires.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self, change: impl FnOnce(&mut Mesh)) {
        change(&mut self.mesh());
        self.changed.notify_one();
    }

    fn connector(&self) -> &Connector {
        self.peers.0.dialed.connector()
    }

    fn cluster(&self) -> Option<&str> {
        self.connector().handshake.greeting.cluster()
    }

    fn requires_tokens(&self) -> bool {
        self.connector().handshake.requires_tokens
    }

    fn rules(&self) -> Rules {
        rules(&self.peers, &self.address)
    }

    fn now(&self) -> Millis {
        self.started.elapsed().as_millis() as Millis
    }

    fn begin_offering(&self) {
        if self.rules().check(&self.address).is_ok() {
            self.change(Mesh::begin_offering);
        }
    }

    fn learn(&self, offers: Offers) {
        let rules = self.rules();
        let mut offers = offers.within(self.cluster());
        offers.retain(|offer| rules.check(&offer.address).is_ok());
        self.change(|mesh| {
            for offer in offers {
                mesh.handle_offer(&Arc::new(offer));
            }
        });
    }

    /// The learned address that has led to a neighbour.
    fn learned_as(&self, neighbour: &Neighbour) -> Option<String> {
        let wires = self.wires();
        let found = wires.iter().find(|(_, wire)| std::ptr::eq(Arc::as_ptr(wire), neighbour.wire()));
        found.map(|(address, _)| address.clone())
    }

    async fn run(self: Arc<Self>) {
        loop {
            let deadline = self.poll();
            let pause = Duration::from_millis(deadline.unwrap_or(0).saturating_sub(self.now()));
            tokio::select! {
                biased; // deterministic, so that simulations are reproducible
                () = self.changed.notified() => {}
                () = self.peers.0.dialed.replaced() => {}
                () = sleep(pause), if deadline.is_some() => {}
            }
        }
    }

    /// Returns the next deadline.
    fn poll(self: &Arc<Self>) -> Option<Millis> {
        let seeds = self.shared_seeds();
        let mut mesh = self.mesh();
        mesh.set_seeds(seeds);
        let actions = mesh.poll(self.now());
        let spare = mesh.spare_seeds();
        let cursor = mesh.directory().cursor();
        let deadline = mesh.next_deadline();
        drop(mesh);

        self.cursor.send_if_modified(|known| std::mem::replace(known, cursor) != cursor);
        self.peers.0.dialed.set_resting(spare);
        for action in actions {
            match action {
                Action::Dial { address, is_retry } => {
                    // The link outlasts the peer's tasks, so that it can deliver the last edits.
                    tokio::spawn(Arc::clone(self).dial(address, is_retry));
                }
                Action::Close(link) => {
                    let neighbours = self.peers.0.lanes.neighbours().all();
                    if let Some(neighbour) = neighbours.iter().find(|it| it.link() == link) {
                        neighbour.disconnect(NOT_NEEDED);
                    }
                }
            }
        }
        deadline
    }

    /// The configured peers for which another member's link is as good as this one's. A query makes a link special.
    fn shared_seeds(&self) -> Vec<String> {
        let rules = self.rules();
        let mut members = self.peers.0.dialed.members();
        members.retain(|member| !member.address.contains('?') && rules.is_shared(&member.target));
        members.iter().map(|member| member.target.url()).collect()
    }

    async fn dial(self: Arc<Self>, address: String, is_retry: bool) {
        if let Ok(target) = self.rules().check(&address) {
            let opened = |wire: Arc<Wire>| drop(self.wires().insert(address.clone(), wire));
            if let Err(reason) = self.connector().link_once(&target, is_retry, opened).await
                && !is_retry
            {
                tracing::info!(%address, %reason, "cannot reach a member of the mesh");
            }
        }
        self.wires().remove(&address);
        self.change(|mesh| mesh.handle_dial_end(self.now(), &address));
    }

    async fn keep_saved(self: Arc<Self>, dir: PathBuf) {
        let mut cursors = self.cursor.subscribe();
        loop {
            let offers = Offers::since(0, self.mesh().directory(), self.cluster());
            if let Err(error) = offers.save(dir.clone()).await {
                tracing::warn!(%error, "cannot save the addresses of the mesh");
                sleep(SAVE_AGAIN_AFTER).await;
            } else if cursors.changed().await.is_err() {
                return;
            }
        }
    }
}
