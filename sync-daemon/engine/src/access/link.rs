//! [`LinkAccess`]: the permissions of a link of the native protocol in one lane.
//!
//! A link lists whatever it may read: the peer can subscribe to any prefix of that. So a link starts with the documents that
//! may be listed, and gets each of the others when the peer subscribes to its exact name.

use crdt::sync::deleted_prefixes::{records_about, records_within};
use crdt::sync::{Access, DocId, Document, Interest, Lane, LinkId, MAX_INTERESTS, Node};
use sync_daemon_store::reserved;

use super::{Granted, Level};

/// With more names and prefixes than this, a link starts with none and gets those that the peer asks for.
const MAX_AT_START: usize = MAX_INTERESTS / 2;
#[derive(Clone, Debug)]
pub(crate) struct LinkAccess {
    access: Access,
    /// `None` if the peer may delete whatever it may write.
    deletable: Option<Interest>,
    /// The part of the peer's latest interest about which the app's backend has failed to answer.
    undecided: Interest,
    /// Whether the peer may get more by asking for it.
    can_grow: bool,
}

impl LinkAccess {
    pub(crate) fn at_start(granted: &Granted) -> Self {
        let permissions = granted.permissions();
        let whole = &permissions.access;
        let lists_all = permissions.list.includes_all(&whole.readable());
        let listed = if lists_all { whole.clone() } else { within(whole, &permissions.list) };
        let fits = count(&listed) <= MAX_AT_START;
        let deletes_all = permissions.delete.includes_all(&whole.write) && !granted.has_arbiter();
        // Removing an attachment is an edit of its document.
        let parts = Interest { prefixes: vec![reserved::MARK.into()], names: Vec::new() };
        LinkAccess {
            access: if fits {
                with_records(listed)
            } else {
                Access { daemon: whole.daemon, ..Access::default() }
            },
            deletable: (!deletes_all).then(|| permissions.delete.join(&parts)),
            undecided: Interest::default(),
            can_grow: granted.has_arbiter() || !lists_all || !fits,
        }
    }

    pub(crate) fn access(&self) -> &Access {
        &self.access
    }

    pub(crate) fn can_grow(&self) -> bool {
        self.can_grow
    }

    /// Sets the permissions of a new link.
    pub(crate) fn limit<D: Document>(&self, node: &mut Node<D>, link: LinkId) {
        node.limit(link, self.access.clone());
        self.limit_deletions(node, link);
        if self.can_grow {
            node.decide_on_request(link);
        }
    }

    /// Sets the permissions of a link that had fewer.
    pub(crate) fn widen<D: Document>(&self, node: &mut Node<D>, link: LinkId) {
        node.widen(link, self.access.clone(), self.undecided.clone());
        self.limit_deletions(node, link);
    }

    fn limit_deletions<D: Document>(&self, node: &mut Node<D>, link: LinkId) {
        if let Some(deletable) = &self.deletable {
            node.limit_deletions(link, deletable.clone());
        }
    }

    /// Adds what the peer has asked for in a lane and may have. Returns whether anything has changed.
    pub(crate) async fn grow(
        &mut self,
        granted: &Granted,
        lane: Lane,
        asked: &Interest,
    ) -> Result<bool, String> {
        granted.decide(&Vec::from_iter(docs_in(asked))).await?;
        let prefixes = Interest { prefixes: asked.prefixes.clone(), names: Vec::new() };
        let mut wanted = within(granted.access(), &prefixes.meet(&granted.permissions().list));
        wanted.read = lane.part(&wanted.read);
        wanted.write = lane.part(&wanted.write);
        let mut undecided = if granted.is_listing_undecided() {
            beyond(&prefixes, &granted.listable())
        } else {
            Interest::default()
        };
        undecided.names.extend(asked.names.iter().filter(|doc| granted.is_undecided(doc)).cloned());
        let has_other_undecided = std::mem::replace(&mut self.undecided, undecided) != self.undecided;
        for (doc, reach) in named_docs(asked) {
            let level = granted.level(&doc);
            let set = match level {
                Level::None => continue,
                Level::Read => &mut wanted.read,
                Level::Edit | Level::Delete => &mut wanted.write,
            };
            set.prefixes.extend(reach.prefixes);
            set.names.extend(reach.names);
            if let Some(deletable) =
                self.deletable.as_mut().filter(|it| level == Level::Delete && !it.includes(&doc))
            {
                deletable.names.push(doc);
            }
        }

        let read = beyond(&wanted.read, &self.access.readable());
        let write = beyond(&wanted.write, &self.access.write);
        if read == Interest::default() && write == Interest::default() {
            return Ok(has_other_undecided);
        }
        self.access.read = self.access.read.join(&read);
        self.access.write = self.access.write.join(&write);
        // Permissions are never taken from a link, since edits may be on their way. A new link starts afresh.
        if count(&self.access) > MAX_INTERESTS {
            return Err(format!(
                "the link is about more than {MAX_INTERESTS} separately granted names and prefixes; connect again with fewer"
            ));
        }
        Ok(true)
    }
}

/// Lets a daemon get the records of the deleted prefixes that concern it, and send those of the prefixes that it may write.
fn with_records(access: Access) -> Access {
    if !access.daemon || access.write.includes_all(&Interest::everything()) {
        return access;
    }
    let write = access.write.join(&records_within(&access.write));
    let read = access.read.join(&records_about(&access.readable()));
    let extended = Access { read, write, daemon: true };
    if count(&extended) <= MAX_INTERESTS { extended } else { access }
}

/// The documents that have to be [decided](Granted::decide) for an interest.
pub(crate) fn docs_in(asked: &Interest) -> impl Iterator<Item = DocId> {
    named_docs(asked).into_iter().map(|(doc, _)| doc)
}

/// The documents that an interest names, each with what it asks of them: the document itself, or its attachments.
fn named_docs(asked: &Interest) -> Vec<(DocId, Interest)> {
    let attachments = |name: &str| {
        let doc: DocId = reserved::owner_name(name).parse().ok()?;
        let prefix = reserved::prefix_of(&doc).filter(|prefix| name.starts_with(prefix))?;
        Some((doc, Interest { prefixes: vec![prefix], names: Vec::new() }))
    };
    let names = asked.names.iter().filter_map(|doc| match reserved::is_reserved(doc.as_str()) {
        true => attachments(doc.as_str()),
        false => Some((doc.clone(), Interest::one(doc.clone()))),
    });
    names.chain(asked.prefixes.iter().filter_map(|prefix| attachments(prefix))).collect()
}

fn within(access: &Access, docs: &Interest) -> Access {
    Access { read: access.read.meet(docs), write: access.write.meet(docs), daemon: access.daemon }
}

/// The names and prefixes of `docs` that `known` does not include.
fn beyond(docs: &Interest, known: &Interest) -> Interest {
    let is_new = |prefix: &&String| !known.prefixes.iter().any(|outer| prefix.starts_with(outer));
    Interest {
        prefixes: docs.prefixes.iter().filter(is_new).cloned().collect(),
        names: docs.names.iter().filter(|name| !known.includes(name)).cloned().collect(),
    }
}

fn count(access: &Access) -> usize {
    let readable = access.readable();
    readable.prefixes.len() + readable.names.len()
}
