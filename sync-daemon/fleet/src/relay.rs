//! [`Relay`]: carries signals between the lanes of this daemon and the channels of the bus.
//!
//! Each document has a channel. A daemon that follows a prefix must also hear of documents that it does not know yet,
//! so every signal also goes to the channels of the document's outer two folders, and to one for all documents.
//! The names of the channels have the id of the database's epoch, which no copy of the database shares.

use std::path::Path;
use std::sync::Arc;

use crdt::internal::sorted::SortedMap;
use futures_util::future::BoxFuture;
use sync_daemon_store::lanes::{LANES, lane};
use sync_daemon_store::storage::shared::{Mailbox, Report, Signal, Subscription, Topic};
use tokio::sync::watch;

use super::bus::{Bus, BusUrl, Listener};
use super::database::Epoch;
use super::message::{self, Item};

/// How many levels of folders have channels.
const FOLDER_DEPTH: usize = 2;

/// The mailboxes of all lanes.
#[derive(Debug)]
pub(super) struct Mailboxes {
    /// The id of this daemon on the bus.
    own: u64,
    epoch: watch::Receiver<Arc<Epoch>>,
    lanes: [Arc<Mailbox>; LANES],
}

impl Mailboxes {
    pub(super) fn of(&self, lane: usize) -> &Arc<Mailbox> {
        &self.lanes[lane % LANES]
    }

    pub(super) fn report_reconnection(&self) {
        self.post_to_all(|| Report::Reconnected);
    }

    fn post_to_all(&self, report: fn() -> Report) {
        let generation = self.epoch.borrow().generation();
        for mailbox in &self.lanes {
            mailbox.post(generation, report());
        }
    }
}

impl Listener for Mailboxes {
    fn message(&self, bytes: &[u8]) {
        let epoch = Arc::clone(&self.epoch.borrow());
        for item in message::decode(epoch.bus_key(), self.own, bytes).into_iter().flatten() {
            let bytes = item.bytes();
            let Some(signal) = item.into_signal() else { continue };
            let number = match &signal {
                Signal::Committed(doc, _) => lane(doc).into(),
                Signal::Presence(presence) => lane(&presence.doc).into(),
                Signal::Broadcast(broadcast) => lane(&broadcast.doc).into(),
                Signal::Joined(number, _) => *number,
            };
            self.of(number).post_signal(epoch.generation(), signal, bytes);
        }
    }

    fn reconnected(&self) {
        self.report_reconnection();
    }
}

#[derive(Debug)]
pub(super) struct Relay {
    bus: Option<Bus>,
    mailboxes: Arc<Mailboxes>,
}

impl Relay {
    pub(super) async fn start(
        url: Option<&BusUrl>,
        authority: Option<&Path>,
        epoch: watch::Receiver<Arc<Epoch>>,
        own: u64,
    ) -> Result<Self, String> {
        let first = Arc::clone(&epoch.borrow());
        let mailboxes = Arc::new(Mailboxes { own, epoch, lanes: Default::default() });
        let bus = match url {
            Some(url) => Some(Bus::start(url, authority, Arc::clone(&mailboxes) as _).await?),
            None => None,
        };
        if let Some(bus) = &bus {
            bus.set_namespace(namespace(&first)).await;
        }
        Ok(Relay { bus, mailboxes })
    }

    /// Moves to the channels of a new epoch, and tells the lanes.
    pub(super) async fn move_to(&self, epoch: &Epoch) {
        self.mailboxes.report_reconnection();
        if let Some(bus) = &self.bus {
            bus.set_namespace(namespace(epoch)).await;
            self.mailboxes.post_to_all(|| Report::Resubscribed);
        }
    }

    pub(super) fn bus(&self) -> Option<&Bus> {
        self.bus.as_ref()
    }

    pub(super) fn mailboxes(&self) -> &Mailboxes {
        &self.mailboxes
    }

    pub(super) fn subscribe(&self, topic: &Topic) -> (Subscription, BoxFuture<'static, ()>) {
        let Some(bus) = &self.bus else { return (Box::new(()), Box::pin(async {})) };
        bus.subscribe(match topic {
            Topic::Doc(doc) => channel(doc.as_str(), false),
            Topic::Prefix(prefix) => channel(folders(prefix).last().unwrap_or_default(), true),
        })
    }

    /// Sends one message on each channel that any of the items belongs to.
    pub(super) fn publish(&self, epoch: &Epoch, items: &[Item<'_>]) {
        let Some(bus) = &self.bus else { return };
        let mut by_channel: SortedMap<(bool, &str), Vec<&Item<'_>>> = SortedMap::new();
        for item in items {
            let (name, is_prefix) = item.subject();
            let own = (!is_prefix).then_some((false, name));
            for channel in own.into_iter().chain(folders(name).map(|folder| (true, folder))) {
                by_channel.entry(channel).or_default().push(item);
            }
        }
        let namespace = namespace(epoch);
        for ((is_folder, name), items) in by_channel {
            let message = message::encode(epoch.bus_key(), self.mailboxes.own, &items);
            bus.publish(format!("{namespace}{}", channel(name, is_folder)), message);
        }
    }
}

/// The start of all channel names.
fn namespace(epoch: &Epoch) -> String {
    format!("sync1:{:016x}:", epoch.id())
}

fn channel(name: &str, is_folder: bool) -> String {
    format!("{}:{name}", if is_folder { "folder" } else { "doc" })
}

/// The folders with channels that a name is in, from the outermost, which is empty.
fn folders(name: &str) -> impl Iterator<Item = &str> {
    let ends = name.match_indices(['/', ':']).map(|(at, _)| at + 1).take(FOLDER_DEPTH);
    std::iter::once(0).chain(ends).map(|end| &name[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_channel_of_a_prefix_carries_all_documents_with_that_prefix() {
        let name = "teams/7/notes/ü:a";
        assert_eq!(Vec::from_iter(folders(name)), ["", "teams/", "teams/7/"]);
        for prefix in (0..=name.len()).filter_map(|end| name.get(..end)) {
            assert!(folders(name).any(|folder| Some(folder) == folders(prefix).last()), "{prefix}");
        }
    }
}
