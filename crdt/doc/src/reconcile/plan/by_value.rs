//! [`ByValue`]: matches what has been restored before, and so has another id than in the excerpt.

use std::collections::VecDeque;

use crdt_core::internal::sorted::SortedMap;

use crate::reconcile::part::Part;
use crate::value::Value;

/// Finds list elements or tree nodes by their content. Equal ones are handed out in order.
pub(super) struct ByValue<T>(SortedMap<String, VecDeque<T>>);

impl<T> ByValue<T> {
    pub(super) fn new(items: impl Iterator<Item = (Value, T)>) -> Self {
        let mut by_json: SortedMap<String, VecDeque<T>> = SortedMap::new();
        for (value, item) in items {
            by_json.entry(value.to_string()).or_default().push_back(item);
        }
        ByValue(by_json)
    }

    pub(super) fn take(&mut self, part: &Part) -> Option<T> {
        if self.0.is_empty() {
            return None;
        }
        self.0.get_mut(&part.value().to_string())?.pop_front()
    }
}
