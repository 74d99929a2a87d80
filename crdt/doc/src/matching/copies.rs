//! Recognizes a copy of a value among other values, by its id or its words.
//!
//! A missed copy loses an edit, while a false one only makes the writer read again. So a copy may differ a little from
//! its original.

use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::{SortedMap, SortedSet};

use super::Share;
use super::ids::copy_id_fields;
use super::likeness::split_words;
use crate::value::Value;

/// How much of a text a copy keeps. It may correct one word in six, but "Buy bread today" is not "Buy milk today".
const COPIED: Share = Share(2, 3);
/// A text of fewer words is part of many others by chance.
const MIN_WORDS: usize = 3;
/// A text of more words has enough pairs of them left after a small change.
const MAX_SHORT_WORDS: usize = 12;
/// How many characters of the content an error repeats.
const MAX_QUOTED: usize = 60;
/// The characters that end a line, and that start a block in automerge.
const BREAKS: [char; 2] = ['\n', '\u{fffc}'];

/// Describes one of the `originals` that is among the `inserted` values again.
pub fn find_copied(originals: &[Value], inserted: &[Value]) -> Option<String> {
    if originals.is_empty() {
        return None;
    }
    let (mut all, mut without_id) = (Traces::default(), Traces::default());
    for value in inserted {
        all.add(value);
        if id_of(value).is_none() {
            without_id.add(value);
        }
    }
    for original in originals {
        let id = id_of(original);
        if let Some(id) = id.as_ref().filter(|id| all.has_record(id, original)) {
            return Some(format!("the value with the id {id}"));
        }
        // Different ids tell two values apart, but a writer may also leave an id out.
        let candidates = if id.is_some() { &without_id } else { &all };
        let words = words_of(original);
        if candidates.has_copy(original, &words) {
            let quoted = format!("\"{:.MAX_QUOTED$}\"", words.join(" "));
            return Some(if words.is_empty() { "an empty block or value".to_owned() } else { quoted });
        }
    }
    None
}

/// What can be recognized of some values.
#[derive(Default)]
struct Traces<'v> {
    records: SortedMap<String, Vec<&'v Value>>,
    has_container: bool,
    /// The words that have a container to themselves.
    lone_words: SortedSet<String>,
    /// Each two words that follow each other.
    pairs: SortedSet<[String; 2]>,
    /// The words of each container, string or line that has few.
    short: Vec<Vec<String>>,
    /// For each word, the indices of the short texts that have it.
    short_with: SortedMap<String, Vec<usize>>,
}

impl<'v> Traces<'v> {
    fn add(&mut self, value: &'v Value) {
        self.has_container |= !matches!(value, Value::Scalar(_));
        for pair in words_of(value).windows(2) {
            self.pairs.insert([pair[0].clone(), pair[1].clone()]);
        }
        self.add_parts(value);
    }

    fn add_parts(&mut self, value: &'v Value) {
        if let Some(id) = id_of(value) {
            self.records.entry(id).or_default().push(value);
        }
        let words = words_of(value);
        if let ([word], Value::Map(_) | Value::List(_)) = (&words[..], value) {
            self.lone_words.insert(word.clone());
        }
        self.add_if_short(words);
        match (value, value.as_str()) {
            (Value::Map(entries), _) => entries.values().for_each(|entry| self.add_parts(entry)),
            (Value::List(items), _) => items.iter().for_each(|item| self.add_parts(item)),
            (_, Some(text)) if text.contains(BREAKS) => {
                text.split(BREAKS).for_each(|line| self.add_if_short(words_of(&line.into())));
            }
            _ => {}
        }
    }

    fn add_if_short(&mut self, words: Vec<String>) {
        if words.len() > MAX_SHORT_WORDS {
            return;
        }
        for word in &words {
            self.short_with.entry(word.clone()).or_default().push(self.short.len());
        }
        self.short.push(words);
    }

    /// Whether a record has this id. Numbers repeat from one list to the next, so their records must also share a field.
    fn has_record(&self, id: &str, original: &Value) -> bool {
        let is_number = id.parse::<i64>().is_ok();
        let fields = fields_of(original);
        let is_alike = |record: &&Value| {
            !is_number || fields.is_empty() || fields_of(record).iter().any(|field| fields.contains(field))
        };
        self.records.get(id).is_some_and(|records| records.iter().any(is_alike))
    }

    fn has_copy(&self, original: &Value, words: &[String]) -> bool {
        // A diff deletes and inserts single words all the time, so a word counts only if it is alone on one of the sides.
        let is_whole = !matches!(original, Value::Scalar(_));
        let is_line = original.as_str().is_some_and(|text| text.contains(BREAKS));
        match words.len() {
            // Nothing identifies an empty block, so any new one may have taken its place.
            0 => is_whole && self.has_container,
            1 if !is_whole && !is_line => self.lone_words.contains(&words[0]),
            _ => self.has_pairs(words) || self.has_short(words),
        }
    }

    /// Whether two thirds of a text are here in the same order, perhaps as part of a longer one.
    fn has_pairs(&self, words: &[String]) -> bool {
        let is_here = |pair: &&[String]| self.pairs.contains(&[pair[0].clone(), pair[1].clone()]);
        let found = words.windows(2).filter(is_here).count();
        words.len() >= MIN_WORDS && COPIED.is_reached(found, words.len() - 1)
    }

    /// Whether a short text has more than two thirds of its words in common with this one.
    fn has_short(&self, words: &[String]) -> bool {
        let mut holders: Vec<&[usize]> = Vec::new();
        for word in words {
            holders.push(self.short_with.get(word).map_or(&[], Vec::as_slice));
        }
        // Such a text cannot lack a third of the words, so it has one of the rarest third.
        holders.lean_sort_by_key(|texts| texts.len());
        holders.truncate(words.len() - words.len() * COPIED.0 / COPIED.1);
        holders.into_iter().flatten().any(|index| {
            let text = &self.short[*index];
            COPIED.is_exceeded(count_common(words, text), words.len().max(text.len()))
        })
    }
}

fn count_common(words: &[String], others: &[String]) -> usize {
    let mut unmatched: Vec<&String> = others.iter().collect();
    for word in words {
        if let Some(index) = unmatched.iter().position(|other| *other == word) {
            unmatched.swap_remove(index);
        }
    }
    others.len() - unmatched.len()
}

fn id_of(value: &Value) -> Option<String> {
    let fields = value.as_map()?;
    let mut ids = copy_id_fields().filter_map(|name| fields.get(name));
    ids.find(|id| id.as_i64().is_some() || id.as_str().is_some_and(|id| !id.is_empty())).map(Value::to_string)
}

/// Whether a field has content. Lexical keeps the same few values in the `__` fields of all its nodes.
fn is_content(field: &str) -> bool {
    !field.starts_with("__") && copy_id_fields().all(|name| name != field)
}

fn fields_of(record: &Value) -> Vec<&String> {
    record.as_map().into_iter().flat_map(|fields| fields.keys()).filter(|field| is_content(field)).collect()
}

/// The words of all strings in a value, and its numbers. Flags and nulls are alike in unrelated records.
fn words_of(value: &Value) -> Vec<String> {
    fn collect(value: &Value, words: &mut Vec<String>) {
        match (value, value.as_str()) {
            (_, Some(text)) => words.extend(split_words(text).map(str::to_lowercase)),
            (Value::Map(entries), _) => {
                for (_, entry) in entries.iter().filter(|(field, _)| is_content(field)) {
                    collect(entry, words);
                }
            }
            (Value::List(items), _) => items.iter().for_each(|item| collect(item, words)),
            _ if value.as_i64().is_some() || value.as_f64().is_some() => words.push(value.to_string()),
            _ => {}
        }
    }
    let mut words = Vec::new();
    collect(value, &mut words);
    words
}

#[cfg(test)]
#[cfg(feature = "json")]
mod tests {
    use serde_json::{Value as Json, json};

    use super::find_copied;

    fn is_copy(original: Json, inserted: Json) -> bool {
        let to_value = |json| serde_json::from_value::<crate::Value>(json).unwrap();
        find_copied(&[to_value(original)], &[to_value(inserted)]).is_some()
    }

    #[test]
    fn a_copy_is_recognized_although_it_is_short_or_changed() {
        assert!(is_copy(json!({"title": "Milk", "owner": "Ann"}), json!({"title": "Milk", "owner": "Ann"})));
        assert!(is_copy(json!({"x": 1.5, "y": 2.5}), json!([{"x": 1.5, "y": 2.5}])));
        assert!(is_copy(
            json!(["Notes from teh weekly team meeting"]),
            json!(["Notes from the weekly team meeting"])
        ));
        assert!(is_copy(json!({"id": 1, "title": "Milk"}), json!({"id": 1, "title": "Tea"})));
        assert!(is_copy(json!({"id": "a", "text": "Thanks Bob"}), json!(" Thanks Bob")));
        assert!(is_copy(json!("Hi. "), json!(["Hi."])));
        assert!(is_copy(json!("Tea\n"), json!("Tea\nCoffee with milk\n")));
        assert!(is_copy(json!({"id": "a", "children": []}), json!({"children": ["Summary"]})));
    }

    #[test]
    fn a_similar_value_is_no_copy() {
        assert!(!is_copy(json!({"id": "a", "title": "Milk"}), json!({"id": "b", "title": "Milk"})));
        assert!(!is_copy(json!({"id": 1, "title": "Milk"}), json!({"id": 1, "comment": "Hello"})));
        assert!(!is_copy(json!({"id": 1, "done": false}), json!({"id": 2, "done": false})));
        assert!(!is_copy(json!(["Buy milk today"]), json!(["Buy bread today"])));
        assert!(!is_copy(json!("the"), json!("the")));
    }
}
