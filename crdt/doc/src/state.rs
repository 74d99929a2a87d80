//! The replicated state of a document.
//!
//! A document is a tree of containers below a root map. Each container is a dot store: it tags every value
//! with the event that wrote it, so one causal join merges them all. Texts are kept outside that tree, by
//! path, because they merge by operations.
//!
//! | file | holds |
//! |---|---|
//! | `container.rs` | `Container`, an enum of all container types |
//! | `children.rs` | `Children`, the entries of a map, list or tree, and their compact storage |
//! | `generation.rs` | the generations of deleted and replaced keys |
//! | `list.rs` | the elements of a list, and where they were moved |
//! | `tree.rs` | the nodes of a movable tree, and their data |
//! | `marks.rs` | the rich-text marks of a text |
//! | `texts.rs` | all texts, including those that order lists |

mod children;
pub(super) mod container;
pub(super) mod generation;
pub(super) mod list;
pub(super) mod marks;
pub(super) mod texts;
pub(super) mod tree;
