//! Finds out whether two documents have different events under the same ids.
//!
//! An event has the same effect on every replica. So a value or character that both documents have seen is equal in
//! both, unless one of them has removed it with an event that the other lacks.

use crdt_core::codec::Writer;
use crdt_core::context::DotRanges;
use crdt_core::{Dot, ReplicaId, Span, VersionVector};

use crate::state::State;
use crate::state::nodes::Fragment;
use crate::state::path::Path;
use crate::text::Text;

/// Whether two states have different edits under the same event ids.
pub(crate) fn contradict(one: &State, other: &State) -> bool {
    let shared: DotRanges = one.version().meet(other.version()).since(&VersionVector::new()).collect();
    if shared.is_empty() {
        return false;
    }
    let sides = [Side::new(one, other), Side::new(other, one)];
    let mut paths =
        one.texts().paths().chain(other.texts().paths().filter(|path| !one.texts().contains(path)));
    values_differ(&sides, &shared) || paths.any(|path| texts_differ(&sides, &shared, &path))
}

/// One of the two documents.
struct Side<'a> {
    state: &'a State,
    /// The events that only this document has. `None` if it has garbage-collected some of them, which may have
    /// removed anything.
    later: Option<Vec<Span>>,
}

impl<'a> Side<'a> {
    fn new(state: &'a State, other: &State) -> Self {
        let is_known = other.version().covers(state.forgotten());
        Side { state, later: is_known.then(|| state.version().since(other.version()).collect()) }
    }

    /// Whether `absent` has dots that are not among those which the later events have `removed`.
    fn lacks_any(&self, absent: &DotRanges, removed: impl FnOnce(&[Span]) -> DotRanges) -> bool {
        let later = self.later.as_deref().filter(|_| !absent.is_empty());
        later.is_some_and(|later| !absent.without(&removed(later)).is_empty())
    }
}

fn values_differ([ours, theirs]: &[Side<'_>; 2], shared: &DotRanges) -> bool {
    let [here, there] = [ours, theirs].map(|side| {
        let mut dots = Vec::new();
        side.state.root().for_each_dot(&mut |dot| dots.push(dot));
        dots.retain(|dot| shared.contains(*dot));
        DotRanges::from_iter(dots)
    });
    let lacks_any = |side: &Side<'_>, absent: DotRanges| {
        side.lacks_any(&absent, |later| {
            side.state.removals().part(&later.iter().copied().collect()).removed().clone()
        })
    };
    let both = here.meet(&there);
    lacks_any(ours, there.without(&both))
        || lacks_any(theirs, here.without(&both))
        || encoded_values(ours.state, &both) != encoded_values(theirs.state, &both)
}

/// The values that some events wrote, in a form that can be compared.
fn encoded_values(state: &State, events: &DotRanges) -> (Vec<u8>, Vec<ReplicaId>) {
    let mut w = Writer::new();
    state.nodes().part(events).encode(&mut w);
    w.into_parts()
}

fn texts_differ([ours, theirs]: &[Side<'_>; 2], shared: &DotRanges, path: &Path) -> bool {
    let empty = Text::default();
    let [our_text, their_text] = [ours, theirs].map(|side| side.state.texts().get(path).unwrap_or(&empty));
    let [here, there] = [our_text, their_text].map(|text| visible(text, shared));
    let both = here.meet(&there);
    let lacks_any = |side: &Side<'_>, text: &Text, absent: DotRanges| {
        side.lacks_any(&absent, |later| {
            let deleted = text.deleted_by(&text.spans_of_authors(later));
            deleted.into_iter().filter(|span| absent.overlaps(*span)).collect()
        })
    };
    lacks_any(ours, our_text, there.without(&both))
        || lacks_any(theirs, their_text, here.without(&both))
        || !characters(our_text, &both).eq(characters(their_text, &both))
}

/// The `shared` ids of visible characters. Joining them into runs first keeps the memory low for a long text.
fn visible(text: &Text, shared: &DotRanges) -> DotRanges {
    let mut runs: Vec<Span> = Vec::new();
    for Dot { replica, seq } in text.dots() {
        match runs.last_mut() {
            Some(run) if run.replica == replica && run.to + 1 == seq => run.to = seq,
            _ => runs.push(Span { replica, after: seq.saturating_sub(1), to: seq }),
        }
    }
    runs.into_iter().flat_map(|run| shared.parts(run)).collect()
}

/// The visible characters with these ids, in the order of the text.
fn characters(text: &Text, ids: &DotRanges) -> impl Iterator<Item = (Dot, char)> {
    text.dots().zip(text.chars()).filter(|(dot, _)| ids.contains(*dot))
}
