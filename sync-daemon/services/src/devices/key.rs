//! [`DeviceKey`] and [`DeviceId`]: a device's Ed25519 key, and TLS 1.3 with raw public keys (RFC 7250).
//!
//! There are no certificates, so no names, dates or authorities can be wrong.

use std::sync::{Arc, OnceLock};
use std::{fmt, io};

use data_encoding::BASE32_NOPAD;
use ring::digest::{SHA256, digest};
use ring::rand::SystemRandom;
use ring::signature::Ed25519KeyPair;
use serde::{Deserialize, Serialize};
use sync_daemon_engine::net::tls::provider;
use sync_daemon_store::platform::TcpStream;
use tokio_rustls::rustls::client::AlwaysResolvesClientRawPublicKeys;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::AlwaysResolvesServerRawPublicKeys;
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig,
    SignatureScheme, crypto,
};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

/// The SHA-256 hash of a device's public key. As text, it is in lowercase base32.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(super) struct DeviceId([u8; 32]);

impl DeviceId {
    fn of(public_key: &[u8]) -> Self {
        let mut id = [0; 32];
        id.copy_from_slice(digest(&SHA256, public_key).as_ref());
        DeviceId(id)
    }

    pub(super) fn from_bytes(bytes: [u8; 32]) -> Self {
        DeviceId(bytes)
    }

    pub(super) fn to_bytes(self) -> [u8; 32] {
        self.0
    }
}

impl fmt::Display for DeviceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&BASE32_NOPAD.encode(&self.0).to_lowercase())
    }
}

impl From<DeviceId> for String {
    fn from(id: DeviceId) -> String {
        id.to_string()
    }
}

impl TryFrom<String> for DeviceId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let bytes = BASE32_NOPAD.decode(text.to_uppercase().as_bytes()).ok();
        bytes.and_then(|bytes| bytes.try_into().ok()).map(DeviceId).ok_or("not a device id")
    }
}

#[derive(Clone)]
pub(super) struct DeviceKey {
    id: DeviceId,
    key: Arc<CertifiedKey>,
}

impl DeviceKey {
    /// Returns a new private key, in PKCS #8.
    pub(super) fn generate() -> io::Result<Vec<u8>> {
        let key = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new());
        Ok(key
            .map_err(|_| io::Error::other("the system's random number generator failed"))?
            .as_ref()
            .to_vec())
    }

    pub(super) fn parse(pkcs8: &[u8]) -> io::Result<Self> {
        let invalid = || io::Error::new(io::ErrorKind::InvalidData, "the device key is not valid");
        let private =
            provider().key_provider.load_private_key(PrivatePkcs8KeyDer::from(pkcs8.to_vec()).into());
        let private = private.map_err(|_| invalid())?;
        let public = private.public_key().ok_or_else(invalid)?.to_vec();
        Ok(DeviceKey {
            id: DeviceId::of(&public),
            key: Arc::new(CertifiedKey::new(vec![public.into()], private)),
        })
    }

    pub(super) fn id(&self) -> DeviceId {
        self.id
    }

    /// Fails unless the other side has the key of `expected`. In TLS 1.3 it has not seen this side's key by then.
    pub(super) async fn connect(
        &self,
        stream: TcpStream,
        expected: DeviceId,
    ) -> io::Result<TlsStream<TcpStream>> {
        let verifier = Arc::new(Verifier { expected: Some(expected), seen: OnceLock::new() });
        let config = ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13]);
        let config = config
            .map_err(io::Error::other)?
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone())
            .with_client_cert_resolver(Arc::new(AlwaysResolvesClientRawPublicKeys::new(Arc::clone(
                &self.key,
            ))));
        // An IP address is not sent as a server name.
        let name = ServerName::from(stream.peer_addr()?.ip());
        let connected = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
        connected.map(TlsStream::from).map_err(|error| match error.kind() {
            // Some addresses exist on many machines, such as that of Docker's bridge.
            _ if verifier.seen.get() == Some(&self.id) => {
                io::Error::new(io::ErrorKind::NotFound, "that address leads to this daemon itself")
            }
            io::ErrorKind::InvalidData => {
                io::Error::new(error.kind(), "something answers there without the device's key")
            }
            _ => error,
        })
    }

    /// Accepts any device that proves its key, and returns its id.
    pub(super) async fn accept(&self, stream: TcpStream) -> io::Result<(TlsStream<TcpStream>, DeviceId)> {
        let config = ServerConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13]);
        let mut config = config
            .map_err(io::Error::other)?
            .with_client_cert_verifier(Arc::new(Verifier::default()))
            .with_cert_resolver(Arc::new(AlwaysResolvesServerRawPublicKeys::new(Arc::clone(&self.key))));
        config.send_tls13_tickets = 0;
        let stream = TlsAcceptor::from(Arc::new(config)).accept(stream).await?;
        let key = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let id = DeviceId::of(key.ok_or(io::ErrorKind::InvalidData)?);
        Ok((stream.into(), id))
    }
}

/// Checks that the other side has the private key for its public one.
#[derive(Debug, Default)]
struct Verifier {
    /// The id that a server must have, and the one that it has shown.
    expected: Option<DeviceId>,
    seen: OnceLock<DeviceId>,
}

/// The methods that the traits for clients and servers have in common.
macro_rules! verify_raw_keys {
    () => {
        fn requires_raw_public_keys(&self) -> bool {
            true
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(CertificateError::BadSignature.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            key: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let algorithms = provider().signature_verification_algorithms;
            crypto::verify_tls13_signature_with_raw_key(message, &key.as_ref().into(), signature, &algorithms)
        }
    };
}

impl ServerCertVerifier for Verifier {
    verify_raw_keys!();

    fn verify_server_cert(
        &self,
        key: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let id = DeviceId::of(key);
        let _ = self.seen.set(id);
        if self.expected == Some(id) {
            Ok(ServerCertVerified::assertion())
        } else {
            Err(CertificateError::ApplicationVerificationFailure.into())
        }
    }
}

impl ClientCertVerifier for Verifier {
    verify_raw_keys!();

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }
}

#[cfg(test)]
#[cfg(not(feature = "simulation"))]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    fn key() -> DeviceKey {
        DeviceKey::parse(&DeviceKey::generate().unwrap()).unwrap()
    }

    /// Returns whether the client has connected, and the id that the server has seen.
    async fn handshake(
        client: &DeviceKey,
        server: &DeviceKey,
        expected: DeviceId,
    ) -> (bool, Option<DeviceId>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let accepted = listener.accept().await.unwrap().0;
        let (connected, accepted) = tokio::join!(client.connect(stream, expected), server.accept(accepted));
        (connected.is_ok(), accepted.ok().map(|(_, id)| id))
    }

    #[tokio::test]
    async fn each_side_needs_the_private_key_of_its_id() {
        let (client, server) = (key(), key());
        let copying = |of: &DeviceKey| DeviceKey {
            id: of.id,
            key: Arc::new(CertifiedKey::new(of.key.cert.clone(), Arc::clone(&key().key.key))),
        };
        assert_eq!(handshake(&client, &server, server.id).await, (true, Some(client.id)));
        assert_eq!(handshake(&client, &key(), server.id).await, (false, None));
        assert_eq!(handshake(&client, &copying(&server), server.id).await, (false, None));
        assert_eq!(handshake(&copying(&client), &server, server.id).await.1, None);
    }
}
