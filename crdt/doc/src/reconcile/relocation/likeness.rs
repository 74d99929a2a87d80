//! [`Likeness`]: tells records apart that have the same fingerprint, such as a column and a card with the same id.

use crate::value::Value;
use crate::value::convert::node::Node;

/// How much a new record is like an old one. The first field weighs most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Likeness {
    is_unchanged: bool,
    equal_fields: usize,
    /// The percentage of all their fields that both have.
    overlap: usize,
    has_same_key: bool,
}

impl Likeness {
    /// `None` if the two are of different types.
    pub(super) fn of(old: &Value, new: &Node, has_same_key: bool) -> Option<Self> {
        let is_unchanged = new.matches(old);
        let mut likeness = Likeness { is_unchanged, equal_fields: 0, overlap: 0, has_same_key };
        let (Value::Map(before), Node::Map(after, ..)) = (old, new) else {
            return is_unchanged.then_some(likeness);
        };
        let mut shared = 0;
        for (key, field) in after {
            if let Some(old_field) = before.get(key) {
                shared += 1;
                likeness.equal_fields += usize::from(field.matches(old_field));
            }
        }
        likeness.overlap = 100 * shared / (before.len() + after.len() - shared).max(1);

        // Optional fields come and go. So it is also enough that a second field agrees, besides the id.
        let shares_most = 4 * shared >= 3 * before.len().min(after.len());
        let is_edited = !new.replaces(old) && (shares_most || likeness.equal_fields >= 2);
        (is_unchanged || is_edited).then_some(likeness)
    }
}
