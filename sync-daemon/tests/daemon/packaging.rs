//! Shell completions, manual pages, and the example configuration in `dist/`.

use std::process::Command;

use hyper::Method;
use sync_daemon::internal::http;
use sync_daemon::{Credentials, Keys};

use crate::support::{PATIENCE, Process, free_address, pause, program, within};

fn run(args: &[&str]) -> String {
    program(args).run_blocking().success()
}

#[cfg(unix)]
#[test]
fn bash_completes_commands_and_flags() {
    let dir = tempfile::tempdir().unwrap();
    let script = dir.path().join("completions");
    std::fs::write(&script, run(&["completions", "bash"])).unwrap();
    // Calls the function that the script registers, as bash does when the tab key is pressed.
    let complete = r#"source "$0"; COMP_WORDS=(sync-daemon "$@"); COMP_CWORD=$#
        function=$(complete -p sync-daemon | sed 's/.*-F \([^ ]*\).*/\1/')
        $function sync-daemon "${COMP_WORDS[$#]}" "${COMP_WORDS[$# - 1]}"; echo "${COMPREPLY[*]}""#;
    for (words, expected) in [
        (&["compl"][..], "completions"),
        (&["run", "--data"], "--data-dir"),
        (&["run", "--log-format", "j"], "json"),
        (&["access-token", "--dae"], "--daemon"),
        (&["peers", "ad"], "add"),
    ] {
        let output = Command::new("bash").args(["-c", complete]).arg(&script).args(words).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), expected, "{words:?}");
    }
}

#[test]
fn other_shells_get_a_script_too() {
    for shell in ["zsh", "fish", "PowerShell", "elvish"] {
        assert!(run(&["completions", shell]).contains("data-dir"), "{shell}");
    }
}

#[test]
fn every_page_that_the_manual_refers_to_is_written() {
    let dir = tempfile::tempdir().unwrap();
    run(&["man", "--dir", dir.path().join("man1").to_str().unwrap()]);
    let page = |name: &str| std::fs::read_to_string(dir.path().join(format!("man1/{name}.1"))).expect(name);
    let main = page("sync-daemon");
    assert_eq!(main, run(&["man"]));
    let references: Vec<&str> = main.lines().filter_map(|line| line.strip_suffix("(1)")).collect();
    assert!(references.len() > 15, "{references:?}");
    for name in references {
        assert!(page(&name.replace('\\', "")).contains(".SH SYNOPSIS"));
    }
    let of_run = run(&["man", "run"]);
    assert!(of_run.contains("SYNC_DATA_DIR") && run(&["man", "get"]).contains(".B SYNC_TO\n"));
    assert!(of_run.contains(r"\-\-data\-dir") && of_run.contains("\n  sync\\-daemon run\n"), "{of_run}");
}

#[tokio::test]
async fn the_example_configuration_starts_a_daemon_with_tls_and_keys() {
    let dir = tempfile::tempdir().unwrap();
    let file = |name: &str, content: &str| {
        std::fs::write(dir.path().join(name), content).unwrap();
        dir.path().join(name).to_str().unwrap().to_owned()
    };
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../dist/systemd/config.toml");
    let example = std::fs::read_to_string(example).unwrap();
    let example = example.replace("/etc/sync-daemon", &dir.path().to_str().unwrap().replace('\\', "/"));
    let certified = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let authority = Some(file("cert.pem", &certified.cert.pem()).into());
    file("key.pem", &certified.signing_key.serialize_pem());
    let keys = file("keys", &Keys::generate().unwrap());
    file("keys.pub", &run(&["public-key", "--keys", &keys]));
    file("peer-token", &run(&["access-token", "--daemon", "--keys", &keys]));

    // The settings that are commented out are valid too. Their peers are not dialed.
    let all = file("all.toml", &example.replace("\n#", "\n\0").replace("\0 ", "# ").replace('\0', ""));
    assert!(run(&["run", "--config", &all, "--print-config"]).contains("n3.sync.example"));

    let config = file("config.toml", &example);
    let mut process = Process::spawn(&dir.path().join("data"), free_address(), &["--config", &config]);
    let (address, credentials) =
        (format!("wss://{}", process.address), Credentials { authority, access_token: None });
    let answer = within("the start", async {
        loop {
            assert!(process.child.try_wait().unwrap().is_none(), "the daemon ended");
            match http::ask(&credentials, &address, Method::GET, "/v1/status", PATIENCE).await {
                Ok((status, _)) => break status,
                Err(_) => pause().await,
            }
        }
    });
    assert_eq!(answer.await, 401);
}
