//! A daemon that others are configured to dial is shut out by a revocation, whatever it shows them afterwards.

use std::net::SocketAddr;

use serde_json::{Value, json};
use sync_daemon::internal::http;
use sync_daemon::lease::{Decider, LeaseError};
use sync_daemon::{AccessToken, Credentials, Grant, Keys, Peer, PeerConfig, PeerOptions, Rights};

use crate::support::*;

/// The operator's keys, and what the daemons get of them.
struct Operator {
    signs: Keys,
    verifies: Keys,
}

impl Operator {
    fn with_public_keys() -> Self {
        let signs = new_keys();
        Operator { verifies: signs.public_half().unwrap().parse().unwrap(), signs }
    }

    fn with_a_shared_secret() -> Self {
        Operator { signs: keys(), verifies: keys() }
    }

    fn token(&self, user: &str) -> AccessToken {
        self.signs.sign(&Grant { daemon: true, ..writer(user) }).unwrap()
    }

    async fn hub(&self, listen: SocketAddr, token: Option<AccessToken>) -> Peer {
        let (keys, credentials) = (Some(self.verifies.clone()), showing(token));
        // A process that another test is just starting can hold the previous hub's socket for a moment.
        until("the port is free", async || tokio::net::TcpStream::connect(listen).await.is_err()).await;
        let config = PeerConfig { listen: Some(listen), keys, credentials, ..daemon("hub", &[]) };
        Peer::start(config).await.unwrap()
    }

    async fn revoke(&self, at: &Peer, what: Value) {
        let admin = showing(Some(self.signs.sign_with(&Grant::default(), Rights::ADMIN).unwrap()));
        let body = what.to_string().into_bytes();
        http::post_json(&admin, &url(at), "/v1/revocations", body, PATIENCE).await.unwrap();
    }
}

fn showing(access_token: Option<AccessToken>) -> Credentials {
    Credentials { access_token, ..Credentials::default() }
}

async fn is_refused(site: &Peer) {
    let is_revoked = |error: &String| error.contains("the peer's access token or its user has been revoked");
    until("the refusal", async || site.peers()[0].error.as_ref().is_some_and(is_revoked)).await;
}

/// Each refusal comes from a site that has just started, at a hub that has forgotten the revocation.
#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_hub_stays_out_until_another_takes_its_place() {
    let cases = [
        (Operator::with_public_keys(), true, "user"),
        (Operator::with_public_keys(), true, "token"),
        (Operator::with_public_keys(), false, "user"),
        (Operator::with_a_shared_secret(), true, "user"),
        (Operator::with_a_shared_secret(), true, "token"),
    ];
    for (operator, site_has_keys, revoked) in cases {
        let (dir, listen, token) = (tempfile::tempdir().unwrap(), free_address(), operator.token("hub"));
        let hub_url = format!("ws://{listen}");
        let start_site = async || {
            let config = PeerConfig {
                data_dir: Some(dir.path().into()),
                keys: site_has_keys.then(|| operator.verifies.clone()),
                credentials: showing(Some(operator.token("site"))),
                ..daemon("site", std::slice::from_ref(&hub_url))
            };
            Peer::start(config).await.unwrap()
        };
        let (hub, site) = (operator.hub(listen, Some(token.clone())).await, start_site().await);
        has(&hub, &put(&site, "before", 1).await).await;

        let name = if revoked == "user" { "hub".to_owned() } else { token.to_string() };
        operator.revoke(&hub, json!({ revoked: name })).await;
        is_refused(&site).await;
        let after = put(&site, "after", 1).await;
        until("the saved revocation", async || dir.path().join("revocations.json").exists()).await;
        site.shutdown().await;
        hub.shutdown().await;

        let own = Operator::with_public_keys();
        for shown in [Some(token), None, Some(own.token("hub")), Some(own.token("another"))] {
            let (hub, site) = (operator.hub(listen, shown).await, start_site().await);
            is_refused(&site).await;
            assert_eq!(hub.status().await.unwrap().documents, 0);
            site.shutdown().await;
            hub.shutdown().await;
        }

        let (hub, site) = (operator.hub(listen, Some(operator.token("successor"))).await, start_site().await);
        if !site_has_keys {
            is_refused(&site).await;
            site.remove_peer(&hub_url).await.unwrap();
            site.add_peer(&hub_url).await.unwrap();
        }
        has(&hub, &after).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hub_is_known_by_its_new_token_once_it_has_one() {
    for site_has_keys in [true, false] {
        let operator = Operator::with_public_keys();
        let old = operator.token("hub");
        let hub = operator.hub(free_address(), Some(old.clone())).await;
        let config = PeerConfig {
            keys: site_has_keys.then(|| operator.verifies.clone()),
            credentials: showing(Some(operator.token("site"))),
            ..daemon("site", &[url(&hub)])
        };
        let site = Peer::start(config).await.unwrap();
        has(&hub, &put(&site, "first", 1).await).await;

        hub.set_access_token(Some(operator.token("hub")));
        operator.revoke(&hub, json!({ "token": old.to_string() })).await;
        has(&hub, &put(&site, "second", 1).await).await;

        // A link outlasts a change of the hub's token, so the hub has to announce its new user.
        hub.set_access_token(Some(operator.token("renamed")));
        operator.revoke(&hub, json!({ "user": "renamed" })).await;
        is_refused(&site).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_forwarded_to_a_revoked_decider() {
    for is_peer in [true, false] {
        let (operator, dir) = (Operator::with_public_keys(), tempfile::tempdir().unwrap());
        let start = async |name: &str, peers: &[String], decider: Decider| {
            let (keys, credentials) = (Some(operator.verifies.clone()), showing(Some(operator.token(name))));
            let (listen, data_dir) = (Some(free_address()), Some(dir.path().join(name)));
            let config = PeerConfig { listen, data_dir, keys, credentials, ..daemon(name, peers) };
            let mut options = PeerOptions::default();
            options.decider = Some(decider);
            Peer::start_with(config, options).await.unwrap()
        };
        let hub = start("hub", &[], Decider::ThisDaemon).await;
        let site = start("site", &Vec::from_iter(is_peer.then(|| url(&hub))), Decider::Url(url(&hub))).await;
        assert!(site.lease("job").await.unwrap().is_none());

        let admin = showing(Some(operator.signs.sign_with(&Grant::default(), Rights::ADMIN).unwrap()));
        let (route, body) = ("/v1/revocations?here_only=true", br#"{"user":"hub"}"#.to_vec());
        http::post_json(&admin, &url(&site), route, body, PATIENCE).await.unwrap();
        let own = site.lease("job").await;
        assert!(matches!(&own, Err(LeaseError::NoDecider(why)) if why.contains("revoked")), "{own:?}");
        let bearer = format!("Authorization: Bearer {}", operator.token("ada"));
        let headers = [bearer.as_str(), "If-None-Match: *"];
        assert_eq!(
            send(address(&site), "PUT /v1/doc/secret", &headers, "{}").await.summary(),
            "409 no_decider"
        );
        assert_eq!(hub.status().await.unwrap().documents, 0);
    }
}

#[tokio::test]
async fn a_stranger_is_not_shown_the_claims_of_a_hub() {
    let operator = Operator::with_public_keys();
    let hub = operator.hub(free_address(), Some(operator.token("hub"))).await;
    for proof in ["1".to_owned(), Operator::with_public_keys().token("site").to_string()] {
        let wants = format!("sync-wants-holder: {proof}");
        let headers = ["sync-probe: 1", "sync-challenge: x", wants.as_str()];
        let answer = send(address(&hub), "GET /sync", &headers, "").await;
        assert_eq!(answer.status, 401);
        assert!(answer.header("sync-token").is_empty());
    }
}
