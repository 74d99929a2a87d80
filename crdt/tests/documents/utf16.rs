//! Positions in UTF-16 code units.
