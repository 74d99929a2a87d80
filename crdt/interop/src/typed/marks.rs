//! Marks: the description of a type, cut into pieces that have the form of replica ids. `docs/internals/formats.md`
//! specifies them.
//!
//! They describe the entries that have no header, which earlier releases have stored. A state lists the events that it
//! has seen, so every snapshot keeps an event without effect, even one by a release that knows no headers.

use crdt_core::ReplicaId;
use crdt_core::codec::{Reader, Writer};
use crdt_core::internal::sorted::SortedMap;

use super::payload::{Fingerprint, fingerprint};

const PREFIX: [u8; 4] = *b"\xfftyp";
const PIECE_BYTES: usize = 5;

/// The marks of an encoded description.
pub(super) fn of(description: &[u8]) -> impl Iterator<Item = ReplicaId> + use<> {
    let (mut w, writer) = (Writer::new(), fingerprint(description));
    w.bytes(description);
    let bytes = w.into_body();
    (0..bytes.len().div_ceil(PIECE_BYTES)).map(move |index| {
        let mut mark = [0; 16];
        mark[..4].copy_from_slice(&PREFIX);
        mark[4..8].copy_from_slice(&writer);
        mark[8..11].copy_from_slice(&(index as u32).to_be_bytes()[1..]);
        mark[11..].iter_mut().zip(&bytes[index * PIECE_BYTES..]).for_each(|(to, byte)| *to = *byte);
        ReplicaId::from_bytes(mark)
    })
}

/// The descriptions that some replica ids refer to, each with its bytes if the ids have them all. The first mark
/// alone refers to a description that the document has.
pub(super) fn find(replicas: &[[u8; 16]]) -> SortedMap<Fingerprint, Option<Vec<u8>>> {
    let mut marks: Vec<_> = replicas.iter().filter(|id| id.starts_with(&PREFIX)).collect();
    marks.sort_unstable();
    let descriptions = marks.chunk_by(|a, b| a[4..8] == b[4..8]).filter(|marks| marks[0][8..11] == [0; 3]);
    let join = |marks: &[&[u8; 16]]| {
        let writer = [4, 5, 6, 7].map(|at| marks[0][at]);
        let bytes: Vec<u8> = marks.iter().flat_map(|mark| &mark[11..]).copied().collect();
        let description = Reader::new(&bytes, &[]).bytes().ok().filter(|found| fingerprint(found) == writer);
        (writer, description.map(<[u8]>::to_vec))
    };
    descriptions.map(join).collect()
}
