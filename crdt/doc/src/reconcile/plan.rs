//! The first step of a write: decides what corresponds to what in one container.

mod by_value;
mod list;
mod map;
mod tree;

use super::part::Part;
use crate::value::convert::node::Node;
use crate::value::{Scalar, Value};

pub(super) use list::{ListPlan, can_hold, element_type, keeps_positions};
pub(super) use map::MapPlan;
pub(super) use tree::{TreePlan, shown_nodes};

/// What a place shows, if anything, and what it is to show.
#[derive(Clone, Copy)]
pub(crate) enum Pair<'a> {
    /// Plain data, whose matches have to be guessed from its content.
    Guessed(Option<&'a Value>, &'a Node),
    /// Parts of excerpts, which know their container types, element ids and marks.
    Known(Option<&'a Part>, &'a Part),
}

impl<'a> Pair<'a> {
    #[inline]
    pub(super) fn is_unchanged(self) -> bool {
        match self {
            Pair::Guessed(old, new) => old.is_some_and(|old| new.matches(old)),
            Pair::Known(old, new) => old == Some(new),
        }
    }

    pub(super) fn new_scalar(self) -> Option<&'a Scalar> {
        match self {
            Pair::Guessed(_, Node::Scalar(new, _)) | Pair::Known(_, Part::Leaf(_, Value::Scalar(new))) => {
                Some(new)
            }
            _ => None,
        }
    }
}
