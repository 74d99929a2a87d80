//! A large document is stored once, as a compact delta. Members of release 0.6.0 store that as a copy in another column.

use serde_json::{Value, json};
use sync_daemon::Peer;

use crate::servers::Fleet;
use crate::support::{address, id, merge, send, shows, until, within};

const COPIES: &str = "SELECT count(compact) FROM sync_deltas";
const FIRST_ROW: &str = "SELECT md5(deltas) FROM sync_deltas WHERE name = 'large' AND seq = 1";

/// Writes the document `large` in one commit, and returns its content.
async fn write_large(fleet: &Fleet) -> Value {
    let text = || String::from_iter(std::iter::repeat_with(fastrand::alphanumeric).take(64));
    let entries = Vec::from_iter((0..1_500).map(|n| (format!("key {n}"), text())));
    let content = Value::from_iter(entries.clone());
    let writer = fleet.member("writer").await;
    let doc = id("large");
    let edit = writer.transact(&doc, move |tx| {
        for (key, text) in &entries {
            tx.put(key, text.as_str());
        }
    });
    let written = edit.await.unwrap();
    within("the edit is durable", writer.wait_durable(&doc, &written.version)).await.unwrap();
    writer.shutdown().await;
    content
}

/// Starts a member that reads the document, and waits until it has compacted the only row.
async fn convert(fleet: &Fleet, content: &Value) -> Peer {
    let original = fleet.sql(FIRST_ROW);
    let member = fleet.member("converter").await;
    shows(address(&member), "large", content.clone()).await;
    until("the row is replaced", async || fleet.sql(FIRST_ROW) != original).await;
    member
}

/// Leaves the document as release 0.6.0 does: its row has the original delta, and the compact one as a copy.
async fn convert_to_copy(fleet: &Fleet, content: &Value) {
    fleet.sql("CREATE TABLE original AS SELECT deltas FROM sync_deltas WHERE name = 'large'");
    convert(fleet, content).await.shutdown().await;
    fleet.sql("UPDATE sync_deltas SET compact = deltas, deltas = (SELECT deltas FROM original) WHERE name = 'large'");
    assert_eq!(fleet.sql(COPIES), "1");
}

async fn a_new_member_shows(fleet: &Fleet, content: &Value) {
    let reader = fleet.member("reader").await;
    shows(address(&reader), "large", content.clone()).await;
    reader.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_row_of_an_earlier_database_becomes_compact_and_gets_no_copy() {
    let Some(fleet) = Fleet::start() else { return };
    let mut content = write_large(&fleet).await;
    fleet.sql("ALTER TABLE sync_deltas DROP compact");
    let member = convert(&fleet, &content).await;
    assert_eq!(fleet.sql(COPIES), "0");

    // A member that finds the row compact leaves it as it is.
    let place = "SELECT ctid FROM sync_deltas WHERE name = 'large' AND seq = 1";
    let converted = fleet.sql(place);
    assert_eq!(merge(address(&member), "large", json!({"key 0": 1})).await, "200 durable");
    content["key 0"] = json!(1);
    a_new_member_shows(&fleet, &content).await;
    assert_eq!(fleet.sql(place), converted);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_removes_the_copy() {
    let Some(fleet) = Fleet::start() else { return };
    let content = write_large(&fleet).await;
    convert_to_copy(&fleet, &content).await;
    let member = fleet.member("deleter").await;
    assert_eq!(send(address(&member), "DELETE large", &[], "").await.text(), "durable\n");
    assert_eq!(fleet.sql(COPIES), "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_copy_or_the_original_suffices_and_later_commits_apply_to_both() {
    let Some(fleet) = Fleet::start() else { return };
    let mut content = write_large(&fleet).await;
    convert_to_copy(&fleet, &content).await;
    let member = fleet.member("editor").await;
    assert_eq!(merge(address(&member), "large", json!({"key 0": 1})).await, "200 durable");
    content["key 0"] = json!(1);
    member.shutdown().await;

    for column in ["deltas", "compact"] {
        let flip = format!(
            "UPDATE sync_deltas SET {column} = set_byte({column}, 99, get_byte({column}, 99) # 1) WHERE seq = 1"
        );
        fleet.sql(&flip);
        a_new_member_shows(&fleet, &content).await;
        fleet.sql(&flip);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erasure_removes_the_copy() {
    let Some(fleet) = Fleet::start() else { return };
    let content = write_large(&fleet).await;
    convert_to_copy(&fleet, &content).await;
    let member = fleet.member("editor").await;
    assert_eq!(merge(address(&member), "rest", json!({"n": 1})).await, "201 durable");
    member.shutdown().await;

    // This is how every release installs what an erasure has left. The row keeps its number.
    let erase = "SELECT sync_compact('large', 1, 1, version, deltas) FROM sync_deltas WHERE name = 'rest'";
    assert_eq!(fleet.sql(erase), "t");
    assert_eq!(fleet.sql(COPIES), "0");
    a_new_member_shows(&fleet, &json!({"n": 1})).await;
}
