//! The flags, the environment and the configuration file.

use std::collections::BTreeMap;

use tempfile::TempDir;

use super::{at_home, run};
use crate::support::KEY;

type Printed = Result<String, (i32, String)>;

fn print(dir: &TempDir, flags: &[&str], variables: &[(&str, &str)], file: impl AsRef<[u8]>) -> Printed {
    std::fs::write(dir.path().join("sync.toml"), file).unwrap();
    run(at_home(dir, &["run", "--print-config", "--config=sync.toml"]).args(flags).envs(variables))
}

fn assert_lines(printed: &str, lines: &[&str]) {
    for line in lines {
        assert!(printed.lines().any(|printed| printed == *line), "{line} is not in:\n{printed}");
    }
}

/// Each flag in the help of `run`, with its placeholder and its variable.
fn flags_in_help(dir: &TempDir) -> Vec<(String, Option<String>, String)> {
    let help = run(at_home(dir, &["run", "--help"])).unwrap();
    let entries = help.split("\nExamples:").next().unwrap().split("\n      --").skip(1);
    let parse = |entry: &str| {
        let words = Vec::from_iter(entry.split_whitespace());
        let after_flag = entry[words[0].len()..].strip_prefix(" <");
        let placeholder = after_flag.map(|rest| rest.split_once('>').unwrap().0.to_owned());
        let variable = words.iter().skip_while(|word| **word != "[env:").nth(1);
        let variable = variable.unwrap_or_else(|| panic!("--{} has no variable", words[0]));
        (words[0].to_owned(), placeholder, variable.trim_end_matches(']').to_owned())
    };
    entries
        .filter(|entry| {
            !["print-config", "check-config", "config "].iter().any(|flag| entry.starts_with(flag))
        })
        .map(parse)
        .collect()
}

/// The systemd unit checks the configuration before it sends SIGHUP, and passed one that the reload then refused.
#[test]
fn checking_the_configuration_reads_the_certificates() {
    let dir = TempDir::new().unwrap();
    assert!(print(&dir, &["--check-config"], &[], "").is_ok());
    for file in ["ca = 'absent.pem'", "tls-cert = 'absent.pem'\ntls-key = 'absent.pem'"] {
        let (code, error) = print(&dir, &["--check-config"], &[], file).unwrap_err();
        assert!(code == 1 && error.contains("absent.pem"), "{error}");
    }
}

/// `--insecure`, which a daemon behind a TLS proxy needs, also waived authentication.
#[test]
fn authentication_and_tls_are_waived_separately() {
    let dir = TempDir::new().unwrap();
    std::fs::write(dir.path().join("secret"), KEY).unwrap();
    let (public, proxied) = ("listen = '0.0.0.0:7'", "public-url = 'https://example.com/crdt'");
    for (file, flags, refusal) in [
        ("", "", None),
        ("public-url = 'http://localhost:5173/crdt'", "", None),
        (public, "", Some("allow it with --no-auth")),
        (public, "--insecure", Some("allow it with --no-auth")),
        (public, "--no-auth", Some("allow it with --insecure")),
        (public, "--keys=secret", Some("allow it with --insecure")),
        (public, "--no-auth --insecure", None),
        (public, "--keys=secret --insecure", None),
        (proxied, "", Some("through --public-url")),
        (proxied, "--insecure", Some("allow it with --no-auth")),
        (proxied, "--no-auth", None),
        (proxied, "--keys=secret", None),
        ("no-auth = true", "--keys=secret", Some("contradicts")),
    ] {
        let args = Vec::from_iter(flags.split_whitespace().chain(["--check-config"]));
        match (print(&dir, &args, &[], file), refusal) {
            (Ok(_), None) => {}
            (Err((_, error)), Some(cause)) if error.contains(cause) => {}
            (outcome, _) => panic!("{file} {flags}: {outcome:?}"),
        }
    }
}

#[test]
fn every_flag_works_in_the_file_and_the_environment() {
    let dir = TempDir::new().unwrap();
    std::fs::write(dir.path().join("secret"), KEY).unwrap();
    let flags = flags_in_help(&dir);
    assert!(flags.len() >= 28, "{flags:?}");
    let manual = include_str!("../../../../docs/reference/flags.md");
    // Each flag gets the first value for its placeholder that it accepts, with the first of these companions that works.
    let signing_secret = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";
    std::fs::write(dir.path().join("signing"), signing_secret).unwrap();
    let values_for = |placeholder: Option<&str>| match placeholder {
        None => vec!["true"],
        Some("ADDRESS" | "HOST:PORT") => vec!["127.0.0.1:7"],
        Some("DURATION") => vec!["7s"],
        Some("FILE") => vec!["secret", "signing"],
        Some("FORMAT") => vec!["json"],
        Some("LEVEL") => vec!["debug"],
        Some("PREFIX=PERIOD" | "PREFIX=INTERVAL" | "CLAIM=VALUE") => vec!["yjs/=7d"],
        Some("PREFIX LIMITS" | "SUBJECT LIMITS") => vec!["a bytes=7"],
        Some("RATE") => vec!["7kB"],
        Some("SECRET") => vec![signing_secret],
        Some("URL" | "ORIGIN" | "FILE|URL") => {
            vec!["https://127.0.0.1:7", "postgres://127.0.0.1:7", "redis://127.0.0.1:7"]
        }
        Some(_) => vec!["7", "yjs/"],
    };
    let companions: [&[&str]; 7] = [
        &[],
        &["--keys=secret"],
        &["--tls-key=key"],
        &["--tls-cert=chain"],
        &["--jwks=https://127.0.0.1:7", "--issuer=issuer", "--audience=audience"],
        &["--webhook-secret-file=signing"],
        &["--store=postgres://127.0.0.1:7"],
    ];
    let mut printed_alone = BTreeMap::new();
    for (flag, placeholder, variable) in flags {
        assert!(manual.contains(&format!("`--{flag}")), "the manual lacks --{flag}");
        assert!(manual.contains(&format!("`{variable}`")), "the manual lacks {variable}");
        let values = values_for(placeholder.as_deref());
        let attempt = |(others, value): (&[&'static str], &'static str)| {
            let others = Vec::from_iter(
                others.iter().copied().filter(|other| !other.starts_with(&format!("--{flag}="))),
            );
            let given = if placeholder.is_some() { format!("--{flag}={value}") } else { format!("--{flag}") };
            let printed = print(&dir, &[&others[..], &[&given]].concat(), &[], "").ok()?;
            Some((others, value, printed))
        };
        let mut attempts =
            companions.iter().flat_map(|others| values.iter().map(move |value| (*others, *value)));
        let (others, value, by_flag) =
            attempts.find_map(attempt).unwrap_or_else(|| panic!("this test needs a value for --{flag}"));
        let without = printed_alone.entry(others.clone()).or_insert_with(|| print(&dir, &others, &[], ""));
        assert_ne!(without.as_ref(), Ok(&by_flag), "--{flag} is not printed");
        assert_eq!(print(&dir, &others, &[(&variable, value)], "").as_ref(), Ok(&by_flag), "{variable}");
        assert_eq!(print(&dir, &others, &[], format!("{flag} = '{value}'")).as_ref(), Ok(&by_flag), "{flag}");
        if !by_flag.contains("secrets are not printed") {
            assert_eq!(print(&dir, &[], &[], &by_flag).as_ref(), Ok(&by_flag), "the output for --{flag}");
        }
    }
}

#[test]
fn a_flag_overrides_the_environment_which_overrides_the_file() {
    let dir = TempDir::new().unwrap();
    let file =
        "name = 'file'\ncache-mb = 1\nmax-drift-s = 1\ninsecure = true\nhosts = ['file']\ntls-key = 'key'";
    let variables =
        [("SYNC_NAME", "env"), ("SYNC_CACHE_MB", "2"), ("SYNC_INSECURE", "No"), ("SYNC_HOSTS", "env")];
    let printed = print(&dir, &["--name", "007", "--tls-cert", "chain"], &variables, file).unwrap();
    assert_lines(&printed, &["name = \"007\"", "cache-mb = 2", "max-drift-s = 1", "insecure = false"]);
    assert_lines(
        &printed,
        &["hosts = [\"env\"]", "tls-cert = \"chain\"", "tls-key = \"key\"", "max-per-address = 1000"],
    );
}

#[test]
fn values_are_taken_as_people_type_them() {
    let dir = TempDir::new().unwrap();
    std::fs::write(dir.path().join("secret"), KEY).unwrap();
    let plain = print(&dir, &["--keys=secret"], &[], "").unwrap();
    let variables = Vec::from_iter(flags_in_help(&dir).into_iter().map(|(.., variable)| variable));
    let empty = Vec::from_iter(variables.iter().map(|variable| (variable.as_str(), "")));
    assert_eq!(print(&dir, &["--keys=secret"], &empty, "").unwrap(), plain);

    let peers = " ws://127.0.0.1:1, ws://127.0.0.1:2,,ws://127.0.0.1:1,\r";
    let expected = [r#"peers = ["ws://127.0.0.1:1", "ws://127.0.0.1:2"]"#];
    assert_lines(&print(&dir, &["--peer", peers], &[], "").unwrap(), &expected);
    assert_lines(&print(&dir, &[], &[("SYNC_PEERS", peers)], "").unwrap(), &expected);
    assert_lines(&print(&dir, &[], &[], format!("peers = {peers:?}")).unwrap(), &expected);

    for (variable, value, line) in [
        ("SYNC_LISTEN", "LocalHost:7", "listen = \"127.0.0.1:7\""),
        ("SYNC_LISTEN", ":7", "listen = \"0.0.0.0:7\""),
        ("SYNC_CACHE_MB", " 7\r", "cache-mb = 7"),
        ("SYNC_LOG_FORMAT", "JSON", "log-format = \"json\""),
        ("SYNC_LOG_LEVEL", "debug", "log-level = \"debug\""),
        ("SYNC_ONLY", "a/, b/,", "only = [\"a/\", \"b/\"]"),
        ("SYNC_IN_MEMORY", "1", "in-memory = true"),
        ("SYNC_IN_MEMORY", "Yes", "in-memory = true"),
        ("SYNC_IN_MEMORY", "ON", "in-memory = true"),
        ("SYNC_IN_MEMORY", "off", "in-memory = false"),
    ] {
        assert_lines(&print(&dir, &[], &[(variable, value)], "").unwrap(), &[line]);
    }
    let in_home = format!("data-dir = {:?}", dir.path().join("data"));
    assert_lines(&print(&dir, &[], &[], "Data_Dir = '~/data'").unwrap(), &[&in_home]);
    run(at_home(&dir, &["access-token", "--keys=~/keys", "--daemon"]).env("SYNC_AUDIENCE", "")).unwrap();
    assert!(dir.path().join("keys").exists());

    // All interfaces are refused unless the daemon is protected.
    let (_, error) = run(at_home(&dir, &["run", "--in-memory", "--listen", ":0"])).unwrap_err();
    assert!(error.contains("--no-auth"), "{error}");
}

#[test]
fn an_empty_value_never_turns_authentication_off() {
    let dir = TempDir::new().unwrap();
    for (key, variable) in [("keys", "SYNC_KEYS"), ("jwks", "SYNC_JWKS"), ("auth-url", "SYNC_AUTH_URL")] {
        let (_, error) = print(&dir, &[], &[(variable, "")], "").unwrap_err();
        assert!(error.contains(&format!("{variable} is empty")), "{error}");
        let (_, error) = print(&dir, &[], &[], format!("{key} = ''")).unwrap_err();
        assert!(error.contains(key) && error.contains("is empty"), "{error}");
    }
}

#[test]
fn files_are_taken_as_editors_save_them() {
    let dir = TempDir::new().unwrap();
    let file = "name = 'küche'\npeers = [\n  'ws://127.0.0.1:1',\n]\naccess-token-file = 'token'\n";
    let encodings: [fn(&str) -> Vec<u8>; 5] = [
        |text| text.into(),
        |text| text.replace('\n', "\r").into(),
        |text| format!("\u{feff}{}", text.replace('\n', "\r\n")).into(),
        |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ];
    for encode in encodings {
        std::fs::write(dir.path().join("token"), encode("a.b.c\n")).unwrap();
        let printed = print(&dir, &[], &[], encode(file)).unwrap();
        assert_lines(&printed, &["name = \"küche\"", "peers = [\"ws://127.0.0.1:1\"]"]);
    }
}

#[test]
fn errors_name_the_file_the_line_and_the_key() {
    let dir = TempDir::new().unwrap();
    for (line, cause) in [
        ("lisen = ':1'", "unknown key `lisen`; did you mean `listen`?"),
        ("max-per-adress = 1", "did you mean `max-per-address`?"),
        ("cache-mb = 'much'", "`cache-mb`: expected a whole number"),
        ("cache-mb = -1", "`cache-mb`: expected a whole number"),
        ("data-dir = ['a']", "`data-dir`: expected one string or number"),
        ("data-dir = ''", "`data-dir`: the value is empty"),
        ("data-dir = data", "invalid TOML for `data-dir`"),
        ("keys = 'missing'", "`keys`: cannot read the key file missing"),
        ("only = ['']", "`only`: expected the beginning of a document's name"),
        ("insecure = 'maybe'", "`insecure`: expected true or false"),
        ("log-level = 'verbose'", "`log-level`: expected error, warn, info"),
        ("log-format = 'xml'", "`log-format`: expected text or json"),
        ("peers = ['ftp://a:1']", "`peers`"),
        ("origins = ['not an origin']", "`origins`"),
        ("quota = ['a/* files=1']", "`quota`"),
        ("NAME = 'again'", "`name` is already set in line 1"),
        ("[tls]", "`tls` is a table"),
    ] {
        let (code, error) = print(&dir, &[], &[], format!("name = 'a'\r\n\r\n{line}\r\n")).unwrap_err();
        assert!(
            code == 1 && error.contains("sync.toml, line 3: ") && error.contains(cause),
            "{line}: {error}"
        );
    }
    let (code, error) = print(&dir, &[], &[("SYNC_CLUSTER_SIZE", "0")], "").unwrap_err();
    assert!(code == 2 && error.contains("SYNC_CLUSTER_SIZE"), "{error}");
}

#[test]
fn secrets_are_neither_printed_nor_quoted_in_errors() {
    let dir = TempDir::new().unwrap();
    for (line, is_valid) in [
        ("access-token = 'hunter2'", true),
        ("sketch-secret = 'hunter2'", true),
        ("peers = ['ws://127.0.0.1:1/sync?access_token=hunter2']", true),
        ("store = 'postgres://ada:hunter2@127.0.0.1:1/notes'", true),
        ("store = 'postgres://127.0.0.1:1?password=hunter2'\nbus = 'redis://:hunter2@127.0.0.1:1'", true),
        ("store = 'mysql://ada:hunter2@127.0.0.1:1/notes'", false),
        ("store = 'host=127.0.0.1 password=hunter2'", false),
        ("data-dir = 'postgres://ada:hunter2@127.0.0.1:1/notes'", false),
        ("access-token = hunter2", false),
        ("access-token = 'Bearer hunter2'", false),
        ("acess-token = 'hunter2'", false),
        ("peers = ['ftp://ada:hunter2@127.0.0.1:1/sync?access_token=hunter2']", false),
    ] {
        let printed = print(&dir, &[], &[], line);
        assert!(
            printed.is_ok() == is_valid && !format!("{printed:?}").contains("hunter2"),
            "{line}: {printed:?}"
        );
    }
}

#[test]
fn a_store_excludes_the_settings_of_the_embedded_one() {
    let (dir, store) = (TempDir::new().unwrap(), "--store=postgres://ada:hunter2@127.0.0.1:1/notes");
    for (flags, cause) in [
        (&[store, "--data-dir=data"][..], "--store cannot be used with --data-dir"),
        (&[store, "--in-memory"], "--store cannot be used with --in-memory"),
        (&["--bus=redis://127.0.0.1:1"], "--bus needs --store"),
        (&["--store="], "--store: the value is empty"),
        (&[store, "--bus= "], "--bus: the value is empty"),
        (&[&format!("{store}?sslmode=verify-full&sslrootcert=absent.pem"), "--check-config"], "absent.pem"),
    ] {
        let (_, error) = print(&dir, flags, &[], "").unwrap_err();
        assert!(error.contains(cause) && !error.contains("hunter2"), "{error}");
    }
    let unexpanded = [("SYNC_STORE", ""), ("SYNC_BUS", "redis://127.0.0.1:1")];
    assert!(print(&dir, &[], &unexpanded, "").unwrap_err().1.contains("SYNC_STORE is empty"));

    let in_container = [("SYNC_DATA_DIR", "/data"), ("SYNC_STORE", store.trim_start_matches("--store="))];
    for printed in [print(&dir, &[], &in_container, ""), print(&dir, &[store], &[], "data-dir = 'data'")] {
        let printed = printed.unwrap();
        assert_lines(
            &printed,
            &["# store is set to postgres://ada:***@127.0.0.1:1/notes; secrets are not printed."],
        );
        assert!(!printed.contains("data-dir"), "{printed}");
    }
    assert!(!run(at_home(&dir, &["run", "--help"]).envs(&in_container)).unwrap().contains("hunter2"));
}
