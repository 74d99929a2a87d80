//! Refuses to open a store with documents that this build cannot read.
//!
//! Without the `gateways` feature there is no code for Yjs or Automerge documents. Recovery would take their
//! rows for damage and leave them out of a rebuild, and a new document of the same name would replace them.
//! So such a build looks for these documents before it writes anything, and does not start if there are any.

use std::io;

use crdt::ReplicaId;
use crdt::doc::AnyDoc;
use crdt::sync::{Document, Kind};
use redb::{Database, ReadableDatabase};

use super::recovery::migrate;
use super::recovery::quarantine::SET_ASIDE;
use super::tables::{self, INDEX};
use super::wal::replay;
use super::{Error, reading};

/// The kinds of document that depend on a feature, and whether a build has each.
#[derive(Clone, Copy, Debug)]
pub(super) struct Kinds {
    automerge: bool,
    yjs: bool,
}

impl Kinds {
    #[cfg(test)]
    pub(super) const WITHOUT_GATEWAYS: Kinds = Kinds { automerge: false, yjs: false };

    /// Asks `crdt`, because another crate in the build may have turned on its features.
    pub(super) fn of_this_build() -> Self {
        let has = |kind| AnyDoc::create(kind, ReplicaId::MIN).is_some();
        Kinds { automerge: has(Kind::AUTOMERGE), yjs: has(Kind::YJS) }
    }

    pub(super) fn has_all(self) -> bool {
        self.automerge && self.yjs
    }

    /// Returns an error if the tables or the log have a document of a missing kind. Reads the whole index,
    /// and skips what is damaged. `logs` has the bytes of both halves of the log.
    pub(super) fn check(self, db: &Database, logs: &[Vec<u8>; 2]) -> Result<(), Error> {
        if reading(|| tables::format(db)).is_ok_and(|format| format == tables::UNCHECKED) {
            return migrate::each_kind(db, logs, |name, kind| self.require(name, kind));
        }
        let tx = db.begin_read()?;
        for table in [&INDEX, &SET_ASIDE] {
            table.salvage(&tx, |name, (_, kind, ..)| self.require(name, Kind(kind)))?;
        }
        for record in replay::pending(db, logs) {
            self.require(record.doc.as_str(), record.kind)?;
        }
        Ok(())
    }

    fn require(self, name: &str, kind: Kind) -> Result<(), Error> {
        let library = match kind {
            Kind::AUTOMERGE if !self.automerge => "Automerge",
            Kind::YJS if !self.yjs => "Yjs",
            _ => return Ok(()),
        };
        let reason = format!(
            "it contains the {library} document {name:?}, and this program was built without the `gateways` \
             feature of sync-daemon; turn that feature on, or use another data directory"
        );
        // An I/O error, because any other error would be reported as damage.
        Err(io::Error::new(io::ErrorKind::Unsupported, reason).into())
    }
}
