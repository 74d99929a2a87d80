//! [`TypeName`]: the name under which a type is recorded next to its encoded values.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::mem::take;

use super::Encode;
use super::description::{Definition, DerivedKind, Description, MENTION, Member};

/// Builds the name of a type, such as `OrMap<String, PnCounter>`. A typed document records it, so that its
/// bytes are never decoded as another type.
///
/// The name of a derived struct lists the types of its fields, because they determine its encoding.
///
/// ```
/// use crdt::codec::{Encode, TypeName, Writer};
/// use crdt::set::AwSet;
///
/// struct Sorted<T>(Vec<T>);
///
/// impl<T: Encode> Encode for Sorted<T> {
///     fn encode(&self, w: &mut Writer) {
///         w.u64(self.0.len() as u64);
///         self.0.iter().for_each(|item| item.encode(w));
///     }
///     fn write_type_name(name: &mut TypeName) {
///         name.generic("Sorted", &[T::write_type_name]);
///     }
/// }
///
/// assert_eq!(TypeName::of::<Sorted<u64>>(), "Sorted<u64>");
/// assert_eq!(TypeName::of::<AwSet<(String, bool)>>(), "AwSet<(String, bool)>");
/// ```
#[derive(Debug, Default)]
pub struct TypeName {
    text: String,
    /// The structs whose fields have been listed. Listing them only once keeps recursive types finite.
    expanded: Vec<&'static str>,
    /// Present if a description is being built, and not a name.
    describing: Option<Describing>,
}

#[derive(Debug, Default)]
struct Describing {
    description: Description,
    /// The Rust type and the name of each definition.
    defined: Vec<(&'static str, &'static str)>,
    /// The definitions that the text mentions.
    mentions: Vec<usize>,
}

/// What a derive macro knows of a struct, an enum or a variant.
#[derive(Debug)]
#[doc(hidden)]
pub struct Derived<'a> {
    /// Tells apart types that have the same name, such as the instances of a generic struct.
    pub rust_type: &'static str,
    pub name: &'static str,
    pub kind: DerivedKind,
    pub members: &'a [DerivedMember],
}

/// A field or a variant.
#[derive(Debug)]
#[doc(hidden)]
pub struct DerivedMember {
    pub label: &'static str,
    pub can_be_added: bool,
    pub write_type_name: fn(&mut TypeName),
}

impl TypeName {
    /// Returns the name of `T`.
    pub fn of<T: Encode>() -> String {
        let mut name = TypeName::default();
        T::write_type_name(&mut name);
        name.text
    }

    /// Writes the name of a type without parameters.
    pub fn plain(&mut self, name: &str) {
        self.text.push_str(name);
    }

    /// Writes the name of a type with its parameters, as in `Name<A, B>`.
    pub fn generic(&mut self, name: &str, parameters: &[fn(&mut TypeName)]) {
        self.plain(name);
        if !parameters.is_empty() {
            self.list(['<', '>'], parameters);
        }
    }

    /// Writes the name of a struct with the types of its fields, as in `Name(A, B)`.
    pub fn structure(&mut self, name: &'static str, fields: &[fn(&mut TypeName)]) {
        self.plain(name);
        if !self.expanded.contains(&name) {
            self.expanded.push(name);
            self.list(['(', ')'], fields);
        }
    }

    /// Describes the type whose name `write_type_name` writes.
    pub(crate) fn describe(write_type_name: fn(&mut TypeName)) -> Description {
        let mut name = TypeName { describing: Some(Describing::default()), ..TypeName::default() };
        let members = &[DerivedMember { label: "", can_be_added: false, write_type_name }];
        name.derived(&Derived { rust_type: "", name: "", kind: DerivedKind::Value, members });
        name.describing.unwrap_or_default().description
    }

    /// Writes the name of a derived type. That of an enum does not list its variants.
    #[doc(hidden)]
    pub fn derived(&mut self, derived: &Derived<'_>) {
        match self.describing.take() {
            Some(mut describing) => {
                let index = describing.define(derived);
                describing.mentions.push(index);
                self.describing = Some(describing);
                self.plain(derived.name);
                self.text.push(MENTION);
            }
            None if derived.kind == DerivedKind::Enum => self.plain(derived.name),
            None => {
                let fields: Vec<_> = derived.members.iter().map(|field| field.write_type_name).collect();
                self.structure(derived.name, &fields);
            }
        }
    }

    /// Writes the identifier of `T`, without its module or its parameters.
    pub(super) fn identifier<T>(&mut self) {
        let path = core::any::type_name::<T>().split('<').next().unwrap_or_default();
        self.plain(path.rsplit("::").next().unwrap_or_default());
    }

    /// Writes the name of a type with a number as its parameter.
    pub(crate) fn with_number(&mut self, name: &str, number: i64) {
        self.text.extend([name, "<", &number.to_string(), ">"]);
    }

    pub(super) fn list(&mut self, [open, close]: [char; 2], items: &[fn(&mut TypeName)]) {
        self.text.push(open);
        for (i, write) in items.iter().enumerate() {
            self.plain(if i == 0 { "" } else { ", " });
            write(self);
        }
        self.text.push(close);
    }
}

impl Describing {
    /// Adds the definition of a type unless it is there already, and returns its index.
    fn define(&mut self, &Derived { rust_type, name, kind, members }: &Derived<'_>) -> usize {
        if let Some(index) = self.defined.iter().position(|defined| *defined == (rust_type, name)) {
            return index;
        }
        let (index, outer_mentions) = (self.defined.len(), take(&mut self.mentions));
        self.defined.push((rust_type, name));
        self.description.definitions.push(Definition { name: name.into(), kind, members: Vec::new() });
        let members = members.iter().map(|member| self.member(member)).collect();
        self.description.definitions[index].members = members;
        self.mentions = outer_mentions;
        index
    }

    fn member(&mut self, &DerivedMember { label, can_be_added, write_type_name }: &DerivedMember) -> Member {
        let mut name = TypeName { describing: Some(take(self)), ..TypeName::default() };
        write_type_name(&mut name);
        *self = name.describing.unwrap_or_default();
        Member { label: label.into(), can_be_added, ty: name.text, mentions: take(&mut self.mentions) }
    }
}
