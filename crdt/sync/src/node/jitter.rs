//! [`Jitter`]: seeded randomness for timers, so that peers do not all act at the same moment.

use crate::Millis;

/// A SplitMix64 generator.
#[derive(Clone, Debug)]
pub(crate) struct Jitter(u64);

impl Jitter {
    pub(super) fn new(seed: u64) -> Self {
        Jitter(seed)
    }

    /// A random duration within a quarter of `interval` either way, and at least 1 ms.
    pub(crate) fn jitter(&mut self, interval: Millis) -> Millis {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^= z >> 31;
        (interval - interval / 4).saturating_add(z % (interval / 2 + 1)).max(1)
    }
}
