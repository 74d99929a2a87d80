//! Empty containers, and removals that win over concurrent edits.
