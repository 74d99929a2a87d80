//! The convergence kit ([`crdt::testkit`]) on the types of `crdt`, and on itself.
//!
//! [`subjects`] are the types of `crdt` and the [`gallery`] of wrong ones: what the program `crdt-fuzz` plays. [`targets`] are
//! the bodies of the fuzz targets. It is a crate of its own so that who tests a type with the kit need not build all these.

use crdt::testkit::Subject;

mod formats;
pub mod gallery;
mod own;
pub mod targets;

pub use own::{scenarios, types};
pub use targets::{TARGETS, Target};

/// The [`types`] of `crdt`, their [`scenarios`], and the [`gallery`] of wrong ones.
///
/// ```
/// let set = crdt_kit::subjects().into_iter().find(|subject| subject.name() == "aw-set").unwrap();
/// assert!(set.run_while(1, &mut |report| report.schedules < 50).failure.is_none());
/// ```
pub fn subjects() -> Vec<Subject> {
    [types(), scenarios(), gallery::all()].into_iter().flatten().collect()
}
