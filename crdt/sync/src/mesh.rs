//! [`Mesh`]: decides which members a daemon links to.
//!
//! Every member knows all offered addresses, whose hashes put them in order on two rings. On each ring, it keeps a link to
//! the next member that answers, and keeps trying those that it has skipped. So the members that can reach each other are
//! connected, the halves of a partition find each other again, and a whole mesh has nothing to say.
//!
//! A member does this for each of its prefixes, among those that carry all of that prefix. No document therefore depends on
//! a member that does not carry it.
//!
//! A member whose line is slow would use that line once for each link. So it leaves the rings, and becomes a *leaf* with one
//! link, its *uplink*, to a member that is not slow. The others dial a leaf only if they have no other way to its uplink.
//!
//! How the offers spread is up to the caller. A daemon has them in its table of members.

#[cfg(test)]
mod laws;
mod offer;
#[cfg(test)]
mod tests;

use crdt_core::internal::sorted::{SortedMap, SortedSet};

use crate::jitter::Jitter;
use crate::{Interest, LinkId, Millis};
pub use offer::Offer;
use offer::{Entry, RINGS, hash, places};

/// How many of the members that share a seed stay linked to it in any case.
const SEED_LINKS: usize = 8;
/// The most members that are dialed at once on a ring, to get past a long row of absent ones.
const MAX_DIALS: usize = 8;
/// The limits of the pause between retries. All skipped members share it, so their number adds no traffic.
const MIN_PAUSE: Millis = 1_000;
const MAX_PAUSE: Millis = 1_800_000;
const MAX_PAUSE_WITHOUT_LINKS: Millis = 10_000;

/// Why a link exists.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Origin {
    /// This member is configured to dial it.
    Seed,
    /// It follows from an [`Action::Dial`].
    Learned,
    /// The other side wants it.
    Incoming,
}

/// What a member knows about its own line.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Line {
    /// Its first link has yet to show that. Until then, it dials no other member.
    Untried,
    /// Nothing suggests that it is slow.
    Fast,
    /// The member keeps to one link.
    Slow,
}

/// What the shell must do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    /// Make one attempt, and call [`Mesh::handle_dial_end`] when it has failed or its link has ended.
    Dial {
        /// What the member has offered.
        address: String,
        /// Whether nothing waits for this attempt, so that it may take long.
        is_retry: bool,
    },
    /// End a learned link.
    Close(LinkId),
}

#[derive(Debug)]
struct Link {
    member: Option<String>,
    origin: Origin,
    /// Whether the other side has dialed it as its seed, and so will not close it.
    is_their_seed: bool,
}

/// The result of walking along the rings.
#[derive(Default)]
struct Choice {
    keep: SortedSet<String>,
    /// Those of them that come next on the first ring.
    successors: SortedSet<String>,
    dial: SortedSet<String>,
    skipped: SortedSet<String>,
}

/// One member's view of a mesh. After any change, and at [`next_deadline`](Self::next_deadline), call [`poll`](Self::poll)
/// and then [`spare_seeds`](Self::spare_seeds).
#[derive(Debug)]
pub struct Mesh {
    address: String,
    places: [u64; RINGS],
    interest: Interest,
    seeds: Vec<String>,
    /// The names of further documents for which it needs links.
    sought: Vec<String>,
    /// The offers by their addresses, including this member's own.
    offers: SortedMap<String, Entry>,
    links: SortedMap<LinkId, Link>,
    /// The dials that have not ended, and those of them that are being closed on purpose.
    dials: SortedSet<String>,
    closing: SortedSet<String>,
    /// The members that did not answer, with the time of the last attempt.
    absent: SortedMap<String, Millis>,
    /// Those of them that a ring needs.
    skipped: SortedSet<String>,
    last_loss: Millis,
    retry_at: Option<Millis>,
    is_accepted: bool,
    line: Line,
    /// The members that are reached without a leaf's help, by their addresses, with the names that they have as seeds.
    reached: SortedMap<String, String>,
    /// The results of the last poll.
    uplink: Option<LinkId>,
    successors: SortedSet<String>,
    undialed: Vec<String>,
    jitter: Jitter,
}

impl Mesh {
    /// A member that knows no other. One that cannot be dialed passes any unique text as its `address`.
    pub fn new(address: String, interest: Interest) -> Self {
        Mesh {
            places: places(&address),
            jitter: Jitter::new(hash(&address)),
            address,
            interest,
            seeds: Vec::new(),
            sought: Vec::new(),
            offers: SortedMap::new(),
            links: SortedMap::new(),
            dials: SortedSet::new(),
            closing: SortedSet::new(),
            absent: SortedMap::new(),
            skipped: SortedSet::new(),
            last_loss: 0,
            retry_at: None,
            is_accepted: false,
            line: Line::Fast,
            reached: SortedMap::new(),
            uplink: None,
            successors: SortedSet::new(),
            undialed: Vec::new(),
        }
    }

    /// What this member would offer to the others. Once it does, the offer comes back through
    /// [`handle_offer`](Self::handle_offer).
    pub fn own_offer(&self) -> Offer {
        let seeds = SortedSet::from_iter(self.seeds.iter().map(|seed| hash(seed)));
        Offer {
            serial: 0,
            address: self.address.clone(),
            prefixes: self.interest.outermost().into_iter().map(str::to_owned).collect(),
            seeds: seeds.into_iter().collect(),
            is_slow: self.line == Line::Slow,
            is_leaf: self.uplink.is_some(),
        }
    }

    /// Says whether the others have accepted this member's token. Until then it dials them itself, in order to show it.
    pub fn set_accepted(&mut self, is_accepted: bool) {
        self.is_accepted = is_accepted;
    }

    /// Says what is known about this member's own line.
    pub fn set_line(&mut self, line: Line) {
        self.line = line;
    }

    /// The addresses that the last poll would have dialed, had the line been tried.
    pub fn undialed(&self) -> &[String] {
        &self.undialed
    }

    /// Names the members to which a path of links leads that passes through no leaf, and the leaves whose uplink is one of them.
    /// Each address comes with the name that [`set_seeds`](Self::set_seeds) would give it.
    pub fn set_reached(&mut self, reached: SortedMap<String, String>) {
        self.reached = reached;
    }

    /// The one link that this member relies on, if it is a leaf.
    pub fn uplink(&self) -> Option<LinkId> {
        self.uplink
    }

    /// Divides the links to members into those that must be watched for silence, and the rest. A member
    /// watches its seeds, or else its successors, so the watched links of all members connect the mesh.
    pub fn watched_links(&self) -> (Vec<LinkId>, Vec<LinkId>) {
        let has_seed = self.links.values().any(|link| link.origin == Origin::Seed && link.member.is_some());
        let (mut watched, mut rest) = (Vec::new(), Vec::new());
        for (id, link) in &self.links {
            let Some(member) = &link.member else { continue };
            if link.origin == Origin::Seed || !has_seed && self.successors.contains(member) {
                watched.push(*id);
            } else {
                rest.push(*id);
            }
        }
        (watched, rest)
    }

    /// Names the configured peers that this member may also reach through others.
    pub fn set_seeds(&mut self, seeds: Vec<String>) {
        self.seeds = seeds;
    }

    /// Names documents that this member does not carry, but for which it needs a link to a member that does.
    pub fn set_sought(&mut self, names: Vec<String>) {
        self.sought = names;
    }

    /// Takes an offer from a trusted source. It replaces an earlier one for its address.
    pub fn handle_offer(&mut self, offer: &Offer) {
        if self.offers.get(&offer.address).is_some_and(|known| known.offer == *offer) {
            return;
        }
        self.absent.remove(&offer.address);
        let entry = Entry { offer: offer.clone(), places: places(&offer.address) };
        self.offers.insert(offer.address.clone(), entry);
    }

    /// Forgets the offers whose addresses fail a test.
    pub fn retain_offers(&mut self, is_offered: impl Fn(&str) -> bool) {
        self.offers.retain(|address, _| is_offered(address));
    }

    /// Takes note of a link to a daemon, with its address if it is a trusted member.
    pub fn handle_link_up(&mut self, link: LinkId, member: Option<String>, origin: Origin) {
        // Whatever has kept this one away may have kept the others away too.
        if member.as_ref().is_some_and(|member| self.absent.contains_key(member)) {
            self.absent.clear();
        }
        let is_their_seed = self.links.get(&link).is_some_and(|known| known.is_their_seed);
        self.links.insert(link, Link { member, origin, is_their_seed });
    }

    /// Takes note that the other side of an incoming link has this member as its seed.
    pub fn handle_seed_link(&mut self, link: LinkId) {
        if let Some(link) = self.links.get_mut(&link) {
            link.is_their_seed = true;
        }
    }

    /// Takes note that a link has ended.
    pub fn handle_link_down(&mut self, link: LinkId) {
        self.links.remove(&link);
        if self.links.is_empty() {
            self.retry_at = None;
        }
    }

    /// Takes note that an [`Action::Dial`] has failed, or that its link has ended.
    pub fn handle_dial_end(&mut self, now: Millis, address: &str) {
        self.dials.remove(address);
        if self.closing.remove(address) {
            return;
        }
        if self.absent.insert(address.to_owned(), now).is_none() {
            self.last_loss = now;
            self.retry_at = None;
        }
    }

    /// When to poll although nothing has happened. A whole mesh has no deadline.
    pub fn next_deadline(&self) -> Option<Millis> {
        self.retry_at
    }

    /// Whether the last poll has wanted a link to this address, which has not answered.
    pub fn has_skipped(&self, address: &str) -> bool {
        self.skipped.contains(address)
    }

    /// Whether a member is being dialed that has neither answered nor been skipped.
    pub fn is_dialing(&self) -> bool {
        let is_pending = |address: &String| {
            let has_ended = self.absent.contains_key(address) || self.closing.contains(address);
            !has_ended && !self.has_link(address, Origin::Learned)
        };
        self.dials.iter().any(is_pending)
    }

    /// Returns what to do now.
    pub fn poll(&mut self, now: Millis) -> Vec<Action> {
        self.absent.retain(|address, _| self.offers.contains_key(address));
        let mut choice = Choice::default();
        if self.line == Line::Slow {
            self.look_for_uplink(&mut choice);
        }
        self.uplink = self.dialed_link_among(&choice.keep);
        // Until a slow member has an uplink, it keeps its place on the rings.
        if self.uplink.is_none() {
            for prefix in self.prefixes() {
                for ring in 0..RINGS {
                    self.walk(ring, self.linked(), |offer| offer.carries(prefix), &mut choice);
                }
            }
        }
        let mut actions = self.close_all_but(&choice.keep);
        self.successors = choice.successors;
        self.skipped = choice.skipped;
        let retry = self.due_retry(now);
        self.undialed.clear();
        // Somebody is waiting for a sought document.
        if self.line == Line::Untried && self.sought.is_empty() {
            self.undialed.extend(choice.dial);
            return actions;
        }
        for address in choice.dial.into_iter().chain(retry) {
            if self.dials.insert(address.clone()) {
                actions.push(Action::Dial { is_retry: self.absent.contains_key(&address), address });
            }
        }
        actions
    }

    /// The seeds that need no link now, because a neighbour of a higher rank has them too. That one is linked to the seed
    /// or relies on a still higher one, so a path remains.
    pub fn spare_seeds(&self) -> Vec<String> {
        if self.line == Line::Slow {
            return self.seeds_behind_uplink();
        }
        // Nobody relies on a member without an offer, so it has the lowest rank.
        let rank = self.offers.get(&self.address).map(|own| own.places);
        let is_spare = |seed: &&String| {
            let seed = hash(seed);
            let stands_in = |entry: &&Entry| {
                Some(entry.places) > rank && entry.offer.seeds.contains(&seed) && !entry.offer.is_slow
            };
            let has_path = |prefix: &str| {
                let others = self.linked().filter(|entry| !self.has_link(&entry.offer.address, Origin::Seed));
                others.filter(stands_in).any(|entry| entry.offer.carries(prefix))
            };
            let is_crowded = self.offers.values().filter(stands_in).nth(SEED_LINKS - 1).is_some();
            is_crowded && self.prefixes().all(has_path)
        };
        self.seeds.iter().filter(is_spare).cloned().collect()
    }

    /// The seeds that a leaf reaches through its uplink.
    fn seeds_behind_uplink(&self) -> Vec<String> {
        let Some(uplink) = self.uplink.and_then(|id| self.links.get(&id)) else { return Vec::new() };
        let behind = self.reached.iter().filter(|(address, _)| uplink.member.as_ref() != Some(address));
        behind.map(|(_, name)| name).filter(|name| self.seeds.contains(name)).cloned().collect()
    }

    /// Keeps one link to a member that is not slow and carries all that this one needs, or looks for one. A seed comes first.
    fn look_for_uplink(&self, choice: &mut Choice) {
        let will_do = |offer: &Offer| !offer.is_slow && self.prefixes().all(|prefix| offer.carries(prefix));
        let dialed = |origin| {
            let links = self.links.values().filter(move |link| link.origin == origin);
            links.filter_map(|link| self.offers.get(link.member.as_ref()?))
        };
        match dialed(Origin::Seed).find(|entry| will_do(&entry.offer)) {
            Some(seed) => _ = choice.keep.insert(seed.offer.address.clone()),
            // An incoming link does not count, because the other side closes that once this member is a leaf.
            None => self.walk(0, dialed(Origin::Learned), will_do, choice),
        }
    }

    fn dialed_link_among(&self, members: &SortedSet<String>) -> Option<LinkId> {
        let is_kept = |link: &Link| link.member.as_ref().is_some_and(|member| members.contains(member));
        let dialed = self.links.iter().filter(|(_, link)| link.origin != Origin::Incoming && is_kept(link));
        // If a seed has been learned as well, that second link is about to be closed.
        dialed.min_by_key(|(_, link)| link.origin != Origin::Seed).map(|(id, _)| *id)
    }

    /// What this member needs links for. A single name counts as a prefix.
    fn prefixes(&self) -> impl Iterator<Item = &str> {
        let names = self.interest.names.iter().map(|name| name.as_str());
        let sought = self.sought.iter().map(String::as_str);
        self.interest.outermost().into_iter().chain(names).chain(sought)
    }

    /// The other members to which there is a link. One that has not been accepted yet must dial, to show its token.
    fn linked(&self) -> impl Iterator<Item = &Entry> {
        let links = self.links.values().filter(|link| self.is_accepted || link.origin != Origin::Incoming);
        let members = links.filter_map(|link| link.member.as_deref());
        members.filter(|member| *member != self.address).filter_map(|member| self.offers.get(member))
    }

    fn has_link(&self, member: &str, origin: Origin) -> bool {
        self.links.values().any(|link| link.origin == origin && link.member.as_deref() == Some(member))
    }

    /// Keeps the nearest of the `linked` members on a ring that `will_do`, and looks for a nearer one.
    fn walk<'a>(
        &self,
        ring: usize,
        linked: impl Iterator<Item = &'a Entry>,
        will_do: impl Fn(&Offer) -> bool,
        choice: &mut Choice,
    ) {
        let distance = |entry: &Entry| entry.places[ring].wrapping_sub(self.places[ring]);
        let carries = |entry: &&Entry| will_do(&entry.offer);
        // A leaf does not continue the ring.
        let (leaves, others): (Vec<_>, Vec<_>) =
            linked.filter(carries).partition(|entry| entry.offer.is_leaf);
        let nearest = others.into_iter().min_by_key(|entry| distance(entry));
        choice.keep.extend(nearest.map(|entry| entry.offer.address.clone()));
        if ring == 0 {
            choice.successors.extend(nearest.map(|entry| entry.offer.address.clone()));
        }

        let gap = 1..nearest.map_or(u64::MAX, distance);
        let nearer = self.offers.values().filter(|entry| gap.contains(&distance(entry))).filter(carries);
        let nearer =
            nearer.filter(|entry| !entry.offer.is_leaf || !self.reached.contains_key(&entry.offer.address));
        let nearer = SortedMap::from_iter(nearer.map(|entry| (distance(entry), &entry.offer.address)));
        let mut skipped = 0;
        let mut dialed = 0;
        for address in nearer.into_values() {
            // This leaf is the only way to its side of a partition.
            if leaves.iter().any(|leaf| leaf.offer.address == *address) {
                choice.keep.insert(address.clone());
                continue;
            }
            if self.absent.contains_key(address) {
                choice.skipped.insert(address.clone());
                skipped += 1;
                continue;
            }
            choice.dial.insert(address.clone());
            dialed += 1;
            if dialed >= MAX_DIALS.min(1 + skipped / 4) {
                break;
            }
        }
    }

    fn close_all_but(&mut self, keep: &SortedSet<String>) -> Vec<Action> {
        let learned = self.links.iter().filter(|(_, link)| link.origin == Origin::Learned);
        let learned = Vec::from_iter(learned.filter_map(|(id, link)| Some((*id, link.member.clone()?))));
        let mut actions = Vec::new();
        for (link, member) in learned {
            // Of two members that have dialed each other, only one may give way.
            let is_their_seed =
                self.links.values().any(|it| it.is_their_seed && it.member.as_ref() == Some(&member));
            let gives_way =
                self.is_accepted && (is_their_seed || self.address > member) && self.uplink != Some(link);
            let is_double =
                self.has_link(&member, Origin::Seed) || gives_way && self.has_link(&member, Origin::Incoming);
            if self.dials.contains(&member) && (is_double || !keep.contains(&member)) {
                self.links.remove(&link);
                self.closing.insert(member);
                actions.push(Action::Close(link));
            }
        }
        actions
    }

    /// The skipped member whose turn has come. The pauses grow with the time since the last loss.
    fn due_retry(&mut self, now: Millis) -> Option<String> {
        if self.skipped.is_empty() {
            self.retry_at = None;
            return None;
        }
        if self.retry_at.is_some_and(|at| now < at) {
            return None;
        }
        let is_due = self.retry_at.is_some();
        let longest = if self.links.is_empty() { MAX_PAUSE_WITHOUT_LINKS } else { MAX_PAUSE };
        let pause = (now.saturating_sub(self.last_loss) / 8).clamp(MIN_PAUSE, longest);
        self.retry_at = Some(now.saturating_add(self.jitter.jitter(pause)));
        let waiting = self.skipped.iter().filter(|address| is_due && !self.dials.contains(*address));
        waiting.min_by_key(|address| self.absent.get(*address).copied()).cloned()
    }
}
