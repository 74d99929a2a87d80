//! At startup, tells the node of each lane which documents the store has. No content is loaded.

use crdt::doc::AnyDoc;
use crdt::internal::sorted::SortedMap;
use crdt::sync::reconcile::{Item, Total, VersionHash};
use crdt::sync::{Catalogue, Config, Interest, Node, Role};
use sync_daemon_store::embedded::{Listed, Store};
use sync_daemon_store::error::StartError;
use sync_daemon_store::lanes::{LANES, lane};
use sync_daemon_store::reserved::is_reserved;

use crate::lane::driver::Outbox;
use crate::status;

/// Registers the stored documents with the nodes, and returns the outbox of each lane.
pub(super) fn register_documents(
    store: &Store,
    config: &Config,
    nodes: &mut [Node<AnyDoc>],
) -> Result<[Outbox; LANES], StartError> {
    // An app goes through all its documents whenever it reports its progress, so their names stay in memory.
    if config.role == Role::Daemon && register_fingerprints(store, config, nodes)? {
        return Ok(Default::default());
    }
    let (mut outboxes, mut left_out) = (<[Outbox; LANES]>::default(), 0);
    store.list(&mut |Listed { doc, kind, version, outbox: state }| {
        let lane = usize::from(lane(&doc));
        let (Some(node), Some(outbox)) = (nodes.get_mut(lane), outboxes.get_mut(lane)) else { return };
        if config.carries(&doc) {
            outbox.load(&doc, state);
            node.add_evicted(doc, kind, version);
        } else {
            left_out += 1;
        }
    })?;
    warn_not_carried(left_out, config);
    Ok(outboxes)
}

/// Gives a daemon's nodes their catalogues and the range fingerprints of their documents, so that the names
/// can stay on disk. Returns `false`, without giving fingerprints, if the documents have to be listed
/// instead.
fn register_fingerprints(
    store: &Store,
    config: &Config,
    nodes: &mut [Node<AnyDoc>],
) -> Result<bool, StartError> {
    // Only daemons that both carry everything compare sketches.
    let everything = Interest::everything();
    let carries_all = config.interest.includes_all(&everything);
    let mut sketches = store.sketches(config.fleet.filter(|_| carries_all))?.into_iter();
    let (mut stored, mut carried) = (0, Vec::new());
    for (number, node) in nodes.iter_mut().enumerate() {
        let catalogue = store.catalogue(number, config);
        let totals = |of| totals(&*catalogue, of).map_err(|error| store.failed_at_start(error));
        stored += count(&totals(&everything)?.unwrap_or_default());
        carried.extend(totals(&config.interest)?);
        node.set_catalogue(catalogue);
    }
    // If the names fit in memory, load them now: going through the documents then takes a fraction of a second.
    if carried.len() < nodes.len() || nodes.iter().all(|node| node.has_room_for(stored / LANES)) {
        return Ok(false);
    }
    warn_not_carried(stored.saturating_sub(carried.iter().map(|totals| count(totals)).sum()), config);
    for (node, totals) in nodes.iter_mut().zip(carried) {
        node.add_all_evicted(totals, sketches.next());
    }
    Ok(true)
}

/// The totals of the documents within an interest; `None` unless it consists of large folders.
fn totals(catalogue: &dyn Catalogue, of: &Interest) -> std::io::Result<Option<Vec<(u64, Total)>>> {
    if !of.names.is_empty() {
        return Ok(None);
    }
    let mut all = Vec::new();
    // The reserved prefixes come after the folders that they extend.
    let (parts, folders): (Vec<_>, Vec<_>) = of.outermost().into_iter().partition(|it| is_reserved(it));
    for prefix in folders.into_iter().chain(parts) {
        match catalogue.totals(prefix, &[])? {
            Some(totals) => all.extend(totals),
            None if is_reserved(prefix) => all.extend(add_up(catalogue, prefix)?),
            None => return Ok(None),
        }
    }
    Ok(Some(all))
}

/// The totals of a folder that is too small for the store to keep them.
fn add_up(catalogue: &dyn Catalogue, prefix: &str) -> std::io::Result<SortedMap<u64, Total>> {
    let (mut totals, mut after) = (SortedMap::<u64, Total>::new(), Some(String::new()));
    while let Some(start) = after {
        let rows;
        (rows, after) = catalogue.beginning(prefix, &start)?;
        for (doc, kind, version) in rows.iter().filter(|(.., version)| !version.is_empty()) {
            totals.entry(doc.bucket()).or_default().add(&Item::new(doc, *kind, VersionHash::of(version)));
        }
    }
    Ok(totals)
}

fn count(totals: &[(u64, Total)]) -> usize {
    totals.iter().map(|(_, total)| total.count).sum()
}

fn warn_not_carried(left_out: usize, config: &Config) {
    if left_out > 0 {
        let carried = status::describe(&config.interest);
        tracing::warn!(left_out, %carried, "some stored documents are outside this peer's interest; they stay in the store but are not served, and `sync-daemon compact --free` frees them");
    }
}

#[cfg(test)]
mod tests {
    use crdt::sync::{DocId, Fleet};

    use super::*;
    use crate::engine::Settings;
    use crate::testing::{Running, daemon_in, start};

    /// Without room for names a daemon starts from sums, if it has them for all that it carries.
    #[tokio::test]
    async fn starting_from_fingerprints_equals_starting_from_a_listing() {
        let dir = tempfile::tempdir().unwrap();
        let carried: [&[&str]; 4] = [&[""], &["a/"], &["a/x/", "b:", "a/"], &["a/", "b"]];
        for (round, prefixes) in carried.into_iter().enumerate() {
            let start = async |cache_bytes| {
                let prefixes = prefixes.iter().map(ToString::to_string).collect();
                let (interest, fleet) = (Interest { prefixes, names: vec![] }, Some(Fleet::of("secret")));
                start(Settings { cache_bytes, interest, fleet, ..daemon_in(dir.path()) }).await
            };
            let has = async |peer: Running| {
                let status = peer.status(0).await;
                peer.shutdown().await;
                (status.documents, status.fingerprint)
            };
            let peer = start(1).await;
            let names =
                (0..10 + round).flat_map(|n| ["a/", "a/x/", "b:", "c"].map(|folder| format!("{folder}{n}")));
            for doc in
                names.map(|name| name.parse::<DocId>().unwrap()).filter(|doc| peer.config().carries(doc))
            {
                peer.transact(&doc, move |tx| tx.put("round", round as i64)).await.unwrap().into_value();
            }
            let written = has(peer).await;
            assert_eq!(written.0, [40, 22, 36, 39][round]);
            assert_eq!(has(start(1).await).await, written, "{prefixes:?} from sums");
            assert_eq!(has(start(1 << 30).await).await, written, "{prefixes:?} listed");
        }
    }
}
