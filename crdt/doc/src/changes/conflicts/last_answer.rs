//! [`LastAnswer`]: lists the conflicts again without a scan, if the edits since the last time cannot have changed them.
//!
//! That holds for edits of texts and plain values that have seen all earlier events, and are away from every conflict.
//! Anything else can create a conflict, settle one or shift its pointer, and leads to a new scan.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crdt_core::context::DotRanges;
use crdt_core::{Dot, Span, VersionVector};

use super::{ConflictFinder, sort_by_path};
use crate::changes::change::{Conflict, Rule};
use crate::graph::derived::is_derived_id;
use crate::matching::ids::IdScope;
use crate::state::State;
use crate::state::path::{ContainerType, Key, Path};

/// Checking the containers of more edits than this would save little.
const MAX_PLACES: usize = 32;

/// It is only a cache, and a clone starts without it.
#[derive(Debug, Default)]
pub(crate) struct LastAnswer(Mutex<Option<Box<Answer>>>);

#[derive(Debug)]
struct Answer {
    conflicts: Vec<Conflict>,
    version: VersionVector,
    heads: Vec<Dot>,
    horizon: VersionVector,
}

impl Clone for LastAnswer {
    fn clone(&self) -> Self {
        LastAnswer::default()
    }
}

impl LastAnswer {
    pub(crate) fn conflicts(&self, finder: &ConflictFinder<'_>) -> Vec<Conflict> {
        let state = finder.state;
        let last = self.lock().take();
        // Lifting a record within a transaction takes no event, so the version does not describe such a state.
        if !state.nodes().lifted_records().is_empty() {
            return finder.all();
        }
        let valid = last.filter(|last| last.still_holds(finder));
        let conflicts = valid.map_or_else(|| finder.all(), |last| last.conflicts);
        *self.lock() = Some(Box::new(Answer {
            conflicts: conflicts.clone(),
            version: state.version().clone(),
            heads: state.graph().heads().to_vec(),
            horizon: state.forgotten().clone(),
        }));
        conflicts
    }

    fn lock(&self) -> MutexGuard<'_, Option<Box<Answer>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Answer {
    fn still_holds(&self, finder: &ConflictFinder<'_>) -> bool {
        let state = finder.state;
        if *state.forgotten() != self.horizon || !state.version().covers(&self.version) {
            return false;
        }
        let new: Vec<Span> = state.version().since(&self.version).collect();
        let Some(span) = new.first() else { return true };
        // The edits of two replicas may be concurrent with each other.
        let first = Dot::new(span.replica, span.after + 1);
        let is_next = new.len() == 1 && self.heads.iter().all(|head| state.graph().saw(first, *head));
        if !is_next || is_derived_id(span.replica) {
            return false;
        }
        let Some(places) = edited_values(state, *span) else { return false };
        if !places.iter().all(|place| self.is_unaffected_by(finder, place)) {
            return false;
        }
        // Any edit can decide which initial content is in use, so those conflicts are searched again.
        let mut initial = finder.initial_conflicts();
        sort_by_path(&mut initial);
        self.conflicts.iter().filter(|conflict| is_about_initial_content(conflict)).eq(&initial)
    }

    /// Whether an edit of the text or leaf at a path has neither changed a conflict nor made one.
    fn is_unaffected_by(&self, finder: &ConflictFinder<'_>, place: &Path) -> bool {
        let state = finder.state;
        let field = place.parent().and_then(|(_, key)| key.name.as_str());
        let is_id = field.is_some_and(|field| IdScope::Collection.fields().any(|id| id == field));
        let Some(pointer) = state.pointer(place).filter(|_| !is_id && state.shows(place)) else {
            return false;
        };
        if self.conflicts.iter().any(|conflict| depends_on(conflict, &pointer)) {
            return false;
        }

        // Even an edit that has seen everything can fill a range between marks, hide another type, or make a copy alike.
        let len = state.texts().get(place).map_or(0, |text| text.len());
        let names = finder.names_with_several_types(place);
        let route = state.route(place).unwrap_or_default();
        let mut above = Path::default();
        let is_doubled = |key: &Key| {
            above = state.stored_path(&above, key.clone());
            state.texts().get(&above).is_some_and(|text| finder.start_conflict(&above, text).is_some())
        };
        finder.mark_conflicts(place, 0..len).is_empty()
            && names.iter().all(|(parent, name)| finder.type_conflict(parent, name).is_none())
            && !(state.is_declared() && route.keys().iter().any(is_doubled))
    }
}

/// The texts and leaves that some events have edited; `None` if the events have done anything else.
fn edited_values(state: &State, span: Span) -> Option<Vec<Path>> {
    let events: DotRanges = std::iter::once(span).collect();
    let mut places = Vec::new();
    let mut explained = DotRanges::new();
    for (path, text) in state.texts().touched_by(&[span]) {
        explained.extend(&text.ops(span).map(|(at, op)| op.events(at)).collect());
        places.push(path);
    }
    state.nodes().fragment(&events).root().walk(&Path::default(), &mut |parent, _, child| {
        use ContainerType::{Counter, Flag, Register, Set};
        if matches!(child.ty(), Register | Counter | Flag | Set) {
            child.for_each_dot(&mut |event| explained.insert_span(event.into()));
            places.push(parent.child(child.key().into_owned()));
        }
        true
    });
    // An edit also accounts for the earlier ones that it has overwritten.
    for (by, overwritten) in state.removals().part(&events).iter() {
        if explained.contains(by) {
            explained.extend(overwritten);
        }
    }
    let is_plain = events.without(&explained).is_empty() && !places.iter().any(Path::is_list);
    (is_plain && places.len() <= MAX_PLACES).then_some(places)
}

fn is_about_initial_content(conflict: &Conflict) -> bool {
    matches!(conflict.rule, Rule::InitialContent | Rule::OtherInitialContent)
}

/// Whether a conflict may report the value at a pointer, or be settled by an edit of it.
fn depends_on(conflict: &Conflict, pointer: &str) -> bool {
    let scope = match conflict.rule {
        // The tag is beside the hidden field.
        Rule::OtherVariant => conflict.path.rsplit_once('/').map_or("", |(record, _)| record),
        // These are about places in a list or tree, or about a deleted record.
        _ if conflict.item.is_some() || conflict.path.is_empty() => return false,
        _ => &conflict.path,
    };
    let is_within = |inner: &str, outer: &str| {
        inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    is_within(pointer, scope) || is_within(scope, pointer)
}
