//! Who may take a backup, and the state of access control that a backup carries.
