//! [`Offer`]: a row of the table as release 0.5.0 has saved it. That release knew only the members that can be dialed, and
//! kept them by their addresses.

use serde::{Deserialize, Serialize};

use super::entry::{Daemon, Member, Offered, stand_in_for_store};
use super::table::Table;

/// Of two offers for an address, the one with the greater serial counts.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Offer {
    serial: u64,
    address: String,
    prefixes: Vec<String>,
    seeds: Vec<u64>,
    /// Empty for a daemon without a store.
    store: String,
    name: String,
    /// A retired offer has only a serial and an address.
    is_retired: bool,
}

/// A row that was made from an offer keeps the serial of that offer, so that the two can be compared.
fn serial_of(member: &Member) -> u64 {
    match &member.daemon.offer {
        Some(offered) if !member.daemon.has_release() && !member.is_retired => offered.number,
        _ => member.serial,
    }
}

/// Writes what is new in an offer. The row's serial does not come from the clock, because the offer may be an old copy of
/// a row that this table has not got yet.
pub(super) fn merge(table: &mut Table, offer: Offer) {
    let rows =
        if offer.is_retired { retired_by(table, &offer) } else { Vec::from_iter(row_for(table, &offer)) };
    for member in rows {
        let known = table.member(&member.id).map_or(0, |known| known.serial.saturating_add(1));
        table.merge_member(Member { serial: known.max(offer.serial), ..member }, None);
    }
}

fn retired_by(table: &Table, offer: &Offer) -> Vec<Member> {
    let is_meant = |member: &&Member| {
        member.daemon.offer.is_some()
            && member.daemon.address == offer.address
            && serial_of(member) < offer.serial
    };
    table.members().filter(is_meant).map(|member| Member { is_retired: true, ..member.clone() }).collect()
}

/// The row with the offer in it; `None` if the table knows better.
fn row_for(table: &Table, offer: &Offer) -> Option<Member> {
    let store = match offer.store.as_str() {
        "" => stand_in_for_store(&offer.name, &offer.address),
        store => store.to_owned(),
    };
    // A member of a later release writes its row itself.
    if table.members_of_store(&store).any(|member| member.daemon.has_release()) {
        return None;
    }
    let known = table.member(&store);
    let is_newer = |known: &Member| {
        let has_no_offer = known.daemon.offer.is_none() && !known.is_retired;
        has_no_offer || serial_of(known) < offer.serial
    };
    if !known.is_none_or(is_newer) {
        return None;
    }
    let offered = Offered {
        number: offer.serial,
        prefixes: offer.prefixes.clone(),
        seeds: offer.seeds.clone(),
        ..Offered::default()
    };
    let daemon = Daemon {
        release: String::new(),
        store: store.clone(),
        name: offer.name.clone(),
        address: offer.address.clone(),
        offer: Some(offered),
        ..known.map(|known| known.daemon.clone()).unwrap_or_default()
    };
    Some(Member { serial: 0, daemon, id: store, has_joined: true, is_retired: false })
}
