//! The client of `sync-daemon` as a library for Swift, Kotlin and Python. Apps use the layers beside this crate, which only
//! convert values and adapt streams. `native/README.md` has the rules that this crate and the layers keep.
//!
//! | module | job |
//! |---|---|
//! | `client` | starts a client, and opens, lists and deletes documents |
//! | `token` | says when to ask the app for an access token |
//! | `document` | an open document: status, undo, presence, the trash and attachments |
//! | `part` | reads a document or a part of it |
//! | `draft` | one update of a part |
//! | `field` | one text box |
//! | `changes` | the streams |
//! | `opened` | what all who have opened a document share |
//! | `address`, `content`, `shape` | the forms in which places, values and rules cross |
//! | `turns`, `tasks`, `closable` | threads, cancellation and lifetimes |
//! | `error` | the one error of all calls |

mod address;
mod changes;
mod client;
mod closable;
mod content;
mod document;
mod draft;
mod error;
mod field;
mod opened;
mod part;
mod shape;
mod tasks;
mod token;
mod turns;

pub use crate::changes::RawChanges;
pub use crate::client::{RawClient, RawOptions, start_raw_client};
pub use crate::document::RawDocument;
pub use crate::draft::RawDraft;
pub use crate::error::{RawError, RawErrorKind};
pub use crate::field::{RawField, RawSelection, RawTextChange, RawUnit};
pub use crate::part::RawPart;
pub use crate::shape::RawRule;
pub use crate::tasks::RawStop;

uniffi::setup_scaffolding!();
