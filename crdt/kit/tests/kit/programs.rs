//! The programs of this crate, as a user runs them.

use std::path::Path;
use std::process::Command;

/// Only a folder that was named was looked for: after minutes of work there was nowhere to write.
#[test]
fn without_a_folder_for_its_files_nothing_is_simulated() {
    let mut program = Command::new(env!("CARGO_BIN_EXE_crdt-sim"));
    let output = program.arg("gossip").current_dir(env!("CARGO_TARGET_TMPDIR")).output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(said.contains("bench/results is not a folder"), "{said}");
}

#[test]
fn many_wrong_types_are_summed_up() {
    let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join("many_wrong_types");
    let mut program = Command::new(env!("CARGO_BIN_EXE_crdt-fuzz"));
    program.args(["fuzz", "no-tie-break", "wall-clock", "aw-set", "--schedules", "200", "--out"]).arg(out);
    let said = String::from_utf8(program.output().unwrap().stdout).unwrap();
    assert!(said.lines().last().unwrap().starts_with("2 of 2 wrong types found, "), "{said}");
}
