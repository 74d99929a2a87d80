//! [`Tls`]: the meaning of `sslmode` and `sslrootcert`.

use std::path::{Path, PathBuf};

use tokio_postgres::config::SslMode;
use tokio_rustls::rustls::ClientConfig;

use crate::net::tls::{Check, Trust};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Disable,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

#[derive(Debug)]
pub(super) struct Tls {
    mode: Mode,
    /// The only authorities to trust.
    roots: Option<PathBuf>,
}

impl Tls {
    pub(super) fn new(sslmode: Option<&str>, sslrootcert: Option<&str>) -> Result<Self, String> {
        let is_system = sslrootcert == Some("system");
        let mode = match sslmode.map(str::to_ascii_lowercase).as_deref() {
            None if is_system => Mode::VerifyFull,
            Some("disable") => Mode::Disable,
            None | Some("allow" | "prefer") => Mode::Prefer,
            Some("require" | "no-verify") => Mode::Require,
            Some("verify-ca") => Mode::VerifyCa,
            Some("verify-full") => Mode::VerifyFull,
            Some(_) => {
                return Err("sslmode must be disable, prefer, require, verify-ca or verify-full".into());
            }
        };
        if is_system && mode != Mode::VerifyFull {
            return Err("sslrootcert=system needs sslmode=verify-full".into());
        }
        Ok(Tls {
            mode,
            roots: sslrootcert.filter(|_| !is_system && mode != Mode::Disable).map(PathBuf::from),
        })
    }

    pub(super) fn ssl_mode(&self) -> SslMode {
        match self.mode {
            Mode::Disable => SslMode::Disable,
            Mode::Prefer => SslMode::Prefer,
            Mode::Require | Mode::VerifyCa | Mode::VerifyFull => SslMode::Require,
        }
    }

    /// Whether a server that cannot be reached with TLS is tried without it.
    pub(super) fn is_optional(&self) -> bool {
        self.mode == Mode::Prefer && self.roots.is_none()
    }

    /// `authority` stands in for a missing `sslrootcert` in the modes that verify.
    pub(super) fn config(&self, authority: Option<&Path>) -> Result<ClientConfig, String> {
        let roots = self.roots.as_deref();
        let (file, check) = match (self.mode, roots.or(authority)) {
            (Mode::VerifyFull, file) => (file, Check::IssuerAndName),
            // Anybody can get a certificate for some name from a public authority.
            (Mode::VerifyCa, None) => return Err("sslmode=verify-ca needs sslrootcert=FILE".into()),
            (Mode::VerifyCa, file) => (file, Check::Issuer),
            _ if roots.is_some() => (roots, Check::Issuer),
            _ => (None, Check::Nothing),
        };
        let trust = Trust { file, has_system_roots: self.mode == Mode::VerifyFull && roots.is_none(), check };
        let mut config = trust.client_config().map_err(|error| error.to_string())?;
        config.alpn_protocols = vec![b"postgresql".to_vec()];
        Ok(config)
    }
}
