//! The `Range` and `Content-Range` headers.

use std::ops::Range;

use hyper::StatusCode;
use sync_daemon_engine::attachments::PIECE_BYTES;

use crate::api::problem::Problem;

/// Digits only. A number that is too large for any file counts as the largest one.
fn number(text: &str) -> Option<u64> {
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| text.parse().unwrap_or(u64::MAX))
}

/// The bytes of a file that a `Range` header asks for, which are none if it cannot be satisfied. Returns `None` for a header
/// that has to be ignored: it is malformed, or has several ranges.
pub(super) fn requested(header: &str, size: u64) -> Option<Range<u64>> {
    let (first, last) = header.trim().strip_prefix("bytes=")?.split_once('-')?;
    if first.is_empty() {
        return Some(size.saturating_sub(number(last)?)..size);
    }
    let (first, last) = (number(first)?, if last.is_empty() { u64::MAX } else { number(last)? });
    (first <= last).then(|| first.min(size)..last.saturating_add(1).min(size))
}

/// The bytes that a `Content-Range` header announces, and the size of the file. `bytes */SIZE` announces none.
pub(super) fn announced(header: &str) -> Result<(Range<u64>, u64), Problem> {
    let parse = || {
        let (range, size) = header.trim().strip_prefix("bytes ")?.split_once('/')?;
        let size = number(size)?;
        if range == "*" {
            return Some((0..0, size));
        }
        let (first, last) = range.split_once('-')?;
        let (first, end) = (number(first)?, number(last)?.checked_add(1)?);
        let is_aligned = first % PIECE_BYTES == 0 && (end % PIECE_BYTES == 0 || end == size);
        (is_aligned && first < end && end <= size).then_some((first..end, size))
    };
    parse().ok_or_else(|| {
        invalid(
            "Content-Range must be `bytes */SIZE` or `bytes FIRST-LAST/SIZE`, with a part that starts at a multiple \
             of 1 MiB, and ends at one or at the end of the file",
        )
    })
}

pub(super) fn invalid(detail: &str) -> Problem {
    Problem::new(StatusCode::BAD_REQUEST, "invalid_range", detail)
}
