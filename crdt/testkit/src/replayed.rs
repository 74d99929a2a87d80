//! [`Replayed`] copies a value that cannot be cloned, by repeating its calls.

use std::any::{Any, TypeId};
use std::cell::{OnceCell, RefCell, RefMut};
use std::fmt;
use std::rc::Rc;

type Call<T> = Rc<dyn Fn(&mut T)>;

/// Holds a value that cannot be cloned, such as a document of yrs or Loro with its undo manager, inside a
/// [`Model`](crate::Model). It also serves for a value whose `clone` is only another handle to the same document.
///
/// The value stays alive, with all its caches and buffers. A clone creates a new value when it is first used, and repeats
/// the calls that were made so far. They must therefore be deterministic: give the document a fixed id, and take the
/// time from `now`. Such copies are slow, so test the model with [`Kit::running`](crate::Kit::running).
///
/// ```
/// use std::collections::BTreeSet;
/// use crdt::testkit::{Kit, Model, Pick, Replayed};
///
/// #[derive(Default)]
/// struct Library(BTreeSet<u8>); // neither Clone nor PartialEq
///
/// #[derive(Clone)]
/// struct Tags(Replayed<Library>);
///
/// impl Model for Tags {
///     type Command = u8;
///     type View = Vec<u8>;
///     fn new(_me: u8) -> Self {
///         Tags(Replayed::new(Library::default))
///     }
///     fn command(&self, pick: &mut Pick<'_>) -> u8 {
///         pick.byte()
///     }
///     fn edit(&mut self, _now: u64, &tag: &u8) {
///         self.0.change(move |library| library.0.insert(tag));
///     }
///     fn merge(&mut self, other: &Self) {
///         let update = other.0.read(|library| library.0.clone());
///         self.0.change(move |library| library.0.extend(&update));
///     }
///     fn view(&self) -> Vec<u8> {
///         self.0.read(|library| library.0.iter().copied().collect())
///     }
/// }
///
/// assert!(Kit::<Tags>::new().running().run(1, 100).passed());
/// ```
pub struct Replayed<T> {
    create: Rc<dyn Fn() -> T>,
    journal: RefCell<Journal<T>>,
    /// Empty in a clone that has not been used yet.
    value: OnceCell<RefCell<T>>,
}

struct Journal<T> {
    calls: Vec<Call<T>>,
    /// The types of the closures that have read the value since its last change.
    reads: Vec<TypeId>,
}

impl<T: 'static> Replayed<T> {
    /// Creates the value. Each copy calls `create` again.
    pub fn new(create: impl Fn() -> T + 'static) -> Self {
        let value = OnceCell::from(RefCell::new(create()));
        let journal = RefCell::new(Journal { calls: Vec::new(), reads: Vec::new() });
        Replayed { create: Rc::new(create), journal, value }
    }

    /// Changes the value. Copies repeat the call, so it must own its arguments.
    pub fn change<R>(&mut self, change: impl Fn(&mut T) -> R + 'static) -> R {
        let result = change(&mut self.value());
        self.record_change(Rc::new(move |value| _ = change(value)));
        result
    }

    /// Changes the value by a call that reads another replica, such as `merge(&mut self, other: &mut Self)`.
    /// The call must not change that replica. Copies are faster if you [`read`](Self::read) a message from the other replica instead.
    pub fn change_with<R>(&mut self, other: &Self, change: impl Fn(&mut T, &mut T) -> R + 'static) -> R {
        let result = change(&mut self.value(), &mut other.value());
        // The other replica moves on, and a later copy of this one needs it as it is now.
        let other = other.clone();
        self.record_change(Rc::new(move |value| _ = change(value, &mut other.value())));
        result
    }

    /// Reads the value. Copies repeat the call, because a library may commit a transaction or fill a cache when it is read.
    /// Between two changes, they repeat only the first call from each place in the source.
    pub fn read<R>(&self, read: impl Fn(&mut T) -> R + 'static) -> R {
        let result = read(&mut self.value());
        let mut journal = self.journal.borrow_mut();
        // An exhaustive search reads one state thousands of times.
        if !journal.reads.contains(&read.type_id()) {
            journal.reads.push(read.type_id());
            journal.calls.push(Rc::new(move |value| _ = read(value)));
        }
        result
    }

    /// Reads the value by a call that has no side effects, which copies do not repeat. It may borrow its arguments, such
    /// as the [`Pick`](crate::Pick) of a command.
    pub fn peek<R>(&self, peek: impl FnOnce(&T) -> R) -> R {
        peek(&self.value())
    }

    fn record_change(&mut self, call: Call<T>) {
        let journal = self.journal.get_mut();
        journal.calls.push(call);
        journal.reads.clear();
    }

    fn value(&self) -> RefMut<'_, T> {
        let replay = || {
            let mut value = (self.create)();
            for call in &self.journal.borrow().calls {
                call(&mut value);
            }
            RefCell::new(value)
        };
        self.value.get_or_init(replay).borrow_mut()
    }
}

impl<T> Clone for Replayed<T> {
    fn clone(&self) -> Self {
        let journal = self.journal.borrow();
        let journal = Journal { calls: journal.calls.clone(), reads: journal.reads.clone() };
        Replayed { create: Rc::clone(&self.create), journal: RefCell::new(journal), value: OnceCell::new() }
    }
}

impl<T> fmt::Debug for Replayed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replayed").field("calls", &self.journal.borrow().calls.len()).finish_non_exhaustive()
    }
}
