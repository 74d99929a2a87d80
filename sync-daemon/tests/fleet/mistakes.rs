//! What an operator is told after a mistake or during an outage.

use serde_json::json;
use sync_daemon::fleet::local::Postgres;
use tokio::process::Command;

use crate::settings::process::Logged;
use crate::support::{Fleet, Process, eventually, get, has_servers, merge};

/// The standard error of a command that fails.
async fn error_of(args: &[&str], variables: &[(&str, &str)]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_sync-daemon"));
    let output = command.args(args).envs(variables.iter().copied()).output().await.unwrap();
    assert!(!output.status.success(), "{args:?}");
    String::from_utf8(output.stderr).unwrap()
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
    let Some(mut postgres) = has_servers().then(|| Postgres::new().unwrap()) else { return };
    let mut active = Process::run(&["--store", &postgres.url()]).await;
    let standby = Process::run(&["--store", &postgres.url()]).await;
    let error = error_of(&["put", "a", "x=1", "--to", &standby.address.to_string()], &[]).await;
    assert!(error.contains("standby"), "{error}");

    assert_eq!(merge(active.address, "a", json!({"x": 1})).await, "201 durable");
    postgres.crash().unwrap();
    eventually("the outage is noticed", async || get(active.address, "/readyz").await.status == 503).await;
    assert_eq!(merge(active.address, "a?wait=0.1", json!({"x": 2})).await, "202 pending");
    let error =
        error_of(&["put", "new", "x=1", "--timeout", "30", "--to", &active.address.to_string()], &[]).await;
    assert!(error.contains("database"), "{error}");
    active.signal("TERM");
    assert_eq!(active.child.wait().await.unwrap().code(), Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn daemons_with_and_without_a_bus_warn_of_each_other() {
    let Some(fleet) = Fleet::start() else { return };
    let (store, bus) = (fleet.postgres.url(), fleet.redis.url());
    let with_bus = async || Logged::run(&["--store", &store, "--bus", &bus], &[]).await.unwrap();
    let warns = async |daemon: &Logged| {
        eventually("the daemon warns", async || daemon.output().contains("the same --bus")).await;
    };
    let first = with_bus().await;
    eventually("the bus is announced", async || {
        fleet.sql("SELECT count(*) FROM sync_records WHERE key = '\\x04'::bytea || 'bus'") == "1"
    })
    .await;
    let without = Logged::run(&["--store", &store], &[]).await.unwrap();
    warns(&without).await;
    warns(&with_bus().await).await;
    assert!(!first.output().contains("the same --bus"));
}
