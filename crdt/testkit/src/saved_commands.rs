//! The commands in a replay file, by which it keeps its meaning when a type gains a command.
//!
//! A schedule holds only choices. If those now give another command, the kit looks for choices that give the saved one.

use crate::rng::Rng;

const EDIT: &str = "# edit ";
/// How many random choices are tried for one command, after all that differ in a single byte.
const RANDOM_TRIES: usize = 2_048;

/// How many [`candidates`] it takes to try every other first and second choice, which select the kind of a command and its target.
pub(super) const FEW_CANDIDATES: usize = 1 + 2 * 256;

/// A command as it is saved, on one line.
pub(super) fn one_line(command: &str) -> String {
    command.replace(['\n', '\r'], " ").trim().to_owned()
}

/// One comment for each edit.
pub(super) fn write(commands: &[String]) -> String {
    let lines = (1..).zip(commands);
    lines.map(|(number, command)| format!("{EDIT}{number}: {command}\n")).collect()
}

/// The commands in the comments of a replay file.
pub(super) fn read(text: &str) -> Vec<String> {
    let mut commands = Vec::new();
    for (number, edit) in (1..).zip(text.lines().filter_map(|line| line.strip_prefix(EDIT))) {
        // A wrong number means that the comments are of another schedule. It stays, so that no command matches.
        commands.push(one_line(edit.strip_prefix(&format!("{number}:")).unwrap_or(edit)));
    }
    commands
}

/// The choices to try for a command that `saved` once gave, the likeliest first.
pub(super) fn candidates(saved: [u8; 5]) -> impl Iterator<Item = [u8; 5]> {
    let changes = (0..saved.len()).flat_map(|index| (0..=u8::MAX).map(move |byte| (index, byte)));
    let near = changes.map(move |(index, byte)| {
        let mut choices = saved;
        choices[index] = byte;
        choices
    });
    let mut rng = Rng::new(0);
    let random = std::iter::repeat_with(move || [(); 5].map(|()| rng.next() as u8));
    std::iter::once(saved).chain(near).chain(random.take(RANDOM_TRIES))
}
