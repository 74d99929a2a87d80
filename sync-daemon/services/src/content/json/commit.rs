//! Writes a [`Draft`] to its document.

use std::borrow::Cow;

use crdt::doc::{Scalar, Value};
use crdt::internal::sorted::{SortedMap, SortedSet};
use json_patch::jsonptr::{Pointer, PointerBuf};
use serde_json::Value as Json;

use super::draft::{Draft, ListDraft, Origin};
use super::rich::{self, NewText, NewValue};
use super::target::{InView, Mover, Outline, Target, invalid, not_found};
use super::{JsonError, JsonOptions, convert};

pub(super) fn commit(root: &Draft, target: &mut dyn Target, options: &JsonOptions) -> Result<(), JsonError> {
    let mut writer = Writer { target, options, new_values: SortedMap::new(), moved: SortedSet::new() };
    writer.prepare(root, Pointer::root(), Some(Pointer::root()), None)?;
    if options.is_declared() {
        mover(writer.target)?.declare();
    } else if options.has_movables() {
        mover(writer.target)?.enable_moves();
    }
    if writer.moved.is_empty() {
        return writer.write(root, Pointer::root());
    }
    mover(writer.target)?.lift(&writer.moved)?;
    let result = writer.write(root, Pointer::root());
    // A set, a tree or a text cannot take a moved value, and has got a copy of it.
    mover(writer.target)?.finish(result.is_ok());
    result
}

fn mover(target: &mut dyn Target) -> Result<&mut dyn Mover, JsonError> {
    target.mover().ok_or_else(|| invalid("`movable` applies only to a Doc"))
}

/// Gives a key or an existing element a new value that has been checked, unless it has one with the same JSON.
pub(super) fn set(
    target: &mut dyn Target,
    path: &Pointer,
    mut value: NewValue,
    options: &JsonOptions,
) -> Result<(), JsonError> {
    let is_same = target.value(path)?.is_some_and(|old| {
        convert::keep_equivalent(&mut value.plain, &old);
        old == value.plain
    });
    if is_same {
        value.texts.retain(|text| !text.is_unchanged);
    } else {
        target.set(path, &value, options)?;
    }
    set_texts(target, path, &value)
}

fn set_texts(target: &mut dyn Target, path: &Pointer, value: &NewValue) -> Result<(), JsonError> {
    for NewText { inner, content, is_unchanged } in &value.texts {
        let path = path.concat(inner);
        // The plain write may have made a copy of the text, without its formatting. If not, a write could only tidy up
        // what merges have left behind, which the view does not show.
        if *is_unchanged && target.formatted(&path)?.is_some_and(|old| old.rich == content.0) {
            continue;
        }
        target.set_text(&path, content).map_err(|error| error.at(&path))?;
    }
    Ok(())
}

/// The options for writing a new value. Its stored parts are first written as stand-ins, which
/// [are replaced](Writer::fill_in_copies). A declared write would take those for the records themselves.
fn options_for<'a>(draft: &Draft, options: &'a JsonOptions) -> Cow<'a, JsonOptions> {
    if options.is_declared() && has_stored_parts(draft) {
        Cow::Owned(options.without_movables())
    } else {
        Cow::Borrowed(options)
    }
}

fn has_stored_parts(draft: &Draft) -> bool {
    draft.children().into_iter().any(|(_, child)| child.origin().is_some() || has_stored_parts(child))
}

struct Writer<'a> {
    target: &'a mut dyn Target,
    options: &'a JsonOptions,
    /// The values of the outermost drafts with new content, by their paths.
    new_values: SortedMap<PointerBuf, NewValue>,
    /// The origins of the values that go to another list or key without being copied.
    moved: SortedSet<PointerBuf>,
}

impl Writer<'_> {
    /// Reads everything that has an origin, because the paths of origins are valid only until the first edit.
    /// It also checks the new values, so that no rule refuses one after that edit. `old_path` is where the value that
    /// the draft replaces is until then.
    fn prepare(
        &mut self,
        draft: &Draft,
        path: &Pointer,
        old_path: Option<&Pointer>,
        parent: Option<&Draft>,
    ) -> Result<(), JsonError> {
        match draft.origin() {
            Some(origin) if origin.is_copy && origin.can_move(self.target) => {
                self.moved.insert(origin.path.clone());
            }
            Some(origin) if origin.is_copy => self.target.copy(&origin.path)?,
            None if parent.is_none_or(|parent| parent.origin().is_some()) => {
                self.prepare_value(draft, path, old_path, parent)?;
            }
            _ => {}
        }
        if let Draft::Rewritten(origin, _) = draft {
            self.prepare_value(draft, path, Some(&origin.path), parent)?;
        }
        for (key, child) in draft.children() {
            let old_path = draft.stored_child(&key);
            self.prepare(child, &path.with_trailing_token(key), old_path.as_deref(), Some(draft))?;
        }
        Ok(())
    }

    fn prepare_value(
        &mut self,
        draft: &Draft,
        path: &Pointer,
        old_path: Option<&Pointer>,
        parent: Option<&Draft>,
    ) -> Result<(), JsonError> {
        let value = match draft.to_json(&InView::new(self.target, self.options))? {
            Json::Object(entries) if path.is_root() => convert::to_map(entries),
            json => convert::to_value(json),
        };
        let value = rich::split(value, path, old_path, self.target, self.options)?;
        if !self.options.is_empty() {
            let is_element = matches!(parent, Some(Draft::List(_)));
            self.target.check(path, &value.plain, is_element, self.options)?;
        }
        self.new_values.insert(path.to_buf(), value);
        Ok(())
    }

    fn take_new_value(&mut self, path: &Pointer) -> Result<NewValue, JsonError> {
        self.new_values.remove(path).ok_or_else(|| not_found(path))
    }

    fn is_moved(&self, origin: &Origin) -> bool {
        !origin.is_duplicate && self.moved.contains(&origin.path)
    }

    /// Writes a draft at a key or at an existing element. A moved value is inserted before that element.
    fn write(&mut self, draft: &Draft, path: &Pointer) -> Result<(), JsonError> {
        let Some(origin) = draft.origin() else { return self.write_new(draft, path) };
        if self.is_moved(origin) {
            mover(self.target)?.put(&origin.path, path)?;
        } else if origin.is_copy {
            self.target.paste(&origin.path, path)?;
        }
        match draft {
            Draft::Stored(_) | Draft::New(_) => Ok(()),
            Draft::Rewritten(..) => self.write_new(draft, path),
            Draft::Map(map) => map.entries.iter().try_for_each(|(key, entry)| {
                let path = path.with_trailing_token(key);
                match entry {
                    Some(entry) => self.write_entry(entry, &path),
                    None if self.target.outline(&path) == Outline::Absent => Ok(()),
                    None => self.remove(&path),
                }
            }),
            Draft::List(list) => self.write_list(list, path),
        }
    }

    fn write_entry(&mut self, draft: &Draft, path: &Pointer) -> Result<(), JsonError> {
        if self.options.is_declared() {
            // A value that is moved or copied here would delete the records under the key for good.
            let overwrites = draft.origin().map_or_else(|| has_stored_parts(draft), |origin| origin.is_copy);
            if overwrites && matches!(self.target.outline(path), Outline::Map | Outline::List(_)) {
                self.remove(path)?;
            }
        }
        self.write(draft, path)
    }

    fn remove(&mut self, path: &Pointer) -> Result<(), JsonError> {
        if self.options.is_declared() {
            mover(self.target)?.trash(path, self.options)
        } else {
            self.target.remove(path)
        }
    }

    fn write_new(&mut self, draft: &Draft, path: &Pointer) -> Result<(), JsonError> {
        let value = self.take_new_value(path)?;
        set(self.target, path, value, &options_for(draft, self.options))?;
        self.fill_in_copies(draft, path)
    }

    fn write_list(&mut self, list: &ListDraft, path: &Pointer) -> Result<(), JsonError> {
        let mut is_kept = vec![false; list.stored_len];
        list.elements.iter().filter_map(|element| element.source).for_each(|source| is_kept[source] = true);
        let is_lifted = |source| list.origin.as_ref().is_some_and(|list| self.is_moved(&list.below(source)));
        let present =
            Vec::from_iter((0..list.stored_len).filter(|source| is_kept[*source] || !is_lifted(*source)));
        for (index, source) in present.into_iter().enumerate().rev() {
            if !is_kept[source] {
                self.remove(&path.with_trailing_token(index))?;
            }
        }
        self.move_elements(list, path, (0..list.stored_len).filter(|index| is_kept[*index]).collect())?;
        for (index, element) in list.elements.iter().enumerate() {
            let Some(draft) = &element.draft else { continue };
            let path = path.with_trailing_token(index);
            match (element.source, draft.origin()) {
                (Some(_), _) => self.write(draft, &path)?,
                (None, Some(origin)) if self.is_moved(origin) => self.write(draft, &path)?,
                (None, Some(_)) => {
                    self.target.insert(&path, &Value::from(Scalar::Null).into(), &JsonOptions::default())?;
                    self.write(draft, &path)?;
                }
                (None, None) => {
                    let value = self.take_new_value(&path)?;
                    self.target.insert(&path, &value, &options_for(draft, self.options))?;
                    set_texts(self.target, &path, &value)?;
                    self.fill_in_copies(draft, &path)?;
                }
            }
        }
        Ok(())
    }

    /// Puts each moved element directly behind its predecessor. `order` has the sources of the present elements.
    fn move_elements(
        &mut self,
        list: &ListDraft,
        path: &Pointer,
        mut order: Vec<usize>,
    ) -> Result<(), JsonError> {
        let position = |order: &[usize], source| order.iter().position(|other| *other == source);
        let mut previous = None;
        for element in &list.elements {
            let Some(source) = element.source else { continue };
            if element.is_moved
                && let Some(from) = position(&order, source)
            {
                order.remove(from);
                let to =
                    previous.and_then(|previous| position(&order, previous)).map_or(0, |index| index + 1);
                order.insert(to, source);
                if from != to {
                    self.target.move_element(&path.with_trailing_token(from), to)?;
                }
            }
            previous = Some(source);
        }
        Ok(())
    }

    /// Gives the copies inside a new value, which was written as plain JSON, their types and marks. Moved values
    /// replace their copies.
    fn fill_in_copies(&mut self, draft: &Draft, path: &Pointer) -> Result<(), JsonError> {
        let children = draft.children();
        if children.is_empty() || !matches!(self.target.outline(path), Outline::Map | Outline::List(_)) {
            return Ok(());
        }
        for (key, child) in children {
            let path = path.with_trailing_token(key);
            let Some(origin) = child.origin() else {
                self.fill_in_copies(child, &path)?;
                continue;
            };
            if self.is_moved(origin) && matches!(draft, Draft::List(_)) {
                self.target.remove(&path)?;
            }
            self.write(child, &path)?;
        }
        Ok(())
    }
}
