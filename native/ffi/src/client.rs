//! [`RawClient`]: a running client, and the calls on its documents by name.

use std::sync::Arc;
use std::time::Duration;

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Interest};
use serde_json::json;
use sync_daemon_client::{AccessToken, Client, ClientConfig, DocQuery, DroppedCopy, Phase, UserError};

use crate::closable::Closable;
use crate::content::Content;
use crate::document::RawDocument;
use crate::error::RawErrorKind::{Busy, Closed, Invalid};
use crate::error::Result;
use crate::opened::Registry;
use crate::shape::RawRule;
use crate::tasks::{RawStop, stoppable, whole};
use crate::token::TokenRequests;

/// How often a wait for all documents looks at their progress.
const PROGRESS_CHECK: Duration = Duration::from_millis(50);

/// The memory for closed documents. The client's own default would be too much for a phone.
const CACHE_BYTES: usize = 16 << 20;

/// The settings of a client.
#[derive(Debug, uniffi::Record)]
pub struct RawOptions {
    /// Where documents are saved. It is created if necessary.
    pub directory: String,
    /// The address of the daemon; without one, documents stay on the device.
    pub server: Option<String>,
    /// The name under which the daemon lists this client.
    pub name: String,
    /// The first access token.
    pub token: Option<String>,
    /// Further certificates to trust, in PEM format.
    pub authority: Option<Vec<u8>>,
    /// Whose local data this is. By default, it is the `sub` claim of the token.
    pub user: Option<String>,
}

/// A running client.
#[derive(Debug, uniffi::Object)]
pub struct RawClient {
    running: Closable<Arc<Running>>,
    closing: RawStop,
}

#[derive(Debug)]
struct Running {
    client: Client,
    documents: Registry,
    tokens: TokenRequests,
}

/// Starts a client, without waiting for the network.
#[uniffi::export]
pub async fn start_raw_client(options: RawOptions) -> Result<Arc<RawClient>> {
    if options.directory.is_empty() {
        return Err(Invalid.because("the directory of a client must not be empty"));
    }
    let tokens = TokenRequests::new(options.token.is_some());
    let mut config = ClientConfig::new(&options.name, "", Interest::default());
    config.daemons = Vec::from_iter(options.server);
    config.data_dir = Some(options.directory.into());
    config.credentials.access_token = options.token.as_deref().map(access_token);
    config.user = options.user;
    config.cache_bytes = CACHE_BYTES;
    config.authority_pem = options.authority;

    let client = whole(async { Ok(Client::start(config).await?) }).await?;
    let running = Arc::new(Running { client, documents: Registry::default(), tokens });
    Ok(Arc::new(RawClient { running: Closable::new("client", running), closing: RawStop::new() }))
}

impl RawClient {
    fn client(&self) -> Result<Client> {
        self.running.with(|running| Ok(running.client.clone()))
    }
}

#[uniffi::export]
impl RawClient {
    /// Opens a document, without waiting for the network. With `content`, the document must be new, and starts with that.
    pub async fn open_document(
        &self,
        name: String,
        initial: String,
        rules: Vec<RawRule>,
        content: Option<String>,
    ) -> Result<Arc<RawDocument>> {
        let running = self.running.get()?;
        let name: DocId = name.parse()?;
        let initial = Content::parse_initial(&initial)?;
        let content = content.as_deref().map(Content::parse).transpose()?;
        let open =
            async move { running.documents.open(&running.client, &name, initial, rules, content).await };
        Ok(Arc::new(RawDocument::new(whole(open).await?)))
    }

    /// The sorted names of the documents on this device that start with a prefix, without the deleted ones.
    pub async fn list_documents(&self, prefix: String) -> Result<Vec<String>> {
        let client = self.client()?;
        let mut query = DocQuery::starting_with(&prefix);
        query.limit = DocQuery::MAX_LIMIT;
        let list = async move {
            // The list comes from the store, and must show what the app has just done. If the store fails, it comes from memory.
            let _ = client.wait_all_saved().await;
            let mut names = Vec::new();
            loop {
                let page = client.list_docs(&query).await?;
                names.extend(page.docs.into_iter().filter(|doc| doc.kind != "deleted").map(|doc| doc.name));
                let Some(next) = page.next else { return Ok(names) };
                query.after = next;
            }
        };
        stoppable(None, list).await
    }

    /// Syncs all documents whose names start with a prefix, until the client closes.
    pub async fn subscribe(&self, prefix: String) -> Result<()> {
        let client = self.client()?;
        whole(async move { Ok(client.subscribe(with_prefix(prefix)).await?) }).await
    }

    /// Ends a subscription. The documents stay on the device.
    pub async fn unsubscribe(&self, prefix: String) -> Result<()> {
        let client = self.client()?;
        whole(async move { Ok(client.unsubscribe(with_prefix(prefix)).await?) }).await
    }

    /// Deletes a document on all devices. Returns `false` if this device had nothing to delete.
    pub async fn delete_document(&self, name: String) -> Result<bool> {
        let client = self.client()?;
        let name: DocId = name.parse()?;
        whole(async move { Ok(client.delete(&name).await?.is_some()) }).await
    }

    /// Frees the name of a deleted document. Returns `false` if this device knows no such document.
    pub async fn reuse_name(&self, name: String) -> Result<bool> {
        let client = self.client()?;
        let name: DocId = name.parse()?;
        whole(async move { Ok(client.reuse_name(&name).await?) }).await
    }

    /// Drops this device's copy of a document that is closed and synced.
    pub async fn forget(&self, name: String) -> Result<()> {
        let running = self.running.get()?;
        let name: DocId = name.parse()?;
        let forget = async move {
            // An open document must not lose its subscription to a call that then fails.
            if running.documents.has(&name).await {
                return Err(Busy.because(format_args!("{name} is open; close it first")));
            }
            running.client.unsubscribe(Interest::one(name.clone())).await?;
            Ok(running.client.forget(&name).await?)
        };
        whole(forget).await
    }

    /// The deleted documents in which this device had unsent edits, as the JSON of `[{id, name, value, droppedAt}]`.
    pub async fn dropped_copies(&self) -> Result<String> {
        let client = self.client()?;
        let list = async move {
            let mut listed = Vec::new();
            for DroppedCopy { name, id, dropped_ms, .. } in client.dropped_copies("").await? {
                let copy = client.read_dropped_copy(&name.parse()?, &id).await?;
                if let Some(doc) = copy.as_ref().and_then(AnyDoc::as_doc) {
                    let value = doc.value().to_json()?;
                    listed.push(json!({"id": id, "name": name, "value": value, "droppedAt": dropped_ms}));
                }
            }
            Ok(serde_json::to_string(&listed)?)
        };
        stoppable(None, list).await
    }

    /// Removes a dropped copy for good, and returns whether it existed.
    pub async fn discard_dropped_copy(&self, name: String, id: String) -> Result<bool> {
        let client = self.client()?;
        let name: DocId = name.parse()?;
        whole(async move { Ok(client.discard_dropped_copy(&name, &id).await?) }).await
    }

    /// The JSON of `{isConnected, isSynced, unsentEdits, error}`.
    pub async fn status(&self) -> Result<String> {
        let client = self.client()?;
        let status = async move {
            let progress = client.progress().await?;
            let daemon = client.peers().pop();
            let is_connected = daemon.as_ref().is_some_and(|daemon| daemon.connected);
            let status = json!({
                "isConnected": is_connected,
                "isSynced": progress.phase == Phase::Synced,
                "unsentEdits": progress.unsynced,
                "error": daemon.and_then(|daemon| daemon.error).filter(|_| !is_connected),
            });
            Ok(status.to_string())
        };
        stoppable(None, status).await
    }

    /// Waits until this device has all subscribed documents, and the daemon has all its edits.
    pub async fn wait_synced(&self, stop: Option<Arc<RawStop>>) -> Result<()> {
        let client = self.client()?;
        let wait = async move {
            loop {
                let progress = client.progress().await?;
                if progress.phase == Phase::Synced {
                    return Ok(());
                }
                // This call fails with the reason why the daemon does not take an edit.
                if progress.stranded > 0 {
                    client.is_delivered().await?;
                }
                tokio::time::sleep(PROGRESS_CHECK).await;
            }
        };
        stoppable(stop, wait).await
    }

    /// Sets the access token, and connects with it at once. Another user's token closes the client instead.
    pub fn set_token(&self, token: String) -> Result<()> {
        let running = self.running.get()?;
        let result = running.client.set_access_token(Some(access_token(&token)));
        if matches!(result, Err(UserError::Other)) {
            self.closing.stop();
        }
        result?;
        running.tokens.note_token();
        Ok(())
    }

    /// Waits until the app should be asked for a token. It fails with `Closed` when the client closes.
    pub async fn wait_token_needed(&self, stop: Option<Arc<RawStop>>) -> Result<()> {
        let running = self.running.get()?;
        let closed = self.closing.stopped();
        let wait = async move {
            tokio::select! {
                biased;
                () = closed => Err(Closed.because("the client has been closed")),
                needed = running.tokens.next(&running.client) => needed,
            }
        };
        stoppable(stop, wait).await
    }

    /// Waits until all edits are on disk, and closes the connection.
    pub async fn suspend_client(&self) -> Result<()> {
        let client = self.client()?;
        whole(async move { Ok(client.suspend().await?) }).await
    }

    /// Connects at once, and gives up the present connection.
    pub fn resume_client(&self) -> Result<()> {
        self.client()?.resume();
        Ok(())
    }

    /// Saves all edits, ends all streams and frees the directory. Later calls return the same result.
    pub async fn shut_down(&self) -> Result<()> {
        let client = self.client()?;
        self.closing.stop();
        whole(async move { Ok(client.shutdown().await?) }).await
    }

    /// Closes the client, and removes its user's data. It fails with `Busy` if that would lose changes, unless it is forced.
    pub async fn log_out(&self, force: bool) -> Result<()> {
        let client = self.client()?;
        let log_out =
            async move { Ok(if force { client.force_log_out().await } else { client.log_out().await }?) };
        whole(log_out).await.inspect(|()| self.closing.stop())
    }
}

/// A token that was read from a file often ends with a line break.
fn access_token(text: &str) -> AccessToken {
    text.trim().into()
}

fn with_prefix(prefix: String) -> Interest {
    Interest { prefixes: vec![prefix], names: Vec::new() }
}
