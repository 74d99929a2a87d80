//! [`Tls`]: the meaning of `sslmode` and the other parameters that start with `ssl`.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use sync_daemon_engine::net::tls::{Certificate, Check, Trust, client_certificate};
use sync_daemon_store::throttle::warn_throttled;
use tokio_postgres::Config;
use tokio_postgres::config::{SslMode, SslNegotiation};
use tokio_rustls::rustls::{ClientConfig, SupportedProtocolVersion, version};

use super::parameters::Parameters;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Disable,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

#[derive(Debug)]
enum Roots {
    Unspecified,
    System,
    /// The only authorities to trust.
    File(PathBuf),
}

#[derive(Debug)]
pub(super) struct Tls {
    mode: Mode,
    roots: Roots,
    chain: Option<PathBuf>,
    key: Option<PathBuf>,
    may_send_certificate: bool,
    /// Has the files that count if no parameter names others.
    folder: Option<PathBuf>,
    versions: Vec<&'static SupportedProtocolVersion>,
    is_direct: bool,
    sends_name: bool,
}

impl Tls {
    pub(super) fn new(given: &mut Parameters) -> Result<Self, String> {
        let roots = match given.take(&["sslrootcert"]) {
            None => Roots::Unspecified,
            Some(name) if name == "system" => Roots::System,
            Some(file) => Roots::File(file.into()),
        };
        Ok(Tls {
            mode: mode(given, matches!(roots, Roots::System))?,
            roots,
            chain: given.take(&["sslcert"]).map(PathBuf::from),
            key: given.take(&["sslkey"]).map(PathBuf::from),
            may_send_certificate: given.choice("sslcertmode", &["allow", "disable"])? == "allow",
            folder: given.default_folder(),
            versions: versions(given)?,
            is_direct: given.choice("sslnegotiation", &["postgres", "direct"])? == "direct",
            sends_name: given.choice("sslsni", &["1", "0"])? == "1",
        })
    }

    pub(super) fn apply(&self, config: &mut Config) {
        config.ssl_mode(match self.mode {
            Mode::Disable => SslMode::Disable,
            Mode::Prefer => SslMode::Prefer,
            Mode::Require | Mode::VerifyCa | Mode::VerifyFull => SslMode::Require,
        });
        if self.is_direct {
            config.ssl_negotiation(SslNegotiation::Direct);
        }
    }

    /// Whether a server that cannot be reached with TLS is tried without it.
    pub(super) fn is_optional(&self) -> bool {
        self.mode == Mode::Prefer && matches!(self.roots, Roots::Unspecified)
    }

    /// Reads the certificates. `authority` stands in for a missing `sslrootcert` in the modes that verify.
    pub(super) fn config(&self, authority: Option<&Path>) -> Result<ClientConfig, String> {
        if self.is_direct && self.mode == Mode::Prefer {
            return Err("sslnegotiation=direct needs sslmode=require, verify-ca or verify-full".into());
        }
        let default_roots = self.default_file("root.crt");
        let trust = self.trust(authority, default_roots.as_deref())?;
        if let Some(list) = self.default_file("root.crl").filter(|_| trust.check != Check::Nothing) {
            return Err(format!("{} exists, but revocation lists are not supported", list.display()));
        }
        let mut config = trust.client_config(&self.versions).map_err(|error| error.to_string())?;
        config.alpn_protocols = vec![b"postgresql".to_vec()];
        config.enable_sni = self.sends_name;
        if let Some(files) = self.certificate()? {
            client_certificate::present(&mut config, files)?;
        }
        Ok(config)
    }

    fn trust<'a>(
        &'a self,
        authority: Option<&'a Path>,
        default: Option<&'a Path>,
    ) -> Result<Trust<'a>, String> {
        let (file, has_system_roots) = match (self.mode, &self.roots) {
            (Mode::Disable, _) | (Mode::Prefer, Roots::Unspecified) => (None, false),
            (_, Roots::File(file)) => (Some(file.as_path()), false),
            (_, Roots::System) => (authority, true),
            (Mode::Require, _) => (default, false),
            // Anybody can get a certificate for some name from a public authority.
            (Mode::VerifyCa, _) => {
                (Some(authority.or(default).ok_or("sslmode=verify-ca needs sslrootcert=FILE")?), false)
            }
            (Mode::VerifyFull, _) => (authority.or(default), authority.is_some() || default.is_none()),
        };
        let check = match (self.mode, file) {
            (Mode::VerifyFull, _) => Check::IssuerAndName,
            (_, Some(_)) => Check::Issuer,
            (_, None) => Check::Nothing,
        };
        Ok(Trust { file, has_system_roots, check })
    }

    /// The daemon's own certificate, if it has one.
    fn certificate(&self) -> Result<Option<Certificate>, String> {
        if self.mode == Mode::Disable || !self.may_send_certificate {
            return Ok(None);
        }
        // libpq ignores a missing file, and some platforms set PGSSLCERT to such a path on purpose.
        if let Some(chain) = &self.chain
            && let Err(error) = chain.metadata()
            && matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
        {
            warn_throttled!(file = %chain.display(), "the client certificate does not exist; connecting without one");
            return Ok(None);
        }
        let chain = self.chain.clone().or_else(|| self.default_file("postgresql.crt"));
        match (chain, self.key.clone().or_else(|| self.default_file("postgresql.key"))) {
            (Some(chain), Some(key)) => Ok(Some(Certificate { chain, key })),
            (Some(chain), None) => {
                Err(format!("the certificate {} needs sslkey or PGSSLKEY", chain.display()))
            }
            (None, _) if self.key.is_some() => Err("a private key needs sslcert or PGSSLCERT".into()),
            (None, _) => Ok(None),
        }
    }

    fn default_file(&self, name: &str) -> Option<PathBuf> {
        Some(self.folder.as_ref()?.join(name)).filter(|file| file.exists())
    }
}

fn mode(given: &mut Parameters, trusts_system: bool) -> Result<Mode, String> {
    let is_on = |word: &str| matches!(word, "true" | "1");
    let by_switch = is_on(given.choice("ssl", &["false", "0", "true", "1"])?);
    let by_old_switch = is_on(given.choice("requiressl", &["0", "1"])?);
    let is_required_by_url = by_switch || by_old_switch && !given.is_from_variable("requiressl");
    let word = given.take(&["sslmode"]).map(|word| word.to_ascii_lowercase());
    let mode = match word.as_deref() {
        None if trusts_system => Mode::VerifyFull,
        None if by_switch || by_old_switch => Mode::Require,
        Some("disable" | "allow" | "prefer") if is_required_by_url && given.is_from_variable("sslmode") => {
            Mode::Require
        }
        Some("disable") => Mode::Disable,
        None | Some("allow" | "prefer") => Mode::Prefer,
        Some("require" | "no-verify") => Mode::Require,
        Some("verify-ca") => Mode::VerifyCa,
        Some("verify-full") => Mode::VerifyFull,
        Some(_) => {
            let label = given.label("sslmode");
            return Err(format!("{label} must be disable, prefer, require, verify-ca or verify-full"));
        }
    };
    if trusts_system && mode != Mode::VerifyFull {
        return Err(format!("{}=system needs sslmode=verify-full", given.label("sslrootcert")));
    }
    Ok(mode)
}

/// The versions of TLS to offer. Those before 1.2 never are.
fn versions(given: &mut Parameters) -> Result<Vec<&'static SupportedProtocolVersion>, String> {
    let (min, max) = ("ssl_min_protocol_version", "ssl_max_protocol_version");
    let oldest = given.choice(min, &["TLSv1.2", "TLSv1.3", "TLSv1.1", "TLSv1"])?;
    match (oldest, given.choice(max, &["TLSv1.3", "TLSv1.2"])?) {
        ("TLSv1.3", "TLSv1.2") => Err(format!("{} is above {}", given.label(min), given.label(max))),
        ("TLSv1.3", _) => Ok(vec![&version::TLS13]),
        (_, "TLSv1.2") => Ok(vec![&version::TLS12]),
        _ => Ok(vec![&version::TLS13, &version::TLS12]),
    }
}
