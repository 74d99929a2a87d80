//! [`MapPlan`]: which keys of a map go, and which are written.

use std::collections::BTreeMap;

use super::Pair;
use crate::reconcile::part::Part;
use crate::state::variants::Variant;
use crate::value::convert::node::{Absent, Entries, Fields, MapKind, Node};
use crate::value::{Scalar, Value};

#[derive(Default)]
pub(crate) struct MapPlan<'a> {
    /// The keys that go. One that is only [emptied](Absent::empties) comes with its content.
    pub(crate) removed: Vec<(&'a str, Option<&'a Value>)>,
    pub(crate) changed: Vec<(&'a str, Pair<'a>)>,
    /// The old length and the new map, which tell whether an added entry is a default or a template. An excerpt has neither.
    pub(crate) context: Option<(usize, &'a Entries, &'a Absent)>,
    /// The old and the new variant, if the map is a record that changes between them.
    pub(crate) variants: Option<[Variant; 2]>,
}

impl<'a> MapPlan<'a> {
    /// `None` unless the pair is of maps.
    pub(crate) fn new(pair: Pair<'a>) -> Option<Self> {
        let mut plan = MapPlan::default();
        match pair {
            Pair::Guessed(Some(Value::Map(old)), Node::Map(new, absent, kind)) => {
                if let MapKind::Convertible { tag, .. } = kind {
                    plan.variants = changed_variants(tag, old, new, absent);
                }
                plan.context = Some((old.len(), new, absent));
                for (key, old) in old.iter().filter(|(key, _)| !new.contains_key(*key) && absent.deletes(key))
                {
                    plan.removed.push((key, absent.empties(key, old).then_some(old)));
                }
                for (key, new) in new {
                    plan.add(key, Pair::Guessed(old.get(key), new));
                }
            }
            Pair::Known(old, Part::Map(new)) => {
                let old = if let Some(Part::Map(old)) = old { Some(old) } else { None };
                for (key, _) in old.into_iter().flatten().filter(|(key, _)| !new.contains_key(*key)) {
                    plan.removed.push((key, None));
                }
                for (key, new) in new {
                    plan.add(key, Pair::Known(old.and_then(|old| old.get(key)), new));
                }
            }
            _ => return None,
        }
        Some(plan)
    }

    fn add(&mut self, key: &'a str, pair: Pair<'a>) {
        if !pair.is_unchanged() {
            self.changed.push((key, pair));
        }
    }
}

/// `None` if the tag stays, or if the new value is no struct. Such a value deletes the keys that it lacks.
fn changed_variants(
    tag: &str,
    old: &BTreeMap<String, Value>,
    new: &Entries,
    absent: &Absent,
) -> Option<[Variant; 2]> {
    let (old_name, new_name) = (old.get(tag)?.as_scalar()?, new.get(tag)?.as_scalar()?);
    if old_name == new_name {
        return None;
    }
    let [old_fields, new_fields] = match absent {
        Absent::Known(intent) => intent.variants.clone()?,
        _ => [Fields { names: old.keys().cloned().collect(), is_complete: false }, Fields::of(new, absent)?],
    };
    let variant = |name: &Scalar, Fields { names, is_complete }| Variant {
        tag: tag.to_owned(),
        name: name.clone(),
        fields: names,
        is_complete,
    };
    Some([variant(old_name, old_fields), variant(new_name, new_fields)])
}
