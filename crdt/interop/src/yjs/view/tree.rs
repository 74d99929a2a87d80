//! Builds the tree of shared types that a document's live items form.

use crdt_core::Dot;
use crdt_core::codec::Reader;
use crdt_core::internal::sorted::SortedMap;
use crdt_doc::{Scalar, Value};

use super::super::block::{Content, Kind, Parent, any};
use super::{Piece, View};

/// How many levels of shared types are shown. The limit bounds the stack that a document can use.
const MAX_DEPTH: usize = 512;
/// What is shown in place of a type below [`MAX_DEPTH`].
const TOO_DEEP: &str = "(nested too deeply to show)";

/// Each run of text repeats the marks that apply to it, so a small document could produce quadratic output. A document may repeat
/// this many bytes of marks, plus [`MARK_REPEATS`] times the size of its marks. Runs beyond that are shown without marks.
const MARK_BYTES: usize = 1 << 20;
const MARK_REPEATS: usize = 8;

/// The class of a shared type in Yjs 13. Yjs 14 has one class, and writes it as an element if it has a name, or else as a fragment.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Class<'a> {
    Array,
    Map,
    Text,
    XmlElement(&'a str),
    XmlFragment,
    XmlText,
}

impl<'a> Class<'a> {
    fn read(bytes: &'a [u8]) -> Self {
        let mut r = Reader::new(bytes, &[]);
        match r.u64() {
            Ok(1 | 5) => Class::Map, // 5 is `XmlHook`, a subclass of `Map`
            Ok(2) => Class::Text,
            Ok(3) => Class::XmlElement(r.str().unwrap_or_default()),
            Ok(4) => Class::XmlFragment,
            Ok(6) => Class::XmlText,
            _ => Class::Array,
        }
    }
}

/// Formatting attributes: the name of each, and its value as JSON.
pub(super) type Marks<'a> = SortedMap<&'a str, &'a str>;

/// A shared type. Whatever its class, it can have both keyed entries and a sequence of children.
#[derive(Clone)]
pub(super) struct Node<'a> {
    /// The name of a root, or the item that holds any other type.
    pub(super) id: Parent,
    pub(super) class: Class<'a>,
    pub(super) attrs: Vec<(&'a str, Part<'a>)>,
    pub(super) children: Vec<(Part<'a>, Marks<'a>)>,
    /// Whether an XML string can hold all of it.
    pub(super) is_xml: bool,
    pub(super) form: Form,
}

/// A child or an entry of a shared type.
#[derive(Clone)]
pub(super) enum Part<'a> {
    Text(String),
    /// An object in a text, such as an image, as JSON.
    Embed(&'a str),
    /// A plain value, and the event that wrote it.
    Value(Value, Dot),
    Node(Node<'a>),
}

impl<'a> Node<'a> {
    /// The value under a key.
    pub(super) fn attr(&self, key: &str) -> Option<&Part<'a>> {
        let index = self.attrs.binary_search_by_key(&key, |(key, _)| *key).ok()?;
        Some(&self.attrs[index].1)
    }

    /// Whether its parent shows it as text nodes.
    pub(super) fn is_inline_text(&self) -> bool {
        self.class == Class::XmlText
            && self.attrs.is_empty()
            && self.children.iter().all(|(part, _)| matches!(part, Part::Text(_)))
    }

    /// Whether it has characters or marks among its children. Editors on Yjs 14 write elements in that way, whereas
    /// Yjs 13 needs a `Y.XmlText` around each stretch of text.
    pub(super) fn has_own_text(&self) -> bool {
        self.children.iter().any(|(part, marks)| matches!(part, Part::Text(_)) || !marks.is_empty())
    }

    /// Whether ProseMirror's text nodes and inline nodes can show all its children.
    fn has_only_inline_content(&self) -> bool {
        self.children.iter().all(|(part, marks)| match part {
            Part::Text(_) => true,
            Part::Node(child) if child.is_inline_text() => marks.is_empty(),
            Part::Node(child) => matches!(child.class, Class::XmlElement(_)),
            Part::Embed(_) | Part::Value(..) => false,
        })
    }

    fn fits_xml(&self) -> bool {
        let attrs_fit = match self.class {
            Class::XmlElement(_) => self.attrs.iter().all(|(_, part)| !matches!(part, Part::Node(_))),
            Class::XmlFragment | Class::XmlText => self.attrs.is_empty(),
            Class::Array | Class::Map | Class::Text => false,
        };
        attrs_fit
            && self.children.iter().all(|(part, _)| match part {
                Part::Text(_) => true,
                Part::Node(child) => child.is_xml && child.class != Class::XmlFragment,
                Part::Embed(_) | Part::Value(..) => false,
            })
    }
}

/// How a shared type is shown in the rich view.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Map,
    List,
    /// `[{"insert", "attributes"}, …]`
    Delta,
    /// `{"type", "attrs", "content"}`
    Xml,
    /// `{"type", "attrs", "delta"}`, which can hold any type. Lexical and Slate need it.
    Mixed,
}

impl Form {
    fn of(node: &Node<'_>, own_text_form: Form) -> Form {
        let has = |is: fn(&Part<'_>) -> bool| node.children.iter().any(|(part, _)| is(part));
        let has_text = has(|part| matches!(part, Part::Text(_) | Part::Embed(_)))
            || node.children.iter().any(|(_, marks)| !marks.is_empty());
        let has_values = has(|part| matches!(part, Part::Value(..)));
        let has_attrs = !node.attrs.is_empty();
        match node.class {
            Class::Map if node.children.is_empty() => Form::Map,
            Class::Array if !has_attrs && !has_text => Form::List,
            Class::Text | Class::XmlText if !has_attrs => Form::Delta,
            // Yjs 14 writes its maps, texts and arrays as fragments.
            Class::XmlFragment if has_attrs && node.children.is_empty() => Form::Map,
            Class::XmlFragment if !has_attrs && has_text => Form::Delta,
            Class::XmlFragment if !has_attrs && has_values => Form::List,
            Class::XmlFragment | Class::XmlElement(_) if !has_text && !has_values => Form::Xml,
            Class::XmlElement(_) if node.has_only_inline_content() => own_text_form,
            _ => Form::Mixed,
        }
    }
}

/// Walks the ordered items of a document.
pub(super) struct Builder<'v, 'a> {
    view: &'v View<'a>,
    /// How many more bytes of marks may be repeated.
    mark_bytes: usize,
    has_all_marks: bool,
    has_text_in_elements: bool,
    /// The form of an element that [has its own text](Node::has_own_text).
    pub(super) own_text_form: Form,
    /// The plain values of each live piece, by its last event. They are decoded before the walk, because decoding a deep value
    /// from within deep types would need the stack for both.
    values: SortedMap<Dot, Vec<Value>>,
}

impl<'v, 'a> Builder<'v, 'a> {
    pub(super) fn new(view: &'v View<'a>) -> Self {
        let live = view.pieces.iter().filter(|piece| view.is_shown(piece));
        let values = live.filter_map(|piece| Some((piece.last(), values(piece)?))).collect();
        Builder {
            view,
            mark_bytes: MARK_BYTES,
            has_all_marks: true,
            has_text_in_elements: false,
            own_text_form: Form::Xml,
            values,
        }
    }

    /// Whether every run so far has its marks; see [`MARK_BYTES`].
    pub(super) fn has_all_marks(&self) -> bool {
        self.has_all_marks
    }

    /// Whether any element so far [has its own text](Node::has_own_text), so that the editors are those of Yjs 14.
    pub(super) fn has_text_in_elements(&self) -> bool {
        self.has_text_in_elements
    }

    /// A type that the app names. Updates do not record its class, so the class is inferred from all that it ever held.
    pub(super) fn root(&mut self, root: &Parent) -> Node<'a> {
        let held = |is: fn(&Content) -> bool| self.view.sequence(root).any(|piece| is(&piece.block.content));
        let is_xml = |content: &Content| match content {
            Content::Whole(Kind::Type, bytes) => {
                matches!(Class::read(bytes), Class::XmlElement(_) | Class::XmlFragment | Class::XmlText)
            }
            _ => false,
        };
        let class = if self.view.entries(root).next().is_some() && self.view.items(root).next().is_none() {
            Class::Map
        } else if held(|it| matches!(it, Content::Text(_) | Content::Whole(Kind::Format | Kind::Embed, _))) {
            Class::Text
        } else if held(is_xml) {
            Class::XmlFragment
        } else {
            Class::Array
        };
        self.node(root, class, MAX_DEPTH)
    }

    fn node(&mut self, within: &Parent, class: Class<'a>, levels: usize) -> Node<'a> {
        let (attrs, children) = (self.attrs(within, levels), self.children(within, levels));
        let mut node = Node { id: within.clone(), class, attrs, children, is_xml: false, form: Form::Mixed };
        node.is_xml = node.fits_xml();
        node.form = Form::of(&node, self.own_text_form);
        self.has_text_in_elements |= node.form == Form::Xml && node.has_own_text();
        node
    }

    fn attrs(&mut self, within: &Parent, levels: usize) -> Vec<(&'a str, Part<'a>)> {
        let (view, mut attrs) = (self.view, Vec::new());
        for (key, piece) in view.entries(within) {
            if view.is_shown(piece) {
                attrs.extend(self.parts(piece, levels).pop().map(|part| (key, part)));
            }
        }
        attrs
    }

    fn children(&mut self, within: &Parent, levels: usize) -> Vec<(Part<'a>, Marks<'a>)> {
        let (view, mut children, mut marks) = (self.view, Vec::new(), Marks::new());
        // As in Yjs, a run of text ends at every formatting item, even at one that changes nothing.
        let mut in_run = false;
        for piece in view.items(within) {
            match (&piece.block.content, children.last_mut()) {
                (Content::Whole(Kind::Format, bytes), _) => self.format(bytes, &mut marks),
                (Content::Text(text), Some((Part::Text(run), _))) if in_run => {
                    run.push_str(&piece.text(text))
                }
                _ => {
                    for part in self.parts(piece, levels) {
                        children.push((part, self.repeat(&marks)));
                    }
                }
            }
            in_run = matches!(piece.block.content, Content::Text(_));
        }
        children
    }

    /// Applies a formatting item, which starts a mark or, with the value `null`, ends it.
    fn format(&mut self, bytes: &'a [u8], marks: &mut Marks<'a>) {
        self.mark_bytes = self.mark_bytes.saturating_add(bytes.len().saturating_mul(MARK_REPEATS));
        let mut r = Reader::new(bytes, &[]);
        match (r.str(), r.str()) {
            (Ok(name), Ok("null")) => marks.remove(name),
            (Ok(name), Ok(json)) => marks.insert(name, json),
            _ => None,
        };
    }

    /// Copies the marks for one child, if the allowance of [`MARK_BYTES`] covers them.
    fn repeat(&mut self, marks: &Marks<'a>) -> Marks<'a> {
        let left = marks
            .iter()
            .try_fold(self.mark_bytes, |left, (name, json)| left.checked_sub(name.len() + json.len()));
        self.mark_bytes = left.unwrap_or(0);
        self.has_all_marks &= left.is_some();
        left.map_or_else(Marks::new, |_| marks.clone())
    }

    /// The content of a piece.
    fn parts(&mut self, piece: &Piece<'a>, levels: usize) -> Vec<Part<'a>> {
        match (&piece.block.content, levels.checked_sub(1)) {
            (Content::Whole(Kind::Type, bytes), Some(levels)) => {
                vec![Part::Node(self.node(&Parent::Item(piece.last()), Class::read(bytes), levels))]
            }
            _ => self.leaves(piece),
        }
    }

    /// The content of a piece, without descending into a shared type.
    fn leaves(&mut self, piece: &Piece<'a>) -> Vec<Part<'a>> {
        let string = |bytes: &'a [u8]| Reader::new(bytes, &[]).str().unwrap_or_default();
        match &piece.block.content {
            Content::Nothing | Content::Deleted | Content::Whole(Kind::Format, _) => Vec::new(),
            Content::Text(text) => vec![Part::Text(piece.text(text).into_owned())],
            Content::Values(..) => {
                let values = self.values.remove(&piece.last()).into_iter().flatten().zip(piece.after + 1..);
                values.map(|(value, seq)| Part::Value(value, Dot::new(piece.of, seq))).collect()
            }
            Content::Whole(Kind::Embed, bytes) => vec![Part::Embed(string(bytes))],
            Content::Whole(Kind::Type, _) => vec![Part::Text(TOO_DEEP.to_owned())],
            Content::Whole(Kind::Binary, bytes) => {
                let bytes = Reader::new(bytes, &[]).bytes().unwrap_or_default();
                vec![Part::Value(Scalar::from(bytes.to_vec()).into(), piece.last())]
            }
            // A subdocument is synced as a document of its own, and is shown as its id.
            Content::Whole(_, bytes) => vec![Part::Value(string(bytes).into(), piece.last())],
        }
    }
}

/// The plain values of a piece, if that is its kind of content.
fn values(piece: &Piece<'_>) -> Option<Vec<Value>> {
    // Checked first, because taking a part of a text would scan it from its start.
    let Content::Values(..) = piece.block.content else { return None };
    let block = piece.block.part(piece.of, piece.after, piece.to);
    let Content::Values(kind, values) = &block.content else { return None };
    let read = |bytes| {
        let mut r = Reader::new(bytes, &[]);
        if *kind == Kind::Any { any(&mut r).ok() } else { r.str().ok().map(Value::from) }
    };
    Some(values.iter().filter_map(read).collect())
}
