//! Decides which undo step reverts the conversion of a plain value to a text, counter or set.
//!
//! The step that has made the conversion need not, because the container shows the same value, and others may be
//! editing it. Only the step that has written the plain value needs that back, so it takes the conversion over.

use super::Step;
use super::ids::IdMap;
use super::inverse::Inverse;
use crate::state::path::Path;

impl Step {
    /// Hands each conversion of this step, which is about to be undone, to the step that has written its value.
    pub(crate) fn hand_over_conversions(&mut self, earlier: &mut [Step], ids: &IdMap) {
        let mut kept = Vec::new();
        for inverse in std::mem::take(&mut self.inverses.all) {
            let Inverse::Conversion { path, reverts } = inverse else {
                kept.push(inverse);
                continue;
            };
            let path = ids.path(&path);
            let steps = earlier.iter_mut().rev().map(|step| &mut step.inverses.all);
            if let Some(writer) = [&mut kept].into_iter().chain(steps).find(|step| edits(step, &path, ids)) {
                writer.push(Inverse::All(reverts));
            }
        }
        self.inverses.all = kept;
    }
}

/// Whether one of the inverses edits a value of any type and generation at a path, or inside it.
fn edits(inverses: &[Inverse], path: &Path, ids: &IdMap) -> bool {
    inverses.iter().any(|inverse| match inverse {
        Inverse::All(all) => edits(all, path, ids),
        _ => inverse.target().map(|(target, _)| ids.path(target)).is_some_and(|target| {
            let mut keys = path.keys().iter().zip(target.keys());
            target.keys().len() >= path.keys().len()
                && keys.all(|(a, b)| a.name.without_generation() == b.name.without_generation())
        }),
    })
}
