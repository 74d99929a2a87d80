//! [`Ticket`]: what one device needs to pair with another.
//!
//! As text it is `sync1`, and then in base32 the postcard encoding of its fields and their CRC-32.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use data_encoding::BASE32_NOPAD;
use ring::rand::{SecureRandom, SystemRandom};
use serde::{Deserialize, Serialize};
use sync_daemon_store::platform::wall_clock_ms;
use thiserror::Error;

use super::key::DeviceId;
use super::{PairError, addresses};
use crate::auth::Grant;

const PREFIX: &str = "SYNC";
const FORMAT: char = '1';
/// The longest ticket, in characters. It fits into a QR code.
const MAX_LENGTH: usize = 3_000;

pub(super) type Secret = [u8; 16];

/// An invitation to pair. Whoever has it can use it once, so `Debug` does not show its secret.
///
/// `Display` and `FromStr` convert it to and from text. Parsing ignores case, white space and quotes.
#[derive(Clone, PartialEq, Eq)]
pub struct Ticket(Fields);

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Fields {
    device: [u8; 32],
    secret: Secret,
    expires_ms: u64,
    addresses: Vec<String>,
    read: Vec<String>,
    write: Vec<String>,
}

/// A text is not a [`Ticket`].
#[derive(Clone, PartialEq, Eq, Debug, Error)]
#[non_exhaustive]
pub enum BadTicket {
    /// It does not start like one.
    #[error("this is not a ticket; tickets start with sync1, and `sync-daemon pair` prints one")]
    Other,
    /// It has a later format.
    #[error("the ticket is from a later version; upgrade this daemon")]
    Newer,
    /// Its checksum is wrong.
    #[error("the ticket is incomplete or mistyped; copy all of it again")]
    Damaged,
}

impl Ticket {
    pub(super) fn new(
        device: DeviceId,
        addresses: Vec<String>,
        grant: &Grant,
        lifetime: Duration,
    ) -> Result<Ticket, PairError> {
        let mut secret = Secret::default();
        let random = SystemRandom::new().fill(&mut secret);
        random.map_err(|_| PairError::Invalid("the system's random number generator failed"))?;
        let expires_ms = wall_clock_ms().saturating_add(lifetime.as_millis() as u64);
        let (read, write) = (grant.read.clone(), grant.write.clone());
        let ticket = Ticket(Fields { device: device.to_bytes(), secret, expires_ms, addresses, read, write });
        if ticket.to_string().len() > MAX_LENGTH {
            return Err(PairError::Invalid(
                "the ticket would be too long; use prefixes instead of many names",
            ));
        }
        Ok(ticket)
    }

    /// The same ticket, with an address to try before its own, as `host:port`.
    ///
    /// # Errors
    /// [`PairError::Invalid`] if that is no address.
    pub fn with_address(mut self, address: &str) -> Result<Ticket, PairError> {
        self.0.addresses.insert(0, addresses::check(address).map_err(PairError::Invalid)?);
        Ok(self)
    }

    /// Where the device that has made the ticket may be reached.
    pub fn addresses(&self) -> &[String] {
        &self.0.addresses
    }

    /// The documents that the joining device gets access to.
    pub fn grant(&self) -> Grant {
        Grant { read: self.0.read.clone(), write: self.0.write.clone(), ..Grant::default() }
    }

    /// When the ticket expires by the clock of the device that has made it, in milliseconds since 1970.
    pub fn expires_ms(&self) -> u64 {
        self.0.expires_ms
    }

    pub(super) fn device(&self) -> DeviceId {
        DeviceId::from_bytes(self.0.device)
    }

    pub(super) fn secret(&self) -> Secret {
        self.0.secret
    }
}

impl fmt::Debug for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ticket").field("addresses", &self.0.addresses).finish_non_exhaustive()
    }
}

impl fmt::Display for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = postcard::to_vec(&self.0).map_err(|_| fmt::Error)?;
        bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
        f.write_str(&format!("{PREFIX}{FORMAT}{}", BASE32_NOPAD.encode(&bytes)).to_lowercase())
    }
}

impl FromStr for Ticket {
    type Err = BadTicket;

    fn from_str(text: &str) -> Result<Ticket, BadTicket> {
        // Mail programs and chats add line breaks, quotes and invisible characters.
        let text = String::from_iter(text.chars().filter(char::is_ascii_alphanumeric)).to_uppercase();
        let rest = text.strip_prefix(PREFIX).filter(|rest| rest.starts_with(|it: char| it.is_ascii_digit()));
        let rest = rest.ok_or(BadTicket::Other)?.strip_prefix(FORMAT).ok_or(BadTicket::Newer)?;
        let bytes = BASE32_NOPAD.decode(rest.as_bytes()).map_err(|_| BadTicket::Damaged)?;
        let (fields, checksum) = bytes.split_last_chunk().ok_or(BadTicket::Damaged)?;
        if crc32fast::hash(fields) != u32::from_le_bytes(*checksum) {
            return Err(BadTicket::Damaged);
        }
        let ticket = Ticket(postcard::from_bytes(fields).map_err(|_| BadTicket::Damaged)?);
        ticket.grant().check().map_err(|_| BadTicket::Damaged)?;
        Ok(ticket)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_survives_pasting_and_any_damage_is_noticed() {
        let grant = Grant { write: vec!["notes/*".into()], ..Grant::default() };
        let addresses = vec!["192.0.2.1:7430".into()];
        let ticket = Ticket::new(DeviceId::from_bytes([7; 32]), addresses, &grant, Duration::MAX).unwrap();
        let text = ticket.to_string();
        let (start, end) = text.split_at(70);
        assert_eq!(format!("\u{feff} \"{}\r\n> {end}\"\n", start.to_uppercase()).parse(), Ok(ticket));
        for at in 5..text.len() {
            let typo = if &text[at..=at] == "a" { "b" } else { "a" };
            for damaged in [text[..at].to_owned(), format!("{}{typo}{}", &text[..at], &text[at + 1..])] {
                assert_eq!(damaged.parse::<Ticket>(), Err(BadTicket::Damaged));
            }
        }
        assert_eq!(text.replacen('1', "2", 1).parse::<Ticket>(), Err(BadTicket::Newer));
        assert_eq!("sync-daemon".parse::<Ticket>(), Err(BadTicket::Other));
    }
}
