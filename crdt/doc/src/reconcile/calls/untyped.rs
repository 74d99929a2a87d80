//! The steps of [`update`](MapMut::update) and [`update_from`](MapMut::update_from) for languages that have types of their
//! own, and pass plain values.

use serde::Serialize;

use super::put;
use crate::api::edit::MapMut;
use crate::matching::ids::IdScope;
use crate::reconcile::changes;
use crate::reconcile::form::{self, Overlap};
use crate::reconcile::moves::unread::Reader;
use crate::reconcile::shape::Shape;
use crate::reconcile::write::Mode;
use crate::value::Value;
use crate::value::convert::ValueError;
use crate::value::convert::node::Node;
use crate::value::convert::serialize::to_node;

/// A value as an app has it, with a shape that names its texts, counters, sets and variants.
#[derive(Clone, Debug)]
pub struct Reading(Node, IdScope);

impl Reading {
    /// # Errors
    /// A rule of the shape cannot apply.
    pub fn new(value: &Value, shape: &Shape) -> Result<Self, ValueError> {
        Reading::of_node(Node::of_value(value), shape)
    }

    /// Like [`new`](Self::new), for a value that marks some of its parts itself, as an atomic struct does.
    ///
    /// # Errors
    /// The value cannot be serialized, or a rule of the shape cannot apply.
    pub fn of_serialized(value: &impl Serialize, shape: &Shape) -> Result<Self, ValueError> {
        Reading::of_node(to_node(value)?, shape)
    }

    fn of_node(mut node: Node, shape: &Shape) -> Result<Self, ValueError> {
        shape.apply_at(&mut node, &Vec::new)?;
        Ok(Reading(node, shape.id_scope()))
    }
}

/// Returns `stored` with only the changes that the app has made. `now` is what the app reads from `stored`, and `edited` is
/// what it has made of that, or of an earlier reading `base`.
///
/// # Errors
/// The form and other users have moved records into each other.
pub fn merge_readings(
    stored: &Value,
    now: &Reading,
    base: Option<&Reading>,
    edited: Reading,
) -> Result<(Value, Vec<Overlap>), ValueError> {
    let (after, overlaps) = match base {
        Some(base) => form::merge([&base.0, &edited.0, &now.0], base.1)?,
        None => (edited.0, Vec::new()),
    };
    Ok((changes::apply_as_read(stored, &now.0, &after), overlaps))
}

/// Returns `stored` with the changes that [`MapMut::update_structs`] would write.
pub fn change_structs(stored: &Value, mut before: Reading, mut after: Reading) -> Value {
    changes::mark_variants_as_structs(&mut before.0);
    changes::mark_variants_as_structs(&mut after.0);
    changes::apply_to_structs(Some(stored), (&before.0, &after.0), &|_| false).0.to_value()
}

impl MapMut<'_> {
    /// Like [`reconcile_with`](Self::reconcile_with), for an app that may have read less than is stored in the records that
    /// it drags.
    #[doc(hidden)]
    pub fn reconcile_as_read(
        &mut self,
        path: &str,
        value: &Value,
        shape: &Shape,
        reader: Option<Reader<'_>>,
    ) -> Result<(), ValueError> {
        put::write(self, path, to_node(value), shape, Mode::Reconcile, reader)
    }
}
