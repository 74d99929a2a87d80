//! [`Secret`]: the key with which requests are signed, by the Standard Webhooks scheme.

use std::fmt;
use std::str::FromStr;

use data_encoding::{BASE64, BASE64_NOPAD};
use ring::hmac;

use super::BadWebhook;

/// The shortest key that the scheme allows, in bytes.
const MIN_KEY_BYTES: usize = 24;

/// A signing secret: `whsec_` and a key of at least 24 bytes in base64. `Debug` does not show it.
///
/// ```
/// use sync_daemon::webhook::Secret;
/// let secret: Secret = "whsec_YW4gZXhhbXBsZSwgbm90IGEgcmVhbCBzZWNyZXQ=".parse()?;
/// assert_eq!(format!("{secret:?}"), "Secret(…)");
/// assert!("hunter2".parse::<Secret>().is_err());
/// # Ok::<(), sync_daemon::webhook::BadWebhook>(())
/// ```
#[derive(Clone)]
pub struct Secret(hmac::Key);

impl Secret {
    /// One entry of the header `webhook-signature`.
    pub(super) fn sign(&self, id: &str, timestamp: u64, body: &[u8]) -> String {
        let mut context = hmac::Context::with_key(&self.0);
        context.update(format!("{id}.{timestamp}.").as_bytes());
        context.update(body);
        format!("v1,{}", BASE64.encode(context.sign().as_ref()))
    }
}

impl FromStr for Secret {
    type Err = BadWebhook;

    /// Like the scheme's own libraries, this also accepts a secret without the prefix or the padding.
    fn from_str(text: &str) -> Result<Self, BadWebhook> {
        let text = text.trim();
        let base64 = text.trim_prefix("whsec_").trim_end_matches('=');
        let key = BASE64_NOPAD.decode(base64.as_bytes()).ok().filter(|key| key.len() >= MIN_KEY_BYTES);
        let key = key.ok_or(BadWebhook("expected whsec_ followed by at least 24 random bytes in base64"))?;
        Ok(Secret(hmac::Key::new(hmac::HMAC_SHA256, &key)))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}
