//! What an operator is told after a mistake or during an outage.

use serde_json::json;

use crate::servers::{Fleet, has_servers};
use crate::support::{Process, get, merge, program, until};

/// The standard error of a command that fails.
async fn error_of(args: &[&str], variables: &[(&str, &str)]) -> String {
    program(args).envs(variables).run().await.result().unwrap_err()
}

#[tokio::test]
async fn usage_errors_hide_passwords_and_name_variables() {
    for url in ["postgres://sync:s3/cret@127.0.0.1:1/db", "postgres://127.0.0.1:1/db?password=s3cret"] {
        let errors = [
            error_of(&["run", url], &[]).await,
            error_of(&["get", "a", "--to", url], &[]).await,
            error_of(&["get", "a"], &[("SYNC_TO", url)]).await,
        ];
        assert!(errors.iter().all(|error| !error.contains("cret")), "{errors:?}");
    }
    let error =
        error_of(&["run", "--data-dir", "data"], &[("SYNC_STORE", "postgres://127.0.0.1:1/db")]).await;
    assert!(error.contains("SYNC_STORE is set"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn put_names_the_cause_and_a_stop_that_drops_edits_fails() {
    let Some(mut postgres) = has_servers().then(crate::servers::postgres) else { return };
    let mut active = Process::run(&["--store", &postgres.url()]).await;
    let standby = Process::run(&["--store", &postgres.url()]).await;
    let error = error_of(&["put", "a", "x=1", "--to", &standby.address.to_string()], &[]).await;
    assert!(error.contains("standby"), "{error}");

    assert_eq!(merge(active.address, "a", json!({"x": 1})).await, "201 durable");
    postgres.crash().unwrap();
    until("the outage is noticed", async || get(active.address, "/readyz").await.status == 503).await;
    assert_eq!(merge(active.address, "a?wait=0.1", json!({"x": 2})).await, "202 pending");
    let error =
        error_of(&["put", "new", "x=1", "--timeout", "30", "--to", &active.address.to_string()], &[]).await;
    assert!(error.contains("database"), "{error}");
    active.signal("TERM");
    assert_eq!(active.exit_code().await, Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn daemons_with_and_without_a_bus_warn_of_each_other() {
    let Some(fleet) = Fleet::start() else { return };
    let (store, bus) = (fleet.postgres.url(), fleet.redis.url());
    let with_bus = async || Process::try_run(&["--store", &store, "--bus", &bus], &[]).await.unwrap();
    let warns = async |daemon: &Process| {
        until("the daemon warns", async || daemon.log().contains("the same --bus")).await;
    };
    let first = with_bus().await;
    until("the bus is announced", async || {
        fleet.sql("SELECT count(*) FROM sync_records WHERE key = '\\x04'::bytea || 'bus'") == "1"
    })
    .await;
    let without = Process::try_run(&["--store", &store], &[]).await.unwrap();
    warns(&without).await;
    warns(&with_bus().await).await;
    assert!(!first.log().contains("the same --bus"));
}
