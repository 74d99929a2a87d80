//! Turns the transactions of one yrs client into an update by many clients.
//!
//! A yrs document cannot change its client id, and loading it again for each of 100,000 writers would take
//! hours. So one client makes all edits, and this encoder gives each item the id that its writer would have
//! given it.

use yrs::encoding::read::{Cursor, Read};
use yrs::encoding::write::Write;
use yrs::updates::encoder::{Encode, Encoder, EncoderV1};
use yrs::{Any, ClientID, ID, TransactionMut};

/// The items of consecutive transactions by one writer.
struct Client {
    id: ClientID,
    /// The clock of its first item in the document that made the edits.
    first: u32,
    count: u32,
    items: Vec<u8>,
}

#[derive(Default)]
pub(super) struct Clients(Vec<Client>);

impl Clients {
    /// Assigns the items from `clock` on to a client, which is either new or the same as before.
    pub(super) fn begin(&mut self, id: ClientID, clock: u32) {
        if self.0.last().is_none_or(|last| last.id != id) {
            self.0.push(Client { id, first: clock, count: 0, items: Vec::new() });
        }
    }

    /// Adds the items of a transaction. Its deletions are left out, so it may delete only by overwriting map
    /// entries, which yrs repeats when it applies the items.
    pub(super) fn add(&mut self, txn: &TransactionMut<'_>) {
        let mut encoder = Renaming { clients: &self.0, inner: EncoderV1::new() };
        txn.encode_update(&mut encoder);
        let update = encoder.to_vec();
        let mut header = Cursor::new(&update);
        let [_clients, count, _client, _clock] =
            [(); 4].map(|()| header.read_var::<u64>().expect("a header"));
        let client = self.0.last_mut().expect("a client");
        client.count += count as u32;
        client.items.extend(&update[header.next..update.len() - txn.delete_set().encode_v1().len()]);
    }

    /// All items as one update in the v1 format.
    pub(super) fn into_update(self) -> Vec<u8> {
        let mut update = EncoderV1::new();
        update.write_var(self.0.len());
        for client in self.0 {
            update.write_var(client.count);
            update.write_client(client.id);
            update.write_var(0_u32); // the first clock
            update.write_all(&client.items);
        }
        update.write_var(0_u32); // no deletions
        update.to_vec()
    }
}

/// A v1 encoder that translates the ids by which items refer to each other.
struct Renaming<'a> {
    clients: &'a [Client],
    inner: EncoderV1,
}

impl Renaming<'_> {
    fn rename(&self, id: &ID) -> ID {
        let client = &self.clients[self.clients.partition_point(|client| client.first <= id.clock) - 1];
        ID::new(client.id, id.clock - client.first)
    }
}

macro_rules! forward {
    ($($method:ident($($argument:ident: $type:ty)?);)*) => {
        $(fn $method(&mut self $(, $argument: $type)?) {
            self.inner.$method($($argument)?);
        })*
    };
}

impl Write for Renaming<'_> {
    forward! { write_all(bytes: &[u8]); }
}

impl Encoder for Renaming<'_> {
    fn to_vec(self) -> Vec<u8> {
        self.inner.to_vec()
    }

    fn write_left_id(&mut self, id: &ID) {
        self.inner.write_left_id(&self.rename(id));
    }

    fn write_right_id(&mut self, id: &ID) {
        self.inner.write_right_id(&self.rename(id));
    }

    forward! {
        reset_ds_cur_val();
        write_ds_clock(clock: u32);
        write_ds_len(len: u32);
        write_client(client: ClientID);
        write_info(info: u8);
        write_parent_info(is_key: bool);
        write_type_ref(info: u8);
        write_len(len: u32);
        write_any(any: &Any);
        write_json(any: &Any);
        write_key(key: &str);
    }
}
