//! Versions: saved states of a document, which can be read, compared and restored.
//!
//! A version is kept in the store of the peer that saved it, and does not replicate. Restoring one makes a new
//! edit, which does. The members of a fleet share one store, and so all versions.
//!
//! ```
//! use sync_daemon::versions::{VersionQuery, View};
//! use sync_daemon::{Peer, PeerConfig};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! let peer = Peer::start(PeerConfig { data_dir: Some(dir.path().into()), ..PeerConfig::new("daemon") }).await?;
//! let note = "notes/a".parse()?;
//! peer.transact(&note, |tx| tx.put("title", "Plan")).await?.into_value();
//! peer.create_version(&note, "draft").await?;
//! peer.transact(&note, |tx| tx.put("title", "Oops")).await?.into_value();
//!
//! let patch = peer.compare_versions(&note, "draft", None, View::Plain).await?;
//! assert_eq!(patch.to_string(), r#"[{"op":"replace","path":"/title","value":"Oops"}]"#);
//!
//! let restored = peer.restore_version(&note, "draft").await?;
//! assert_eq!(peer.read(&note, |doc| doc.get("/title")).await?, Some(Some("Plan".into())));
//!
//! // The state before the restore was saved as a version too.
//! let undo = restored.value.expect("the restore has changed the document");
//! assert_eq!(peer.read_version(&note, &undo.id).await?.value().to_string(), r#"{"title":"Oops"}"#);
//!
//! peer.delete_version(&note, "draft").await?;
//! assert_eq!(peer.list_versions(&note, &VersionQuery::default()).await?.versions, [undo]);
//! # peer.shutdown().await;
//! # Ok(())
//! # }
//! ```

pub use sync_daemon_services::versions::{
    MAX_BEFORE_RESTORE, MAX_NAME_BYTES, MAX_NAMED, MAX_PERIODIC, Patch, Reason, VersionError, VersionInfo,
    VersionOptions, VersionPage, VersionQuery, View,
};
