//! Tells a neighbour which of the documents that it wants to free are safe in this daemon's store.

use std::sync::Arc;
use std::time::Duration;

use crdt::sync::{DocId, Document, Kind, Role};
use crdt::{Replicated, VersionVector};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::neighbours::Neighbour;
use sync_daemon_store::error::PeerError;
use tokio::sync::Mutex;

use super::question::{Question, STORED, Verdict, name_of};
use super::report::KeptReason;

/// How long the database of a fleet may take to provide one document.
const LOAD_WITHIN: Duration = Duration::from_secs(60);

/// Answers the neighbours that want to free documents. An app does not, because it may forget its copies.
pub fn answer_neighbours(documents: &Documents) {
    if documents.config().role != Role::Daemon {
        return;
    }
    let voucher = Arc::new(Voucher { documents: documents.clone(), turn: Mutex::new(()) });
    documents.lanes().neighbours().answer(STORED, move |asker, question: Question| {
        let voucher = Arc::clone(&voucher);
        async move {
            let Some(docs) = question.parse() else { return Err("the question is not valid".to_owned()) };
            // The store's own message may name its files or its database.
            voucher.judge_all(&asker, &docs).await.map_err(|_| "its store is not available".to_owned())
        }
    });
}

struct Voucher {
    documents: Documents,
    /// One document is in memory at a time, however many neighbours ask.
    turn: Mutex<()>,
}

impl Voucher {
    async fn judge_all(
        &self,
        asker: &Neighbour,
        docs: &[(DocId, VersionVector)],
    ) -> Result<Vec<Verdict>, PeerError> {
        let mut verdicts = Vec::new();
        for (doc, version) in docs {
            verdicts.push(self.judge(asker, doc, version).await?);
        }
        // A store whose disk is full or gone still reads what it could not write.
        let store = self.documents.store();
        if store.embedded().is_some() {
            store.side_write(Vec::new()).await?;
        }
        match store.failure().await? {
            Some(reason) => Err(PeerError::Store(reason)),
            None => Ok(verdicts),
        }
    }

    async fn judge(
        &self,
        asker: &Neighbour,
        doc: &DocId,
        version: &VersionVector,
    ) -> Result<Verdict, PeerError> {
        let store = self.documents.store();
        if !self.documents.config().carries(doc) {
            return Ok(Some(KeptReason::NoDaemon));
        }
        if !asker.granted().reads(&name_of(doc)) {
            return Ok(Some(KeptReason::Forbidden));
        }
        if !store.exists() {
            return Ok(Some(KeptReason::NoStore));
        }
        let _turn = self.turn.lock().await;
        let storage = store.storage()?;
        // The index has the version too, but only reading the content finds damage.
        let loaded = store.ask(LOAD_WITHIN, storage.load(doc)).await;
        match loaded {
            Ok(Some(copy)) if Replicated::version(&copy).covers(version) => Ok(None),
            Ok(Some(copy)) if Document::kind(&copy) == Kind::DELETED => Ok(Some(KeptReason::Deleted)),
            Ok(_) => Ok(Some(KeptReason::Unsent)),
            Err(PeerError::Store(_)) => Ok(Some(KeptReason::Damaged)),
            Err(error) => Err(error),
        }
    }
}
