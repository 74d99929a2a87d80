//! Gives a fuzz target access to the private frame codec of the sync protocol.

use crdt_core::codec::Reader;
use crdt_sync::frame::Frame;

/// Decodes sync protocol frames from arbitrary bytes until the first error, and asserts that each survives a
/// round trip. Returns the re-encoded frames. Frames of unknown types are skipped.
///
/// ```
/// crdt::testkit::frames(b"any bytes");
/// assert_eq!(crdt::testkit::frames(&[10, 1, 3]), [[10, 1, 3]]); // prune replica 3
/// ```
pub fn frames(bytes: &[u8]) -> Vec<Vec<u8>> {
    let (mut message, mut written) = (Reader::new(bytes, &[]), Vec::new());
    while let Ok(frame) = Frame::read(&mut message) {
        let Some(frame) = frame else { continue };
        let bytes = frame.to_bytes();
        let again = Frame::read(&mut Reader::new(&bytes, &[]));
        assert_eq!(again, Ok(Some(frame)), "an encoded frame must decode to itself");
        written.push(bytes);
    }
    written
}
