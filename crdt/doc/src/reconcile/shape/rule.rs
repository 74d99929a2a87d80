//! [`Rule`]: the rules of a shape, and the table of their names in JavaScript, HTTP and the command line.

use std::mem::discriminant;

/// What a shape says about the parts that a pattern selects. Each has a method of [`Shape`](super::Shape) with its name.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[allow(missing_docs)]
pub enum Rule {
    Text,
    Counter,
    Flag,
    Set,
    Bytes,
    Key(String),
    Exact,
    Tag(String),
    Atomic,
    Movable,
    Template,
    Resettable,
}

/// Which writers can ask for a rule. Each level includes the earlier ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    /// The rule corrects what serde says about a type.
    Rust,
    JavaScript,
    /// This includes the command line.
    Http,
}

static RULES: [(&str, Rule, Reach); 12] = [
    ("text", Rule::Text, Reach::Http),
    ("counter", Rule::Counter, Reach::Http),
    ("flag", Rule::Flag, Reach::JavaScript),
    ("set", Rule::Set, Reach::Http),
    ("bytes", Rule::Bytes, Reach::Rust),
    ("key", Rule::Key(String::new()), Reach::Http),
    ("exact", Rule::Exact, Reach::Rust),
    ("tag", Rule::Tag(String::new()), Reach::JavaScript),
    ("atomic", Rule::Atomic, Reach::JavaScript),
    ("movable", Rule::Movable, Reach::Http),
    ("template", Rule::Template, Reach::Http),
    ("resettable", Rule::Resettable, Reach::Http),
];

impl Rule {
    /// The rules that JavaScript has, with their names.
    pub fn of_javascript() -> impl Iterator<Item = (&'static str, &'static Rule)> {
        Rule::reaching(Reach::JavaScript)
    }

    /// The rules that the HTTP API and the command line have, with their names.
    pub fn of_http() -> impl Iterator<Item = (&'static str, &'static Rule)> {
        Rule::reaching(Reach::Http)
    }

    fn reaching(wanted: Reach) -> impl Iterator<Item = (&'static str, &'static Rule)> {
        RULES.iter().filter(move |(.., reach)| *reach >= wanted).map(|(name, rule, _)| (*name, rule))
    }

    /// The name of this rule in every language.
    pub fn name(&self) -> &'static str {
        let row = RULES.iter().find(|(_, rule, _)| discriminant(rule) == discriminant(self));
        row.map_or("", |(name, ..)| name)
    }

    /// This rule for a field, if it is one of those that name a field.
    #[must_use]
    pub fn with_field(&self, field: &str) -> Rule {
        match self {
            Rule::Key(_) => Rule::Key(field.to_owned()),
            Rule::Tag(_) => Rule::Tag(field.to_owned()),
            rule => rule.clone(),
        }
    }
}
