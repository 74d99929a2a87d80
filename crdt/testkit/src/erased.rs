//! A [`Model`] and its values without their types, so that the engine is compiled once and not for each type under test.

use std::any::Any;
use std::fmt::{self, Debug};
use std::ops::{Deref, DerefMut};
use std::rc::Rc;

use crdt_core::testkit::Pick;

use crate::model::Model;

const ONE_TYPE: &str = "a kit only handles the values of its own type";

#[allow(clippy::expect_used)] // `Kit<T>` creates all values, so their types are known.
fn cast<T: 'static>(value: &dyn Any) -> &T {
    value.downcast_ref().expect(ONE_TYPE)
}

/// A replica of the type under test.
pub(crate) struct State(Box<dyn AnyModel>);

impl State {
    pub(crate) fn new<T: Model + 'static>(state: T) -> Self {
        State(Box::new(Typed(state)))
    }

    pub(crate) fn get<T: 'static>(&self) -> &T {
        &cast::<Typed<T>>(&*self.0).0
    }

    #[allow(clippy::expect_used)] // See `cast`.
    pub(crate) fn get_mut<T: 'static>(&mut self) -> &mut T {
        let state: &mut dyn Any = &mut *self.0;
        &mut state.downcast_mut::<Typed<T>>().expect(ONE_TYPE).0
    }

    /// Applies a change to a copy.
    pub(crate) fn with(&self, change: &dyn Fn(&mut State)) -> State {
        let mut copy = self.clone();
        change(&mut copy);
        copy
    }
}

impl Clone for State {
    fn clone(&self) -> Self {
        self.0.copy()
    }
}

impl Deref for State {
    type Target = dyn AnyModel;

    fn deref(&self) -> &Self::Target {
        &*self.0
    }
}

impl DerefMut for State {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut *self.0
    }
}

/// The methods of [`Model`].
pub(crate) trait AnyModel: Any {
    fn copy(&self) -> State;
    fn command(&self, pick: &mut Pick<'_>) -> Command;
    fn edit(&mut self, now: u64, command: &Command);
    fn merge(&mut self, other: &State);
    fn sender(&self) -> Box<dyn Fn(&mut State) + '_>;
    fn view(&self) -> View;
    fn invariant(&self) -> Result<(), String>;
    fn internals(&self) -> Option<String>;
    fn fingerprint(&self) -> Option<String>;
    fn reborn(&mut self, me: u8);
}

struct Typed<T>(T);

impl<T: Model + 'static> AnyModel for Typed<T> {
    fn copy(&self) -> State {
        State::new(self.0.clone())
    }

    fn command(&self, pick: &mut Pick<'_>) -> Command {
        Command(Rc::new(self.0.command(pick)))
    }

    fn edit(&mut self, now: u64, command: &Command) {
        self.0.edit(now, command.get());
    }

    fn merge(&mut self, other: &State) {
        self.0.merge(other.get());
    }

    fn sender(&self) -> Box<dyn Fn(&mut State) + '_> {
        let send = self.0.sender();
        Box::new(move |receiver| send(receiver.get_mut()))
    }

    fn view(&self) -> View {
        View::new(self.0.view())
    }

    fn invariant(&self) -> Result<(), String> {
        self.0.invariant()
    }

    fn internals(&self) -> Option<String> {
        self.0.internals()
    }

    fn fingerprint(&self) -> Option<String> {
        self.0.fingerprint()
    }

    fn reborn(&mut self, me: u8) {
        self.0.reborn(me);
    }
}

trait Printable: Any + Debug {}

impl<T: Any + Debug> Printable for T {}

/// A [`Model::Command`].
#[derive(Clone)]
pub(crate) struct Command(Rc<dyn Printable>);

impl Command {
    pub(crate) fn get<C: 'static>(&self) -> &C {
        cast(&*self.0)
    }
}

impl Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A [`Model::View`].
#[derive(Clone)]
pub(crate) struct View {
    value: Rc<dyn Printable>,
    equals: fn(&View, &View) -> bool,
}

impl View {
    pub(crate) fn new<V: PartialEq + Debug + 'static>(view: V) -> Self {
        View { value: Rc::new(view), equals: |a, b| a.get::<V>() == b.get::<V>() }
    }

    pub(crate) fn get<V: 'static>(&self) -> &V {
        cast(&*self.value)
    }
}

impl PartialEq for View {
    fn eq(&self, other: &Self) -> bool {
        (self.equals)(self, other)
    }
}

impl Debug for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

/// The content of a message: a state, a delta or an operation.
#[derive(Clone)]
pub(crate) struct Packet {
    content: Rc<dyn Any>,
    apply: fn(&mut State, &Packet),
}

impl Packet {
    pub(crate) fn new(content: impl Any, apply: fn(&mut State, &Packet)) -> Self {
        Packet { content: Rc::new(content), apply }
    }

    pub(crate) fn of_state(state: State) -> Self {
        Packet::new(state, |receiver, packet| receiver.merge(packet.get()))
    }

    pub(crate) fn get<C: 'static>(&self) -> &C {
        cast(&*self.content)
    }

    pub(crate) fn apply_to(&self, receiver: &mut State) {
        (self.apply)(receiver, self);
    }
}
