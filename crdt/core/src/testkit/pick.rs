//! [`Pick`]: turns the bytes of a step into choices.

/// A source of choices for generating a command, backed by the bytes of a step.
///
/// ```
/// use crdt::testkit::Pick;
/// let mut pick = Pick::new(&[7, 1]);
/// assert_eq!(pick.below(5), 2);
/// assert_eq!(*pick.one_of(&["a", "b", "c"]), "b");
/// assert_eq!(pick.below(5), 0, "no more bytes");
/// ```
#[derive(Debug)]
pub struct Pick<'a> {
    bytes: &'a [u8],
}

impl<'a> Pick<'a> {
    /// Creates a source that reads from these bytes.
    pub fn new(bytes: &'a [u8]) -> Self {
        Pick { bytes }
    }

    /// Returns the next byte, or 0 if none is left.
    pub fn byte(&mut self) -> u8 {
        let (first, rest) = self.bytes.split_first().unwrap_or((&0, &[]));
        self.bytes = rest;
        *first
    }

    /// Picks a number below `n`, which should be at most 256. Returns 0 if `n` is 0.
    pub fn below(&mut self, n: usize) -> usize {
        usize::from(self.byte()) % n.max(1)
    }

    /// Picks one element of a slice.
    ///
    /// # Panics
    /// Panics if the slice is empty.
    #[track_caller]
    pub fn one_of<'b, V>(&mut self, of: &'b [V]) -> &'b V {
        assert!(!of.is_empty(), "one_of needs something to choose from");
        &of[self.below(of.len())]
    }

    /// Picks a boolean.
    pub fn flip(&mut self) -> bool {
        self.byte() % 2 == 1
    }
}
