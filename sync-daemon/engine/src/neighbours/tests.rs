use std::time::Duration;

use super::*;
use crate::access::Granted;
use crate::engine::Settings;
use crate::testing::{Running, daemon, start};
use crate::wire::{LAST_PART, MORE_PARTS};

const ECHO: Topic<String, String> = Topic::new("echo");

/// Links two daemons of which the second answers, and returns the first one's handle to it.
async fn pair(settings: Settings) -> (Running, Running, Neighbour) {
    let site = start(settings).await;
    let hub = start(daemon()).await;
    hub.engine.neighbours().answer(ECHO, |_, text: String| async move {
        if text == "wait" {
            std::future::pending::<()>().await;
        }
        Ok(text)
    });
    let mut changes = site.engine.neighbours().changes();
    let (near, far) = tokio::io::duplex(1 << 16);
    let (dialed, accepted) = tokio::join!(
        site.engine.streams().connect(near, Granted::everything()),
        hub.engine.streams().accept(far, Granted::everything()),
    );
    tokio::spawn(dialed.unwrap().run());
    tokio::spawn(accepted.unwrap().run());
    changes.next().await;
    let neighbour = site.engine.neighbours().all().remove(0);
    (site, hub, neighbour)
}

async fn bytes_of(peer: &Running) -> u64 {
    let traffic = peer.status(0).await.link_traffic();
    traffic.bytes_in + traffic.bytes_out
}

#[tokio::test(start_paused = true)]
async fn a_long_question_counts_in_the_traffic_and_against_the_limit() {
    let (site, _hub, neighbour) =
        pair(Settings { bandwidth_limit: Some(10_000), no_compression: true, ..daemon() }).await;
    let text = "x".repeat(1_000_000);
    let began = tokio::time::Instant::now();
    assert_eq!(neighbour.ask(ECHO, &text).await.unwrap(), text);
    assert!(began.elapsed() > Duration::from_secs(190));
    assert!(bytes_of(&site).await > 2_000_000);
}

#[tokio::test(start_paused = true)]
async fn a_wrong_question_is_refused_and_the_link_stays() {
    let (_site, _hub, neighbour) = pair(daemon()).await;
    let unknown = neighbour.ask(Topic::<(), ()>::new("later"), &()).await.unwrap_err();
    assert_eq!(unknown.to_string(), "this daemon answers no questions about \"later\"");
    let mistyped = neighbour.ask(Topic::<u8, ()>::new("echo"), &1).await.unwrap_err();
    assert!(mistyped.to_string().starts_with("the question is not valid"));
    assert_eq!(neighbour.ask(ECHO, &"a".to_owned()).await.unwrap(), "a");
}

#[tokio::test(start_paused = true)]
async fn an_open_question_holds_up_no_other_and_ends_with_its_link() {
    let (site, _hub, neighbour) = pair(daemon()).await;
    let slow = "wait".to_owned();
    let (open, ()) = tokio::join!(neighbour.ask(ECHO, &slow), async {
        assert_eq!(neighbour.ask(ECHO, &"a".to_owned()).await.unwrap(), "a");
        neighbour.disconnect("the test is over");
    });
    assert!(matches!(open, Err(AskError::Ended)));
    assert!(site.engine.neighbours().all().is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_idle_link_stays_up_on_few_bytes() {
    for (keepalive, bytes_per_hour) in [(None, 3_000), (Some(Duration::from_mins(5)), 800)] {
        let (site, _hub, neighbour) = pair(Settings { keepalive, ..daemon() }).await;
        tokio::time::sleep(Duration::from_secs(10)).await;
        let before = bytes_of(&site).await;
        tokio::time::sleep(Duration::from_hours(3)).await;
        let used = bytes_of(&site).await - before;
        assert!(used < 3 * bytes_per_hour, "{used} bytes with {keepalive:?}");
        assert!(neighbour.ask(ECHO, &String::new()).await.is_ok());
    }
}

#[test]
fn malformed_and_endless_messages_are_errors() {
    for text in ["", "ask 1 echo", "ask 1\n", "ok x\n", "maybe 1\n"] {
        let (_channel, mut inbox) = Channel::new();
        assert!(inbox.receive(&[text.as_bytes(), &[LAST_PART]].concat()).is_err(), "{text:?}");
    }
    let (_channel, mut inbox) = Channel::new();
    let part = vec![MORE_PARTS; 1 << 20];
    let taken = (0..100).take_while(|_| inbox.receive(&part).is_ok()).count();
    assert_eq!(taken, 17);
}
