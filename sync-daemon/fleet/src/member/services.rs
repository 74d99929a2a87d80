//! A fleet's [`Member`] as the store of the daemon's [`Services`].

use std::sync::Arc;

use crdt::sync::DocId;
use futures_util::{FutureExt, TryFutureExt};
use sync_daemon_store::feed::Cursor;
use sync_daemon_store::storage::accounts::{Account, Amount};
use sync_daemon_store::storage::services::{Owned, Services};
use sync_daemon_store::storage::{Pending, SideWrite, Storage, Swap};

use super::Member;

impl Services for Member {
    fn read_feed_end(&self) -> Pending<'_, Cursor> {
        Box::pin(async move {
            let (epoch, end) = self.parts().database.feed_end().await?;
            self.parts().feed.advance(&epoch, end);
            Ok(self.feed_end())
        })
    }

    fn count_changes(&self, cursor: &Cursor, limit: u32) -> Pending<'_, u64> {
        self.parts().database.count_changes(cursor.position(), limit).err_into().boxed()
    }

    fn side_write_if(&self, swap: Swap, doc: Option<DocId>, writes: Vec<SideWrite>) -> Pending<'_, bool> {
        self.parts().database.write_if(swap, doc, writes).err_into().boxed()
    }

    fn claim(&self, owners: Vec<(DocId, Arc<str>)>) -> Pending<'_, ()> {
        self.parts().database.claim(owners).err_into().boxed()
    }

    fn owners(&self, docs: Vec<DocId>) -> Pending<'_, Vec<Owned>> {
        self.parts().database.owners(docs).err_into().boxed()
    }

    fn accounts(&self, parents: Vec<String>, with_owners: bool) -> Pending<'_, Vec<Account>> {
        self.parts().database.accounts(parents, with_owners).err_into().boxed()
    }

    fn recount<'a>(&'a self, accounts: &'a [Account]) -> Pending<'a, ()> {
        self.parts().database.recount(accounts).err_into().boxed()
    }

    fn totals(&self, since: u64) -> Pending<'_, (Vec<(Account, Amount)>, u64)> {
        self.parts().database.totals(since).err_into().boxed()
    }
}
