//! [`TypeName`]: the name under which a type is recorded next to its encoded values.

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::Encode;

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
