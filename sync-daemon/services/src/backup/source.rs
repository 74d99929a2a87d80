//! [`Source`]: produces the backup of a running peer, a chunk at a time.
//!
//! It goes through the documents in the order of their names, and reads each from the store, past the cache.
//! A document with edits that were not durable when the backup began is read from its lane instead. That also
//! covers peers without a store, and those whose disk is full.
//!
//! An edit moves from its lane to the log and then to the tables, and these are listed in the same order. So a
//! document that moves meanwhile is found twice and not missed.
//!
//! A member of a fleet reads every document from the database, because its lanes may be behind the other members.
//!
//! The saved versions of all documents follow the last document.
//!
//! Nothing runs between two chunks, and no transaction stays open, so a slow client delays only itself.

use std::collections::VecDeque;

use crdt::VersionVector;
use crdt::internal::sorted::SortedSet;
use crdt::sync::DocId;
use futures_util::future::BoxFuture;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_engine::net::greeting::Greeting;
use sync_daemon_store::embedded::Store;
use sync_daemon_store::embedded::export::Arrivals;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::lease::floor;
use sync_daemon_store::platform;
use sync_daemon_store::storage::shared::{Exported, SharedStore};
use sync_daemon_store::storage::snapshot::Snapshot;
use tokio::sync::oneshot;

use super::encode::Encoder;
use super::record::{FORMAT, Header, Record};
use crate::auth::revocations::Revocations;
use crate::versions::Versions;
use crate::versions::archive::{Export, Fault};

/// How many names are listed at once.
const PAGE: usize = 256;
/// A chunk ends with the document that takes it past this size.
const CHUNK_BYTES: usize = 256 << 10;

const STOPPING: &str = "the daemon is stopping";

/// Why a backup cannot continue.
type Failure = String;

/// Where a document is read. Of two entries for one name, the lesser counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Location {
    Lane,
    Store,
}

/// A document on its way into the backup.
enum Step {
    Read(Snapshot),
    /// It has to be read from its lane. If it is not there, `fault` says why it is missing.
    AskLane {
        doc: DocId,
        arrivals: Arrivals,
        fault: String,
    },
    /// It has been removed since it was listed, as the documents of a deleted prefix are.
    Removed(DocId),
    /// The database lacks a part of it, as this line says.
    Report(String),
}

/// A backup in progress.
pub struct Source {
    documents: Documents,
    saved_versions: Versions,
    revocations: Revocations,
    greeting: Greeting,
    encoder: Encoder,
    /// The remaining documents that the tables lacked, in whole or in part, when the backup began.
    recent: VecDeque<(DocId, Location)>,
    /// The name of the last document that has become a step.
    after: String,
    steps: VecDeque<Step>,
    /// The versions that remain, once all documents have been read.
    versions: Option<Export>,
    /// The damage that has been reported in the backup.
    reported: SortedSet<String>,
    is_finished: bool,
}

impl Source {
    /// Begins a backup. It will have every edit that the peer has now, or in a fleet, that the database has now.
    pub fn begin(
        documents: &Documents,
        saved_versions: Versions,
        revocations: Revocations,
        greeting: Greeting,
    ) -> BoxFuture<'_, Result<Source, Failure>> {
        Box::pin(async move {
            let (recent, stored) = match documents.store().shared() {
                Some(database) => (Vec::new(), database.estimate_documents().await.map_err(failure)?),
                None => survey(documents).await?,
            };
            let header = Header {
                format: FORMAT,
                program: env!("CARGO_PKG_VERSION").to_owned(),
                daemon: documents.config().name.clone(),
                started_ms: platform::wall_clock_ms(),
                estimated_documents: stored.max(recent.len() as u64),
            };
            Ok(Source {
                documents: documents.clone(),
                saved_versions,
                revocations,
                greeting,
                encoder: Encoder::new(&header),
                recent: recent.into(),
                after: String::new(),
                steps: VecDeque::new(),
                versions: None,
                reported: SortedSet::new(),
                is_finished: false,
            })
        })
    }

    /// Whether the last chunk has been returned.
    pub fn is_finished(&self) -> bool {
        self.is_finished
    }

    /// How many damaged documents the backup lacks so far.
    pub fn missing(&self) -> usize {
        self.reported.len()
    }

    /// The next bytes of the backup. After an error, only [`abort`](Self::abort) may follow.
    pub fn next_chunk(&mut self) -> BoxFuture<'_, Result<Vec<u8>, Failure>> {
        Box::pin(async move {
            let documents = self.documents.clone();
            let (mut records, mut bytes) = (Vec::new(), 0);
            if self.steps.is_empty() && self.versions.is_none() {
                // Peers may repair a document just after the backup has passed it, so every page looks for damage.
                records.extend(self.report(documents.store().quarantined()));
                self.read_page(&documents).await?;
                self.versions = self.steps.is_empty().then(|| Export::new(&self.saved_versions));
            }
            while bytes < CHUNK_BYTES
                && let Some(step) = self.steps.pop_front()
            {
                let snapshot = match step {
                    Step::Read(snapshot) => snapshot,
                    Step::Removed(_) => continue,
                    Step::Report(line) => {
                        records.extend(self.report(vec![line]));
                        continue;
                    }
                    Step::AskLane { doc, arrivals, fault } => match read_in_lane(&documents, &doc).await? {
                        Some(snapshot) => arrivals.add_to(snapshot),
                        None if documents.prefixes().check_open(&doc).is_err() => continue,
                        None => {
                            records.extend(self.report_unreadable(&documents, &doc, &fault));
                            continue;
                        }
                    },
                };
                bytes += snapshot.size();
                records.push(Record::Document(snapshot));
            }
            records.extend(self.read_versions(&documents).await?);
            records.extend(self.report(documents.store().quarantined()));
            if self.is_finished {
                records.extend(last_records(&documents, &self.revocations).await?);
                records.extend(
                    self.greeting.stored_cluster().await.map(|name| Record::Cluster(name.to_owned())),
                );
            }
            self.encode(records).await
        })
    }

    /// The last bytes of a backup that has failed.
    pub fn abort(mut self, reason: &str) -> Vec<u8> {
        self.encoder.abort(reason);
        self.encoder.take_chunk()
    }

    /// Turns the next documents into steps. There are none if no document is left.
    async fn read_page(&mut self, documents: &Documents) -> Result<(), Failure> {
        if let Some(database) = documents.store().shared() {
            return self.read_shared_page(&**database).await;
        }
        let (store, after) = (store_of(documents).await?, self.after.clone());
        let recent = self.recent.iter().take(PAGE).cloned().collect();
        self.steps = offload(move || read_page(store.as_ref(), &after, recent)).await??;
        if let Some(Step::Read(Snapshot { doc, .. }) | Step::AskLane { doc, .. } | Step::Removed(doc)) =
            self.steps.back()
        {
            doc.as_str().clone_into(&mut self.after);
            self.recent.drain(..self.recent.partition_point(|(recent, _)| recent.as_str() <= doc.as_str()));
        }
        Ok(())
    }

    async fn read_shared_page(&mut self, database: &dyn SharedStore) -> Result<(), Failure> {
        let page = database.export(&self.after).await.map_err(failure)?;
        for Exported { doc, snapshot, damage } in page {
            self.steps.extend(damage.map(|damage| Step::Report(format!("{doc}: {damage}"))));
            self.steps.extend(snapshot.map(Step::Read));
            doc.as_str().clone_into(&mut self.after);
        }
        Ok(())
    }

    /// The next chunk of versions, if it is their turn. The backup is finished after the last one.
    async fn read_versions(&mut self, documents: &Documents) -> Result<Vec<Record>, Failure> {
        let (mut records, mut bytes) = (Vec::new(), 0);
        while bytes < CHUNK_BYTES
            && !self.is_finished
            && let Some(versions) = &mut self.versions
        {
            match versions.next(&self.saved_versions).await {
                Some(Ok(archived)) => {
                    bytes += archived.entry.len() + archived.snapshot.len();
                    records.push(Record::Version(archived));
                }
                Some(Err(_)) if documents.is_stopped() => return Err(STOPPING.to_owned()),
                Some(Err(Fault::Unavailable(error))) => return Err(failure(error)),
                Some(Err(Fault::Damaged(fault))) => records.extend(self.report(vec![fault])),
                None => self.is_finished = true,
            }
        }
        Ok(records)
    }

    /// Hashing a large document takes too long for an async task.
    async fn encode(&mut self, records: Vec<Record>) -> Result<Vec<u8>, Failure> {
        let (mut encoder, is_finished) = (self.encoder.clone(), self.is_finished);
        self.encoder = offload(move || {
            for record in records {
                encoder.push(record);
            }
            if is_finished {
                encoder.finish();
            }
            encoder
        })
        .await?;
        Ok(self.encoder.take_chunk())
    }

    /// The records for those reports that the backup does not have yet.
    fn report(&mut self, reports: Vec<String>) -> Vec<Record> {
        reports.into_iter().filter(|line| self.reported.insert(line.clone())).map(Record::Missing).collect()
    }

    /// Reports a document once, preferably in the words of the quarantine.
    fn report_unreadable(&mut self, documents: &Documents, doc: &DocId, fault: &str) -> Vec<Record> {
        let start = format!("{doc}: ");
        let known = documents.store().quarantined().into_iter().find(|line| line.starts_with(&start));
        self.report(vec![known.unwrap_or(start + fault)])
    }
}

/// The documents that the tables of the embedded store lack in whole or in part, and how many the tables have.
async fn survey(documents: &Documents) -> Result<(Vec<(DocId, Location)>, u64), Failure> {
    let unsaved = documents.lanes().with_each(unsaved).await.map_err(|_| STOPPING)?;
    let mut recent: Vec<_> = unsaved.into_iter().flatten().map(|doc| (doc, Location::Lane)).collect();
    let store = store_of(documents).await?;
    offload(move || {
        recent.extend(store.iter().flat_map(Store::logged_names).map(|doc| (doc, Location::Store)));
        sort_by_name(&mut recent);
        (recent, store.map_or(0, |store| store.listed_documents()))
    })
    .await
}

/// The highest fencing number and the revocations, if there are any.
async fn last_records(documents: &Documents, revocations: &Revocations) -> Result<Vec<Record>, Failure> {
    revocations.refresh().await;
    let fence = match async { floor::highest_fence(&*documents.store().storage()?).await }.await {
        Err(error @ PeerError::Unavailable(_)) => return Err(failure(error)),
        // A damaged table is no reason to give up the documents, because a restore also goes by the clock.
        fence => fence.unwrap_or_default(),
    };
    let list = revocations.export();
    let fence = (fence > 0).then_some(Record::HighestFence(fence));
    Ok(fence.into_iter().chain((!list.is_empty()).then_some(Record::Revocations(list))).collect())
}

fn failure(error: PeerError) -> Failure {
    if matches!(error, PeerError::Stopped) { STOPPING.to_owned() } else { error.to_string() }
}

/// The documents of a lane with edits that are not on disk.
fn unsaved(driver: &mut Driver) -> Vec<DocId> {
    let is_saved = |doc, version: &VersionVector| {
        version.is_empty()
            || driver.store().is_some() && driver.node.durable(doc).is_some_and(|saved| saved.covers(version))
    };
    let docs = driver.node.versions();
    docs.filter(|(doc, _, version)| !is_saved(doc, version)).map(|(doc, ..)| doc.clone()).collect()
}

/// A handle keeps the store from closing, so it is fetched anew for each page.
async fn store_of(documents: &Documents) -> Result<Option<Store>, Failure> {
    let stores = documents.lanes().with_each(|driver| driver.store().cloned()).await.map_err(|_| STOPPING)?;
    Ok(stores.into_iter().flatten().next())
}

async fn offload<R: Send + 'static>(work: impl FnOnce() -> R + Send + 'static) -> Result<R, Failure> {
    platform::offload(work).await.ok_or_else(|| "the backup has panicked".to_owned())
}

fn sort_by_name(docs: &mut Vec<(DocId, Location)>) {
    docs.sort_unstable_by(|a, b| (a.0.as_str(), a.1).cmp(&(b.0.as_str(), b.1)));
    docs.dedup_by(|a, b| a.0 == b.0);
}

/// Reads the documents that follow the name `after`, among those in `page` and in the tables.
fn read_page(
    store: Option<&Store>,
    after: &str,
    mut page: Vec<(DocId, Location)>,
) -> Result<VecDeque<Step>, Failure> {
    if let Some(store) = store {
        let listed = store.names_after(after, PAGE);
        let listed = listed.map_err(|error| format!("cannot read the list of documents: {error}"))?;
        page.extend(listed.into_iter().map(|doc| (doc, Location::Store)));
        sort_by_name(&mut page);
    }
    let (mut steps, mut bytes) = (VecDeque::new(), 0);
    for (doc, location) in page.into_iter().take(PAGE) {
        let arrivals = store.map(|store| store.arrivals(&doc)).unwrap_or_default();
        let stored = store.filter(|_| location == Location::Store).map(|store| store.load_uncached(&doc));
        steps.push_back(match stored {
            Some(Ok(None)) => Step::Removed(doc),
            Some(Ok(Some(content))) => {
                let snapshot = arrivals.add_to(Snapshot::of(doc, &content));
                bytes += snapshot.size();
                Step::Read(snapshot)
            }
            // The lane may have an intact copy.
            Some(Err(error)) => Step::AskLane { doc, arrivals, fault: error.to_string() },
            None => Step::AskLane { doc, arrivals, fault: "the daemon cannot read it".to_owned() },
        });
        if bytes >= CHUNK_BYTES {
            break;
        }
    }
    Ok(steps)
}

/// Returns `None` if the lane does not have the document.
async fn read_in_lane(documents: &Documents, doc: &DocId) -> Result<Option<Snapshot>, Failure> {
    let (id, (reply, answer)) = (doc.clone(), oneshot::channel());
    let read = move |driver: &mut Driver, now| {
        let events = driver.node.version(&id).map_or(0, VersionVector::total);
        let name = id.clone();
        if events > 0 {
            driver.read_in(now, &id, |doc| Snapshot::of(name, doc), reply);
        }
    };
    documents.with_doc(doc, read).await.map_err(|_| STOPPING)?;
    match answer.await {
        Err(_) if documents.is_stopped() => Err(STOPPING.to_owned()),
        answer => Ok(answer.ok()),
    }
}
