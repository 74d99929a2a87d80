//! Carries out what a [`Mesh`] decides: dials the addresses in the table of [members](crate::members), closes links, and
//! lets spare seeds rest.

mod addresses;
mod duties;
mod exchange;
mod line;
mod search;
mod stall;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::mesh::{Action, Line, Mesh, Offer};
use crdt::sync::{Config, LinkId, Millis};
use sync_daemon_store::{platform, reserved};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::{Connector, Peers};
use crate::access::identity::is_full_member;
use crate::members::{Daemon, Directory, Failure, Members, Offered};
use crate::neighbours::Neighbour;
use crate::net::address::Target;
use crate::tasks::Tasks;
use crate::wire::Wire;
use addresses::Rules;
use duties::Duties;
use line::Gauge;
pub use search::Search;

const NOT_NEEDED: &str = "this peer is no longer dialed";
const HAS_NEW_TOKEN: &str = "this daemon has a new access token";
/// How many failed dials a member tells the others. Each member has two that should dial it, so a few cover them all.
const MAX_FAILURES: usize = 4;
/// How many characters of a failure's cause are kept.
const MAX_CAUSE: usize = 300;

pub(crate) struct Driver {
    peers: Peers,
    members: Members,
    /// This daemon's address, which may be empty.
    address: String,
    started: Instant,
    mesh: Mutex<Mesh>,
    changed: Notify,
    /// How often the configuration has been reloaded.
    reloads: AtomicU64,
    /// The connection to each learned address.
    wires: Mutex<SortedMap<String, Arc<Wire>>>,
    /// The links to a learned address, whichever side has dialed it. This daemon has shown its token on them.
    learned_links: Mutex<SortedSet<LinkId>>,
    /// The addresses whose last dial has failed, with the earliest failure first.
    failures: Mutex<Vec<Failure>>,
    /// What the table has last been told. Each poll would otherwise cause the next.
    told: Mutex<Option<Told>>,
    duties: Mutex<Duties>,
    search_turn: Arc<tokio::sync::Mutex<()>>,
}

/// What the table needs to know from the mesh.
#[derive(Clone, PartialEq)]
struct Told {
    offer: Result<Offered, String>,
    token_id: Option<String>,
    failures: Vec<Failure>,
}

/// Makes a daemon a member of the mesh that its peers belong to.
pub(crate) fn spawn(peers: &Peers, members: &Members, config: &Config, tasks: &Tasks) {
    // Other members may be writing although none is linked yet.
    peers.0.has_met_daemon.store(true, Ordering::SeqCst);
    let driver = Arc::new(Driver::new(peers.clone(), members.clone(), config));
    let _ = peers.0.mesh.set(Arc::downgrade(&driver));
    if driver.requires_tokens() && peers.dialer().token().is_none() {
        tracing::warn!(
            "this daemon needs an access token to dial the other members of the mesh, and to be dialed"
        );
    }
    members.change(|directory| directory.set_own_rights(!driver.requires_tokens(), None));
    // This puts the daemon's own row into the table before anybody can ask for it.
    driver.poll();
    tasks.spawn(Arc::clone(&driver).check_own_token());

    let neighbours = peers.0.lanes.neighbours();
    let answering = Arc::clone(&driver);
    neighbours.answer(exchange::MEMBERS, move |from, question| {
        exchange::answer(Arc::clone(&answering), from, question)
    });
    let following = Arc::clone(&driver);
    let links = neighbours.for_each(move |neighbour| exchange::follow(Arc::clone(&following), neighbour));
    tasks.spawn_essential("the exchange of members", links);
    tasks.spawn(Arc::clone(&driver).watch_line());
    tasks.spawn_essential("the mesh", driver.run());
}

fn rules(peers: &Peers, own_address: &str) -> Rules {
    let seeds = peers.0.dialed.members().into_iter().map(|member| member.target);
    Rules::new(&Vec::from_iter(seeds.chain(Target::parse(own_address).ok())))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Driver {
    fn new(peers: Peers, members: Members, config: &Config) -> Self {
        let address = config.address.clone();
        let name = match rules(&peers, &address).check(&address) {
            Ok(_) => address.clone(),
            Err(reason) => {
                tracing::info!(%address, reason, "this member only dials out; --public-url offers an address");
                platform::store_of(config.id).to_string()
            }
        };
        let mut mesh = Mesh::new(name, reserved::strip(&config.interest));
        mesh.set_accepted(!peers.0.dialed.connector().handshake.requires_tokens);
        mesh.set_line(Line::Untried);
        Driver {
            peers,
            members,
            address,
            started: Instant::now(),
            mesh: Mutex::new(mesh),
            changed: Notify::new(),
            reloads: AtomicU64::new(0),
            wires: Mutex::default(),
            learned_links: Mutex::default(),
            failures: Mutex::default(),
            told: Mutex::default(),
            duties: Mutex::default(),
            search_turn: Arc::default(),
        }
    }

    /// A reload may have mended this daemon's certificate or its token, so the members that have failed try again.
    pub(crate) fn renew_offer(&self) {
        self.reloads.fetch_add(1, Ordering::Relaxed);
        self.changed.notify_one();
    }

    /// Ends the links that rest on this daemon's previous token. Whichever side has dialed them does so again.
    pub(crate) fn renew_links(self: &Arc<Self>) {
        let links = std::mem::take(&mut *lock(&self.learned_links));
        for neighbour in self.peers.0.lanes.neighbours().all() {
            if links.contains(&neighbour.link()) {
                neighbour.disconnect(HAS_NEW_TOKEN);
            }
        }
        tokio::spawn(Arc::clone(self).check_own_token());
    }

    fn note_learned_link(&self, neighbour: &Neighbour) {
        let current = SortedSet::from_iter(self.peers.0.lanes.neighbours().all().iter().map(Neighbour::link));
        let mut links = lock(&self.learned_links);
        links.retain(|link| current.contains(link));
        links.insert(neighbour.link());
    }

    async fn check_own_token(self: Arc<Self>) {
        let verifier = self.connector().handshake.verifier.clone().filter(|_| self.requires_tokens());
        let Some((verifier, token)) = verifier.zip(self.peers.dialer().token()) else { return };
        // If the token is refused, the other members report that when they dial.
        if let Ok(granted) = verifier.check(&token.to_string()).await {
            let user = granted.subject().map(ToString::to_string);
            self.members.change(|directory| directory.set_own_rights(is_full_member(&granted), user));
        }
    }

    /// A warning for each member that is revoked but still connected, which happens if another has not heard of that.
    pub(crate) fn revoked_members(&self) -> Vec<String> {
        let Some(verifier) = &self.connector().handshake.verifier else { return Vec::new() };
        let is_revoked = |daemon: &&Daemon| {
            verifier.trust_until_revoked(daemon.user.as_deref(), daemon.token_id.as_deref()).is_withdrawn()
        };
        let warning = |daemon: &Daemon| {
            format!(
                "{} is revoked, but keeps syncing with a member that has not heard of that, or runs release 0.6.0",
                daemon.name
            )
        };
        self.members.read(|directory| directory.connected().filter(is_revoked).map(warning).collect())
    }

    fn mesh(&self) -> MutexGuard<'_, Mesh> {
        lock(&self.mesh)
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

    /// The learned address that has led to a neighbour.
    fn learned_as(&self, neighbour: &Neighbour) -> Option<String> {
        let wires = lock(&self.wires);
        let found = wires.iter().find(|(_, wire)| std::ptr::eq(Arc::as_ptr(wire), neighbour.wire()));
        found.map(|(address, _)| address.clone())
    }

    async fn run(self: Arc<Self>) {
        let mut table = self.members.changes();
        loop {
            let deadline = self.poll();
            let pause = Duration::from_millis(deadline.unwrap_or(0).saturating_sub(self.now()));
            tokio::select! {
                biased; // deterministic, so that simulations are reproducible
                () = self.changed.notified() => {}
                Ok(()) = table.changed() => {}
                () = self.peers.0.dialed.replaced() => {}
                () = sleep(pause), if deadline.is_some() => {}
            }
        }
    }

    /// Tells the mesh what is known about this member's line.
    async fn watch_line(self: Arc<Self>) {
        let mut gauge = Gauge::new(self.peers.dialer().clone());
        let mut told = Line::Untried;
        loop {
            let seeds = self.peers.statuses();
            // If all sites of a hub are slow, its own line looks the same. So only a member with a seed can count as slow.
            let has_seeds = !self.peers.0.dialed.members().is_empty();
            let links = if has_seeds { self.links_on_line() } else { Vec::new() };
            let undialed = self.mesh().undialed().to_vec();
            let undialed = Vec::from_iter(undialed.iter().filter_map(|address| Target::parse(address).ok()));
            let mut line = gauge.look(&links, &undialed).await;

            let is_seed_coming = seeds.iter().any(|seed| seed.error.is_none());
            if !has_seeds || line == Line::Untried && links.is_empty() && !is_seed_coming {
                line = Line::Fast;
            }
            match (std::mem::replace(&mut told, line), line) {
                (before, _) if before == line => continue,
                (_, Line::Slow) => tracing::info!(
                    "this member keeps to one link, because of a slow line or a large first sync"
                ),
                (Line::Slow, _) => tracing::info!("this member no longer keeps to one link"),
                _ => {}
            }
            self.change(|mesh| mesh.set_line(line));
        }
    }

    /// A paired device or an app's own transport does not use the line.
    fn links_on_line(&self) -> Vec<Neighbour> {
        let mut links = self.peers.0.lanes.neighbours().all();
        links.retain(|link| link.device().is_none() && !link.is_app_stream() && !link.wire().is_closed());
        links
    }

    /// The replica id of the one member that this one relies on, if its line is slow.
    fn uplink(&self) -> Option<String> {
        let link = self.mesh().uplink()?;
        let neighbours = self.peers.0.lanes.neighbours().all();
        neighbours.iter().find(|it| it.link() == link).map(|it| it.peer().id.to_string())
    }

    /// Returns the next deadline.
    fn poll(self: &Arc<Self>) -> Option<Millis> {
        let rules = self.rules();
        let uplink = self.uplink();
        let (offers, table_cursor) = self.members.read(|directory| {
            (usable_offers(directory, &rules, &directory.backbone(uplink.as_deref())), directory.cursor())
        });
        let seeds = self.shared_seeds();
        let mut mesh = self.mesh();
        mesh.set_seeds(seeds);
        mesh.retain_offers(|address| offers.contains_key(address));
        for (offer, _) in offers.values() {
            mesh.handle_offer(offer);
        }
        mesh.set_reached(
            offers.into_iter().filter_map(|(address, (_, url))| Some((address, url?))).collect(),
        );
        let actions = mesh.poll(self.now());
        let spare = mesh.spare_seeds();
        let deadline = mesh.next_deadline();
        let (watched, unwatched) = mesh.watched_links();
        // Nobody dials a member again that its ring no longer needs, so its failure could never be cleared.
        lock(&self.failures).retain(|failure| mesh.has_skipped(&failure.address));
        drop(mesh);

        let neighbours = self.peers.0.lanes.neighbours().all();
        let mut duties = lock(&self.duties);
        duties.assign(&neighbours, &watched, &unwatched);
        duties.handle_table(&neighbours, table_cursor);
        drop(duties);

        self.tell_table();
        self.peers.0.dialed.set_resting(spare);
        for action in actions {
            match action {
                Action::Dial { address, is_retry } => {
                    // The link outlasts the peer's tasks, so that it can deliver the last edits.
                    tokio::spawn(Arc::clone(self).dial(address, is_retry));
                }
                Action::Close(link) => {
                    if let Some(neighbour) = neighbours.iter().find(|it| it.link() == link) {
                        neighbour.disconnect(NOT_NEEDED);
                    }
                }
            }
        }
        deadline
    }

    fn tell_table(&self) {
        let verifier = self.connector().handshake.verifier.as_ref();
        let token = self.peers.dialer().token();
        let token_id = verifier.zip(token).and_then(|(it, token)| it.holder_in(&token.to_string()).token_id);
        let current = Told { offer: self.own_offer(), token_id, failures: self.failures_to_tell() };
        let mut told = lock(&self.told);
        if told.as_ref() != Some(&current) {
            *told = Some(current.clone());
            self.members.change(|directory| {
                directory.set_offer(current.offer, current.token_id);
                directory.set_failures(current.failures);
            });
        }
    }

    fn own_offer(&self) -> Result<Offered, String> {
        if let Err(reason) = self.rules().check(&self.address) {
            return Err(format!("its own is of no use ({reason}), and --public-url names no other"));
        }
        let Offer { prefixes, seeds, is_slow, .. } = self.mesh().own_offer();
        Ok(Offered {
            number: self.reloads.load(Ordering::Relaxed),
            prefixes,
            seeds,
            is_slow,
            uplink: self.uplink(),
        })
    }

    /// That a missing member cannot be dialed is no news.
    fn failures_to_tell(&self) -> Vec<Failure> {
        let mut failures = lock(&self.failures).clone();
        if !failures.is_empty() {
            self.members.read(|directory| {
                let offering = directory.offering();
                let is_connected = |(_, daemon): &(u64, &Daemon)| directory.reaches(&daemon.replica);
                failures.retain(|failure| offering.get(failure.address.as_str()).is_some_and(is_connected));
            });
        }
        failures.truncate(MAX_FAILURES);
        failures
    }

    /// The configured peers for which another member's link is as good as this one's. A query makes a link special.
    fn shared_seeds(&self) -> Vec<String> {
        let rules = self.rules();
        let mut members = self.peers.0.dialed.members();
        members.retain(|member| !member.address.contains('?') && rules.is_shared(&member.target));
        members.iter().map(|member| member.target.url()).collect()
    }

    async fn dial(self: Arc<Self>, address: String, is_retry: bool) {
        let member =
            self.members.read(|it| it.offering().get(address.as_str()).map(|(_, it)| Daemon::clone(it)));
        let mut cause = None;
        if let Some((member, target)) = member.zip(self.rules().check(&address).ok()) {
            let opened = |wire: Arc<Wire>| {
                lock(&self.wires).insert(address.clone(), wire);
                lock(&self.failures).retain(|failure| failure.address != address);
            };
            let result = self.connector().link_once(&target, &member, is_retry, opened).await;
            cause = result.err().map(|failure| failure.to_string());
        }
        lock(&self.wires).remove(&address);
        if let Some(reason) = cause.as_ref().filter(|_| !is_retry) {
            tracing::info!(%address, %reason, "cannot reach a member of the mesh");
        }
        // Both in one step, because a poll drops the failure of a member that it has not skipped.
        self.change(|mesh| {
            mesh.handle_dial_end(self.now(), &address);
            if let Some(cause) = cause {
                self.note_failure(address, &cause);
            }
        });
    }

    fn note_failure(&self, address: String, cause: &str) {
        let cause = cause.chars().take(MAX_CAUSE).collect();
        let mut failures = lock(&self.failures);
        match failures.iter_mut().find(|failure| failure.address == address) {
            Some(known) => known.cause = cause,
            None => failures.push(Failure { address, cause }),
        }
    }
}

/// The offers in the table whose addresses this daemon may dial, each with the URL of that address if the `backbone` leads to
/// its member.
fn usable_offers(
    directory: &Directory,
    rules: &Rules,
    backbone: &SortedSet<String>,
) -> SortedMap<String, (Offer, Option<String>)> {
    let mut offers = SortedMap::new();
    for (address, (serial, daemon)) in directory.offering() {
        let (Some(offered), Ok(target)) = (daemon.offer.clone(), rules.check(address)) else { continue };
        let Offered { prefixes, seeds, is_slow, uplink, .. } = offered;
        // A link to a leaf says nothing about a way to the others, since that link is the one that may have to go.
        let is_reached = backbone.contains(uplink.as_ref().unwrap_or(&daemon.replica));
        let is_leaf = uplink.is_some();
        let offer = Offer { serial, address: address.to_owned(), prefixes, seeds, is_slow, is_leaf };
        offers.insert(address.to_owned(), (offer, is_reached.then(|| target.url())));
    }
    offers
}
