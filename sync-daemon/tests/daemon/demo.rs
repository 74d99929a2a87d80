//! The demo as users run it: it converges and says so, or says that it does not.

use crate::support::{Finished, program};

fn demo(args: &[&str]) -> Finished {
    // Settings for the user's own daemon. The demo's daemons used them too.
    program(&["demo"]).args(args).env("SYNC_ONLY", "notes/").env("SYNC_KEYS", "/no/such/file").run_blocking()
}

/// A sequential trace: letters typed, and some deleted.
fn small_trace(dir: &std::path::Path) -> String {
    let mut text = String::new();
    let mut txns = Vec::new();
    for i in 0..300usize {
        if i % 7 == 6 {
            text.pop();
            txns.push(serde_json::json!({ "patches": [[text.len(), 1, ""]] }));
        } else {
            txns.push(serde_json::json!({ "patches": [[text.len(), 0, "x"]] }));
            text.push('x');
        }
    }
    let trace = serde_json::json!({ "startContent": "", "endContent": text, "txns": txns });
    let path = dir.join("trace.json");
    std::fs::write(&path, trace.to_string()).unwrap();
    path.to_str().unwrap().to_owned()
}

#[test]
fn it_converges_through_faults() {
    let dir = tempfile::tempdir().unwrap();
    let (trace, report) = (small_trace(dir.path()), dir.path().join("report.html"));
    let script = "quiet 3; replay 40; cut n1 n2; replay 20; heal; kill n3; replay 20; restart n3; expect converged 30s";
    let report = report.to_str().unwrap();
    let flags = ["--trace", &trace, "--script", script, "--json", "--report", report];
    let text = demo(&[&["--nodes", "3", "--topology", "ring"][..], &flags].concat()).success();
    let summary: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!(summary["converged"], true);
    assert_eq!(summary["losses"], 0);
    // N - 1, or up to one frame more in every third edit, when the machine is so busy that trees form late.
    let frames = summary["quiet"]["frames_per_edit"].as_f64().unwrap();
    assert!((2.0..2.4).contains(&frames), "{text}");
    assert!(summary["edits"].as_u64().unwrap() > 300);
    let html = std::fs::read_to_string(report).unwrap();
    for part in ["<!doctype html>", "<svg", "polyline", "CONVERGED 3/3", "kill n3"] {
        assert!(html.contains(part), "{part}");
    }
    let is_optimized = env!("OPT_LEVEL") != "0";
    assert_eq!(summary["optimized"], is_optimized);
    assert_eq!(html.contains("unoptimized build"), !is_optimized);
    assert!(!html.contains("http://") && !html.contains("<script"), "one file, nothing from elsewhere");
}

#[test]
fn it_converges_over_slow_lines() {
    let dir = tempfile::tempdir().unwrap();
    let trace = small_trace(dir.path());
    let flags = ["--line", "64:100", "--nodes", "3", "--trace", &trace, "--script", "replay 100", "--json"];
    let text = demo(&flags).success();
    let summary: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!(summary["converged"], true);
}

#[test]
fn it_says_when_it_does_not_converge() {
    let finished =
        demo(&["--topology", "pair", "--script", "cut n1 n2; write n1 5; expect converged 300ms", "--plain"]);
    finished.says(3, "FAILED: not converged within 300ms");
    assert_eq!(finished.out.contains("unoptimized build"), env!("OPT_LEVEL") == "0");
}

/// The demo waited for ever for what an author had seen, when the script had cut that author off.
#[test]
fn authors_that_are_cut_off_continue_later() {
    let dir = tempfile::tempdir().unwrap();
    // Each of two authors appends to what the other wrote.
    let txns: Vec<_> = (0..100usize)
        .map(|i| {
            let parents = Vec::from_iter(i.checked_sub(1));
            serde_json::json!({ "agent": i % 2, "parents": parents, "patches": [[i, 0, "x"]] })
        })
        .collect();
    let trace = serde_json::json!({ "kind": "concurrent", "endContent": "x".repeat(100), "txns": txns });
    let path = dir.path().join("trace.json");
    std::fs::write(&path, trace.to_string()).unwrap();
    let script = "replay 20; cut n1 n2; replay 30; heal; replay 10";
    demo(&["--topology", "pair", "--trace", path.to_str().unwrap(), "--script", script, "--plain"]).success();
}

/// This ended the demo with another exit code and without the table.
#[test]
#[ignore = "slow"]
fn an_edit_that_does_not_arrive_is_a_result() {
    demo(&["--topology", "pair", "--script", "cut n1 n2; quiet 1", "--plain"])
        .says(3, "FAILED: a single edit did not arrive: n2 has 0 of 1");
}

#[test]
fn wrong_words_are_pointed_at() {
    for (args, part) in [
        (&["--script", "cut n1 n9"][..], "\"n9\" is not a node"),
        (&["--topology", "blob"], "expected pair, line, ring"),
        (&["--trace", "/no/such/trace"], "cannot read the trace"),
        (&["--script", "cut n1 n3"], "there is no link between n1 and n3"),
    ] {
        demo(args).fails(1, part);
    }
}
