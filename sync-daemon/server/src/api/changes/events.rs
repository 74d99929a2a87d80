//! The feed as server-sent events.

use std::time::Duration;

use serde::Serialize;
use serde_json::json;
use sync_daemon_store::feed::{ChangePage, Cursor};
use tokio::time::Instant;

use super::reader::Reader;
use crate::api::event_stream::{self, Events, HEARTBEAT, HEARTBEAT_INTERVAL, data};
use crate::api::response::Response;

/// The most changes that are held for a client.
pub(super) const BATCH: usize = 256;
/// How often a client is told that its cursor has passed changes that are not for it.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// A response that sends the first page, and then everything that the reader finds.
pub(super) fn stream(reader: Reader, first: ChangePage) -> Response {
    event_stream::respond(&encode(&first), reader)
}

impl Events for Reader {
    async fn next_events(&mut self) -> Result<String, String> {
        let heartbeat = Instant::now() + HEARTBEAT_INTERVAL;
        while Instant::now() < heartbeat {
            match self.next(Instant::now() + PROGRESS_INTERVAL).await {
                Ok(Some(page)) => return Ok(encode(&page)),
                Ok(None) => {}
                Err(stop) => return Err(stop.to_string()),
            }
        }
        Ok(HEARTBEAT.to_owned())
    }
}

/// A page's changes, or its cursor if it has none. Some clients ignore the id of an event that has no data.
fn encode(page: &ChangePage) -> String {
    if page.changes.is_empty() {
        return format!("event: cursor\n{}", event(&page.cursor, &json!({"cursor": page.cursor})));
    }
    page.changes.iter().map(|change| event(&change.cursor, change)).collect()
}

fn event(id: &Cursor, value: &impl Serialize) -> String {
    format!("id: {id}\n{}", data(value))
}
