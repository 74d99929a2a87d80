use data_encoding::BASE64;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use serde_json::{Value, json};
use sync_daemon_engine::testing::{Running, daemon, start};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::hello::{MAX_HELLO, Reply, receive, send};
use super::key::DeviceKey;
use super::*;
use crate::auth::AuthOptions;

/// The headers with which release 0.5.0 upgrades a connection, or answers an upgrade.
const OLD_HEADERS: &str = "connection: upgrade\r\nupgrade: websocket\r\nsync-daemon-id: 1\r\nsync-channel: 1";
const WEBSOCKET_GUID: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

async fn start_devices(running: &Running) -> Devices {
    let engine = &running.engine;
    let options = DeviceOptions { listen: Some("127.0.0.1:0".parse().unwrap()), ..DeviceOptions::default() };
    let host = Host {
        documents: engine.documents().clone(),
        longest_pause: Duration::from_millis(200),
        authenticator: Authenticator::new(None, &AuthOptions::default(), None, None, &Arc::default())
            .unwrap(),
        monitor: engine.monitor(),
        peers: engine.peers().clone(),
        streams: engine.streams().clone(),
        tasks: engine.tasks().clone(),
    };
    Devices::start(Prepared::new(&options, None, None).unwrap(), host).await.unwrap()
}

async fn read_head(stream: &mut (impl AsyncRead + Unpin)) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap());
    }
    String::from_utf8(head).unwrap()
}

/// Joins with a ticket, and returns the answer to the upgrade that follows.
async fn join_as_old(key: &DeviceKey, mut hello: Value, ticket: &Ticket) -> String {
    let stream = TcpStream::connect(&ticket.addresses()[0]).await.unwrap();
    let mut stream = key.connect(stream, ticket.device()).await.unwrap();
    hello["secret"] = json!(ticket.secret());
    send(&mut stream, &hello).await.unwrap();
    assert!(matches!(receive(&mut stream, MAX_HELLO).await.unwrap(), Reply::Welcome(_)));
    let request = format!(
        "GET /sync HTTP/1.1\r\nhost: localhost\r\n{OLD_HEADERS}\r\n\
         sec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    // The daemon drops the connection without ending TLS, which is an error after the last byte.
    let mut answer = Vec::new();
    let _ = stream.read_to_end(&mut answer).await;
    String::from_utf8(answer).unwrap()
}

/// Welcomes the daemon, accepts its upgrade, and returns what it sends on that link.
async fn accept_as_old(key: &DeviceKey, hello: Value, listener: &TcpListener) -> Vec<u8> {
    let (mut stream, _) = key.accept(listener.accept().await.unwrap().0).await.unwrap();
    receive::<Value>(&mut stream, MAX_HELLO).await.unwrap();
    send(&mut stream, &json!({ "welcome": hello })).await.unwrap();
    let head = read_head(&mut stream).await;
    let nonce = head.lines().find_map(|line| line.strip_prefix("Sec-WebSocket-Key: ")).unwrap();
    let proof = digest(&SHA1_FOR_LEGACY_USE_ONLY, format!("{nonce}{WEBSOCKET_GUID}").as_bytes());
    let proof = BASE64.encode(proof.as_ref());
    let answer = format!("HTTP/1.1 101 Switching\r\n{OLD_HEADERS}\r\nsec-websocket-accept: {proof}\r\n\r\n");
    stream.write_all(answer.as_bytes()).await.unwrap();
    let mut sent = Vec::new();
    let _ = stream.read_to_end(&mut sent).await;
    sent
}

#[tokio::test]
async fn a_device_that_is_too_old_stays_paired_and_gets_no_link_whoever_dials() {
    let test = async {
        let running = start(daemon()).await;
        let devices = start_devices(&running).await;
        let grant = Grant { write: vec!["*".to_owned()], ..Grant::default() };
        let ticket = devices.pair(&grant, TICKET_LIFETIME, Granted::everything()).await.unwrap();
        let key = DeviceKey::parse(&DeviceKey::generate().unwrap()).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        // This is all that the first release with devices says.
        let hello = json!({"name": "laptop", "port": listener.local_addr().unwrap().port(), "addresses": []});

        let answer = join_as_old(&key, hello.clone(), &ticket).await;
        assert!(answer.starts_with("HTTP/1.1 409") && answer.contains("needs release 0.6.0"), "{answer}");
        while running.status(0).await.too_old != ["the device laptop"] {
            sleep(Duration::from_millis(5)).await;
        }

        assert_eq!(accept_as_old(&key, hello, &listener).await, b"");
        let says_why = |device: &DeviceStatus| device.error.as_ref().is_some_and(|it| it.contains("0.6.0"));
        while !devices.statuses().iter().any(says_why) {
            sleep(Duration::from_millis(5)).await;
        }
        assert!(running.status(0).await.links.is_empty());
    };
    timeout(Duration::from_secs(30), test).await.unwrap();
}
