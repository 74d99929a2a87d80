//! [`Node`]: the fields of a block, a container or an inline node.

use serde_json::{Map, Value as Json};
use smol_str::SmolStr;

use super::format::{ATTRS, FAMILY, ID, MARKS, TYPE, field_key};

/// An attribute with more bytes than this, such as the data of an image, is not copied.
const MAX_COPIED_BYTES: usize = 1_000;

pub(super) fn is_long(value: &Json) -> bool {
    fn size(value: &Json) -> usize {
        match value {
            Json::String(text) => text.len(),
            Json::Array(items) => items.iter().map(size).sum(),
            Json::Object(fields) => fields.iter().map(|(key, field)| key.len() + size(field)).sum(),
            _ => 4,
        }
    }
    size(value) > MAX_COPIED_BYTES
}

/// The name of the field that is an attribute.
pub(super) fn attr_field(name: &str) -> String {
    [ATTRS, ".", name].concat()
}

/// Each attribute counts as a field named `attrs.NAME`.
#[derive(Clone, Default, PartialEq, Debug)]
pub(super) struct Node {
    /// Sorted by name. A page has thousands of nodes with a few fields each, for which a map is large and slow.
    fields: Vec<(SmolStr, Json)>,
    /// The long attributes of a container that are stored as changed fields. Descriptions only refer to them.
    held: Vec<String>,
}

impl Node {
    pub(super) fn from_map(map: Map<String, Json>) -> Node {
        let mut node = Node::default();
        for (name, value) in map {
            node.put(&name, Some(value));
        }
        node
    }

    /// The node in a JSON object that has a type.
    pub(super) fn from_json(json: Json) -> Option<Node> {
        let Json::Object(fields) = json else { return None };
        fields.get(TYPE)?.is_string().then(|| Node::from_map(fields))
    }

    pub(super) fn parse(json: &str) -> Option<Node> {
        Node::from_json(serde_json::from_str(json).ok()?)
    }

    fn own(&self, name: &str) -> Option<&Json> {
        self.fields.iter().find(|(other, _)| other == name).map(|(_, value)| value)
    }

    /// Sets or removes a field that is no attribute, and returns its old value.
    fn put(&mut self, name: &str, value: Option<Json>) -> Option<Json> {
        match (self.fields.binary_search_by(|(other, _)| other.as_str().cmp(name)), value) {
            (Ok(place), Some(value)) => return Some(std::mem::replace(&mut self.fields[place].1, value)),
            (Ok(place), None) => return Some(self.fields.remove(place).1),
            (Err(place), Some(value)) => self.fields.insert(place, (name.into(), value)),
            (Err(_), None) => {}
        }
        None
    }

    /// Removes a field that is no attribute.
    pub(super) fn take(&mut self, field: &str) -> Option<Json> {
        self.put(field, None)
    }

    /// The string in a field; empty if there is none.
    pub(super) fn text(&self, field: &str) -> &str {
        self.own(field).and_then(Json::as_str).unwrap_or_default()
    }

    pub(super) fn id(&self) -> &str {
        self.text(ID)
    }

    pub(super) fn kind(&self) -> &str {
        self.text(TYPE)
    }

    pub(super) fn family(&self) -> &str {
        Some(self.text(FAMILY)).filter(|family| !family.is_empty()).unwrap_or(self.id())
    }

    pub(super) fn is(&self, flag: &str) -> bool {
        matches!(self.own(flag), Some(Json::Bool(true)))
    }

    /// Whether it is the cell of a table. Its parent is then a row, and the parent of that a table.
    pub(super) fn is_cell(&self) -> bool {
        CELL_TYPES.contains(&self.kind()) || self.attr("colspan").is_some() && self.attr("rowspan").is_some()
    }

    /// Whether it is a list. Readers without a schema must agree with editors, so the name decides.
    pub(super) fn is_list(&self) -> bool {
        match self.kind() {
            // BlockNote calls its lists groups, and its columns a list.
            "ul" | "ol" | "blockGroup" => true,
            "columnList" => false,
            kind => kind.ends_with("List") || kind.ends_with("list"),
        }
    }

    /// Whether it is a list or a quote, which users split and join as they do paragraphs.
    pub(super) fn is_divisible(&self) -> bool {
        self.is_list() || self.kind().ends_with("quote")
    }

    pub(super) fn attr(&self, name: &str) -> Option<&Json> {
        self.own(ATTRS)?.get(name)
    }

    pub(super) fn attrs(&self) -> impl Iterator<Item = (&String, &Json)> {
        self.own(ATTRS).and_then(Json::as_object).into_iter().flatten()
    }

    pub(super) fn set_attr(&mut self, name: &str, value: Option<Json>) {
        let mut attrs = match self.take(ATTRS) {
            Some(Json::Object(attrs)) => attrs,
            _ => Map::new(),
        };
        match value {
            Some(value) => attrs.insert(name.to_owned(), value),
            None => attrs.remove(name),
        };
        self.put(ATTRS, (!attrs.is_empty()).then_some(attrs.into()));
    }

    pub(super) fn get(&self, field: &str) -> Option<&Json> {
        match field.strip_prefix("attrs.") {
            Some(name) => self.attr(name),
            None => self.own(field),
        }
    }

    pub(super) fn set(&mut self, field: &str, value: Option<Json>) {
        match field.strip_prefix("attrs.") {
            Some(name) => self.set_attr(name, value),
            None => drop(self.put(field, value)),
        }
    }

    pub(super) fn with(&self, field: &str, value: impl Into<Json>) -> Node {
        let mut node = self.clone();
        node.set(field, Some(value.into()));
        node
    }

    /// The names of the fields that can change.
    pub(super) fn fields(&self) -> impl Iterator<Item = String> {
        let own =
            self.fields.iter().map(|(name, _)| name.to_string()).filter(|name| name != ID && name != ATTRS);
        own.chain(self.attrs().map(|(name, _)| attr_field(name)))
    }

    /// The names of its long attributes.
    pub(super) fn long_attrs(&self) -> Vec<String> {
        self.attrs().filter(|(_, value)| is_long(value)).map(|(name, _)| name.clone()).collect()
    }

    /// Notes that a long attribute is stored as a changed field.
    pub(super) fn hold(&mut self, name: &str) {
        if !self.is_held(name) {
            self.held.push(name.to_owned());
        }
    }

    pub(super) fn is_held(&self, name: &str) -> bool {
        self.held.iter().any(|held| held == name)
    }

    /// The node as a description has it. The key of its mark stands for each attribute that is held.
    pub(super) fn described(&self) -> Node {
        let mut node = self.clone();
        for name in self.held.iter().filter(|name| self.attr(name).is_some_and(is_long)) {
            node.set_attr(name, Some(field_key(self.id(), &attr_field(name)).into()));
        }
        node
    }

    pub(super) fn into_json(self) -> Json {
        let mut map = Map::new();
        for (name, value) in self.fields {
            map.insert(name.into(), value);
        }
        map.into()
    }

    /// The JSON of the fields whose names pass a test.
    pub(super) fn format(&self, is_wanted: &dyn Fn(&str) -> bool) -> String {
        let mut json = Vec::with_capacity(64);
        json.push(b'{');
        for (name, value) in self.fields.iter().filter(|(name, _)| is_wanted(name)) {
            if json.len() > 1 {
                json.push(b',');
            }
            // Writing JSON to a vector cannot fail.
            _ = serde_json::to_writer(&mut json, name.as_str());
            json.push(b':');
            _ = serde_json::to_writer(&mut json, value);
        }
        json.push(b'}');
        String::from_utf8(json).unwrap_or_default()
    }

    /// What an editor sees of the node.
    pub(super) fn markup(&self) -> Map<String, Json> {
        let mut markup = Map::new();
        for name in [TYPE, ATTRS, MARKS] {
            if let Some(value) = self.own(name) {
                markup.insert(name.to_owned(), value.clone());
            }
        }
        markup
    }

    /// An attribute that is null counts as missing, because some writers leave it out.
    pub(super) fn has_same_markup(&self, other: &Node) -> bool {
        let is_set = |(_, value): &(&String, &Json)| !value.is_null();
        std::ptr::eq(self, other)
            || self.kind() == other.kind()
                && self.own(MARKS) == other.own(MARKS)
                && self.attrs().filter(is_set).eq(other.attrs().filter(is_set))
    }
}

/// The names that editors give to the cells of a table.
pub const CELL_TYPES: [&str; 4] = ["tableCell", "tableHeader", "table_cell", "table_header"];
