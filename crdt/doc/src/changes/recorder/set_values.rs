//! [`SetValues`]: reports a change of a large set by its whole new value, unless the app has asked for splices.
//!
//! Subscribers only borrow a change, so its values are taken back afterwards. If the next change is to the same
//! set, the value is updated instead of built again.

use crate::changes::change::Patch;
use crate::state::State;
use crate::state::path::Path;
use crate::value::Value;

#[derive(Clone, Debug, Default)]
pub(crate) struct SetValues {
    wants_splices: bool,
    /// The members of the sets that the last change reported.
    latest: Vec<(Path, Vec<Value>)>,
    /// The same for the change before the one that is running.
    before: Vec<(Path, Vec<Value>)>,
    /// The sets in the change that is being reported, by the positions of their patches.
    lent: Vec<(usize, Path)>,
}

impl SetValues {
    pub(crate) fn report_splices(&mut self) {
        self.wants_splices = true;
    }

    pub(crate) fn wants_splices(&self) -> bool {
        self.wants_splices
    }

    /// Must be called before each change of the document, reported or not.
    #[inline]
    pub(crate) fn begin_change(&mut self) {
        if !self.latest.is_empty() || !self.before.is_empty() {
            self.before = std::mem::take(&mut self.latest);
        }
    }

    /// Adds the patches for a set whose change these splices describe.
    pub(super) fn report(
        &mut self,
        state: &State,
        set: &Path,
        splices: Vec<Patch>,
        patches: &mut Vec<Patch>,
    ) {
        let Some(Patch::List { path, .. }) = splices.first().filter(|_| !self.wants_splices) else {
            return patches.extend(splices);
        };
        let path = path.clone();
        let Some(at) = self.before.iter().position(|(known, _)| known == set) else {
            self.lent.push((patches.len(), set.clone()));
            return patches.push(Patch::Value { path, value: state.value_of(set) });
        };
        let (set, mut members) = self.before.swap_remove(at);
        for splice in splices {
            if let Patch::List { index, removed, inserted, .. } = splice {
                members.splice(index..index + removed, inserted);
            }
        }
        let value = Some(Value::List(members));
        self.lent.push((patches.len(), set));
        patches.push(Patch::Value { path, value });
    }

    /// Gives up the values that were reported so far, because their patches are about to move.
    pub(super) fn forget_positions(&mut self) {
        self.lent.clear();
    }

    /// Takes the values back from the patches of the reported change, if nobody has kept those.
    #[inline]
    pub(crate) fn take_back(&mut self, patches: &mut [Patch]) {
        while let Some((at, set)) = self.lent.pop() {
            if let Some(Patch::Value { value: Some(Value::List(members)), .. }) = patches.get_mut(at) {
                self.latest.push((set, std::mem::take(members)));
            }
        }
    }
}
