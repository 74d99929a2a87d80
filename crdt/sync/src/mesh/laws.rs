//! Generated meshes, in which some members have slow lines, some are dead, and some cannot reach each other.

use super::*;

const STEP: Millis = 1_000;
/// A mesh has settled if no link has changed for this many steps. That is longer than a retry takes at first.
const STEADY_STEPS: usize = 60;
const HUB: usize = 0;

#[derive(Clone, Copy, Debug)]
struct Wire {
    from: usize,
    to: usize,
    origin: Origin,
}

/// All members but the hub have it as their seed. An offer spreads at once to the members that are connected.
struct World {
    members: Vec<Mesh>,
    is_slow: Vec<bool>,
    /// The pairs that cannot reach each other.
    cuts: SortedSet<(usize, usize)>,
    wires: SortedMap<LinkId, Wire>,
    next_link: u64,
    /// The offer and the uplink that each member has last heard of each other.
    heard: Vec<SortedMap<usize, (Offer, Option<usize>)>>,
    now: Millis,
    has_changed: bool,
}

impl World {
    fn new(is_slow: Vec<bool>) -> Self {
        let mut members = Vec::new();
        for (number, is_slow) in is_slow.iter().enumerate() {
            let mut mesh = Mesh::new(number.to_string(), Interest::everything());
            mesh.set_accepted(true);
            mesh.set_seeds(Vec::from_iter((number != HUB).then(|| HUB.to_string())));
            mesh.set_line(if *is_slow { Line::Slow } else { Line::Fast });
            members.push(mesh);
        }
        let heard = vec![SortedMap::new(); members.len()];
        let (cuts, wires) = Default::default();
        World { members, is_slow, cuts, wires, next_link: 0, heard, now: 0, has_changed: false }
    }

    fn can_reach(&self, a: usize, b: usize) -> bool {
        !self.cuts.contains(&(a.min(b), a.max(b)))
    }

    fn cut(&mut self, is_cut: impl Fn(usize, usize) -> bool) {
        let pairs = (0..self.members.len()).flat_map(|b| (0..b).map(move |a| (a, b)));
        self.cuts = pairs.filter(|(a, b)| is_cut(*a, *b)).collect();
        for (link, wire) in self.wires.clone() {
            if !self.can_reach(wire.from, wire.to) {
                self.close(link);
            }
        }
    }

    fn connect(&mut self, from: usize, to: usize, origin: Origin) {
        self.next_link += 1;
        let link = LinkId(self.next_link);
        self.wires.insert(link, Wire { from, to, origin });
        self.members[from].handle_link_up(link, Some(to.to_string()), origin);
        self.members[to].handle_link_up(link, Some(from.to_string()), Origin::Incoming);
        if origin == Origin::Seed {
            self.members[to].handle_seed_link(link);
        }
        self.has_changed = true;
    }

    fn close(&mut self, link: LinkId) {
        let Wire { from, to, origin } = self.wires.remove(&link).unwrap();
        self.members[from].handle_link_down(link);
        self.members[to].handle_link_down(link);
        if origin == Origin::Learned {
            self.members[from].handle_dial_end(self.now, &to.to_string());
        }
        self.has_changed = true;
    }

    fn neighbours(&self, member: usize, counts: impl Fn(LinkId) -> bool) -> Vec<usize> {
        let own =
            self.wires.iter().filter(|(link, wire)| counts(**link) && [wire.from, wire.to].contains(&member));
        own.map(|(_, wire)| wire.from + wire.to - member).collect()
    }

    fn uplink(&self, member: usize) -> Option<usize> {
        Some(self.wires.get(&self.members[member].uplink()?)?.to)
    }

    fn connected(&self, member: usize) -> SortedSet<usize> {
        closure(vec![member], |at| self.neighbours(at, |_| true))
    }

    /// Does for one member what the table of members does.
    fn tell(&mut self, member: usize) {
        for other in self.connected(member) {
            let news = (self.members[other].own_offer(), self.uplink(other));
            self.heard[member].insert(other, news);
        }
        let start =
            self.uplink(member).map_or_else(|| self.neighbours(member, |_| true), |uplink| vec![uplink]);
        let goes_on = |at| at != member && self.uplink(at).is_none();
        let mut backbone =
            closure(start, |at| if goes_on(at) { self.neighbours(at, |_| true) } else { Vec::new() });
        backbone.insert(member);
        let mut reached = SortedMap::new();
        for (other, (offer, uplink)) in &self.heard[member] {
            self.members[member].handle_offer(offer);
            if backbone.contains(&uplink.unwrap_or(*other)) {
                reached.insert(offer.address.clone(), offer.address.clone());
            }
        }
        self.members[member].set_reached(reached);
    }

    fn poll(&mut self, member: usize) {
        self.tell(member);
        for action in self.members[member].poll(self.now) {
            match action {
                Action::Close(link) => self.close(link),
                Action::Dial { address, .. } => match address.parse().unwrap() {
                    to if self.can_reach(member, to) => self.connect(member, to, Origin::Learned),
                    _ => self.members[member].handle_dial_end(self.now, &address),
                },
            }
        }
        let needs_seed = member != HUB && self.members[member].spare_seeds().is_empty();
        let to_seed = self.wires.iter().find(|(_, wire)| wire.from == member && wire.origin == Origin::Seed);
        match to_seed.map(|(link, _)| *link) {
            Some(link) if !needs_seed => self.close(link),
            None if needs_seed && self.can_reach(member, HUB) => self.connect(member, HUB, Origin::Seed),
            _ => {}
        }
    }

    /// Returns whether the links have stopped changing.
    fn settle(&mut self) -> bool {
        let mut steady = 0;
        for _ in 0..20 * STEADY_STEPS {
            self.now += STEP;
            for member in 0..self.members.len() {
                self.poll(member);
            }
            steady = if std::mem::take(&mut self.has_changed) { 0 } else { steady + 1 };
            if steady == STEADY_STEPS {
                return true;
            }
        }
        false
    }

    /// The links that either end pings while they are idle.
    fn watched(&self) -> SortedSet<LinkId> {
        self.members.iter().flat_map(|member| member.watched_links().0).collect()
    }

    /// `sides` are sets of members that can all reach each other.
    fn check(&mut self, sides: &[Vec<usize>], what: &str) {
        assert!(self.settle(), "{what}: the links keep changing");
        let watched = self.watched();
        for side in sides.iter().filter(|side| !side.is_empty()) {
            let by_watched = closure(vec![side[0]], |at| self.neighbours(at, |link| watched.contains(&link)));
            assert!(
                side.iter().all(|member| self.connected(side[0]).contains(member)),
                "{what}: not connected"
            );
            assert!(
                side.iter().all(|member| by_watched.contains(member)),
                "{what}: a failure would go unnoticed"
            );
            if side.iter().any(|member| !self.is_slow[*member]) {
                for slow in side.iter().filter(|member| self.is_slow[**member]) {
                    assert_eq!(self.neighbours(*slow, |_| true).len(), 1, "{what}: the links of {slow}");
                }
            }
        }
    }
}

fn closure(start: Vec<usize>, onward: impl Fn(usize) -> Vec<usize>) -> SortedSet<usize> {
    let mut reached = SortedSet::new();
    let mut next = start;
    while let Some(member) = next.pop() {
        if reached.insert(member) {
            next.extend(onward(member));
        }
    }
    reached
}

/// A few to twenty members, of which none, some or all but the hub are slow.
fn generate(seed: u64) -> World {
    let dice = |salt: u64| hash(&format!("{seed} {salt}"));
    let count = 3 + dice(0) % 18;
    let slow_percent = [0, 20, 60, 100][seed as usize % 4];
    World::new((0..count).map(|member| member != HUB as u64 && dice(member) % 100 < slow_percent).collect())
}

#[test]
fn members_that_can_reach_each_other_are_connected_and_watched_and_a_slow_one_has_one_link() {
    for seed in 0..40 {
        let mut world = generate(seed);
        let all = Vec::from_iter(0..world.members.len());
        world.check(std::slice::from_ref(&all), &format!("seed {seed}, whole"));

        world.cut(|a, _| a == HUB);
        world.check(&[all[1..].to_vec()], &format!("seed {seed}, without the hub"));

        world.cut(|a, b| a % 2 != b % 2);
        let (even, odd) = all.iter().partition(|member| *member % 2 == 0);
        world.check(&[even, odd], &format!("seed {seed}, split"));

        world.cut(|_, _| false);
        world.check(&[all], &format!("seed {seed}, healed"));
    }
}

#[test]
fn a_slow_member_relays_between_members_that_have_no_other_way() {
    for count in 4..20 {
        let bridge = count - 1;
        let mut world = World::new((0..count).map(|member| member == bridge).collect());
        assert!(world.settle());
        world.cut(|a, b| a % 2 != b % 2 && b != bridge);
        assert!(world.settle(), "{count} members");
        assert_eq!(world.connected(HUB).len(), count);
    }
}

#[test]
fn no_member_is_dialed_until_the_line_has_been_tried() {
    let mut world = World::new(vec![false; 6]);
    world.members[5].set_line(Line::Untried);
    assert!(world.settle());
    let dialed = |world: &World| world.wires.values().filter(|wire| wire.from == 5).count();
    assert_eq!(dialed(&world), 1);

    let waiting = world.members[5].undialed().len();
    world.members[5].set_line(Line::Fast);
    assert!(world.settle());
    assert!(waiting > 0 && dialed(&world) > 1);
}
