//! [`Planner`]: walks the shared types and the new value together, and decides what is edited and what is replaced.

use crdt_core::codec::Writer;
use crdt_doc::{Scalar, Value};

use super::super::super::block::{Content, Kind, Parent};
use super::super::tree::{Class, Form, Marks, Node, Part};
use super::super::typed::{GUID, Label, js_source};
use super::super::{View, rich, show};
use super::examples::{self, Examples, Role, Verdict};
use super::input::{self, Demand, Entries, NO_ENTRIES, field};
use super::mark_keys::MarkKeys;
use super::originals::Originals;
use super::plain::{self, is_same};
use super::stage::{Stage, Target};
use super::text::Style;
use super::{Reading, Refusal, Sources, escape_key};

/// A shared type that is being written.
pub(super) struct Site<'v, 'a> {
    pub(super) target: Target,
    /// The type itself if it exists, or else the one of which it is a copy.
    node: Option<&'v Node<'a>>,
    /// The types whose values are the examples for its new ones.
    holders: Vec<&'v Node<'a>>,
    /// Whether it is new and has a label, so that its text is stored exactly as it is given.
    is_literal: bool,
}

impl<'v, 'a> Site<'v, 'a> {
    pub(super) fn of(node: &'v Node<'a>) -> Self {
        Site { node: Some(node), holders: vec![node], ..Site::empty(Target::Old(node.id.clone())) }
    }

    pub(super) fn empty(target: Target) -> Self {
        Site { target, node: None, holders: Vec::new(), is_literal: false }
    }

    /// Whether [`children`](Self::children) are its own, and so can be edited in place.
    pub(super) fn exists(&self) -> bool {
        self.node.is_some() && matches!(self.target, Target::Old(_))
    }

    /// The children of the type, or of its original.
    pub(super) fn children(&self) -> &'v [(Part<'a>, Marks<'a>)] {
        self.node.map_or(&[], |node| &node.children)
    }

    pub(super) fn has_own_text(&self) -> bool {
        self.node.is_some_and(Node::has_own_text)
    }

    pub(super) fn role<'r>(&'r self, key: Option<&'r str>) -> Role<'r, 'v, 'a> {
        Role { holders: &self.holders, key }
    }
}

pub(super) struct Planner<'v, 'a> {
    pub(super) stage: Stage<'v, 'a>,
    pub(super) examples: Examples<'v, 'a>,
    pub(super) mark_keys: MarkKeys<'a>,
    reading: &'v Reading<'a>,
    view: &'v View<'a>,
    sources: &'v Sources,
    originals: Originals<'v, 'a>,
    /// The JSON pointer of the value that is being written.
    path: String,
}

impl<'v, 'a> Planner<'v, 'a> {
    pub(super) fn new(reading: &'v Reading<'a>, sources: &'v Sources) -> Self {
        let view = &reading.view;
        Planner {
            stage: Stage::new(view),
            examples: Examples::new(view),
            mark_keys: MarkKeys::of(view),
            reading,
            view,
            sources,
            originals: Originals::new(&reading.roots),
            path: String::new(),
        }
    }

    pub(super) fn plan(mut self, wanted: &Entries) -> Result<Stage<'v, 'a>, Refusal> {
        for (name, value) in wanted {
            self.at(name, |this| this.root(name, value))?;
        }
        for (_, root) in self.reading.roots.iter().filter(|(name, _)| !wanted.contains_key(**name)) {
            let site = Site::of(root);
            self.entries(&site, &NO_ENTRIES, false)?;
            self.clear(&site);
        }
        Ok(self.stage)
    }

    /// Runs `write` for the value under a key or an index.
    pub(super) fn at<R>(
        &mut self,
        key: impl ToString,
        write: impl FnOnce(&mut Self) -> Result<R, Refusal>,
    ) -> Result<R, Refusal> {
        let (len, key) = (self.path.len(), key.to_string());
        self.path.extend(["/", &escape_key(&key)]);
        let result = write(self).map_err(|refusal| refusal.under(key));
        self.path.truncate(len);
        result
    }

    /// Where the elements of the present array come from, if the caller knows.
    pub(super) fn known_sources(&self, site: &Site<'_, '_>) -> Option<&'v [Option<usize>]> {
        self.sources.lists.get(&self.path).filter(|_| site.exists()).map(Vec::as_slice)
    }

    /// What the present value is a copy of, if the caller knows.
    fn known_original(&self) -> Option<&'v Part<'a>> {
        self.originals.at(self.sources.copies.get(&self.path)?)
    }

    pub(super) fn has_text_in_elements(&self) -> bool {
        self.reading.has_text_in_elements
    }

    fn root(&mut self, name: &str, labelled: &Value) -> Result<(), Refusal> {
        let (wanted, label) = match input::demand(labelled) {
            (inner, Demand::Exactly(label)) => (inner, Some(label)),
            // Every root is shared.
            (inner, Demand::Shared) => (inner, None),
            _ => (labelled, None),
        };
        let old = self.reading.roots.get(name);
        let is_blank = |node: &Node<'_>| node.attrs.is_empty() && node.children.is_empty();
        if let Some(node) = old.filter(|node| !is_blank(node)) {
            let refusal =
                || Refusal::new("a root type cannot change its class, and the value is of another one");
            let role = Role { holders: &[], key: None };
            return self.update_node(node, wanted, role)?.then_some(()).ok_or_else(refusal);
        }
        let class = match label {
            Some(label) => Some(class_for(label, wanted)?),
            None => input::class_of(wanted).or(wanted.as_str().map(|_| Class::Text)),
        };
        let class = class.ok_or_else(|| {
            Refusal::new("a root of a Yjs document must be an object, an array or a text; put other values in an object")
        })?;
        let target = Target::Old(Parent::Root(name.to_owned()));
        let site = Site { is_literal: label.is_some(), ..Site::empty(target) };
        self.fill(&site, form_for(class, wanted), wanted)?;
        if old.is_none() {
            self.keep_if_empty(name, class, wanted);
        }
        Ok(())
    }

    /// An update cannot name a root without writing to it, so an empty one gets an item that is already deleted.
    fn keep_if_empty(&mut self, name: &str, class: Class<'_>, wanted: &Value) {
        let null = || plain::content(&Scalar::Null.into(), None);
        let is_empty = |value: &Value| value.as_list().is_some_and(<[Value]>::is_empty);
        let has_no_text = || {
            input::delta(wanted, 0).is_ok_and(|runs| runs.iter().all(|run| run.insert.as_str() == Some("")))
        };
        match class {
            Class::Map if wanted.as_map() == Some(&NO_ENTRIES) => {
                self.stage.trace(name, Some(String::new()), null())
            }
            Class::Array if is_empty(wanted) => self.stage.trace(name, None, null()),
            Class::Text if has_no_text() => self.stage.trace(name, None, Content::Text(" ".to_owned())),
            Class::XmlFragment if field(wanted, "content").is_none_or(is_empty) => {
                self.stage.trace(name, None, type_content(Class::XmlText));
            }
            _ => {}
        }
    }

    /// Edits a part in place if that is possible, and returns whether it was.
    pub(super) fn update(
        &mut self,
        part: &'v Part<'a>,
        labelled: &Value,
        role: Role<'_, 'v, 'a>,
    ) -> Result<bool, Refusal> {
        let (wanted, demand) = input::demand(labelled);
        let is_equal = |wanted| match part {
            Part::Value(old, _) => is_same(old, wanted),
            _ => is_same(&rich::part(part.clone()), wanted),
        };
        let is_subdocument = || matches!(part, Part::Value(_, event) if self.view.is_subdocument(*event));
        match (part, demand) {
            (Part::Node(node), Demand::Any) => self.update_node(node, wanted, role),
            (Part::Node(node), Demand::Exactly(label)) if label == Label::of(node) => {
                self.update_node(node, wanted, role)
            }
            // The app's own data may look like a label.
            _ if is_equal(labelled) => Ok(true),
            (Part::Node(node), Demand::Shared) => self.update_node(node, wanted, role),
            (Part::Node(_), _) => Ok(false),
            (_, Demand::Plain) => Ok(is_equal(wanted)),
            (_, Demand::Exactly(Label::Doc)) => {
                Ok(is_subdocument() && is_equal(field(wanted, GUID).unwrap_or(wanted)))
            }
            _ => Ok(false),
        }
    }

    fn update_node(
        &mut self,
        node: &'v Node<'a>,
        wanted: &Value,
        role: Role<'_, 'v, 'a>,
    ) -> Result<bool, Refusal> {
        if !fits(node, wanted) {
            return if shows(node, wanted) {
                Ok(true)
            } else {
                check_not_plain(node.form, wanted).map(|()| false)
            };
        }
        // The entries of a map and the children of an element are compared one by one anyway.
        let is_compared_whole = !matches!(node.form, Form::Map | Form::Xml);
        if is_compared_whole && is_same(&rich::part(Part::Node(node.clone())), wanted) {
            return Ok(true);
        }
        let site = Site { holders: self.examples.peers(role, node, wanted), ..Site::of(node) };
        self.fill(&site, node.form, wanted).map(|()| true)
    }

    /// Gives a type the content of a value that [`fits`] it.
    fn fill(&mut self, site: &Site<'v, 'a>, form: Form, wanted: &Value) -> Result<(), Refusal> {
        if !matches!(form, Form::Map | Form::List) {
            let attrs = input::object(wanted, "attrs")?;
            self.at("attrs", |this| this.entries(site, attrs, true))?;
        }
        // An element with its own text also takes that text as a delta.
        let takes_delta = site.has_own_text() || site.children().is_empty();
        match form {
            Form::Map => self.entries(site, wanted.as_map().unwrap_or(&NO_ENTRIES), false),
            Form::List => self.list(site, wanted.as_list().unwrap_or_default()),
            Form::Delta => self.delta(site, wanted, Style::Delta),
            Form::Mixed => self.delta(site, wanted, Style::Nested),
            Form::Xml if takes_delta && field(wanted, "delta").is_some() => {
                self.delta(site, wanted, Style::Nested)
            }
            Form::Xml => {
                let content = input::content(wanted)?;
                let is_element = input::type_of(wanted) != Some(rich::FRAGMENT);
                self.at("content", |this| this.content(site, content, is_element))
            }
        }
    }

    fn delta(&mut self, site: &Site<'v, 'a>, wanted: &Value, style: Style) -> Result<(), Refusal> {
        let old_runs = || {
            let parts = site.children().iter();
            parts.map(|(part, _)| if let Part::Text(text) = part { Some(&**text) } else { None })
        };
        let mut runs = input::delta(wanted, input::final_newlines(old_runs()))?;
        // A text that has carriage returns belongs to an editor that keeps them.
        let has_returns = old_runs().flatten().any(|text| text.contains('\r'));
        if style == Style::Delta && !has_returns && !site.is_literal {
            input::normalize_line_ends(&mut runs);
        }
        self.text(std::slice::from_ref(site), &runs, style)
    }

    /// Writes the entries of a map, or attributes. As in y-prosemirror, these are plain values, and null is not stored.
    fn entries(&mut self, site: &Site<'v, 'a>, wanted: &Entries, are_attrs: bool) -> Result<(), Refusal> {
        let old = |key: &str| site.node.and_then(|node| node.attr(key));
        let is_omitted = |key: &str, value: &Value| {
            let was_null =
                matches!(old(key), Some(Part::Value(old, _)) if is_same(old, &Scalar::Null.into()));
            are_attrs && input::is_null(value) && !was_null
        };
        for (key, value) in wanted.iter().filter(|(key, value)| !is_omitted(key, value)) {
            let (part, role) = (old(key), site.role(Some(key)));
            self.at(key, |this| {
                if let Some(part) = part.filter(|_| site.exists())
                    && this.update(part, value, role)?
                {
                    return Ok(());
                }
                let is_plain = are_attrs
                    && input::demand(value).1 == Demand::Any
                    && !matches!(part, Some(Part::Node(_)));
                let number =
                    if is_plain { this.plain(value, part)? } else { this.create(value, part, role)? };
                this.stage.set(&site.target, key, Some(number));
                Ok(())
            })?;
        }
        for (key, _) in site.node.filter(|_| site.exists()).iter().flat_map(|node| &node.attrs) {
            if wanted.get(*key).is_none_or(|value| is_omitted(key, value)) {
                self.stage.set(&site.target, key, None);
            }
        }
        Ok(())
    }

    /// Stages a new value, and returns its number. It takes its types from its label, from `original`, from the same
    /// value elsewhere in the document, from the examples for its role, or else from its own shape.
    pub(super) fn create(
        &mut self,
        labelled: &Value,
        original: Option<&'v Part<'a>>,
        role: Role<'_, 'v, 'a>,
    ) -> Result<u32, Refusal> {
        let (wanted, demand) = input::demand(labelled);
        let original = self.known_original().or(original);
        match demand {
            Demand::Plain => return self.plain(wanted, original),
            Demand::Exactly(Label::Doc) => return Ok(self.stage.content(plain::subdocument(wanted)?)),
            Demand::Exactly(label) => return self.create_type(class_for(label, wanted)?, wanted, true),
            Demand::Any if js_source(wanted).is_some() => return self.plain(wanted, None),
            Demand::Any | Demand::Shared => {}
        }
        if let Some(original) = original
            && let Some(number) = self.copy(original, wanted, demand)?
        {
            return Ok(number);
        }
        if let Some(equal) = self.originals.find(wanted)
            && let Some(number) = self.copy(equal, wanted, demand)?
        {
            return Ok(number);
        }
        match self.examples.judge(role, wanted, demand == Demand::Shared)? {
            Verdict::Plain => self.plain(wanted, None),
            Verdict::Subdocument => Ok(self.stage.content(plain::subdocument(wanted)?)),
            Verdict::Shared(holders) => {
                let (example, number) = (holders[0], self.stage_type_of(holders[0]));
                let site = Site { holders, ..Site::empty(Target::New(number)) };
                self.fill(&site, example.form, wanted).map(|()| number)
            }
            Verdict::Unknown if demand == Demand::Any && examples::is_key_value_entry(role, wanted) => {
                self.plain(wanted, None)
            }
            Verdict::Unknown => {
                let is_text = demand == Demand::Shared && wanted.as_str().is_some();
                match input::class_of(wanted).or(is_text.then_some(Class::Text)) {
                    Some(class) => self.create_type(class, wanted, false),
                    None => self.plain(wanted, None),
                }
            }
        }
    }

    /// Stages a copy of a part with the content of a value, if its type can hold that.
    pub(super) fn copy(
        &mut self,
        original: &'v Part<'a>,
        wanted: &Value,
        demand: Demand,
    ) -> Result<Option<u32>, Refusal> {
        match original {
            Part::Node(node) => self.copy_node(node, wanted),
            Part::Value(old, event) if demand == Demand::Any => {
                if self.view.is_subdocument(*event) && wanted.as_str().is_some() && !is_same(old, wanted) {
                    return Ok(Some(self.stage.content(plain::subdocument(wanted)?)));
                }
                let is_alike = std::mem::discriminant(old) == std::mem::discriminant(wanted);
                is_alike.then(|| self.plain(wanted, Some(original))).transpose()
            }
            _ => Ok(None),
        }
    }

    fn copy_node(&mut self, node: &'v Node<'a>, wanted: &Value) -> Result<Option<u32>, Refusal> {
        // The plain view of a moved text lacks its formatting, which moves with it.
        let copy = shows(node, wanted).then(|| rich::part(Part::Node(node.clone())));
        let wanted = copy.as_ref().unwrap_or(wanted);
        if !fits(node, wanted) {
            return check_not_plain(node.form, wanted).map(|()| None);
        }
        let number = self.stage_type_of(node);
        self.fill(&Site { target: Target::New(number), ..Site::of(node) }, node.form, wanted)?;
        Ok(Some(number))
    }

    /// Stages an empty type of the class of `node`.
    fn stage_type_of(&mut self, node: &Node<'_>) -> u32 {
        let written = if let Parent::Item(item) = node.id { self.view.written(item) } else { None };
        self.stage.content(written.unwrap_or_else(|| type_content(node.class)))
    }

    pub(super) fn create_type(
        &mut self,
        class: Class<'_>,
        wanted: &Value,
        is_literal: bool,
    ) -> Result<u32, Refusal> {
        let number = self.stage.content(type_content(class));
        let site = Site { is_literal, ..Site::empty(Target::New(number)) };
        self.fill(&site, form_for(class, wanted), wanted).map(|()| number)
    }

    /// Stages a plain value. An equal one is copied, which keeps a subdocument what it is.
    fn plain(&mut self, wanted: &Value, old: Option<&Part<'_>>) -> Result<u32, Refusal> {
        let (written, is_equal) = match old {
            Some(Part::Value(value, event)) => (self.view.written(*event), is_same(value, wanted)),
            _ => (None, false),
        };
        let content = match written {
            Some(written) if is_equal => written,
            written => input::check_plain(wanted).map(|()| plain::content(wanted, written.as_ref()))?,
        };
        Ok(self.stage.content(content))
    }
}

/// Whether a value is the rich or the plain view of a type.
fn shows(node: &Node<'_>, value: &Value) -> bool {
    is_same(&rich::part(Part::Node(node.clone())), value) || is_same(&show::value(node.clone()), value)
}

/// Whether a type can be edited to have this value.
pub(super) fn fits(node: &Node<'_>, wanted: &Value) -> bool {
    let is_unformatted =
        || node.children.iter().all(|(part, marks)| matches!(part, Part::Text(_)) && marks.is_empty());
    match node.form {
        Form::Map => wanted.as_map().is_some(),
        Form::List => wanted.as_list().is_some(),
        Form::Delta => input::operations(wanted).is_some() || wanted.as_str().is_some() && is_unformatted(),
        Form::Xml => input::type_of(wanted) == node.type_name(),
        Form::Mixed => field(wanted, "delta").is_some() && input::type_of(wanted) == node.type_name(),
    }
}

/// Refuses a changed plain view of formatted text or XML, which does not say what becomes of the formatting.
fn check_not_plain(form: Form, wanted: &Value) -> Result<(), Refusal> {
    let is_structure = ["name", "attrs", "children"].iter().any(|key| field(wanted, key).is_some());
    let is_plain = wanted.as_str().is_some()
        || wanted.as_list().is_some()
        || is_structure && input::type_of(wanted).is_none() && field(wanted, "delta").is_none();
    if is_plain && !matches!(form, Form::Map | Form::List) {
        return Err(Refusal::new(
            "this is XML or a formatted text, and the value would lose its formatting; send the form that `?view=rich` shows",
        ));
    }
    Ok(())
}

/// The class that a label asks for, if the value has its form.
fn class_for(label: Label, wanted: &Value) -> Result<Class<'_>, Refusal> {
    let (class, form) = match label {
        Label::Map => (wanted.as_map().map(|_| Class::Map), "an object"),
        Label::Array => (wanted.as_list().map(|_| Class::Array), "an array"),
        Label::Text => return Ok(Class::Text),
        Label::XmlText => return Ok(Class::XmlText),
        Label::XmlElement => (input::type_of(wanted).map(Class::XmlElement), "a node with a `type`"),
        Label::XmlFragment => {
            let is_document = input::type_of(wanted) == Some(rich::FRAGMENT);
            (is_document.then_some(Class::XmlFragment), "a node of the type `doc`")
        }
        Label::Doc => return Err(Refusal::new("a subdocument must be inside a map or an array")),
    };
    class.ok_or_else(|| Refusal::new(format!("this must be {form}")).under(label.key()))
}

/// The form in which a value gives the content of a new type.
fn form_for(class: Class<'_>, wanted: &Value) -> Form {
    match class {
        Class::Map => Form::Map,
        Class::Array => Form::List,
        _ if field(wanted, "delta").is_some() => Form::Mixed,
        Class::Text | Class::XmlText => Form::Delta,
        Class::XmlElement(_) | Class::XmlFragment => Form::Xml,
    }
}

pub(super) fn type_content(class: Class<'_>) -> Content {
    let mut w = Writer::new();
    w.u8(match class {
        Class::Array => 0,
        Class::Map => 1,
        Class::Text => 2,
        Class::XmlElement(_) => 3,
        Class::XmlFragment => 4,
        Class::XmlText => 6,
    });
    if let Class::XmlElement(name) = class {
        w.str(name);
    }
    Content::Whole(Kind::Type, w.into_body().into())
}
