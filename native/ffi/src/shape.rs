//! [`RawRule`]: the rules of a shape as data.

use crdt::doc::Shape;
use crdt::internal::ShapeRule;

use crate::error::RawErrorKind::Invalid;
use crate::error::Result;

/// One rule of a shape. The names are those of the npm package.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, uniffi::Record)]
pub struct RawRule {
    /// Such as `text`.
    pub name: String,
    /// The parts that it applies to.
    pub pattern: String,
    /// The field of the rules `key` and `tag`, and otherwise empty.
    pub field: String,
}

pub(crate) fn declared_shape(rules: &[RawRule]) -> Result<Shape> {
    let mut shape = Shape::new().declared();
    for RawRule { name, pattern, field } in rules {
        if !pattern.is_empty() && !pattern.starts_with('/') {
            return Err(Invalid.because(format_args!("the pattern {pattern:?} must start with a slash")));
        }
        let Some((_, rule)) = ShapeRule::of_javascript().find(|(known, _)| known == name) else {
            return Err(Invalid.because(format_args!("a shape has no rule {name:?}")));
        };
        shape = shape.rule(pattern, rule.with_field(field));
    }
    Ok(shape)
}
