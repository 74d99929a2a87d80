//! Turns the panics of redb on damaged pages into errors, and keeps their messages out of the log.

use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe, Location};
use std::sync::Once;

use crate::embedded::Error;

thread_local! {
    /// Whether this thread is inside [`guarded`].
    static GUARDED: Cell<bool> = const { Cell::new(false) };
}

/// Runs database code, and returns a panic as an error. If the code was writing, the database must not be written again.
pub(in crate::embedded) fn guarded<R>(work: impl FnOnce() -> Result<R, Error>) -> Result<R, Error> {
    install_hook();
    let before = GUARDED.replace(true);
    let result = panic::catch_unwind(AssertUnwindSafe(work));
    GUARDED.set(before);
    result.unwrap_or_else(|panic| match panic.downcast::<std::io::Error>() {
        Ok(error) => Err(error.to_string().into()), // see `redb_file::reading`
        Err(_) => Err("a page of the database is damaged".into()),
    })
}

/// Drops something that may be the last owner of a database. redb commits when it closes, which can meet a damaged page.
pub(in crate::embedded) fn close<T>(owner: T) {
    let _ = guarded(|| {
        drop(owner);
        Ok(())
    });
}

/// The same for a database that may be damaged, where that commit could panic twice and so abort the program. redb omits it
/// while the thread unwinds, and the file is then as after a crash.
pub(in crate::embedded) fn abandon<T>(owner: T) {
    let _ = panic::catch_unwind(AssertUnwindSafe(move || {
        let _dropped_below = owner;
        if cfg!(panic = "unwind") {
            panic::resume_unwind(Box::new(()));
        }
    }));
}

/// Wraps the process's panic hook, once. The hook still gets every panic except those of redb inside [`guarded`].
fn install_hook() {
    static INSTALLED: Once = Once::new();
    // A hook cannot be set while the thread unwinds.
    if std::thread::panicking() {
        return;
    }
    INSTALLED.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !(GUARDED.get() && info.location().is_some_and(is_in_redb)) {
                previous(info);
            }
        }));
    });
}

/// Some panics of redb are located in the function of the standard library that it called.
fn is_in_redb(location: &Location<'_>) -> bool {
    location.file().split(['/', '\\']).any(|part| part.starts_with("redb") || part == "rustc")
}
