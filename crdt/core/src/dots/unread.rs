//! [`Unread`]: the dots of content that a store has received but cannot decode.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::{Changes, Cx};
use crate::clock::context::{CausalContext, DotRanges};
use crate::id::{Dot, Span};
use crate::util::sorted::SortedMap;

/// The live dots of what a later version of a type has written, each with its place `P` in the store. They are
/// joined and ended like all others, so a removal covers them. Only the stores of typed documents have any.
#[derive(Clone, Debug)]
pub(crate) struct Unread<P = ()>(Option<Box<SortedMap<Dot, P>>>);

impl<P> Unread<P> {
    pub(crate) const NONE: Self = Unread(None);
}

impl<P> Default for Unread<P> {
    fn default() -> Self {
        Self::NONE
    }
}

impl<P: PartialEq> PartialEq for Unread<P> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<P: Eq> Eq for Unread<P> {}

impl<P: Clone + Default> Unread<P> {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    #[inline]
    pub(crate) fn add(&mut self, dots: impl IntoIterator<Item = Dot>, place: &P) {
        for dot in dots {
            self.0.get_or_insert_default().insert(dot, place.clone());
        }
    }

    #[inline]
    pub(crate) fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.0.iter().for_each(|dots| dots.keys().for_each(|dot| f(*dot)));
    }

    #[inline]
    pub(crate) fn join(
        &mut self,
        ours: &CausalContext,
        other: &Self,
        theirs: &CausalContext,
        changes: &mut Changes,
    ) {
        if self.is_empty() && other.is_empty() {
            return;
        }
        let seen = self.within(theirs.iter_ranges()).map(|(dot, _)| *dot);
        for dot in seen.filter(|dot| !other.has(*dot)).collect::<Vec<_>>() {
            self.remove(dot);
            changes.remove(dot);
        }
        for (dot, place) in other.0.iter().flat_map(|dots| dots.iter()) {
            if !self.has(*dot) && !ours.contains(*dot) {
                self.add([*dot], place);
                changes.add(*dot);
            }
        }
    }

    #[inline]
    pub(crate) fn part(&self, wanted: &DotRanges) -> Self {
        let mut part = Self::default();
        if !self.is_empty() {
            self.within(wanted.iter_ranges()).for_each(|(dot, place)| part.add([*dot], place));
        }
        part
    }

    /// Ends all dots, and returns whether there were any.
    #[inline]
    pub(crate) fn end(&mut self, cx: &mut Cx) -> bool {
        self.for_each_dot(&mut |dot| cx.remove(dot));
        self.0.take().is_some()
    }

    /// Ends the dots at some places, and returns whether there were any.
    pub(crate) fn end_at(&mut self, is_ended: impl Fn(&P) -> bool, cx: &mut Cx) -> bool {
        let Some(dots) = &self.0 else { return false };
        let ended: Vec<Dot> = dots.iter().filter(|(_, place)| is_ended(place)).map(|(dot, _)| *dot).collect();
        for dot in &ended {
            self.remove(*dot);
            cx.remove(*dot);
        }
        !ended.is_empty()
    }

    fn has(&self, dot: Dot) -> bool {
        self.0.as_ref().is_some_and(|dots| dots.get(&dot).is_some())
    }

    fn remove(&mut self, dot: Dot) {
        self.0.take_if(|dots| dots.remove(&dot).is_some() && dots.is_empty());
    }

    fn within(&self, spans: impl Iterator<Item = Span>) -> impl Iterator<Item = (&Dot, &P)> {
        spans.filter(|span| span.after < span.to).flat_map(|Span { replica, after, to }| {
            self.0
                .iter()
                .flat_map(move |dots| dots.range(Dot::new(replica, after + 1)..=Dot::new(replica, to)))
        })
    }
}
