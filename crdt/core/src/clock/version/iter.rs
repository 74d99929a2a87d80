//! The iterator that a `for` loop over a version vector uses.

use core::fmt;
use core::iter::FusedIterator;

use super::VersionVector;
use super::tree::Iter;
use crate::id::ReplicaId;

/// The iterator of a `for` loop over a [`VersionVector`]. It yields the same items as [`VersionVector::iter`].
#[must_use = "iterators are lazy and do nothing unless consumed"]
pub struct VersionVectorIter<'a>(Iter<'a>);

impl<'a> IntoIterator for &'a VersionVector {
    type Item = (ReplicaId, u64);
    type IntoIter = VersionVectorIter<'a>;

    #[inline]
    fn into_iter(self) -> VersionVectorIter<'a> {
        VersionVectorIter(self.entries())
    }
}

impl Iterator for VersionVectorIter<'_> {
    type Item = (ReplicaId, u64);

    #[inline]
    fn next(&mut self) -> Option<(ReplicaId, u64)> {
        self.0.next()
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }
}

impl ExactSizeIterator for VersionVectorIter<'_> {}

impl FusedIterator for VersionVectorIter<'_> {}

impl fmt::Debug for VersionVectorIter<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("VersionVectorIter").finish_non_exhaustive()
    }
}
