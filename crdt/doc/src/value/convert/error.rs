//! [`ValueError`]: why a value could not be written, read or converted, and where.

use std::fmt;

use crdt_core::codec::DecodeError;

use crate::compress::damage::Damaged;
use crate::value::pointer::point;

/// A value could not be written, read or converted. The document is unchanged.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct ValueError {
    path: String,
    kind: ValueErrorKind,
}

/// The cause of a [`ValueError`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum ValueErrorKind {
    /// There is no value at the path.
    NotFound,
    /// The path leads into a value that is neither a map, a list nor the data of a tree node.
    NotAContainer,
    /// The path names an element that the list or tree does not have.
    NoSuchElement {
        /// The number of elements.
        len: usize,
    },
    /// The empty path was given a value that is not a map or struct.
    NotAMap,
    /// This integer does not fit into an `i64`, and would not read back from a string of its digits.
    IntegerOutOfRange(String),
    /// Lists and maps are nested too deeply.
    TooDeep {
        /// The number of levels that are allowed.
        limit: usize,
    },
    /// [Initial content](crate::Doc::initialize) has too many keys outside lists.
    TooManyKeys {
        /// The number of keys that are allowed.
        limit: usize,
    },
    /// A list element lacks this field, which the [`Shape`](crate::Shape) names as its key.
    MissingKey(String),
    /// A rule of the [`Shape`](crate::Shape) cannot apply to a part that it selects, for this reason.
    UnfitRule(&'static str),
    /// Serde or the JSON parser refused the data, for this reason.
    Invalid(String),
    /// The document is [damaged](crate::Doc::damage), for this reason. A write that is the first to use the malformed
    /// part may have been made.
    Damaged(DecodeError),
    /// A pattern of the [`Shape`](crate::Shape) can select nothing in the type. The message names the pattern, and the
    /// fields that exist.
    UnfitPattern(String),
}

impl ValueError {
    /// The JSON pointer of the part that caused the error.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// The cause.
    pub fn kind(&self) -> &ValueErrorKind {
        &self.kind
    }

    /// Prepends the key or index under which the error occurred.
    pub(crate) fn under(mut self, key: impl fmt::Display) -> Self {
        let mut path = String::new();
        point(&mut path, &key.to_string());
        self.path.insert_str(0, &path);
        self
    }

    /// Prepends the keys of a path.
    pub(crate) fn under_all(self, keys: &[String]) -> Self {
        keys.iter().rev().fold(self, ValueError::under)
    }
}

impl From<ValueErrorKind> for ValueError {
    fn from(kind: ValueErrorKind) -> Self {
        ValueError { path: String::new(), kind }
    }
}

impl From<Damaged> for ValueError {
    fn from(Damaged(error): Damaged) -> Self {
        ValueErrorKind::Damaged(error).into()
    }
}

impl fmt::Display for ValueError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.path.is_empty() { self.kind.fmt(f) } else { write!(f, "at {}: {}", self.path, self.kind) }
    }
}

impl fmt::Display for ValueErrorKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotFound => f.write_str("there is no value"),
            Self::NotAContainer => f.write_str(
                "cannot write inside this value: it is not a map, a list or the data of a tree node",
            ),
            Self::NoSuchElement { len } => write!(f, "no such element: the length is {len}"),
            Self::NotAMap => f.write_str("only a map or a struct can be written at the empty path"),
            Self::IntegerOutOfRange(n) => {
                write!(f, "the integer {n} does not fit into an i64; store it as a string")
            }
            Self::TooDeep { limit } => write!(f, "nested more than {limit} levels deep"),
            Self::TooManyKeys { limit } => {
                write!(
                    f,
                    "initial content can have at most {limit} keys outside lists; keep the records in a list"
                )
            }
            Self::MissingKey(field) => {
                write!(f, "the list element needs a value in its key field `{field}`")
            }
            Self::UnfitRule(reason) => write!(f, "the rule for this value cannot apply: {reason}"),
            Self::Invalid(reason) | Self::UnfitPattern(reason) => f.write_str(reason),
            Self::Damaged(error) => crdt_core::ApplyError::Damaged(error.clone()).fmt(f),
        }
    }
}

impl std::error::Error for ValueError {}

impl serde::ser::Error for ValueError {
    fn custom<T: fmt::Display>(reason: T) -> Self {
        ValueErrorKind::Invalid(reason.to_string()).into()
    }
}

impl serde::de::Error for ValueError {
    fn custom<T: fmt::Display>(reason: T) -> Self {
        ValueErrorKind::Invalid(reason.to_string()).into()
    }
}
