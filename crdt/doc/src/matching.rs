//! Decides whether two values are the same record or block. It knows no document.
//!
//! An id decides (`ids`). Without one, the content does (`likeness`), and each search names its thresholds at the top of
//! its file. The answer to a wrong match is a declared key, and not another guess.

pub(crate) mod diff;
#[cfg(feature = "serde")]
pub(crate) mod elements;
#[cfg(feature = "serde")]
pub(crate) mod identity;
pub(crate) mod ids;
#[cfg(feature = "serde")]
pub(crate) mod likeness;
pub(crate) mod long_diff;
#[cfg(feature = "serde")]
pub(crate) mod relocated;
#[cfg(feature = "serde")]
pub(crate) mod removed;
pub(crate) mod text;

/// A threshold as a fraction: `Share(2, 3)` is two thirds.
struct Share(usize, usize);

impl Share {
    #[cfg(feature = "serde")]
    fn is_reached(&self, part: usize, whole: usize) -> bool {
        self.1 * part >= self.0 * whole
    }

    fn is_exceeded(&self, part: usize, whole: usize) -> bool {
        self.1 * part > self.0 * whole
    }
}
