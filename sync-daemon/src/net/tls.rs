//! TLS: the certificate of a daemon, and the authorities that a peer trusts.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use tokio::time::Instant;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::error::StartError;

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
pub(crate) struct Identity {
    files: Certificate,
    now: Mutex<Loaded>,
}

struct Loaded {
    looked: Instant,
    changed: [Option<SystemTime>; 2],
    acceptor: TlsAcceptor,
}

impl std::fmt::Debug for Loaded {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Loaded").field("changed", &self.changed).finish_non_exhaustive()
    }
}

impl Identity {
    pub(crate) fn load(files: Certificate) -> Result<Self, StartError> {
        let now = Loaded { looked: Instant::now(), changed: changed(&files), acceptor: acceptor(&files)? };
        Ok(Identity { files, now: Mutex::new(now) })
    }

    /// Accepts connections with the current certificate.
    pub(crate) fn acceptor(&self) -> TlsAcceptor {
        let mut now = self.now.lock().unwrap_or_else(PoisonError::into_inner);
        if now.looked.elapsed() >= LOOK_EVERY {
            now.looked = Instant::now();
            let changed = changed(&self.files);
            if now.changed != changed {
                match acceptor(&self.files) {
                    Ok(acceptor) => {
                        tracing::info!(chain = %self.files.chain.display(), "the certificate was renewed");
                        (now.changed, now.acceptor) = (changed, acceptor);
                    }
                    // The file may be half written: keep the old certificate and try again later.
                    Err(error) => {
                        tracing::warn!(%error, "the changed certificate cannot be used: the old one stays in use")
                    }
                }
            }
        }
        now.acceptor.clone()
    }
}

fn changed(files: &Certificate) -> [Option<SystemTime>; 2] {
    [&files.chain, &files.key].map(|path| std::fs::metadata(path).and_then(|about| about.modified()).ok())
}

fn acceptor(files: &Certificate) -> Result<TlsAcceptor, StartError> {
    let chain = certificates(&files.chain)?;
    let key = PrivateKeyDer::from_pem_file(&files.key).map_err(|why| unusable(&files.key, why))?;
    let config = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .and_then(|config| config.with_no_client_auth().with_single_cert(chain, key));
    let mut config = config.map_err(|why| unusable(&files.chain, why))?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(TlsAcceptor::from(Arc::new(config)))
}

#[expect(
    deprecated,
    reason = "the alternative needs CMake and minutes to build; this one lacks post-quantum key exchange"
)]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, StartError> {
    let all = CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let all = all.map_err(|why| unusable(path, why))?;
    if all.is_empty() { Err(unusable(path, "the file contains no certificate")) } else { Ok(all) }
}

fn unusable(path: &Path, why: impl ToString) -> StartError {
    StartError::Certificate { path: path.to_owned(), reason: why.to_string() }
}

/// Opens connections. Trusts the authorities that this machine trusts, and those in the given file.
pub(crate) fn connector(authority: Option<&Path>) -> Result<TlsConnector, StartError> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if let Some(path) = authority {
        for certificate in certificates(path)? {
            roots.add(certificate).map_err(|why| unusable(path, why))?;
        }
    }
    let config = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map(|config| config.with_root_certificates(roots).with_no_client_auth());
    let config = config.map_err(|why| unusable(authority.unwrap_or(Path::new("")), why))?;
    Ok(TlsConnector::from(Arc::new(config)))
}
