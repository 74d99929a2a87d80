//! The commands that use only the HTTP API: `status` and `get`.

use std::time::Duration;

use anyhow::bail;
use clap::Args;
use hyper::{Method, StatusCode};
use sync_daemon::internal::command::to_pointer;
use sync_daemon::internal::http;
use sync_daemon::{
    BusStatus, Compaction, ExpiringPrefix, FleetStatus, LinkStatus, PeerStatus, Status, VersionToken,
};

use super::backup::progress::count;
use super::client::Client;
use super::convergence::{self, carries_all_of};
use super::{SUCCESS, WRITE_NOT_RECEIVED};
use crate::output::{self, errln, escape, outln};

/// The extra time that a daemon gets to respond after it has waited for a write.
const RESPONSE_GRACE: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sync-daemon status
  sync-daemon status --cluster --to 127.0.0.1:7421

With --cluster, the table shows the digest of each document on each daemon. A cell is empty if the daemon \
does not replicate that document. A large cluster has a row for each daemon instead. The exit code is 3 if:
  - two daemons have different versions of a document,
  - a daemon is missing or unreachable, or
  - a daemon has a failed or unavailable store, a crashed task or quarantined documents.")]
pub(crate) struct StatusArgs {
    /// Query every daemon that is reachable through this one, and check that they have converged
    #[arg(long)]
    cluster: bool,
    /// Send the access token to the daemons that --cluster cannot ask through their links.
    /// Daemons report their own addresses, so
    /// use this only if you trust everyone who can add a daemon
    #[arg(long, requires = "cluster")]
    share_token: bool,
    /// Print the status as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    client: Client,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sync-daemon get notes/a
  sync-daemon get notes/a title
  sync-daemon get notes/a --covers TOKEN --to 127.0.0.1:7421

Strings are printed without quotes, and all other values as JSON. Control characters in a string are \
escaped on a terminal, but written unchanged to a pipe or file.")]
pub(crate) struct GetArgs {
    /// Name of the document
    doc: String,
    /// Value to print: key, map/key, or a JSON Pointer such as /list/0 [default: the whole document]
    #[arg(value_name = "PATH")]
    part: Option<String>,
    /// Wait until the daemon has received a write, given the token that `put`, `rm` or `edit` printed for it
    /// on any daemon. Exits with code 5 after --timeout seconds (at most 60)
    #[arg(long, value_name = "TOKEN")]
    covers: Option<VersionToken>,
    /// Show formatting: texts as runs or deltas, and rich text or Yjs XML as the JSON of ProseMirror
    #[arg(long)]
    rich: bool,
    /// Print strings as JSON too, with quotes
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    client: Client,
}

pub(crate) async fn status(args: StatusArgs) -> anyhow::Result<u8> {
    if args.cluster {
        return convergence::check(&args.client, args.share_token, args.json).await;
    }
    let status = args.client.status().await?;
    if args.json {
        output::json(&status)?;
        return Ok(SUCCESS);
    }
    let store =
        if status.store == "ok" && !status.quarantined.is_empty() { "damaged" } else { &status.store };
    outln!("{} at {}, uptime {} s, store {store}", status.name, status.address, status.uptime_ms / 1000)?;
    if let Some(cluster) = &status.cluster {
        outln!("cluster {cluster}")?;
    }
    if let Some(device) = &status.device {
        outln!("device id {device}")?;
    }
    if let Some(fleet) = &status.fleet {
        outln!("{}", describe_fleet(fleet))?;
    }
    if status.read_only {
        outln!("read-only: the writes of clients are refused")?;
    }
    if !carries_all_of(&status, "") {
        outln!("replicates only: {}", [&*status.prefixes, &*status.names].concat().join(", "))?;
    }
    if let Some(failure) = &status.failure {
        outln!("restart required: {failure}")?;
    }
    for peer in status.peers.iter().filter(|peer| !peer.connected) {
        outln!("{}", describe_outage(peer))?;
    }
    super::members::show_missing(&status.members)?;
    for problem in status.mesh_problems.iter().chain(&describe_links(&status)) {
        outln!("warning: {problem}")?;
    }
    if !status.withheld.is_empty() {
        outln!(
            "warning: in the last ten minutes, edits under the ids of other users were refused in {}. After a restore with --strict-authors, run with --allow-relay",
            status.withheld.join(", ")
        )?;
    }
    if !status.deletion_conflicts.is_empty() {
        outln!(
            "warning: this daemon keeps {}, but a linked peer has deleted unrelated documents with those names. Run `reuse --copy NAME` to sync one, or `delete NAME`",
            status.deletion_conflicts.join(", ")
        )?;
    }
    if let Some(warning) = describe_dropped(&status) {
        outln!("warning: {warning}")?;
    }
    for next in status.expiring.iter().take(MAX_EXPIRING) {
        outln!("{}", describe_expiry(next))?;
    }
    for warning in &status.copies {
        outln!("warning: {warning}")?;
    }
    for what in &status.quarantined {
        outln!("quarantined: {what}")?;
    }
    for stuck in &status.stuck {
        outln!("stuck: {} does not sync with {}: {}", stuck.doc, stuck.peer, stuck.cause)?;
    }
    let unlisted =
        status.links.iter().map(|link| link.stuck).sum::<usize>().saturating_sub(status.stuck.len());
    if unlisted > 0 {
        outln!("stuck: {unlisted} more")?;
    }
    for what in &status.early {
        outln!("delayed by clock skew until the daemon's clock catches up: {what}")?;
    }
    let row = |link: &LinkStatus| {
        vec![
            link.name.clone(),
            link.role.clone(),
            link.address.clone(),
            if link.dialed { "outgoing" } else { "incoming" }.to_owned(),
            describe_lag(link.behind, link.lag_ms),
            format!("{} B", link.traffic.bytes_out),
            format!("{} B", link.traffic.bytes_in),
        ]
    };
    let header = ["peer", "role", "address", "direction", "behind", "sent", "received"];
    let mut links = Vec::from_iter(&status.links);
    links.sort_by_cached_key(|link| super::natural::key(&link.name));
    output::table(&header, links.into_iter().map(row))?;
    if status.in_mesh {
        super::members::show_table(&status.all_members())?;
    }
    super::devices::show(&status.devices)?;
    outln!("{}", describe_clients(&status))?;
    let mib = |bytes: usize| bytes.div_ceil(1 << 20);
    outln!(
        "{}{}, {} in memory, using about {} MiB{}",
        count(status.documents as u64, "document"),
        if status.fleet.is_some() { " in use here (`docs` lists the database)" } else { "" },
        status.in_memory,
        mib(status.memory_bytes),
        if status.cache_bytes == usize::MAX {
            String::new()
        } else {
            format!(" of the {} MiB cache", mib(status.cache_bytes))
        }
    )?;
    if status.compaction.done > 0 || status.compaction.waiting > 0 {
        let Compaction { waiting, done, bytes_before, bytes_after } = status.compaction;
        let documents = count(done, "document");
        outln!("compacted {documents} from {bytes_before} B to {bytes_after} B; {waiting} pending")?;
    }
    Ok(SUCCESS)
}

/// How many of the prefixes that expire next are shown.
const MAX_EXPIRING: usize = 3;

fn describe_expiry(ExpiringPrefix { prefix, in_ms, .. }: &ExpiringPrefix) -> String {
    let units = [("d", 86_400_000), ("h", 3_600_000), ("min", 60_000)];
    let (unit, size) = units.into_iter().find(|(_, size)| *in_ms >= 2 * size).unwrap_or(("s", 1_000));
    match in_ms.div_ceil(size) {
        0 => format!("expires: {prefix}, as soon as this daemon is in sync with a peer"),
        count => format!("expires: {prefix} in {count} {unit}, unless somebody writes there"),
    }
}

/// Says which daemons were refused because of their release, and which links carry no revocations.
pub(super) fn describe_links(status: &Status) -> Vec<String> {
    let too_old = status.too_old.iter().map(|daemon| {
        format!("{daemon} was refused in the last ten minutes, because it needs release 0.6.0 or a later one")
    });
    let bare = status.links.iter().filter(|link| link.bare).map(|link| {
        format!(
            "revocations do not cross the link to {}. If a proxy is in between, let it pass on the headers that start with sync-",
            link.name
        )
    });
    too_old.chain(bare).collect()
}

/// Says which dropped copies a daemon keeps, if any.
pub(super) fn describe_dropped(status: &Status) -> Option<String> {
    (status.dropped_copies > 0).then(|| {
        format!(
            "deletions have dropped edits in {} (copies kept: {}). Run `dropped export NAME` to save one, and then `dropped discard NAME`",
            status.dropped_documents.join(", "),
            status.dropped_copies
        )
    })
}

/// Says what part a daemon plays on its database.
fn describe_fleet(fleet: &FleetStatus) -> String {
    match &fleet.bus {
        None if fleet.standby => "standby: another daemon is active on the database".to_owned(),
        None => "active: without a bus, other daemons on the database are standbys".to_owned(),
        Some(BusStatus { outage: Some(reason), .. }) => {
            format!("member of a fleet, bus unavailable: {reason}")
        }
        Some(BusStatus { channels, messages_in, messages_out, dropped, .. }) => format!(
            "member of a fleet, bus ok: {}; {} received, {messages_out} published \
             and {dropped} dropped since the start",
            count(*channels, "channel"),
            count(*messages_in, "message")
        ),
    }
}

/// Says why a configured peer is down, for how long, and what it has missed.
fn describe_outage(peer: &PeerStatus) -> String {
    let name = peer.name.as_ref().map(|name| format!("{name}, ")).unwrap_or_default();
    let down = describe_duration(sync_daemon::wall_clock_ms().saturating_sub(peer.since_ms));
    format!("{peer} ({name}down for {down}, behind by {})", describe_lag(peer.behind, peer.lag_ms))
}

fn describe_lag(events: u64, ms: u64) -> String {
    if ms < 1000 { format!("{events} events") } else { format!("{events} events, {}", describe_duration(ms)) }
}

pub(super) fn describe_duration(ms: u64) -> String {
    match ms / 1000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    }
}

/// The number of clients by protocol, and their traffic.
fn describe_clients(status: &Status) -> String {
    let total = status.clients.values().copied().fold(0, usize::saturating_add);
    let connected = status.clients.iter().filter(|(_, count)| **count > 0);
    let kinds: Vec<String> = connected.map(|(protocol, count)| format!("{count} {protocol}")).collect();
    let kinds = if kinds.is_empty() { String::new() } else { format!(" ({})", kinds.join(", ")) };
    let (sent, received) = (status.client_traffic.bytes_out, status.client_traffic.bytes_in);
    let clients = count(total as u64, "client");
    format!("{clients}{kinds}; {sent} B sent to clients and {received} B received since the start")
}

pub(crate) async fn get(args: GetArgs) -> anyhow::Result<u8> {
    let (mut path, timeout) = (format!("/v1/doc/{}", http::encode_percent(&args.doc)), args.client.timeout());
    if let Some(token) = &args.covers {
        let token = http::encode_percent(&token.to_string());
        path = format!("{path}?covers={token}&wait={}", timeout.as_secs_f64());
    }
    if args.rich {
        path += if args.covers.is_some() { "&view=rich" } else { "?view=rich" };
    }
    // With `--covers`, the daemon may use up the whole timeout before it responds.
    let grace = if args.covers.is_some() { RESPONSE_GRACE } else { Duration::ZERO };
    let (status, body) = args.client.request(Method::GET, &path, timeout + grace).await?;
    if args.covers.is_some() && status == StatusCode::SERVICE_UNAVAILABLE {
        errln!("error: {}: {}", args.doc, body.trim());
        return Ok(WRITE_NOT_RECEIVED);
    }
    if !status.is_success() {
        bail!("{}: {}{}", escape(&args.doc), escape(body.trim()), args.client.token_hint(status));
    }
    let value = super::json::parse_document(&body)?;
    let part = args.part.as_deref().unwrap_or_default();
    let pointer = if part.is_empty() || part.starts_with('/') { part.to_owned() } else { to_pointer(part) };
    let Some(part) = value.pointer(&pointer) else { bail!("{} has no value at {part}", args.doc) };
    match part {
        serde_json::Value::String(text) if !args.json => output::data(text)?,
        part => output::json(part)?,
    }
    Ok(SUCCESS)
}
