use std::time::Duration;

use sync_daemon_engine::engine::Settings;
use sync_daemon_engine::testing::{Running, daemon, start};

use super::*;
use crate::auth::revocations::Target;
use crate::auth::{AuthOptions, Grant};

struct FullTrust;

impl Pairings for FullTrust {
    fn takes_revocations(&self, _: &str) -> bool {
        true
    }

    fn accepted_revocations(&self, _: &str, entries: Vec<Entry>) -> Vec<Entry> {
        entries
    }
}

struct Daemon {
    running: Running,
    authenticator: Authenticator,
}

impl Daemon {
    async fn start() -> Daemon {
        let running = start(Settings { no_compression: true, ..daemon() }).await;
        let authenticator =
            Authenticator::new(None, &AuthOptions::default(), None, None, &Arc::default()).unwrap();
        let engine = &running.engine;
        spawn(&authenticator, FullTrust, engine.neighbours(), engine.peers(), engine.tasks());
        Daemon { running, authenticator }
    }

    /// Dials `hub` as the user "site", who may write `pattern` there. An app's stream would carry none, so this side takes it for a device.
    async fn dial(&self, hub: &Daemon, pattern: &str) {
        let grant = Grant { write: vec![pattern.to_owned()], daemon: true, ..Grant::default() };
        let of_hub = self.authenticator.grant(&grant).unwrap();
        let of_site = hub.authenticator.grant(&Grant { sub: Some("site".to_owned()), ..grant }).unwrap();
        let (near, far) = tokio::io::duplex(1 << 16);
        let (dialed, accepted) = tokio::join!(
            self.running.engine.streams().connect(near, of_hub),
            hub.running.engine.streams().accept(far, of_site),
        );
        tokio::spawn(dialed.unwrap().with_device("hub".to_owned()).run());
        tokio::spawn(accepted.unwrap().run());
        settle().await;
    }

    fn revoke(&self, user: &str) {
        self.authenticator.revocations().revoke(Target::user(user), None).unwrap();
    }

    fn refuses(&self, user: &str) -> bool {
        self.authenticator.revocations().in_force().iter().any(|entry| entry.target == Target::user(user))
    }

    async fn bytes(&self) -> u64 {
        let traffic = self.running.status(0).await.link_traffic();
        traffic.bytes_in + traffic.bytes_out
    }
}

async fn settle() {
    tokio::time::sleep(Duration::from_secs(10)).await;
}

#[tokio::test(start_paused = true)]
async fn a_list_crosses_once_and_then_only_its_changes_do() {
    let hub = Daemon::start().await;
    let site = Daemon::start().await;
    for number in 0..100 {
        hub.revoke(&format!("{number:0250}"));
    }
    let list_bytes = hub.authenticator.revocations().export().len() as u64;
    site.dial(&hub, "*").await;
    assert_eq!(site.authenticator.revocations().in_force().len(), 100);

    site.revoke("eve");
    settle().await;
    assert!(hub.refuses("eve"));

    site.dial(&hub, "*").await;
    assert!(site.bytes().await < 2 * list_bytes);
}

#[tokio::test(start_paused = true)]
async fn a_limited_daemon_reads_the_list_and_cannot_change_it() {
    let hub = Daemon::start().await;
    let site = Daemon::start().await;
    site.revoke("boss");
    site.dial(&hub, "notes/*").await;
    hub.revoke("eve");
    settle().await;
    assert!(site.refuses("eve"));
    assert!(!hub.refuses("boss"));
}

#[tokio::test(start_paused = true)]
async fn a_revocation_that_ends_its_own_link_is_the_last_to_cross_it() {
    let hub = Daemon::start().await;
    let site = Daemon::start().await;
    site.dial(&hub, "*").await;
    site.revoke("site");
    settle().await;
    assert!(hub.refuses("site"));

    site.revoke("boss");
    hub.revoke("eve");
    settle().await;
    assert!(!hub.refuses("boss"));
    assert!(!site.refuses("eve"));
}
