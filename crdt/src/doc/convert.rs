//! Conversions between documents, values, JSON and serde types.
