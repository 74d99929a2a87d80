//! How the values are shown that JSON has no exact form for.

use std::fmt::Display;

use crdt::ReplicaId;
use crdt::codec::Ordered;
use crdt::doc::{Scalar, Value};
use serde::ser::Error;
use serde::{Serialize, Serializer};

/// Shows bytes as a `Doc` does.
pub(super) fn bytes<S: Serializer>(bytes: &[u8], out: S) -> Result<S::Ok, S::Error> {
    Value::from(Scalar::Bytes(bytes.to_vec())).serialize(out)
}

/// Shows a 128-bit integer as a string, because parsers would round a number.
pub(super) fn digits<S: Serializer>(number: &impl Display, out: S) -> Result<S::Ok, S::Error> {
    out.collect_str(number)
}

/// Shows NaN and the infinities as strings, because as `null` they would all be the same member or key.
pub(super) fn float<F, S>(float: &Ordered<F>, out: S) -> Result<S::Ok, S::Error>
where
    F: Copy + Display + Into<f64> + Serialize,
    S: Serializer,
{
    let wide: f64 = float.get().into();
    if wide.is_finite() { float.get().serialize(out) } else { out.collect_str(float) }
}

/// Shows a UUID with hyphens, as a replica id is.
pub(super) fn uuid<S: Serializer>(bytes: &[u8; 16], out: S) -> Result<S::Ok, S::Error> {
    ReplicaId::from_u128(u128::from_be_bytes(*bytes)).serialize(out)
}

/// Shows a key that is not a string as its JSON text.
pub(super) fn key<S: Serializer>(key: &impl Serialize, out: S) -> Result<S::Ok, S::Error> {
    let json = serde_json::to_string(key).map_err(S::Error::custom)?;
    let text = serde_json::from_str::<String>(&json).unwrap_or(json);
    out.serialize_str(&text)
}
