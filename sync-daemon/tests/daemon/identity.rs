//! Revocations among several daemons, and the settings for identity providers. `tests/clients/identity.test.mjs` tests
//! providers and the app's backend with JavaScript clients.

use std::path::Path;
use std::sync::Arc;

use crdt::sync::Interest;
use hyper::{Method, StatusCode};
use serde_json::{Value, json};
use sync_daemon::internal::http;
use sync_daemon::{AccessToken, Credentials, Event, Grant, Peer, PeerConfig, PeerOptions, Rights};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::rustls::{self, ServerConfig, pki_types::PrivateKeyDer};

use crate::support::{
    KEY, PATIENCE, Process, admin_token, client, daemon, free_address, has, keys, note, program, put, until,
    url, within, writer,
};

fn user(name: &str) -> AccessToken {
    keys().sign(&writer(name)).unwrap()
}

fn showing(token: &AccessToken) -> Credentials {
    Credentials { access_token: Some(token.clone()), ..Credentials::default() }
}

/// A daemon with keys, which dials `peers` with a daemon's token for the documents in `write`.
fn member(name: &str, peers: &[&Peer], write: &str) -> PeerConfig {
    let token = keys().sign(&Grant { write: vec![write.into()], daemon: true, ..Grant::default() }).unwrap();
    let peers = Vec::from_iter(peers.iter().map(|peer| url(peer)));
    PeerConfig { keys: Some(keys()), credentials: showing(&token), ..daemon(name, &peers) }
}

async fn get(address: &str, token: &AccessToken, path: &str) -> (StatusCode, String) {
    http::ask(&showing(token), address, Method::GET, path, PATIENCE).await.unwrap()
}

async fn post(peer: &Peer, token: &AccessToken, path: &str, body: Value) -> StatusCode {
    http::post_json(&showing(token), &url(peer), path, body.to_string().into(), PATIENCE).await.unwrap().0
}

/// An operator could lock themselves out, and then not undo it.
#[tokio::test]
async fn an_operator_cannot_revoke_their_own_user() {
    let peer = Peer::start(member("n1", &[], "*")).await.unwrap();
    let own = keys().sign_with(&Grant { sub: Some("op".into()), ..Grant::default() }, Rights::ADMIN).unwrap();
    assert_eq!(post(&peer, &own, "/v1/revocations", json!({ "user": "op" })).await, 409);
    assert!(!is_revoked(&url(&peer), &own).await);
}

async fn is_revoked(address: &str, token: &AccessToken) -> bool {
    let (status, reason) = get(address, token, "/metrics").await;
    assert!(status == StatusCode::OK || reason.contains("revoked"), "{status}: {reason}");
    status == StatusCode::UNAUTHORIZED
}

async fn wait_until_revoked_is(expected: bool, peer: &Peer, token: &AccessToken) {
    until("the exchange of revocations", async || is_revoked(&url(peer), token).await == expected).await;
}

fn run(dir: &Path, args: &[&str]) -> Result<String, String> {
    program(args).in_dir(dir).run_blocking().result()
}

#[tokio::test]
async fn a_revocation_travels_with_and_against_the_direction_of_dialing() {
    let dir = tempfile::tempdir().unwrap();
    let other = Interest { prefixes: vec!["other/".into()], names: vec![] };
    let hub = Peer::start(PeerConfig { interest: other, ..member("hub", &[], "*") }).await.unwrap();
    let left = Peer::start(member("left", &[&hub], "*")).await.unwrap();
    let stored =
        |peers: &[&Peer]| PeerConfig { data_dir: Some(dir.path().into()), ..member("right", peers, "*") };
    let right = Peer::start(stored(&[&hub])).await.unwrap();
    let (ada, bob) = (user("ada"), user("bob"));

    assert_eq!(post(&left, &admin_token(), "/v1/revocations", json!({ "user": "ada" })).await, 200);
    wait_until_revoked_is(true, &right, &ada).await;
    assert!(is_revoked(&url(&right), &user("ada")).await, "a new token of the user is refused too");
    assert!(!is_revoked(&url(&right), &bob).await);
    right.shutdown().await;

    // Both sides change the list while they are apart.
    let right = Peer::start(stored(&[])).await.unwrap();
    assert!(is_revoked(&url(&right), &ada).await, "the list was saved");
    assert_eq!(
        post(&right, &admin_token(), "/v1/revocations", json!({ "token": bob.to_string() })).await,
        200
    );
    right.shutdown().await;
    assert_eq!(post(&left, &admin_token(), "/v1/revocations/undo", json!({ "user": "ada" })).await, 200);
    let right = Peer::start(stored(&[&hub])).await.unwrap();
    for peer in [&right, &hub, &left] {
        wait_until_revoked_is(false, peer, &ada).await;
        wait_until_revoked_is(true, peer, &bob).await;
        assert!(!is_revoked(&url(peer), &user("bob")).await, "only one token was revoked");
    }
}

#[tokio::test]
async fn only_operators_and_fully_trusted_daemons_change_the_list() {
    let hub = Peer::start(member("hub", &[], "*")).await.unwrap();
    let edge = Peer::start(member("edge", &[&hub], "notes/*")).await.unwrap();
    let (ada, eve) = (user("ada"), user("eve"));
    assert_eq!(get(&url(&hub), &eve, "/v1/revocations").await.0, 403);
    assert_eq!(post(&hub, &eve, "/v1/revocations", json!({ "user": "ada" })).await, 403);
    assert_eq!(post(&edge, &admin_token(), "/v1/revocations", json!({ "user": "ada" })).await, 409);
    assert!(is_revoked(&url(&edge), &ada).await);

    assert_eq!(post(&hub, &admin_token(), "/v1/revocations", json!({ "user": "eve" })).await, 200);
    wait_until_revoked_is(true, &edge, &eve).await;
    assert!(!is_revoked(&url(&hub), &ada).await);
}

/// The command used to succeed, although the user kept all access at the hub.
#[tokio::test]
async fn revoking_at_a_limited_site_fails_until_the_hub_has_the_revocation() {
    let hub = Peer::start(member("hub", &[], "*")).await.unwrap();
    let edge = Peer::start(member("edge", &[&hub], "notes/*")).await.unwrap();
    let full = Peer::start(member("full", &[&hub], "*")).await.unwrap();
    for site in [&edge, &full] {
        has(&hub, &put(site, "a", 1).await).await;
    }
    let revoke = async |at: &Peer, user: &str| {
        let command =
            program(&["revoke", "--user", user]).env("SYNC_ACCESS_TOKEN", admin_token().to_string());
        command.to(url(at)).run().await
    };
    revoke(&edge, "ada").await.fails(1, "hub takes no revocations");
    revoke(&full, "ada").await.says(0, "is revoked");
    assert!(is_revoked(&url(&hub), &user("ada")).await);
    revoke(&edge, "ada").await.says(0, "is revoked");

    // A hub that is away will get the revocation from one site, and never from the other.
    hub.shutdown().await;
    revoke(&full, "bob").await.says(0, "is away");
    revoke(&edge, "bob").await.fails(1, "may take no revocations");
}

#[tokio::test]
async fn a_revoked_app_is_disconnected_and_its_edits_wait_for_an_undo() {
    let hub = Peer::start(member("hub", &[], "*")).await.unwrap();
    // A subject that the list can hold only as a hash.
    let name = format!("ada\n{}", "x".repeat(300));
    let app = PeerConfig { credentials: showing(&user(&name)), ..client(&[url(&hub)]) };
    let app = Peer::start(app).await.unwrap();
    let before = put(&app, "a", 1).await;
    has(&hub, &before).await;
    let mut events = app.events();
    assert_eq!(post(&hub, &admin_token(), "/v1/revocations", json!({ "user": name })).await, 200);
    let after = put(&app, "a", 2).await;
    within("the refusal", async {
        while !matches!(events.recv().await, Ok(Event::TurnedAway { reason, .. }) if reason.contains("revoked")) {}
    })
    .await;
    assert_eq!(hub.version(&note()).await.unwrap(), before);
    assert_eq!(post(&hub, &admin_token(), "/v1/revocations/undo", json!({ "user": name })).await, 200);
    has(&hub, &after).await;
}

#[tokio::test]
async fn revoking_from_the_command_line_survives_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, address) = (dir.path(), free_address());
    let (data, key_file, to) = (dir.join("data"), dir.join("keys"), address.to_string());
    std::fs::write(&key_file, KEY).unwrap();
    let start = || Process::spawn(&data, address, &["--keys", key_file.to_str().unwrap()]);
    let sign = |right| AccessToken::from(&*run(dir, &["access-token", "--keys", "keys", right]).unwrap());
    let (operator, prometheus) = (sign("--admin"), sign("--metrics"));
    let revoke = |args: &[&str]| {
        run(dir, &[&["revoke", "--to", &to, "--access-token", &operator.to_string()], args].concat())
    };
    let mut daemon = start();
    daemon.ready().await;
    for (path, statuses) in [("/metrics", [200, 200]), ("/v1/status", [200, 403]), ("/v1/doc/a", [421, 421])]
    {
        let answers = [get(&to, &operator, path).await.0, get(&to, &prometheus, path).await.0];
        assert_eq!(answers.map(|status| status.as_u16()), statuses, "{path}");
    }
    assert_eq!(revoke(&["--list"]).unwrap(), "no user or token is revoked");
    assert_eq!(revoke(&["--user", "auth0|a b+c"]).unwrap(), "the user auth0|a b+c is revoked");
    revoke(&["--token", &prometheus.to_string()]).unwrap();
    assert!(revoke(&["--token", "token.txt"]).unwrap_err().contains("not a JSON Web Token"));
    assert!(revoke(&["--undo", "--user", "bob"]).unwrap_err().contains("no such revocation"));
    drop(daemon);

    let mut daemon = start();
    daemon.ready().await;
    assert!(is_revoked(&to, &prometheus).await);
    assert!(revoke(&["--list"]).unwrap().contains("auth0|a b+c"));
    let list: Value = serde_json::from_str(&revoke(&["--list", "--json"]).unwrap()).unwrap();
    revoke(&["--undo", "--token-id", list["revocations"][1]["token_id"].as_str().unwrap()]).unwrap();
    assert!(!is_revoked(&to, &prometheus).await);
}

#[tokio::test]
async fn the_first_format_of_the_list_opens_and_a_damaged_list_stops_the_start() {
    const STORED: &str = r#"{"format":1,"entries":[{"user":"ada","revoked":true,"at_ms":1798000000000},
        {"user":"bob","revoked":false,"at_ms":1798000000000},{"token_id":"1","revoked":true,"at_ms":1,"exp":2}]}"#;
    let dir = tempfile::tempdir().unwrap();
    let config = PeerConfig { data_dir: Some(dir.path().into()), ..member("hub", &[], "*") };
    std::fs::write(dir.path().join("revocations.json"), &STORED[..40]).unwrap();
    let error = Peer::start(config.clone()).await.unwrap_err().to_string();
    assert!(error.contains("revocations.json"), "{error}");
    std::fs::write(dir.path().join("revocations.json"), STORED).unwrap();
    let hub = Peer::start(config).await.unwrap();
    let list: Value =
        serde_json::from_str(&get(&url(&hub), &admin_token(), "/v1/revocations").await.1).unwrap();
    assert_eq!(
        list["revocations"],
        json!([{ "user": "ada", "revoked": true, "at_ms": 1_798_000_000_000_u64 }])
    );
}

#[tokio::test]
#[expect(deprecated, reason = "only the ring back end of rustls is built")]
async fn the_backend_must_have_a_trusted_certificate() {
    let dir = tempfile::tempdir().unwrap();
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    std::fs::write(dir.path().join("ca.pem"), own.cert.pem()).unwrap();
    let key = PrivateKeyDer::try_from(own.signing_key.serialize_der()).unwrap();
    let tls = ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![own.cert.der().clone()], key);
    let tls = tokio_rustls::TlsAcceptor::from(Arc::new(tls.unwrap()));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut options = PeerOptions::default();
    options.auth.auth_url = Some(format!("https://localhost:{}/", listener.local_addr().unwrap().port()));
    tokio::spawn(async move {
        loop {
            let Ok(mut stream) = tls.accept(listener.accept().await.unwrap().0).await else { continue };
            assert!(stream.read(&mut [0; 4096]).await.unwrap() > 0);
            stream
                .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 21\r\n\r\n{\"sync_metrics\":true}")
                .await
                .unwrap();
            stream.shutdown().await.unwrap();
        }
    });
    for (authority, status) in [(None, 503), (Some(dir.path().join("ca.pem")), 200)] {
        let credentials = Credentials { authority, ..Credentials::default() };
        let peer = Peer::start_with(PeerConfig { credentials, ..daemon("hub", &[]) }, options.clone())
            .await
            .unwrap();
        assert_eq!(get(&url(&peer), &"session".into(), "/metrics").await.0, status);
    }
}

#[test]
fn settings_that_cannot_work_are_refused_with_the_cause() {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in [
        (
            "good",
            r#"{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#,
        ),
        ("secret", r#"{"keys":[{"kty":"oct","k":"c2VjcmV0"}]}"#),
        ("openid", r#"{"jwks_uri":"https://id.example/certs"}"#),
        ("pem", "-----BEGIN PUBLIC KEY-----"),
    ] {
        std::fs::write(dir.path().join(name), text).unwrap();
    }
    for (flags, cause) in [
        ("--jwks missing", "cannot use --jwks: missing"),
        ("--jwks secret", "no RSA key"),
        ("--jwks openid", "https://id.example/certs"),
        ("--jwks pem", "expected a JSON Web Key Set"),
        ("--jwks ftp://localhost/keys", "starts with https://"),
        ("--auth-url localhost:3000/auth", "starts with https://"),
        ("--issuer x", "it must be the provider's URL"),
        ("--issuer http://127.0.0.1:1/.well-known/openid-configuration", "the value of the iss claim"),
        ("--grant-edit a/*", "--grant-edit needs --jwks or --issuer"),
        ("--jwks good --require-claim azp=", "expected CLAIM=VALUE"),
        ("--jwks good --ask-backend", "it needs --auth-url"),
        ("--webhook http://127.0.0.1:1/", "--webhook"),
        ("--retention a/=1d", "retention"),
        ("--jwks good --clock-leeway 2h", "at most one hour"),
        ("--jwks good --grant-write notes/{sub}*", "the documents of adam"),
        ("--jwks good --grant-write notes/{user/*", "the name of a claim in braces"),
        ("--jwks good --grant-read */{sub}", "a prefix followed by *"),
    ] {
        let args = Vec::from_iter("run --in-memory --listen 127.0.0.1:0".split(' ').chain(flags.split(' ')));
        let error = run(dir.path(), &args).unwrap_err();
        assert!(error.contains(cause), "{flags}: {error}");
        let error = run(dir.path(), &[&args[..], &["--check-config"]].concat()).unwrap_err();
        assert!(error.contains(cause), "{flags} --check-config: {error}");
    }
    for (flags, cause) in
        [("--in-memory --listen 0.0.0.0:0", "--insecure"), ("--data-dir good/data", "not a directory")]
    {
        let args = Vec::from_iter("run --check-config".split(' ').chain(flags.split(' ')));
        let error = run(dir.path(), &args).unwrap_err();
        assert!(error.contains(cause), "{flags}: {error}");
    }
}
