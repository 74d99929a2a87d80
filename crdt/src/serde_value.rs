//! [`Serde`]: any serde type as a plain value of a CRDT.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::ops::Deref;

use ciborium::Value;
use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer};
use serde::de::{self, DeserializeOwned};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

const QUIET_NAN: f64 = f64::from_bits(0x7ff8_0000_0000_0000);

/// Lets a register, set, map or log hold a serde type, such as a date or a decimal. It is stored as CBOR.
///
/// Two of these are equal if their bytes are. Maps are sorted, so a `HashMap` has the same bytes everywhere. A
/// `HashSet` has not, because serde presents it as a list: use a `BTreeSet` where equality matters. The decimals `1.0` and
/// `1.00` are two members of a set.
///
/// They are also ordered by their bytes, and not as `T` is, so that a release which reads a new variant as
/// `#[serde(other)]` sorts a set alike. For a max or min register, use a number or a `Duration` instead.
///
/// Typed documents record the name `Serde` without `T`. Every replica must be able to deserialize what the others write.
///
/// ```
/// use std::net::Ipv4Addr;
/// use crdt::{ReplicaId, Serde, replica::Replica, set::AwSet};
///
/// type Hosts = Replica<AwSet<Serde<Ipv4Addr>>>;
///
/// let mut hosts = Hosts::new(ReplicaId::from_u128(1));
/// let host = Serde::new(Ipv4Addr::LOCALHOST)?;
/// hosts.update(0, |hosts, cx| hosts.insert(host, cx));
///
/// let copy = Hosts::load(&hosts.save(), ReplicaId::from_u128(2))?;
/// assert!(copy.value().iter().any(|host| host.is_loopback()));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct Serde<T> {
    value: T,
    /// Kept because serializing again could fail, or give other bytes.
    cbor: Vec<u8>,
}

impl<T: Serialize + DeserializeOwned> Serde<T> {
    /// Wraps the value as other replicas will read it: skipped fields are reset, and `Some(None)` becomes `None`.
    ///
    /// # Errors
    /// If the value cannot be serialized and read back, or nests deeper than [`Reader::MAX_DEPTH`].
    pub fn new(value: T) -> Result<Self, SerdeError> {
        let written = write(&value)?;
        let cbor = canonical(&written)?;
        Ok(Serde { value: read(&cbor)?, cbor })
    }
}

impl<T> Serde<T> {
    /// Returns the value.
    pub fn into_inner(self) -> T {
        self.value
    }
}

impl<T> Deref for Serde<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> Encode for Serde<T> {
    fn encode(&self, w: &mut Writer) {
        w.bytes(&self.cbor);
    }
}

impl<T: DeserializeOwned> Decode for Serde<T> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let found = r.bytes()?;
        let cbor = canonical(found).map_err(|_| r.invalid("CBOR is malformed or nests too deeply"))?;
        if cbor != found {
            return Err(r.invalid("CBOR is not canonical"));
        }
        let value = read(&cbor).map_err(|_| r.invalid("CBOR does not fit the serde type"))?;
        Ok(Serde { value, cbor })
    }
}

/// Writes the value as `T` does, and not its CBOR.
impl<T: Serialize> Serialize for Serde<T> {
    fn serialize<Out: Serializer>(&self, out: Out) -> Result<Out::Ok, Out::Error> {
        self.value.serialize(out)
    }
}

/// Reads a `T` and [wraps](Serde::new) it. The result equals the sender's unless `T` writes other bytes the
/// second time, as a `HashSet` or a variant read as `#[serde(other)]` does.
impl<'de, T: Serialize + DeserializeOwned> Deserialize<'de> for Serde<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let value = T::deserialize(from)?;
        Serde::new(value).map_err(de::Error::custom)
    }
}

impl<T> PartialEq for Serde<T> {
    fn eq(&self, other: &Self) -> bool {
        self.cbor == other.cbor
    }
}

impl<T> Eq for Serde<T> {}

impl<T> PartialOrd for Serde<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> Ord for Serde<T> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.cbor.cmp(&other.cbor)
    }
}

impl<T> Hash for Serde<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.cbor.hash(state);
    }
}

impl<T: fmt::Debug> fmt::Debug for Serde<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

impl<T: fmt::Display> fmt::Display for Serde<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

/// Why [`Serde::new`] refused a value.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SerdeError(String);

impl fmt::Display for SerdeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the value cannot be written as CBOR and read back: {}", self.0)
    }
}

impl core::error::Error for SerdeError {}

fn canonical(cbor: &[u8]) -> Result<Vec<u8>, SerdeError> {
    let mut value = read(cbor)?;
    normalize(&mut value)?;
    write(&value)
}

/// Removes what may differ between equal values: the order of maps and the bits of NaNs.
fn normalize(value: &mut Value) -> Result<(), SerdeError> {
    match value {
        Value::Float(float) if float.is_nan() => *float = QUIET_NAN,
        Value::Tag(_, content) => normalize(content)?,
        Value::Array(items) => {
            for item in items {
                normalize(item)?;
            }
        }
        Value::Map(entries) => {
            let mut sorted = BTreeMap::new();
            for (mut key, mut value) in entries.drain(..) {
                normalize(&mut key)?;
                normalize(&mut value)?;
                let replaced = sorted.insert(write(&key)?, (key, value));
                if replaced.is_some() {
                    return Err(SerdeError("a map repeats a key".into()));
                }
            }
            entries.extend(sorted.into_values());
        }
        _ => {}
    }
    Ok(())
}

fn write(value: &impl Serialize) -> Result<Vec<u8>, SerdeError> {
    let mut cbor = Vec::new();
    ciborium::into_writer(value, &mut cbor).map_err(|error| SerdeError(error.to_string()))?;
    Ok(cbor)
}

fn read<T: DeserializeOwned>(cbor: &[u8]) -> Result<T, SerdeError> {
    ciborium::de::from_reader_with_recursion_limit(cbor, Reader::MAX_DEPTH)
        .map_err(|error| SerdeError(error.to_string()))
}
