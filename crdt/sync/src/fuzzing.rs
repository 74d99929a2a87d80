//! Gives the test kit access to the private frame codec.

use crdt_core::codec::Reader;

use crate::frame::Frame;

/// Implements `crdt::testkit::frames`.
#[doc(hidden)]
pub fn round_trip_frames(bytes: &[u8]) -> Vec<Vec<u8>> {
    let mut message = Reader::new(bytes, &[]);
    let mut written = Vec::new();
    while let Ok(frame) = Frame::read(&mut message) {
        let Some(frame) = frame else { continue };
        let bytes = frame.to_bytes();
        let again = Frame::read(&mut Reader::new(&bytes, &[]));
        assert_eq!(again, Ok(Some(frame)), "an encoded frame must decode to itself");
        written.push(bytes);
    }
    written
}
