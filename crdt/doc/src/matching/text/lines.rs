//! Slides an insertion or deletion to where it covers whole lines.
//!
//! ```text
//! - buy [milk⏎- buy ]eggs⏎    as the diff finds it
//! [- buy milk⏎]- buy eggs⏎    as the user has meant it
//! ```
//!
//! Both give the same text. But if another user deletes the second line, the first form leaves a stray "- buy ".

use std::ops::Range;

use crate::matching::diff::Hunk;

pub(super) fn align(old: &[char], new: &[char], hunks: &mut [Hunk]) {
    let mut previous_end = 0;
    for index in 0..hunks.len() {
        let next_start = hunks.get(index + 1).map_or(old.len(), |next| next.old.start);
        let hunk = &mut hunks[index];
        let room = (hunk.old.start - previous_end, next_start - hunk.old.end);
        let shift = match (hunk.old.is_empty(), hunk.new.is_empty()) {
            (false, true) => shift_to_lines(old, &hunk.old, room),
            (true, false) => shift_to_lines(new, &hunk.new, room),
            _ => 0,
        };
        *hunk = Hunk { old: shifted(&hunk.old, shift), new: shifted(&hunk.new, shift) };
        previous_end = hunk.old.end;
    }
}

/// How far a range has to slide, within the unchanged characters before and after it. Zero if no place is better.
fn shift_to_lines(text: &[char], range: &Range<usize>, (before, after): (usize, usize)) -> isize {
    if spans_line_starts(text, range) || spans_line_ends(text, range) {
        return 0;
    }
    let left = (1..=before).take_while(|by| text[range.start - by] == text[range.end - by]);
    let right = (1..=after).take_while(|by| text[range.start + by - 1] == text[range.end + by - 1]);
    let mut shifts = left.map(|by| -(by as isize)).chain(right.map(|by| by as isize));
    let to_starts = shifts.clone().find(|shift| spans_line_starts(text, &shifted(range, *shift)));
    // A last line without a line break takes the one before it.
    to_starts.or_else(|| shifts.find(|shift| spans_line_ends(text, &shifted(range, *shift)))).unwrap_or(0)
}

fn spans_line_starts(text: &[char], range: &Range<usize>) -> bool {
    [range.start, range.end].into_iter().all(|pos| matches!(text[..pos], [] | [.., '\n']))
}

fn spans_line_ends(text: &[char], range: &Range<usize>) -> bool {
    let ends_line = |pos| matches!(text[pos..], [] | ['\n', ..] | ['\r', '\n', ..]);
    [range.start, range.end].into_iter().all(|pos| ends_line(pos) && !text[..pos].ends_with(&['\r']))
}

fn shifted(range: &Range<usize>, by: isize) -> Range<usize> {
    range.start.saturating_add_signed(by)..range.end.saturating_add_signed(by)
}
