//! The binary forms that the library of each kind of document reads and writes.
