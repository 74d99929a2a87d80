//! [`Epochs`]: the keys that one device holds, which of them it may write under, and how it makes a new one.

use crdt_core::internal::sorted::{SortedMap, SortedSet};
use zeroize::Zeroizing;

use crate::crypto::{PrivateKeys, Random, Secret};
use crate::history::History;
use crate::id::Id;
use crate::record::{Body, Epoch};
use crate::role::Role;
use crate::roster::{Node, Past, Roster};

/// The id of an epoch, and its key.
const LINK_BYTES: usize = 64;

#[derive(Clone, Default)]
pub(crate) struct Epochs {
    held: SortedMap<Id, Held>,
    /// How many records have been searched for keys.
    searched: usize,
    current: Option<Id>,
}

#[derive(Clone)]
struct Held {
    key: Secret,
    /// The earlier epochs whose keys this one has turned out to contain.
    links: Vec<Id>,
}

impl Epochs {
    pub(crate) fn key(&self, epoch: Id) -> Option<&Secret> {
        self.held.get(&epoch).map(|held| &held.key)
    }

    /// The epoch to write under. There is none if the key has to be rotated first.
    pub(crate) fn current(&self) -> Option<(Id, &Secret)> {
        self.current.and_then(|epoch| Some((epoch, self.key(epoch)?)))
    }

    /// Takes the keys that new records have for a device, and those for the root key if the device knows that.
    pub(crate) fn update(
        &mut self,
        history: &History,
        device: Id,
        keys: &PrivateKeys,
        root: Option<&PrivateKeys>,
    ) {
        let roster = history.roster();
        for node in roster.nodes().iter().skip(self.searched) {
            let key = unwrap(node, device, keys).or_else(|| unwrap(node, roster.root()?, root?));
            if let Some(key) = key {
                self.hold(history, node.id, key);
            }
        }
        self.searched = roster.nodes().len();
        self.current = self.choose(history, device);
    }

    /// Keeps the key of an epoch if it is the right one, and those of the earlier epochs that it leads to.
    pub(crate) fn hold(&mut self, history: &History, epoch: Id, key: Secret) {
        let fits = |epoch: Id, key: &Secret| match history.roster().node(epoch).map(|node| &node.record.body)
        {
            Some(Body::Genesis { commitment, .. } | Body::Epoch(Epoch { commitment, .. })) => {
                key.commitment() == *commitment
            }
            _ => false,
        };
        let mut due = Vec::from_iter(fits(epoch, &key).then_some((epoch, key)));
        while let Some((epoch, key)) = due.pop() {
            let Some(node) = history.roster().node(epoch).filter(|_| !self.held.contains_key(&epoch)) else {
                continue;
            };
            let is_earlier =
                |id| history.roster().node(id).is_some_and(|other| node.past.has(other.position));
            let mut links = open_links(node, &key);
            links.retain(|(id, key)| is_earlier(*id) && fits(*id, key));
            self.held.insert(epoch, Held { key, links: links.iter().map(|(id, _)| *id).collect() });
            due.extend(links);
        }
    }

    /// An epoch for exactly the present members, provided that they can all get every key that this device holds.
    fn choose(&self, history: &History, device: Id) -> Option<Id> {
        // Nobody can check the wraps for others. So a reader could make an epoch that the phrase does not open.
        let is_reader = |device| history.roster().seat(device).is_none_or(|seat| seat.role == Role::Reader);
        let is_usable = |node: &&Node| {
            node.recipients == history.members().devices()
                && self.held.contains_key(&node.id)
                && (is_reader(device) || !is_reader(node.record.signer))
        };
        // Concurrent epochs count together, or else devices that rotate at once would never stop. One that a later
        // epoch follows does not count: a device has rotated again because it could not open that one.
        let (mut latest, mut followed) = (Vec::new(), Past::default());
        for node in history.roster().nodes().iter().rev().filter(is_usable) {
            latest.extend((!followed.has(node.position)).then_some(node.id));
            followed.add(node);
        }
        let newest = latest.iter().copied().max()?;
        self.lead_to_all(latest).then_some(newest)
    }

    /// Whether another device can get every key that this one holds.
    pub(crate) fn are_open_to(&self, roster: &Roster, device: Id) -> bool {
        let wrapped = roster.nodes().iter().filter(|node| node.recipients.contains(&device));
        self.lead_to_all(wrapped.map(|node| node.id).collect())
    }

    /// Whether the links of these epochs lead to every key that this device holds.
    fn lead_to_all(&self, mut due: Vec<Id>) -> bool {
        let mut reached = SortedSet::new();
        while let Some(epoch) = due.pop() {
            if let Some(held) = self.held.get(&epoch).filter(|_| reached.insert(epoch)) {
                due.extend(&held.links);
            }
        }
        reached.len() == self.held.len()
    }

    /// A fresh key for these devices, which leads to all keys that this device holds.
    pub(crate) fn rotate(&self, roster: &Roster, devices: &[Id], random: Random<'_>) -> Epoch {
        let key = Secret::generate(random);
        let commitment = key.commitment();
        let wraps = devices
            .iter()
            .filter_map(|id| Some(roster.keys(*id)?.wrap(&key, &[commitment, id.0].concat(), random)))
            .collect();

        let mut linked = SortedSet::<Id>::new();
        self.held.values().for_each(|held| linked.extend(&held.links));
        let mut links = Zeroizing::new(Vec::with_capacity(LINK_BYTES * self.held.len()));
        for (id, held) in self.held.iter().filter(|(id, _)| !linked.contains(id)) {
            links.extend(id.0.iter().chain(held.key.expose()));
        }
        Epoch { commitment, wraps, links: key.derive("links", &[]).encrypt(&links, random) }
    }
}

fn unwrap(node: &Node, recipient: Id, keys: &PrivateKeys) -> Option<Secret> {
    let Body::Epoch(epoch) = &node.record.body else { return None };
    let position = node.recipients.binary_search(&recipient).ok()?;
    keys.unwrap(epoch.wraps.get(position)?, &[epoch.commitment, recipient.0].concat())
}

fn open_links(node: &Node, key: &Secret) -> Vec<(Id, Secret)> {
    let Body::Epoch(epoch) = &node.record.body else { return Vec::new() };
    let links = Zeroizing::new(key.derive("links", &[]).decrypt(&epoch.links).unwrap_or_default());
    let link =
        |bytes: &[u8; LINK_BYTES]| Some((Id(*bytes.first_chunk()?), Secret::from(*bytes.last_chunk()?)));
    links.as_chunks().0.iter().filter_map(link).collect()
}
