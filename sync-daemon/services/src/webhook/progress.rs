//! [`Progress`]: the side records in which a webhook keeps its cursor and its failures.
//!
//! | key | value |
//! |---|---|
//! | `webhook/ID/cursor` | the cursor, as text |
//! | `webhook/ID/failed/NAME` | the [`Failure`] of the document `NAME`, as JSON |

use crdt::internal::sorted::SortedSet;
use crdt::sync::DocId;
use data_encoding::HEXLOWER;
use ring::digest;
use sync_daemon_engine::store_handle::StoreHandle;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::feed::Cursor;
use sync_daemon_store::storage::{SideWrite, Space, Swap};

use super::Webhook;
use super::schedule::{Checkpoint, Failure};
use crate::changes::Feed;

/// The keys of one webhook's records.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Progress {
    /// `webhook/ID`
    name: String,
    cursor_key: Vec<u8>,
    failure_prefix: Vec<u8>,
}

impl Progress {
    /// The id is a hash of the URL and the prefixes, so that the store holds no secret from the URL's query.
    pub(super) fn of(webhook: &Webhook) -> Self {
        let prefixes = SortedSet::from_iter(webhook.interest().prefixes);
        let identity = serde_json::json!([webhook.url.uri().to_string(), prefixes]).to_string();
        let id = HEXLOWER.encode(&digest::digest(&digest::SHA256, identity.as_bytes()).as_ref()[..16]);
        Progress {
            name: format!("webhook/{id}"),
            cursor_key: format!("webhook/{id}/cursor").into(),
            failure_prefix: format!("webhook/{id}/failed/").into(),
        }
    }

    /// Names the webhook among the daemons of a store.
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Makes a webhook that has no cursor yet start at the end of the feed. Of several daemons, the first decides.
    pub(super) async fn skip_existing(&self, store: &StoreHandle, feed: &Feed) -> Result<(), PeerError> {
        let cursor = feed.read_feed_end().await.map_err(|error| PeerError::Store(error.to_string()))?;
        let swap = Swap {
            space: Space::Cursors,
            key: self.cursor_key.clone(),
            old: None,
            new: cursor.to_string().into(),
        };
        store.storage()?.side_swap(swap).await.map(drop)
    }

    /// What was saved last. It is `None` for a new webhook, and also if a record cannot be parsed: starting again
    /// at the beginning of the feed misses nothing.
    pub(super) async fn load(
        &self,
        store: &StoreHandle,
    ) -> Result<Option<(Cursor, Vec<(DocId, Failure)>)>, PeerError> {
        let Some(cursor) = store.side_get(Space::Cursors, &self.cursor_key).await? else { return Ok(None) };
        let failures = store.side_scan(Space::Cursors, &self.failure_prefix, None, usize::MAX).await?;
        let parse_failure = |(key, value): &(Vec<u8>, Vec<u8>)| {
            let doc = str::from_utf8(key.strip_prefix(self.failure_prefix.as_slice())?).ok()?.parse().ok()?;
            Some((doc, serde_json::from_slice(value).ok()?))
        };
        let cursor = str::from_utf8(&cursor).ok().and_then(|text| text.parse().ok());
        Ok(cursor.zip(failures.iter().map(parse_failure).collect()))
    }

    pub(super) async fn save(&self, store: &StoreHandle, checkpoint: &Checkpoint) -> Result<(), PeerError> {
        let cursor =
            SideWrite::Put(Space::Cursors, self.cursor_key.clone(), checkpoint.cursor.to_string().into());
        let failures = checkpoint.failures.iter().map(|(doc, failure)| {
            let key = [&self.failure_prefix, doc.as_str().as_bytes()].concat();
            match failure {
                Some(failure) => {
                    SideWrite::Put(Space::Cursors, key, serde_json::to_vec(failure).unwrap_or_default())
                }
                None => SideWrite::Delete(Space::Cursors, key),
            }
        });
        store.side_write(failures.chain([cursor]).collect()).await
    }
}
