//! Opens a container by the number of its node, for the bindings of other languages.

use super::{ListMut, MapMut, Place, TextMut, Tx};
use crate::api::doc::Doc;
use crate::state::nodes::{NodeNumber, ShownNode};
use crate::state::path::ContainerType;

#[doc(hidden)]
impl Doc {
    /// The container with a number, if it has content and the keys and ids that led to it still do. Otherwise the caller has
    /// to look it up again.
    pub fn shown_node(&self, number: NodeNumber) -> Option<ShownNode> {
        self.state().nodes().shown_node(number)
    }

    /// The JSON pointer of such a container.
    pub fn pointer_of_shown(&self, node: ShownNode) -> Option<String> {
        self.state().shown_pointer(node.index())
    }
}

/// Each of these returns `None` for a node of another type.
#[doc(hidden)]
impl Tx<'_> {
    pub fn map_at(&mut self, node: ShownNode) -> Option<MapMut<'_>> {
        self.place_of(node, ContainerType::Map).map(MapMut)
    }

    pub fn list_at(&mut self, node: ShownNode) -> Option<ListMut<'_>> {
        self.place_of(node, ContainerType::List).map(ListMut)
    }

    pub fn text_at(&mut self, node: ShownNode) -> Option<TextMut<'_>> {
        self.place_of(node, ContainerType::Text).map(Place::into_edited_text)
    }

    fn place_of(&mut self, node: ShownNode, ty: ContainerType) -> Option<Place<'_>> {
        Some(self.0.0.at_node(node.of_type(ty)?))
    }
}

impl Place<'_> {
    fn give_out_number(&mut self) -> NodeNumber {
        let node = self.node;
        self.nodes_mut().give_out_number(node)
    }
}

#[doc(hidden)]
impl MapMut<'_> {
    pub fn node_number(&mut self) -> NodeNumber {
        self.0.give_out_number()
    }
}

#[doc(hidden)]
impl ListMut<'_> {
    pub fn node_number(&mut self) -> NodeNumber {
        self.0.give_out_number()
    }
}

#[doc(hidden)]
impl TextMut<'_> {
    pub fn node_number(&mut self) -> NodeNumber {
        self.edit.state.nodes_mut().give_out_number(self.node)
    }
}
