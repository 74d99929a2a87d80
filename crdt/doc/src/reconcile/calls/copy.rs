//! [`MapMut::insert_copy`]: writes an excerpt as new containers, and gives its records new ids.

use crdt_core::internal::sorted::SortedMap;

use super::restore::Excerpt;
use crate::api::doc::Doc;
use crate::api::edit::{ListMut, MapMut, Place};
use crate::matching::ids::{IdScope, read_id};
use crate::reconcile::part::Part;
use crate::reconcile::plan::Pair;
use crate::reconcile::pointer::{APPEND, Route, Slot, Target, follow};
use crate::reconcile::writer::{list, map};
use crate::state::path::{ContainerType, Name, Path};
use crate::value::convert::{ValueError, ValueErrorKind};
use crate::value::pointer::keys_of;
use crate::value::{Scalar, Value};

impl MapMut<'_> {
    /// Inserts a copy of an excerpt at an index of a list or at `-`, or writes it in place of the value of a key. The
    /// excerpt may be of another document. The copy has its marks, blocks and container types, and shares no edits with it.
    ///
    /// `new_id` is called once for each id of a record. A record is a map with a field such as `id` or `uuid` that is the
    /// excerpt itself, a list element, a tree node, or under a key equal to its id. Such a key follows the id, also at
    /// the end of `path`. Fields that refer to an id stay as they are.
    ///
    /// # Errors
    /// Those of [`put_value`](Self::put_value), the empty path, and new ids that give two entries of the copy one key.
    /// Nothing is written then.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.put_value("/cards/-", &serde_json::json!({"id": 1, "what": "milk"})))?;
    /// let card = doc.excerpt("/cards/0").unwrap();
    /// doc.transact(1, |tx| tx.insert_copy("/cards/-", &card, &mut |_| 2.into()))?;
    /// assert_eq!(doc.to_string(), r#"{"cards":[{"id":1,"what":"milk"},{"id":2,"what":"milk"}]}"#);
    /// # Ok::<(), crdt::doc::ValueError>(())
    /// ```
    pub fn insert_copy(
        &mut self,
        path: &str,
        excerpt: &Excerpt,
        new_id: &mut dyn FnMut(&Scalar) -> Scalar,
    ) -> Result<(), ValueError> {
        let mut copy = excerpt.part().clone();
        let old_key = own_key(&copy);
        let mut ids = SortedMap::new();
        renew_ids(&mut copy, true, &mut |id| ids.entry(id.clone()).or_insert_with(|| new_id(id)).clone())?;
        write(self, &keys_of(path), &copy, old_key.as_deref())
    }
}

/// `old_key` is the id of the original, as a key.
fn write(
    map: &mut MapMut<'_>,
    keys: &[String],
    copy: &Part,
    old_key: Option<&str>,
) -> Result<(), ValueError> {
    follow(map, keys, Route::All, |target| match target {
        Target::Slot(Slot::Element(list, index)) | Target::End(list, index) => insert(list, index, copy),
        Target::Slot(Slot::Entry(map, key)) => {
            let new_key = own_key(copy).filter(|_| old_key == Some(key));
            replace(map, new_key.as_deref().unwrap_or(key), copy)
        }
        Target::Whole(_) | Target::Missing(_, APPEND, _) => Err(ValueErrorKind::NotFound.into()),
        Target::Missing(map, key, rest) => {
            check_depth(map.0.depth() + 1 + rest.len() + copy.height(false))?;
            if rest == [APPEND] {
                insert(&mut map.list(key), 0, copy)
            } else {
                write(&mut map.map(key), rest, copy, old_key)
            }
        }
    })
}

fn insert(list: &mut ListMut<'_>, index: usize, copy: &Part) -> Result<(), ValueError> {
    check_depth(list.0.depth() + 1 + copy.height(true))?;
    list::insert_part(list, index, copy);
    if matches!(copy, Part::Map(_) | Part::List(_)) {
        list.0.delete_element_on_undo(index);
    }
    if let Some(home) = list.element(index).and_then(|element| declared_record(&list.0, &Name::Item(element)))
    {
        list.0.at(&home).trash_on_undo();
    }
    Ok(())
}

fn replace(map: &mut MapMut<'_>, key: &str, copy: &Part) -> Result<(), ValueError> {
    check_depth(map.0.depth() + 1 + copy.height(false))?;
    map.0.trash_replaced(key);
    let is_new = map::shown_type(map, key).is_none();
    // Otherwise the texts and counters of two concurrent copies would add up.
    map.0.replace_key(key);
    if is_new {
        map.0.delete_key_on_undo(key);
    }
    map::write_entry(map, key, Pair::Known(None, copy));
    if let Some(home) = declared_record(&map.0, &Name::from(key)).filter(|_| is_new) {
        map.0.at(&home).trash_on_undo();
    }
    Ok(())
}

/// The home of the map that has a name in a map or list, if the document uses the trash.
fn declared_record(parent: &Place<'_>, name: &Name) -> Option<Path> {
    let state = parent.state();
    let key = parent.view().shown(name).filter(|key| key.ty == ContainerType::Map && state.is_declared())?;
    Some(state.stored_path(&parent.path(), key))
}

fn check_depth(depth: usize) -> Result<(), ValueErrorKind> {
    if depth <= Doc::MAX_DEPTH { Ok(()) } else { Err(ValueErrorKind::TooDeep { limit: Doc::MAX_DEPTH }) }
}

/// A map in a field, such as `owner: {id: 7}`, is no record but refers to one, so it keeps its id.
fn renew_ids(
    part: &mut Part,
    is_record: bool,
    new_id: &mut dyn FnMut(&Scalar) -> Scalar,
) -> Result<(), ValueError> {
    let renewed = id_of(part).filter(|_| is_record).map(|(field, id)| (field, new_id(id)));
    match part {
        Part::Leaf(..) | Part::Text(..) => {}
        Part::List(elements) => {
            for (_, element) in elements {
                renew_ids(element, true, new_id)?;
            }
        }
        Part::Tree(rows) => {
            for row in rows {
                renew_ids(&mut row.data, true, new_id)?;
            }
        }
        Part::Map(entries) => {
            for (key, mut entry) in std::mem::take(entries) {
                let is_keyed = own_key(&entry).as_ref() == Some(&key);
                renew_ids(&mut entry, is_keyed, new_id)?;
                let key = own_key(&entry).filter(|_| is_keyed).unwrap_or(key);
                if entries.contains_key(&key) {
                    return Err(
                        ValueErrorKind::Invalid(format!("two entries would get the key `{key}`")).into()
                    );
                }
                entries.insert(key, entry);
            }
            if let Some((field, id)) = renewed {
                entries.insert(field.to_owned(), Part::Leaf(ContainerType::Register, id.into()));
            }
        }
    }
    Ok(())
}

/// The field `key` does not count, because it may be content, which a copy must keep.
fn id_of(record: &Part) -> Option<(&'static str, &Scalar)> {
    let Part::Map(entries) = record else { return None };
    let plain_field = |field: &str| match entries.get(field)? {
        Part::Leaf(ContainerType::Register, Value::Scalar(id)) => Some(id),
        _ => None,
    };
    read_id(IdScope::Document.fields(), plain_field, |id| Some(id))
}

/// The key that a record has in a map that is keyed by id.
fn own_key(record: &Part) -> Option<String> {
    match id_of(record)?.1 {
        Scalar::Str(id) => Some(id.to_string()),
        id => Some(id.to_string()),
    }
}
