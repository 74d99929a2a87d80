//! Files to attach, and the requests that move them.

use std::io::Cursor;
use std::net::SocketAddr;
use std::ops::Range;

use sync_daemon::FileHash;

use super::{Reply, send, until};

pub(crate) const MIB: usize = 1 << 20;

/// Bytes that do not compress.
pub(crate) fn noise(size: usize) -> Vec<u8> {
    let mut bytes = vec![0; size];
    fastrand::fill(&mut bytes);
    bytes
}

pub(crate) struct TestFile {
    pub(crate) bytes: Vec<u8>,
    pub(crate) hash: FileHash,
}

impl TestFile {
    pub(crate) fn of(size: usize) -> TestFile {
        let bytes = noise(size);
        TestFile { hash: FileHash::of(&bytes), bytes }
    }

    pub(crate) fn reader(&self) -> Cursor<&[u8]> {
        Cursor::new(&self.bytes)
    }

    /// Sends a request without a body for this attachment of a document.
    pub(crate) async fn request(&self, to: SocketAddr, method: &str, doc: &str, headers: &[&str]) -> Reply {
        send(to, &format!("{method} /v1/attachment/{}/{doc}", self.hash), headers, "").await
    }

    pub(crate) async fn put(&self, to: SocketAddr, doc: &str, headers: &[&str]) -> Reply {
        send(to, &format!("PUT /v1/attachment/{}/{doc}", self.hash), headers, &self.bytes).await
    }

    pub(crate) async fn put_part(&self, to: SocketAddr, doc: &str, part: Range<usize>) -> Reply {
        let range = format!("content-range: bytes {}-{}/{}", part.start, part.end - 1, self.bytes.len());
        send(to, &format!("PUT /v1/attachment/{}/{doc}", self.hash), &[&range], &self.bytes[part]).await
    }

    /// Asks how much is stored.
    pub(crate) async fn ask(&self, to: SocketAddr, doc: &str, headers: &[&str]) -> Reply {
        let range = format!("content-range: bytes */{}", self.bytes.len());
        self.request(to, "PUT", doc, &[headers, &[&range]].concat()).await
    }

    /// Waits until a daemon serves the file.
    pub(crate) async fn arrives(&self, at: SocketAddr, doc: &str) {
        until("the attachment's arrival", async || self.request(at, "HEAD", doc, &[]).await.status == 200)
            .await;
        assert!(self.request(at, "GET", doc, &[]).await.body == self.bytes);
    }

    /// Waits until the file would fit into the quotas, or would not.
    pub(crate) async fn fits(&self, at: SocketAddr, doc: &str, headers: &[&str], expected: bool) {
        let status = if expected { 200 } else { 403 };
        until("the quota's count", async || self.ask(at, doc, headers).await.status == status).await;
    }
}
