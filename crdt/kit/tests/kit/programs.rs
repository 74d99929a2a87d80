//! The program `crdt-fuzz`, as a user runs it.

use std::path::Path;
use std::process::Command;

#[test]
fn a_run_of_several_wrong_types_ends_with_a_summary() {
    let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join("many_wrong_types");
    let mut program = Command::new(env!("CARGO_BIN_EXE_crdt-fuzz"));
    program.args(["fuzz", "no-tie-break", "wall-clock", "aw-set", "--schedules", "200", "--out"]).arg(out);
    let printed = String::from_utf8(program.output().unwrap().stdout).unwrap();
    assert!(printed.lines().last().unwrap().starts_with("2 of 2 wrong types found, "), "{printed}");
}
