//! The certificate with which a daemon logs in to the database or the bus.

use std::sync::{Arc, Mutex, PoisonError};

use sync_daemon_store::error::StartError;
use sync_daemon_store::throttle::warn_throttled;
use tokio_rustls::rustls::client::ResolvesClientCert;
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::{ClientConfig, SignatureScheme};
use x509_cert::der::{Decode, Encode};

use super::{Certificate, certificates, private_key, provider, unusable};

/// Makes connections present this certificate to a server that asks for one. Fails if its files cannot be used.
pub fn present(config: &mut ClientConfig, files: Certificate) -> Result<(), String> {
    let last = Mutex::new(Arc::new(read(&files).map_err(|error| error.to_string())?));
    config.client_auth_cert_resolver = Arc::new(Renewable { files, last });
    Ok(())
}

/// rustls would compare the keys itself, but refuses the version 1 certificates that `openssl x509 -req` makes.
fn read(files: &Certificate) -> Result<CertifiedKey, StartError> {
    let chain = certificates(&files.chain)?;
    let key = provider().key_provider.load_private_key(private_key(&files.key)?);
    let key = key.map_err(|why| unusable(&files.key, why))?;
    let leaf = chain.first().and_then(|leaf| x509_cert::Certificate::from_der(leaf).ok());
    let certified = leaf.and_then(|leaf| leaf.tbs_certificate.subject_public_key_info.to_der().ok());
    if certified.zip(key.public_key()).is_some_and(|(certified, own)| certified[..] != own[..]) {
        return Err(unusable(&files.key, format!("this is not the key of {}", files.chain.display())));
    }
    Ok(CertifiedKey::new(chain, key))
}

/// Reads the files for each handshake, as certificates are renewed while a daemon runs.
#[derive(Debug)]
struct Renewable {
    files: Certificate,
    /// Stays in use while the files are half written.
    last: Mutex<Arc<CertifiedKey>>,
}

impl ResolvesClientCert for Renewable {
    fn resolve(&self, _authorities: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        match read(&self.files) {
            Ok(current) => *last = Arc::new(current),
            Err(error) => {
                warn_throttled!(%error, "the changed client certificate cannot be used: the old one stays in use");
            }
        }
        Some(Arc::clone(&last))
    }

    fn has_certs(&self) -> bool {
        true
    }
}
