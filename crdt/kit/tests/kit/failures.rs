//! The identity of a failure, runs that go on after one, and apps that have a server or repair their data.
#![cfg(unix)]

use std::process::Stdio;

use serde_json::Value;

use crate::external::{User, adapter_for, has_python, run};

const TYPES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/external/apps.py");
/// Each fault of `Tags`, and how its identity starts.
const FAULTS: [(&str, &str); 4] = [
    ("empty", r#"no-panic: ValueError in apps.py: raise ValueError("the empty"#),
    ("long", r#"no-panic: ValueError in apps.py: raise ValueError( f"a long"#),
    ("buffer", "no-panic: MemoryError in apps.py: "),
    ("full", "invariant"),
];

fn fuzz(user: &User, options: &str, class: &str, faults: &str) -> (i32, String, String) {
    run(user.external(options, &adapter_for(TYPES, class)).env("FAULTS", faults))
}

/// The failures that a run with `--json` has listed, each after its status.
fn listed(out: &str) -> Vec<String> {
    let lines = out.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let describe = |line: Value| Some(format!("{} {}", line["status"].as_str()?, line["failure"].as_str()?));
    lines.filter_map(describe).collect()
}

/// The first two faults end nearly every schedule that has all commands.
#[test]
fn each_fault_is_reported_once_whichever_others_there_are() {
    if !has_python() {
        return;
    }
    for chosen in [0b0000, 0b0011, 0b0101, 0b1010, 0b1111] {
        let faults =
            Vec::from_iter((0..4).filter(|index| chosen >> index & 1 == 1).map(|index| FAULTS[index]));
        let names = Vec::from_iter(faults.iter().map(|(name, _)| *name)).join(",");
        let options = "--keep-going --json --schedules 300 --threads 1";
        let (status, out, err) = fuzz(&User::new(), options, "Tags", &names);
        let found = listed(&out);
        assert_eq!((status, found.len()), (i32::from(chosen != 0), faults.len()), "{out}{err}");
        for (_, identity) in faults {
            assert!(found.iter().any(|it| it.starts_with(&format!("new {identity}"))), "{identity}: {out}");
        }
    }
}

#[test]
fn a_run_fails_only_for_the_failures_that_are_not_known() {
    if !has_python() {
        return;
    }
    let user = User::new();
    let (_, out, _) = fuzz(&user, "--keep-going --schedules 20", "Tags", "empty");
    assert!(out.contains("stack") && out.contains("apps.py:"), "{out}");
    let identity = out.lines().find_map(|line| line.strip_prefix("known as: ")).unwrap();
    user.write("known.txt", &format!("\u{feff}# issue 7\r\n{identity}\r\nconvergence\r\n"));

    let (status, out, _) = fuzz(&user, "--known known.txt --schedules 50", "Tags", "empty");
    assert!(
        status == 0 && out.contains(&format!("known: {identity}")) && !out.contains("law broken"),
        "{out}"
    );
    assert!(out.contains("known, but not found in this run: convergence"), "{out}");
    let (status, out, _) = fuzz(&user, "--known known.txt --schedules 50", "Tags", "empty,long");
    assert!(
        status == 1 && out.contains("a long tag after 0") && out.matches("law broken").count() == 1,
        "{out}"
    );

    let (status, _, err) = fuzz(&user, "--known known.txt --schedules 20", "OnlyEmpty", "empty");
    assert!(status == 2 && err.contains("nothing was tested"), "{err}");
    assert_eq!(fuzz(&user, "exhaust --known known.txt", "Tags", "").0, 2);

    user.write("known.txt", "\nValueError");
    let (status, _, err) = fuzz(&user, "--known known.txt", "Tags", "");
    assert!(status == 2 && err.contains("known.txt: line 2 "), "{err}");
}

/// Both faults break the same laws, and neither raises an error.
#[test]
fn a_second_build_tells_a_new_fault_from_a_frequent_old_one() {
    if !has_python() {
        return;
    }
    for (old, new, faults, status, text) in [
        ("OldTags", "Tags", "loses-red", 0, "in both builds: "),
        ("OldTags", "MoreCommands", "loses-red", 0, "in both builds: "),
        ("OldTags", "Tags", "loses-red,loses-pink", 1, r#""pink""#),
        ("BrokenTags", "Tags", "loses-red", 1, "new: "),
    ] {
        let user = User::new();
        let old = shell_words::join(adapter_for(TYPES, old));
        let mut command = user.command(crate::external::PROGRAM);
        command.args(["external", "--schedules", "100", "--threads", "1", "--against", &old, "--"]);
        let (found, out, err) = run(command.args(adapter_for(TYPES, new)).env("FAULTS", faults));
        assert!(found == status && out.contains(text), "{old} {new}: {out}{err}");
    }
}

#[test]
fn a_saved_failure_keeps_its_commands_when_the_class_changes() {
    if !has_python() {
        return;
    }
    let user = User::new();
    let edits = |out: &str| Vec::from_iter(out.lines().filter(|line| line.contains('●')).map(str::to_owned));
    for (fault, law) in [("full", "invariant"), ("empty", "no-panic")] {
        let (_, first, _) = fuzz(&user, "--fresh --schedules 300", "Tags", fault);
        let replay = format!("replay target/crdt-fuzz/Tags-{law}.replay");
        let (status, again, _) = fuzz(&user, &replay, "MoreCommands", fault);
        assert_eq!((status, edits(&again)), (1, edits(&first)), "{again}");
    }
    let (status, _, err) =
        fuzz(&user, "replay target/crdt-fuzz/Tags-no-panic.replay", "FewerCommands", "empty");
    assert!(status == 0 && err.contains(r#"no choices give "empty""#), "{err}");
}

#[test]
fn correct_apps_with_a_server_or_with_repairs_pass_and_wrong_ones_fail() {
    if !has_python() {
        return;
    }
    for (class, status, text) in [
        ("Rows", 0, "clients of a server"),
        ("ServerKeepsItsRows", 1, "law broken: convergence"),
        ("Repairs", 0, "compared only at the end"),
        ("Undeclared", 1, "law broken"),
        ("RepairsForEver", 1, "still change a view"),
        ("RepairsOnlyItself", 1, "law broken: convergence"),
    ] {
        let (found, out, err) = fuzz(&User::new(), "--schedules 100 --threads 1", class, "");
        assert!(found == status && out.contains(text), "{class}: {out}{err}");
    }
}

#[test]
fn the_engine_can_end_with_its_standard_input() {
    if !has_python() {
        return;
    }
    let user = User::new();
    let mut command = user.external("--exit-with-stdin --for 1h", &adapter_for(TYPES, "Tags"));
    let mut engine = command.stdin(Stdio::piped()).spawn().unwrap();
    drop(engine.stdin.take());
    assert_eq!(engine.wait().unwrap().code(), Some(130));
}
