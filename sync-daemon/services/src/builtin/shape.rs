//! [`Shape`]: a parsed type name, which tells the dynamic types what to decode.

use std::cell::RefCell;
use std::fmt;
use std::rc::Rc;

use crdt::codec::TypeName;

/// The deepest nesting of a type that is shown. It bounds the stack, as each tree can add a hundred levels.
const MAX_DEPTH: usize = 8;

thread_local! {
    /// `Decode::decode` has no parameter for a type, so the shape that is being decoded is kept here.
    static CURRENT: RefCell<Option<Shape>> = const { RefCell::new(None) };
}

/// A type with its parameters, such as `OrMap<String, PnCounter>`. A tuple has an empty name.
#[derive(Clone, Debug)]
pub(super) struct Shape {
    name: Rc<str>,
    parameters: Rc<[Shape]>,
}

impl Shape {
    /// Returns `None` for what is not a type name, and for names that list the fields of a struct.
    pub(super) fn parse(text: &str) -> Option<Shape> {
        let (shape, rest) = Shape::parse_prefix(text, 0)?;
        rest.trim().is_empty().then_some(shape)
    }

    fn parse_prefix(text: &str, depth: usize) -> Option<(Shape, &str)> {
        let text = text.trim_start();
        let end = text.find(|c: char| !c.is_alphanumeric() && !"_-".contains(c)).unwrap_or(text.len());
        let (name, rest) = text.split_at(end);
        let (open, close) = if name.is_empty() { ('(', ')') } else { ('<', '>') };
        let mut parameters = Vec::new();
        let mut rest = rest.trim_start();
        if let Some(list) = rest.strip_prefix(open).filter(|_| depth < MAX_DEPTH) {
            rest = list;
            while !rest.starts_with(close) {
                let (parameter, after) = Shape::parse_prefix(rest, depth + 1)?;
                parameters.push(parameter);
                rest = after.trim_start();
                if !rest.starts_with(close) {
                    rest = rest.strip_prefix(',')?;
                }
            }
            rest = rest.strip_prefix(close)?;
        } else if name.is_empty() {
            return None;
        }
        Some((Shape { name: name.into(), parameters: parameters.into() }, rest))
    }

    /// A shape whose only parameter is `inner`.
    pub(super) fn around(inner: Shape) -> Shape {
        Shape { name: "".into(), parameters: [inner].into() }
    }

    /// Whether there is one parameter for each check, and passes it.
    pub(super) fn matches(&self, checks: &[fn(&Shape) -> bool]) -> bool {
        checks.len() == self.parameters.len()
            && checks.iter().zip(self.parameters()).all(|(check, shape)| check(shape))
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn parameters(&self) -> &[Shape] {
        &self.parameters
    }

    /// The item and the length of an array.
    pub(super) fn as_array(&self) -> Option<(&Shape, usize)> {
        let ("Array", [item, length]) = (self.name(), self.parameters()) else { return None };
        Some((item, length.name().parse().ok()?))
    }

    /// Runs `work` with this as the current shape.
    pub(super) fn enter<R>(&self, work: impl FnOnce() -> R) -> R {
        struct Restore(Option<Shape>);
        impl Drop for Restore {
            fn drop(&mut self) {
                CURRENT.set(self.0.take());
            }
        }
        let _restore = Restore(CURRENT.replace(Some(self.clone())));
        work()
    }

    /// A parameter of the current shape.
    pub(super) fn current_parameter(index: usize) -> Option<Shape> {
        CURRENT.with_borrow(|shape| shape.as_ref()?.parameters.get(index).cloned())
    }

    /// The last parameter of the current shape, which is the nested CRDT of a map or a tree.
    pub(super) fn last_parameter() -> Option<Shape> {
        CURRENT.with_borrow(|shape| shape.as_ref()?.parameters.last().cloned())
    }

    pub(super) fn write_last_parameter(name: &mut TypeName) {
        name.plain(&Shape::last_parameter().map(|shape| shape.to_string()).unwrap_or_default());
    }
}

/// Writes the name as `TypeName` does.
impl fmt::Display for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parameters = self.parameters.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        match (self.name(), parameters.as_str()) {
            ("", parameters) => write!(f, "({parameters})"),
            (name, "") => f.write_str(name),
            (name, parameters) => write!(f, "{name}<{parameters}>"),
        }
    }
}
