//! Runs a schedule by its commands instead of its choices: in a type that has changed since, or in another build.

use super::{Control, Engine, unchanged};
use crate::identity::Identity;
use crate::saved_commands::{self, FEW_CANDIDATES, one_line};
use crate::schedule::{Choices, Schedule};
use crate::world::{Checks, Pace, World};

impl Engine {
    /// Whether the other build has this failure too when it makes the same commands.
    pub(super) fn is_shared(
        &self,
        control: Control,
        schedule: &Schedule,
        choices: Choices,
        checks: Checks,
        identity: &Identity,
    ) -> bool {
        let fails_alike = |schedule: &Schedule| {
            let mut failure = None;
            control(&mut || {
                failure = self.play_once(schedule, choices, checks, Pace::Bulk, &mut unchanged).0.failure
            });
            // Another failure of that build, such as an error for a command that it lacks, is no excuse for this one.
            failure.is_some_and(|failure| identity.may_become(&failure.broken.identity()))
        };
        if fails_alike(schedule) {
            return true;
        }

        // If the type has gained a command since, the same choices give other commands there.
        let mut commands = Vec::new();
        self.play_once(schedule, choices, Checks::End, Pace::Exact, &mut |world, at, bytes| {
            commands.extend(world.preview(at, &bytes).as_deref().map(one_line));
            Some(bytes)
        });
        let mut translated = schedule.clone();
        // A command that the other build lacks may only be incidental, so that build runs the rest.
        control(&mut || (translated, _) = self.find_commands(schedule, choices, &commands, FEW_CANDIDATES));
        translated != *schedule && fails_alike(&translated)
    }

    /// Looks for choices that give these commands, with so many `tries` for each. Returns the schedule with those choices, and the
    /// commands that it has had to leave out.
    pub(super) fn find_commands(
        &self,
        schedule: &Schedule,
        choices: Choices,
        commands: &[String],
        tries: usize,
    ) -> (Schedule, Vec<String>) {
        let mut commands = commands.iter();
        let mut missing = Vec::new();
        let find = &mut |world: &mut World<'_>, at, saved| {
            // An edit that is skipped has no saved command.
            let Some(command) = world.preview(at, &saved).and_then(|_| commands.next()) else {
                return Some(saved);
            };
            if missing.contains(command) {
                return None;
            }
            let gives_it =
                |bytes: &[u8; 5]| world.preview(at, bytes).is_some_and(|it| one_line(&it) == *command);
            let found = saved_commands::candidates(saved).take(tries).find(gives_it);
            if found.is_none() {
                missing.push(command.clone());
            }
            found
        };
        let (_, adjusted) = self.play_once(schedule, choices, Checks::End, Pace::Exact, find);
        (adjusted, missing)
    }
}
