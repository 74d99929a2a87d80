//! [`Cursor`]: a reader's place in the change feed.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use thiserror::Error;

/// A reader's place in the change feed of one store.
///
/// Its text is opaque and needs no escaping in a URL or a header. It stays valid across restarts and crashes of
/// the peer. Of two cursors from one store, the greater one is further along in the feed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cursor {
    /// The number of the last change that the reader has passed.
    position: u64,
    /// The end of the feed when the cursor was made. The reader has skipped entries because later ones had
    /// replaced them, so the cursor is valid only in a history that includes all changes up to this one.
    horizon: u64,
    /// The position at which the reader last reached the end. Documents that are newer count as created,
    /// and the writers of later changes are reported.
    caught_up: u64,
    /// The id of the timeline that `horizon` belongs to.
    timeline: u64,
}

/// The text is not a [`Cursor`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[error("not a cursor: use the `cursor` of an earlier change or page, unchanged")]
#[non_exhaustive]
pub struct BadCursor;

impl Cursor {
    /// The cursor of a reader that has seen everything up to the change `end` of a timeline.
    #[doc(hidden)]
    pub fn at_end(timeline: u64, end: u64) -> Self {
        Cursor { position: end, horizon: end, caught_up: end, timeline }
    }

    /// The cursor of a reader at `position` that came from `earlier`, when `self` was the end of the feed.
    #[doc(hidden)]
    pub fn rewound(&self, position: u64, earlier: &Cursor) -> Self {
        let caught_up = if position == self.horizon { position } else { earlier.caught_up };
        Cursor { position, caught_up, ..*self }
    }

    /// The same cursor, for a reader that has passed the change at `position` without being told of it.
    #[doc(hidden)]
    pub fn having_missed(self, position: u64) -> Self {
        Cursor { caught_up: self.caught_up.min(position.saturating_sub(1)), ..self }
    }

    #[doc(hidden)]
    pub fn position(&self) -> u64 {
        self.position
    }

    #[doc(hidden)]
    pub fn horizon(&self) -> u64 {
        self.horizon
    }

    #[doc(hidden)]
    pub fn caught_up(&self) -> u64 {
        self.caught_up
    }

    #[doc(hidden)]
    pub fn timeline(&self) -> u64 {
        self.timeline
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Cursor { position, horizon, caught_up, timeline } = self;
        // The id comes last and has a fixed length, so that a truncated cursor does not parse.
        write!(f, "{position:x}-{horizon:x}-{caught_up:x}-{timeline:016x}")
    }
}

impl FromStr for Cursor {
    type Err = BadCursor;

    fn from_str(text: &str) -> Result<Self, BadCursor> {
        let text = text.trim();
        let mut numbers = text.split('-').map(|number| u64::from_str_radix(number, 16).ok());
        let mut next = || numbers.next().flatten().ok_or(BadCursor);
        let cursor = Cursor { position: next()?, horizon: next()?, caught_up: next()?, timeline: next()? };
        let is_in_order = cursor.caught_up <= cursor.position && cursor.position <= cursor.horizon;
        if is_in_order && cursor.to_string().eq_ignore_ascii_case(text) { Ok(cursor) } else { Err(BadCursor) }
    }
}

impl Serialize for Cursor {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        super::as_text::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Cursor {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        super::as_text::deserialize(deserializer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_whole_text_of_a_cursor_parses() {
        let cursor = Cursor::at_end(0xabc, 300).rewound(20, &Cursor::at_end(7, 10));
        let text = cursor.to_string();
        assert_eq!(text, "14-12c-a-0000000000000abc");
        assert_eq!(format!(" {}\r\n", text.to_uppercase()).parse(), Ok(cursor));
        for end in 0..text.len() {
            assert_eq!(text[..end].parse::<Cursor>(), Err(BadCursor), "{end}");
        }
        for bad in
            [&format!("{text}-1"), &format!("+{text}"), "2-1-0-0000000000000abc", "1-3-2-0000000000000abc"]
        {
            assert_eq!(bad.parse::<Cursor>(), Err(BadCursor), "{bad}");
        }
    }
}
