//! The document ids of automerge-repo: bytes in base58check, which its clients verify before they open one.

use uuid::Uuid;

/// What turns an id into an Automerge URL, which is the name of its document.
pub(super) const SCHEME: &str = "automerge:";
/// The namespace of derived ids (UUID version 5). With another one, a repeated import would make copies.
const DERIVED: Uuid = Uuid::from_u128(0x9d4c_1a7e_52b3_4e08_b6f1_3c85_d027_6a94);

pub(super) fn is_valid(id: &str) -> bool {
    bs58::decode(id).with_check(None).into_vec().is_ok_and(|payload| !payload.is_empty())
}

/// The URL for a text that automerge-repo accepts as an id: a URL, a bare id, or the UUID of its early releases.
pub(super) fn parse(text: &str) -> Option<String> {
    let id = text.trim_prefix(SCHEME);
    match id.parse::<uuid::fmt::Hyphenated>() {
        Ok(uuid) => Some(url(uuid.into_uuid())),
        Err(_) => is_valid(id).then(|| format!("{SCHEME}{id}")),
    }
}

/// The URL for a file that is not named after an id.
///
/// The hash of the first change keeps unrelated files of the same name apart, and makes the URL hard to guess.
/// The name keeps copies of one template apart. Neither changes when the file is edited.
pub(super) fn derive(name: &str, first_change: &[u8; 32]) -> String {
    url(Uuid::new_v5(&DERIVED, &[first_change, name.as_bytes()].concat()))
}

fn url(id: Uuid) -> String {
    format!("{SCHEME}{}", bs58::encode(id.as_bytes()).with_check().into_string())
}
