//! Measures the values of a document without encoding it, so that a host can tell when large ones go away.

use crdt_core::Delta;
use crdt_core::context::DotRanges;

use crate::api::doc::Doc;
use crate::encoding::delta::decode;
use crate::encoding::history::without_history;
use crate::state::container::Container;
use crate::state::leaf::Set;
use crate::state::nodes::NodeRef;
use crate::value::Scalar;

/// What a container counts for besides its values.
const CONTAINER_BYTES: usize = 16;

/// Roughly how many bytes a document takes without its history. Returns `None` if it has more than `most` containers.
pub fn live_bytes(doc: &Doc, mut most: usize) -> Option<usize> {
    let events = usize::try_from(doc.state().version().total()).ok()?;
    Some(measure(doc.state().root(), &mut most)?.saturating_add(events))
}

/// Roughly how many bytes of a document's values a delta removes. A snapshot or a malformed delta removes none.
pub fn freed_bytes(doc: &Doc, delta: &Delta) -> usize {
    let delta = without_history(delta);
    let table = Vec::from_iter(delta.replicas());
    let Ok(body) = decode(&delta, &table) else { return 0 };
    let mut removed = DotRanges::new();
    let new = body.state.removals.iter().filter(|(by, _)| !doc.state().version().contains(*by));
    new.for_each(|(_, dots)| removed.extend(dots));
    measure(doc.state().nodes().fragment(&removed).root(), &mut { usize::MAX }).unwrap_or(0)
}

fn measure(parent: NodeRef<'_>, containers_left: &mut usize) -> Option<usize> {
    *containers_left = containers_left.checked_sub(parent.len())?;
    let mut total = Some(0);
    parent.for_each_child(&mut |child| {
        let Some(sum) = total else { return };
        let bytes = if child.ty().nests() {
            measure(child, containers_left)
        } else {
            child.peek().map(|leaf| values_in(&leaf))
        };
        total = bytes.map(|bytes| sum + bytes + CONTAINER_BYTES);
    });
    total
}

fn values_in(container: &Container) -> usize {
    match container {
        Container::Register(register) => register.candidates().map(|(.., value)| size(value)).sum(),
        Container::Values(values) => values.iter().map(size).sum(),
        Container::Log(log) => log.iter().map(size).sum(),
        _ => Set::of(container).map_or(0, |set| set.members().map(size).sum()),
    }
}

fn size(value: &Scalar) -> usize {
    match value {
        Scalar::Str(text) => text.len(),
        Scalar::Bytes(bytes) => bytes.len(),
        _ => 0,
    }
}
