//! Turns a panic of the type under test into a broken law.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::law::{Broken, Checked, Law};

thread_local! {
    static QUIET: Cell<bool> = const { Cell::new(false) };
    /// The location of the last panic while `QUIET` was set.
    static PLACE: Cell<Option<String>> = const { Cell::new(None) };
}

/// Runs `play`, and turns a panic into a failure of [`Law::NoPanic`].
pub(super) fn caught<R>(play: impl FnOnce() -> Checked<R>) -> Checked<R> {
    quietly(play).unwrap_or_else(|message| Err(Broken::new(Law::NoPanic, &[], &[("panic message", message)])))
}

/// Runs `play`. If it panics, returns the message and location instead of printing them.
pub(super) fn quietly<R>(play: impl FnOnce() -> R) -> Result<R, String> {
    static HOOK: std::sync::Once = std::sync::Once::new();
    HOOK.call_once(|| {
        let usual = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            if QUIET.get() {
                PLACE.set(info.location().map(ToString::to_string));
            } else {
                usual(info);
            }
        }));
    });
    QUIET.set(true);
    let result = catch_unwind(AssertUnwindSafe(play));
    QUIET.set(false);
    result.map_err(|message| {
        let message = message
            .downcast::<String>()
            .map(|message| *message)
            .or_else(|message| message.downcast::<&'static str>().map(|message| (*message).to_owned()));
        let message = message.unwrap_or_else(|_| "(the panic payload is not a string)".to_owned());
        PLACE.take().map_or_else(|| message.clone(), |place| format!("{message} (at {place})"))
    })
}
