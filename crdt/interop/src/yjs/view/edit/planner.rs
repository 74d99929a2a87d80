//! [`Planner`]: walks the shared types and the new value together, and decides what is edited and what is replaced.

use std::cell::OnceCell;

use crdt_core::codec::Writer;
use crdt_core::util::sorted::{SortedMap, SortedSet};
use crdt_doc::{Scalar, Value};

use super::super::super::block::{Content, Kind, Parent};
use super::super::rich;
use super::super::tree::{Class, Form, Marks, Node, Part};
use super::super::{View, show};
use super::input::{self, Demand, Entries, NO_ENTRIES, field};
use super::plain::{self, canonical, is_same};
use super::stage::{self, Stage, Target};
use super::text::Style;
use super::{Refusal, Sources, escape};

/// How many levels of maps and arrays are searched for the original of a moved or copied value.
const MAX_ORIGINAL_DEPTH: usize = 16;

/// How many children and entries of a sibling are looked at. One sibling can be the model of any number of new values.
const MAX_SAMPLE: usize = 128;

/// What an old value is to a new one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Tie {
    /// It is edited in place.
    Itself,
    /// The new value is a copy of it, perhaps with changes.
    Original,
    /// It only shows which types the app uses here.
    Sibling,
}

/// An old value whose types a new one takes.
pub(super) type Model<'v, 'a> = (&'v Part<'a>, Tie);

/// A shared type that is being written.
pub(super) struct Site<'v, 'a> {
    pub(super) target: Target,
    node: Option<&'v Node<'a>>,
    pub(super) tie: Tie,
}

impl<'v, 'a> Site<'v, 'a> {
    pub(super) fn of(node: &'v Node<'a>) -> Self {
        Site { target: Target::Old(node.id.clone()), node: Some(node), tie: Tie::Itself }
    }

    pub(super) fn empty(target: Target) -> Self {
        Site { target, node: None, tie: Tie::Sibling }
    }

    /// The children of the type, or of its model.
    pub(super) fn children(&self) -> &'v [(Part<'a>, Marks<'a>)] {
        self.sample(self.node.map_or(&[], |node| &node.children))
    }

    fn attrs(&self) -> &'v [(&'a str, Part<'a>)] {
        self.sample(self.node.map_or(&[], |node| &node.attrs))
    }

    fn sample<T>(&self, all: &'v [T]) -> &'v [T] {
        all.get(..MAX_SAMPLE).filter(|_| self.tie == Tie::Sibling).unwrap_or(all)
    }

    /// One of its parts, as the model for a new one.
    pub(super) fn model(&self, part: &'v Part<'a>) -> Model<'v, 'a> {
        (part, if self.tie == Tie::Sibling { Tie::Sibling } else { Tie::Original })
    }
}

/// The first object, array and text among the values of a type.
#[derive(Clone, Copy, Default)]
pub(super) struct Siblings<'v, 'a> {
    object: Option<&'v Part<'a>>,
    array: Option<&'v Part<'a>>,
    text: Option<&'v Part<'a>>,
}

impl<'v, 'a> Siblings<'v, 'a> {
    pub(super) fn of(parts: impl Iterator<Item = &'v Part<'a>>) -> Self {
        let mut found = Siblings::default();
        for part in parts {
            let first = match part {
                Part::Node(node) => match node.form {
                    Form::Map | Form::Xml => &mut found.object,
                    Form::List => &mut found.array,
                    Form::Delta => &mut found.text,
                    Form::Mixed => continue,
                },
                Part::Value(Value::Map(_), _) | Part::Embed(_) => &mut found.object,
                Part::Value(Value::List(_), _) => &mut found.array,
                _ => continue,
            };
            first.get_or_insert(part);
        }
        found
    }

    pub(super) fn like(&self, wanted: &Value) -> Option<Model<'v, 'a>> {
        let part = match input::class_of(wanted) {
            Some(Class::Map) => self.object,
            Some(Class::Array) => self.array.or(self.text),
            None if wanted.as_str().is_some() => self.text,
            _ => None,
        };
        part.map(|part| (part, Tie::Sibling))
    }
}

pub(super) struct Planner<'v, 'a> {
    pub(super) stage: Stage<'v, 'a>,
    roots: &'v SortedMap<&'a str, Node<'a>>,
    sources: &'v Sources,
    /// The JSON pointer of the value that is being written.
    path: String,
    /// The objects, arrays and texts in maps and arrays, by their canonical JSON.
    originals: OnceCell<SortedMap<String, &'v Part<'a>>>,
    /// The types of marks that editors have stored as overlapping.
    overlapping: SortedSet<&'a str>,
}

impl<'v, 'a> Planner<'v, 'a> {
    pub(super) fn new(
        view: &'v View<'a>,
        roots: &'v SortedMap<&'a str, Node<'a>>,
        sources: &'v Sources,
    ) -> Self {
        let keys = view.pieces.iter().filter_map(|piece| match &piece.block.content {
            Content::Whole(Kind::Format, bytes) => Some(stage::read_format(bytes).0),
            _ => None,
        });
        let overlapping = keys.filter(|key| rich::mark_type(key) != *key).map(rich::mark_type).collect();
        Planner {
            stage: Stage::new(view),
            roots,
            sources,
            path: String::new(),
            originals: OnceCell::new(),
            overlapping,
        }
    }

    pub(super) fn plan(mut self, wanted: &Entries) -> Result<Stage<'v, 'a>, Refusal> {
        for (name, value) in wanted {
            self.at(name, |this| this.root(name, value))?;
        }
        for (_, root) in self.roots.iter().filter(|(name, _)| !wanted.contains_key(**name)) {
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
        self.path.extend(["/", &escape(&key)]);
        let result = write(self).map_err(|refusal| refusal.under(key));
        self.path.truncate(len);
        result
    }

    /// Where the elements of the present array come from, if the caller knows.
    pub(super) fn known_sources(&self, site: &Site<'_, '_>) -> Option<&'v [Option<usize>]> {
        self.sources.lists.get(&self.path).filter(|_| site.tie == Tie::Itself).map(Vec::as_slice)
    }

    pub(super) fn may_overlap(&self, mark_type: &str) -> bool {
        self.overlapping.contains(mark_type)
    }

    fn root(&mut self, name: &str, wanted: &Value) -> Result<(), Refusal> {
        let old = self.roots.get(name);
        let is_blank = |node: &Node<'_>| node.attrs.is_empty() && node.children.is_empty();
        if let Some(node) = old.filter(|node| !is_blank(node)) {
            let refusal =
                || Refusal::new("a root type cannot change its class, and the value is of another one");
            return self.update_node(node, wanted)?.then_some(()).ok_or_else(refusal);
        }
        let class = input::class_of(wanted).or(wanted.as_str().map(|_| Class::Text)).ok_or_else(|| {
            Refusal::new("a root of a Yjs document must be an object, an array or a text; put other values in an object")
        })?;
        self.fill(&Site::empty(Target::Old(Parent::Root(name.to_owned()))), form_for(class), wanted)?;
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
    pub(super) fn update(&mut self, part: &'v Part<'a>, wanted: &Value) -> Result<bool, Refusal> {
        let is_equal = |wanted| is_same(&rich::part(part.clone()), wanted);
        match (part, input::demand(wanted)) {
            (_, (_, Demand::Plain | Demand::Shared)) if is_equal(wanted) => Ok(true),
            (Part::Node(_), (_, Demand::Plain)) => Ok(false),
            (Part::Node(node), (wanted, _)) => self.update_node(node, wanted),
            (_, (wanted, demand)) => Ok(demand != Demand::Shared && is_equal(wanted)),
        }
    }

    fn update_node(&mut self, node: &'v Node<'a>, wanted: &Value) -> Result<bool, Refusal> {
        let form = node.form;
        if form != Form::Map && shows(node, wanted) {
            return Ok(true);
        } else if !fits(node, wanted) {
            return check_not_plain(form, wanted).map(|()| false);
        }
        self.fill(&Site::of(node), form, wanted).map(|()| true)
    }

    /// Gives a type the content of a value that [`fits`] it.
    fn fill(&mut self, site: &Site<'v, 'a>, form: Form, wanted: &Value) -> Result<(), Refusal> {
        if !matches!(form, Form::Map | Form::List) {
            let attrs = input::object(wanted, "attrs")?;
            self.at("attrs", |this| this.entries(site, attrs, true))?;
        }
        match form {
            Form::Map => self.entries(site, wanted.as_map().unwrap_or(&NO_ENTRIES), false),
            Form::List => self.list(site, wanted.as_list().unwrap_or_default()),
            Form::Delta | Form::Mixed => {
                let style = if form == Form::Delta { Style::Delta } else { Style::Nested };
                let old = if site.tie == Tie::Sibling { &[] } else { site.children() };
                let old = old
                    .iter()
                    .map(|(part, _)| if let Part::Text(text) = part { Some(&**text) } else { None });
                self.text(
                    std::slice::from_ref(site),
                    &input::delta(wanted, input::final_newlines(old))?,
                    style,
                )
            }
            Form::Xml => {
                let content = input::content(wanted)?;
                self.at("content", |this| this.content(site, content))
            }
        }
    }

    /// Writes the entries of a map, or attributes. As in y-prosemirror, these are plain values, and null is not stored.
    fn entries(&mut self, site: &Site<'v, 'a>, wanted: &Entries, are_attrs: bool) -> Result<(), Refusal> {
        let attrs = site.attrs().iter();
        let mut old: SortedMap<&str, &'v Part<'a>> = attrs.map(|(key, part)| (*key, part)).collect();
        let siblings = Siblings { text: None, ..Siblings::of(old.values().copied()) };
        for (key, value) in wanted {
            let part = old.get(key.as_str()).copied();
            let was_null = matches!(part, Some(Part::Value(old, _)) if is_same(old, &Scalar::Null.into()));
            if are_attrs && input::is_null(value) && !was_null {
                continue;
            }
            old.remove(key.as_str());
            self.at(key, |this| {
                if let (Tie::Itself, Some(part)) = (site.tie, part)
                    && this.update(part, value)?
                {
                    return Ok(());
                }
                let is_plain = are_attrs
                    && input::demand(value).1 == Demand::Any
                    && !matches!(part, Some(Part::Node(_)));
                let number = match is_plain {
                    true => this.plain(value, part.filter(|_| site.tie != Tie::Sibling))?,
                    false => this.create(value, part.map(|part| site.model(part)), siblings)?,
                };
                this.stage.set(&site.target, key, Some(number));
                Ok(())
            })?;
        }
        if site.tie == Tie::Itself {
            old.into_keys().for_each(|key| self.stage.set(&site.target, key, None));
        }
        Ok(())
    }

    /// Stages a new value, and returns its number. It takes its types from `model`, from an equal value elsewhere in
    /// the document, from a sibling, or else from its own shape.
    pub(super) fn create(
        &mut self,
        wanted: &Value,
        model: Option<Model<'v, 'a>>,
        siblings: Siblings<'v, 'a>,
    ) -> Result<u32, Refusal> {
        let (wanted, demand) = input::demand(wanted);
        let original = self.known_original().or(model.filter(|(_, tie)| *tie == Tie::Original));
        if demand == Demand::Plain {
            return self.plain(wanted, original.map(|(part, _)| part));
        }
        for attempt in 0..4 {
            let model = match attempt {
                0 => original,
                1 => self.find_original(wanted),
                2 => model,
                _ => siblings.like(wanted),
            };
            match model {
                Some((Part::Node(node), tie)) => {
                    if let Some(number) = self.create_like(node, tie, wanted)? {
                        return Ok(number);
                    }
                }
                Some((part @ Part::Value(old, _), tie))
                    if demand == Demand::Any
                        && std::mem::discriminant(old) == std::mem::discriminant(wanted) =>
                {
                    return self.plain(wanted, (tie == Tie::Original).then_some(part));
                }
                _ => {}
            }
        }
        let text = (demand == Demand::Shared && wanted.as_str().is_some()).then_some(Class::Text);
        match input::class_of(wanted).or(text) {
            Some(class) => self.create_type(class, wanted),
            None => self.plain(wanted, None),
        }
    }

    /// Stages a type of the class of `node`, if that can hold the value.
    pub(super) fn create_like(
        &mut self,
        node: &'v Node<'a>,
        tie: Tie,
        wanted: &Value,
    ) -> Result<Option<u32>, Refusal> {
        let form = node.form;
        // The plain view of a moved text lacks its formatting, which moves with it.
        let copy =
            (tie == Tie::Original && shows(node, wanted)).then(|| rich::part(Part::Node(node.clone())));
        let wanted = copy.as_ref().unwrap_or(wanted);
        let is_suitable = match (tie, form) {
            (Tie::Sibling, Form::Delta) => input::delta(wanted, 0).is_ok(),
            _ => fits(node, wanted),
        };
        if !is_suitable {
            return if tie == Tie::Original {
                check_not_plain(form, wanted).map(|()| None)
            } else {
                Ok(None)
            };
        }
        let written = if let Parent::Item(item) = node.id { self.stage.written(item) } else { None };
        let number = self.stage.content(written.unwrap_or_else(|| type_content(node.class)));
        self.fill(&Site { target: Target::New(number), node: Some(node), tie }, form, wanted)?;
        Ok(Some(number))
    }

    pub(super) fn create_type(&mut self, class: Class<'_>, wanted: &Value) -> Result<u32, Refusal> {
        let number = self.stage.content(type_content(class));
        let form = if field(wanted, "delta").is_some() && class != Class::Map {
            Form::Mixed
        } else {
            form_for(class)
        };
        self.fill(&Site::empty(Target::New(number)), form, wanted).map(|()| number)
    }

    /// Stages a plain value. An equal one is copied, which keeps a subdocument what it is.
    fn plain(&mut self, wanted: &Value, old: Option<&Part<'_>>) -> Result<u32, Refusal> {
        let (written, is_equal) = match old {
            Some(Part::Value(value, event)) => (self.stage.written(*event), is_same(value, wanted)),
            _ => (None, false),
        };
        let content = match written {
            Some(written) if is_equal => written,
            written => input::check_plain(wanted).map(|()| plain::content(wanted, written.as_ref()))?,
        };
        Ok(self.stage.content(content))
    }

    /// What the present value is a copy of, if the caller knows.
    fn known_original(&self) -> Option<Model<'v, 'a>> {
        let (root, keys) = self.sources.copies.get(&self.path)?.split_first()?;
        let (mut node, mut found) = (self.roots.get(root.as_str()), None);
        for key in keys {
            let parent = node?;
            let part = match parent.form {
                Form::Map => {
                    &parent.attrs[parent.attrs.binary_search_by_key(&key.as_str(), |(key, _)| *key).ok()?].1
                }
                Form::List => &parent.children.get(key.parse::<usize>().ok()?)?.0,
                _ => return None,
            };
            node = if let Part::Node(child) = part { Some(child) } else { None };
            found = Some((part, Tie::Original));
        }
        found
    }

    fn find_original(&self, wanted: &Value) -> Option<Model<'v, 'a>> {
        // An empty object or array is equal to others by chance.
        if wanted.as_map().is_none_or(Entries::is_empty) && wanted.as_list().is_none_or(<[Value]>::is_empty) {
            return None;
        }
        let originals = self.originals.get_or_init(|| index(self.roots.values()));
        let part = (!originals.is_empty()).then(|| originals.get(&canonical(wanted))).flatten();
        part.map(|part| (*part, Tie::Original))
    }
}

fn index<'v, 'a>(roots: impl Iterator<Item = &'v Node<'a>>) -> SortedMap<String, &'v Part<'a>> {
    let (mut found, mut open) = (SortedMap::new(), Vec::from_iter(roots.map(|root| (root, 0))));
    while let Some((node, depth)) = open.pop() {
        if depth == MAX_ORIGINAL_DEPTH || !matches!(node.form, Form::Map | Form::List) {
            continue;
        }
        for part in node.attrs.iter().map(|(_, part)| part).chain(node.children.iter().map(|(part, _)| part))
        {
            match part {
                Part::Node(child) => {
                    found.entry(canonical(&show::part(part.clone()))).or_insert(part);
                    open.push((child, depth + 1));
                }
                Part::Value(Value::Map(_) | Value::List(_), _) => {}
                _ => continue,
            }
            found.insert(canonical(&rich::part(part.clone())), part);
        }
    }
    found
}

/// Whether a value is the rich or the plain view of a type.
fn shows(node: &Node<'_>, value: &Value) -> bool {
    is_same(&rich::part(Part::Node(node.clone())), value) || is_same(&show::value(node.clone()), value)
}

/// Whether a type can be edited to have this value.
fn fits(node: &Node<'_>, wanted: &Value) -> bool {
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

fn form_for(class: Class<'_>) -> Form {
    match class {
        Class::Map => Form::Map,
        Class::Array => Form::List,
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
