//! Follows the records that a form or others have dragged to another list or map, so that edits go with them.

use std::cell::OnceCell;
use std::ptr;

use crdt_core::internal::sorted::{SortedMap, SortedSet};

use super::{Side, Versions};
use crate::matching::ids::{IdScope, id_of, is_random, is_stored_by_id};
use crate::matching::relocated::is_alike;
use crate::value::Value;
use crate::value::convert::node::Node;

/// The id of a record that is a member of a list or a map, as JSON. A field such as `assignee` only refers to a record.
fn member_id(node: &Node, key: Option<&str>, scope: IdScope) -> Option<String> {
    let (field, id) = id_of(node)?;
    let id = Value::from(id.clone());
    let is_id = scope.fields().any(|usual| usual == field);
    (is_id && is_stored_by_id(key?, &id)).then(|| id.to_string())
}

struct Member<'a> {
    node: &'a Node,
    /// The id of the nearest record around it.
    owner: Option<String>,
}

/// The records of one value, by their ids.
#[derive(Default)]
struct Index<'a>(SortedMap<String, Vec<Member<'a>>>);

/// Several records of one type have an id, so it names none of them.
struct Ambiguous;

impl<'a> Index<'a> {
    fn of(value: &'a Node, scope: IdScope) -> Self {
        let mut index = Index::default();
        index.add(value, None, None, scope);
        index
    }

    fn add(&mut self, node: &'a Node, key: Option<&str>, owner: Option<&str>, scope: IdScope) {
        let id = member_id(node, key, scope);
        let inner_owner = id.as_deref().or(owner);
        match node {
            Node::Scalar(..) => {}
            Node::List(items, _) => {
                for item in items {
                    self.add(item, Some("0"), inner_owner, scope);
                }
            }
            Node::Map(entries, ..) => {
                for (key, entry) in entries {
                    self.add(entry, Some(key), inner_owner, scope);
                }
            }
        }
        if let Some(id) = id {
            self.0.entry(id).or_default().push(Member { node, owner: owner.map(str::to_owned) });
        }
    }

    /// The record with this id and the type of `like`. A column and a card may both have the id 1.
    fn find(&self, id: &str, like: &Value) -> Result<Option<&Member<'a>>, Ambiguous> {
        let mut found = self.0.get(id).into_iter().flatten().filter(|member| is_alike(like, member.node));
        let first = found.next();
        if found.next().is_some() { Err(Ambiguous) } else { Ok(first) }
    }
}

/// The records of the base, the form and the document. Most forms add and remove nothing, and need no index.
pub(super) struct Records<'a> {
    values: [&'a Node; 3],
    scope: IdScope,
    indices: OnceCell<[Index<'a>; 3]>,
}

impl<'a> Records<'a> {
    pub(super) fn of(values: [&'a Node; 3], scope: IdScope) -> Self {
        Records { values, scope, indices: OnceCell::new() }
    }

    /// All versions of a record, wherever they are. `None` unless the base has it, and its id names only this record.
    pub(super) fn follow(&self, record: &Node, key: Option<&str>) -> Option<Versions<'a>> {
        let id = member_id(record, key, self.scope)?;
        let [base, mine, theirs] =
            self.indices.get_or_init(|| self.values.map(|value| Index::of(value, self.scope)));
        let like = record.to_value();
        let original = base.find(&id, &like).ok()??;
        let has_random_id = like.as_map()?.get(id_of(record)?.0)?.as_str().is_some_and(is_random);
        let version = |side: &Index<'a>| {
            let found = side.find(&id, &like).ok()?;
            let has_owner = original.owner.as_ref().is_none_or(|owner| side.0.contains_key(owner));
            match found {
                // If a room was deleted, an answer with the same id in another room is no move.
                Some(_) if !has_owner && !has_random_id => None,
                Some(member) => Some(Some(member.node)),
                // Deleting a column does not undo the other side's drag out of it.
                None if !has_owner => Some(Some(original.node)),
                None => Some(None),
            }
        };
        Some(Versions { base: Some(original.node), mine: version(mine)?, theirs: version(theirs)? })
    }
}

/// Which side decides where each dragged record goes. A record is known by its address in the base.
#[derive(Default)]
pub(super) struct Arrivals {
    sides: SortedMap<*const Node, Side>,
    /// The records that the second pass has put in their new places; `None` during the first pass.
    placed: Option<SortedSet<*const Node>>,
}

impl Arrivals {
    /// Whether a record goes to the place to which this side has dragged it. Of two drags, that of the form wins.
    pub(super) fn admit(&mut self, record: &Node, side: Side) -> bool {
        let record = ptr::from_ref(record);
        let earlier = self.sides.get(&record).copied();
        match &mut self.placed {
            Some(placed) => earlier == Some(side) && placed.insert(record),
            None => {
                self.sides.insert(record, earlier.map_or(side, |earlier| earlier.min(side)));
                earlier.is_none()
            }
        }
    }

    /// Ends the first pass.
    pub(super) fn settle(&mut self) {
        self.placed = Some(SortedSet::new());
    }

    /// Whether it is known that a record which has left its place arrives nowhere.
    pub(super) fn is_stranded(&self, record: &Node) -> bool {
        self.placed.is_some() && !self.sides.contains_key(&ptr::from_ref(record))
    }

    pub(super) fn are_all_placed(&self) -> bool {
        self.placed.as_ref().is_some_and(|placed| placed.len() == self.sides.len())
    }
}
