//! Orders the functions of a module so that it compresses well.
//!
//! gzip finds only repetitions that are within 32 KB of each other, so similar functions have to be neighbours.

use anyhow::Result;

use crate::renumber::Functions;
use crate::similarity::order_by_similarity;

/// Returns the module with similar functions next to each other.
pub fn sort_functions(module: &[u8]) -> Result<Vec<u8>> {
    let functions = Functions::of(module)?;
    let bodies: Vec<&[u8]> = functions.bodies.iter().map(|body| body.as_bytes()).collect();
    let order = order_by_similarity(&bodies);
    let mut new_positions = vec![0; order.len()];
    for (new, old) in (0..).zip(&order) {
        new_positions[*old as usize] = new;
    }
    functions.renumber(&order, &new_positions)
}
