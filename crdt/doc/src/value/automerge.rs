//! Converts the scalars of Automerge.

use ::automerge::ScalarValue;

use crate::Scalar;

/// Counters and timestamps become integers, and an integer beyond `i64` becomes a float.
impl From<&ScalarValue> for Scalar {
    fn from(value: &ScalarValue) -> Scalar {
        match value {
            ScalarValue::Bytes(bytes) | ScalarValue::Unknown { bytes, .. } => Scalar::Bytes(bytes.clone()),
            ScalarValue::Str(text) => Scalar::Str(text.to_string()),
            ScalarValue::Int(n) | ScalarValue::Timestamp(n) => Scalar::Int(*n),
            ScalarValue::Uint(n) => i64::try_from(*n).map_or(Scalar::Float(*n as f64), Scalar::Int),
            ScalarValue::F64(n) => Scalar::Float(*n),
            ScalarValue::Counter(n) => Scalar::Int(n.into()),
            ScalarValue::Boolean(is) => Scalar::Bool(*is),
            ScalarValue::Null => Scalar::Null,
        }
    }
}
