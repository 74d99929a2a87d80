//! The `revoke` command, which revokes users and tokens, lists the revocations, and undoes them.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, bail};
use clap::{ArgGroup, Args, Subcommand};
use hyper::{Method, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sync_daemon::DeviceStatus;

use super::SUCCESS;
use super::client::Client;
use super::devices::{CHECK_TIMEOUT, paired};
use crate::output::{self, errln, outln};

const ROUTE: &str = "/v1/revocations";
/// The end of the year 9999, in seconds since 1970. Later times cannot be shown as dates.
const END_OF_DATES: u64 = 253_402_300_800;

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Revoke a user, a device or an access token on all daemons, and end its connections
    Revoke(RevokeArgs),
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("what").required(true), after_help = "\
Examples:
  sync-daemon revoke --user ada
  sync-daemon revoke --token - < leaked-token
  sync-daemon revoke --list
  sync-daemon revoke --undo --user ada

The command fails, and names the daemons, if the revocation does not reach all.
It needs an access token that was made with --admin.")]
pub(super) struct RevokeArgs {
    /// Refuse every token and session of this user (the `sub` claim), including new ones
    #[arg(long, visible_alias = "sub", value_name = "SUBJECT", group = "what")]
    user: Option<String>,
    /// Refuse the paired device with this id, as `status` shows it. It is listed as a user of that name
    #[arg(long, value_name = "ID", group = "what", value_parser = device_id)]
    device: Option<String>,
    /// Refuse this token. With -, it is read from standard input
    #[arg(long, value_name = "TOKEN", group = "what")]
    token: Option<String>,
    /// Refuse the token with this `jti` claim, or with this id in the list
    #[arg(long, visible_alias = "jti", value_name = "ID", group = "what")]
    token_id: Option<String>,
    /// List the revocations that are in force
    #[arg(long, group = "what")]
    list: bool,
    /// Accept the user or token again
    #[arg(long, conflicts_with = "list")]
    undo: bool,
    /// Succeed even if access remains at other daemons. The revocation still spreads as far as it can
    #[arg(long, conflicts_with_all = ["list", "undo"])]
    here_only: bool,
    /// Print the daemon's answer as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    client: Client,
}

#[derive(Deserialize)]
struct Revocation {
    user: Option<String>,
    token_id: Option<String>,
    at_ms: u64,
    exp: Option<u64>,
}

impl Revocation {
    fn kind(&self) -> &'static str {
        if self.user.is_some() { "user" } else { "token" }
    }

    fn name(&self) -> &str {
        self.user.as_deref().or(self.token_id.as_deref()).unwrap_or_default()
    }
}

#[derive(Deserialize)]
struct List {
    revocations: Vec<Revocation>,
}

#[derive(Deserialize)]
struct Changed {
    revocation: Revocation,
    saved: bool,
    #[serde(default)]
    unconfirmed: Vec<String>,
}

pub(super) async fn run(Command::Revoke(args): Command) -> anyhow::Result<u8> {
    if args.list { list(&args).await } else { change(&args).await }.map(|()| SUCCESS)
}

async fn list(args: &RevokeArgs) -> anyhow::Result<()> {
    let answer = args.client.request(Method::GET, ROUTE, args.client.timeout()).await?;
    let Some(List { revocations }) = args.read(answer)? else { return Ok(()) };
    if revocations.is_empty() {
        return Ok(outln!("no user or token is revoked")?);
    }
    let rows = revocations.iter().map(|revocation| {
        let (since, expires) = (date(revocation.at_ms / 1_000), revocation.exp.map(date).unwrap_or_default());
        vec![revocation.kind().to_owned(), revocation.name().to_owned(), since, expires]
    });
    Ok(output::table(&["kind", "name or id", "revoked", "token expires"], rows)?)
}

async fn change(args: &RevokeArgs) -> anyhow::Result<()> {
    let token = match args.token.as_deref() {
        Some("-") => Some(crdt_input::read(std::io::stdin()).context("cannot read the token")?),
        Some(name) if std::path::Path::new(name).is_file() => {
            bail!("{name} is a file, not a token; use `--token - < FILE`")
        }
        token => token.map(str::to_owned),
    };
    let token = token.as_deref().map(without_scheme).map(str::to_owned);
    // A device links under its id as the subject.
    let user = args.user.clone().or(args.device.clone());
    let [user, token, token_id] =
        [&user, &token, &args.token_id].map(|text| text.as_deref().map(crdt_input::trim));
    let body = json!({ "user": user, "token": token, "token_id": token_id });
    let suffix = match (args.undo, args.here_only) {
        (true, _) => "/undo",
        (false, true) => "?here_only=true",
        (false, false) => "",
    };
    if let Some(id) = args.device.as_deref()
        && !paired(&args.client).await?.iter().any(|device| device.short_id() == id)
    {
        errln!("note: no device with this id is paired with this daemon; check the id");
    }
    let (path, timeout) = (format!("{ROUTE}{suffix}"), args.client.timeout().max(CHECK_TIMEOUT));
    let answer = args.client.send_json(Method::POST, &path, &body, timeout).await?;
    let Some(Changed { revocation, saved, unconfirmed }) = args.read(answer)? else { return Ok(()) };
    let kind = if args.device.is_some() { "device" } else { revocation.kind() };
    let name = revocation.name();
    outln!("the {kind} {name} is {}", if args.undo { "no longer revoked" } else { "revoked" })?;
    for daemon in unconfirmed {
        errln!("note: {daemon}; it gets the revocation once it is linked");
    }
    if token.is_some_and(|token| token.split('.').count() != 3) {
        errln!("note: this is not a JSON Web Token, so only a token with exactly this text is affected");
    }
    if !saved {
        errln!("note: the daemon has no data directory, so only its peers remember this when it stops");
    }
    Ok(())
}

fn device_id(text: &str) -> Result<String, &'static str> {
    const WHOLE_ID: usize = 52;
    let id = text.trim().to_ascii_lowercase();
    let is_base32 = id.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'2'..=b'7'));
    if !is_base32 || ![DeviceStatus::SHORT_ID, WHOLE_ID].contains(&id.len()) {
        return Err("expected the id that `sync-daemon status` shows for the device");
    }
    Ok(id.chars().take(DeviceStatus::SHORT_ID).collect())
}

/// A token that may have been copied from an `Authorization` header.
fn without_scheme(text: &str) -> &str {
    let text = crdt_input::trim(text);
    text.split_once(' ')
        .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"))
        .map_or(text, |(_, token)| token)
}

impl RevokeArgs {
    /// Parses a successful answer. With `--json`, prints it instead and returns `None`.
    fn read<T: DeserializeOwned>(&self, (status, body): (StatusCode, String)) -> anyhow::Result<Option<T>> {
        if !status.is_success() {
            bail!(self.client.refused(status, &body));
        }
        let answer: Value = serde_json::from_str(&body).with_context(|| {
            format!("unexpected response from {}; is it a sync-daemon?", self.client.address())
        })?;
        if self.json {
            return output::json(&answer).map(|()| None);
        }
        Ok(Some(serde_json::from_value(answer)?))
    }
}

fn date(seconds: u64) -> String {
    httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_secs(seconds.min(END_OF_DATES - 1)))
}
