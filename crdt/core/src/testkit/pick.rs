//! [`Pick`]: turns the bytes of a step into choices.

/// A source of choices for generating a command, backed by the bytes of a step.
///
/// The kit's sources never run out. Their first five choices are those that it shrinks and searches, so make the
/// most important ones first.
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
    /// The state of the generator for further bytes, if the source is unlimited. Zero yields zeros.
    seed: Option<u64>,
    needed_unlimited: bool,
    unique: u32,
    palette: Palette,
    needed_palette: bool,
}

/// The values that the ready-made commands write throughout one schedule. They have one type, so that a CRDT in
/// any language can compare and sort them.
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Palette {
    /// Positive numbers that all differ, which show best which write has won.
    Distinct = 0,
    /// A few numbers, including zero.
    Numbers = 1,
    /// A few strings, including the empty one.
    Strings = 2,
    Booleans = 3,
}

impl Palette {
    /// Replay files depend on this mapping, so it must never change.
    pub fn of(byte: u8) -> Self {
        match byte % 6 {
            1 => Palette::Numbers,
            2 => Palette::Strings,
            3 => Palette::Booleans,
            _ => Palette::Distinct,
        }
    }
}

impl<'a> Pick<'a> {
    /// Creates a source that reads from these bytes, and then yields zeros.
    pub fn new(bytes: &'a [u8]) -> Self {
        Pick {
            bytes,
            seed: None,
            needed_unlimited: false,
            unique: 1,
            palette: Palette::Distinct,
            needed_palette: false,
        }
    }

    /// Creates a source that goes on with bytes derived from these. If the last is zero, so are they.
    #[doc(hidden)]
    pub fn unlimited(bytes: &'a [u8; 5]) -> Self {
        let seed = bytes.iter().fold(0, |seed, byte| seed << 8 | u64::from(*byte));
        Pick { seed: Some(if bytes[4] == 0 { 0 } else { seed }), ..Pick::new(bytes) }
    }

    /// Sets the result of [`unique`](Self::unique).
    #[doc(hidden)]
    pub fn for_edit(self, unique: u32) -> Self {
        Pick { unique, ..self }
    }

    /// Sets the result of [`palette`](Self::palette).
    #[doc(hidden)]
    pub fn with_palette(self, palette: Palette) -> Self {
        Pick { palette, ..self }
    }

    /// The values to write. It uses up no choice.
    #[doc(hidden)]
    pub fn palette(&mut self) -> Palette {
        self.needed_palette = self.palette != Palette::Distinct;
        self.palette
    }

    /// Whether a source without a palette could have given another command.
    #[doc(hidden)]
    pub fn needed_palette(&self) -> bool {
        self.needed_palette
    }

    /// Whether a source from [`new`](Self::new) could have made other choices so far.
    #[doc(hidden)]
    pub fn needed_unlimited(&self) -> bool {
        self.needed_unlimited
    }

    /// Returns a small positive number that no other edit of the schedule gets. It uses up no choice.
    pub fn unique(&self) -> u32 {
        self.unique
    }

    /// Returns the next byte.
    pub fn byte(&mut self) -> u8 {
        if let Some((first, rest)) = self.bytes.split_first() {
            self.bytes = rest;
            return *first;
        }
        let Some(seed @ 1..) = &mut self.seed else { return 0 };
        // Replay files depend on this generator, which is SplitMix64's mixing function, so it must never change.
        *seed = (*seed ^ *seed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        *seed = (*seed ^ *seed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        self.needed_unlimited = true;
        (*seed >> 56) as u8
    }

    /// Picks a number below `n`, or 0 if `n` is 0. A source from [`new`](Self::new) picks none above 255.
    pub fn below(&mut self, n: usize) -> usize {
        let low = usize::from(self.byte());
        if n <= 256 || self.seed.is_none() {
            return low % n.max(1);
        }
        self.needed_unlimited = true;
        (low + 256 * self.below(n.div_ceil(256))) % n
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
