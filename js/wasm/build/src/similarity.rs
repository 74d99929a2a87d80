//! Orders byte strings so that each follows those that it resembles most.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// How many of the preceding bytes count. gzip looks back 32 KB, and the next string must fit in as well.
const WINDOW: usize = 24_000;
/// A piece that more strings than this have is near in any order.
const MAX_OWNERS: usize = 200;
/// The length of a piece. Of the lengths that were tried, this one gives the smallest module.
const PIECE_BYTES: usize = 6;

/// Half of the runs of bytes in a string. The choice depends only on their content, so all strings choose alike.
fn pieces_of(bytes: &[u8]) -> BTreeSet<u64> {
    let as_number = |run: &[u8]| run.iter().fold(0, |number, byte| number << 8 | u64::from(*byte));
    let runs = bytes.windows(PIECE_BYTES).map(as_number);
    runs.filter(|run| run.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 63 == 0).collect()
}

/// The pieces of the latest strings, and how much of each string they cover.
struct Window {
    pieces: Vec<BTreeSet<u64>>,
    /// For each piece, the strings that have it, and how many of those are in the window.
    owners: BTreeMap<u64, (Vec<usize>, i64)>,
    scores: Vec<i64>,
}

impl Window {
    fn new(strings: &[&[u8]]) -> Self {
        let pieces: Vec<_> = strings.iter().map(|bytes| pieces_of(bytes)).collect();
        let mut owners: BTreeMap<u64, (Vec<usize>, i64)> = BTreeMap::new();
        for (index, own) in pieces.iter().enumerate() {
            own.iter().for_each(|piece| owners.entry(*piece).or_default().0.push(index));
        }
        owners.retain(|_, (all, _)| all.len() <= MAX_OWNERS);
        Window { pieces, owners, scores: vec![0; strings.len()] }
    }

    /// Lets a string enter with a step of 1, or leave with one of -1. A rare piece counts for more.
    fn shift(&mut self, index: usize, step: i64) {
        for piece in &self.pieces[index] {
            let Some((all, present)) = self.owners.get_mut(piece) else { continue };
            if *present == 0 || *present + step == 0 {
                let weight = (100_000_000 / all.len() as i64).isqrt();
                all.iter().for_each(|owner| self.scores[*owner] += step * weight);
            }
            *present += step;
        }
    }

    fn resemblance(&self, index: usize) -> i64 {
        self.scores[index] / (self.pieces[index].len() as i64 + 8)
    }
}

/// Returns the indices of the strings in their new order.
pub fn order_by_similarity(strings: &[&[u8]]) -> Vec<u32> {
    let mut window = Window::new(strings);
    let mut left: Vec<usize> = (0..strings.len()).rev().collect();
    let (mut order, mut recent, mut recent_bytes) = (Vec::new(), VecDeque::new(), 0);
    while let Some(best) = (0..left.len()).max_by_key(|at| window.resemblance(left[*at])) {
        let index = left.remove(best);
        order.push(index as u32);
        window.shift(index, 1);
        recent.push_back(index);
        recent_bytes += strings[index].len();
        while recent_bytes > WINDOW
            && recent.len() > 1
            && let Some(oldest) = recent.pop_front()
        {
            window.shift(oldest, -1);
            recent_bytes -= strings[oldest].len();
        }
    }
    order
}
