//! The parts of a [`Run`] that wait for the system and check the laws.

use std::time::Duration;

use super::{Run, failed};
use crate::law::{Broken, Checked, Law, letter};
use crate::live::ledger::Required;
use crate::live::{Node, Reading};
use crate::semantics::Violation;

const POLL: Duration = Duration::from_millis(10);
/// How long views must stay the same to count as quiet, besides the time that messages take.
const QUIET: Duration = Duration::from_millis(50);
/// Views that keep changing get this many times the patience.
const EXTENSIONS: u32 = 4;

/// The view of each replica that was read, or why it could not be read.
type Views = Vec<(u8, Result<Reading, String>)>;

impl Run<'_> {
    /// Asks the replicas with unsaved edits whether they are saved now.
    pub(super) fn note_saved(&mut self) -> Checked {
        for at in self.readable() {
            if self.settings.reports_saved && self.ledger.has_unsaved(at) {
                self.ask_if_saved(at)?;
            }
        }
        Ok(())
    }

    fn ask_if_saved(&mut self, at: u8) -> Checked<bool> {
        let is_saved = self.system.is_saved(at).map_err(|error| failed(at, "saved", error))?;
        if is_saved && self.ledger.has_unsaved(at) {
            self.ledger.mark_saved(at);
            self.note(at, '✓', "reports: saved");
        }
        Ok(is_saved)
    }

    /// Waits until the connected replicas report their edits as saved, or until the patience is used up.
    pub(super) fn wait_until_saved(&mut self) -> Checked {
        self.note_saved()?;
        let has_server = self.settings.has_server;
        if has_server && !self.is_up(self.clients) {
            return Ok(());
        }
        // Without a server, a replica may need any of the others to save an edit.
        let is_required = self.extras.must_report_saved && (has_server || self.is_all_connected());
        self.counts.laws[Law::Progress as usize] += u64::from(is_required);

        let start = self.system.elapsed();
        for at in self.readable() {
            // A status can also be stuck without an unsaved edit.
            let should_wait = self.is_connected(at) && (is_required || self.ledger.has_unsaved(at));
            while should_wait && !self.ask_if_saved(at)? {
                if self.system.elapsed() - start < self.settings.patience {
                    self.system.sleep(POLL / 10);
                } else if is_required {
                    let waited = format!("{:?} for {}", self.settings.patience, letter(at));
                    return Err(Broken::new(Law::Progress, &[at], &[("waited", waited)]));
                } else {
                    break;
                }
            }
        }
        if is_required {
            self.record_wait(start);
        }
        Ok(())
    }

    pub(super) fn wait_until_quiet(&mut self) -> Checked {
        if self.is_all_connected() {
            return self.check();
        }
        self.watch(&self.readable(), |_, _| true);
        Ok(())
    }

    /// Waits until all laws hold. Every process must be running and connected.
    pub(super) fn check(&mut self) -> Checked {
        let can_see_loss = self.settings.semantics.is_some() || self.saved_view.is_some();
        self.counts.laws[Law::Convergence as usize] += 1;
        self.counts.laws[Law::Spec as usize] += u64::from(self.settings.semantics.is_some());
        self.counts.laws[Law::Durability as usize] +=
            u64::from(can_see_loss && self.ledger.has_killed_after_save());
        let view = self.wait_until_right(&self.readable(), Self::judge)?;

        if self.extras.must_report_saved && self.settings.reports_saved {
            self.wait_until_saved()?;
        } else {
            self.note_saved()?;
        }
        // A replica whose view is closed may have saved edits that have not reached the others yet.
        if !self.is_view_closed.contains(&true) {
            self.saved_view = view.filter(|_| self.ledger.is_all_saved());
        }
        Ok(())
    }

    /// Waits until the new device shows all saved edits.
    pub(super) fn check_new_device(&mut self, device: u8) -> Checked {
        self.counts.laws[Law::Durability as usize] += 1;
        self.wait_until_right(&[device], Self::judge_new_device)
    }

    fn readable(&self) -> Vec<u8> {
        self.replicas().filter(|at| self.can_read(*at)).collect()
    }

    fn is_all_connected(&self) -> bool {
        (0..self.processes()).all(|at| self.is_connected(at))
    }

    fn record_wait(&mut self, start: Duration) {
        self.longest_wait = self.longest_wait.max(self.system.elapsed() - start);
    }

    fn wait_until_right<T>(&mut self, replicas: &[u8], judge: fn(&Self, &Views) -> Checked<T>) -> Checked<T> {
        let start = self.system.elapsed();
        let views = self.watch(replicas, |run, views| judge(run, views).is_ok());
        let mut result = judge(self, &views);
        match &mut result {
            Ok(_) => self.record_wait(start),
            Err(broken) => {
                broken.sides.push(("waited".to_owned(), format!("{:?} for a change", self.settings.patience)))
            }
        }
        result
    }

    /// Reads replicas until they are quiet and `is_done` accepts their views, or until the patience is used up.
    fn watch(&mut self, replicas: &[u8], is_done: impl Fn(&Self, &Views) -> bool) -> Views {
        let quiet = QUIET + 2 * self.latency;
        let start = self.system.elapsed();
        let (mut views, mut changed) = (Views::new(), start);
        loop {
            let new = Vec::from_iter(replicas.iter().map(|&at| (at, self.read(at))));
            let now = self.system.elapsed();
            if new != views {
                (views, changed) = (new, now);
            }
            let is_late =
                now - changed >= self.settings.patience || now - start >= self.settings.patience * EXTENSIONS;
            if is_late || now - changed >= quiet && is_done(self, &views) {
                break;
            }
            self.system.sleep(POLL);
        }
        for (at, view) in &views {
            if let Ok(view) = view {
                self.draw(*at, &view.text, None);
            }
        }
        views
    }

    fn read(&mut self, at: u8) -> Result<Reading, String> {
        match self.node(at) {
            Node::Replica(replica) => self.system.read(replica),
            Node::Server => Err("the server has no view".to_owned()),
        }
    }

    /// Checks the laws, and returns the view that the replicas share.
    fn judge(&self, views: &Views) -> Checked<Option<String>> {
        let views = readings(views)?;
        let Some(&(first, view)) = views.first() else { return Ok(None) };
        let shows = |at: u8, view: &Reading| (format!("{} shows", letter(at)), view.text.clone());
        if let Some(&(at, other)) = views.iter().find(|(_, other)| other.text != view.text) {
            return Err(Broken::new(Law::Convergence, &[first, at], &[shows(first, view), shows(at, other)]));
        }
        if let Some((law, reason)) = self.find_fault(view, Required::SavedOrHeld, Required::InMemory) {
            let all = Vec::from_iter(views.iter().map(|(at, _)| *at));
            let label = if all.len() == self.replicas().len() { "all show" } else { "open views show" };
            return Err(Broken::new(law, &all, &[(label.to_owned(), view.text.clone()), reason]));
        }
        Ok(Some(view.text.clone()))
    }

    fn judge_new_device(&self, views: &Views) -> Checked {
        for (at, view) in readings(views)? {
            if let Some((law, reason)) = self.find_fault(view, Required::Saved, Required::Nothing) {
                let shows = ("a new device shows".to_owned(), view.text.clone());
                return Err(Broken::new(law, &[at], &[shows, reason]));
            }
        }
        Ok(())
    }

    /// Returns the law that a view breaks, and a labelled reason. If the view would be right with only the edits that are
    /// required `without_storage`, the fault is one of durability.
    fn find_fault(
        &self,
        view: &Reading,
        required: Required,
        without_storage: Required,
    ) -> Option<(Law, (String, String))> {
        if let Some((semantics, shown)) = self.settings.semantics.zip(view.shown.as_ref()) {
            let Violation(reason) =
                self.ledger.check(semantics, self.extras.allows_interleaving, shown, required).err()?;
            let is_loss =
                self.ledger.check(semantics, self.extras.allows_interleaving, shown, without_storage).is_ok();
            let law = if is_loss { Law::Durability } else { Law::Spec };
            return Some((law, (format!("as {semantics}"), reason)));
        }
        let saved = self.saved_view.as_ref()?;
        let is_lost = *saved != view.text && self.ledger.has_killed_after_save();
        is_lost.then(|| (Law::Durability, ("saved".to_owned(), saved.clone())))
    }
}

fn readings(views: &Views) -> Checked<Vec<(u8, &Reading)>> {
    let mut readings = Vec::new();
    for (at, view) in views {
        let view = view.as_ref().map_err(|error| failed(*at, "read", error.clone()))?;
        readings.push((*at, view));
    }
    Ok(readings)
}
