//! SIGHUP and `sync-daemon reload`.

use std::io::Write;
use std::os::unix::net::UnixDatagram;
use std::process::Command;

use sync_daemon::{Grant, Keys, Rights};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use super::Daemon;
use crate::support::{PATIENCE, until};

const RELOADED: &str = "reloaded the configuration";

/// Whether the daemon answers a request with these headers.
async fn accepts(daemon: &Daemon, headers: &str) -> bool {
    let mut stream = BufReader::new(tokio::net::TcpStream::connect(daemon.address).await.unwrap());
    stream.write_all(format!("GET /v1/status HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes()).await.unwrap();
    let mut status = String::new();
    stream.read_line(&mut status).await.unwrap();
    status.starts_with("HTTP/1.1 200")
}

const PAGE: &str = "Host: localhost\r\nOrigin: https://notes.example";

#[tokio::test(flavor = "multi_thread")]
async fn sighup_applies_changes_and_keeps_other_links_up() {
    let (b, c) = tokio::join!(Daemon::start(""), Daemon::start(""));
    let a = Daemon::start(&format!("peers = ['{}']", b.url())).await;
    a.until_links(1).await;
    assert!(!accepts(&a, PAGE).await && !accepts(&a, "Host: sync.example").await);

    let more = "origins = ['https://notes.example']\nhosts = ['sync.example']\ncache-mb = 7\nsketch-secret = 'hunter2'";
    a.configure(&format!("peers = ['{}', '{}']\n{more}\nquota = ['notes/* documents=1']", c.url(), b.url()));
    a.signal("HUP");
    a.until_logged(RELOADED, 1).await;
    a.until_links(2).await;
    assert!(accepts(&a, PAGE).await && accepts(&a, "Host: sync.example").await);
    a.command(&["put", "notes/a", "x=1"]).unwrap();
    assert!(a.command(&["put", "notes/b", "x=1"]).unwrap_err().1.contains("quota"));
    let log = a.log();
    for line in [
        "origins changed from [] to [\"https://notes.example\"]\n",
        "cache-mb changed from 256 to 7, which needs a restart",
        "sketch-secret changed, which needs a restart",
    ] {
        assert!(log.contains(line), "{line}: {log}");
    }
    assert!(!log.contains("sync_daemon"), "module paths are for debugging: {log}");
    assert!(!log.contains("hunter2") && !log.contains("disconnected") && !log.contains("DEBUG"), "{log}");

    a.configure(&format!("peers = ['{}']\ncache-mb = 7\nlog-level = 'debug'", c.url()));
    let report = a.command(&["reload"]).unwrap();
    assert!(
        report.contains("cache-mb changed from 256 to 7") && !report.contains("sketch-secret"),
        "{report}"
    );
    b.until_links(0).await;
    assert!(!accepts(&a, PAGE).await && !c.log().contains("disconnected"));
    drop(c);
    a.until_logged("DEBUG", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn certificates_and_authorities_are_read_again() {
    let (mut server, mut a) = (Daemon::new(), Daemon::new());
    let certify = |server: &Daemon| {
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        server.write("cert.pem", made.cert.pem());
        server.write("key.pem", made.signing_key.serialize_pem());
        made.cert.pem()
    };
    a.write("ca.pem", certify(&server));
    server.configure("tls-cert = 'cert.pem'\ntls-key = 'key.pem'");
    server.spawn(&[]);
    let peers = format!("peers = ['wss://{}']", server.address);
    a.configure(&format!("{peers}\nca = 'ca.pem'\naccess-token = 'hunter2'\nlog-level = 'trace'"));
    a.restart().await;
    a.until_links(1).await;

    let renewed = certify(&server);
    server.signal("HUP");
    server.until_logged(RELOADED, 1).await;
    a.command(&["peers", "remove", &format!("wss://{}", server.address)]).unwrap();
    a.until_links(0).await;
    a.command(&["reload"]).unwrap();
    until("the refusal", async || a.get("/v1/peers").await.1.contains("certificate")).await;
    a.write("ca.pem", renewed);
    a.command(&["reload"]).unwrap();
    a.until_links(1).await;
    assert!(!a.log().contains("hunter2"), "{}", a.log());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_error_keeps_the_whole_old_configuration() {
    let a = Daemon::start("").await;
    let valid = "origins = ['https://notes.example']\npeers = ['ws://127.0.0.1:1']\nlog-level = 'off'";
    let mistakes = [
        ("lisen = 1", "line 4: unknown key `lisen`"),
        ("ca = 'missing.pem'", "missing.pem"),
        ("access-token-file = 'missing'", "cannot read missing"),
        ("keys = 'sync.toml'", "invalid key file"),
    ];
    for (number, (mistake, cause)) in (1..).zip(mistakes) {
        a.configure(&format!("{valid}\n{mistake}"));
        let (code, error) = a.command(&["reload"]).unwrap_err();
        assert!(code == 1 && error.contains(cause), "{error}");
        a.until_logged("the old one stays in effect", number).await;
        assert!(!accepts(&a, PAGE).await);
        assert_eq!(a.get("/v1/peers").await.1, r#"{"peers":[]}"#);
    }
    a.write("sync.toml", "");
    a.signal("HUP");
    a.until_logged("sync.toml is empty", 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sighup_during_startup_is_handled_after_it() {
    let mut a = Daemon::new();
    // The daemon cannot get past reading its token until the test writes it.
    let fifo = a.dir.path().join("token");
    assert!(Command::new("mkfifo").arg(&fifo).status().unwrap().success());
    a.configure("access-token-file = 'token'");
    a.spawn(&[]);
    let mut pipe = std::fs::File::options().write(true).open(&fifo).unwrap();
    a.signal("HUP");
    std::fs::remove_file(&fifo).unwrap();
    a.write("token", "second");
    pipe.write_all(b"first").unwrap();
    drop(pipe);
    a.until_logged("access-token changed", 1).await;
    assert_eq!(a.get("/readyz").await.0, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_are_rotated_in_a_cluster_of_three_without_cutting_it() {
    let [old, new] = [(); 2].map(|()| Keys::generate().unwrap());
    let token = |key: &str| {
        let grant = Grant { write: vec!["*".into()], daemon: true, ..Grant::default() };
        key.parse::<Keys>().unwrap().sign_with(&grant, Rights::ADMIN).unwrap().to_string()
    };
    let (old_token, new_token) = (token(&old), token(&new));
    // A chain has no second path, so each of its links is needed.
    let mut cluster = [(); 3].map(|()| Daemon::new());
    let mut peers = String::new();
    for daemon in &mut cluster {
        daemon.token.clone_from(&old_token);
        daemon.write("keys", &old);
        daemon.write("token", &old_token);
        daemon.configure(&format!("keys = 'keys'\naccess-token-file = 'token'\npeers = '{peers}'"));
        daemon.restart().await;
        peers = daemon.url();
    }
    let [a, b, c] = &cluster;
    b.until_links(2).await;
    let reload = |daemon: &Daemon, file: &str, content: &str| {
        daemon.write(file, content);
        daemon.command(&["reload"]).unwrap();
        a.command(&["put", "notes/a", &format!("x={}", fastrand::u32(..)), "--disks", "3"]).unwrap();
    };

    // One daemon gets its new token too early, and keeps its old link meanwhile.
    reload(c, "token", &new_token);
    c.until_logged("keeping the old link", 1).await;
    cluster.iter().for_each(|daemon| reload(daemon, "keys", &format!("{new}\n{old}\n")));
    cluster.iter().for_each(|daemon| reload(daemon, "token", &new_token));
    for daemon in [b, c] {
        daemon.until_logged("connected to a peer with the new access token", 1).await;
    }
    b.until_logged("disconnected", 2).await;
    for daemon in &mut cluster {
        daemon.token.clone_from(&new_token);
        daemon.write("new-keys", &new);
        let config = std::fs::read_to_string(daemon.dir.path().join("sync.toml")).unwrap();
        daemon.write("sync.toml", config.replace("'keys'", "'new-keys'"));
        daemon.command(&["reload"]).unwrap();
    }
    cluster[0].command(&["put", "notes/a", "x=done", "--disks", "3"]).unwrap();

    // The only links that ended are the two that had been replaced.
    for (daemon, replaced) in cluster.iter_mut().zip([1, 2, 1]) {
        daemon.until_logged("disconnected", replaced).await;
        let log = daemon.log();
        assert_eq!(log.matches("disconnected").count(), replaced, "{log}");
        assert!([&old, &new, &old_token, &new_token].iter().all(|secret| !log.contains(*secret)), "{log}");
        daemon.token.clone_from(&old_token);
        assert_eq!(daemon.get("/v1/status").await.0, 401);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn systemd_is_told_each_state() {
    let mut a = Daemon::new();
    let path = a.dir.path().join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    let expect = |wanted: &str| loop {
        let mut buffer = [0; 200];
        let length = socket.recv(&mut buffer).unwrap();
        let message = String::from_utf8_lossy(&buffer[..length]);
        if message.starts_with(wanted) {
            return;
        }
        assert_eq!(message.trim(), "WATCHDOG=1");
    };
    a.configure("");
    a.spawn(&[("NOTIFY_SOCKET", path.to_str().unwrap()), ("WATCHDOG_USEC", "300000")]);
    ["READY=1", "WATCHDOG=1", "WATCHDOG=1"].into_iter().for_each(expect);
    for config in ["", "lisen = 1"] {
        a.configure(config);
        a.signal("HUP");
        ["RELOADING=1\nMONOTONIC_USEC=", "READY=1"].into_iter().for_each(expect);
    }
    until("readiness", async || a.get("/readyz").await.0 == 200).await;
    a.signal("TERM");
    expect("STOPPING=1");
    assert_eq!(a.exit_code().await, Some(0));
}
