//! `Arbitrary` for plain values. The module `crdt::arbitrary` describes it.

use ::arbitrary::{Arbitrary, Result, Unstructured};

use crate::{Scalar, Value};

/// How deep values nest.
const DEPTH: usize = 4;

impl<'a> Arbitrary<'a> for Scalar {
    fn arbitrary(bytes: &mut Unstructured<'a>) -> Result<Self> {
        Ok(match bytes.int_in_range(0..=5)? {
            0 => Scalar::Null,
            1 => Scalar::Bool(bytes.arbitrary()?),
            2 => Scalar::Int(bytes.arbitrary()?),
            3 => Scalar::Float(bytes.arbitrary()?),
            4 => Scalar::Str(bytes.arbitrary()?),
            _ => Scalar::Bytes(bytes.arbitrary()?),
        })
    }
}

impl<'a> Arbitrary<'a> for Value {
    fn arbitrary(bytes: &mut Unstructured<'a>) -> Result<Self> {
        value(bytes, DEPTH)
    }
}

fn value(bytes: &mut Unstructured<'_>, depth: usize) -> Result<Value> {
    if depth == 0 || bytes.ratio(1, 2)? {
        return bytes.arbitrary().map(Value::Scalar);
    }
    let len = bytes.int_in_range(0..=4)?;
    if bytes.arbitrary()? {
        (0..len).map(|_| value(bytes, depth - 1)).collect::<Result<_>>().map(Value::List)
    } else {
        (0..len)
            .map(|_| Ok((bytes.arbitrary()?, value(bytes, depth - 1)?)))
            .collect::<Result<_>>()
            .map(Value::Map)
    }
}
