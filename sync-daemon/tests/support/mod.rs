//! What the daemon's tests and benchmarks share. Each of their programs includes this module.
#![allow(dead_code, unused_imports, reason = "no program uses all of it")]
#![allow(clippy::unwrap_used, clippy::panic, reason = "any failure ends the test")]

mod attachments;
mod files;
mod peers;
mod process;
mod program;
mod requests;
mod tokens;
mod wait;

pub(crate) use self::attachments::*;
pub(crate) use self::files::*;
pub(crate) use self::peers::*;
pub(crate) use self::process::*;
pub(crate) use self::program::*;
pub(crate) use self::requests::*;
pub(crate) use self::tokens::*;
pub(crate) use self::wait::*;
