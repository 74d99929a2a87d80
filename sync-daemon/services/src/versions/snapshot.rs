//! [`Snapshot`]: the content of a version as bytes. The first byte is the kind of the document, and the second
//! one says how the rest is encoded.

use std::io::{Read, Write};

use crdt::doc::AnyDoc;
use crdt::sync::{Document, Kind};
use crdt::{Delta, ReplicaId, Replicated, VersionVector};
use data_encoding::HEXLOWER;
use flate2::Compression;
use flate2::read::ZlibDecoder;
use flate2::write::ZlibEncoder;
use ring::digest::{Context, SHA256};
use sync_daemon_store::version_token::VersionToken;

use super::{Reason, VersionError, VersionInfo};
use crate::content::native;

/// The delta from the empty document to this one, compressed with zlib.
const DELTA: u8 = 0;
/// The result of automerge's `save`, which is much smaller than the changes one by one.
#[cfg(feature = "gateways")]
const AUTOMERGE_SAVE: u8 = 1;

type Invalid = Box<dyn std::error::Error>;

/// An encoded state of a document.
#[derive(Debug)]
pub(super) struct Snapshot {
    kind: Kind,
    version: VersionVector,
    token: VersionToken,
    /// When the document had this state.
    taken_ms: u64,
    bytes: Vec<u8>,
}

impl Snapshot {
    /// Encodes a document without its history and deleted content, as far as its kind allows that. The result
    /// has been loaded back.
    pub(super) fn of(mut doc: AnyDoc, taken_ms: u64) -> Result<Snapshot, VersionError> {
        let (kind, version) = (doc.kind(), doc.version().clone());
        // A token with only the heads is short however many have written, but Yjs has no heads.
        let named = if kind == Kind::YJS { version.clone() } else { native::version_with(&mut doc, &[]) };
        let token = VersionToken::short(named);
        doc.trim(&version);
        let loads_back = |bytes: &Vec<u8>| decode(bytes).is_ok_and(|copy| *copy.version() == version);
        let bytes = saved(&mut doc).filter(loads_back).or_else(|| deflated(&doc).filter(loads_back));
        let failed = || VersionError::Unreadable("a snapshot of the document does not load back".into());
        Ok(Snapshot { kind, bytes: bytes.ok_or_else(failed)?, version, token, taken_ms })
    }

    pub(super) fn version(&self) -> &VersionVector {
        &self.version
    }

    pub(super) fn state(&self) -> String {
        digest(&self.version)
    }

    /// Describes a version with this snapshot. It has no id yet.
    pub(super) fn describe(&self, reason: Reason, subject: Option<&str>) -> VersionInfo {
        VersionInfo {
            id: String::new(),
            name: None,
            reason,
            created_ms: self.taken_ms,
            subject: subject.map(str::to_owned),
            kind: sync_daemon_store::storage::kind_name(self.kind).to_owned(),
            version: self.token.to_string(),
            bytes: self.bytes.len() as u64,
        }
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        self.bytes.clone()
    }
}

/// Identifies a state among those of one document: equal versions mean equal states.
pub(super) fn digest(version: &VersionVector) -> String {
    let mut hash = Context::new(&SHA256);
    for (replica, seq) in version.iter() {
        hash.update(replica.as_bytes());
        hash.update(&seq.to_le_bytes());
    }
    HEXLOWER.encode(&hash.finish().as_ref()[..16])
}

/// Loads the bytes of a snapshot.
pub(super) fn load(bytes: &[u8]) -> Result<AnyDoc, VersionError> {
    decode(bytes).map_err(|error| VersionError::Unreadable(format!("the snapshot is damaged: {error}")))
}

fn decode(bytes: &[u8]) -> Result<AnyDoc, Invalid> {
    match bytes {
        [kind, DELTA, compressed @ ..] => {
            let mut doc = AnyDoc::create(Kind(*kind), ReplicaId::MIN).ok_or("its kind is unknown")?;
            let mut delta = Vec::new();
            ZlibDecoder::new(compressed).read_to_end(&mut delta)?;
            doc.apply_stored(&Delta::from_bytes(&delta)?)?;
            Ok(doc)
        }
        #[cfg(feature = "gateways")]
        [_, AUTOMERGE_SAVE, saved @ ..] => {
            Ok(AnyDoc::Automerge(Box::new(crdt::automerge::AutomergeDoc::load(saved, ReplicaId::MIN)?)))
        }
        _ => Err("its encoding is unknown".into()),
    }
}

fn deflated(doc: &AnyDoc) -> Option<Vec<u8>> {
    let mut encoder = ZlibEncoder::new(vec![doc.kind().0, DELTA], Compression::default());
    encoder.write_all(&doc.delta_since(&VersionVector::new()).to_bytes()).ok()?;
    encoder.finish().ok()
}

#[cfg(feature = "gateways")]
fn saved(doc: &mut AnyDoc) -> Option<Vec<u8>> {
    let saved = doc.as_automerge_mut()?.save().ok()?;
    Some([&[Kind::AUTOMERGE.0, AUTOMERGE_SAVE], &saved[..]].concat())
}

#[cfg(not(feature = "gateways"))]
fn saved(_: &mut AnyDoc) -> Option<Vec<u8>> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_has_no_deleted_text_and_no_part_of_it_loads() {
        let mut doc = crdt::Doc::new(ReplicaId::from_u128(1));
        doc.keep_history();
        doc.transact(0, |tx| tx.text("body").insert(0, "a secret plan"));
        doc.transact(1, |tx| tx.text("body").delete(2..9));
        let bytes = Snapshot::of(AnyDoc::Doc(doc), 2).unwrap().to_bytes();
        let mut copy = load(&bytes).unwrap();
        assert_eq!(copy.value().to_string(), r#"{"body":"a plan"}"#);
        assert_eq!(copy.trim(&copy.version().clone()), 0, "nothing is left to erase");
        // The last four bytes are only the checksum of zlib.
        assert!((0..bytes.len() - 4).all(|length| load(&bytes[..length]).is_err()));
    }
}
