//! Frees the stored documents that a daemon no longer carries, once a neighbour has them on its disk.
//!
//! Only a daemon that carries a document vouches for it, and only one that does not carry it frees it. What a daemon
//! carries is fixed while it runs. So two daemons never rely on each other's copy, and no lane knows or changes a
//! document that is being freed.

mod question;
mod report;
mod vouching;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::{DocId, Interest, Kind};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::neighbours::Neighbour;
use sync_daemon_engine::peers::Peers;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::storage::{Selection, Stored};

use crate::versions::Versions;
use question::{MAX_DOCS, Question, STORED, Verdict, name_of};
pub use report::{Compacted, Freed, Kept, KeptReason};
pub use vouching::answer_neighbours;

/// Removes from the store what can be freed. The caller then gives the space back to the file system.
pub async fn free(documents: &Documents, versions: &Versions, peers: &Peers) -> Result<Freed, PeerError> {
    let mut vouched = Vec::new();
    let mut kept = SortedMap::new();
    let search = peers.search().await;
    let mut scan = Scan::new(documents);
    while let Some(page) = scan.next_page().await? {
        for batch in page.chunks(MAX_DOCS) {
            // A member of a mesh is linked only to those that carry what it carries itself.
            if let Some(search) = &search {
                search
                    .link_to_carriers(&Vec::from_iter(batch.iter().map(|stored| name_of(&stored.doc))))
                    .await;
            }
            let verdicts = ask_neighbours(documents, batch).await;
            for (stored, mut verdict) in batch.iter().zip(verdicts) {
                if verdict.is_none() && versions.may_have_any(&stored.doc).await {
                    verdict = Some(KeptReason::Versions);
                }
                if let Some(reason) = verdict {
                    kept.entry(name_of(&stored.doc)).or_insert(reason);
                } else {
                    vouched.push(stored.doc.clone());
                }
            }
        }
    }
    // A document and its attachments stay or go together.
    vouched.retain(|doc| !kept.contains_key(&name_of(doc)));
    remove(documents, &vouched).await?;
    let freed = SortedSet::from_iter(vouched.iter().map(name_of)).len();
    tracing::info!(freed, kept = kept.len(), "freed documents that this daemon no longer carries");
    Ok(Freed::new(freed, kept))
}

/// How many documents [`free`] would ask about.
pub async fn count_not_carried(documents: &Documents) -> Result<usize, PeerError> {
    let mut names = SortedSet::new();
    let mut scan = Scan::new(documents);
    while let Some(page) = scan.next_page().await? {
        names.extend(page.iter().map(|stored| name_of(&stored.doc)));
    }
    Ok(names.len())
}

/// Asks each neighbour about the documents for which none has vouched yet.
async fn ask_neighbours(documents: &Documents, batch: &[Stored]) -> Vec<Verdict> {
    let mut verdicts = vec![Some(KeptReason::NoDaemon); batch.len()];
    for neighbour in documents.lanes().neighbours().all() {
        let listable = neighbour.granted().listable();
        let mut question = Question::default();
        let mut open = Vec::new();
        for (stored, verdict) in batch.iter().zip(&mut verdicts) {
            // The question reveals the name, and a false answer would destroy the content.
            let name = name_of(&stored.doc);
            if verdict.is_some() && listable.includes(&name) && neighbour.granted().writes(&name) {
                question.add(&stored.doc, &stored.version);
                open.push(verdict);
            }
        }
        if open.is_empty() {
            continue;
        }
        let answers = ask(&neighbour, &question, open.len()).await;
        for (verdict, answer) in open.into_iter().zip(answers) {
            *verdict = if answer.is_none() { None } else { answer.max(*verdict) };
        }
    }
    verdicts
}

async fn ask(neighbour: &Neighbour, question: &Question, count: usize) -> Vec<Verdict> {
    let error = match neighbour.ask(STORED, question).await {
        Ok(verdicts) if verdicts.len() == count => return verdicts,
        Ok(_) => "its answer has the wrong length".to_owned(),
        Err(error) => error.to_string(),
    };
    tracing::warn!(peer = ?neighbour.peer().name, ?error, "cannot ask a daemon which documents it has stored");
    vec![Some(KeptReason::NoAnswer); count]
}

/// Leaves no tombstones, so the documents come back if the daemon carries them again.
async fn remove(documents: &Documents, docs: &[DocId]) -> Result<(), PeerError> {
    let Some(first) = docs.first() else { return Ok(()) };
    let store = documents.with_lane_of(first, |driver, _| driver.store().cloned()).await?;
    let store = store.ok_or(PeerError::NoStore)?;
    for doc in docs {
        store.forget(doc.clone()).await;
    }
    documents.store().side_write(Vec::new()).await?;
    for doc in docs {
        documents.quotas().ledger().recount(doc, None);
    }
    Ok(())
}

/// Goes through the documents and the parts of attachments that are in the data directory, but not carried.
struct Scan<'a> {
    documents: &'a Documents,
    /// `None` at the end.
    after: Option<String>,
}

impl<'a> Scan<'a> {
    fn new(documents: &'a Documents) -> Self {
        let carries_all = documents.config().interest.includes_all(&Interest::everything());
        let may_have_any = !carries_all && documents.store().embedded().is_some();
        Scan { documents, after: may_have_any.then(String::new) }
    }

    async fn next_page(&mut self) -> Result<Option<Vec<Stored>>, PeerError> {
        let Some(after) = &self.after else { return Ok(None) };
        let selection = Selection::new(Interest::everything(), after, "");
        let (mut page, last) = self.documents.store().storage()?.list(selection, MAX_DOCS).await?;
        self.after = last;
        let config = self.documents.config();
        page.retain(|stored| !config.carries(&stored.doc) && !config.carries(&name_of(&stored.doc)));
        // A tombstone has no content, and may be the only record of its deletion.
        page.retain(|stored| stored.kind != Kind::DELETED);
        Ok(Some(page))
    }
}
