//! Compare-and-set, unique names, fenced writes and linearizable reads.
