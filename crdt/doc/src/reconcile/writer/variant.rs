//! Notes the [variants](crate::state::variants) between which a record changes.

use crate::api::edit::MapMut;
use crate::state::variants::Variant;
use crate::value::Scalar;

impl MapMut<'_> {
    /// Notes the fields of a variant of this record, for bindings that know the app's types.
    #[doc(hidden)]
    pub fn note_variant(&mut self, tag: &str, name: Scalar, fields: Vec<String>, is_complete: bool) {
        note(self, Variant { tag: tag.to_owned(), name, fields, is_complete });
    }
}

pub(super) fn note(record: &mut MapMut<'_>, variant: Variant) {
    let member = variant.into_member();
    let mut notes = record.0.child(Variant::key());
    let is_noted = notes.container().is_some_and(|notes| notes.votes(Some(&member)).is_some());
    if !is_noted {
        // Only a member that is there can be removed. Neither step has an inverse, so the note outlasts an undo.
        notes.mutate(|notes, cx| {
            notes.set_member(member.clone(), true, cx);
            notes.set_member(member, false, cx);
        });
    }
}
