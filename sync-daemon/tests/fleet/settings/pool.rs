//! The pool of connections, on servers with locked tables, few connections or unusual defaults.

use std::net::SocketAddr;
use std::process::Stdio;

use futures_util::future::join_all;
use serde_json::json;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

use super::{Pooler, member_at};
use crate::servers::{Fleet, Frozen};
use crate::support::{Process, address, get, merge, send, until};

const WAITING: &str = "FROM pg_stat_activity WHERE wait_event_type = 'Lock'";

fn count(fleet: &Fleet, rows: &str) -> usize {
    fleet.sql(&format!("SELECT count(*) {rows}")).parse().unwrap()
}

/// Locks the table of leases until the session is dropped. A member has to be running.
async fn lock_leases(fleet: &Fleet) -> Child {
    until("the member has taken its own lease", async || count(fleet, "FROM sync_records") > 0).await;
    let mut psql = Command::from(fleet.postgres.command("psql").unwrap());
    psql.args(["-Xq", "-d", &fleet.postgres.url()]).stdin(Stdio::piped()).kill_on_drop(true);
    let mut session = psql.spawn().unwrap();
    session.stdin.as_mut().unwrap().write_all(b"BEGIN; LOCK TABLE sync_records;\n").await.unwrap();
    let locks = "FROM pg_locks WHERE relation = 'sync_records'::regclass AND mode = 'AccessExclusiveLock' AND granted";
    until("the table is locked", async || count(fleet, locks) == 1).await;
    session
}

/// Three clients whose statements wait for the lock. Dropping them abandons the statements.
async fn blocked_clients(fleet: &Fleet, member: SocketAddr) -> Vec<TcpStream> {
    let mut clients = Vec::new();
    for _ in 0..3 {
        let mut client = TcpStream::connect(member).await.unwrap();
        client.write_all(b"GET /v1/lease/a HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
        clients.push(client);
    }
    until("the statements wait", async || count(fleet, WAITING) >= 3).await;
    clients
}

/// Statements went on waiting at the server after the member had given them up, until it had no connections left.
#[tokio::test(flavor = "multi_thread")]
async fn an_abandoned_statement_is_cancelled_at_the_server() {
    let Some(fleet) = Fleet::start() else { return };
    let pooler = Pooler::start(&fleet, 8).await;
    for store in [fleet.postgres.url()].into_iter().chain(pooler.as_ref().map(Pooler::url)) {
        let member = member_at(&fleet, &store).await.unwrap();
        let lock = lock_leases(&fleet).await;
        let clients = blocked_clients(&fleet, address(&member)).await;
        // The member's own jobs keep sending statements that wait for the same lock, so later ones must not count.
        let abandoned = format!("{WAITING} AND query_start < '{}'", fleet.sql("SELECT now()"));
        assert_ne!(count(&fleet, &abandoned), 0);
        drop(clients);
        until("the statements have ended", async || count(&fleet, &abandoned) == 0).await;
        drop(lock);
        assert_eq!(get(address(&member), "/v1/lease/a").await.status, 404);
        member.shutdown().await;
        fleet.sql("DELETE FROM sync_records");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_abandoned_statement_keeps_its_place_until_it_has_ended() {
    let Some(fleet) = Fleet::start() else { return };
    let member = member_at(&fleet, &format!("{}?pool_size=3", fleet.postgres.url())).await.unwrap();
    let readiness = async || get(address(&member), "/readyz").await.status;
    let lock = lock_leases(&fleet).await;
    let clients = blocked_clients(&fleet, address(&member)).await;
    // A stopped process does not act on a cancellation.
    let frozen = Frozen::new(fleet.sql(&format!("SELECT pid {WAITING}")).lines().map(str::to_owned));
    drop(clients);
    until("no place is left for other statements", async || readiness().await == 503).await;
    assert!(count(&fleet, "FROM pg_stat_activity WHERE application_name = 'sync-daemon'") <= 4);
    drop(frozen);
    // While the table is locked, the member's own jobs could take each place as it becomes free.
    drop(lock);
    until("the places are free again", async || readiness().await == 200).await;
}

/// A connection that the server refused counted as an outage, although the member had others.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_makes_do_with_fewer_connections_than_its_pool_has() {
    let Some(fleet) = Fleet::start() else { return };
    fleet.sql("CREATE USER app CONNECTION LIMIT 2; GRANT ALL ON SCHEMA public TO app");
    let (store, bus) = (fleet.postgres.url().replace("sync@", "app@"), fleet.redis.url());
    let member = Process::try_run(&["--store", &store, "--bus", &bus], &[]).await.unwrap();
    let to = member.address;
    let work = |worker: usize| async move {
        for round in 0..5 {
            assert_eq!(
                merge(to, &format!("d/{worker}/{round}?wait=60"), json!({"n": 1})).await,
                "201 durable"
            );
            assert_eq!(send(to, &format!("POST /v1/lease/l/{worker}?holder=h"), &[], "").await.status, 200);
        }
    };
    join_all((0..16).map(work)).await;
    let log = member.log();
    assert!(log.contains("fewer connections than pool_size") && !log.contains("is unavailable"), "{log}");
}

/// Lets four holders race for each of some leases, which one of them must get.
async fn race_for_leases(members: [SocketAddr; 2], folder: &str) {
    for lease in 0..20 {
        let acquire = |holder: usize| async move {
            let line = format!("POST /v1/lease/{folder}/{lease}?holder={holder}&ttl=600");
            send(members[holder % 2], &line, &[], "").await.status
        };
        let mut statuses = join_all((0..4).map(acquire)).await;
        statuses.sort_unstable();
        assert_eq!(statuses, [200, 409, 409, 409], "{folder}");
    }
}

/// The losers of a race got 503 if the server's default isolation level was stricter than PostgreSQL's.
#[tokio::test(flavor = "multi_thread")]
async fn leases_work_whatever_the_default_isolation_level_is() {
    let Some(fleet) = Fleet::start() else { return };
    let set_level =
        |level: &str| fleet.sql(&format!("ALTER ROLE sync SET default_transaction_isolation = '{level}'"));
    let start = async |store: &str| join_all([0, 1].map(|_| member_at(&fleet, store))).await.into_iter();
    set_level("serializable");
    let members = Vec::from_iter(start(&fleet.postgres.url()).await.map(Result::unwrap));
    race_for_leases([address(&members[0]), address(&members[1])], "direct").await;
    // A restore looks for this, to refuse a database that is in use.
    let polls = r"FROM pg_stat_activity WHERE state = 'idle' AND query ~ 'sync_(horizon|now|swap|commit)\('";
    until("the members are recognized", async || count(&fleet, polls) > 0).await;
    join_all(members.iter().map(|member| member.shutdown())).await;

    // The members keep their connections to the pooler while it gets sessions with another default.
    set_level("read committed");
    let Some(pooler) = Pooler::start(&fleet, 4).await else { return };
    let members = Vec::from_iter(start(&pooler.url()).await.map(Result::unwrap));
    let addresses = [address(&members[0]), address(&members[1])];
    race_for_leases(addresses, "before").await;
    set_level("repeatable read");
    let mut admin = fleet.postgres.command("psql").unwrap();
    admin.args(["-Xq", "-c", "RECONNECT", "-d", &format!("postgres://sync@{}/pgbouncer", pooler.address)]);
    assert!(admin.status().unwrap().success());
    race_for_leases(addresses, "after").await;
}
