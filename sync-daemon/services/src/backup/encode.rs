//! [`Encoder`]: writes records as the bytes of a backup.

use crdt::codec::Writer;
use ring::digest::{Context, SHA256};
use sync_daemon_store::storage::snapshot::Snapshot;

use super::record::{Header, MAGIC, Record, tag};
use crate::versions::archive::Archived;

/// Encodes a backup, a chunk at a time.
#[derive(Clone)]
pub(super) struct Encoder {
    chunk: Vec<u8>,
    /// The hash of all bytes so far.
    digest: Context,
}

impl Encoder {
    pub(super) fn new(header: &Header) -> Self {
        let mut encoder = Encoder { chunk: Vec::new(), digest: Context::new(&SHA256) };
        encoder.write(&MAGIC);
        encoder.frame(tag::HEADER, &serde_json::to_vec(header).unwrap_or_default());
        encoder
    }

    pub(super) fn push(&mut self, record: Record) {
        match record {
            Record::Document(snapshot) => self.frame(tag::DOCUMENT, &document(snapshot)),
            Record::Missing(report) => self.frame(tag::MISSING, report.as_bytes()),
            Record::Revocations(list) => self.frame(tag::REVOCATIONS, &list),
            Record::Version(archived) => self.frame(tag::VERSION, &version(archived)),
            Record::HighestFence(fence) => self.frame(tag::HIGHEST_FENCE, &fence.to_le_bytes()),
            Record::Cluster(name) => self.frame(tag::CLUSTER, name.as_bytes()),
        }
    }

    /// Ends a backup that has all its records.
    pub(super) fn finish(&mut self) {
        let digest = self.digest.clone().finish();
        self.frame(tag::END, digest.as_ref());
    }

    /// Ends a backup that has failed, so that its reader can say why.
    pub(super) fn abort(&mut self, reason: &str) {
        self.frame(tag::ABORTED, reason.as_bytes());
    }

    /// The bytes since the last call.
    pub(super) fn take_chunk(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.chunk)
    }

    /// The length has a checksum of its own, so that a reader never trusts a damaged one.
    fn frame(&mut self, tag: u8, payload: &[u8]) {
        let head = [&[tag][..], &(payload.len() as u64).to_le_bytes()].concat();
        self.chunk.reserve(head.len() + payload.len() + 8);
        for part in [&head[..], payload] {
            self.write(part);
            self.write(&crc32fast::hash(part).to_le_bytes());
        }
    }

    fn write(&mut self, bytes: &[u8]) {
        self.digest.update(bytes);
        self.chunk.extend_from_slice(bytes);
    }
}

fn document(snapshot: Snapshot) -> Vec<u8> {
    let mut w = Writer::with_capacity(snapshot.size() + 32);
    w.str(snapshot.doc.as_str());
    w.u8(snapshot.kind.0);
    w.u64(snapshot.arrivals.len() as u64);
    for arrival in &snapshot.arrivals {
        w.u64(arrival.first_ms);
        w.u64(arrival.last_ms);
        w.u64(arrival.authors.len() as u64);
        for (author, seq) in &arrival.authors {
            w.raw(author.as_bytes());
            w.u64(*seq);
        }
    }
    w.bytes(&snapshot.delta.to_bytes());
    w.into_body()
}

fn version(Archived { doc, entry, snapshot }: Archived) -> Vec<u8> {
    let mut w = Writer::with_capacity(doc.as_str().len() + entry.len() + snapshot.len() + 32);
    w.str(doc.as_str());
    w.bytes(&entry);
    w.bytes(&snapshot);
    w.into_body()
}
