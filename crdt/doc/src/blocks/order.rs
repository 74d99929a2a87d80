//! [`Order`]: the sort key of a row, a column or a character in an inline node.

use serde_json::Value as Json;

/// A sort key that leaves room between any two.
pub(super) type Order = Vec<i64>;

pub(super) fn order_in(json: Option<&Json>) -> Option<Order> {
    json?.as_array()?.iter().map(Json::as_i64).collect()
}

/// An order between two others. It ends with the tag of its author and a count, so that the items which one user adds
/// one after another stay together.
pub(super) fn between(lower: Option<&Order>, upper: Option<&Order>, tag: i64) -> Order {
    let lower = lower.map_or(&[][..], Vec::as_slice);
    let fits = |order: &Order| order.as_slice() > lower && upper.is_none_or(|upper| order < upper);
    let counted = match lower {
        [start @ .., own, count] if *own == tag => Some([start, &[tag, count.saturating_add(1)]].concat()),
        _ => None,
    };
    let following = lower.first().map(|first| vec![first.saturating_add(1), tag, 0]);
    let nested = (!lower.is_empty()).then(|| [lower, &[tag, 0]].concat());
    [counted, following, nested].into_iter().flatten().find(fits).unwrap_or_else(|| {
        let next = upper.and_then(|upper| upper.get(lower.len())).map_or(0, |next| next.saturating_sub(1));
        [lower, &[next, tag, 0]].concat()
    })
}
