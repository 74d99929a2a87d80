//! The *anchors* of [addresses](crate::address): the ids by which handles find their containers after a move.

use crdt::Doc;
use crdt::doc::ContainerId;

const MARK: &str = "~:";

/// Appends the anchor of the map, list or text at a JSON pointer, if there is one.
pub(crate) fn push(address: &mut String, doc: &Doc, pointer: &str) {
    let Some(id) = doc.container_id(pointer) else { return };
    address.push_str(MARK);
    push_id(address, &id);
}

/// Each half of a byte becomes one of the letters `a` to `p`.
pub(crate) fn push_id(text: &mut String, id: &ContainerId) {
    let bytes = id.to_bytes();
    text.reserve(2 * bytes.len());
    for byte in bytes {
        text.push(char::from(b'a' + (byte >> 4)));
        text.push(char::from(b'a' + (byte & 15)));
    }
}

/// Divides a segment of an address into its step and its anchor.
pub(crate) fn split(segment: &str) -> (&str, Option<&str>) {
    // Every call of a handle gets here, and one character is faster to search for than two.
    let parts = segment.rsplit_once(':').and_then(|(step, anchor)| Some((step.strip_suffix('~')?, anchor)));
    parts.map_or((segment, None), |(step, anchor)| (step, Some(anchor)))
}

/// The JSON pointer of the innermost anchor whose container exists, and the rest of the address.
pub(crate) fn innermost<'a>(doc: &Doc, address: &'a str) -> Option<(String, &'a str)> {
    let mut before = address;
    while let Some((outer, segment)) = before.rsplit_once('/') {
        if let Some(pointer) = split(segment).1.and_then(|anchor| locate(doc, anchor)) {
            return Some((pointer, &address[before.len()..]));
        }
        before = outer;
    }
    None
}

/// Whether the container of the last anchor is gone.
pub(crate) fn is_adrift(doc: &Doc, address: &str) -> bool {
    is_in(innermost(doc, address).map_or(address, |(_, rest)| rest))
}

/// Whether some steps of an address have an anchor.
pub(crate) fn is_in(steps: &str) -> bool {
    steps.contains(MARK)
}

fn locate(doc: &Doc, anchor: &str) -> Option<String> {
    doc.locate(&parse_id(anchor)?)
}

pub(crate) fn parse_id(anchor: &str) -> Option<ContainerId> {
    let half = |letter: u8| letter.wrapping_sub(b'a');
    let (pairs, _) = anchor.as_bytes().as_chunks();
    let bytes: Vec<u8> = pairs.iter().map(|[high, low]| half(*high) << 4 | half(*low)).collect();
    ContainerId::from_bytes(&bytes).ok()
}
