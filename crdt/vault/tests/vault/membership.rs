use crdt_vault::{Access, Fault, Keyring, MAX_DEVICES, Role, Standing, VaultError};

use crate::device::*;

fn standings(device: &Device) -> Vec<(String, Standing)> {
    device.keyring.members(0).into_iter().map(|member| (member.name, member.standing)).collect()
}

fn member_id(device: &Device, name: &str) -> crdt_vault::Id {
    device.keyring.members(0).into_iter().find(|member| member.name == name).unwrap().id
}

#[test]
fn a_removed_member_keeps_the_past_and_reads_nothing_later_on_any_device() {
    let (mut ada, _) = Device::owner();
    ada.write("before");
    let mut bob = ada.invite(Role::Writer, "Bob");
    let mut phone = bob.link("Bob's phone");
    sync(&mut [&mut ada, &mut bob, &mut phone]);
    ada.keyring.remove(member_id(&ada, "Bob"), &mut random).unwrap();
    ada.write(" after");
    sync(&mut [&mut ada, &mut bob, &mut phone]);
    for device in [&bob, &phone] {
        assert_eq!((device.text(), device.keyring.access(0)), ("before".into(), Access::Removed));
    }
    assert_eq!(standings(&ada), [("Ada".into(), Standing::Active), ("Bob".into(), Standing::Removed)]);
    assert_eq!(ada.invite(Role::Reader, "Eve").text(), "before after");
}

#[test]
fn members_manage_their_own_devices_and_nobody_else() {
    let (mut ada, _) = Device::owner();
    let (mut bob, eve) = (ada.invite(Role::Writer, "Bob"), ada.invite(Role::Reader, "Eve"));
    bob.pull(&ada);
    let mut phone = bob.link("phone");
    assert_eq!(phone.keyring.role(), Ok(Role::Writer));
    assert_eq!(phone.keyring.invite(Role::Reader, "x", 1, &mut random).unwrap_err(), VaultError::NotOwner);
    assert_eq!(phone.keyring.remove(eve.keyring.device(), &mut random), Err(VaultError::NotOwner));
    assert_eq!(ada.keyring.remove(member_id(&ada, "Ada"), &mut random), Err(VaultError::OneOwner));
    phone.keyring.remove(bob.keyring.device(), &mut random).unwrap();
    sync(&mut [&mut ada, &mut bob, &mut phone]);
    assert_eq!((bob.keyring.access(0), phone.keyring.role()), (Access::Removed, Ok(Role::Writer)));
}

#[test]
fn an_invitation_works_once_until_it_expires_or_is_cancelled() {
    let (mut ada, _) = Device::owner();
    let [used, late, cancelled] =
        [100, 10, 100].map(|end| ada.keyring.invite(Role::Writer, "", end, &mut random).unwrap());
    ada.keyring.remove(cancelled.id(), &mut random).unwrap();
    let mut outcome = |invitation| {
        let mut device = Keyring::join(invitation, &mut random);
        assert_eq!(device.access(50), Access::Waiting);
        learn(&mut ada.keyring, &device);
        ada.keyring.settle(50, &mut random);
        learn(&mut device, &ada.keyring);
        (device.access(50), device.carrier(NAME).is_some())
    };
    assert_eq!(outcome(&used), (Access::Member(Role::Writer), true));
    assert_eq!(outcome(&used), (Access::Refused, false));
    assert_eq!(outcome(&late), (Access::Expired, false));
    assert_eq!(outcome(&cancelled), (Access::Refused, false));
}

#[test]
fn two_devices_that_were_admitted_with_one_invitation_are_both_out() {
    let (mut ada, _) = Device::owner();
    let invitation = ada.keyring.invite(Role::Writer, "Bob", u64::MAX, &mut random).unwrap();
    let mut phone = ada.link("phone");
    let (mut bob, mut thief) = (ada.admit(&invitation), phone.admit(&invitation));
    let mut accomplice = thief.link("second");
    sync(&mut [&mut ada, &mut phone, &mut bob, &mut thief, &mut accomplice]);
    assert_eq!([bob, thief, accomplice].map(|device| device.keyring.access(0)), [Access::Removed; 3]);
}

#[test]
fn a_removed_device_cannot_backdate_an_admission() {
    let (mut ada, _) = Device::owner();
    let mut stolen = ada.link("laptop");
    ada.keyring.remove(stolen.keyring.device(), &mut random).unwrap();
    let mut accomplices = [stolen.link("thief"), stolen.invite(Role::Writer, "friend")];
    let [thief, friend] = &mut accomplices;
    sync(&mut [&mut ada, thief, friend]);
    ada.write("later");
    for device in &mut accomplices {
        device.pull(&ada);
        assert_eq!((device.text(), device.keyring.access(0)), (String::new(), Access::Removed));
    }
}

#[test]
fn concurrent_removals_and_an_admission_lead_to_one_key() {
    let (mut ada, _) = Device::owner();
    let (mut bob, mut eve) = (ada.invite(Role::Writer, "Bob"), ada.invite(Role::Writer, "Eve"));
    let mut phone = ada.link("phone");
    ada.keyring.remove(bob.keyring.device(), &mut random).unwrap();
    let mut dan = ada.invite(Role::Reader, "Dan");
    phone.keyring.remove(eve.keyring.device(), &mut random).unwrap();
    phone.write("a");
    sync(&mut [&mut ada, &mut phone, &mut dan]);
    let records = ada.keyring.records().count();
    ada.write("b");
    sync(&mut [&mut ada, &mut phone, &mut dan, &mut bob, &mut eve]);
    assert_eq!(dan.text(), "ab");
    assert!(!bob.text().contains('b') && !eve.text().contains('b'));
    assert_eq!(ada.keyring.records().count(), records, "the rotations have stopped");
}

#[test]
fn a_writer_replaces_a_key_that_a_reader_has_made() {
    let (mut ada, _) = Device::owner();
    let mut eve = ada.invite(Role::Reader, "Eve");
    eve.link("phone");
    ada.pull(&eve);
    assert_eq!(ada.keyring.records().count(), eve.keyring.records().count() + 1);
    ada.write("x");
    sync(&mut [&mut ada, &mut eve]);
    assert_eq!((eve.text(), eve.keyring.records().count()), ("x".into(), ada.keyring.records().count()));
}

#[test]
fn the_phrase_recovers_everything_without_any_device() {
    let (mut ada, phrase) = Device::owner();
    ada.write("one ");
    let mut bob = ada.invite(Role::Writer, "Bob");
    bob.link("phone");
    bob.write("two");
    let records = || bob.keyring.records().map(|(_, bytes)| bytes);
    let mut new = Device::new(Keyring::recover(&phrase, records(), "new laptop", &mut random).unwrap());
    new.carrier.merge(&bob.carrier).unwrap();
    new.bridge();
    assert_eq!((new.text(), new.keyring.role()), ("one two".into(), Ok(Role::Owner)));
    new.keyring.remove(ada.keyring.device(), &mut random).unwrap();
    assert_eq!(standings(&new), [("Ada".into(), Standing::Active), ("Bob".into(), Standing::Active)]);
    assert_eq!(
        Keyring::recover(&Device::owner().1, records(), "", &mut random).unwrap_err(),
        VaultError::NotFound
    );
}

#[test]
fn no_altered_record_is_accepted() {
    let (mut ada, _) = Device::owner();
    let bob = ada.invite(Role::Writer, "Bob");
    ada.keyring.remove(bob.keyring.device(), &mut random).unwrap();
    let records = Vec::from_iter(ada.keyring.records().map(|(_, bytes)| bytes.to_vec()));
    for record in &records {
        for at in (0..record.len()).step_by(7).chain([0, 33, record.len() - 1]) {
            let mut altered = record.clone();
            altered[at] ^= 1;
            for bytes in [&altered[..], &record[..at]] {
                ada.keyring.add_records([bytes]);
                assert!(ada.keyring.fault_of(bytes).is_some());
            }
        }
    }
    let foreign = Device::owner().0;
    learn(&mut ada.keyring, &foreign.keyring);
    assert_eq!(ada.keyring.fault_of(foreign.keyring.records().next().unwrap().1), Some(Fault::Forged));
    assert_eq!(ada.keyring.records().count(), records.len());
}

#[test]
fn a_full_vault_refuses_further_invitations() {
    let (mut ada, _) = Device::owner();
    let mut invite = |name: &str| ada.keyring.invite(Role::Reader, name, 1, &mut random).map(drop);
    assert_eq!(invite(&"x".repeat(201)), Err(VaultError::LongName));
    (1..MAX_DEVICES).for_each(|_| invite("").unwrap());
    assert_eq!(invite(""), Err(VaultError::Full));
}
