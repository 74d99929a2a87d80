//! Turns the placeholders that an editor shows for unknown content back into that content.
//!
//! A placeholder has the JSON of what it stands for in its attribute `stored`. `js/src/prosemirror/placeholders.ts`
//! makes them. They are never stored, so an editor's JSON can be written through any API.

use serde_json::Value as Json;

use super::format::{ATTRS, CONTENT, MARKS, TYPE};

const PREFIX: &str = "crdtUnknown";
/// The placeholder for a block with inline content.
pub(super) const TEXTBLOCK: &str = "crdtUnknownTextblock";

fn stored_in(placeholder: &Json) -> Option<Json> {
    placeholder[TYPE].as_str()?.strip_prefix(PREFIX)?;
    let stored: Json = serde_json::from_str(placeholder[ATTRS]["stored"].as_str()?).ok()?;
    stored[TYPE].is_string().then_some(stored)
}

/// Restores a node, its marks and its content.
pub(super) fn restore(node: &mut Json) {
    if let Some((stored, fields)) = stored_in(node).zip(node.as_object_mut()) {
        fields.remove(ATTRS);
        for field in [TYPE, ATTRS, MARKS, CONTENT].into_iter().filter(|field| !stored[field].is_null()) {
            fields.insert(field.to_owned(), stored[field].clone());
        }
    } else if let Some(Json::Array(content)) = node.get_mut(CONTENT) {
        for child in content {
            restore(child);
        }
    }

    let Some(Json::Array(given)) = node.get_mut(MARKS).filter(|marks| marks.is_array()).map(Json::take)
    else {
        return;
    };
    let (mut marks, mut extensions) = (Vec::new(), Vec::new());
    for mark in given {
        match stored_in(&mark) {
            Some(stored) if stored["extends"].is_object() => extensions.push(stored),
            stored => marks.push(stored.unwrap_or(mark)),
        }
    }
    for extension in &extensions {
        extend(marks.iter_mut().find(|mark| is_extended_by(mark, extension)).unwrap_or(node), extension);
    }
    node[MARKS] = marks.into();
    if let Some(fields) = node.as_object_mut().filter(|fields| fields[MARKS][0].is_null()) {
        fields.remove(MARKS);
    }
}

/// A placeholder with `extends` carries only the unknown attributes of a known mark or inline node. That field has the
/// attributes by which its owner is told from others of its type.
fn is_extended_by(owner: &Json, extension: &Json) -> bool {
    let mut known = extension["extends"].as_object().into_iter().flatten();
    owner.is_object()
        && owner[TYPE] == extension[TYPE]
        && known.all(|(name, value)| owner[ATTRS][name] == *value)
}

fn extend(owner: &mut Json, extension: &Json) {
    // The user may have removed the mark to which the attributes belonged.
    if !is_extended_by(owner, extension) {
        return;
    }
    let mut attrs = extension[ATTRS].as_object().cloned().unwrap_or_default();
    for (name, value) in owner[ATTRS].as_object().into_iter().flatten() {
        attrs.insert(name.clone(), value.clone());
    }
    owner[ATTRS] = attrs.into();
}
