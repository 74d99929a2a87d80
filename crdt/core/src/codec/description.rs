//! [`Description`]: the fields and variants of a type, which tell whether two versions of it can share a document.

use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};

use super::frames::{Layout, ShortStruct};
use super::{Decode, DecodeError, Encode, Reader, Writer};
use crate::util::sorted::SortedSet;

/// Follows the name of a derived type in the type of a [`Member`].
pub(super) const MENTION: char = '\0';
/// Bounds the pairs of definitions that a comparison visits. A definition has more than one counterpart only if
/// several types have the same name.
const MAX_COUNTERPARTS: usize = 8;

/// The definitions of all derived types within a type.
#[derive(Clone, Default, Debug)]
#[doc(hidden)]
pub struct Description {
    /// The first one has no name, and the whole type as its only member.
    pub(super) definitions: Vec<Definition>,
}

/// What a derived type is. The fields of a variant count as a struct.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[doc(hidden)]
pub enum DerivedKind {
    Value,
    Crdt,
    Enum,
}

#[derive(Clone, Debug)]
pub(super) struct Definition {
    pub(super) name: String,
    pub(super) kind: DerivedKind,
    pub(super) members: Vec<Member>,
}

/// A field or a variant.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) label: String,
    /// Whether versions of the type with and without this member can read each other's bytes.
    pub(super) can_be_added: bool,
    pub(super) ty: String,
    /// For each [`MENTION`] in `ty`, the index of the definition.
    pub(super) mentions: Vec<usize>,
}

impl Description {
    /// Whether the type contains a derived one, without which it cannot change.
    pub fn has_derived_types(&self) -> bool {
        self.definitions.len() > 1
    }

    /// Whether the type contains a derived enum, of which its name tells nothing.
    pub fn has_enums(&self) -> bool {
        self.definitions.iter().any(|definition| definition.kind == DerivedKind::Enum)
    }

    /// Returns `None` if the two types differ only in members that were added at the end of a struct or enum.
    /// Otherwise, it puts one difference into words, for this type and for the other.
    pub fn conflict_with(&self, other: &Description) -> Option<[String; 2]> {
        self.compare(other, Definition::conflict_with)
    }

    /// Calls `conflict` with the corresponding definitions of the two types until it finds one.
    fn compare(
        &self,
        other: &Description,
        mut conflict: impl FnMut(&Definition, &Definition) -> Option<[String; 2]>,
    ) -> Option<[String; 2]> {
        let (mut pending, mut visited) = (vec![(0, 0)], SortedSet::from([(0, 0)]));
        while let Some((ours, theirs)) = pending.pop() {
            let (ours, theirs) = (self.definitions.get(ours)?, other.definitions.get(theirs)?);
            if let Some(conflict) = conflict(ours, theirs) {
                return Some(conflict);
            }
            let members = ours.members.iter().zip(&theirs.members);
            let pairs = members.flat_map(|(a, b)| a.mentions.iter().copied().zip(b.mentions.iter().copied()));
            pending.extend(pairs.filter(|pair| visited.insert(*pair)));
            if visited.len() > MAX_COUNTERPARTS * (self.definitions.len() + other.definitions.len()) {
                return Some([ours.name.clone(), format!("another {}", theirs.name)]);
            }
        }
        None
    }

    /// The layout in which this type reads what a type of the given [name](super::TypeName) wrote without frames.
    /// Returns `None` unless that is this type, possibly before fields were added to it.
    pub fn layout_of(&self, type_name: &str) -> Option<Layout> {
        let mut name =
            NameReader { description: self, rest: type_name, expanded: Vec::new(), short: Vec::new() };
        name.member(self.definitions.first()?.members.first()?, 0)?;
        name.rest.is_empty().then(|| Layout::shortened(name.short))
    }

    /// Completes a [layout that a name gives](Self::layout_of) with the fields that `writer` has inside enums.
    ///
    /// # Errors
    /// As [`conflict_with`](Self::conflict_with), and also if `writer` has more such fields than this type.
    pub fn layout_within_enums(&self, writer: &Description, layout: &Layout) -> Result<Layout, [String; 2]> {
        let mut short = if let Layout::Shortened(short) = layout { short.to_vec() } else { Vec::new() };
        let listed = writer.outside_enums();
        let conflict = writer.compare(self, |theirs, ours| {
            let (written, declared) = (theirs.members.len(), ours.members.len());
            if ours.kind == DerivedKind::Crdt && !listed.contains(theirs.name.as_str()) {
                if written < declared {
                    short.push(ShortStruct { name: ours.name.clone(), declared, written });
                } else if written > declared {
                    return Some([theirs, ours].map(|definition| definition.with_member(declared)));
                }
            }
            theirs.conflict_with(ours)
        });
        conflict.map_or_else(|| Ok(Layout::shortened(short)), Err)
    }

    /// The structs whose fields the name of the type lists.
    fn outside_enums(&self) -> SortedSet<&str> {
        let (mut pending, mut names) = (vec![0], SortedSet::new());
        while let Some(definition) = pending.pop().and_then(|index| self.definitions.get(index)) {
            if definition.kind != DerivedKind::Enum && names.insert(definition.name.as_str()) {
                pending.extend(definition.members.iter().flat_map(|member| &member.mentions));
            }
        }
        names
    }
}

impl Definition {
    fn conflict_with(&self, other: &Definition) -> Option<[String; 2]> {
        let both = [self, other];
        if self.kind != other.kind {
            return Some(both.map(Definition::with_kind));
        }
        let mut members = self.members.iter().zip(&other.members);
        if let Some(index) = members.position(|(a, b)| a.label != b.label || a.ty != b.ty) {
            return Some(both.map(|definition| definition.with_member(index)));
        }
        let common = self.members.len().min(other.members.len());
        let mut added = both.into_iter().flat_map(|definition| definition.members.iter().skip(common));
        added
            .any(|member| !member.can_be_added)
            .then(|| both.map(|definition| definition.with_member(common)))
    }

    fn with_kind(&self) -> String {
        let kind = match self.kind {
            DerivedKind::Value => "a plain struct",
            DerivedKind::Crdt => "a struct of CRDTs",
            DerivedKind::Enum => "an enum",
        };
        format!("{} as {kind}", self.name)
    }

    fn with_member(&self, index: usize) -> String {
        let (name, number) = (&self.name, index + 1);
        let Some(Member { label, ty, .. }) = self.members.get(index) else {
            return format!("{name} without a field {number}");
        };
        let ty = ty.replace(MENTION, "");
        match self.kind {
            _ if name.is_empty() => ty,
            DerivedKind::Enum => format!("{name} with `{label}` as variant {number}"),
            _ => format!("{name} with `{label}: {ty}` as field {number}"),
        }
    }
}

/// Matches a type name, which lists the fields of each struct at its first mention, against a description.
struct NameReader<'a> {
    description: &'a Description,
    rest: &'a str,
    expanded: Vec<&'a str>,
    short: Vec<ShortStruct>,
}

impl<'a> NameReader<'a> {
    fn member(&mut self, member: &'a Member, depth: usize) -> Option<()> {
        let mut mentions = member.mentions.iter();
        for text in member.ty.split(MENTION) {
            self.expect(text)?;
            if let Some(index) = mentions.next() {
                self.fields(self.description.definitions.get(*index)?, depth + 1)?;
            }
        }
        Some(())
    }

    fn fields(&mut self, Definition { name, kind, members }: &'a Definition, depth: usize) -> Option<()> {
        if *kind == DerivedKind::Enum || self.expanded.contains(&name.as_str()) {
            return Some(());
        }
        self.expanded.push(name);
        self.expect("(").filter(|()| depth <= Reader::MAX_DEPTH)?;
        let mut written = 0;
        while self.expect(")").is_none() {
            self.expect(if written == 0 { "" } else { ", " })?;
            self.member(members.get(written)?, depth)?;
            written += 1;
        }
        if written < members.len() {
            self.short.push(ShortStruct { name: name.clone(), declared: members.len(), written });
        }
        members.iter().skip(written).all(|member| member.can_be_added).then_some(())
    }

    fn expect(&mut self, text: &str) -> Option<()> {
        self.rest = self.rest.strip_prefix(text)?;
        Some(())
    }
}

impl Encode for Description {
    fn encode(&self, w: &mut Writer) {
        w.u64(self.definitions.len() as u64);
        for Definition { name, kind, members } in &self.definitions {
            w.str(name);
            w.u8(*kind as u8);
            w.u64(members.len() as u64);
            for Member { label, can_be_added, ty, mentions } in members {
                w.str(label);
                can_be_added.encode(w);
                w.str(ty);
                mentions.iter().for_each(|index| w.u64(*index as u64));
            }
        }
    }
}

impl Decode for Description {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let count = r.count(3)?;
        let definitions = (0..count).map(|_| Definition::decode(r, count)).collect::<Result<Vec<_>, _>>()?;
        if definitions.first().is_none_or(|root| root.members.len() != 1) {
            return Err(r.invalid("a description does not begin with the whole type"));
        }
        Ok(Description { definitions })
    }
}

impl Definition {
    fn decode(r: &mut Reader<'_>, definitions: usize) -> Result<Self, DecodeError> {
        let name = String::decode(r)?;
        let kind = match r.u8()? {
            0 => DerivedKind::Value,
            1 => DerivedKind::Crdt,
            2 => DerivedKind::Enum,
            _ => return Err(r.invalid("unknown kind of derived type")),
        };
        let members = (0..r.count(3)?).map(|_| Member::decode(r, definitions)).collect::<Result<_, _>>()?;
        Ok(Definition { name, kind, members })
    }
}

impl Member {
    fn decode(r: &mut Reader<'_>, definitions: usize) -> Result<Self, DecodeError> {
        let (label, can_be_added, ty) = (String::decode(r)?, bool::decode(r)?, String::decode(r)?);
        let mention = |_| {
            let index = usize::try_from(r.u64()?).ok().filter(|index| *index < definitions);
            index.ok_or_else(|| r.invalid("a description mentions a type that it does not define"))
        };
        let mentions = ty.matches(MENTION).map(mention).collect::<Result<_, _>>()?;
        Ok(Member { label, can_be_added, ty, mentions })
    }
}
