//! [`StoreUrl`]: where the database is, and how to log in. Its parameters mean what they mean in libpq.

mod endpoint;
mod parameters;
mod passfile;
mod settings;
mod tls;

use std::fmt;
use std::path::Path;
use std::str::FromStr;

use sync_daemon_store::error::StartError;

use crate::url::{BadUrl, Url};
pub(super) use endpoint::Endpoint;
pub(super) use settings::Settings;

const SCHEMES: [&str; 2] = ["postgres", "postgresql"];
const EXAMPLE: &str = "postgres://USER:PASSWORD@HOST:PORT/DATABASE";

/// The address of a PostgreSQL database, as a connection URL of libpq. It prints without its password.
///
/// With several hosts, the one that accepts writes is used. The `PG*` variables, `~/.pgpass` and the
/// certificates in `~/.postgresql` supply what the URL leaves out.
///
/// ```
/// # use sync_daemon_fleet::StoreUrl;
/// let url: StoreUrl = "postgres://sync:secret@one,two/notes?sslmode=require".parse()?;
/// assert_eq!(url.to_string(), "postgres://sync:***@one,two/notes?sslmode=require");
/// # Ok::<(), sync_daemon_fleet::BadUrl>(())
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct StoreUrl(Url);

impl StoreUrl {
    /// Checks the environment variables and the certificates that a connection would use, without connecting.
    /// `authority` is `Credentials::authority`.
    ///
    /// # Errors
    /// One of them cannot be used.
    pub fn check(&self, authority: Option<&Path>) -> Result<(), StartError> {
        let checked = self.settings().and_then(|settings| settings.tls_config(authority));
        checked
            .map(drop)
            .map_err(|reason| StartError::Fleet { reason: format!("cannot use the database: {reason}") })
    }

    /// How many sockets a daemon may have open to the database: its pool, a cancellation for each, and a probe.
    #[doc(hidden)]
    pub fn max_sockets(&self) -> usize {
        self.settings().map_or(0, |settings| 2 * settings.pool_size + 1)
    }

    pub(super) fn settings(&self) -> Result<Settings, String> {
        Settings::new(&self.0, &|name| Some(std::env::var_os(name)?.to_string_lossy().into_owned()))
    }
}

impl FromStr for StoreUrl {
    type Err = BadUrl;

    fn from_str(text: &str) -> Result<Self, BadUrl> {
        let url = Url::parse(text, &SCHEMES, EXAMPLE)?;
        Settings::new(&url, &|_| None).map_err(BadUrl)?;
        Ok(StoreUrl(url))
    }
}

impl fmt::Display for StoreUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for StoreUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StoreUrl({self})")
    }
}
