use serde_json::{Value, json};
use sync_daemon_engine::access::Granted;
use sync_daemon_engine::neighbours::Topic;
use sync_daemon_engine::testing::{daemon, start};

use super::*;
use crate::auth::{AuthOptions, Authenticator, Grant};

/// The names in the reports that a hub keeps, once a site that may write `pattern` has sent it its own and `others`.
async fn kept_of(pattern: &str, others: impl Fn(&str) -> Vec<Value>) -> Vec<String> {
    let (hub, site) = (start(daemon()).await, start(daemon()).await);
    let topology = Topology::start(&hub.engine);
    let authenticator =
        Authenticator::new(None, &AuthOptions::default(), None, None, &Arc::default()).unwrap();
    let grant = Grant { write: vec![pattern.to_owned()], daemon: true, ..Grant::default() };
    let mut changes = site.engine.neighbours().changes();
    let (near, far) = tokio::io::duplex(1 << 16);
    let (dialed, accepted) = tokio::join!(
        site.engine.streams().connect(near, Granted::everything()),
        hub.engine.streams().accept(far, authenticator.grant(&grant).unwrap()),
    );
    tokio::spawn(dialed.unwrap().run());
    tokio::spawn(accepted.unwrap().run());
    changes.next().await;

    let mut reports = others(&topology.id);
    reports.push(json!({"id": site.config().id.to_string(), "name": "site", "from a later release": 1}));
    let neighbour = site.engine.neighbours().all().remove(0);
    neighbour.ask(Topic::<_, ()>::new("reports"), &reports).await.unwrap();
    let mut names = Vec::from_iter(topology.of_others().into_iter().map(|report| report.name));
    names.sort();
    names
}

#[tokio::test(start_paused = true)]
async fn a_limited_daemon_speaks_only_for_itself() {
    let hearsay = |_: &str| vec![json!({"id": "other", "name": "hearsay"})];
    assert_eq!(kept_of("notes/*", hearsay).await, ["site"]);
    assert_eq!(kept_of("*", hearsay).await, ["hearsay", "site"]);
}

#[tokio::test(start_paused = true)]
async fn a_report_is_dropped_if_it_is_huge_or_ancient_or_about_its_receiver() {
    let odd = |hub: &str| {
        vec![
            json!({"id": "huge", "name": "x".repeat(1 << 20)}),
            json!({"id": "old", "name": "old", "figures": {"age_ms": u64::MAX}}),
            json!({"id": hub, "name": "impostor"}),
        ]
    };
    assert_eq!(kept_of("*", odd).await, ["site"]);
}
