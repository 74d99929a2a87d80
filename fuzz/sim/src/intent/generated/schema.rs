//! [`Type`]: a generated schema. [`Fresh`] makes values that fit one.

use std::rc::Rc;

use crdt_doc::Shape;
use crdt_testkit::internal::Rng;
use serde_json::{Map, Value, json};

/// The variants of every union. Each has one field of its own, which has the variant's name.
pub(super) const VARIANTS: [&str; 3] = ["x", "y", "z"];

/// The names of all fields. The keys of a keyed collection are none of these.
pub(super) const FIELDS: [&str; 15] =
    ["id", "kind", "x", "y", "z", "title", "notes", "votes", "tags", "a", "b", "c", "d", "e", "f"];

/// These few serve as ids and as keys, so that both repeat and return.
const NAMES: [&str; 4] = ["p", "q", "r", "s"];

/// The first character that stands for a written value.
pub(super) const FIRST_CHARACTER: u32 = 0x4e00;

/// The most additions that one counter can tell apart, because each has a bit of its own.
const MAX_ADDITIONS: u32 = 60;

#[derive(Clone, PartialEq, Debug)]
pub(super) enum Type {
    Plain,
    Text,
    Counter,
    Set,
    List(Rc<Type>),
    Keyed(Rc<Type>),
    Optional(Rc<Type>),
    /// A union if it has the fields of the [`VARIANTS`].
    /// If it has ids, they may start with its number.
    Object {
        id: Option<usize>,
        fields: Vec<(&'static str, Rc<Type>)>,
    },
}

/// What the shape says besides the types.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Mode {
    Plain,
    Movable,
    Declared,
    DeclaredMovable,
}

impl Mode {
    pub(super) const WEIGHTED: [Mode; 6] =
        [Mode::Plain, Mode::Movable, Mode::Declared, Mode::Declared, Mode::Declared, Mode::DeclaredMovable];

    pub(super) fn is_declared(self) -> bool {
        matches!(self, Mode::Declared | Mode::DeclaredMovable)
    }
}

impl Type {
    /// Each object type may use the earlier ones several times, which gives records other places to move to.
    pub(super) fn draw(random: &mut Rng) -> Type {
        let mut objects: Vec<Rc<Type>> = Vec::new();
        for _ in 0..=random.below(3) {
            let mut fields = vec![("title", Rc::new(Type::Plain))];
            for (name, leaf) in [("notes", Type::Text), ("votes", Type::Counter), ("tags", Type::Set)] {
                if random.one_in(2) {
                    fields.push((name, Rc::new(leaf)));
                }
            }
            for name in &["a", "b"][..random.below(3)] {
                fields.push((name, Type::draw_field(random, &objects)));
            }
            if random.one_in(4) {
                fields.push(("x", Rc::new(Type::Text)));
                fields.push(("y", Rc::new(Type::Plain)));
                fields.push(("z", Type::draw_field(random, &objects)));
            }
            let id = (!random.one_in(4)).then_some(objects.len());
            objects.push(Rc::new(Type::Object { id, fields }));
        }
        let names = &["c", "d", "e", "f"][..2 + random.below(3)];
        let fields = names.iter().map(|name| (*name, Type::draw_field(random, &objects))).collect();
        Type::Object { id: None, fields }
    }

    fn draw_field(random: &mut Rng, objects: &[Rc<Type>]) -> Rc<Type> {
        if objects.is_empty() || random.one_in(8) {
            let leaf = Rc::new(if random.one_in(2) { Type::Plain } else { Type::Text });
            return Rc::new(if random.one_in(2) { Type::List(leaf) } else { Type::Keyed(leaf) });
        }
        // The latest type is the likeliest, so that most schemas are nested.
        let latest = objects.len() - 1;
        let index = if random.one_in(2) { latest } else { random.below(objects.len()) };
        let object = Rc::clone(&objects[index]);
        match random.below(10) {
            0..=4 => Rc::new(Type::List(object)),
            5 | 6 => Rc::new(Type::Keyed(object)),
            7 => Rc::new(Type::Keyed(Rc::new(Type::List(object)))),
            8 => Rc::new(Type::Optional(object)),
            _ => object,
        }
    }

    /// The type of the part under a key or at an index.
    pub(super) fn part(&self, key: &str) -> Option<&Type> {
        match self {
            Type::List(part) | Type::Keyed(part) => Some(part),
            Type::Optional(object) => object.part(key),
            Type::Object { fields, .. } => fields.iter().find(|(name, _)| *name == key).map(|(_, ty)| &**ty),
            _ => None,
        }
    }

    pub(super) fn at(&self, path: &[String]) -> Option<&Type> {
        path.iter().try_fold(self, |ty, key| ty.part(key))
    }

    /// The type of the value itself, if it is there.
    pub(super) fn present(&self) -> &Type {
        if let Type::Optional(object) = self { object } else { self }
    }

    pub(super) fn is_union(&self) -> bool {
        matches!(self.present(), Type::Object { .. }) && self.part(VARIANTS[0]).is_some()
    }

    /// A value without the fields that this type lacks. A record that comes back from the trash keeps those.
    pub(super) fn known(&self, value: &Value) -> Value {
        let known = |key: &str, part: &Value| match self.part(key) {
            Some(ty) => Some(ty.known(part)),
            None => {
                (*self == Type::Set || key == "id" || key == "kind" && self.is_union()).then(|| part.clone())
            }
        };
        match value {
            Value::Array(elements) => elements.iter().filter_map(|element| known("", element)).collect(),
            Value::Object(entries) => {
                entries.iter().filter_map(|(key, entry)| Some((key.clone(), known(key, entry)?))).collect()
            }
            scalar => scalar.clone(),
        }
    }

    pub(super) fn shape(&self, mode: Mode) -> Shape {
        let shape = if mode.is_declared() { Shape::new().declared() } else { Shape::new() };
        self.add_rules(shape, "", matches!(mode, Mode::Movable | Mode::DeclaredMovable))
    }

    fn add_rules(&self, mut shape: Shape, pattern: &str, names_movables: bool) -> Shape {
        match self {
            Type::Plain => shape,
            Type::Text => shape.text(pattern),
            Type::Counter => shape.counter(pattern),
            Type::Set => shape.set(pattern),
            Type::Optional(object) => object.add_rules(shape, pattern, names_movables),
            Type::List(part) | Type::Keyed(part) => {
                let pattern = format!("{pattern}/*");
                if names_movables && matches!(**part, Type::Object { id: Some(_), .. }) {
                    shape = shape.movable(&pattern);
                }
                part.add_rules(shape, &pattern, names_movables)
            }
            Type::Object { fields, .. } => {
                if self.is_union() {
                    shape = shape.tag(pattern, "kind");
                }
                for (name, field) in fields {
                    shape = field.add_rules(shape, &format!("{pattern}/{name}"), names_movables);
                }
                shape
            }
        }
    }
}

/// Makes values that nobody has written yet: each string is a new character, and each number a new bit.
#[derive(Default)]
pub(super) struct Fresh {
    /// Records with one id and mostly the same fields count as one type, and these types are all that alike.
    keeps_types_apart: bool,
    characters: u32,
    bits: u32,
    ids: u32,
}

impl Fresh {
    pub(super) fn keep_types_apart(&mut self) {
        self.keeps_types_apart = true;
    }

    pub(super) fn character(&mut self) -> Value {
        self.characters += 1;
        json!(char::from_u32(FIRST_CHARACTER + self.characters))
    }

    pub(super) fn bit(&mut self) -> Value {
        self.bits += 1;
        json!(if self.bits <= MAX_ADDITIONS { 1_i64 << (self.bits - 1) } else { 0 })
    }

    /// An id or a key, which has often been used before.
    pub(super) fn name(&mut self, random: &mut Rng) -> String {
        if !random.one_in(3) {
            return random.one_of(&NAMES).to_owned();
        }
        self.ids += 1;
        format!("n{}", self.ids)
    }

    pub(super) fn value(&mut self, ty: &Type, random: &mut Rng) -> Value {
        match ty {
            Type::Text if random.one_in(3) => json!(""),
            Type::Plain | Type::Text => self.character(),
            Type::Counter if random.one_in(4) => self.bit(),
            Type::Counter => json!(0),
            Type::Set => (0..random.below(2)).map(|_| self.character()).collect(),
            Type::Optional(_) if random.one_in(2) => Value::Null,
            Type::Optional(object) => self.value(object, random),
            Type::List(element) => {
                let mut elements: Vec<Value> =
                    (0..random.below(3)).map(|_| self.value(element, random)).collect();
                // Ids repeat only under different parents.
                elements.dedup_by(|a, b| a.get("id").is_some_and(|id| Some(id) == b.get("id")));
                elements.into()
            }
            Type::Keyed(entry) => (0..random.below(3)).map(|_| self.entry(entry, random)).collect(),
            Type::Object { id, fields } => {
                let mut object = Map::new();
                if let Some(number) = id {
                    let name = self.name(random);
                    let id = if self.keeps_types_apart { format!("{number}{name}") } else { name };
                    object.insert("id".into(), id.into());
                }
                let variant = random.one_of(&VARIANTS);
                if ty.is_union() {
                    object.insert("kind".into(), variant.into());
                }
                for (name, field) in
                    fields.iter().filter(|(name, _)| *name == variant || !VARIANTS.contains(name))
                {
                    object.insert((*name).into(), self.value(field, random));
                }
                object.into()
            }
        }
    }

    /// A key and its value. Most records are stored under their id.
    pub(super) fn entry(&mut self, ty: &Type, random: &mut Rng) -> (String, Value) {
        let value = self.value(ty, random);
        match value.get("id").and_then(Value::as_str) {
            Some(id) if !random.one_in(5) => (id.to_owned(), value),
            _ => (self.name(random), value),
        }
    }
}

/// A value as the app reads it: without the fields of other variants, which a document keeps.
pub(super) fn read(mut value: Value) -> Value {
    match &mut value {
        Value::Array(elements) => *elements = elements.drain(..).map(read).collect(),
        Value::Object(entries) => {
            let variant = entries.get("kind").cloned().unwrap_or_default();
            let is_hidden = |key: &str| VARIANTS.contains(&key) && variant != key;
            let shown = std::mem::take(entries).into_iter().filter(|(key, _)| !is_hidden(key));
            *entries = shown.map(|(key, entry)| (key, read(entry))).collect();
        }
        _ => {}
    }
    value
}
