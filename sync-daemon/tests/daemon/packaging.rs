//! Completions, the man page and the files in `dist/`.
