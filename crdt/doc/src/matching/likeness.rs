//! [`Profile`]: the plain values in a list element, which tell whether another element is a changed form of it.

use crdt_core::internal::sorted::{SortedMap, SortedSet};

use super::Share;
use super::identity::{Identity, hash, hash_scalar};
use crate::value::{Scalar, Value};

/// Scripts from this character on, such as Chinese, have no spaces between their words.
const FIRST_UNSPACED: char = '\u{2e80}';

/// Similar strings share more than this of the words of the shorter one. "item 1" and "item 12" do not.
const SIMILAR_WORDS: Share = Share(1, 2);

/// The most records with one value that a new record is compared with. It keeps a search fast among many equal ones.
pub(super) const MAX_CANDIDATES: usize = 16;

/// How much it says that two elements, and no others, have a value. The strongest evidence comes first.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rank {
    /// A string or bytes in a field of the element.
    Name,
    /// A number in a field of the element.
    Number,
    /// Such a number that may only count the element's position.
    Position,
    /// A value further inside, which may have moved from one element to another, or a word.
    Detail,
}

/// The hash of a value together with its place in an element.
pub(crate) type Clue = (u64, Rank);

pub(crate) struct Profile<'a> {
    element: &'a Value,
    pub(crate) parts: Vec<Part<'a>>,
}

/// A plain value in an element.
pub(crate) struct Part<'a> {
    /// The hash of the keys that lead to it. List indices are left out.
    place: u64,
    /// The hash of its place and its value.
    pub(crate) hash: u64,
    /// `None` for a value that unrelated elements often share, such as `false`.
    pub(crate) rank: Option<Rank>,
    string: Option<&'a str>,
    integer: Option<i64>,
}

/// What an old and a new element have in common.
#[derive(Default)]
pub(crate) struct Likeness {
    /// The number of equal values and similar strings.
    shared: usize,
    has_shared_string: bool,
    /// The hashes of the old strings that have given way to unrelated ones.
    pub(crate) rewritten: Vec<u64>,
}

impl Likeness {
    /// Whether one string is all new, and something else has stayed.
    pub(crate) fn is_renamed(&self) -> bool {
        self.rewritten.len() == 1 && self.shared > 0
    }
}

impl<'a> Profile<'a> {
    pub(crate) fn new(identity: &Identity<'_>, list: &'a [Value], index: usize) -> Self {
        let mut parts = Vec::new();
        // Each entry has a value, its place, and its level below the element.
        let mut pending = vec![(&list[index], 0, 0)];
        while let Some((value, place, level)) = pending.pop() {
            match value {
                Value::Scalar(_) if level == 0 => {}
                Value::Scalar(scalar) => {
                    let rank = rank(scalar, index, list.len());
                    let rank = rank.map(|rank| if level == 1 { rank } else { Rank::Detail });
                    let string = value.as_str().filter(|string| !string.is_empty());
                    parts.push(Part {
                        place,
                        hash: hash((place, hash_scalar(scalar))),
                        rank,
                        string,
                        integer: value.as_i64(),
                    });
                }
                Value::List(items) => pending.extend(items.iter().map(|item| (item, place, level + 1))),
                Value::Map(map) => {
                    let content = identity.variant(value).filter(|_| level == 0).map(|(key, _)| key);
                    for (key, entry) in identity.known_entries(map) {
                        pending.push((entry, hash((place, key)), level + usize::from(content != Some(key))));
                    }
                }
            }
        }
        Profile { element: &list[index], parts }
    }

    /// All values, and the words of all strings.
    pub(crate) fn details(&self) -> Vec<Clue> {
        let mut clues: Vec<Clue> =
            self.parts.iter().map(|part| (part.hash, part.rank.unwrap_or(Rank::Detail))).collect();
        let strings = self.parts.iter().filter_map(|part| part.string).chain(self.element.as_str());
        clues.extend(strings.flat_map(words).map(|word| (word, Rank::Detail)));
        clues
    }

    pub(crate) fn compare(&self, new: &Profile<'_>) -> Likeness {
        let hashes = |parts: &[Part<'_>]| parts.iter().map(|part| part.hash).collect::<SortedSet<u64>>();
        let (in_old, in_new) = (hashes(&self.parts), hashes(&new.parts));
        let mut likeness = Likeness::default();
        let mut lost_strings = SortedMap::new();
        for part in &self.parts {
            if in_new.contains(&part.hash) {
                likeness.shared += 1;
                likeness.has_shared_string |= part.string.is_some();
            } else if let Some(string) = part.string {
                lost_strings.insert(part.place, (string, part.hash));
            }
        }
        for part in new.parts.iter().filter(|part| !in_old.contains(&part.hash)) {
            let Some(new) = part.string else { continue };
            match lost_strings.remove(&part.place) {
                Some((old, _)) if is_similar(old, new) => {
                    likeness.shared += 1;
                    likeness.has_shared_string = true;
                }
                Some((_, hash)) => likeness.rewritten.push(hash),
                None => {}
            }
        }
        likeness
    }

    /// Whether `new`, which takes the place of this element, continues it although no value identifies the two.
    /// `is_common` tells whether several old elements have a value, as with a status.
    pub(crate) fn resembles(&self, new: &Profile<'_>, is_common: &dyn Fn(u64) -> bool) -> bool {
        match (self.element, new.element) {
            (Value::Scalar(Scalar::Str(old)), Value::Scalar(Scalar::Str(new))) => {
                return is_similar(old, new);
            }
            (Value::Map(old), Value::Map(new)) if old.is_empty() || new.is_empty() => return true,
            (Value::List(old), Value::List(new)) if old.is_empty() || new.is_empty() => return true,
            (Value::Map(_), Value::Map(_)) | (Value::List(_), Value::List(_)) => {}
            _ => return false,
        }
        let Likeness { shared, has_shared_string, rewritten } = self.compare(new);
        if !rewritten.is_empty() {
            return has_shared_string && rewritten.into_iter().all(is_common);
        }
        match (&self.parts[..], &new.parts[..]) {
            ([old], [new]) => old.place == new.place,
            (_, []) => true,
            ([], _) => self.element.as_map().zip(new.element.as_map()).is_none_or(|(old, new)| {
                // The old element holds only empty containers, or only keys that the new one lacks.
                old.keys().any(|key| new.contains_key(key))
            }),
            (old, new) => shared > 0 || old.len() == new.len() && old.iter().zip(new).all(is_counted),
        }
    }
}

/// Whether an integer has gone up or down by one, as a counter does.
fn is_counted((old, new): (&Part<'_>, &Part<'_>)) -> bool {
    old.place == new.place && old.integer.zip(new.integer).is_some_and(|(old, new)| old.abs_diff(new) == 1)
}

/// The rank of a value in a field of the element at `index`, in a list of `len` elements.
fn rank(scalar: &Scalar, index: usize, len: usize) -> Option<Rank> {
    match scalar {
        // Zero is a usual default, so it says something only in contrast to other elements.
        Scalar::Int(0) if len == 1 => None,
        Scalar::Int(n) if usize::try_from(*n).is_ok_and(|n| n == index || n == index + 1) => {
            Some(Rank::Position)
        }
        Scalar::Int(_) => Some(Rank::Number),
        Scalar::Null | Scalar::Bool(_) => None,
        _ if scalar.is_blank() => None,
        Scalar::Float(_) => Some(Rank::Number),
        Scalar::Str(_) | Scalar::Bytes(_) => Some(Rank::Name),
    }
}

/// Whether one string is the other with one insertion, or keeps most of its words.
pub(crate) fn is_similar(a: &str, b: &str) -> bool {
    let (short, long) = if a.len() < b.len() { (a, b) } else { (b, a) };
    let prefix = short.bytes().zip(long.bytes()).take_while(|(a, b)| a == b).count();
    let (inserted, rest) = long.as_bytes()[prefix..].split_at(long.len() - short.len());
    // "item 12" is another item than "item 1".
    if short.is_empty() || *rest == short.as_bytes()[prefix..] && !inserted.iter().all(u8::is_ascii_digit) {
        return true;
    }
    let (a, b) = (words(a), words(b));
    SIMILAR_WORDS.is_exceeded(a.intersection(&b).count(), a.len().min(b.len()))
}

pub(crate) fn words(string: &str) -> SortedSet<u64> {
    split_words(string).map(hash).collect()
}

fn split_words(string: &str) -> impl Iterator<Item = &str> {
    let runs = string.split(|c: char| !c.is_alphanumeric());
    runs.flat_map(|run| run.split_inclusive(|c| c >= FIRST_UNSPACED))
}
