//! [`Settings`]: what a database URL and the environment ask for.

use std::path::Path;
use std::time::Duration;

use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, TargetSessionAttrs};
use tokio_rustls::rustls::ClientConfig;

use super::endpoint::{self, Endpoint};
use super::parameters::Parameters;
use super::tls::Tls;
use crate::url::Url;

const DEFAULT_POOL_SIZE: u32 = 8;
/// With only one connection, a long query would hold up all commits.
const POOL_SIZES: std::ops::RangeInclusive<u32> = 2..=1000;
const DEFAULT_CONNECT_SECONDS: u32 = 5;

#[derive(Debug)]
pub(in crate::database) struct Settings {
    pub(in crate::database) hosts: Vec<Endpoint>,
    pub(in crate::database) pool_size: usize,
    /// How long one host has to accept a connection and a login.
    pub(in crate::database) connect_within: Duration,
    tls: Tls,
}

impl Settings {
    /// `variable` looks up an environment variable. No file is read.
    pub(super) fn new(url: &Url, variable: &dyn Fn(&str) -> Option<String>) -> Result<Self, String> {
        let mut given = Parameters::new(url, variable);
        let tls = Tls::new(&mut given)?;
        let mut config = session(url, &mut given)?;
        tls.apply(&mut config);
        set_keepalives(&mut config, &mut given)?;
        let hosts = endpoint::all(url, &mut given, &config)?;
        let pool_size =
            given.number(&["pool_size", "pool_max_conns", "connection_limit"], DEFAULT_POOL_SIZE)?;
        let connect_seconds = given.number(&["connect_timeout"], 0)?;
        let connect_seconds = if connect_seconds == 0 { DEFAULT_CONNECT_SECONDS } else { connect_seconds };
        given.refuse_the_rest()?;
        Ok(Settings {
            hosts,
            pool_size: pool_size.clamp(*POOL_SIZES.start(), *POOL_SIZES.end()) as usize,
            connect_within: Duration::from_secs(connect_seconds.into()),
            tls,
        })
    }

    pub(in crate::database) fn tls_config(&self, authority: Option<&Path>) -> Result<ClientConfig, String> {
        self.tls.config(authority)
    }

    pub(in crate::database) fn is_tls_optional(&self) -> bool {
        self.tls.is_optional()
    }
}

/// The login and the options of a session.
fn session(url: &Url, given: &mut Parameters) -> Result<Config, String> {
    let mut config = Config::new();
    if let Some(user) = url.user.clone().or(given.take(&["user"])) {
        config.user(user);
    }
    if let Some(password) = url.password.clone().or(given.take(&["password"]).map(String::into_bytes)) {
        config.password(password);
    }
    if let Some(name) = given.take(&["dbname"]) {
        config.dbname(name);
    }
    let mut options = Vec::from_iter(given.take(&["options"]).map(|options| options.replace("-c+", "-c ")));
    // A pooler may refuse options, so the default schema is not sent unless it has to override them.
    let schema = given.take(&["search_path", "schema", "currentschema"]);
    let schema =
        schema.filter(|schema| schema != "public" || options.iter().any(|it| it.contains("search_path")));
    options
        .extend(schema.map(|schema| format!("-c search_path={}", search_path(&schema).replace(' ', "\\ "))));
    if !options.is_empty() {
        config.options(options.join(" "));
    }
    let name = given.take(&["application_name", "fallback_application_name"]);
    config.application_name(name.as_deref().unwrap_or("sync-daemon"));
    config.channel_binding(match given.choice("channel_binding", &["prefer", "require", "disable"])? {
        "prefer" => ChannelBinding::Prefer,
        "require" => ChannelBinding::Require,
        _ => ChannelBinding::Disable,
    });
    given.choice("gssencmode", &["disable", "prefer"])?;
    given.choice("min_protocol_version", &["3.0"])?;
    // A daemon has no use for a standby, whatever the URL allows.
    given.choice("target_session_attrs", &["read-write", "primary", "any"])?;
    config.target_session_attrs(TargetSessionAttrs::ReadWrite);
    Ok(config)
}

/// The server folds a name without quotes to lower case. A store may be in the schema with that name, so it comes first.
fn search_path(schema: &str) -> String {
    let is_plain_name = !schema.contains([',', '"']);
    if is_plain_name && schema.contains(char::is_uppercase) {
        return format!("{schema},\"{schema}\"");
    }
    schema.to_owned()
}

/// By default, a host that has vanished from the network is given up after about six seconds.
fn set_keepalives(config: &mut Config, given: &mut Parameters) -> Result<(), String> {
    let seconds = |count: u32| Duration::from_secs(count.max(1).into());
    config
        .keepalives(given.number(&["keepalives"], 1)? != 0)
        .keepalives_idle(seconds(given.number(&["keepalives_idle"], 3)?))
        .keepalives_interval(seconds(given.number(&["keepalives_interval"], 1)?))
        .keepalives_retries(given.number(&["keepalives_count"], 3)?.max(1))
        .tcp_user_timeout(Duration::from_millis(given.number(&["tcp_user_timeout"], 6000)?.into()));
    Ok(())
}
