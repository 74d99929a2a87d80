//! Keeps an undo from restoring the fields of a record that others have removed in the meantime.

use crdt_core::context::DotRanges;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Dot, ReplicaId, Span};

use super::inverse::Inverse;
use crate::state::State;
use crate::state::authorship::is_foreign;
use crate::state::path::{Key, Path};

/// Drops the inverses that would restore such a plain field together with the rest of its record.
pub(crate) fn drop_removed_fields(step: &mut Vec<Inverse>, state: &State, own: &[ReplicaId]) {
    let mut fields = SortedMap::new();
    restored_fields(step, &mut fields);
    if fields.len() < 2 || state.version().len() <= own.len() {
        return;
    }
    let removed = removed_alone(&fields, state, own);
    if !removed.is_empty() {
        retain(step, &removed);
    }
}

/// The plain field that an inverse restores, with the event that wrote it.
fn field_of(inverse: &Inverse) -> Option<(Dot, &Path)> {
    let Inverse::Overwrite { path, old: Some(old), new: None } = inverse else { return None };
    path.parent().filter(|(_, key)| key.item_name().is_none()).map(|_| (old.event, path))
}

fn restored_fields<'a>(inverses: &'a [Inverse], fields: &mut SortedMap<Dot, &'a Path>) {
    for inverse in inverses {
        match inverse {
            Inverse::All(all) | Inverse::RestoreKey { content: all, .. } => restored_fields(all, fields),
            _ => fields.extend(field_of(inverse)),
        }
    }
}

fn retain(inverses: &mut Vec<Inverse>, removed: &DotRanges) {
    inverses.retain_mut(|inverse| {
        if let Inverse::All(all) | Inverse::RestoreKey { content: all, .. } = inverse {
            retain(all, removed);
        }
        field_of(inverse).is_none_or(|(event, _)| !removed.contains(event))
    });
}

/// Whether the author of `remover` has given the key of a field another value, of any type or generation.
fn has_successor(state: &State, field: &Path, remover: Dot) -> bool {
    let Some((map, key)) = field.parent() else { return false };
    let map = Path::from(map);
    let name = state.current_name(&map, key.name.as_str().unwrap_or_default());
    state.any_event_under(&map, &name, &|event| event.replica == remover.replica)
        || name.generation() > key.name.generation()
}

/// The fields that another replica has removed while it kept another field of their map. Otherwise it may have removed
/// the whole record, which the undo restores.
fn removed_alone(fields: &SortedMap<Dot, &Path>, state: &State, own: &[ReplicaId]) -> DotRanges {
    let (all, log): (DotRanges, _) = (fields.keys().copied().collect(), state.removals());
    let mut removers = SortedMap::new();
    let mut gone = DotRanges::default();
    for (by, ended) in log.iter().filter(|(by, _)| is_foreign(*by, own)) {
        // The value that has replaced the field may have been removed in its turn. It was written by this event or
        // the next, or has a generation that was written just before.
        let around = Span { replica: by.replica, after: by.seq.saturating_sub(2), to: by.seq + 1 };
        let may_be_write = around.dots().any(|event| log.removed().contains(event) && !all.contains(event));
        let ended: Vec<Dot> = ended.meet(&all).iter_ranges().flat_map(Span::dots).collect();
        for field in &ended {
            gone.insert(*field);
        }
        if let [field] = ended[..]
            && !may_be_write
            && fields.get(&field).is_some_and(|path| !has_successor(state, path, by))
        {
            removers.insert(field, by);
        }
    }
    let map_of = |field: &Dot| fields.get(field).and_then(|path| path.parent()).map(|(map, _)| map);
    let mut kept = SortedMap::<Option<&[Key]>, Vec<Dot>>::new();
    for field in fields.keys().filter(|field| !removers.is_empty() && !gone.contains(**field)) {
        kept.entry(map_of(field)).or_default().push(*field);
    }
    let has_kept_another = |(field, by): &(&Dot, &Dot)| {
        kept.get(&map_of(field)).into_iter().flatten().any(|other| state.graph().saw(**by, *other))
    };
    removers.iter().filter(has_kept_another).map(|(field, _)| *field).collect()
}
