//! The program `crdt-sim`, as a contributor runs it.

use std::process::Command;

const PROGRAM: &str = env!("CARGO_BIN_EXE_crdt-sim");

#[test]
fn the_simulator_checks_its_output_folder_before_it_starts() {
    let mut program = Command::new(PROGRAM);
    let output = program.arg("gossip").current_dir(env!("CARGO_TARGET_TMPDIR")).output().unwrap();
    let printed = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(printed.contains("bench/results is not a folder"), "{printed}");
}

#[test]
fn the_simulator_measures_a_backlog() {
    let mut program = Command::new(PROGRAM);
    program.args("backlog --topology mesh --nodes 3 --holders 2 --stale --docs 5 --bandwidth 16".split(' '));
    let output = program.output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(0));
    assert!(printed.lines().last().unwrap().starts_with("mesh "), "{printed}");
}

#[test]
fn the_simulator_keeps_the_forms_of_its_arguments() {
    for (args, status) in [
        ("--unknown --help", 0),
        ("backlog -h", 0),
        ("--nodes 9 --nodes 3 --topology all --topology line --edits 1 --quiet --quiet", 0),
        ("backlog --topology line --nodes 2 --docs 9 --docs 1 --quiet", 0),
        ("reconcile 1 2", 0),
        ("reconcile . 1", 0),
        ("reconcile 0", 2),
        ("reconcile 1 .", 2),
        ("--nodes 1", 2),
        ("--latency 5", 2),
        ("--stale", 2),
        ("--nodes 3 mesh", 2),
        ("mesh --topology ring", 2),
        ("backlog --kill 5", 2),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let mut program = Command::new(PROGRAM);
        let output = program.args(args.split(' ')).current_dir(&folder).output().unwrap();
        assert_eq!(output.status.code(), Some(status), "{args}: {output:?}");
    }
}

#[test]
#[cfg(unix)]
fn the_simulator_ends_quietly_on_a_closed_pipe() {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let output = Command::new(PROGRAM).args(["--nodes", "3"]).stdout(writer).output().unwrap();
    assert_eq!((output.status.code(), String::from_utf8(output.stderr).unwrap().as_str()), (Some(141), ""));
}
