//! Reading and replacing the content of a document of any kind, without I/O.

pub mod json;
pub mod native;
pub mod restore;
