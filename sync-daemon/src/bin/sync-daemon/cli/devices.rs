//! The commands that pair daemons: `pair`, `join`, `share` and `unpair`.

mod describe;

use std::io::{IsTerminal, Read};
use std::time::Duration;

use anyhow::{Context, anyhow};
use clap::{Args, Subcommand};
use hyper::Method;
use qrcode::render::unicode::Dense1x2;
use qrcode::{EcLevel, QrCode};
use serde::Deserialize;
use serde_json::json;
use sync_daemon::internal::http;
use sync_daemon::{DeviceStatus, OpenTicket, Ticket};
use sync_daemon_store::platform::private;

use super::SUCCESS;
use super::backup::progress::date;
use super::client::Client;
use super::peers::Options;
use crate::output::{self, errln, outln};
pub(super) use describe::show;
use describe::{describe_grant, note_ended, note_single_documents, show_open_steps};

const TICKETS: &str = "/v1/tickets";
const ROUTE: &str = "/v1/devices";
/// The least time for the daemon to try all addresses of a ticket.
const JOIN_TIMEOUT: Duration = Duration::from_mins(2);
/// The least time for the daemon to ask the others whether access remains.
pub(super) const CHECK_TIMEOUT: Duration = Duration::from_secs(20);
const MAX_INPUT: u64 = 64 << 10;

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Print a ticket with which a daemon on another machine can join this one
    Pair(PairArgs),
    /// Pair with the daemon that has printed a ticket, and sync with it from now on
    Join(JoinArgs),
    /// Change which documents are shared with a paired device
    Share(ShareArgs),
    /// Forget a paired device, and stop it from syncing through other daemons too
    Unpair(UnpairArgs),
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  sync-daemon pair                      Share all documents
  sync-daemon pair --write 'notes/*'    Share only these
  sync-daemon join TICKET               On the other machine

Only the ticket goes to standard output.")]
pub(super) struct PairArgs {
    /// Let the device read a document, but not change it. A trailing * matches all names with that prefix. Can be
    /// repeated
    #[arg(long, value_name = "PATTERN", value_parser = pattern, value_delimiter = ',')]
    read: Vec<String>,
    /// Let the device read, change and delete documents. Can be repeated [default: *, unless --read is given]
    #[arg(long, value_name = "PATTERN", value_parser = pattern, value_delimiter = ',')]
    write: Vec<String>,
    /// Lifetime of the ticket, at most 7d. The pairing itself does not expire
    #[arg(long = "for", value_name = "DURATION", value_parser = crdt_input::duration, default_value = "10m")]
    lifetime: Duration,
    /// Show the QR code even if standard error is not a terminal
    #[arg(long)]
    qr: bool,
    /// List the tickets that can still be used, instead of making one
    #[arg(long, conflicts_with_all = ["read", "write", "cancel"])]
    list: bool,
    /// Cancel the ticket with this id, as --list shows it
    #[arg(long, value_name = "ID", conflicts_with_all = ["read", "write"])]
    cancel: Option<String>,
    #[command(flatten)]
    options: Options,
}

#[derive(Debug, Args)]
pub(super) struct JoinArgs {
    /// The ticket that `pair` has printed, or - to read it from standard input
    #[arg(required = true)]
    ticket: Vec<String>,
    /// Also look for the other device here, such as at a forwarded port. Can be repeated
    #[arg(long = "address", value_name = "HOST:PORT", value_parser = sync_daemon::internal::check_device_address)]
    addresses: Vec<String>,
    /// Succeed even if the ticket shares less than before, and the rest may still pass through other daemons
    #[arg(long)]
    here_only: bool,
    #[command(flatten)]
    options: Options,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("change").required(true).multiple(true), after_help = "\
Examples:
  sync-daemon share laptop --write 'photos/*'      Offer another folder
  sync-daemon share home --write 'photos/*'        Accept it, on the laptop
  sync-daemon share laptop --withdraw 'notes/*'    Stop sharing a folder at once")]
pub(super) struct ShareArgs {
    /// Name or id of the device, as `status` shows it
    device: String,
    /// Let the device read these documents, but not change them. Can be repeated
    #[arg(long, value_name = "PATTERN", value_parser = pattern, value_delimiter = ',', group = "change")]
    read: Vec<String>,
    /// Let the device read, change and delete these documents. This also accepts its offer of them. Can be repeated
    #[arg(long, value_name = "PATTERN", value_parser = pattern, value_delimiter = ',', group = "change")]
    write: Vec<String>,
    /// Stop sharing these documents. Both sides keep their copies. Can be repeated
    #[arg(long, value_name = "PATTERN", value_parser = pattern, value_delimiter = ',', group = "change")]
    withdraw: Vec<String>,
    /// Succeed even if the device may still get the withdrawn documents through other daemons
    #[arg(long)]
    here_only: bool,
    #[command(flatten)]
    options: Options,
}

#[derive(Debug, Args)]
pub(super) struct UnpairArgs {
    /// Name or id of the device, as `status` shows it
    device: String,
    /// End only this pairing, even if the device goes on syncing through other daemons
    #[arg(long)]
    here_only: bool,
    #[command(flatten)]
    options: Options,
}

#[derive(Deserialize)]
struct Made {
    ticket: String,
    addresses: Vec<String>,
    saved: bool,
}

#[derive(Deserialize)]
struct Tickets {
    tickets: Vec<OpenTicket>,
}

#[derive(Default, Deserialize)]
struct Paired {
    devices: Vec<DeviceStatus>,
}

#[derive(Deserialize)]
struct Changed {
    device: DeviceStatus,
    #[serde(default)]
    banned: bool,
    saved: bool,
}

pub(super) async fn run(command: Command) -> anyhow::Result<u8> {
    match command {
        Command::Pair(PairArgs { list: true, options, .. }) => list_tickets(&options).await,
        Command::Pair(PairArgs { cancel: Some(id), options, .. }) => cancel_ticket(&id, &options).await,
        Command::Pair(args) => pair(args).await,
        Command::Join(args) => join(args).await,
        Command::Share(args) => share(args).await,
        Command::Unpair(args) => unpair(args).await,
    }?;
    Ok(SUCCESS)
}

async fn pair(PairArgs { read, mut write, lifetime, qr, options, .. }: PairArgs) -> anyhow::Result<()> {
    private::tighten_stdout();
    if read.is_empty() && write.is_empty() {
        write.push("*".to_owned());
    }
    let body = json!({ "read": read, "write": write, "lifetime": lifetime.as_secs_f64() });
    let answer = options.client.send_json(Method::POST, TICKETS, &body, options.client.timeout()).await?;
    let Some(Made { ticket, addresses, saved }) = options.read(answer)? else { return Ok(()) };
    if qr || std::io::stderr().is_terminal() {
        show_qr_code(&ticket)?;
    }
    errln!(
        "On the other machine, run `sync-daemon join` with this ticket within {}:",
        describe_time(lifetime)
    );
    outln!("{ticket}")?;
    errln!("It works once, for whoever has it. That device may then {},", describe_grant(&read, &write));
    errln!(
        "and is trusted to pass on the edits of others. It will look for this one at {}.",
        addresses.join(", ")
    );
    note_single_documents(&read, &write);
    note_unless_saved(saved);
    Ok(())
}

async fn list_tickets(options: &Options) -> anyhow::Result<()> {
    let answer = options.client.request(Method::GET, TICKETS, options.client.timeout()).await?;
    let Some(Tickets { tickets }) = options.read(answer)? else { return Ok(()) };
    if tickets.is_empty() {
        return Ok(outln!("no ticket is open")?);
    }
    let rows = tickets.into_iter().map(|ticket| {
        let grant = describe_grant(&ticket.read, &ticket.write);
        vec![ticket.id, grant, ticket.made_by.unwrap_or_else(|| "-".to_owned()), date(ticket.expires_ms)]
    });
    Ok(output::table(&["id", "lets a device", "made by", "expires"], rows)?)
}

async fn cancel_ticket(id: &str, options: &Options) -> anyhow::Result<()> {
    let path = format!("{TICKETS}?id={}", http::encode_percent(id));
    let answer = options.client.request(Method::DELETE, &path, options.client.timeout()).await?;
    let Some(ticket) = options.read::<OpenTicket>(answer)? else { return Ok(()) };
    Ok(outln!("cancelled the ticket {}", ticket.id)?)
}

fn show_qr_code(ticket: &str) -> anyhow::Result<()> {
    // Capital letters take less room in a QR code.
    let code = QrCode::with_error_correction_level(ticket.to_uppercase(), EcLevel::L)
        .map_err(|error| anyhow!("cannot make a QR code: {error}"))?;
    // The blocks are the light modules, as on a dark terminal. Colours make that right on any other.
    let picture = code.render().dark_color(Dense1x2::Light).light_color(Dense1x2::Dark).build();
    let (start, end) = if output::stderr_supports_ansi() { ("\x1b[97;40m", "\x1b[0m") } else { ("", "") };
    let lines = String::from_iter(picture.lines().map(|line| format!("{start}{line}{end}\n")));
    let _ = std::io::Write::write_all(&mut std::io::stderr(), lines.as_bytes());
    Ok(())
}

async fn join(JoinArgs { ticket, addresses, here_only, options }: JoinArgs) -> anyhow::Result<()> {
    // A ticket that a mail program has wrapped arrives as several arguments.
    let mut text = ticket.concat();
    if text == "-" {
        text = crdt_input::read(std::io::stdin().take(MAX_INPUT)).context("cannot read the ticket")?;
    }
    let ticket: Ticket = text.parse()?;
    let before = paired(&options.client).await?;
    let body = scoped(json!({ "ticket": ticket.to_string(), "addresses": addresses }), here_only);
    let answer = options
        .client
        .send_json(Method::POST, ROUTE, &body, options.client.timeout().max(JOIN_TIMEOUT))
        .await?;
    let Some(Changed { device, saved, .. }) = options.read(answer)? else { return Ok(()) };
    let grant = ticket.grant();
    outln!("paired with {} ({})", device.name, device.short_id())?;
    outln!("this daemon may {} there", describe_grant(&grant.read, &grant.write))?;
    outln!("{} may {} here", device.name, describe_grant(&device.read, &device.write))?;
    outln!("the revocations of {} also hold here", device.name)?;
    if let Some(before) = before.iter().find(|other| other.id == device.id) {
        note_ended(before, &device);
    } else if let Some(error) = &device.error {
        errln!("warning: the two are not linked yet: {error}");
    }
    if !device.mirrored.is_empty() {
        errln!(
            "note: this daemon now refuses changes to what it may only read in {}",
            device.mirrored.join(", ")
        );
    }
    note_unless_saved(saved);
    Ok(())
}

/// The devices of a daemon. If it refuses to list them, there are none, and the next request reports the cause.
pub(super) async fn paired(client: &Client) -> anyhow::Result<Vec<DeviceStatus>> {
    let (_, list) = client.request(Method::GET, ROUTE, client.timeout()).await?;
    Ok(serde_json::from_str::<Paired>(&list).unwrap_or_default().devices)
}

async fn share(
    ShareArgs { device, read, write, withdraw, here_only, options }: ShareArgs,
) -> anyhow::Result<()> {
    let path = format!("{ROUTE}?device={}", http::encode_percent(&device));
    let body = scoped(json!({ "read": read, "write": write, "withdraw": withdraw }), here_only);
    let answer = options
        .client
        .send_json(Method::PATCH, &path, &body, options.client.timeout().max(CHECK_TIMEOUT))
        .await?;
    let Some(Changed { device, saved, .. }) = options.read(answer)? else { return Ok(()) };
    outln!("{} may {} here", device.name, describe_grant(&device.read, &device.write))?;
    show_open_steps(&device)?;
    note_single_documents(&read, &write);
    note_unless_saved(saved);
    Ok(())
}

async fn unpair(UnpairArgs { device, here_only, options }: UnpairArgs) -> anyhow::Result<()> {
    let scope = if here_only { "&here_only=true" } else { "" };
    let path = format!("{ROUTE}?device={}{scope}", http::encode_percent(&device));
    let answer =
        options.client.request(Method::DELETE, &path, options.client.timeout().max(CHECK_TIMEOUT)).await?;
    let Some(Changed { device, banned, .. }) = options.read(answer)? else { return Ok(()) };
    outln!("unpaired {} ({})", device.name, device.short_id())?;
    if banned {
        errln!("note: it is banned on the other daemons too, until it is paired again with a new ticket");
    }
    errln!("note: it keeps the documents that it has");
    Ok(())
}

/// Adds `here_only` to a request only if it is set, because a daemon of release 0.6.0 refuses the field.
fn scoped(mut body: serde_json::Value, here_only: bool) -> serde_json::Value {
    if here_only {
        body["here_only"] = true.into();
    }
    body
}

/// People put a space after the commas of a list.
fn pattern(text: &str) -> Result<String, std::convert::Infallible> {
    Ok(text.trim().to_owned())
}

fn describe_time(time: Duration) -> String {
    let units = [("day", 86_400), ("hour", 3_600), ("minute", 60)];
    let seconds = time.as_secs().max(1);
    let (unit, size) =
        units.into_iter().find(|(_, size)| seconds.is_multiple_of(*size)).unwrap_or(("second", 1));
    super::backup::progress::count(seconds / size, unit)
}

fn note_unless_saved(saved: bool) {
    if !saved {
        errln!("note: the daemon has no data directory, so it forgets its pairings when it stops");
    }
}
