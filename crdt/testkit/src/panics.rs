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
    catch(play).unwrap_or_else(|panic| {
        let mut broken = Broken::raised(Law::NoPanic, &[], "panic message", &panic.text());
        // The panics by which another process's errors arrive have no place.
        broken.origin = broken.origin.take().or(panic.place);
        Err(broken)
    })
}

struct Panic {
    message: String,
    place: Option<String>,
}

impl Panic {
    fn text(&self) -> String {
        match &self.place {
            Some(place) => format!("{} (at {place})", self.message),
            None => self.message.clone(),
        }
    }
}

/// Runs `play`. If it panics, returns the message and location instead of printing them.
pub(super) fn quietly<R>(play: impl FnOnce() -> R) -> Result<R, String> {
    catch(play).map_err(|panic| panic.text())
}

fn catch<R>(play: impl FnOnce() -> R) -> Result<R, Panic> {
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
        Panic { message, place: PLACE.take() }
    })
}
