//! Merges the functions of a module that have the same code.
//!
//! Many instances of a generic function differ only in their Rust types. LLVM keeps those apart, and each copy also
//! makes its callers differ.

use std::collections::HashMap;

use anyhow::Result;

use crate::renumber::Functions;

/// Returns the module with one of each set of equal functions. Function pointers stay distinct, because they are
/// indices into a table, which keeps all its entries.
pub fn fold_functions(mut module: Vec<u8>) -> Result<Vec<u8>> {
    // Merging two functions can make their callers equal.
    while let Some(smaller) = fold_once(&module)? {
        module = smaller;
    }
    Ok(module)
}

/// Returns `None` if all functions differ.
fn fold_once(module: &[u8]) -> Result<Option<Vec<u8>>> {
    let functions = Functions::of(module)?;
    let mut kept = Vec::new();
    let mut new_positions = Vec::new();
    let mut by_code = HashMap::new();
    for (position, (ty, body)) in (0..).zip(functions.types.iter().zip(&functions.bodies)) {
        let next = kept.len() as u32;
        let new_position = *by_code.entry((ty, body.as_bytes())).or_insert(next);
        if new_position == next {
            kept.push(position);
        }
        new_positions.push(new_position);
    }
    if kept.len() == functions.bodies.len() {
        return Ok(None);
    }
    functions.renumber(&kept, &new_positions).map(Some)
}
