//! A short-lived replica of one document, synced with a daemon. The commands that write and `watch` use it.

use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use crdt::doc::{AnyDoc, Value};
use crdt::sync::{DocId, Document, Interest, Kind};
use crdt::{Doc, VersionVector};
use hyper::{Method, StatusCode};
use sync_daemon::{Event, Outcome, Peer, PeerConfig, PeerError, Phase, Token, WriteConcern};
use tokio::sync::broadcast::error::RecvError;

use super::client::Client;
use super::path::{check_depth, to_pointer};
use crate::output::{self, escape, outln};

/// How often to ask a daemon why a write is not durable yet. A healthy daemon acknowledges a write sooner.
const HEALTH_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The options of the commands that write.
#[derive(Clone, Debug, Args)]
pub(super) struct WriteArgs {
    /// Wait until this many daemons have the write on disk: a number, majority or all. The last two require a
    /// daemon that runs with --cluster-size
    #[arg(long, value_name = "N", default_value = "1", value_parser = parse_write_concern)]
    disks: WriteConcern,
    #[command(flatten)]
    client: Client,
}

fn parse_write_concern(text: &str) -> Result<WriteConcern, String> {
    match (text, text.parse()) {
        ("majority", _) => Ok(WriteConcern::Majority),
        ("all", _) => Ok(WriteConcern::All),
        (_, Ok(n @ 1..=1000)) => Ok(WriteConcern::N(n)),
        _ => Err("expected a number from 1 to 1000, majority, or all".to_owned()),
    }
}

/// An in-memory peer that has synced one document with a daemon.
pub(super) struct Session {
    peer: Peer,
    doc: DocId,
    client: Client,
    /// The number of daemons that must have a write on disk.
    disks: usize,
}

impl Session {
    /// Opens a session that only follows the document.
    pub(super) async fn open_for_reading(doc: &str, client: Client) -> anyhow::Result<Session> {
        Session::connect(doc, WriteArgs { disks: WriteConcern::N(1), client }).await
    }

    /// Opens a session for a [`Doc`], which need not exist yet.
    pub(super) async fn open(doc: &str, args: WriteArgs) -> anyhow::Result<Session> {
        let session = Session::connect(doc, args).await?;
        if session.kind().await? == Some(Kind::TYPED) {
            bail!(
                "{} is a typed document without named fields; a counter or a set is changed with `add` and `rm`",
                session.doc
            );
        }
        session.peer.open(&session.doc, Kind::DOC).await?;
        Ok(session)
    }

    /// Connects to the daemon and waits for its current version of the document.
    pub(super) async fn connect(
        doc: &str,
        WriteArgs { disks, client }: WriteArgs,
    ) -> anyhow::Result<Session> {
        let doc: DocId = doc.parse()?;
        for (prefix, library) in [("automerge:", "Automerge"), ("yjs/", "Yjs")] {
            if doc.as_str().starts_with(prefix) {
                bail!(
                    "{doc} is in {library} format: `get` reads it, but only {library} clients can edit or watch it"
                );
            }
        }
        let disks = match disks {
            WriteConcern::N(disks) => disks,
            quorum => {
                let cluster_size = client.status().await?.cluster_size;
                let Some(WriteConcern::N(disks)) = cluster_size.map(|size| quorum.in_cluster(size)) else {
                    bail!(
                        "the daemon does not know the cluster size: pass a number to --disks, \
                         or start the daemon with --cluster-size"
                    )
                };
                disks
            }
        };
        let config = PeerConfig {
            credentials: client.credentials(),
            dial_backoff_max: Duration::from_millis(500),
            // The daemon has checked the timestamps already, and this machine's clock may be the wrong one.
            max_drift: Duration::MAX,
            ..PeerConfig::app("command line", client.address(), Interest::one(doc.clone()))
        };
        let peer = Peer::start(config).await?;
        let mut events = peer.events();
        let rejected = async {
            loop {
                match events.recv().await {
                    Ok(Event::TurnedAway { reason, .. }) => return reason,
                    Err(RecvError::Closed) => return "the client has shut down".to_owned(),
                    _ => {}
                }
            }
        };
        let synced = tokio::select! {
            synced = tokio::time::timeout(client.timeout(), peer.wait_synced(&doc)) => synced,
            reason = rejected => {
                // A failed TLS handshake counts as unreachable, as it does for the commands that use HTTP.
                client.without_token().request(Method::GET, "/healthz", client.timeout()).await?;
                bail!("cannot connect to the daemon at {}: {reason}", client.host())
            }
        };
        let Ok(synced) = synced else {
            if matches!(peer.progress().await?.phase, Phase::Offline | Phase::Connecting) {
                let cause = peer.status().await?.peers.into_iter().find_map(|peer| peer.error);
                return Err(client.unreachable(cause.map(anyhow::Error::msg)).into());
            }
            bail!("timed out loading {doc} from {}; use --timeout to wait longer", client.host());
        };
        if let Err(PeerError::NotCarried { carried }) = &synced {
            bail!(
                "the daemon at {} does not carry {doc}, but only {}; nothing was written",
                client.host(),
                escape(carried)
            );
        }
        synced?;
        Ok(Session { peer, doc, client, disks })
    }

    pub(super) fn peer(&self) -> &Peer {
        &self.peer
    }

    pub(super) fn doc(&self) -> &DocId {
        &self.doc
    }

    /// The kind of the document, or `None` if it does not exist.
    pub(super) async fn kind(&self) -> anyhow::Result<Option<Kind>> {
        Ok(self.peer.read_any(&self.doc, AnyDoc::kind).await?)
    }

    /// Fails if one of these paths is too deep, or has a parent that exists and is not a map.
    pub(super) async fn check_parents(&self, paths: Vec<String>) -> anyhow::Result<()> {
        check_depth(&paths)?;
        let find_non_map = move |doc: &Doc| {
            let is_map =
                |path: &str| doc.get(&to_pointer(path)).is_none_or(|value| matches!(value, Value::Map(_)));
            let mut parents =
                paths.iter().flat_map(|path| path.match_indices('/').filter_map(|(end, _)| path.get(..end)));
            parents.find(|parent| !is_map(parent)).map(ToOwned::to_owned)
        };
        if let Some(parent) = self.peer.read(&self.doc, find_non_map).await?.flatten() {
            bail!("{parent} is not a map and cannot contain keys; remove it with `rm` first");
        }
        Ok(())
    }

    /// Like [`write_any`](Self::write_any), for a [`Doc`].
    pub(super) async fn write<R: Send + 'static>(
        &self,
        edit: impl FnOnce(&mut Doc, u64) -> R + Send + 'static,
    ) -> anyhow::Result<R> {
        self.write_any(Kind::DOC, |doc, now| Ok(edit(doc.as_doc_mut().ok_or(PeerError::OtherKind)?, now)))
            .await
    }

    /// Applies an edit, waits until enough daemons have it on disk, and prints its token for `get --covers`.
    pub(super) async fn write_any<R: Send + 'static>(
        &self,
        kind: Kind,
        edit: impl FnOnce(&mut AnyDoc, u64) -> anyhow::Result<R> + Send + 'static,
    ) -> anyhow::Result<R> {
        let before = self.peer.version(&self.doc).await?;
        let written = self.peer.edit_any(&self.doc, kind, edit).await?;
        let value = written.value?;
        if written.version == before {
            outln!("nothing to change in {}", self.doc)?;
            return Ok(value);
        }
        let (disks, timeout) = (self.disks, self.client.timeout());
        let concern = if disks == 1 { WriteConcern::Local } else { WriteConcern::N(disks) };
        let saved = self.peer.wait_for(&self.doc, &written.version, concern, timeout);
        let outcome = tokio::select! {
            biased;
            outcome = saved => outcome,
            reason = self.storage_unavailable(), if disks == 1 => bail!(
                "the daemon at {} has the write in memory only, but will still replicate it: {reason}",
                self.client.host()
            ),
        };
        if let Err(PeerError::ReadOnly { .. }) = outcome {
            bail!(
                "you may read {} but not write to it; nothing was written at {}",
                self.doc,
                self.client.host()
            );
        }
        let durable_at = match outcome? {
            Outcome::Pending { by } if by.is_empty() => {
                bail!(
                    "timed out waiting for the daemon to acknowledge the write; it may or may not have been saved"
                )
            }
            Outcome::Pending { by } => bail!(
                "saved in {}, but durable on {} of {disks} disks so far; replication continues in the background",
                self.doc,
                by.len()
            ),
            Outcome::Acked { by } if by.len() > 1 => format!("{} daemons", by.len()),
            Outcome::Acked { .. } => self.client.host().to_owned(),
        };
        // The token needs only the new events: a peer that has them also has their causal history.
        let new: VersionVector = written.version.since(&before).map(|span| (span.replica, span.to)).collect();
        self.peer.shutdown().await;
        // If the output fails, the error must say that the write has succeeded, so that nobody repeats it.
        let saved = format!("saved in {}, durable at {durable_at}", self.doc);
        output::line(&saved).and_then(|()| outln!("token {}", Token::from(new))).context(saved)?;
        Ok(value)
    }

    /// Completes, with the reason, once the daemon has received all writes and reports that it cannot store
    /// them.
    async fn storage_unavailable(&self) -> String {
        let client = self.client.without_token();
        loop {
            tokio::time::sleep(HEALTH_POLL_INTERVAL).await;
            if !self.peer.progress().await.is_ok_and(|progress| progress.unsynced == 0) {
                continue;
            }
            match client.request(Method::GET, "/readyz", client.timeout()).await {
                Ok((StatusCode::SERVICE_UNAVAILABLE, reason)) => return escape(reason.trim()),
                Ok((_, body)) if body.contains("in memory only") => {
                    return "the daemon was started with --in-memory".to_owned();
                }
                _ => {}
            }
        }
    }
}
