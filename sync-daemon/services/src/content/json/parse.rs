//! Parses JSON text and JSON patches, and checks that a document can hold a value.

use crdt::Doc;
use json_patch::jsonptr::{Pointer, PointerBuf};
use json_patch::{Patch, PatchOperation};
use serde_json::Value as Json;

use super::{JsonError, JsonErrorKind, convert};

/// The most operations in one JSON patch.
const MAX_OPERATIONS: usize = 10_000;

/// The most characters of a number that an error repeats.
const MAX_QUOTED: usize = 40;

pub(super) fn json(text: &[u8]) -> Result<Json, JsonError> {
    let text = crdt_input::decode(text)
        .map_err(|error| JsonError::new(JsonErrorKind::Malformed, format!("invalid JSON: {error}")))?;
    let json = serde_json::from_str(&text).map_err(|error| match error.to_string() {
        // The parser stops at 128 levels, and has no error code for that.
        reason if reason.starts_with("recursion limit exceeded") => too_deep(),
        reason => JsonError::new(JsonErrorKind::Malformed, format!("invalid JSON: {reason}")),
    })?;
    check_long_integers(text.as_bytes())?;
    Ok(json)
}

pub(super) fn operations(json: Json) -> Result<Patch, JsonError> {
    let malformed = |reason: String| JsonError::new(JsonErrorKind::Malformed, reason);
    if json.as_object().is_some_and(|object| !object.contains_key("op")) {
        let reason = "a JSON patch must be an array of operations; a merge patch needs \
                      `Content-Type: application/merge-patch+json`, or `put --merge`";
        return Err(malformed(reason.into()));
    }
    let Json::Array(operations) = json else {
        return Err(malformed("a JSON patch must be an array of operations".into()));
    };
    if operations.len() > MAX_OPERATIONS {
        let reason =
            format!("the patch has {} operations, and the limit is {MAX_OPERATIONS}", operations.len());
        return Err(JsonError::new(JsonErrorKind::TooLarge, reason));
    }
    let parse = |(index, operation): (usize, Json)| {
        // Serde would also take an array of the fields.
        if !operation.is_object() {
            return Err(malformed(format!("operation {index} is not an object")));
        }
        serde_json::from_value::<PatchOperation>(operation)
            .map_err(|error| malformed(format!("operation {index} is not valid: {error}")))
    };
    operations.into_iter().enumerate().map(parse).collect::<Result<_, _>>().map(Patch)
}

/// Checks that a document can hold `json` at `path`.
pub(super) fn check(json: &Json, path: &Pointer) -> Result<(), JsonError> {
    check_at_depth(json, path.count())
        .map_err(|(error, keys)| error.at(&path.concat(&PointerBuf::from_tokens(keys.iter().rev()))))
}

/// An error comes with the keys that lead to it, from the last to the first.
fn check_at_depth(json: &Json, depth: usize) -> Result<(), (JsonError, Vec<String>)> {
    let below = |key: &dyn ToString, json| {
        check_at_depth(json, depth + 1).map_err(|(error, mut keys)| {
            keys.push(key.to_string());
            (error, keys)
        })
    };
    match json {
        _ if depth > Doc::MAX_DEPTH => Err((too_deep(), Vec::new())),
        Json::Number(n) if n.is_u64() && !n.is_i64() => {
            check_long_integer(&n.to_string()).map_err(|error| (error, Vec::new()))
        }
        Json::Array(items) => items.iter().enumerate().try_for_each(|(index, item)| below(&index, item)),
        Json::Object(entries) if convert::as_bytes(entries).is_none() => {
            entries.iter().try_for_each(|(key, entry)| below(key, entry))
        }
        _ => Ok(()),
    }
}

fn too_deep() -> JsonError {
    JsonError::new(JsonErrorKind::TooDeep, format!("a document nests at most {} levels", Doc::MAX_DEPTH))
}

/// Checks the integers of more than 64 bits in valid JSON text, which the parser has turned into floats.
fn check_long_integers(text: &[u8]) -> Result<(), JsonError> {
    let mut rest = text;
    while let Some((first, after)) = rest.split_first() {
        rest = match first {
            b'"' => after_string(after),
            b'-' | b'0'..=b'9' => {
                let len = rest.iter().take_while(|byte| b"0123456789+-.eE".contains(byte)).count();
                let (number, after) = rest.split_at(len);
                let number = str::from_utf8(number).unwrap_or_default();
                let fits = number.parse::<i64>().is_ok() || number.parse::<u64>().is_ok();
                if !fits && !number.contains(['.', 'e', 'E']) {
                    check_long_integer(number)?;
                }
                after
            }
            _ => after,
        };
    }
    Ok(())
}

/// Skips the rest of a string and its closing quote.
fn after_string(mut rest: &[u8]) -> &[u8] {
    loop {
        rest = match rest {
            [b'"', after @ ..] => return after,
            [b'\\', _, after @ ..] | [_, after @ ..] => after,
            [] => return rest,
        };
    }
}

/// An integer beyond `i64` is stored as a float if that reads back as the same digits. JavaScript writes
/// floats below 10^21 in this way.
fn check_long_integer(digits: &str) -> Result<(), JsonError> {
    if digits.parse::<f64>().is_ok_and(|float| float.to_string() == digits) {
        return Ok(());
    }
    let ellipsis = if digits.len() > MAX_QUOTED { "…" } else { "" };
    let reason = format!("the integer {digits:.MAX_QUOTED$}{ellipsis} would be rounded; send it as a string");
    Err(JsonError::new(JsonErrorKind::InvalidValue, reason))
}
