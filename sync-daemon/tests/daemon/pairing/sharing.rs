//! Changes to pairings, and the rights of limited devices.

use super::*;

async fn command(peer: &Peer, args: &[&str]) -> String {
    program(args).to(address(peer)).run().await.success()
}

#[tokio::test]
async fn a_prefix_is_added_by_both_sides_and_withdrawn_by_one() {
    let (home, laptop) = (start("home").await, start("laptop").await);
    pair(&home, &laptop, &writing("notes/*")).await;
    write(&laptop, "photos/private", "x").await;
    command(&home, &["share", "laptop", "--write", "photos/*"]).await;
    until_says(address(&laptop), &["status"], 0, "home offers photos/*").await;
    until_says(address(&home), &["status", "--cluster"], 0, "CONVERGED").await;
    assert!(!holds(&home, "photos/private", "x").await);

    command(&laptop, &["share", "home", "--write", "photos/*"]).await;
    arrives(&home, "photos/private", "x").await;
    write(&home, "notes/a", "before").await;
    arrives(&laptop, "notes/a", "before").await;

    let narrower = program(&["share", "laptop", "--withdraw", "notes/a"]).to(address(&home)).run().await;
    narrower.fails(1, "a wider pattern");
    command(&home, &["share", "laptop", "--withdraw", "notes/"]).await;
    write(&home, "notes/a", "after").await;
    until_says(address(&home), &["status", "--cluster"], 0, "CONVERGED").await;
    assert!(!holds(&laptop, "notes/a", "after").await);
    assert!(home.devices()[0].offered.is_empty());
}

#[tokio::test]
async fn only_the_maker_of_the_ticket_can_make_the_other_side_a_mirror() {
    let (home, laptop) = (start("home").await, start("laptop").await);
    pair(&home, &laptop, &Grant { write: vec!["a/*".into(), "b/*".into()], ..Grant::default() }).await;
    command(&laptop, &["share", "home", "--read", "a/*"]).await;
    command(&home, &["share", "laptop", "--read", "b/*"]).await;
    until("the laptop mirrors b/", async || laptop.devices()[0].mirrored == ["b/*"]).await;
    assert!(matches!(laptop.delete(&id("b/1")).await, Err(PeerError::Mirrored)));
    until_says(address(&home), &["status"], 0, "does not take this daemon's edits in a/*").await;
    assert!(home.devices()[0].mirrored.is_empty());
}

#[tokio::test]
async fn a_reader_gets_the_edits_of_its_source_through_a_relay() {
    let (home, relay, laptop) = (start("home").await, start("relay").await, start("laptop").await);
    pair(&home, &relay, &everything()).await;
    pair(&home, &laptop, &reading("news/*")).await;
    // This cuts the direct link, while the laptop still takes home for its source.
    home.unpair_here_only("laptop").await.unwrap();
    write(&home, "news/a", "x").await;
    pair(&laptop, &relay, &everything()).await;
    arrives(&laptop, "news/a", "x").await;
}

#[tokio::test]
async fn only_a_device_that_may_write_stops_a_daemon_from_deciding() {
    let (home, display) = (start("home").await, start("display").await);
    pair(&home, &display, &reading("news/*")).await;
    write(&home, "news/a", "x").await;
    arrives(&display, "news/a", "x").await;
    assert!(home.decides());
    pair(&home, &display, &writing("news/*")).await;
    assert!(!home.decides());
    home.unpair("display").await.unwrap();
    assert!(home.decides());
}

#[tokio::test]
async fn a_limited_device_receives_revocations_and_cannot_issue_them() {
    for grant in [writing("notes/*"), reading("*")] {
        let (office, branch) = (start("office").await, start("branch").await);
        pair(&office, &branch, &grant).await;
        command(&branch, &["revoke", "--here-only", "--user", "boss"]).await;
        command(&office, &["revoke", "--user", "eve"]).await;
        until_says(address(&branch), &["revoke", "--list"], 0, "eve").await;
        assert!(!command(&office, &["revoke", "--list"]).await.contains("boss"));
    }
}

#[tokio::test]
async fn a_device_is_banned_from_a_daemon_that_it_is_not_paired_with() {
    let (home, laptop, phone) = (start("home").await, start("laptop").await, start("phone").await);
    pair(&laptop, &phone, &everything()).await;
    let lost = laptop.devices().remove(0);
    pair(&home, &laptop, &everything()).await;
    command(&home, &["revoke", "--device", lost.short_id()]).await;
    until_says(address(&phone), &["status"], 0, "the device has been revoked").await;
    assert_refused(phone.join(&home.pair(&everything()).await.unwrap()).await, "has been revoked");
    assert_eq!(home.devices().len(), 1);
}

#[tokio::test]
async fn tickets_are_listed_and_cancelled() {
    let (home, laptop) = (start("home").await, start("laptop").await);
    let made = program(&["pair", "--write", "notes"]).to(address(&home)).run().await;
    made.says(0, "shares nothing under notes/");
    let open = home.tickets().remove(0);
    assert!(command(&home, &["pair", "--list"]).await.contains(&open.id));
    command(&home, &["pair", "--cancel", &open.id]).await;
    assert_refused(laptop.join(&made.success().parse().unwrap()).await, "has been cancelled");
    assert!(home.tickets().is_empty());
}

#[tokio::test]
async fn a_limited_maker_undoes_only_its_own_revocations_and_takes_none() {
    let (home, laptop, shop) = (start("home").await, start("laptop").await, start("shop").await);
    let list = ["revoke", "--list"];
    pair(&home, &laptop, &everything()).await;
    pair(&shop, &laptop, &reading("menu/*")).await;
    command(&home, &["revoke", "--user", "eve"]).await;
    until_says(address(&laptop), &list, 0, "eve").await;

    command(&shop, &["revoke", "--user", "eve"]).await;
    command(&shop, &["revoke", "--undo", "--user", "eve"]).await;
    command(&shop, &["revoke", "--user", "boss"]).await;
    until_says(address(&laptop), &list, 0, "boss").await;
    assert!(command(&laptop, &list).await.contains("eve"));

    shop.shutdown().await;
    let revoked = program(&["revoke", "--user", "mallory"]).to(address(&laptop)).run().await;
    revoked.fails(1, "shop has not answered, and may take no revocations");
    until_says(address(&home), &list, 0, "mallory").await;
}

#[tokio::test]
async fn the_revocations_of_a_limited_maker_follow_its_documents_and_concern_no_others() {
    let mut options = PeerOptions::default();
    options.devices.listen = Some("127.0.0.1:0".parse().unwrap());
    let home =
        Peer::start_with(PeerConfig { keys: Some(keys()), ..daemon("home", &[]) }, options).await.unwrap();
    let (office, laptop) = (start("office").await, start("laptop").await);
    pair(&home, &laptop, &everything()).await;
    pair(&office, &laptop, &writing("work/*")).await;
    let is_refused = async |prefix: &str| {
        let grant = Grant { sub: Some("eve".into()), ..writing(&format!("{prefix}*")) };
        let header = format!("authorization: Bearer {}", keys().sign(&grant).unwrap());
        send(address(&home), &format!("GET /v1/docs?prefix={prefix}"), &[&header], "").await.status == 401
    };

    command(&office, &["revoke", "--user", "eve"]).await;
    until("the revocation arrives", async || is_refused("work/").await).await;
    assert!(!is_refused("photos/").await);

    command(&office, &["share", "laptop", "--write", "photos/*"]).await;
    command(&laptop, &["share", "office", "--write", "photos/*"]).await;
    until("it covers the new prefix", async || is_refused("photos/").await).await;

    command(&office, &["revoke", "--undo", "--user", "eve"]).await;
    until("the undo arrives", async || !is_refused("work/").await).await;
}

#[tokio::test]
async fn a_ban_by_the_short_id_takes_effect_beyond_a_limited_pairing() {
    let (home, laptop, lost) = (start("home").await, start("laptop").await, start("lost").await);
    pair(&laptop, &lost, &everything()).await;
    let lost_id = laptop.devices().remove(0).id;
    pair(&home, &laptop, &writing("notes/*")).await;
    write(&home, "notes/a", "before").await;
    arrives(&lost, "notes/a", "before").await;

    command(&home, &["revoke", "--device", &lost_id[..12]]).await;
    until("the link ends", async || !lost.devices()[0].connected).await;
    write(&home, "notes/a", "after").await;
    arrives(&laptop, "notes/a", "after").await;
    assert!(!holds(&lost, "notes/a", "after").await);
}
