//! The `into_` methods of the handles, which consume a handle instead of borrowing it.
//!
//! The result of such a method borrows the transaction, so the end of a chain can be kept in a variable or
//! returned from a function. Each calls the borrowing method, and moves its own place to the resulting node.

use crdt_core::tree::NodeId;

use super::{CounterMut, ExtremeMut, FlagMut, ListMut, LogMut, MapMut, Place, SetMut, TextMut, TreeMut};
use crate::state::nodes::NodeIdx;

/// A handle that edits the container at one node.
trait Handle<'a> {
    fn at(place: Place<'a>) -> Self;
    fn into_node(self) -> NodeIdx;
}

macro_rules! handles {
    ($($handle:ident)*) => {
        $(impl<'a> Handle<'a> for $handle<'a> {
            fn at(place: Place<'a>) -> Self {
                $handle(place)
            }

            fn into_node(self) -> NodeIdx {
                self.0.node
            }
        })*
    };
}

handles!(CounterMut ExtremeMut FlagMut ListMut LogMut MapMut SetMut TreeMut);

impl<'a> Handle<'a> for TextMut<'a> {
    fn at(place: Place<'a>) -> Self {
        place.into_text()
    }

    fn into_node(self) -> NodeIdx {
        self.node
    }
}

/// Declares the consuming forms of methods that return a handle, or an `Option` of one.
macro_rules! consuming {
    ($($(#[$doc:meta])* $name:ident = $method:ident($($arg:ident: $type:ty)?) -> $result:ident $(<$inner:ident>)?;)*) => {
        $(
            #[doc = concat!("Like [`", stringify!($method), "`](Self::", stringify!($method), "), but consumes")]
            /// this handle, so that the result can outlive it.
            $(#[$doc])*
            pub fn $name(mut self $(, $arg: $type)?) -> consuming!(@type $result $($inner)?) {
                let handle = self.$method($($arg)?);
                consuming!(@body self handle $($inner)?)
            }
        )*
    };
    (@type Option $handle:ident) => { Option<$handle<'a>> };
    (@type $handle:ident) => { $handle<'a> };
    (@body $self:ident $handle:ident) => {{
        let node = $handle.into_node();
        Handle::at(Place { node, ..$self.0 })
    }};
    (@body $self:ident $handle:ident $inner:ident) => {{
        let handle = $handle?;
        Some(consuming!(@body $self handle))
    }};
}

impl<'a> MapMut<'a> {
    consuming! {
        ///
        /// ```
        /// # use crdt::{Doc, ReplicaId};
        /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
        /// doc.transact(0, |tx| {
        ///     let mut ada = tx.map("people").into_map("ada");
        ///     ada.put("born", 1815);
        ///     ada.put("died", 1852);
        /// });
        /// assert_eq!(doc.get("/people/ada/died"), Some(1852.into()));
        /// ```
        into_map = map(key: &str) -> MapMut;
        into_list = list(key: &str) -> ListMut;
        into_text = text(key: &str) -> TextMut;
        into_create_map = create_map(key: &str) -> MapMut;
        into_create_list = create_list(key: &str) -> ListMut;
        into_create_text = create_text(key: &str) -> TextMut;
        into_tree = tree(key: &str) -> TreeMut;
        into_counter = counter(key: &str) -> CounterMut;
        into_set = set(key: &str) -> SetMut;
        into_rw_set = rw_set(key: &str) -> SetMut;
        into_flag = flag(key: &str) -> FlagMut;
        into_dw_flag = dw_flag(key: &str) -> FlagMut;
        into_max = max(key: &str) -> ExtremeMut;
        into_min = min(key: &str) -> ExtremeMut;
        into_log = log(key: &str) -> LogMut;
    }
}

impl<'a> ListMut<'a> {
    consuming! {
        into_push_map = push_map() -> MapMut;
        into_push_list = push_list() -> ListMut;
        into_push_text = push_text() -> TextMut;
        into_insert_map = insert_map(index: usize) -> MapMut;
        into_insert_list = insert_list(index: usize) -> ListMut;
        into_insert_text = insert_text(index: usize) -> TextMut;
        into_map = map(index: usize) -> Option<MapMut>;
        into_list = list(index: usize) -> Option<ListMut>;
        into_text = text(index: usize) -> Option<TextMut>;
    }
}

impl<'a> TreeMut<'a> {
    consuming! {
        into_data = data(node: NodeId) -> Option<MapMut>;
    }
}
