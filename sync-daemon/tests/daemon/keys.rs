//! The key file and the audience, as an operator sets them up on the command line.

use std::path::Path;
use std::time::Instant;

use crate::support::{KEY, PATIENCE, Process, free_address, program};

fn run(dir: &Path, args: &[&str]) -> Result<String, String> {
    program(args).in_dir(dir).run_blocking().result()
}

fn sign(dir: &Path, keys: impl AsRef<[u8]>, more: &[&str]) -> Result<String, String> {
    std::fs::write(dir.join("signer"), keys).unwrap();
    run(dir, &[&["access-token", "--keys", "signer", "--read", "*"], more].concat())
}

#[test]
fn a_key_file_may_be_saved_by_any_editor() {
    let dir = tempfile::tempdir().unwrap();
    let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, KEY.as_bytes());
    let windows = format!("\u{feff}# the key of the staging cluster, by Zoë\r\n\r\n {KEY} \r\n");
    let utf16 = |bytes: fn(u16) -> [u8; 2]| windows.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
    for file in [windows.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
        let token = sign(dir.path(), file, &[]).unwrap();
        let (signed, signature) = token.rsplit_once('.').unwrap();
        let expected = ring::hmac::sign(&key, signed.as_bytes());
        assert_eq!(signature, data_encoding::BASE64URL_NOPAD.encode(expected.as_ref()));
    }
}

/// Each line of a public key became a secret that signed valid tokens.
#[test]
fn a_public_key_is_refused_by_both_commands() {
    let dir = tempfile::tempdir().unwrap();
    let file = format!("{KEY}\n{}", rcgen::KeyPair::generate().unwrap().public_key_pem());
    let signing = sign(dir.path(), file, &[]);
    let serving = run(dir.path(), &["run", "--keys", "signer", "--in-memory", "--print-config"]);
    for error in [signing.unwrap_err(), serving.unwrap_err()] {
        assert!(error.contains("line 2 is part of a PEM key or certificate"), "{error}");
    }
}

#[tokio::test]
async fn a_daemon_with_the_public_half_accepts_tokens_and_its_file_signs_none() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let token = run(dir, &["access-token", "--keys", "keys", "--read", "*"]).unwrap();
    let second = run(dir, &["access-token", "--keys", "second", "--read", "*"]).unwrap();
    let both = ["keys", "second"].map(|name| std::fs::read_to_string(dir.join(name)).unwrap());
    std::fs::write(dir.join("both"), both.concat()).unwrap();
    let public = run(dir, &["public-key", "--keys", "both"]).unwrap();
    assert_eq!(public.lines().count(), 3, "a comment, and a line for each key: {public}");
    assert!(sign(dir, &public, &[]).unwrap_err().contains("can only verify tokens"));

    let file = dir.join("keys.pub");
    std::fs::write(&file, &public).unwrap();
    let daemon = Process::start(dir, free_address(), &["--keys", file.to_str().unwrap()]).await;
    let ask =
        |token: &str| run(dir, &["status", "--to", &daemon.address.to_string(), "--access-token", token]);
    ask(&token).unwrap();
    ask(&second).unwrap();
    let of_other = run(dir, &["access-token", "--keys", "other", "--read", "*"]).unwrap();
    assert!(ask(&of_other).unwrap_err().contains("not signed by any"));

    std::fs::write(dir.join("shared"), KEY).unwrap();
    assert!(run(dir, &["public-key", "--keys", "shared"]).unwrap_err().contains("has no public half"));
}

#[tokio::test]
async fn the_audience_is_checked_before_and_after_a_reload() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let [keys, config] = ["keys", "sync.toml"].map(|name| dir.join(name).to_str().unwrap().to_owned());
    std::fs::write(&keys, KEY).unwrap();
    std::fs::write(&config, "audience = \"sync\"").unwrap();
    let daemon = Process::start(dir, free_address(), &["--keys", &keys, "--config", &config]).await;
    let to = daemon.address.to_string();
    let ask = |key: &str, flags: &[&str]| {
        run(dir, &["status", "--to", &to, "--access-token", &sign(dir, key, flags).unwrap()])
    };
    let check = |key: &str| {
        ask(key, &["--audience", "sync"]).unwrap();
        ask(key, &[]).unwrap();
        let refusal = ask(key, &["--audience", "billing"]).unwrap_err();
        assert!(refusal.contains(r#"aud claim is "billing", which does not name"#), "{refusal}");
    };
    check(KEY);

    let new = "fedcba9876543210fedcba9876543210";
    std::fs::write(&keys, format!("\u{feff}# rotated\r\n{new}\r\n# {KEY}\r\n")).unwrap();
    let started = Instant::now();
    while ask(new, &[]).is_err() {
        assert!(started.elapsed() < PATIENCE, "the keys are not reloaded");
    }
    check(new);
    assert!(ask(KEY, &[]).unwrap_err().contains("not signed by any"));
}

#[test]
fn the_audience_is_configured_like_other_options() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("keys"), KEY).unwrap();
    std::fs::write(dir.path().join("sync.toml"), "audience = \"file\"").unwrap();
    let show = ["run", "--in-memory", "--print-config", "--config", "sync.toml"];
    assert!(run(dir.path(), &show).unwrap_err().contains("--audience needs --keys"));
    let shown = run(dir.path(), &[&show[..], &["--keys", "keys", "--audience", "flag"]].concat()).unwrap();
    assert!(shown.contains("audience = \"flag\""), "{shown}");
}
