//! Tables in which every row has a checksum. redb verifies none of its own when it reads.
//!
//! The stored value is the encoded value followed by a CRC-32 of the table's name, the key and that value. A row that ends up
//! under another key or in another table therefore fails the check too.

use std::marker::PhantomData;

use redb::{
    AccessGuard, Key, KeyRange, ReadOnlyTable, ReadTransaction, ReadableTable, Table, TableDefinition, Value,
    WriteTransaction,
};

use crate::embedded::{Error, reading};

/// The end of the names of these tables. Formats up to 8 had tables of the same names without it, and without checksums.
pub(in crate::embedded) const SUFFIX: &str = ".checked";

type Bytes = &'static [u8];

/// The name and types of a table.
#[derive(Debug)]
pub(in crate::embedded) struct Definition<K, V> {
    name: &'static str,
    types: PhantomData<fn() -> (K, V)>,
}

impl<K: Key + 'static, V: Value + 'static> Definition<K, V> {
    pub(in crate::embedded) const fn new(name: &'static str) -> Self {
        Definition { name, types: PhantomData }
    }

    /// The table as redb sees it, with checksums in its values.
    pub(in crate::embedded) fn raw(&self) -> TableDefinition<'static, K, Bytes> {
        TableDefinition::new(self.name)
    }

    /// The table that formats up to 8 had in its place.
    pub(in crate::embedded) fn unchecked(&self) -> TableDefinition<'static, K, V> {
        TableDefinition::new(self.name.trim_end_matches(SUFFIX))
    }

    pub(in crate::embedded) fn read(
        &self,
        tx: &ReadTransaction,
    ) -> Result<Checked<ReadOnlyTable<K, Bytes>, K, V>, Error> {
        Ok(Checked { table: tx.open_table(self.raw())?, name: self.name, types: PhantomData })
    }

    pub(in crate::embedded) fn write<'tx>(
        &self,
        tx: &'tx WriteTransaction,
    ) -> Result<Writable<'tx, K, V>, Error> {
        Ok(Checked { table: tx.open_table(self.raw())?, name: self.name, types: PhantomData })
    }

    /// Visits the intact rows of a table that may be damaged, and returns whether all rows were intact. Rows between two
    /// unreadable pages are missed. Only an error of `visit` is returned.
    pub(in crate::embedded) fn salvage(
        &self,
        tx: &ReadTransaction,
        mut visit: impl FnMut(K::SelfType<'_>, V::SelfType<'_>) -> Result<(), Error>,
    ) -> Result<bool, Error> {
        let Ok(table) = reading(|| self.read(tx)) else { return Ok(false) };
        let mut intact = 0;
        for backwards in [false, true] {
            let Ok(mut rows) = reading(|| Ok(table.table.iter()?)) else { continue };
            let mut next =
                || reading(|| Ok(if backwards { rows.next_back() } else { rows.next() }.transpose()?));
            let mut is_whole = !backwards;
            let ended = loop {
                let Ok(row) = next() else { break false };
                let Some((key, value)) = row else { break true };
                match reading(|| verified::<K, V>(self.name, &key.value(), value)) {
                    Ok(value) => {
                        intact += 1;
                        visit(key.value(), value.value())?;
                    }
                    Err(_) => is_whole = false,
                }
            };
            if ended {
                return Ok(is_whole && table.len().is_ok_and(|len| len == intact));
            }
        }
        Ok(false)
    }
}

/// An open table.
pub(in crate::embedded) struct Checked<T, K, V> {
    table: T,
    name: &'static str,
    types: PhantomData<fn() -> (K, V)>,
}

/// A table in a write transaction.
pub(in crate::embedded) type Writable<'tx, K, V> = Checked<Table<'tx, K, Bytes>, K, V>;

/// A value whose checksum is right.
pub(in crate::embedded) struct Verified<'a, V> {
    stored: AccessGuard<'a, Bytes>,
    types: PhantomData<fn() -> V>,
}

impl<V: Value + 'static> Verified<'_, V> {
    pub(in crate::embedded) fn value(&self) -> V::SelfType<'_> {
        V::from_bytes(self.stored.value().split_last_chunk::<4>().map_or(&[], |(value, _)| value))
    }
}

fn checksum<K: Key>(table: &str, key: &K::SelfType<'_>, value: &[u8]) -> [u8; 4] {
    let key = K::as_bytes(key);
    let mut sum = crc32fast::Hasher::new();
    for part in [table.as_bytes(), &(key.as_ref().len() as u32).to_le_bytes(), key.as_ref(), value] {
        sum.update(part);
    }
    sum.finalize().to_le_bytes()
}

fn verified<'a, K: Key, V>(
    table: &str,
    key: &K::SelfType<'_>,
    stored: AccessGuard<'a, Bytes>,
) -> Result<Verified<'a, V>, Error> {
    let parts = stored.value().split_last_chunk();
    if parts.is_some_and(|(value, sum)| checksum::<K>(table, key, value) == *sum) {
        Ok(Verified { stored, types: PhantomData })
    } else {
        Err(format!("a row of the table `{}` has a wrong checksum", table.trim_end_matches(SUFFIX)).into())
    }
}

impl<K: Key + 'static, V: Value + 'static, T: ReadableTable<K, Bytes>> Checked<T, K, V> {
    pub(in crate::embedded) fn get(&self, key: K::SelfType<'_>) -> Result<Option<Verified<'_, V>>, Error> {
        self.table.get(&key)?.map(|stored| verified::<K, V>(self.name, &key, stored)).transpose()
    }

    pub(in crate::embedded) fn range(&self, range: impl KeyRange<K>) -> Result<Rows<'_, K, V>, Error> {
        Ok(Checked { table: self.table.range(range)?, name: self.name, types: PhantomData })
    }

    pub(in crate::embedded) fn iter(&self) -> Result<Rows<'_, K, V>, Error> {
        Ok(Checked { table: self.table.iter()?, name: self.name, types: PhantomData })
    }

    pub(in crate::embedded) fn len(&self) -> Result<u64, Error> {
        Ok(self.table.len()?)
    }
}

/// An iterator over rows.
pub(in crate::embedded) type Rows<'a, K, V> = Checked<redb::Range<'a, K, Bytes>, K, V>;

impl<'a, K: Key + 'static, V: Value + 'static> Iterator for Rows<'a, K, V> {
    type Item = Result<(AccessGuard<'a, K>, Verified<'a, V>), Error>;

    fn next(&mut self) -> Option<Self::Item> {
        Some(self.table.next()?.map_err(Error::from).and_then(|(key, stored)| {
            let value = verified::<K, V>(self.name, &key.value(), stored)?;
            Ok((key, value))
        }))
    }
}

impl<K: Key + 'static, V: Value + 'static> Writable<'_, K, V> {
    /// Returns whether the key had a row before.
    pub(in crate::embedded) fn insert(
        &mut self,
        key: K::SelfType<'_>,
        value: V::SelfType<'_>,
    ) -> Result<bool, Error> {
        let value = V::as_bytes(&value);
        let stored = [value.as_ref(), &checksum::<K>(self.name, &key, value.as_ref())].concat();
        Ok(self.table.insert(&key, stored.as_slice())?.is_some())
    }

    pub(in crate::embedded) fn remove(&mut self, key: K::SelfType<'_>) -> Result<(), Error> {
        self.table.remove(&key)?;
        Ok(())
    }

    pub(in crate::embedded) fn remove_range(&mut self, range: impl KeyRange<K>) -> Result<(), Error> {
        Ok(self.table.retain_in(range, |_, _| false)?)
    }

    pub(in crate::embedded) fn clear(&mut self) -> Result<(), Error> {
        Ok(self.table.retain(|_, _| false)?)
    }
}

#[cfg(test)]
mod tests {
    use redb::backends::InMemoryBackend;
    use redb::{Database, ReadableDatabase};

    use super::*;

    #[test]
    fn a_row_is_valid_only_under_its_own_key_in_its_own_table() {
        let [first, second] = ["first", "second"].map(Definition::<&str, u64>::new);
        let db = Database::builder().create_with_backend(InMemoryBackend::new()).unwrap();
        let tx = db.begin_write().unwrap();
        first.write(&tx).unwrap().insert("a", 1).unwrap();
        let stored = tx.open_table(first.raw()).unwrap().get("a").unwrap().unwrap().value().to_vec();
        tx.open_table(first.raw()).unwrap().insert("b", &stored[..]).unwrap();
        tx.open_table(second.raw()).unwrap().insert("a", &stored[..]).unwrap();
        tx.commit().unwrap();

        let tx = db.begin_read().unwrap();
        assert_eq!(first.read(&tx).unwrap().get("a").unwrap().unwrap().value(), 1);
        assert!(first.read(&tx).unwrap().get("b").is_err());
        assert!(second.read(&tx).unwrap().get("a").is_err());
        let mut intact = Vec::new();
        let whole = first
            .salvage(&tx, |key, value| {
                intact.push((key.to_owned(), value));
                Ok(())
            })
            .unwrap();
        assert_eq!((whole, intact), (false, vec![("a".to_owned(), 1)]));
    }
}
