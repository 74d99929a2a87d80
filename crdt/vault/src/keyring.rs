//! [`Keyring`]: one device's keys, and the changes that it makes to the membership.

mod deletions;
mod handover;
mod listing;

use std::fmt;

use crdt_core::ReplicaId;
use crdt_core::codec::Reader;
use crdt_core::internal::sorted::SortedMap;
use zeroize::Zeroizing;

use crate::crypto::{FORMAT, PrivateKeys, Random, Secret, hash};
use crate::entry::{Envelope, Kind, Opened, Signer};
use crate::epochs::Epochs;
use crate::error::{Access, Fault, VaultError};
use crate::history::History;
use crate::id::{CarrierId, Id, VaultId, head, hex, read_array};
use crate::invitation::Invitation;
use crate::phrase::Phrase;
use crate::record::{Body, Invite, Record, check_format};
use crate::role::Role;
pub use listing::{Device, Member, Standing};

/// How many devices and open invitations a vault may have. Each rotation takes 80 bytes for each device.
pub const MAX_DEVICES: usize = 200;
/// How long an invitation is valid by default: a week, in milliseconds.
pub const INVITATION_LIFETIME_MS: u64 = 7 * 86_400_000;
const MAX_NAME_BYTES: usize = 200;

/// One device of a vault: its private keys, the records that it knows, and the keys that those have for it.
///
/// The caller stores [`secret`](Self::secret) and [`records`](Self::records), and syncs the records. After
/// [`add_records`](Self::add_records), it calls [`settle`](Self::settle).
///
/// ```
/// # use crdt_vault::{Access, Keyring, Role};
/// # let random = &mut |bytes: &mut [u8]| fastrand::fill(bytes);
/// let (mut ada, phrase) = Keyring::create("Ada", random)?;
/// let invitation = ada.invite(Role::Writer, "Bob", u64::MAX, random)?;
/// let mut bob = Keyring::join(&invitation, random);
///
/// ada.add_records(bob.records().map(|(_, bytes)| bytes));
/// ada.settle(0, random);
/// bob.add_records(ada.records().map(|(_, bytes)| bytes));
/// assert_eq!(bob.access(0), Access::Member(Role::Writer));
/// # Ok::<(), crdt_vault::VaultError>(())
/// ```
#[derive(Clone)]
pub struct Keyring {
    seed: Secret,
    keys: PrivateKeys,
    /// The record with this device's public keys, whose hash is its id.
    request: Vec<u8>,
    device: Id,
    history: History,
    epochs: Epochs,
    /// The keys of the phrase, which open the epochs that arrive after a recovery. They are never saved, because they
    /// would let a stolen device read on after its removal.
    root: Option<PrivateKeys>,
    /// The signed deletions. They are checked only when they are needed.
    deletions: SortedMap<CarrierId, Vec<Vec<u8>>>,
    /// The deletions that this device has signed in the place of removed devices, with their keys.
    adopted: Vec<(String, Vec<u8>)>,
    /// The time of the latest call to `settle`. Invitations that had expired by then take no room.
    settled_ms: u64,
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Keyring")
            .field("vault", &self.vault())
            .field("device", &self.device)
            .finish_non_exhaustive()
    }
}

/// Becoming a device.
impl Keyring {
    fn new(vault: VaultId, seed: Secret, request: Vec<u8>) -> Self {
        let (keys, device) = (PrivateKeys::of(&seed), Id(hash(&request)));
        let mut history = History::new(vault);
        history.add([&request[..]]);
        Keyring {
            seed,
            keys,
            request,
            device,
            history,
            epochs: Epochs::default(),
            root: None,
            deletions: SortedMap::new(),
            adopted: Vec::new(),
            settled_ms: 0,
        }
    }

    /// Creates a vault, with this device as the first of its owner.
    ///
    /// # Errors
    /// [`VaultError::LongName`].
    pub fn create(name: &str, random: Random<'_>) -> Result<(Keyring, Phrase), VaultError> {
        let phrase = Phrase::generate(random);
        let keyring = Keyring::recover(&phrase, [&phrase.genesis()[..]], name, random)?;
        Ok((Keyring { root: None, ..keyring }, phrase))
    }

    /// Makes a new device of the owner, which can read all that the epochs among `records` have encrypted. Until it is
    /// dropped or removed, it also opens the epochs that arrive later.
    ///
    /// # Errors
    /// [`VaultError::NotFound`] if the records are not those of the phrase's vault; [`VaultError::LongName`].
    pub fn recover<'a>(
        phrase: &Phrase,
        records: impl IntoIterator<Item = &'a [u8]>,
        name: &str,
        random: Random<'_>,
    ) -> Result<Keyring, VaultError> {
        // The root key acts as a device for a moment, which invites the new one.
        let mut history = History::new(phrase.vault());
        history.add(records);
        let device = history.roster().root().ok_or(VaultError::NotFound)?;
        let mut epochs = Epochs::default();
        epochs.hold(&history, device, phrase.first_key());
        let blank = Keyring::new(phrase.vault(), Secret::generate(random), phrase.genesis());
        let mut root = Keyring { keys: phrase.keys(), history, epochs, ..blank };
        root.add_records([]);

        let mut new = Keyring::join(&root.add_invite(None, name, u64::MAX, random)?, random);
        root.add_records([&new.request[..]]);
        root.append(Body::Admit(new.device));
        root.rotate_if_due(random);
        new.add_records(root.records().map(|(_, bytes)| bytes));
        new.root = Some(root.keys);
        Ok(new)
    }

    /// Makes a device that asks to join. It is a member once another device has admitted it.
    pub fn join(invitation: &Invitation, random: Random<'_>) -> Keyring {
        let seed = Secret::generate(random);
        let body = Body::Request(PrivateKeys::of(&seed).public());
        let request = Record { signer: invitation.id(), parents: vec![invitation.id()], body };
        Keyring::new(invitation.vault(), seed, request.sign(&invitation.keys()))
    }

    /// The private key of this device, for [`load`](Self::load). It never changes.
    pub fn secret(&self) -> Zeroizing<Vec<u8>> {
        [&[FORMAT][..], &self.vault().0, self.seed.expose(), &self.request].concat().into()
    }

    /// Loads a device from its [`secret`](Self::secret). Its records must be added again.
    ///
    /// # Errors
    /// [`VaultError::BadDevice`].
    pub fn load(secret: &[u8]) -> Result<Keyring, VaultError> {
        let decode = || {
            let mut reader = Reader::new(secret, &[]);
            check_format(reader.u8()?)?;
            let (vault, seed) = (VaultId(read_array(&mut reader)?), Secret::from(read_array(&mut reader)?));
            let keyring = Keyring::new(vault, seed, reader.raw(reader.remaining())?.to_vec());
            match Record::decode(&keyring.request)?.body {
                Body::Request(keys) if keys == keyring.keys.public() => Ok(keyring),
                _ => Err(Fault::Damaged),
            }
        };
        decode().map_err(|_| VaultError::BadDevice)
    }

    /// Whether this device has asked to join with this invitation.
    pub fn has_used(&self, invitation: &Invitation) -> bool {
        Record::decode(&self.request).is_ok_and(|request| request.signer == invitation.id())
    }

    /// The vault that this is a device of.
    pub fn vault(&self) -> VaultId {
        self.history.vault()
    }

    /// The id of this device.
    pub fn device(&self) -> Id {
        self.device
    }

    /// The [site](ReplicaId::at_site) of the replica ids under which this device must edit.
    pub fn site(&self) -> ReplicaId {
        self.device.site()
    }
}

/// Changing the membership.
impl Keyring {
    /// The valid records with their keys in the carrier. Their number only grows.
    pub fn records(&self) -> impl Iterator<Item = (String, &[u8])> {
        let roster = self.history.roster();
        let own = roster.node(self.device).is_none().then_some((self.device, &self.request[..]));
        let all = roster.nodes().iter().map(|node| (node.id, &node.bytes[..])).chain(own);
        all.map(|(id, bytes)| (hex(&id.0[..16]), bytes))
    }

    /// Takes records in any order. Invalid ones are skipped.
    pub fn add_records<'a>(&mut self, records: impl IntoIterator<Item = &'a [u8]>) {
        self.history.add(records);
        if !self.is_present(self.device) {
            self.root = None;
        }
        self.epochs.update(&self.history, self.device, &self.keys, self.root.as_ref());
    }

    /// Why bytes that have been added are not among the [`records`](Self::records).
    pub fn fault_of(&self, record: &[u8]) -> Option<Fault> {
        self.history.fault_of(record).filter(|_| record != self.request)
    }

    /// Admits the devices that wait for this one, and rotates the key if the members have changed.
    pub fn settle(&mut self, now_ms: u64, random: Random<'_>) {
        self.settle_with(now_ms, true, random);
    }

    /// Like [`settle`](Self::settle), but admits only further devices of those who are members already.
    ///
    /// A new member gets all earlier keys, so the documents have to be [scrubbed](crate::bridge::Pair::scrub) first.
    pub fn settle_devices(&mut self, now_ms: u64, random: Random<'_>) {
        self.settle_with(now_ms, false, random);
    }

    /// Whether [`settle`](Self::settle) would admit a device.
    pub fn has_applicant(&self, now_ms: u64) -> bool {
        self.next_request(now_ms, true).is_some()
    }

    fn settle_with(&mut self, now_ms: u64, admits_members: bool, random: Random<'_>) {
        self.settled_ms = now_ms;
        while let Some(request) = self.next_request(now_ms, admits_members) {
            self.append(Body::Admit(request));
        }
        self.confirm_departures(random);
        self.rotate_if_due(random);
        self.hand_over_keys(random);
    }

    /// Invites a new member.
    ///
    /// # Errors
    /// See [`VaultError`].
    pub fn invite(
        &mut self,
        role: Role,
        name: &str,
        expires_ms: u64,
        random: Random<'_>,
    ) -> Result<Invitation, VaultError> {
        match (self.role()?, role) {
            (Role::Reader | Role::Writer, _) => Err(VaultError::NotOwner),
            (Role::Owner, Role::Owner) => Err(VaultError::OneOwner),
            _ => self.check_room().and_then(|()| self.add_invite(Some(role), name, expires_ms, random)),
        }
    }

    /// Invites another device of this device's member.
    ///
    /// # Errors
    /// See [`VaultError`].
    pub fn invite_device(
        &mut self,
        name: &str,
        expires_ms: u64,
        random: Random<'_>,
    ) -> Result<Invitation, VaultError> {
        self.role()?;
        self.check_room()?;
        self.add_invite(None, name, expires_ms, random)
    }

    /// Removes a member with all its devices, one device, or an invitation, and rotates the key.
    ///
    /// # Errors
    /// See [`VaultError`].
    pub fn remove(&mut self, id: Id, random: Random<'_>) -> Result<(), VaultError> {
        self.role()?;
        let roster = self.history.roster();
        roster.seat(id).ok_or(VaultError::Unknown)?;
        if !roster.governs(self.device, id) {
            return Err(if roster.root() == Some(id) { VaultError::OneOwner } else { VaultError::NotOwner });
        }
        self.append_removal(id, random);
        Ok(())
    }

    /// The role of this device.
    ///
    /// # Errors
    /// [`VaultError::NoAccess`] unless it is a member and has the keys.
    pub fn role(&self) -> Result<Role, VaultError> {
        match self.access(0) {
            Access::Member(role) => Ok(role),
            access => Err(VaultError::NoAccess(access)),
        }
    }

    /// Fails unless this device may change documents.
    ///
    /// # Errors
    /// [`VaultError::NoAccess`] or [`VaultError::ReadOnly`].
    pub fn check_writer(&self) -> Result<(), VaultError> {
        if self.role()? == Role::Reader { Err(VaultError::ReadOnly) } else { Ok(()) }
    }

    fn check_room(&self) -> Result<(), VaultError> {
        let members = self.history.members();
        let open =
            members.open_invites().iter().filter(|invite| !self.has_expired(**invite, self.settled_ms));
        // The root key is among the devices.
        let is_full = members.devices().len() + open.count() > MAX_DEVICES;
        if is_full { Err(VaultError::Full) } else { Ok(()) }
    }

    fn next_request(&self, now_ms: u64, admits_members: bool) -> Option<Id> {
        self.role().ok()?;
        let (roster, open) = (self.history.roster(), self.history.members().open_invites());
        let is_new_member = |request| roster.seat(request).is_some_and(|seat| seat.invite == seat.member);
        let requests = roster.nodes().iter().filter(|node| {
            matches!(node.record.body, Body::Request(_))
                && open.contains(&node.record.signer)
                && !self.has_expired(node.record.signer, now_ms)
                && roster.governs(self.device, node.id)
                && (admits_members || !is_new_member(node.id))
        });
        // If two devices have used one invitation, those who admit at the same time choose alike.
        requests.map(|node| node.id).min()
    }

    fn add_invite(
        &mut self,
        role: Option<Role>,
        name: &str,
        expires_ms: u64,
        random: Random<'_>,
    ) -> Result<Invitation, VaultError> {
        if name.len() > MAX_NAME_BYTES {
            return Err(VaultError::LongName);
        }
        self.rotate_if_due(random);
        let (epoch, key) = self.epochs.current().ok_or(VaultError::NoAccess(Access::Waiting))?;
        let name = key.derive("name", &[]).encrypt(name.as_bytes(), random);
        let seed = Secret::generate(random);
        let key = PrivateKeys::of(&seed).public().signing;
        let id = self.append(Body::Invite(Invite { key, role, expires_ms, epoch, name }));
        Ok(Invitation::new(self.vault(), id, seed))
    }

    fn rotate_if_due(&mut self, random: Random<'_>) {
        if self.epochs.current().is_none() && self.role().is_ok() {
            let epoch = self.epochs.rotate(self.history.roster(), self.history.members().devices(), random);
            self.append(Body::Epoch(epoch));
        }
    }

    fn append(&mut self, body: Body) -> Id {
        self.append_after(self.history.heads(), body)
    }

    fn append_after(&mut self, parents: Vec<Id>, body: Body) -> Id {
        let bytes = Record { signer: self.device, parents, body }.sign(&self.keys);
        self.add_records([&bytes[..]]);
        Id(hash(&bytes))
    }
}

/// Sealing and opening.
impl Keyring {
    /// The carrier of the document with this name. It is known once the device has been admitted.
    pub fn carrier(&self, name: &str) -> Option<CarrierId> {
        let key = self.first_key()?;
        Some(CarrierId(head(key.derive("carrier", name.as_bytes()).expose())))
    }

    fn first_key(&self) -> Option<&Secret> {
        self.epochs.key(self.history.roster().root()?)
    }

    /// Whether a device is a member now.
    pub fn is_present(&self, device: Id) -> bool {
        self.history.members().has(device)
    }

    pub(crate) fn seal(
        &self,
        kind: Kind,
        carrier: CarrierId,
        payload: &[u8],
        random: Random<'_>,
    ) -> Result<Vec<u8>, VaultError> {
        self.role()?;
        let unsettled = || VaultError::NoAccess(Access::Waiting);
        let (epoch, key) = self.epochs.current().ok_or_else(unsettled)?;
        let index = self.history.members().devices().binary_search(&self.device).map_err(|_| unsettled())?;
        Ok(Envelope::seal(kind, carrier, payload, Signer { epoch, key, index, keys: &self.keys }, random))
    }

    pub(crate) fn open(&self, carrier: CarrierId, bytes: &[u8]) -> Result<Opened, Fault> {
        Envelope::decode(bytes)?.open(carrier, self.history.roster(), &self.epochs)
    }
}
