//! [`Closable`]: state that an app can give up before its garbage collector does.

use std::process;
use std::sync::OnceLock;

use parking_lot::Mutex;

use crate::error::RawErrorKind::Closed;
use crate::error::Result;

/// The process that has started the client's threads.
static OWNER: OnceLock<u32> = OnceLock::new();

/// A forked child has none of its parent's threads, so any call there would wait for ever.
pub(crate) fn check_process() -> Result<()> {
    if *OWNER.get_or_init(process::id) == process::id() {
        return Ok(());
    }
    Err(Closed.because(
        "this process was forked after a client had been started; start clients only after the fork, or spawn the process",
    ))
}

/// The state of an exported object. It refuses calls after the object was closed, and in a forked child.
#[derive(Debug)]
pub(crate) struct Closable<T> {
    /// What the errors call the object.
    name: &'static str,
    state: Mutex<Option<T>>,
}

impl<T> Closable<T> {
    pub(crate) fn new(name: &'static str, state: T) -> Self {
        Closable { name, state: Mutex::new(Some(state)) }
    }

    /// Calls `action` while no other thread has the state.
    pub(crate) fn with<R>(&self, action: impl FnOnce(&mut T) -> Result<R>) -> Result<R> {
        check_process()?;
        match &mut *self.state.lock() {
            Some(state) => action(state),
            None => Err(Closed.because(format_args!("the {} has been closed", self.name))),
        }
    }

    pub(crate) fn get(&self) -> Result<T>
    where
        T: Clone,
    {
        self.with(|state| Ok(state.clone()))
    }

    /// Returns the state, unless it has been closed before.
    pub(crate) fn close(&self) -> Result<Option<T>> {
        check_process()?;
        Ok(self.state.lock().take())
    }
}

impl<T> Drop for Closable<T> {
    fn drop(&mut self) {
        // A child that exits collects its garbage. That must neither wait for its parent's threads nor touch its files.
        if check_process().is_err() {
            std::mem::forget(self.state.get_mut().take());
        }
    }
}
