//! The canonical bytes of lists, sets and maps. Collections with the same bytes have the same type name.
#![allow(clippy::disallowed_types)] // hash tables are sorted before they are written

use alloc::collections::{BTreeMap, BTreeSet, BinaryHeap, LinkedList, VecDeque};
use alloc::vec::Vec;
#[cfg(feature = "std")]
use std::{
    collections::{HashMap, HashSet},
    hash::{BuildHasher, Hash},
};

use super::{Decode, DecodeError, Encode, Reader, TypeName, Writer};

/// Writes a count and the items. An item without bytes gets a zero, so that the input bounds every count.
pub(super) fn write_items<T>(
    items: impl ExactSizeIterator<Item = T>,
    w: &mut Writer,
    write: impl Fn(T, &mut Writer),
) {
    w.u64(items.len() as u64);
    for item in items {
        let start = w.len();
        w.nested(|w| write(item, w));
        if w.len() == start {
            w.u8(0);
        }
    }
}

/// Reads what [`write_items`] wrote.
pub(super) fn read_items<T: Decode>(r: &mut Reader<'_>) -> Result<Vec<T>, DecodeError> {
    // Nothing is reserved, because an item may take far more memory than input.
    let mut items = Vec::new();
    for _ in 0..r.count(1)? {
        let start = r.position();
        items.push(r.nested(T::decode)?);
        if r.position() == start && r.u8()? != 0 {
            return Err(r.invalid("an empty item is not written as zero"));
        }
    }
    Ok(items)
}

fn read_sorted<T: Decode, C: FromIterator<T>>(
    r: &mut Reader<'_>,
    in_order: impl Fn(&T, &T) -> bool,
) -> Result<C, DecodeError> {
    let items = read_items(r)?;
    if !items.is_sorted_by(in_order) {
        return Err(r.invalid("items are repeated or out of order"));
    }
    Ok(C::from_iter(items))
}

fn write_sorted<'a, T: Encode + Ord + 'a>(items: impl Iterator<Item = &'a T>, w: &mut Writer) {
    let mut items = Vec::from_iter(items);
    items.sort_unstable();
    write_items(items.into_iter(), w, T::encode);
}

fn write_entry<K: Encode, V: Encode>((key, value): (&K, &V), w: &mut Writer) {
    key.encode(w);
    value.encode(w);
}

impl<T: Encode> Encode for Vec<T> {
    fn encode(&self, w: &mut Writer) {
        T::encode_as_list(self, w);
    }

    fn write_type_name(name: &mut TypeName) {
        name.generic("Vec", &[T::write_type_name]);
    }
}

impl<T: Decode> Decode for Vec<T> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        T::decode_as_list(r)
    }
}

macro_rules! lists {
    ($($list:ident),+) => {$(
        impl<T: Encode> Encode for $list<T> {
            fn encode(&self, w: &mut Writer) {
                write_items(self.iter(), w, T::encode);
            }

            fn write_type_name(name: &mut TypeName) {
                Vec::<T>::write_type_name(name);
            }
        }

        impl<T: Decode> Decode for $list<T> {
            fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
                T::decode_as_list(r).map(Self::from_iter)
            }
        }
    )+};
}

lists!(LinkedList, VecDeque);

impl<T: Encode + Ord> Encode for BinaryHeap<T> {
    fn encode(&self, w: &mut Writer) {
        write_sorted(self.iter(), w);
    }

    fn write_type_name(name: &mut TypeName) {
        name.generic("BinaryHeap", &[T::write_type_name]);
    }
}

impl<T: Decode + Ord> Decode for BinaryHeap<T> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        read_sorted(r, T::le)
    }
}

impl<T: Encode> Encode for BTreeSet<T> {
    fn encode(&self, w: &mut Writer) {
        write_items(self.iter(), w, T::encode);
    }

    fn write_type_name(name: &mut TypeName) {
        name.generic("BTreeSet", &[T::write_type_name]);
    }
}

impl<T: Decode + Ord> Decode for BTreeSet<T> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        read_sorted(r, T::lt)
    }
}

impl<K: Encode, V: Encode> Encode for BTreeMap<K, V> {
    fn encode(&self, w: &mut Writer) {
        write_items(self.iter(), w, write_entry);
    }

    fn write_type_name(name: &mut TypeName) {
        name.generic("BTreeMap", &[K::write_type_name, V::write_type_name]);
    }
}

impl<K: Decode + Ord, V: Decode> Decode for BTreeMap<K, V> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        read_sorted(r, |a: &(K, V), b| a.0 < b.0)
    }
}

#[cfg(feature = "std")]
impl<T: Encode + Ord, S> Encode for HashSet<T, S> {
    fn encode(&self, w: &mut Writer) {
        write_sorted(self.iter(), w);
    }

    fn write_type_name(name: &mut TypeName) {
        BTreeSet::<T>::write_type_name(name);
    }
}

#[cfg(feature = "std")]
impl<T: Decode + Ord + Hash, S: BuildHasher + Default> Decode for HashSet<T, S> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        read_sorted(r, T::lt)
    }
}

#[cfg(feature = "std")]
impl<K: Encode + Ord, V: Encode, S> Encode for HashMap<K, V, S> {
    fn encode(&self, w: &mut Writer) {
        let mut entries = Vec::from_iter(self);
        entries.sort_unstable_by_key(|(key, _)| *key);
        write_items(entries.into_iter(), w, write_entry);
    }

    fn write_type_name(name: &mut TypeName) {
        BTreeMap::<K, V>::write_type_name(name);
    }
}

#[cfg(feature = "std")]
impl<K: Decode + Ord + Hash, V: Decode, S: BuildHasher + Default> Decode for HashMap<K, V, S> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        read_sorted(r, |a: &(K, V), b| a.0 < b.0)
    }
}
