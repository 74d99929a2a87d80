//! [`Role`]: what a member may do.

/// What a member may do.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Role {
    /// Reads all documents, and adds and removes its own devices.
    Reader,
    /// Also creates, edits and deletes documents.
    Writer,
    /// Also invites and removes the other members.
    Owner,
}
