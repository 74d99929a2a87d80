//! TLS: the certificate of a daemon, and the authorities that a peer trusts.

pub mod client_certificate;
mod verifier;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use sync_daemon_store::error::StartError;
use tokio::time::Instant;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::{self, PemObject};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, TrustAnchor};
use tokio_rustls::rustls::{
    ClientConfig, DEFAULT_VERSIONS, RootCertStore, ServerConfig, SupportedProtocolVersion,
};
use x509_cert::der::Decode;

pub use verifier::Check;
use verifier::Verifier;

/// How often to check whether the files of a certificate have changed.
const LOOK_EVERY: Duration = Duration::from_secs(60);

/// The files of a certificate, in PEM. They are read again when they change, as certificates are renewed while a daemon runs.
///
/// ```
/// use sync_daemon::{Certificate, PeerConfig};
/// let tls = Some(Certificate { chain: "fullchain.pem".into(), key: "privkey.pem".into() });
/// let config = PeerConfig { tls, ..PeerConfig::new("sync.example") };
/// # drop(config);
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Certificate {
    /// The certificate, followed by its intermediate certificates.
    pub chain: PathBuf,
    /// Its private key.
    pub key: PathBuf,
}

/// A certificate that is in use.
#[derive(Debug)]
pub struct Identity {
    files: Certificate,
    now: Mutex<Loaded>,
}

struct Loaded {
    looked: Instant,
    changed: [Option<SystemTime>; 2],
    acceptor: TlsAcceptor,
    /// Seconds since 1970.
    expiry: Option<u64>,
}

impl std::fmt::Debug for Loaded {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Loaded").field("changed", &self.changed).finish_non_exhaustive()
    }
}

impl Identity {
    /// Reads the certificate and its key, and keeps their paths for reloading.
    pub fn load(files: Certificate) -> Result<Self, StartError> {
        Ok(Identity { now: Mutex::new(Loaded::read(&files)?), files })
    }

    /// Accepts connections with the current certificate.
    pub fn acceptor(&self) -> TlsAcceptor {
        self.current().acceptor.clone()
    }

    /// When the current certificate expires, in seconds since 1970.
    pub fn expiry(&self) -> Option<u64> {
        self.current().expiry
    }

    /// Reads the files again if they have changed.
    pub fn reload(&self) -> Result<(), StartError> {
        self.now.lock().unwrap_or_else(PoisonError::into_inner).refresh(&self.files)
    }

    fn current(&self) -> MutexGuard<'_, Loaded> {
        let mut now = self.now.lock().unwrap_or_else(PoisonError::into_inner);
        // A file may be half written: keep the old certificate and try again later.
        if now.looked.elapsed() >= LOOK_EVERY
            && let Err(error) = now.refresh(&self.files)
        {
            tracing::warn!(%error, "the changed certificate cannot be used: the old one stays in use");
        }
        now
    }
}

impl Loaded {
    fn read(files: &Certificate) -> Result<Self, StartError> {
        let changed = changed(files);
        let chain = certificates(&files.chain)?;
        let leaf = chain.first().and_then(|leaf| x509_cert::Certificate::from_der(leaf).ok());
        let expiry = leaf.map(|leaf| leaf.tbs_certificate.validity.not_after.to_unix_duration().as_secs());
        Ok(Loaded { looked: Instant::now(), changed, acceptor: acceptor(files, chain)?, expiry })
    }

    fn refresh(&mut self, files: &Certificate) -> Result<(), StartError> {
        self.looked = Instant::now();
        if self.changed != changed(files) {
            *self = Loaded::read(files)?;
            tracing::info!(chain = %files.chain.display(), "the certificate was renewed");
        }
        Ok(())
    }
}

fn changed(files: &Certificate) -> [Option<SystemTime>; 2] {
    [&files.chain, &files.key].map(|path| std::fs::metadata(path).and_then(|about| about.modified()).ok())
}

fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, StartError> {
    PrivateKeyDer::from_pem_slice(read_pem(path)?.as_bytes()).map_err(|why| match why {
        pem::Error::NoItemsFound => unusable(path, "the file contains no unencrypted private key"),
        // The details may quote the key.
        _ => unusable(path, "the file is not valid PEM"),
    })
}

fn acceptor(files: &Certificate, chain: Vec<CertificateDer<'static>>) -> Result<TlsAcceptor, StartError> {
    let key = private_key(&files.key)?;
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .and_then(|config| config.with_no_client_auth().with_single_cert(chain, key));
    let mut config = config.map_err(|why| unusable(&files.chain, why))?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(TlsAcceptor::from(Arc::new(config)))
}

/// The cryptography for TLS, which comes from `ring`.
#[expect(
    deprecated,
    reason = "the alternative needs CMake and minutes to build; this one lacks post-quantum key exchange"
)]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Reads a PEM file without byte order marks and indentation. Concatenated files may have several marks.
fn read_pem(path: &Path) -> Result<String, StartError> {
    let bytes = std::fs::read(path).map_err(|why| unusable(path, why))?;
    Ok(plain_pem(&bytes))
}

fn plain_pem(bytes: &[u8]) -> String {
    crdt_input::decode_lossy(bytes).lines().flat_map(|line| [crdt_input::trim(line), "\n"]).collect()
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, StartError> {
    certificates_in(&read_pem(path)?, path)
}

/// `path` names the source in errors.
fn certificates_in(pem: &str, path: &Path) -> Result<Vec<CertificateDer<'static>>, StartError> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    let all = all.map_err(|_| unusable(path, "the file is not valid PEM"))?;
    if all.is_empty() { Err(unusable(path, "the file contains no certificate")) } else { Ok(all) }
}

fn unusable(path: &Path, why: impl ToString) -> StartError {
    StartError::Certificate { path: path.to_owned(), reason: why.to_string() }
}

/// The settings for outgoing connections. They trust the authorities that this machine trusts, and the
/// certificates in the given file, each as an authority or as a server's own certificate.
pub fn client_config(authority: Option<&Path>) -> Result<ClientConfig, StartError> {
    Authorities::default().client_config(authority)
}

/// What an app trusts besides the authorities of its machine and those in a file. A phone has neither where they are looked for.
#[derive(Clone, Debug, Default)]
pub struct Authorities {
    /// Certificates in PEM format, each of an authority or of a server.
    pub pem: Option<Vec<u8>>,
    /// These stand in for the authorities of a machine on which none are found.
    pub fallback: &'static [TrustAnchor<'static>],
}

impl Authorities {
    pub(crate) fn client_config(&self, file: Option<&Path>) -> Result<ClientConfig, StartError> {
        Trust { file, has_system_roots: true, check: Check::IssuerAndName }
            .config_with(self, DEFAULT_VERSIONS)
    }

    /// The authorities of the machine, or the fallback. `is_chosen` says that the user has told where those of the machine
    /// are, and so may want none.
    fn or_fallback(&self, mut system: RootCertStore, is_chosen: bool) -> RootCertStore {
        if system.is_empty() && !is_chosen {
            system.extend(self.fallback.iter().cloned());
        }
        system
    }
}

/// Which servers an outgoing connection accepts.
#[derive(Debug)]
pub struct Trust<'a> {
    /// Certificates to trust, each as an authority or as a server's own certificate.
    pub file: Option<&'a Path>,
    /// Whether the authorities that this machine trusts count too.
    pub has_system_roots: bool,
    /// How much of the server's certificate is verified.
    pub check: Check,
}

/// The authorities that this machine trusts. Reading them is slow, and a command may open hundreds of connections in a row.
fn system_roots() -> RootCertStore {
    const REUSE_FOR: Duration = Duration::from_secs(10);
    static LAST: Mutex<Option<(Instant, RootCertStore)>> = Mutex::new(None);

    let mut last = LAST.lock().unwrap_or_else(PoisonError::into_inner);
    last.take_if(|(read_at, _)| read_at.elapsed() > REUSE_FOR);
    let (_, roots) = last.get_or_insert_with(|| {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        (Instant::now(), roots)
    });
    roots.clone()
}

impl Trust<'_> {
    /// Reads the trusted certificates and builds a configuration without a client certificate.
    pub fn client_config(
        &self,
        versions: &[&'static SupportedProtocolVersion],
    ) -> Result<ClientConfig, StartError> {
        self.config_with(&Authorities::default(), versions)
    }

    fn config_with(
        &self,
        further: &Authorities,
        versions: &[&'static SupportedProtocolVersion],
    ) -> Result<ClientConfig, StartError> {
        let in_config = Path::new("in `authority_pem`");
        let path = self.file.unwrap_or(in_config);
        let mut given = self.file.map(certificates).transpose()?.unwrap_or_default();
        if let Some(pem) = &further.pem {
            given.extend(certificates_in(&plain_pem(pem), in_config)?);
        }
        let mut roots = RootCertStore::empty();
        if self.has_system_roots {
            let is_chosen =
                ["SSL_CERT_FILE", "SSL_CERT_DIR"].iter().any(|name| std::env::var_os(name).is_some());
            roots = further.or_fallback(system_roots(), is_chosen);
        }
        for certificate in &given {
            roots.add(certificate.clone()).map_err(|why| unusable(path, why))?;
        }
        let verifier = Verifier::new(roots, given, self.check, provider().signature_verification_algorithms);
        let config = ClientConfig::builder_with_provider(provider()).with_protocol_versions(versions);
        let config = config.map_err(|why| unusable(path, why))?;
        Ok(config.dangerous().with_custom_certificate_verifier(Arc::new(verifier)).with_no_client_auth())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn anchor(subject: &'static [u8]) -> TrustAnchor<'static> {
        use tokio_rustls::rustls::pki_types::Der;
        let subject = Der::from_slice(subject);
        TrustAnchor { subject, subject_public_key_info: Der::from_slice(b"key"), name_constraints: None }
    }

    #[test]
    fn the_fallback_counts_only_where_no_authorities_are_found_or_chosen() {
        static BUNDLED: [TrustAnchor<'static>; 1] = [anchor(b"bundled")];
        let app = Authorities { pem: None, fallback: &BUNDLED };
        let system = RootCertStore { roots: vec![anchor(b"system")] };
        assert_eq!(app.or_fallback(RootCertStore::empty(), false).roots, BUNDLED);
        assert_eq!(app.or_fallback(system.clone(), false).roots, system.roots);
        assert!(app.or_fallback(RootCertStore::empty(), true).is_empty());
    }
}
