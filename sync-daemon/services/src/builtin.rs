//! Shows and changes typed documents of built-in types, for the HTTP API and the command line.
//!
//! The built-in types are generic and nest freely, so they cannot all be compiled in. Instead, the type name
//! that a document records is parsed into a `Shape`, and one dynamic type stands in for whatever it describes.
//! A daemon needs none of this to store or relay a document.

mod change;
mod element;
mod json;
mod ops;
mod shape;
mod store;

use crdt::oplog::PoLog;
use crdt::typed::{TypeError, TypedDoc};

pub use change::{Change, change};
use ops::AnyOp;
use shape::Shape;
use store::AnyStore;

/// Why a typed document cannot be shown or changed. The document is unchanged.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BuiltinError {
    /// The type is, or contains, one that an app has defined.
    #[error("its type {0} is not built in, so only an app can read or change it; daemons store and relay it")]
    NotBuiltIn(String),
    /// The change does not apply to this type.
    #[error("its type is {type_name}: {reason}")]
    Unsupported {
        /// The type of the document.
        type_name: String,
        /// Why the change does not apply.
        reason: String,
    },
    /// The document cannot be decoded.
    #[error(transparent)]
    Type(#[from] TypeError),
    /// The value has no JSON form.
    #[error("its value cannot be shown as JSON: {0}")]
    Json(#[from] serde_json::Error),
}

/// Returns the value of a document as JSON, or `None` if it has no edits yet.
///
/// # Errors
/// See [`BuiltinError`].
pub fn to_json(doc: &TypedDoc) -> Result<Option<String>, BuiltinError> {
    let Some(type_name) = doc.type_name() else { return Ok(None) };
    let shape = DocShape::parse(type_name)?;
    let json = shape.enter(|| {
        if shape.is_op_based {
            doc.view(|log: &PoLog<AnyOp>| serde_json::to_string(&log.value()))
        } else {
            doc.view(|value: &AnyStore| serde_json::to_string(value))
        }
    });
    Ok(Some(json??))
}

/// Whether a type consists only of built-in ones.
pub fn is_built_in(type_name: &str) -> bool {
    DocShape::parse(type_name).is_ok()
}

/// The shape of a document of a built-in type.
struct DocShape {
    /// The shape of the value, or of the operations.
    value: Shape,
    is_op_based: bool,
}

impl DocShape {
    fn parse(type_name: &str) -> Result<DocShape, BuiltinError> {
        let shape = Shape::parse(type_name).and_then(|shape| match (shape.name(), shape.parameters()) {
            ("PoLog", [op]) => ops::is_op(op).then(|| DocShape { value: op.clone(), is_op_based: true }),
            _ => store::is_store(&shape).then_some(DocShape { value: shape, is_op_based: false }),
        });
        shape.ok_or_else(|| BuiltinError::NotBuiltIn(type_name.to_owned()))
    }

    /// Runs `work`, in which [`AnyStore`] or [`AnyOp`] stands for the document's type.
    fn enter<R>(&self, work: impl FnOnce() -> R) -> R {
        Shape::around(self.value.clone()).enter(work)
    }
}

#[cfg(test)]
mod tests;
