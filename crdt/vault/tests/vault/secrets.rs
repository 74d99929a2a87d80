use crdt_vault::{FileKey, Invitation, Keyring, Phrase, Role, VaultError};

use crate::device::*;

#[test]
fn a_phrase_is_read_as_people_write_it_down() {
    let phrase = Device::owner().1;
    let text = phrase.reveal();
    let words = Vec::from_iter(text.split(' '));
    let numbered =
        String::from_iter(words.iter().zip(1..).map(|(word, number)| format!("{number}. {word}\r\n")));
    for variant in [format!("\u{feff}{numbered}"), text.to_uppercase(), words.join(",\u{a0} ")] {
        assert_eq!(variant.parse::<Phrase>().unwrap().vault(), phrase.vault());
    }
    let error = |words: &[&str]| words.join(" ").parse::<Phrase>().unwrap_err();
    assert_eq!(error(&words[1..]), VaultError::PhraseLength(23));
    assert_eq!(error(&[&words[..2], &["xyzzy"], &words[3..]].concat()), VaultError::PhraseWord(3));
    assert_eq!(error(&["abandon"; 24]), VaultError::PhraseChecksum);
}

#[test]
fn an_invitation_is_found_in_a_link_and_a_typo_is_noticed() {
    let invitation = Device::owner().0.keyring.invite(Role::Reader, "", 1, &mut random).unwrap();
    let code = invitation.reveal();
    let wrapped = format!("{}\r\n {}", &code[..70], &code[70..]);
    for variant in [format!("<https://app.example/vault1-/#{code}>."), code.to_uppercase(), wrapped] {
        assert_eq!(variant.parse::<Invitation>().unwrap().reveal(), code);
    }
    let typo = format!("{}{}{}", &code[..40], if &code[40..41] == "0" { 1 } else { 0 }, &code[41..]);
    for wrong in [&code[..code.len() - 1], &typo, "", "vault1-é"] {
        assert_eq!(wrong.parse::<Invitation>().unwrap_err(), VaultError::BadInvitation);
    }
}

#[test]
fn debug_output_has_no_secret() {
    let (mut ada, phrase) = Device::owner();
    let invitation = ada.keyring.invite(Role::Reader, "", 1, &mut random).unwrap();
    let (keyring, key) = (&ada.keyring, FileKey::generate(&mut random));
    let expected = format!(
        "Phrase {{ .. }} FileKey {{ .. }} Invitation {{ id: {}, .. }} Keyring {{ vault: {}, device: {}, .. }}",
        invitation.id(),
        keyring.vault(),
        keyring.device()
    );
    assert_eq!(format!("{phrase:?} {key:?} {invitation:?} {keyring:?}"), expected);
}

#[test]
fn a_damaged_device_key_is_refused() {
    let secret = Device::owner().0.keyring.secret().to_vec();
    assert!(Keyring::load(&secret).is_ok());
    let mut altered = secret.clone();
    altered[20] ^= 1;
    for wrong in [&altered[..], &secret[..secret.len() - 1], &[]] {
        assert_eq!(Keyring::load(wrong).unwrap_err(), VaultError::BadDevice);
    }
}
