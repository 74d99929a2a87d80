//! [`Question`]: what a client wants to do, as the app's backend is told.

use crdt::sync::{DocId, Interest};
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sync_daemon_engine::access::{Granted, Level};

const ACTION: HeaderName = HeaderName::from_static("sync-action");
const DOCUMENT: HeaderName = HeaderName::from_static("sync-document");
/// What is percent-encoded in the name of a document. `+` is, because some decoders take it for a space.
const ENCODED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'/').remove(b':').remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// What a client wants to do with one document.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Action {
    /// Sync it over a connection, with whatever permissions it has.
    Open,
    /// Get its content without changing it.
    Read,
    /// Change its content.
    Write,
    /// Remove the whole document.
    Delete,
}

/// What the daemon asks the app's backend about a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Question {
    /// Who the client is, and what it may do in general.
    Identify,
    /// Which documents it may see in listings and in the change feed.
    List,
    /// The same for a link of the native protocol, which can subscribe to prefixes.
    Link,
    /// Whether it may do this with one document.
    About(DocId, Action),
}

impl Question {
    /// The question about the document with this name. A name that is not valid is refused later, to a known client.
    pub fn about(name: &str, action: Action) -> Question {
        name.parse().map_or(Question::Identify, |doc: DocId| Question::About(doc.name(), action))
    }

    pub(super) fn doc(&self) -> Option<&DocId> {
        if let Question::About(doc, _) = self { Some(doc) } else { None }
    }

    /// Whether a signed token allows so much that the backend could add nothing.
    pub(super) fn is_settled_by(&self, granted: &Granted) -> bool {
        match self {
            Question::Identify => true,
            Question::List | Question::Link => granted.listable().includes_all(&Interest::everything()),
            Question::About(doc, Action::Read) => granted.reads(doc),
            Question::About(doc, Action::Open | Action::Write) => granted.writes(doc),
            Question::About(doc, Action::Delete) => granted.level(doc) == Level::Delete,
        }
    }

    /// Whether a connection can begin with what a signed token allows while the backend does not answer. An HTTP request
    /// cannot, since its answer would be incomplete for good.
    pub(super) fn can_wait(&self, granted: &Granted) -> bool {
        match self {
            Question::Link => true,
            Question::About(doc, Action::Open) => granted.reads(doc),
            _ => false,
        }
    }

    pub(super) fn add_action_to(&self, headers: &mut HeaderMap) {
        let action = match self {
            Question::Identify => "identify",
            Question::List | Question::Link => "list",
            Question::About(_, Action::Open) => "open",
            Question::About(_, Action::Read) => "read",
            Question::About(_, Action::Write) => "write",
            Question::About(_, Action::Delete) => "delete",
        };
        headers.insert(ACTION, HeaderValue::from_static(action));
    }

    pub(super) fn add_document_to(&self, headers: &mut HeaderMap) {
        let name = self.doc().map(|doc| utf8_percent_encode(doc.as_str(), ENCODED).to_string());
        headers.extend(name.and_then(|name| HeaderValue::try_from(name).ok()).map(|name| (DOCUMENT, name)));
    }
}
