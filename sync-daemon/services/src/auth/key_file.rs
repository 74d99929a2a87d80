//! The text of a key file: which lines are keys, which are comments, and which must never be used as secrets.

use data_encoding::{BASE64_NOPAD, HEXLOWER_PERMISSIVE};

use super::key::{self, PUBLIC_DER};
use super::keys::{BadKeys, MIN_KEY_BYTES};

/// Text that identifies a kind of public material anywhere in a line. Each is too long, or has too much punctuation, to
/// occur in a random secret.
const MARKERS: [(&str, &[&str]); 5] = [
    // The last one is `-----BEGIN` in base64, as in a Kubernetes secret.
    ("part of a PEM key or certificate", &["-----BEGIN ", "-----END ", "LS0tLS1CRUdJT"]),
    (
        "an SSH key",
        &[
            "---- BEGIN SSH2",
            "PuTTY-User-Key-File",
            // The names of the algorithms, as they are encoded at the start of a key.
            "AAAAB3NzaC1",
            "AAAAC3NzaC1",
            "AAAAE2VjZHNh",
            "AAAAGnNrLXNza",
            "AAAAInNrLWVjZHNh",
            "ssh-rsa ",
            "ssh-dss ",
            "ssh-ed25519 ",
            "ecdsa-sha2-nistp",
            "@openssh.com ",
        ],
    ),
    ("part of a JSON Web Key", &["\"kty\"", "\"keys\"", "\"x5c\""]),
    ("an XML key or certificate", &["<RSAKeyValue", "X509Certificate>"]),
    // The second starts every public Ed25519 key, which counts as a key only if it is alone in its line.
    ("a public key", &["did:key:", "MCowBQYDK2VwAyEA"]),
];

/// The same, for text at the start of a line.
const PREFIXES: [(&str, &[&str]); 2] = [
    ("a URL", &["https://", "http://"]),
    ("a publishable API key", &["pk_live_", "pk_test_", "sb_publishable_"]),
];

/// The length of an X25519 public key in the format of `age`.
const AGE_RECIPIENT: usize = 62;

/// Returns the secrets and the public Ed25519 keys of a key file, in order.
pub(super) fn secrets(text: &str) -> Result<Vec<&str>, BadKeys> {
    // Files that were concatenated can have a byte order mark in any line.
    let lines = text.lines().flat_map(|line| line.split('\r')).map(crdt_input::trim);
    let lines: Vec<(usize, &str)> =
        (1..).zip(lines).filter(|(_, line)| !line.is_empty() && !is_comment(line)).collect();
    // This check comes first because public material often has short lines too, and "too short" would mislead.
    if let Some((line, what)) =
        lines.iter().find_map(|(number, line)| Some((*number, public_material(line)?)))
    {
        return Err(BadKeys::NotSecret { line, what });
    }
    if let Some(&(line, _)) = lines.iter().find(|(_, line)| line.len() < MIN_KEY_BYTES) {
        return Err(BadKeys::Short { line });
    }
    if lines.is_empty() { Err(BadKeys::None) } else { Ok(lines.into_iter().map(|(_, line)| line).collect()) }
}

fn is_comment(line: &str) -> bool {
    // A random secret can start with `//` or `;`, but has no spaces.
    let is_prose = (line.starts_with("//") || line.starts_with(';')) && line.contains(char::is_whitespace);
    let is_ruler = line.chars().all(|c| "-=*_/;~ ".contains(c));
    line.starts_with('#') || is_prose || is_ruler
}

/// Says what a line is, if it is evidently something that other people know, and would be taken for a secret.
fn public_material(line: &str) -> Option<&'static str> {
    if key::decode(PUBLIC_DER, line).is_some() {
        return None;
    }
    let marked = MARKERS.iter().find(|(_, markers)| markers.iter().any(|marker| line.contains(marker)));
    let prefixed =
        PREFIXES.iter().find(|(_, prefixes)| prefixes.iter().any(|prefix| line.starts_with(prefix)));
    if let Some((what, _)) = marked.or(prefixed) {
        Some(what)
    } else if line.starts_with("eyJ") && line.split('.').count() == 3 {
        Some("an access token")
    } else if line.starts_with("age1") && line.len() == AGE_RECIPIENT {
        Some("a public key")
    } else {
        is_public_der(line).then_some("a public key or certificate")
    }
}

/// Whether a line starts like a public key or certificate in DER, encoded in base64 or hex, as in PEM without its header.
fn is_public_der(line: &str) -> bool {
    let Some(start) = line.as_bytes().get(..24) else { return false };
    let decoded = [BASE64_NOPAD.decode(start), HEXLOWER_PERMISSIVE.decode(start)];
    decoded.iter().flatten().any(|der| {
        matches!(
            der_sequence(der),
            // SubjectPublicKeyInfo: a sequence that starts with the object identifier of an algorithm.
            Some(
                [0x30, _, 0x06, 3..=9, 0x2a | 0x2b | 0x60, ..]
            // Certificate: a long sequence that starts with a version or a serial number.
            | [0x30, 0x82, _, _, 0xa0 | 0x02, ..] | [0x30, 0x81, _, 0xa0, 0x03, ..]
            // RSAPublicKey: a long positive integer.
            | [0x02, 0x82, _, _, 0x00, ..] | [0x02, 0x81, 0x81, 0x00, ..]
            )
        )
    })
}

/// The content of the DER sequence at the start of `der`.
fn der_sequence(der: &[u8]) -> Option<&[u8]> {
    match der {
        [0x30, 0x82, _, _, content @ ..] | [0x30, 0x81, _, content @ ..] | [0x30, 0..=0x7f, content @ ..] => {
            Some(content)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use data_encoding::{BASE64, BASE64URL_NOPAD, HEXLOWER};

    use super::*;

    const KEY: &str = "0123456789abcdef0123456789abcdef";

    /// A comment of 32 bytes or more was a key, and anyone who guessed its text could sign tokens.
    #[test]
    fn comments_are_skipped() {
        for comment in [
            "# the staging cluster, created in March by Ada",
            "  #short",
            "\u{feff}# the staging cluster, created in March by Ada",
            "// the staging cluster, created in March by Ada",
            "; the staging cluster, created in March by Ada",
            "# -----BEGIN PUBLIC KEY-----",
            "----------------------------------------",
        ] {
            assert_eq!(secrets(&format!("{comment}\n{KEY}\n{comment}")), Ok(vec![KEY]), "{comment}");
            assert_eq!(secrets(comment), Err(BadKeys::None), "{comment}");
        }
    }

    #[test]
    fn line_endings_and_padding_are_not_part_of_a_key() {
        for end in ["\n", "\r\n", "\r"] {
            let text = format!("\u{feff}{KEY}{end}# old{end}{end} \t{KEY}\u{a0} {end}");
            assert_eq!(secrets(&text), Ok(vec![KEY, KEY]));
            assert_eq!(secrets(&format!("{text}short")), Err(BadKeys::Short { line: 5 }));
        }
    }

    #[test]
    fn public_material_is_refused_with_its_line() {
        let mut samples: Vec<String> = [
            "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGaB7dOZo1sQZ0 ada@laptop",
            "restrict,port-forwarding ssh-rsa AAAAB3NzaC1yc2EAAAADAQABAAABAQ",
            "AAAAE2VjZHNhLXNoYTItbmlzdHAyNTYAAAAIbmlzdHAyNTY",
            "---- BEGIN SSH2 PUBLIC KEY ----",
            r#"{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}"#,
            "https://login.example/.well-known/jwks.json",
            "eyJhbGciOiJIUzI1NiJ9.eyJyZWFkIjpbIioiXX0.c2lnbmF0dXJl",
            // The first lines of a 2048-bit RSA key, as SubjectPublicKeyInfo and as RSAPublicKey.
            "MIIBIjANBgkqhkiG9w0BAQEFAAOCAQ8AMIIBCgKCAQEAu1SU1LfVLPHCozMxH2Mo",
            "MIIBCgKCAQEAu1SU1LfVLPHCozMxH2Mo4lgOEePzNm0tRgeLezV6ffAt0gunVTLw",
        ]
        .map(str::to_owned)
        .into();
        for algorithm in
            [&rcgen::PKCS_ECDSA_P256_SHA256, &rcgen::PKCS_ECDSA_P384_SHA384, &rcgen::PKCS_ED25519]
        {
            let key = rcgen::KeyPair::generate_for(algorithm).unwrap();
            let certificate = rcgen::CertificateParams::default().self_signed(&key).unwrap();
            for pem in [key.public_key_pem(), certificate.pem()] {
                let body: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
                let hex = HEXLOWER.encode(&BASE64.decode(body.as_bytes()).unwrap());
                let is_key = key::decode(PUBLIC_DER, &body).is_some();
                let body = if is_key { format!("key = {body}") } else { body };
                samples.extend([body, hex, BASE64.encode(pem.as_bytes()), format!("{pem:?}"), pem]);
            }
            // The header of a private key would be a key that everyone knows.
            samples.push(key.serialize_pem());
        }
        for sample in samples {
            let refused = secrets(&format!("{KEY}\n\n{sample}")).unwrap_err();
            assert!(matches!(refused, BadKeys::NotSecret { line: 3, .. }), "{sample}: {refused}");
        }
        let refused = secrets("{\n  \"keys\": [\n  ]\n}").unwrap_err();
        assert_eq!(refused, BadKeys::NotSecret { line: 2, what: "part of a JSON Web Key" });
    }

    #[test]
    fn random_secrets_and_passphrases_are_accepted() {
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..20_000 {
            let mut bytes = [0; 32];
            rng.fill(&mut bytes);
            for key in [BASE64.encode(&bytes), BASE64URL_NOPAD.encode(&bytes), HEXLOWER.encode(&bytes)] {
                assert_eq!(secrets(&key), Ok(vec![key.as_str()]));
            }
        }
        for key in ["//Yb0Jq1mK3xT9vLw2Zr8uHc5nAe7DfG", "grüne Äpfel # fallen nicht weit vom Stamm"] {
            assert_eq!(secrets(key), Ok(vec![key]));
        }
    }
}
