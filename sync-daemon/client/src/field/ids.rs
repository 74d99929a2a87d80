//! [`Ids`]: the id of each character of a shown text. Characters that were typed in a row take one entry.

use std::ops::Range;

use crdt::Dot;

/// A character that the document's text never had, as one of a plain string, has no id.
pub(super) type Id = Option<Dot>;

#[derive(Clone, Default)]
pub(super) struct Ids {
    runs: Vec<Run>,
    len: usize,
}

/// Characters with consecutive ids, or without any.
#[derive(Clone, Copy)]
struct Run {
    first: Id,
    len: usize,
}

impl Run {
    fn at(self, offset: usize) -> Id {
        self.first.map(|first| Dot::new(first.replica, first.seq + offset as u64))
    }
}

impl Ids {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn push(&mut self, id: Id) {
        self.push_run(Run { first: id, len: 1 });
    }

    fn push_run(&mut self, run: Run) {
        self.len += run.len;
        match self.runs.last_mut() {
            Some(last) if last.at(last.len) == run.first => last.len += run.len,
            _ => self.runs.push(run),
        }
    }

    /// The parts of the runs that lie in a range of positions.
    fn runs_in(&self, range: Range<usize>) -> Vec<Run> {
        let (mut parts, mut start) = (Vec::new(), 0);
        for run in &self.runs {
            let (from, to) = (range.start.max(start), range.end.min(start + run.len));
            if from < to {
                parts.push(Run { first: run.at(from - start), len: to - from });
            }
            start += run.len;
        }
        parts
    }

    pub(super) fn within(&self, range: Range<usize>) -> impl DoubleEndedIterator<Item = Id> + use<> {
        self.runs_in(range).into_iter().flat_map(|run| (0..run.len).map(move |offset| run.at(offset)))
    }

    pub(super) fn position_of(&self, id: Dot) -> Option<usize> {
        let mut start = 0;
        for run in &self.runs {
            let first = run.first.filter(|first| first.replica == id.replica);
            let offset = first.and_then(|first| usize::try_from(id.seq.checked_sub(first.seq)?).ok());
            if let Some(offset) = offset.filter(|offset| *offset < run.len) {
                return Some(start + offset);
            }
            start += run.len;
        }
        None
    }

    /// These ids, with others in the place of a range.
    pub(super) fn spliced(&self, range: Range<usize>, new: &Ids) -> Ids {
        let mut all = Ids::default();
        for run in [&self.runs_in(0..range.start), &new.runs, &self.runs_in(range.end..self.len)]
            .into_iter()
            .flatten()
        {
            all.push_run(*run);
        }
        all
    }
}

impl FromIterator<Id> for Ids {
    fn from_iter<I: IntoIterator<Item = Id>>(ids: I) -> Self {
        let mut all = Ids::default();
        for id in ids {
            all.push(id);
        }
        all
    }
}
