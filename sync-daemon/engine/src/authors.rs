//! Which subject wrote under which replica id: listing the authors of a document, and reporting clients that
//! write as another. The rules are those of [`crdt::sync::Sender`], and the records are part of each document.

pub(crate) mod inquiries;
pub mod uses;

use std::sync::Arc;
use std::time::Duration;

use crdt::doc::AnyDoc;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{Attribution, Basis, DocId, Document, Node, Sender};
#[cfg(feature = "gateways")]
use crdt::yjs::YjsDoc;
use crdt::{ReplicaId, Replicated, Span, VersionVector};
use serde::{Deserialize, Serialize};
use sync_daemon_store::throttle::warn_throttled;
use tokio::time::Instant;

use crate::metrics::Metrics;

/// The events of one replica id that came from one subject. See `Documents::authors`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Author {
    /// The id that the events were written under.
    #[serde(with = "as_text")]
    pub replica: ReplicaId,
    /// The `sub` claim of the token that they came with; `None` if that is not known.
    pub subject: Option<String>,
    /// How the events relate to the subject; `None` if there is no subject.
    pub role: Option<AuthorRole>,
    /// The number of events.
    pub events: u64,
    /// The first and last sequence number of each run of these events, in order.
    pub ranges: Vec<(u64, u64)>,
    /// The Yjs client id that the replica stands for. Event `n` is that client's clock `n - 1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub yjs_client: Option<u64>,
    /// The automerge actor that the replica stands for, in hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub automerge_actor: Option<String>,
}

/// How events relate to the subject that they are attributed to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum AuthorRole {
    /// The subject wrote them under an id that belongs to it.
    Owner,
    /// The subject delivered them, but someone else may have written them.
    Sender,
    /// A daemon wrote them under its own id at the subject's request: commands, and deletions in Yjs documents.
    Caller,
}

impl From<Basis> for AuthorRole {
    fn from(basis: Basis) -> Self {
        match basis {
            Basis::Owner => AuthorRole::Owner,
            Basis::Caller => AuthorRole::Caller,
            _ => AuthorRole::Sender,
        }
    }
}

/// The answer of `GET /v1/authors/NAME`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AuthorList {
    /// The first authors, sorted by replica.
    pub authors: Vec<Author>,
    /// The number of all authors.
    pub total: usize,
}

/// The first `limit` authors of a document.
pub fn list(doc: &AnyDoc, limit: usize) -> AuthorList {
    let (mut authors, mut total) = (Vec::new(), 0);
    for (replica, to) in doc.version().iter() {
        let groups = runs_by_attribution(doc, Span { replica, after: 0, to });
        total += groups.len();
        for (attribution, ranges) in groups.into_iter().take(limit - authors.len()) {
            let (yjs_client, automerge_actor) = foreign_ids(doc, replica);
            authors.push(Author {
                replica,
                subject: attribution.map(|it| it.subject.to_string()),
                role: attribution.map(|it| it.basis.into()),
                events: ranges.iter().map(|(first, last)| last - first + 1).sum(),
                ranges,
                yjs_client,
                automerge_actor,
            });
        }
    }
    AuthorList { authors, total }
}

fn runs_by_attribution(doc: &AnyDoc, all: Span) -> SortedMap<Option<&Attribution>, Vec<(u64, u64)>> {
    let (mut groups, mut end) = (SortedMap::<_, Vec<(u64, u64)>>::new(), all.after);
    let mut add = |attribution, after: u64, to: u64| {
        if after < to {
            let ranges = groups.entry(attribution).or_default();
            let first = ranges.pop_if(|(_, last)| *last == after).map_or(after + 1, |(first, _)| first);
            ranges.push((first, to));
        }
    };
    for (run, attribution) in doc.authors().into_iter().flat_map(|authors| authors.within(all)) {
        add(None, end, run.after);
        add(Some(attribution), run.after, run.to);
        end = run.to;
    }
    add(None, end, all.to);
    groups
}

/// The Yjs client id and the automerge actor of a replica.
#[cfg_attr(not(feature = "gateways"), allow(unused_variables))]
fn foreign_ids(doc: &AnyDoc, replica: ReplicaId) -> (Option<u64>, Option<String>) {
    match doc {
        #[cfg(feature = "gateways")]
        AnyDoc::Yjs(_) => (YjsDoc::client_id(replica), None),
        #[cfg(feature = "gateways")]
        AnyDoc::Automerge(doc) => {
            (None, doc.first_change(replica).map(|change| change.actor_id().to_hex_string()))
        }
        _ => (None, None),
    }
}

/// Attributes what the daemon has written since `before` to the subject that asked for it.
pub fn attribute_to_caller(doc: &mut AnyDoc, before: &VersionVector, subject: Arc<str>) {
    let (written, caller) =
        (doc.version().since(before).collect::<Vec<_>>(), Attribution::new(subject, Basis::Caller));
    if let Some(authors) = doc.authors_mut() {
        written.into_iter().for_each(|events| authors.attribute(events, &caller));
    }
}

/// Attributes the events of a Yjs update, which are those since `before`: the items as they were admitted,
/// and the deletions to the client.
#[cfg(feature = "gateways")]
pub fn attribute_yjs_update(
    doc: &mut YjsDoc,
    before: &VersionVector,
    items: Vec<(Span, Attribution)>,
    subject: Option<&Arc<str>>,
) {
    let deletions = doc.version().since(before).filter(|span| YjsDoc::client_id(span.replica).is_none());
    let caller = |span| Some((span, Attribution::new(Arc::clone(subject?), Basis::Caller)));
    let deletions: Vec<_> = deletions.filter_map(caller).collect();
    for (events, attribution) in items.into_iter().chain(deletions) {
        let applied = Span { to: events.to.min(doc.version().get(events.replica)), ..events };
        doc.authors_mut().attribute(applied, &attribution);
    }
}

/// How long the edits of a gateway or HTTP client have waited for the users of their ids to be found.
#[derive(Clone, Copy, Debug)]
pub struct Patience(Instant);

impl Patience {
    /// How long edits wait before their sender is told. After a failover, most are accepted in less.
    const GRACE: Duration = Duration::from_secs(3);
    /// After this time the sender is told even if the refusal is not certain.
    const MAX_WAIT: Duration = Duration::from_secs(10);

    /// Counts the wait from now.
    pub fn start() -> Self {
        Patience(Instant::now())
    }

    /// Whether it is time to tell the sender, given whether the refusal [is certain](Sender::is_denied).
    pub fn has_ended(self, is_denied: bool) -> bool {
        self.0.elapsed() >= if is_denied { Self::GRACE } else { Self::MAX_WAIT }
    }
}

/// What a gateway client is told when its edits include some under an id that it may not use.
#[cfg(feature = "gateways")]
pub fn refusal_reason(replica: ReplicaId) -> String {
    format!("the edits are not saved: {}", crdt::sync::Withholding::foreign_author(replica).reason)
}

/// What the token of a gateway client says about the ids that it may use.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The user; `None` if no token names one.
    pub subject: Option<Arc<str>>,
    /// Whether it is trusted to pass on the edits of others.
    pub may_relay: bool,
}

impl Identity {
    /// Whether there is nothing to check or to record, as on a daemon without authentication.
    pub(crate) fn is_exempt(&self) -> bool {
        self.may_relay && self.subject.is_none()
    }

    /// The rules for what the client sends about a document now; `None` if it [is exempt](Self::is_exempt).
    pub fn sender(&self, node: &Node<AnyDoc>, doc: &DocId) -> Option<Sender> {
        (!self.is_exempt()).then(|| node.sender(doc, self.subject.clone(), self.may_relay))
    }
}

/// Whether the presence of `from` may show something under another id, which native apps can use to appear to
/// the clients of gateways.
pub fn may_show_as(node: &Node<AnyDoc>, doc: &DocId, from: ReplicaId, shown: ReplicaId) -> bool {
    let subject = node.present_subject(doc, from).cloned();
    node.may_be_present(doc, shown, &node.sender(doc, subject, false))
}

/// Counts and logs that a client has sent edits or presence under an id that it may not use.
pub fn report_refusal(metrics: &Metrics, doc: &DocId, replica: ReplicaId, subject: Option<&str>) {
    metrics.refused("author");
    metrics.withheld().record(doc);
    let subject = subject.unwrap_or_default();
    warn_throttled!(%doc, %replica, subject, "refused edits or presence under an id that belongs to someone else");
}

/// A replica id as a string, without the `serde` feature of `crdt`.
mod as_text {
    use crdt::ReplicaId;
    use serde::{Deserialize, Deserializer, Serializer, de};

    pub(super) fn serialize<S: Serializer>(id: &ReplicaId, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(id)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<ReplicaId, D::Error> {
        String::deserialize(from)?.parse().map_err(de::Error::custom)
    }
}
