//! End-to-end encrypted and signed documents, which sync through daemons that cannot read or forge them. This crate is
//! experimental, and has not been audited. `docs/apps/vaults.md` says what it protects against.
//!
//! ```
//! use sync_daemon_vault::{Role, Vault, VaultConfig};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! let mut config = VaultConfig::new("ws://127.0.0.1:7420", dir.path());
//! # config.daemons.clear();
//! let (vault, phrase) = Vault::create(config, "Ada").await?;
//! println!("Write these words down: {}", phrase.reveal());
//!
//! vault.transact(&"diary/today".parse()?, |tx| tx.text("body").insert(0, "Dear diary")).await?.into_value();
//! let invitation = vault.invite(Role::Writer, "Bob").await?;
//! println!("https://app.example/join#{}", invitation.reveal());
//! vault.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Read next
//!
//! 1. [`Vault::open`] opens the vault at the next start.
//! 2. [`Vault::join`] redeems an invitation on another device.
//! 3. [`Vault::recover`] and [`Vault::remove`] replace a lost device.
//! 4. [`Vault::problems`] says what keeps a document from syncing.
//! 5. [`crdt_vault`] explains how the documents are encrypted.

mod bridge;
mod carriers;
mod config;
mod error;
mod event;
mod files;
mod marks;
mod membership;
mod saved;
mod vault;

pub use config::VaultConfig;
pub use crdt_vault::{
    Access, Device, Fault, Id, Invitation, Member, Phrase, Role, Standing, VaultError, VaultId,
};
pub use error::Error;
pub use event::{Cause, Event, Problem};
pub use sync_daemon_client::{
    AccessToken, Credentials, DocInfo, DocPage, DocQuery, PeerError, PeerStatus, UserError, Written,
};
pub use vault::{Attachment, Vault};
