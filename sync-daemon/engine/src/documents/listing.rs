//! Listing a peer's documents by name, one page at a time, and describing one without loading it.

use std::sync::Arc;

use crdt::VersionVector;
use crdt::doc::AnyDoc;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{Deleted, DocId, Interest, Kind, Node, Role};
use serde::{Deserialize, Serialize};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::feed::Edited;
use sync_daemon_store::reserved::{self, is_reserved};
use sync_daemon_store::storage::{Selection, Stored, kind_name};

use crate::documents::Documents;
use crate::lane::driver::Driver;
use crate::status;

/// Which documents `Documents::list_docs` lists. The default asks for the first hundred.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DocQuery {
    /// Only names that start with this.
    pub prefix: String,
    /// Only names that contain this, in upper or lower case. No index helps with that, so pages may be short
    /// or even empty before the last one.
    pub contains: String,
    /// Only names that come after this one: the [`next`](DocPage::next) of the previous page.
    pub after: String,
    /// The most documents in the page, from 1 to [`MAX_LIMIT`](Self::MAX_LIMIT). Other numbers are clamped.
    pub limit: usize,
}

impl DocQuery {
    /// The size of the largest page.
    pub const MAX_LIMIT: usize = 10_000;

    /// The first hundred documents whose names start with `prefix`.
    pub fn starting_with(prefix: &str) -> Self {
        DocQuery { prefix: prefix.to_owned(), contains: String::new(), after: String::new(), limit: 100 }
    }
}

impl Default for DocQuery {
    fn default() -> Self {
        DocQuery::starting_with("")
    }
}

/// A part of the list of documents. `GET /v1/docs` returns it as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DocPage {
    /// The documents, ordered by the bytes of their names.
    pub docs: Vec<DocInfo>,
    /// The [`after`](DocQuery::after) of the next page; `None` on the last one.
    pub next: Option<String>,
}

/// A document's name, kind, version, size and last change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DocInfo {
    /// Its name.
    pub name: String,
    /// `doc`, `typed`, `automerge`, `yjs`, or `deleted` for a deleted document.
    pub kind: String,
    /// How many events it has.
    pub events: u64,
    /// How many of them are on this peer's disk.
    pub durable: u64,
    /// A short digest of its version. It changes with every edit, and is equal on peers that are in sync.
    pub digest: String,
    /// The size of its deltas on this peer's disk; `None` if it is only in memory.
    pub bytes: Option<u64>,
    /// When the last change on this peer's disk was made, and by whom.
    #[serde(flatten)]
    pub edited: Edited,
    #[serde(skip)]
    is_name_reused: bool,
}

impl DocInfo {
    fn new(doc: &DocId, kind: Kind, version: &VersionVector, durable: u64) -> Self {
        let is_name_reused = kind == Kind::DELETED && Deleted::is_name_reused(version);
        let (name, kind) = (doc.to_string(), kind_name(kind).to_owned());
        let (events, digest) = (version.total(), status::digest(version));
        DocInfo {
            name,
            kind,
            events,
            durable,
            digest,
            bytes: None,
            edited: Edited::default(),
            is_name_reused,
        }
    }

    fn stored(Stored { doc, kind, version, bytes, activity }: Stored) -> Self {
        DocInfo {
            bytes: Some(bytes),
            edited: activity.last(),
            ..DocInfo::new(&doc, kind, &version, version.total())
        }
    }

    /// Adds what only the store knows.
    fn with_stored(self, stored: Option<&DocInfo>) -> Self {
        let Some(DocInfo { bytes, edited, .. }) = stored else { return self };
        DocInfo { bytes: *bytes, edited: edited.clone(), ..self }
    }

    fn in_node(node: &Node<AnyDoc>, doc: &DocId) -> Option<Self> {
        let version = node.version(doc).filter(|version| !version.is_empty())?;
        let durable = node.durable(doc).map_or(0, |durable| durable.meet(version).total());
        Some(DocInfo::new(doc, node.kind(doc)?, version, durable))
    }
}

impl Documents {
    /// Lists one page of this peer's documents, including deleted ones, in the order of their names.
    ///
    /// With a data directory, the list is read from the store's index: a page costs the same however many
    /// documents there are, and shows an edit once it is [durable](Self::wait_durable). Without one, each
    /// page goes through all names.
    ///
    /// ```
    /// use sync_daemon::{DocQuery, Peer, PeerConfig};
    ///
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let peer = Peer::start(PeerConfig::new("alone, in memory")).await?;
    /// for name in ["notes/b", "notes/a", "todo"] {
    ///     peer.transact(&name.parse()?, |tx| tx.put("x", 1)).await?.into_value();
    /// }
    /// let (mut query, mut names) = (DocQuery::starting_with("notes/"), Vec::new());
    /// loop {
    ///     let page = peer.list_docs(&query).await?;
    ///     names.extend(page.docs.into_iter().map(|doc| doc.name));
    ///     let Some(next) = page.next else { break };
    ///     query.after = next;
    /// }
    /// assert_eq!(names, ["notes/a", "notes/b"]);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`PeerError::Stopped`]; [`PeerError::Store`] if the index cannot be read.
    pub async fn list_docs(&self, query: &DocQuery) -> Result<DocPage, PeerError> {
        // The store outlasts the lanes, but an app whose user has been replaced must not list its names.
        self.lanes().run(0, |_, _| ()).await?;
        self.list_docs_within(&Interest::everything(), query).await
    }

    /// Like [`list_docs`](Self::list_docs). The page, and its `next`, reveal no name outside of `readable`.
    #[doc(hidden)]
    pub async fn list_docs_within(
        &self,
        readable: &Interest,
        query: &DocQuery,
    ) -> Result<DocPage, PeerError> {
        let mut scope = readable.meet(&Interest { prefixes: vec![query.prefix.clone()], names: vec![] });
        if self.config().role == Role::Daemon {
            scope = scope.meet(&self.config().interest);
        }
        let selection = Arc::new(Selection::new(reserved::strip(&scope), &query.after, &query.contains));
        let limit = query.limit.clamp(1, DocQuery::MAX_LIMIT);
        // One more document than fits shows whether there is another page.
        let (mut docs, mut last) = self.select_stored(Arc::clone(&selection), limit + 1).await?;
        if docs.keys().chain(&last).any(|name| is_reserved(name)) {
            // The reserved names sort together, so the page continues after all of them.
            let later = Selection::clone(&selection).continuing_after(reserved::end());
            let rest;
            (rest, last) = self.select_stored(Arc::new(later), limit + 1).await?;
            docs.split_off(&reserved::MARK.to_string());
            docs.extend(rest);
        }

        let has_store = self.store().exists();
        if !has_store || self.store().failure().await?.is_some() {
            let select =
                move |driver: &mut Driver| select_in_memory(&driver.node, has_store, &selection, limit + 1);
            for info in self.lanes().with_each(select).await?.into_iter().flatten() {
                if last.as_ref().is_none_or(|last| info.name <= *last) {
                    let stored = docs.get(&info.name);
                    docs.insert(info.name.clone(), info.with_stored(stored));
                }
            }
        }
        let is_cut = docs.len() > limit;
        let docs: Vec<DocInfo> = docs.into_values().take(limit).collect();
        let next = if is_cut { docs.last().map(|doc| doc.name.clone()) } else { last };
        Ok(DocPage { docs: self.with_current_holders(docs).await?, next })
    }

    /// Leaves one entry for each name: that of the document which has it now, in the place of its first document.
    async fn with_current_holders(&self, listed: Vec<DocInfo>) -> Result<Vec<DocInfo>, PeerError> {
        let mut docs = Vec::with_capacity(listed.len());
        for info in listed {
            let Ok(doc) = info.name.parse::<DocId>() else { continue };
            if doc.generation() > 0 {
                continue;
            }
            if info.is_name_reused {
                docs.extend(self.by_name().doc_info(&doc).await?);
            } else {
                docs.push(info);
            }
        }
        Ok(docs)
    }

    /// Describes a document as it is now, without loading it. Returns `None` if this peer does not have it.
    ///
    /// # Errors
    /// As [`list_docs`](Self::list_docs).
    pub async fn doc_info(&self, doc: &DocId) -> Result<Option<DocInfo>, PeerError> {
        let doc = &self.find(doc).await?;
        Ok(self.doc_info_with_version(doc).await?.map(|(info, _)| info))
    }

    #[doc(hidden)]
    pub async fn doc_info_with_version(
        &self,
        doc: &DocId,
    ) -> Result<Option<(DocInfo, VersionVector)>, PeerError> {
        let id = doc.clone();
        let describe = move |driver: &mut Driver, _| {
            DocInfo::in_node(&driver.node, &id).zip(driver.version_with_heads(&id))
        };
        let Some((info, version)) = self.with(doc, describe).await? else { return Ok(None) };
        let selection = Selection::new(Interest::one(doc.clone()), "", "");
        let (stored, _) = self.select_stored(Arc::new(selection), 1).await?;
        let info = DocInfo { name: doc.name().to_string(), ..info.with_stored(stored.get(doc.as_str())) };
        Ok(Some((info, version)))
    }

    /// Lists the store, if there is one.
    async fn select_stored(
        &self,
        selection: Arc<Selection>,
        count: usize,
    ) -> Result<(SortedMap<String, DocInfo>, Option<String>), PeerError> {
        if !self.store().exists() {
            return Ok(Default::default());
        }
        let (mut stored, last) = self.store().storage()?.list(Arc::unwrap_or_clone(selection), count).await?;
        // The documents of a deleted prefix stay in the store until their turn has come.
        let prefixes = self.prefixes().table();
        stored.retain(|stored| !prefixes.is_dead(&stored.doc, stored.kind));
        Ok((stored.into_iter().map(DocInfo::stored).map(|info| (info.name.clone(), info)).collect(), last))
    }
}

/// The first `count` selected documents that a lane has in memory.
fn select_in_memory(
    node: &Node<AnyDoc>,
    has_store: bool,
    selection: &Selection,
    count: usize,
) -> Vec<DocInfo> {
    // With a store, `versions` would also read the names of evicted documents from the disk.
    let all: Box<dyn Iterator<Item = (&DocId, &VersionVector)>> = if has_store {
        Box::new(node.docs().map(|(name, doc)| (name, crdt::Replicated::version(doc))))
    } else {
        Box::new(node.versions().map(|(name, _, version)| (name, version)))
    };
    let selected = all.filter(|(doc, version)| {
        !version.is_empty() && selection.includes(doc) && !is_reserved(doc.as_str())
    });
    let mut names: Vec<&DocId> = selected.map(|(doc, _)| doc).collect();
    if names.len() > count {
        names.select_nth_unstable_by(count, |a, b| a.as_str().cmp(b.as_str()));
    }
    names.into_iter().take(count).filter_map(|doc| DocInfo::in_node(node, doc)).collect()
}
