//! A JSON parser for documents that are nested deeper than the 128 levels `serde_json` allows by default.

use anyhow::ensure;
use serde::Deserialize;
use serde_json::{Deserializer, Value};

/// The deepest nesting that is parsed, which bounds the stack. It is above the depth of any document that a
/// daemon shows.
const MAX_DEPTH: usize = 3000;

/// Parses a document as the HTTP API returns it.
pub(super) fn parse_document(json: &str) -> anyhow::Result<Value> {
    ensure!(depth(json) <= MAX_DEPTH, "the document is nested more than {MAX_DEPTH} levels deep");
    let mut parser = Deserializer::from_str(json);
    parser.disable_recursion_limit();
    let value = Value::deserialize(&mut parser)?;
    parser.end()?;
    Ok(value)
}

/// The greatest number of brackets that are open at once, outside of strings.
fn depth(json: &str) -> usize {
    let (mut bytes, mut in_string, mut open, mut deepest) = (json.bytes(), false, 0_usize, 0);
    while let Some(byte) = bytes.next() {
        match (byte, in_string) {
            (b'"', _) => in_string = !in_string,
            (b'\\', true) => _ = bytes.next(),
            (b'[' | b'{', false) => open += 1,
            (b']' | b'}', false) => open = open.saturating_sub(1),
            _ => {}
        }
        deepest = deepest.max(open);
    }
    deepest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deep_documents_are_parsed_up_to_the_limit() {
        let nested = |depth, core: &str| ["[".repeat(depth), core.to_owned(), "]".repeat(depth)].concat();
        let brackets_in_a_string = format!("\"\\\"{}\"", "[".repeat(MAX_DEPTH));
        assert!(parse_document(&nested(300, &brackets_in_a_string)).is_ok());
        let error = parse_document(&nested(1_000_000, "1")).unwrap_err();
        assert!(error.to_string().contains("3000 levels"), "{error}");
    }
}
