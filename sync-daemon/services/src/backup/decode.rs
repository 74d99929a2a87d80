//! [`Decoder`]: reads the records of a backup, and refuses every file that is damaged or truncated.

use std::io::{self, Read};

use crdt::codec::Reader;
use crdt::internal::sorted::SortedMap;
use crdt::sync::Kind;
use crdt::{Delta, ReplicaId};
use ring::digest::{Context, SHA256};
use sync_daemon_engine::net::greeting::cluster_name;
use sync_daemon_store::storage::snapshot::{Arrival, Snapshot};
use thiserror::Error;

use super::record::{FORMAT, Header, MAGIC, Record, tag};
use crate::auth::revocations;
use crate::versions::archive::Archived;

/// Records of unknown types from this number on are skipped. Others need a newer program.
const FIRST_OPTIONAL_TAG: u8 = 128;

/// A higher fencing number would leave no room for further grants in PostgreSQL's signed integers.
const MAX_FENCE: u64 = 1 << 62;

/// Why a backup cannot be read.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ReadError {
    /// The input has failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The input has no bytes.
    #[error("it is empty")]
    Empty,
    /// The input does not start as a backup does.
    #[error("it is not a backup of sync-daemon; if it is compressed or encrypted, undo that first")]
    NotABackup,
    /// The backup has a format, a record or a document that this program does not know.
    #[error("it has {0}, which needs a newer version of sync-daemon")]
    Newer(String),
    /// The backup has a Yjs or automerge document, and this program has no code for those.
    #[error(
        "it has a Yjs or automerge document, and this sync-daemon was built without the feature `gateways`"
    )]
    NeedsGateways,
    /// The input ends before the last record.
    #[error("it is truncated: it ends after {0} bytes, without its last record")]
    Truncated(u64),
    /// A checksum is wrong, or a record is invalid.
    #[error("it is damaged at byte {at}: {what}")]
    Damaged {
        /// The offset of the record.
        at: u64,
        /// The fault.
        what: String,
    },
    /// The daemon could not finish the backup, for this reason.
    #[error("the daemon did not finish it: {0}")]
    Aborted(String),
}

type Invalid = Box<dyn std::error::Error>;

/// Reads a backup from its start. It holds one record at a time.
pub(super) struct Decoder<R> {
    input: R,
    /// The hash of all bytes so far, and their number.
    digest: Context,
    offset: u64,
    /// The offset of the record that is being read.
    record_at: u64,
    last_name: String,
}

impl<R: Read> Decoder<R> {
    pub(super) fn open(input: R) -> Result<(Self, Header), ReadError> {
        let digest = Context::new(&SHA256);
        let mut decoder = Decoder { input, digest, offset: 0, record_at: 0, last_name: String::new() };
        let magic = decoder.read_at_most(MAGIC.len() as u64)?;
        if magic.is_empty() {
            return Err(ReadError::Empty);
        } else if !MAGIC.starts_with(&magic) {
            return Err(ReadError::NotABackup);
        }
        let (tag::HEADER, payload) = decoder.frame()? else {
            return Err(decoder.damaged("the header is missing"));
        };
        // A later format may have other fields.
        let json: serde_json::Value = serde_json::from_slice(&payload).unwrap_or_default();
        if let Some(format) = json.get("format").and_then(serde_json::Value::as_u64).filter(|n| *n > FORMAT) {
            return Err(ReadError::Newer(format!("format {format}")));
        }
        let header = serde_json::from_value(json).map_err(|_| decoder.damaged("the header is invalid"))?;
        Ok((decoder, header))
    }

    /// How many bytes have been read.
    pub(super) fn offset(&self) -> u64 {
        self.offset
    }

    /// The next record. `None` means that the backup has ended, and that all of it was intact.
    pub(super) fn next_record(&mut self) -> Result<Option<Record>, ReadError> {
        loop {
            let digest = self.digest.clone();
            let (tag, payload) = self.frame()?;
            let text = || String::from_utf8_lossy(&payload).into_owned();
            return match tag {
                tag::DOCUMENT => self.document(&payload).map(Record::Document).map(Some),
                tag::MISSING => Ok(Some(Record::Missing(text()))),
                tag::REVOCATIONS => match revocations::validate(&payload) {
                    Ok(()) => Ok(Some(Record::Revocations(payload))),
                    Err(error) => Err(self.damaged(format!("invalid revocations: {error}"))),
                },
                tag::VERSION => match version(&payload) {
                    Ok(archived) => Ok(Some(Record::Version(archived))),
                    Err(error) => Err(self.damaged(format!("invalid version: {error}"))),
                },
                tag::HIGHEST_FENCE => match payload.try_into().map(u64::from_le_bytes) {
                    Ok(fence) if fence <= MAX_FENCE => Ok(Some(Record::HighestFence(fence))),
                    _ => Err(self.damaged("invalid fencing number")),
                },
                tag::CLUSTER => match cluster_name(&text()) {
                    Ok(name) => Ok(Some(Record::Cluster(name))),
                    Err(error) => Err(self.damaged(error.to_string())),
                },
                tag::ABORTED => Err(ReadError::Aborted(text())),
                tag::END if payload == digest.finish().as_ref() => self.end().map(|()| None),
                tag::END => Err(self.damaged("the checksum of the whole backup is wrong")),
                tag::HEADER => Err(self.damaged("there is a second header")),
                _ if tag >= FIRST_OPTIONAL_TAG => continue,
                _ => Err(ReadError::Newer(format!("a record of type {tag}"))),
            };
        }
    }

    /// Names are in ascending order, which rules out duplicates without remembering them all.
    fn document(&mut self, payload: &[u8]) -> Result<Snapshot, ReadError> {
        let snapshot =
            snapshot(payload).map_err(|error| self.damaged(format!("invalid document: {error}")))?;
        if snapshot.doc.as_str() <= self.last_name.as_str() {
            return Err(self.damaged("a document is repeated or out of order"));
        }
        snapshot.doc.as_str().clone_into(&mut self.last_name);
        Ok(snapshot)
    }

    fn end(&mut self) -> Result<(), ReadError> {
        self.record_at = self.offset;
        if self.read_at_most(1)?.is_empty() {
            Ok(())
        } else {
            Err(self.damaged("bytes follow the last record"))
        }
    }

    /// The type and the payload of the next record.
    fn frame(&mut self) -> Result<(u8, Vec<u8>), ReadError> {
        self.record_at = self.offset;
        let head = self.read_checked(9)?;
        let [tag, len @ ..] = <[u8; 9]>::try_from(head).unwrap_or_default();
        Ok((tag, self.read_checked(u64::from_le_bytes(len))?))
    }

    /// Reads `len` bytes and their checksum.
    fn read_checked(&mut self, len: u64) -> Result<Vec<u8>, ReadError> {
        let (bytes, sum) = (self.read_at_most(len)?, self.read_at_most(4)?);
        if (bytes.len() as u64) < len || sum.len() < 4 {
            Err(ReadError::Truncated(self.offset))
        } else if sum != crc32fast::hash(&bytes).to_le_bytes() {
            Err(self.damaged("a record has a wrong checksum"))
        } else {
            Ok(bytes)
        }
    }

    /// Allocates only as bytes arrive, whatever length the input claims.
    fn read_at_most(&mut self, len: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.offset += self.input.by_ref().take(len).read_to_end(&mut bytes)? as u64;
        self.digest.update(&bytes);
        Ok(bytes)
    }

    fn damaged(&self, what: impl Into<String>) -> ReadError {
        ReadError::Damaged { at: self.record_at, what: what.into() }
    }
}

fn snapshot(payload: &[u8]) -> Result<Snapshot, Invalid> {
    let mut r = Reader::new(payload, &[]);
    let (doc, kind) = (r.str()?.parse()?, Kind(r.u8()?));
    let arrivals = (0..r.count(3)?).map(|_| arrival(&mut r)).collect::<Result<_, _>>()?;
    let delta = Delta::from_bytes(r.bytes()?)?;
    r.end()?;
    Ok(Snapshot { doc, kind, delta, arrivals })
}

fn arrival(r: &mut Reader<'_>) -> Result<Arrival, Invalid> {
    let mut arrival = Arrival { first_ms: r.u64()?, last_ms: r.u64()?, authors: SortedMap::new() };
    for _ in 0..r.count(17)? {
        arrival.authors.insert(ReplicaId::from_bytes(r.raw(16)?.try_into()?), r.u64()?);
    }
    Ok(arrival)
}

fn version(payload: &[u8]) -> Result<Archived, Invalid> {
    let mut r = Reader::new(payload, &[]);
    let archived =
        Archived { doc: r.str()?.parse()?, entry: r.bytes()?.to_vec(), snapshot: r.bytes()?.to_vec() };
    r.end()?;
    Ok(archived)
}
