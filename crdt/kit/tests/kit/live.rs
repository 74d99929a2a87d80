//! `crdt-fuzz external live` with real processes. `.ci/adapters` runs the example with Yjs clients and the daemon.
#![cfg(unix)]

use serde_json::Value;

use crate::external::{ADAPTER, User, adapter_for, eventually, has_python, run};

const SYSTEMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/external/systems.py");

fn command(user: &User, options: &str, class: &str) -> std::process::Command {
    user.external(&format!("live {options}"), &adapter_for(SYSTEMS, class))
}

#[test]
fn a_correct_system_passes_all_laws() {
    if !has_python() {
        return;
    }
    for class in ["Set", "Map"] {
        let (status, out, err) = run(&mut command(&User::new(), "--schedules 8 --json", class));
        assert_eq!(status, 0, "{out}{err}");
        let report: Value = serde_json::from_str(&out).unwrap();
        assert!(
            ["convergence", "specification", "durability"]
                .iter()
                .all(|law| report["laws"][law].as_u64() > Some(0))
        );
        assert!(
            ["edit", "cut", "kill-all"].iter().all(|step| report["steps"][step].as_u64() > Some(0)),
            "{report}"
        );
        assert_eq!(report["caveats"], Value::Array(Vec::new()));
    }
}

#[test]
fn a_wrong_system_is_drawn_and_replayed() {
    if !has_python() {
        return;
    }
    let user = User::new();
    let (status, out, err) = run(&mut command(&user, "--patience 100ms --shrink-for 1ms", "IgnoresRemovals"));
    assert!(status == 1 && out.contains("is still there, although edit "), "{out}{err}");
    let again = out.lines().find_map(|line| line.strip_prefix("again:")).unwrap();
    let (status, replayed, _) = run(user.command("sh").args(["-c", again]));
    assert!(status == 1 && replayed.contains("is still there, although edit "), "{replayed}");
}

#[test]
fn the_report_says_what_was_not_checked() {
    if !has_python() {
        return;
    }
    let (status, out, _) = run(&mut command(&User::new(), "--schedules 1", "Unspecified"));
    assert!(
        status == 0 && out.contains("only convergence") && out.contains("durability was not checked"),
        "{out}"
    );
}

#[test]
fn a_server_that_does_not_start_is_an_error_with_its_output() {
    if !has_python() {
        return;
    }
    let mut fuzz = User::new().command(crate::external::PROGRAM);
    fuzz.current_dir(env!("CARGO_TARGET_TMPDIR"));
    fuzz.args([
        "external",
        "live",
        "--server",
        "echo no config; exit 3",
        "--",
        "python3",
        ADAPTER,
        SYSTEMS,
        "Set",
    ]);
    let (status, _, err) = run(&mut fuzz);
    assert!(status == 2 && err.contains("ended before it listened (exit status: 3)\n  no config"), "{err}");
}

#[test]
fn the_server_ends_even_if_the_kit_is_killed() {
    if !has_python() {
        return;
    }
    let (user, temporary) = (User::new(), tempfile::tempdir().unwrap());
    let mut fuzz = user.command(crate::external::PROGRAM);
    fuzz.args(["external", "live", "--server", "echo $$ >> pids; exec sleep 600"]);
    fuzz.args(["--", "python3", ADAPTER, SYSTEMS, "Set"]).env("TMPDIR", temporary.path());
    let mut fuzz = fuzz.spawn().unwrap();
    assert!(eventually(|| !user.pids().is_empty()));
    fuzz.kill().unwrap();
    fuzz.wait().unwrap();
    user.assert_nothing_runs();
}

#[cfg(target_os = "linux")]
#[test]
fn detached_processes_and_folders_are_gone_afterwards() {
    if !has_python() {
        return;
    }
    for is_interrupted in [false, true] {
        let user = User::new();
        let temporary = tempfile::tempdir().unwrap();
        let limit = if is_interrupted { "--for 10m" } else { "--schedules 2" };
        let mut fuzz = command(&user, limit, "Detaches").env("TMPDIR", temporary.path()).spawn().unwrap();
        if is_interrupted {
            assert!(eventually(|| !user.pids().is_empty()));
            run(user.command("sh").args(["-c", &format!("kill -INT {}", fuzz.id())]));
        }
        assert_eq!(fuzz.wait().unwrap().code(), Some(if is_interrupted { 130 } else { 0 }));
        user.assert_nothing_runs();
        assert_eq!(std::fs::read_dir(&temporary).unwrap().count(), 0);
    }
}
