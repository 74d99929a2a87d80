//! Several users of one data directory: none of them sees or sends the data of another, and each finds their own again.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crdt::sync::Interest;
use serde_json::{Value, json};
use sync_daemon::{AccessToken, Grant, PeerOptions};
use sync_daemon_client::{
    Client, ClientConfig, Handle, HandleError, LogOutError, OpenOptions, PeerError, StartError, UserError,
};
use sync_daemon_vault::{Error as VaultError, Standing, Vault, VaultConfig};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use crate::support::{Server, credentials, id, note, until, url, within, writer};

const USERS: [&str; 3] = ["ada", "bob", "eve"];

fn signed(user: &str) -> Option<AccessToken> {
    credentials(&writer(user)).access_token
}

fn opaque(user: &str) -> Option<AccessToken> {
    Some(format!("session-{user}").as_str().into())
}

/// A daemon that takes signed tokens, and asks a backend about opaque ones.
async fn hub() -> Server {
    let backend = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut options = PeerOptions::default();
    options.auth.auth_url = Some(format!("http://{}/", backend.local_addr().unwrap()));
    tokio::spawn(async move {
        while let Ok((stream, _)) = backend.accept().await {
            let (mut stream, mut head) = (BufReader::new(stream), String::new());
            while stream.read_line(&mut head).await.is_ok_and(|read| read > 2) {}
            let answer = match USERS.iter().find(|user| head.contains(&format!("session-{user}"))) {
                Some(user) => {
                    format!("200 OK\r\nconnection: close\r\n\r\n{}", json!({"sub": user, "write": ["*"]}))
                }
                None => "401 Unauthorized\r\nconnection: close\r\n\r\n".to_owned(),
            };
            // The client may have stopped meanwhile.
            let _ = stream.write_all(format!("HTTP/1.1 {answer}").as_bytes()).await;
        }
    });
    Server::with_keys(options).await
}

/// The settings of a client that is offline.
fn config(dir: &Path, user: Option<&str>, token: Option<AccessToken>) -> ClientConfig {
    let mut config = ClientConfig::new("app", "", Interest::default());
    config.daemons.clear();
    config.data_dir = Some(dir.to_owned());
    config.user = user.map(str::to_owned);
    config.credentials.access_token = token;
    config
}

async fn start(dir: &Path, user: Option<&str>, token: Option<AccessToken>) -> Client {
    Client::start(config(dir, user, token)).await.unwrap()
}

async fn refusal(config: ClientConfig) -> UserError {
    match Client::start(config).await {
        Err(StartError::User(error)) => error,
        other => panic!("{other:?}"),
    }
}

async fn write(client: &Client, name: &str) -> Handle<Value> {
    client.create(&id(name), json!({"title": name}), OpenOptions::new(json!({}))).await.unwrap()
}

async fn names(client: &Client) -> BTreeSet<String> {
    client.wait_all_saved().await.unwrap();
    client.list_docs(&Default::default()).await.unwrap().docs.into_iter().map(|doc| doc.name).collect()
}

/// What a client lists before it is shut down.
async fn visit(dir: &Path, user: Option<&str>, token: Option<AccessToken>) -> Vec<String> {
    let client = start(dir, user, token).await;
    let names = names(&client).await;
    client.shutdown().await.unwrap();
    Vec::from_iter(names)
}

async fn deliver(client: &Client) {
    until("the daemon has the edits", async || client.undelivered().await.unwrap().is_empty()).await;
}

fn entries(dir: &Path) -> BTreeSet<String> {
    let entries = dir.read_dir().into_iter().flatten();
    entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

fn is_hidden(handle: &Handle<Value>) -> bool {
    matches!(handle.get(), Err(HandleError::Peer(PeerError::Stopped)))
}

/// What a device should have of one user.
#[derive(Default)]
struct Expected {
    documents: BTreeSet<String>,
    unsent: BTreeSet<String>,
    has_shown_subject: bool,
}

/// A user lists exactly what they have written since their last log-out, and the daemon has each document from its writer
/// alone, unless a forced log-out has dropped it.
async fn check_sessions(seed: u64) {
    let (mut rng, hub, dir) = (fastrand::Rng::with_seed(seed), hub().await, tempfile::tempdir().unwrap());
    let (dir, mut device) = (dir.path(), BTreeMap::<&str, Expected>::new());
    let mut writers = BTreeMap::new();
    std::fs::write(dir.join("store.js"), "a file of the app").unwrap();

    for session in 0..16 {
        let (at, first) = (format!("seed {seed}, session {session}"), rng.usize(..3));
        let (user, other) = (USERS[first], USERS[(first + rng.usize(1..3)) % 3]);
        assert!(matches!(refusal(config(dir, None, opaque(user))).await, UserError::Unknown { .. }), "{at}");
        if !device.is_empty() {
            assert!(matches!(refusal(config(dir, None, None)).await, UserError::Unknown { .. }), "{at}");
        }

        let (is_signed, is_late, is_online) = (rng.bool(), rng.bool(), rng.u8(..3) == 0);
        let token = if is_signed { signed(user) } else { opaque(user) };
        let name = (!is_signed || is_late || rng.bool()).then_some(user);
        let mut settings = config(dir, name, token.clone().filter(|_| !is_late));
        settings.daemons.extend(is_online.then(|| url(&hub.peer)));
        let client = Client::start(settings).await.unwrap();
        let knows_other = device.contains_key(other);
        let own = device.entry(user).or_default();
        assert_eq!(names(&client).await, own.documents, "{at}");

        let doc = format!("notes/{session}");
        let handle = write(&client, &doc).await;
        own.documents.insert(doc.clone());
        own.unsent.insert(doc.clone());
        writers.insert(doc, Some(user));
        client.set_access_token(token).unwrap();
        own.has_shown_subject |= is_signed;
        if is_online {
            deliver(&client).await;
            own.unsent.clear();
            own.has_shown_subject = true;
        }

        match rng.u8(..6) {
            // A user's first subject is taken on the app's word, unless it is known to be somebody else's.
            0 | 1 if own.has_shown_subject || knows_other => {
                let doc = format!("notes/{session}-last");
                write(&client, &doc).await;
                own.documents.insert(doc.clone());
                writers.insert(doc.clone(), Some(user));
                if is_online {
                    deliver(&client).await;
                } else {
                    own.unsent.insert(doc);
                }
                if is_online && rng.bool() {
                    // Only the daemon can tell whose token this is.
                    client.set_access_token(opaque(other)).unwrap();
                    until("the client stops", async || client.progress().await.is_err()).await;
                } else {
                    assert!(matches!(client.set_access_token(signed(other)), Err(UserError::Other)), "{at}");
                }
                assert!(is_hidden(&handle) && client.list_docs(&Default::default()).await.is_err(), "{at}");
                client.shutdown().await.unwrap();
            }
            2 | 3 => {
                match client.log_out().await {
                    Ok(()) => assert!(own.unsent.is_empty(), "{at}"),
                    Err(LogOutError::Unsent(unsent)) => {
                        assert_eq!(BTreeSet::from_iter(unsent), own.unsent, "{at}");
                        assert!(handle.get().is_ok(), "{at}");
                        client.force_log_out().await.unwrap();
                        writers.extend(own.unsent.iter().map(|doc| (doc.clone(), None)));
                    }
                    Err(error) => panic!("{at}: {error}"),
                }
                assert!(is_hidden(&handle), "{at}");
                device.remove(user);
            }
            _ => client.shutdown().await.unwrap(),
        }
    }

    for (user, own) in device {
        let mut settings = config(dir, None, signed(user));
        settings.daemons.push(url(&hub.peer));
        let client = Client::start(settings).await.unwrap();
        assert_eq!(names(&client).await, own.documents, "seed {seed}");
        deliver(&client).await;
        client.log_out().await.unwrap();
    }
    for (doc, writer) in writers {
        let authors = hub.peer.authors(&id(&doc)).await.unwrap().unwrap_or_default();
        let subjects = BTreeSet::from_iter(authors.iter().filter_map(|author| author.subject.as_deref()));
        assert_eq!(subjects, BTreeSet::from_iter(writer), "seed {seed}: {doc}");
    }
    let mut left = entries(dir);
    left.retain(|name| !["users.json", "users.d", "store.lock"].contains(&name.as_str()));
    left.extend(entries(&dir.join("users.d")));
    assert_eq!(Vec::from_iter(left), ["store.js"], "seed {seed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn generated_sessions_keep_users_apart() {
    futures_util::future::join_all((0..4).map(check_sessions)).await;
}

#[tokio::test]
async fn an_app_without_users_needs_nothing_and_its_first_user_keeps_the_data() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path();
    let nameless = credentials(&Grant { sub: None, ..writer("") }).access_token;
    let guest = start(dir, None, nameless.clone()).await;
    write(&guest, "notes/a").await;
    guest.shutdown().await.unwrap();
    assert!(!dir.join("users.json").exists());

    let guest = start(dir, None, None).await;
    assert!(matches!(guest.set_access_token(opaque("ada")), Err(UserError::Unknown { .. })));
    guest.set_access_token(signed("ada")).unwrap();
    assert!(matches!(guest.set_access_token(nameless.clone()), Err(UserError::Unknown { .. })));
    guest.shutdown().await.unwrap();

    assert!(refusal(config(dir, None, nameless)).await.to_string().contains("pass the user's id as `user`"));
    assert!(visit(dir, None, signed("bob")).await.is_empty());
    assert_eq!(visit(dir, Some("ada"), None).await, ["notes/a"]);
}

#[tokio::test]
async fn a_user_may_have_another_name_than_the_subject_but_only_one_subject() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path();
    let ada = start(dir, None, signed("ada")).await;
    write(&ada, "notes/a").await;
    ada.shutdown().await.unwrap();

    assert_eq!(visit(dir, Some("ada@example.org"), signed("ada")).await, ["notes/a"]);
    assert_eq!(visit(dir, Some("ada@example.org"), None).await, ["notes/a"]);
    for (user, subject) in [("ada@example.org", "bob"), ("bob@example.org", "ada")] {
        assert!(matches!(refusal(config(dir, Some(user), signed(subject))).await, UserError::Other));
    }
    assert!(matches!(refusal(config(dir, Some(""), None)).await, UserError::Unknown { .. }));

    let mut in_address = config(dir, Some("ada@example.org"), None);
    let hub = hub().await;
    in_address.daemons.push(format!("{}?access_token={}", url(&hub.peer), signed("bob").unwrap()));
    assert!(matches!(refusal(in_address).await, UserError::Other));
}

#[tokio::test]
async fn unsent_edits_do_not_leave_with_the_opaque_token_of_another_user() {
    let (hub, dir) = (hub().await, tempfile::tempdir().unwrap());
    let online = async |holder: &str| {
        let mut settings = config(dir.path(), Some("ada@example.org"), opaque(holder));
        settings.daemons.push(url(&hub.peer));
        Client::start(settings).await.unwrap()
    };
    let ada = online("ada").await;
    write(&ada, "notes/sent").await;
    deliver(&ada).await;
    ada.suspend().await.unwrap();
    write(&ada, "notes/unsent").await;
    ada.shutdown().await.unwrap();

    let mistaken = online("bob").await;
    until("the client stops", async || mistaken.progress().await.is_err()).await;
    mistaken.shutdown().await.unwrap();
    assert_eq!(hub.peer.authors(&id("notes/unsent")).await.unwrap(), None);
    deliver(&online("ada").await).await;
    assert!(hub.peer.authors(&id("notes/unsent")).await.unwrap().is_some());
}

#[tokio::test]
async fn a_client_without_a_directory_has_an_owner_too() {
    let mut settings = config(Path::new(""), None, signed("ada"));
    settings.data_dir = None;
    let client = Client::start(settings).await.unwrap();
    let handle = write(&client, "notes/a").await;
    assert!(matches!(client.log_out().await, Err(LogOutError::Unsent(_))));
    assert!(matches!(client.set_access_token(signed("bob")), Err(UserError::Other)));
    assert!(matches!(client.set_access_token(signed("ada")), Err(UserError::Ended)));
    assert!(is_hidden(&handle));
}

#[tokio::test]
async fn an_unsent_attachment_holds_up_a_log_out_and_a_daemon_gets_time_to_take_it() {
    let (hub, dir) = (hub().await, tempfile::tempdir().unwrap());
    let mut online = config(dir.path(), None, signed("ada"));
    online.daemons.push(url(&hub.peer));
    let client = Client::start(online.clone()).await.unwrap();
    let handle = write(&client, "notes/a").await;
    deliver(&client).await;
    client.suspend().await.unwrap();
    handle.attach(b"Seat 12A", "text/plain").await.unwrap();
    assert!(matches!(client.log_out().await, Err(LogOutError::Unsent(names)) if names == ["notes/a"]));
    client.shutdown().await.unwrap();

    Client::start(online).await.unwrap().log_out().await.unwrap();
    assert_eq!(hub.peer.attachments(&id("notes/a")).list().await.unwrap().len(), 1);
}

#[tokio::test]
async fn a_log_out_spares_files_that_only_a_daemon_would_write() {
    let dir = tempfile::tempdir().unwrap();
    let own = ["devices.json", "jwks-cache.json", "mesh.json", "quota-owners.jsonl", "revocations.json"];
    for name in own {
        std::fs::write(dir.path().join(name), "the app's").unwrap();
    }
    let ada = start(dir.path(), Some("ada"), None).await;
    write(&ada, "notes/a").await;
    ada.force_log_out().await.unwrap();
    for name in own {
        assert_eq!(std::fs::read_to_string(dir.path().join(name)).unwrap(), "the app's", "{name}");
    }
    assert!(!dir.path().join("store.redb").exists());
}

#[tokio::test]
async fn the_next_start_finishes_a_log_out_and_refuses_a_damaged_list_of_users() {
    let temporary = tempfile::tempdir().unwrap();
    let (dir, list) = (temporary.path(), temporary.path().join("users.json"));
    let ada = start(dir, Some("ada"), None).await;
    write(&ada, "notes/a").await;
    ada.shutdown().await.unwrap();
    // This is the format that later releases must read.
    let frozen = r#"{"owners":[{"folder":0,"user":"ada","subject":null}],"leaving":[]}"#;
    assert_eq!(std::fs::read_to_string(&list).unwrap(), frozen);

    std::fs::write(&list, "{").unwrap();
    let damaged = Client::start(config(dir, Some("bob"), None)).await;
    assert!(matches!(damaged, Err(StartError::DataDir { .. })), "{damaged:?}");

    // The app was killed after it had removed one file.
    std::fs::write(&list, r#"{"owners":[],"leaving":[0]}"#).unwrap();
    std::fs::remove_file(dir.join("store.log2")).unwrap();
    assert!(visit(dir, Some("bob"), None).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn each_user_has_a_vault_and_a_log_out_spares_its_last_key() {
    let (hub, dir) = (hub().await, tempfile::tempdir().unwrap());
    let of = |user: &str, device: &str| {
        let mut config = VaultConfig::new(&url(&hub.peer), dir.path().join(device));
        config.credentials.access_token = signed(user);
        config
    };
    let ada = Vault::create(of("ada", "shared"), "Ada").await.unwrap().0;
    ada.transact(&note(), |tx| tx.put("x", 1)).await.unwrap().into_value();
    assert!(matches!(ada.set_access_token(signed("bob")), Err(UserError::Other)));
    assert!(ada.read(&note(), |_| ()).await.is_err());
    ada.shutdown().await.unwrap();

    assert!(matches!(Vault::open(of("bob", "shared")).await, Err(VaultError::NoVault)));
    let bob = Vault::create(of("bob", "shared"), "Bob").await.unwrap().0;
    assert_eq!(bob.read(&note(), |_| ()).await.unwrap(), None);

    let ada = Vault::open(of("ada", "shared")).await.unwrap();
    within("the sync", ada.wait_synced()).await.unwrap();
    assert!(matches!(ada.log_out().await, Err(VaultError::LastKey)));
    let phone = Vault::join(of("ada", "phone"), &ada.invite_device("phone").await.unwrap()).await.unwrap();
    within("the admission", phone.wait_admitted()).await.unwrap();
    ada.log_out().await.unwrap();
    let active = || phone.members()[0].devices.iter().filter(|it| it.standing == Standing::Active).count();
    until("the phone is the only device", async || active() == 1).await;
    assert_eq!(phone.read(&note(), ToString::to_string).await.unwrap().unwrap(), r#"{"x":1}"#);

    bob.force_log_out().await.unwrap();
    let mut left = entries(&dir.path().join("shared"));
    left.retain(|name| name != "store.lock");
    left.extend(entries(&dir.path().join("shared/users.d")));
    assert_eq!(Vec::from_iter(left), ["users.d", "users.json"]);
}
