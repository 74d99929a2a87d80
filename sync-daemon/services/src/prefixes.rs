//! Deleting all documents under a prefix, and reusing it.
//!
//! A deletion only writes a [record](crdt::sync::deleted_prefixes), which replicates like a document. Each daemon that gets
//! it refuses the documents from then on, and [removes](removal) those that it has. [`expiry`] deletes prefixes by their age.

mod confirmed;
mod expiry;
mod removal;
mod scan;

use crdt::sync::deleted_prefixes::{self, MAX_FLOOR, MAX_PREFIX_BYTES};
use crdt::sync::reconcile::Total;
use crdt::sync::{DocId, Interest, Kind, OpenError, Role};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::peers::Peers;
use sync_daemon_engine::tasks::Tasks;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::reserved;

use crate::changes::Feed;
use crate::jobs::Jobs;
use crate::versions::Versions;
pub use expiry::{Expiry, check_pattern};
use scan::{Scan, item_of};

/// How many reuses of single names the floor of a deletion makes up for. Each costs every name a tombstone if the prefix is
/// reused, so the few documents of still later generations are deleted one by one.
const MAX_GENERATIONS: u32 = 4;

/// Starts the tasks of a daemon that remove the documents of deleted prefixes, and that delete old prefixes.
pub fn spawn(versions: &Versions, feed: &Feed, peers: &Peers, expiry: Expiry, jobs: &Jobs, tasks: &Tasks) {
    let documents = versions.documents();
    if documents.config().role == Role::Daemon {
        tasks.spawn_essential(
            "the task that removes deleted prefixes",
            removal::keep_removing(versions.clone()),
        );
        expiry.spawn(documents, feed, peers, jobs, tasks);
    }
}

/// How many documents [`delete`] would delete here.
pub async fn count(documents: &Documents, prefix: &str) -> Result<usize, PeerError> {
    check(documents, prefix).await?;
    Ok(Survey::of(documents, prefix).await?.count)
}

/// Whether this daemon has nothing under a prefix, not even a tombstone.
async fn is_empty(documents: &Documents, prefix: &str) -> Result<bool, PeerError> {
    let table = documents.prefixes().table();
    let mut scan = Scan::new(documents, reserved::extend(&only(prefix)));
    while let Some(page) = scan.next_page().await? {
        if page.iter().any(|stored| !table.is_dead(&stored.doc, stored.kind)) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Deletes all documents under a prefix, and returns how many of them this daemon had. They are removed in the background.
pub async fn delete(documents: &Documents, feed: &Feed, prefix: &str) -> Result<usize, PeerError> {
    check(documents, prefix).await?;
    let table = documents.prefixes().table();
    if table.get(prefix).is_some_and(|deletion| !deletion.is_reused()) {
        return Ok(0);
    }
    // The caller means all that is here, whether or not another daemon has it.
    let cursor = confirmed::present_end(documents, feed).await?;
    let survey = Survey::of(documents, prefix).await?;
    let start = table.highest_start_under(prefix);
    let floor = survey.highest_generation.clamp(start, start + MAX_GENERATIONS) + 1;
    if floor > MAX_FLOOR {
        return Err(invalid(
            prefix,
            "it has been deleted and reused too often; delete its documents one by one",
        ));
    }
    for doc in survey.reused.iter().filter(|doc| doc.generation() >= floor) {
        documents.delete(doc).await?;
    }
    let is_shared = confirmed::is_shared(documents, prefix).await?;
    let record = deleted_prefixes::deletion_record(prefix, floor, survey.total.fingerprint(), is_shared);
    let (id, delta) = record.ok_or_else(|| invalid(prefix, "it is not a folder"))?;
    confirmed::record_deletion(documents, prefix, cursor).await?;
    documents.write_record(&id, delta).await?;
    tracing::info!(prefix, documents = survey.count, "deleted a prefix");
    Ok(survey.count)
}

/// Lets documents be written under a deleted prefix again. Returns `false` if the prefix is not deleted.
pub async fn reuse(documents: &Documents, prefix: &str) -> Result<bool, PeerError> {
    check(documents, prefix).await?;
    let table = documents.prefixes().table();
    let Some(closing) = table.closing(prefix) else { return Ok(false) };
    let Some(deletion) = table.get(prefix).filter(|_| closing == prefix) else {
        return Err(PeerError::PrefixDeleted { prefix: closing.to_owned() });
    };
    let record = deleted_prefixes::reuse_record(prefix, deletion.floor());
    let (id, delta) = record.ok_or_else(|| invalid(prefix, "it is not a folder"))?;
    documents.write_record(&id, delta).await?;
    tracing::info!(prefix, "reused a prefix");
    Ok(true)
}

/// Fails unless a text is a prefix that can be deleted.
pub fn check_form(prefix: &str) -> Result<(), PeerError> {
    let reason = if prefix.is_empty() {
        "it is empty, and would cover all documents".to_owned()
    } else if prefix.len() > MAX_PREFIX_BYTES {
        format!("it has more than {MAX_PREFIX_BYTES} bytes")
    } else if !prefix.ends_with(['/', ':']) {
        "it must end in / or :, so that it covers no other name that only starts alike".to_owned()
    } else if !deleted_prefixes::is_folder(prefix) {
        "no name of a document starts with it".to_owned()
    } else {
        return Ok(());
    };
    Err(invalid(prefix, &reason))
}

/// Checks that this peer may delete or reuse a prefix, and brings its table of deleted prefixes up to date.
async fn check(documents: &Documents, prefix: &str) -> Result<(), PeerError> {
    check_form(prefix)?;
    if documents.config().role != Role::Daemon {
        return Err(invalid(prefix, "only a daemon can delete or reuse a prefix"));
    }
    if !documents.config().interest.includes_all(&only(prefix)) {
        return Err(OpenError::NotCarried.into());
    }
    let name: DocId = prefix.parse().map_err(|_| invalid(prefix, "it is not a folder"))?;
    documents.quotas().check_writable(&name).map_err(|_| PeerError::Mirrored)?;
    documents.refresh_prefixes().await?;
    documents.flush_store().await
}

fn invalid(prefix: &str, reason: &str) -> PeerError {
    PeerError::InvalidPrefix { prefix: prefix.to_owned(), reason: reason.to_owned() }
}

/// The documents with a prefix.
pub fn only(prefix: &str) -> Interest {
    Interest { prefixes: vec![prefix.to_owned()], names: Vec::new() }
}

/// What a daemon has under a prefix, apart from dead documents.
#[derive(Default)]
struct Survey {
    /// The documents that are not deleted, and their fingerprint.
    count: usize,
    total: Total,
    /// Those of them that have got their names from earlier ones.
    reused: Vec<DocId>,
    highest_generation: u32,
}

impl Survey {
    async fn of(documents: &Documents, prefix: &str) -> Result<Self, PeerError> {
        let table = documents.prefixes().table();
        let mut survey = Survey::default();
        let mut scan = Scan::new(documents, only(prefix));
        while let Some(page) = scan.next_page().await? {
            for stored in page.iter().filter(|stored| !table.is_dead(&stored.doc, stored.kind)) {
                let generation = stored.doc.generation();
                survey.highest_generation = survey.highest_generation.max(generation);
                if stored.kind == Kind::DELETED {
                    continue;
                }
                survey.count += 1;
                survey.total.add(&item_of(stored));
                if generation > MAX_GENERATIONS {
                    survey.reused.push(stored.doc.clone());
                }
            }
        }
        Ok(survey)
    }
}
