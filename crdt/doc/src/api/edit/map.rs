//! [`MapMut`]: edits a map in a transaction. The handles of counters, sets, flags, max and min registers and logs are here too.

use super::{ListMut, Place, TextMut, TreeMut};
use crate::state::path::{ContainerType, Key};
use crate::value::Scalar;
#[cfg(feature = "serde")]
use crate::{state::leaf::LeafWrite, value::Value};

/// Edits a map whose values can have any type. Its keys merge as in [`OrMap`](crdt_core::map::OrMap), and each
/// value merges by the rules of its own type.
///
/// | replica A | replica B, concurrently | result |
/// |---|---|---|
/// | creates a value under `k` | creates one of the same type under `k` | one value, with the edits of both |
/// | creates a value under `k` | creates one of another type under `k` | both are kept; [`Doc::value`](crate::Doc::value) says which is shown, and the other is reported as a conflict |
/// | removes `k`, or [overwrites](Self::put) it | edits the value or something inside it | B's edits are kept, and what A had seen is removed |
/// | [deletes](Self::delete) the container under `k` | edits it or something inside it | it is gone, and B's edits are reported as a conflict |
///
/// An edit takes `O(log n)` for each level of nesting.
///
/// ```
/// # use crdt::{Doc, ReplicaId};
/// # let mut doc = Doc::new(ReplicaId::from_u128(1));
/// doc.transact(0, |tx| {
///     let mut form = tx.map("form");
///     form.put("name", "Ada");
///     form.offer("colour", "red");
///     form.counter("visits").add(1);
///     form.set("tags").insert("new");
///     form.flag("done").enable();
///     form.text("note").insert(0, "hi");
///     form.list("days").push("Monday");
///     form.map("address").put("city", "Lund");
///     form.remove("name");
/// });
/// let json = r#"{"address":{"city":"Lund"},"colour":["red"],"days":["Monday"],"done":true,"note":"hi","tags":["new"],"visits":1}"#;
/// assert_eq!(doc.get("/form").unwrap().to_string(), json);
/// ```
#[derive(Debug)]
pub struct MapMut<'a>(pub(crate) Place<'a>);

impl MapMut<'_> {
    fn key(&mut self, key: &str, ty: ContainerType) -> Place<'_> {
        self.0.child(Key::new(key, ty))
    }

    /// Writes a last-writer-wins register: of concurrent writes, the one with the later timestamp wins. Any
    /// other value shown under the key is first [removed](Self::remove). In a declared document, a map or a list of
    /// maps goes to the [trash](crate::Doc::trash) instead.
    pub fn put(&mut self, key: &str, value: impl Into<Scalar>) {
        if self.0.trash_replaced(key) {
            // The record is still stored under the key, so its successor needs another generation of that.
            self.0.replace_key(key);
        }
        self.0.child_replacing(Key::new(key, ContainerType::Register)).put(value.into());
    }

    /// Writes a multi-value register, which keeps all concurrent values until the next write. Like
    /// [`put`](Self::put), it replaces any other value shown under the key.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// # let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// # let mut bob = Doc::new(ReplicaId::from_u128(2));
    /// alice.transact(1_000, |tx| tx.offer("colour", "red"));
    /// bob.transact(2_000, |tx| tx.offer("colour", "blue"));
    /// alice.apply(&bob.delta_since(alice.version()))?;
    /// assert_eq!(alice.get("/colour").unwrap().to_string(), r#"["red","blue"]"#);
    /// alice.transact(3_000, |tx| tx.offer("colour", "violet")); // settles it
    /// assert_eq!(alice.get("/colour").unwrap().to_string(), r#"["violet"]"#);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn offer(&mut self, key: &str, value: impl Into<Scalar>) {
        self.0.child_replacing(Key::new(key, ContainerType::Values)).offer(value.into());
    }

    /// Removes everything visible under a key, whatever its type. Concurrent edits of it stay; to drop those too,
    /// use [`delete`](Self::delete).
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// # let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// # let mut bob = Doc::new(ReplicaId::from_u128(2));
    /// alice.transact(0, |tx| tx.map("form").put("name", "Ada"));
    /// bob.apply(&alice.delta_since(bob.version()))?;
    /// alice.transact(1, |tx| tx.remove("form"));
    /// bob.transact(1, |tx| tx.map("form").put("born", 1815)); // concurrently
    /// alice.apply(&bob.delta_since(alice.version()))?;
    /// assert_eq!(alice.value().to_string(), r#"{"form":{"born":1815}}"#);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn remove(&mut self, key: &str) {
        self.0.remove_key(key);
    }

    /// Deletes a key together with all concurrent edits inside its value, so that a record never comes back with
    /// only some of its fields. [`Doc::conflicts`](crate::Doc::conflicts) reports the edits that were lost.
    ///
    /// The key can be used again. Edits that were concurrent with the deletion do not appear in its new value.
    /// That value survives a concurrent deletion, and merges with what others create after deleting the same value.
    /// Use `put_value` if only one of them should win. Undo restores what the deleting replica had seen.
    ///
    /// A plain value, such as a register or a flag, is only [removed](Self::remove), and a concurrent write
    /// stays. Any other value leaves a tombstone of the key and a few bytes, which garbage collection keeps.
    /// Programs that predate this method refuse a document with such a tombstone.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, Replicated};
    /// # let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// # let mut bob = Doc::new(ReplicaId::from_u128(2));
    /// alice.transact(0, |tx| tx.map("form").put("name", "Ada"));
    /// bob.apply(&alice.delta_since(bob.version()))?;
    /// alice.transact(1, |tx| tx.delete("form"));
    /// bob.transact(2, |tx| tx.map("form").put("born", 1815)); // concurrently
    /// alice.apply(&bob.delta_since(alice.version()))?;
    /// assert_eq!(alice.get("/form"), None);
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn delete(&mut self, key: &str) {
        self.0.delete_key(key);
    }

    /// Empties a key for a value that is then written through handles, and that replaces the old one as a value
    /// written by `put_value` does. The npm package writes typed values in this way.
    #[doc(hidden)]
    pub fn begin_replacement(&mut self, key: &str) {
        self.0.replace_key(key);
    }

    /// Like [`map`](Self::map), but the map exists even while it is empty, until its key is removed. A map that is
    /// there keeps its entries, and a value of another type is [deleted](Self::delete). Calling this again writes
    /// nothing.
    ///
    /// Programs that predate this method refuse a document in which it was used.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.create_map("settings").put("theme", "dark"));
    /// doc.transact(1, |tx| tx.map("settings").remove("theme"));
    /// assert_eq!(doc.value().to_string(), r#"{"settings":{}}"#);
    /// ```
    pub fn create_map(&mut self, key: &str) -> MapMut<'_> {
        MapMut(self.0.create_key(key, ContainerType::Map))
    }

    /// Like [`list`](Self::list), but the list exists even while it is empty. All that is said of
    /// [`create_map`](Self::create_map) applies.
    pub fn create_list(&mut self, key: &str) -> ListMut<'_> {
        ListMut(self.0.create_key(key, ContainerType::List))
    }

    /// Like [`text`](Self::text), but the text exists even while it is empty, until its key is removed. A text
    /// or string that is there keeps its content, and a value of another type is [deleted](Self::delete). Calling
    /// this again writes nothing.
    pub fn create_text(&mut self, key: &str) -> TextMut<'_> {
        self.key(key, ContainerType::Text).convert_string_and_keep();
        self.0.create_key(key, ContainerType::Text).into_text()
    }

    /// The text under a key. If the key shows a plain string, this call turns it into the text. Replicas that do so
    /// concurrently get one text with the edits of all.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.put("note", "hello"));
    /// doc.transact(1, |tx| tx.text("note").insert(5, "!"));
    /// assert_eq!(doc.get("/note"), Some("hello!".into()));
    /// ```
    pub fn text(&mut self, key: &str) -> TextMut<'_> {
        self.key(key, ContainerType::Text).into_edited_text()
    }

    /// The list under a key.
    pub fn list(&mut self, key: &str) -> ListMut<'_> {
        ListMut(self.key(key, ContainerType::List))
    }

    /// The tree under a key.
    pub fn tree(&mut self, key: &str) -> TreeMut<'_> {
        TreeMut(self.key(key, ContainerType::Tree))
    }

    /// The map under a key.
    pub fn map(&mut self, key: &str) -> MapMut<'_> {
        MapMut(self.key(key, ContainerType::Map))
    }

    /// The counter under a key. It continues from a plain integer that the key shows.
    pub fn counter(&mut self, key: &str) -> CounterMut<'_> {
        CounterMut(self.key(key, ContainerType::Counter))
    }

    /// The set under a key. It continues from a list of plain values that the key shows.
    pub fn set(&mut self, key: &str) -> SetMut<'_> {
        SetMut(self.key(key, ContainerType::Set))
    }

    /// The flag under a key. It continues from a plain boolean that the key shows.
    pub fn flag(&mut self, key: &str) -> FlagMut<'_> {
        FlagMut(self.key(key, ContainerType::Flag))
    }

    /// The disable-wins flag under a key: disabling wins over concurrent enabling. Use it for consent, or for
    /// a kill switch.
    pub fn dw_flag(&mut self, key: &str) -> FlagMut<'_> {
        FlagMut(self.key(key, ContainerType::DwFlag))
    }

    /// The remove-wins set under a key: removing wins over concurrent adding. Use it for access rights or
    /// moderation.
    pub fn rw_set(&mut self, key: &str) -> SetMut<'_> {
        SetMut(self.key(key, ContainerType::RwSet))
    }

    /// The greatest number ever set under a key, such as a high score or a last-seen time.
    pub fn max(&mut self, key: &str) -> ExtremeMut<'_> {
        ExtremeMut(self.key(key, ContainerType::Max))
    }

    /// The least number ever set under a key, such as a first-seen time or a lowest offer.
    pub fn min(&mut self, key: &str) -> ExtremeMut<'_> {
        ExtremeMut(self.key(key, ContainerType::Min))
    }

    /// The log under a key.
    pub fn log(&mut self, key: &str) -> LogMut<'_> {
        LogMut(self.key(key, ContainerType::Log))
    }

    /// Writes a leaf of type `ty` that shows `value`, as an app would through its handle.
    #[cfg(feature = "serde")]
    pub(crate) fn create_leaf(&mut self, key: &str, ty: ContainerType, value: &Value) {
        ty.recreate(value, &mut |write| match write {
            LeafWrite::Put(value) => self.put(key, value),
            LeafWrite::Offer(value) => self.offer(key, value),
            LeafWrite::Number(n) => self.key(key, ty).put_unrecorded(n.into()),
            LeafWrite::Add(n) => self.key(key, ty).count(n),
            LeafWrite::Member { member, put_in } => self.key(key, ty).set_member(member, put_in),
            LeafWrite::Flag(enable) => self.key(key, ty).set_flag(enable),
            LeafWrite::Append(entry, _) => self.key(key, ty).append(entry),
        });
    }
}

/// A counter under edit; it merges as a [`PnCounter`](crdt_core::counter::PnCounter).
#[derive(Debug)]
pub struct CounterMut<'a>(pub(super) Place<'a>);

impl CounterMut<'_> {
    /// Adds `n`, which may be negative.
    pub fn add(&mut self, n: i64) {
        self.0.count(n);
    }

    /// Sets the counter to zero, so that only concurrent additions remain. [Removing](MapMut::remove) it instead
    /// leaves all that the author of such an addition has ever added.
    ///
    /// Concurrent resets count once if they have seen the same additions. Otherwise each of them subtracts, and
    /// [`Doc::conflicts`](crate::Doc::conflicts) lists them until the next reset. Each reset adds a writer to the
    /// document.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut alice = Doc::new(ReplicaId::from_u128(1));
    /// alice.transact(0, |tx| tx.counter("unread").add(100));
    /// let mut bob = alice.fork(ReplicaId::from_u128(2));
    /// bob.transact(1, |tx| tx.counter("unread").reset());
    /// alice.transact(1, |tx| tx.counter("unread").add(1)); // concurrently
    /// alice.merge(&bob)?;
    /// assert_eq!(alice.get("/unread"), Some(1.into()));
    /// # Ok::<(), crdt::ApplyError>(())
    /// ```
    pub fn reset(&mut self) {
        self.0.reset();
    }
}

/// Edits a set. It merges as an [`AwSet`](crdt_core::set::AwSet), or as an [`RwSet`](crdt_core::set::RwSet) if it
/// came from [`rw_set`](MapMut::rw_set).
///
/// In an `rw_set`, a removed member leaves a tombstone of a few bytes until it is added again. Removing the
/// whole key drops these tombstones too, so a concurrent addition then wins. To keep members out for certain,
/// remove each of them. Undo restores a member only if no other replica has removed it.
#[derive(Debug)]
pub struct SetMut<'a>(pub(super) Place<'a>);

impl SetMut<'_> {
    /// Adds a member.
    pub fn insert(&mut self, member: impl Into<Scalar>) {
        self.0.set_member(member.into(), true);
    }

    /// Removes a member. If another replica adds it concurrently, it stays, except in an [`rw_set`](MapMut::rw_set).
    pub fn remove(&mut self, member: impl Into<Scalar>) {
        self.0.set_member(member.into(), false);
    }
}

/// Edits a flag. It merges as an [`EwFlag`](crdt_core::flag::EwFlag), or as a [`DwFlag`](crdt_core::flag::DwFlag) if
/// it came from [`dw_flag`](MapMut::dw_flag).
///
/// A disabled `dw_flag` leaves a tombstone of a few bytes until it is enabled again. Removing its key drops
/// the tombstone too, so concurrent enabling then wins. Undo enables the flag only if no other replica has
/// disabled it.
#[derive(Debug)]
pub struct FlagMut<'a>(pub(super) Place<'a>);

impl FlagMut<'_> {
    /// Enables the flag.
    pub fn enable(&mut self) {
        self.0.set_flag(true);
    }

    /// Disables the flag. If another replica enables it concurrently, it stays enabled, unless it is a
    /// [`dw_flag`](MapMut::dw_flag).
    pub fn disable(&mut self) {
        self.0.set_flag(false);
    }
}

/// Edits a max or min register. It merges as a [`MaxRegister`](crdt_core::register::MaxRegister) or a
/// [`MinRegister`](crdt_core::register::MinRegister).
///
/// The register holds an integer, and setting it cannot be undone. To reset it, remove its key; numbers that
/// are set concurrently survive. Undoing the removal restores the number.
#[derive(Debug)]
pub struct ExtremeMut<'a>(pub(super) Place<'a>);

impl ExtremeMut<'_> {
    /// Sets a number; no event if it changes nothing.
    pub fn set(&mut self, n: i64) {
        self.0.put_unrecorded(Scalar::Int(n));
    }
}

/// A log under edit; it merges as a [`Log`](crdt_core::log::Log): all entries are ordered by time, each after those that
/// its author had seen. [`Doc::log`](crate::Doc::log) tells who wrote each entry and when.
///
/// An entry cannot be changed, moved or undone. To empty the log, remove its key; entries that others append
/// concurrently stay. Undoing the removal brings the entries back with their times, as entries of the replica that
/// undoes.
///
/// ```
/// # use crdt::{Doc, ReplicaId, Replicated};
/// # let mut alice = Doc::new(ReplicaId::from_u128(1));
/// # let mut bob = Doc::new(ReplicaId::from_u128(2));
/// alice.transact(3, |tx| tx.log("chat").append("first"));
/// bob.transact(2, |tx| tx.log("chat").append("before it, by the clock"));
/// bob.apply(&alice.delta_since(bob.version()))?;
/// bob.transact(1, |tx| tx.log("chat").append("an answer")); // a slow clock does no harm
/// assert_eq!(bob.get("/chat").unwrap().to_string(), r#"["before it, by the clock","first","an answer"]"#);
/// # Ok::<(), crdt::ApplyError>(())
/// ```
#[derive(Debug)]
pub struct LogMut<'a>(pub(super) Place<'a>);

impl LogMut<'_> {
    /// Appends an entry after all present ones.
    pub fn append(&mut self, entry: impl Into<Scalar>) {
        self.0.append(entry.into());
    }
}
