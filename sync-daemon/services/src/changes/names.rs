//! Turns the changes of documents into changes of names, which is what users follow.

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::deleted_prefixes::deleted_by;
use crdt::sync::{Deleted, DocId, Interest, Kind};
use sync_daemon_store::feed::{Change, ChangeKind, FeedError, PREFIX_KIND};
use sync_daemon_store::storage::{Selection, Storage, Stored, kind_name};
use sync_daemon_store::version_token::VersionToken;

/// How many documents are looked up in the store at once.
const NAMES_PER_LOOKUP: usize = 256;

/// Leaves at most one change for each name, which describes the last document that has had it.
pub(super) async fn by_name(store: &dyn Storage, changes: Vec<Change>) -> Result<Vec<Change>, FeedError> {
    let may_be_reused =
        |change: &&Change| change.change == ChangeKind::Deleted || change.doc.generation() > 0;
    let names = SortedSet::from_iter(changes.iter().filter(may_be_reused).map(|change| change.doc.name()));
    if names.is_empty() {
        return Ok(changes);
    }
    let holders = last_holders(store, names.into_iter().collect()).await?;

    let (mut named, mut seen) = (Vec::new(), SortedSet::new());
    for mut change in changes.into_iter().rev() {
        if let Some(prefix) = deleted_by(&change.doc).and_then(|prefix| prefix.parse().ok()) {
            change.doc = prefix;
            change.kind = PREFIX_KIND.to_owned();
            named.push(change);
            continue;
        }
        let name = change.doc.name();
        let holder = holders.get(&name);
        let generation = holder.map_or(0, |holder| holder.doc.generation());
        // A later document has not got the name here. If it does, the tombstone that passes the name on changes.
        if change.doc.generation() > generation || !seen.insert(name.clone()) {
            continue;
        }
        // Under a reused prefix, a name is passed on just before its next write, by a tombstone that deletes nothing.
        if holder
            .is_some_and(|holder| Deleted::is_name_reused(&holder.version) && holder.version.total() == 1)
        {
            continue;
        }
        if let Some(holder) = holder.filter(|holder| holder.doc != change.doc) {
            change.change =
                if holder.kind == Kind::DELETED { ChangeKind::Deleted } else { ChangeKind::Created };
            change.kind = kind_name(holder.kind).to_owned();
            change.version = VersionToken::short(holder.version.clone());
            change.edited = holder.activity.last();
        }
        change.doc = name;
        named.push(change);
    }
    named.reverse();
    Ok(named)
}

/// For each name, the last stored document that it has been passed on to.
async fn last_holders(
    store: &dyn Storage,
    mut wanted: Vec<DocId>,
) -> Result<SortedMap<DocId, Stored>, FeedError> {
    let mut holders = SortedMap::new();
    while !wanted.is_empty() {
        let names = wanted.split_off(wanted.len().saturating_sub(NAMES_PER_LOOKUP));
        let selection = Selection::new(Interest { prefixes: Vec::new(), names }, "", "");
        let listed = store.list(selection, NAMES_PER_LOOKUP).await;
        let (found, _) = listed.map_err(|error| FeedError::Store(error.to_string()))?;
        for stored in found {
            if stored.kind == Kind::DELETED && Deleted::is_name_reused(&stored.version) {
                wanted.extend(stored.doc.successor());
            }
            holders.insert(stored.doc.name(), stored);
        }
    }
    Ok(holders)
}
