//! The commands that change a running daemon: `peers` and `reload`.

use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use hyper::{Method, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sync_daemon::MemberStatus;
use sync_daemon::internal::{ReloadReport, http};

use super::client::Client;
use super::{SUCCESS, members};
use crate::output::{self, errln, outln};

const ROUTE: &str = "/v1/peers";

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// List, add or remove the peers that a running daemon dials, or retire a member
    #[command(subcommand)]
    Peers(PeersCommand),
    /// Make a daemon reload its configuration, as SIGHUP does, and show the result
    Reload(Options),
}

#[derive(Debug, Subcommand)]
pub(super) enum PeersCommand {
    /// List the dialed peers with the state of each link, and the members
    #[command(alias = "ls")]
    List(Options),
    /// Start to dial a peer. It is remembered across reloads and restarts
    Add(PeerArgs),
    /// Stop dialing a peer, and close the link to it
    #[command(alias = "rm")]
    Remove(PeerArgs),
    /// Forget a member that is gone for good. In a mesh, all members forget it
    Retire(RetireArgs),
}

#[derive(Debug, Args)]
pub(super) struct RetireArgs {
    /// Name or id of the missing member, as `status` shows it
    member: String,
    #[command(flatten)]
    options: Options,
}

#[derive(Debug, Args)]
pub(super) struct PeerArgs {
    /// Address of the peer: ws://host:port or wss://host
    url: String,
    #[command(flatten)]
    options: Options,
}

#[derive(Debug, Args)]
pub(super) struct Options {
    /// Print the daemon's answer as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    pub(super) client: Client,
}

#[derive(Deserialize)]
struct DialedPeer {
    url: String,
    connected: bool,
    error: Option<String>,
    source: String,
    #[serde(default)]
    ignored: bool,
}

#[derive(Deserialize)]
struct List {
    peers: Vec<DialedPeer>,
    #[serde(default)]
    members: Vec<MemberStatus>,
}

#[derive(Deserialize)]
struct Changed {
    peer: DialedPeer,
    /// Whether an added peer is remembered on disk.
    #[serde(default)]
    saved: bool,
}

#[derive(Deserialize)]
struct Retired {
    member: MemberStatus,
}

pub(super) async fn run(command: Command) -> anyhow::Result<u8> {
    match command {
        Command::Peers(PeersCommand::List(options)) => list(&options).await,
        Command::Peers(PeersCommand::Add(args)) => add(&args).await,
        Command::Peers(PeersCommand::Remove(args)) => remove(&args).await,
        Command::Peers(PeersCommand::Retire(args)) => retire(&args).await,
        Command::Reload(options) => reload(&options).await,
    }?;
    Ok(SUCCESS)
}

async fn list(options: &Options) -> anyhow::Result<()> {
    let answer = options.client.request(Method::GET, ROUTE, options.client.timeout()).await?;
    let Some(List { peers, members }) = options.read(answer)? else { return Ok(()) };
    if !peers.is_empty() {
        show_dialed(peers)?;
    } else if members.is_empty() {
        outln!("this daemon dials no peers; `sync-daemon status` shows those that have dialed it")?;
    } else {
        outln!("this daemon dials no peers that were configured or added")?;
    }
    if !members.is_empty() {
        members::show_table(&members)?;
    }
    Ok(())
}

fn show_dialed(peers: Vec<DialedPeer>) -> anyhow::Result<()> {
    let rows = peers.into_iter().map(|peer| {
        let state = match peer.error {
            _ if peer.connected => "connected".to_owned(),
            _ if peer.ignored => "ignored: this daemon's own address".to_owned(),
            Some(error) => format!("down: {error}"),
            None => "connecting".to_owned(),
        };
        vec![peer.url, peer.source, state]
    });
    Ok(output::table(&["peer", "source", "state"], rows)?)
}

async fn add(PeerArgs { url, options }: &PeerArgs) -> anyhow::Result<()> {
    let client = &options.client;
    let answer = client.send_json(Method::POST, ROUTE, &json!({ "url": url }), client.timeout()).await?;
    let is_new = answer.0 == StatusCode::CREATED;
    let Some(Changed { peer, saved }) = options.read(answer)? else { return Ok(()) };
    if !is_new {
        return Ok(outln!("{} is dialed already", peer.url)?);
    }
    outln!("added {}; `sync-daemon peers list` shows whether it is connected", peer.url)?;
    if !saved {
        errln!("note: the daemon has no data directory, so it forgets this peer when it stops");
    }
    Ok(())
}

async fn remove(PeerArgs { url, options }: &PeerArgs) -> anyhow::Result<()> {
    let path = format!("{ROUTE}?url={}", http::encode_percent(url));
    let answer = options.client.request(Method::DELETE, &path, options.client.timeout()).await?;
    let Some(Changed { peer, .. }) = options.read(answer)? else { return Ok(()) };
    outln!("removed {}", peer.url)?;
    if peer.source == "configured" {
        errln!(
            "note: delete this peer from the configuration too, or the next reload or restart dials it again"
        );
    }
    Ok(())
}

async fn retire(RetireArgs { member, options }: &RetireArgs) -> anyhow::Result<()> {
    let path = format!("{ROUTE}?member={}", http::encode_percent(member));
    let answer = options.client.request(Method::DELETE, &path, options.client.timeout()).await?;
    let Some(Retired { member }) = options.read(answer)? else { return Ok(()) };
    Ok(outln!("retired {}; it becomes a member again if it connects", member.name)?)
}

async fn reload(options: &Options) -> anyhow::Result<()> {
    let answer = options.client.request(Method::POST, "/v1/reload", options.client.timeout()).await?;
    if answer.0 == StatusCode::UNPROCESSABLE_ENTITY {
        bail!("the daemon keeps its old configuration: {}", output::escape(answer.1.trim()));
    }
    let Some::<ReloadReport>(report) = options.read(answer)? else { return Ok(()) };
    for change in &report.applied {
        outln!("{change}")?;
    }
    for change in &report.needs_restart {
        outln!("{change}, which needs a restart")?;
    }
    let is_unchanged = report.applied.is_empty() && report.needs_restart.is_empty();
    Ok(outln!(
        "reloaded the configuration{}",
        if is_unchanged { " and the files that it names; no setting has changed" } else { "" }
    )?)
}

impl Options {
    /// Parses a successful answer. With `--json`, prints it instead and returns `None`.
    pub(super) fn read<T: DeserializeOwned>(
        &self,
        (status, body): (StatusCode, String),
    ) -> anyhow::Result<Option<T>> {
        if !status.is_success() {
            bail!(self.client.refused(status, &body));
        }
        let unexpected =
            || format!("unexpected response from {}; is it a sync-daemon?", self.client.address());
        if self.json {
            output::json(&serde_json::from_str::<Value>(&body).with_context(unexpected)?)?;
            return Ok(None);
        }
        serde_json::from_str(&body).with_context(unexpected).map(Some)
    }
}
