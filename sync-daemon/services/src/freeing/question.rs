//! [`Question`]: asks a neighbour whether it has stored these versions of these documents.

use std::collections::BTreeMap;

use crdt::sync::DocId;
use crdt::{Dot, ReplicaId, VersionVector};
use serde::{Deserialize, Serialize};
use sync_daemon_engine::neighbours::Topic;
use sync_daemon_store::reserved;

use super::report::KeptReason;

/// The answer has a verdict for each document of the question.
pub(super) const STORED: Topic<Question, Vec<Verdict>> = Topic::new("stored");
/// The most documents in one question.
pub(super) const MAX_DOCS: usize = 256;

/// Why a document has to stay; `None` if a neighbour vouches for it.
pub(super) type Verdict = Option<KeptReason>;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Question {
    docs: Vec<String>,
    /// For each writer, positions in `docs` and its number of events there. Ids are long, and documents share them.
    writers: BTreeMap<String, Vec<(usize, u64)>>,
}

impl Question {
    pub(super) fn add(&mut self, doc: &DocId, version: &VersionVector) {
        for (writer, events) in version.iter() {
            self.writers.entry(writer.to_string()).or_default().push((self.docs.len(), events));
        }
        self.docs.push(doc.as_str().to_owned());
    }

    /// The documents and their versions; `None` if the question is malformed.
    pub(super) fn parse(self) -> Option<Vec<(DocId, VersionVector)>> {
        if self.docs.len() > MAX_DOCS {
            return None;
        }
        let mut versions: Vec<Vec<(ReplicaId, u64)>> = vec![Vec::new(); self.docs.len()];
        for (writer, entries) in self.writers {
            let writer: ReplicaId = writer.parse().ok()?;
            for (position, events) in entries {
                if !(1..=Dot::MAX_SEQ).contains(&events) {
                    return None;
                }
                versions.get_mut(position)?.push((writer, events));
            }
        }
        let docs = self.docs.iter().zip(versions);
        docs.map(|(doc, version)| Some((doc.parse().ok()?, VersionVector::from_iter(version)))).collect()
    }
}

/// The name by which users and their permissions know a document, or the document of an attachment.
pub(super) fn name_of(doc: &DocId) -> DocId {
    reserved::owner(doc).as_ref().unwrap_or(doc).name()
}
