//! The known and saved failures of release 0.6.0 keep their meaning; see `../replays/known`.
#![cfg(unix)]

use serde_json::Value;

use crate::external::{User, adapter_for, has_python, run};

const SAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/replays/known");

fn read(file: &str) -> String {
    std::fs::read_to_string(format!("{SAMPLE}/{file}")).unwrap()
}

/// Checks that a run ends with this exit status, and lists exactly the failures of the sample, each with this status.
fn assert_lists(user: &User, options: &str, exit_status: i32, status: &str) {
    let cart = format!("{SAMPLE}/cart.py");
    let (found, out, err) = run(&mut user.external(options, &adapter_for(&cart, "Cart")));
    assert_eq!(found, exit_status, "{out}{err}");
    let lines = out.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let describe = |line: Value| Some(format!("{} {}", line["status"].as_str()?, line["failure"].as_str()?));
    let mut listed = Vec::from_iter(lines.filter_map(describe));
    let mut expected = Vec::from_iter(read("known.txt").lines().map(|failure| format!("{status} {failure}")));
    listed.sort();
    expected.sort();
    assert_eq!(listed, expected, "{err}");
}

#[test]
fn a_released_list_of_known_failures_still_sets_them_aside() {
    if !has_python() {
        return;
    }
    let user = User::new();
    user.write("known.txt", &read("known.txt"));
    assert_lists(&user, "--known known.txt --json --schedules 100 --threads 1", 0, "known");
}

#[test]
fn a_released_folder_of_saved_failures_is_still_tried_first() {
    if !has_python() {
        return;
    }
    let user = User::new();
    for file in ["Cart-invariant.replay", "Cart-no-panic.replay", "Cart-no-panic-2.replay"] {
        user.write(file, &read(file));
    }
    // A failure ends its schedule, so one new schedule cannot find all three.
    assert_lists(&user, "--out . --keep-going --json --schedules 1 --threads 1", 1, "new");
}
