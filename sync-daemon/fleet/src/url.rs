//! [`Url`]: the syntax that the URLs of the database and the bus share.
//!
//! It differs from that of web addresses in two ways: there may be several hosts, and a password need not be escaped.
//! No error quotes a part of the text that could belong to a password.

use std::fmt;

use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

/// What is printed in the place of a password.
const HIDDEN: &str = "***";
/// The characters that are escaped when a part of a URL is printed.
const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'%').add(b'&').add(b'?').add(b'@').add(b'#');

/// The decoded parts of `SCHEME://USER:PASSWORD@HOST:PORT,HOST:PORT/PATH?NAME=VALUE`. It prints without passwords.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Url {
    /// In lower case.
    pub(super) scheme: String,
    pub(super) user: Option<String>,
    pub(super) password: Option<Vec<u8>>,
    pub(super) hosts: Vec<(String, Option<u16>)>,
    pub(super) path: String,
    pub(super) parameters: Vec<(String, String)>,
}

impl Url {
    /// `example` shows the expected form in errors.
    pub(super) fn parse(text: &str, schemes: &[&str], example: &str) -> Result<Url, BadUrl> {
        let text = crdt_input::trim(text);
        let (scheme, rest) = text
            .split_once("://")
            .map(|(scheme, rest)| (scheme.to_ascii_lowercase(), rest))
            .filter(|(scheme, _)| schemes.contains(&scheme.as_str()))
            .ok_or_else(|| BadUrl(format!("expected a URL such as {example}")))?;
        let (rest, query) = split_query(rest);
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let rest = rest.trim_end_matches('?');
        let (hosts, path) = rest.split_once('/').unwrap_or((rest, ""));
        let mut url = Url {
            scheme,
            user: (!user.is_empty()).then(|| decode(user)),
            password: (!password.is_empty()).then(|| percent_decode_str(password).collect()),
            hosts: hosts.split(',').filter(|host| !host.is_empty()).map(host).collect::<Result<_, _>>()?,
            path: decode(path),
            parameters: Vec::new(),
        };
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let Some((name, value)) = pair.split_once('=').filter(|(name, _)| is_name(name)) else {
                return Err(BadUrl(
                    "expected NAME=VALUE for each parameter; write & in a value as %26".into(),
                ));
            };
            match name.to_ascii_lowercase().as_str() {
                "user" | "username" => url.user = Some(decode(value)),
                "password" => url.password = Some(percent_decode_str(value).collect()),
                name if value.contains('@') && !is_secret(name) => {
                    return Err(BadUrl("write ? in a password as %3F, and @ in a parameter as %40".into()));
                }
                name => url.parameters.push((name.to_owned(), decode(value))),
            }
        }
        Ok(url)
    }
}

/// The query begins at the first question mark that is followed by a name and `=`. Others are part of a password.
fn split_query(text: &str) -> (&str, &str) {
    let mut splits = text.match_indices('?').map(|(at, _)| (&text[..at], &text[at + 1..]));
    splits
        .find(|(_, query)| query.split_once('=').is_some_and(|(name, _)| is_name(name)))
        .unwrap_or((text, ""))
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte))
}

fn is_secret(parameter: &str) -> bool {
    parameter.ends_with("password")
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Parses `HOST`, `HOST:PORT` or `[IPV6]:PORT`.
pub(super) fn host(text: &str) -> Result<(String, Option<u16>), BadUrl> {
    let text = text.trim();
    let (name, port) = match text.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((name, rest)) => (name, rest.trim_prefix(':')),
        None => text.split_once(':').unwrap_or((text, "")),
    };
    Ok((decode(name), (!port.is_empty()).then(|| self::port(port)).transpose()?))
}

pub(super) fn port(text: &str) -> Result<u16, BadUrl> {
    let port = text.parse().ok().filter(|port| *port != 0);
    port.ok_or_else(|| BadUrl("expected a port from 1 to 65535; a password must be followed by @HOST".into()))
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let escape = |text: &str| utf8_percent_encode(text, ESCAPED).to_string();
        write!(f, "{}://{}", self.scheme, escape(self.user.as_deref().unwrap_or_default()))?;
        match (&self.user, &self.password) {
            (_, Some(_)) => write!(f, ":{HIDDEN}@")?,
            (Some(_), None) => f.write_str("@")?,
            (None, None) => {}
        }
        for (index, (host, port)) in self.hosts.iter().enumerate() {
            let (comma, host) = (if index == 0 { "" } else { "," }, escape(host).replace('/', "%2F"));
            if host.contains(':') { write!(f, "{comma}[{host}]") } else { write!(f, "{comma}{host}") }?;
            port.map_or(Ok(()), |port| write!(f, ":{port}"))?;
        }
        if !self.path.is_empty() {
            write!(f, "/{}", escape(&self.path))?;
        }
        for (index, (name, value)) in self.parameters.iter().enumerate() {
            let value = if is_secret(name) { HIDDEN.to_owned() } else { escape(value) };
            write!(f, "{}{name}={value}", if index == 0 { '?' } else { '&' })?;
        }
        Ok(())
    }
}

/// The text is not a valid URL of a database or a bus. The message does not quote it, because it may contain a password.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct BadUrl(pub(crate) String);
