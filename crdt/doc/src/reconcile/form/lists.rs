//! Merges the elements of a list or a set that a form and others may both have changed.
//!
//! The elements that neither side has moved or removed divide the list into gaps. Each gap gets what the others have
//! put there, and then what the form has.

use crdt_core::internal::sorted::SortedMap;

use super::{Merge, Versions};
use crate::matching::elements::{self, ElementMatch, Sources};
use crate::matching::ids::{IdScope, record_id};
use crate::value::Value;
use crate::value::convert::node::{ListKind, Node};
use crate::value::pointer::point_at;

/// How one side's list relates to the base.
struct Edited {
    sources: Sources,
    /// The index that each element of the base has on this side.
    targets: Vec<Option<usize>>,
    /// Whether each element of the base is still in its place.
    stays: Vec<bool>,
}

impl Edited {
    fn new(base: &[Value], list: &[Node], kind: &ListKind) -> Self {
        Edited::of_sources(elements::sources(base, list, kind), base.len())
    }

    fn by_content(base: &[Value], list: &[Node]) -> Self {
        let values = Vec::from_iter(list.iter().map(Node::to_value));
        let source = |matched| match matched {
            ElementMatch::Kept(from) | ElementMatch::Moved(from) => Some(from),
            ElementMatch::New => None,
        };
        Edited::of_sources(
            elements::match_elements(base, &values).into_iter().map(source).collect(),
            base.len(),
        )
    }

    fn of_sources(sources: Sources, len: usize) -> Self {
        let mut targets = vec![None; len];
        let mut stays = vec![false; len];
        for (index, (source, is_staying)) in sources.iter().zip(elements::staying(&sources)).enumerate() {
            if let Some(source) = *source {
                targets[source] = Some(index);
                stays[source] = is_staying;
            }
        }
        Edited { sources, targets, stays }
    }

    fn has_moved(&self, source: usize) -> bool {
        self.targets[source].is_some() && !self.stays[source]
    }
}

impl Merge<'_> {
    fn report_at(&mut self, index: usize, versions: Versions<'_>) {
        let len = self.path.len();
        point_at(&mut self.path, index);
        self.report(versions);
        self.path.truncate(len);
    }

    pub(super) fn list(
        &mut self,
        base: &[Node],
        mine: &[Node],
        theirs: &[Node],
        kind: &ListKind,
    ) -> Vec<Node> {
        // A member of a set is never an edit of a similar one.
        let kind = if let ListKind::Set = kind { &ListKind::Unordered(None) } else { kind };
        let values = Vec::from_iter(base.iter().map(Node::to_value));
        let my_list = Edited::new(&values, mine, kind);
        // The form's app may have assigned a new record to an old one's place. But if others have put an unlike record there,
        // they may as well have deleted the old one, and the form's edit must not land in the new one.
        let has_records =
            matches!(kind, ListKind::Sequence) && values.iter().any(|element| element.as_map().is_some());
        let their_list = if has_records {
            Edited::by_content(&values, theirs)
        } else {
            Edited::new(&values, theirs, kind)
        };
        let mut twins = twins((mine, &my_list), (theirs, &their_list), kind);
        // Two users who each take the next number make two records, which both stay.
        twins.retain(|index, twin| {
            let is_one = mine[*index].equals(&theirs[*twin])
                || self.records.follow(&mine[*index], Some("0")).is_some();
            if !is_one {
                self.report_at(
                    *index,
                    Versions { base: None, mine: Some(&mine[*index]), theirs: Some(&theirs[*twin]) },
                );
            }
            is_one
        });
        let mut has_twin = vec![false; theirs.len()];
        for index in twins.values() {
            has_twin[*index] = true;
        }
        let versions = |source: usize| Versions {
            base: Some(&base[source]),
            mine: my_list.targets[source].map(|index| &mine[index]),
            theirs: their_list.targets[source].map(|index| &theirs[index]),
        };

        // Each place has its index for the path of an overlap.
        let mut places = Vec::new();
        let (mut my_start, mut their_start) = (0, 0);
        let fixed = (0..base.len()).filter(|source| my_list.stays[*source] && their_list.stays[*source]);
        for next_fixed in fixed.map(Some).chain([None]) {
            let my_end = next_fixed.and_then(|source| my_list.targets[source]).unwrap_or(mine.len());
            let their_end = next_fixed.and_then(|source| their_list.targets[source]).unwrap_or(theirs.len());
            for index in their_start..their_end {
                match their_list.sources[index] {
                    // If both have moved an element or added one record, the form decides where it goes.
                    Some(source) if my_list.has_moved(source) => {}
                    None if has_twin[index] => {}
                    Some(source) => {
                        places.push((my_list.targets[source].unwrap_or(source), versions(source)))
                    }
                    None => {
                        places.push((index, Versions { theirs: Some(&theirs[index]), ..Versions::default() }))
                    }
                }
            }
            for (index, element) in (my_start..).zip(&mine[my_start..my_end]) {
                match my_list.sources[index] {
                    Some(source) if my_list.stays[source] && their_list.has_moved(source) => {}
                    Some(source) => places.push((index, versions(source))),
                    None => {
                        let twin = twins.get(&index).map(|twin| &theirs[*twin]);
                        places.push((index, Versions { base: None, mine: Some(element), theirs: twin }));
                    }
                }
            }
            places.extend(next_fixed.map(|source| (my_end, versions(source))));
            (my_start, their_start) = (my_end + 1, their_end + 1);
        }

        let mut merged = Vec::new();
        for (index, versions) in places {
            merged.extend(self.below(&index.to_string(), versions));
        }
        merged
    }
}

/// The elements that both sides have added, as the form's indices with theirs. They are records with one id, or equal
/// members of a set. Two equal elements of a list are two elements.
fn twins(mine: (&[Node], &Edited), theirs: (&[Node], &Edited), kind: &ListKind) -> SortedMap<usize, usize> {
    let name = |element: &Node| {
        let value = element.to_value();
        let key = if let ListKind::Keyed(key) | ListKind::Unordered(Some(key)) = kind {
            Some(&key[..])
        } else {
            None
        };
        let id = record_id(&value, key.into_iter().chain(IdScope::Document.fields())).map(|(_, id)| id);
        id.or(matches!(kind, ListKind::Unordered(_)).then_some(&value)).map(Value::to_string)
    };
    let added = |(list, edited): (&[Node], &Edited)| {
        let new = (0..list.len()).filter(|index| edited.sources[*index].is_none());
        SortedMap::from_iter(new.filter_map(|index| Some((name(&list[index])?, index))))
    };
    let their_additions = added(theirs);
    added(mine).into_iter().filter_map(|(name, index)| Some((index, *their_additions.get(&name)?))).collect()
}
