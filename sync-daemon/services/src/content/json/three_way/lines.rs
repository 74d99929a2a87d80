//! Turns a text with several lines into a list of blocks and back, so that it is reviewed like a page.

use crdt::doc::Value;

use super::text::{Character, Text, field, is_marker, letters, node_type, to_runs, to_string};

/// How the lines of a text are divided.
#[derive(Clone, Copy)]
pub(super) enum Lines {
    /// Each starts with a block marker of automerge.
    Marked,
    /// Each ends with a line feed. The last one gets one too, so that it is like the others.
    Terminated,
}

impl Lines {
    /// `None` if no version has more than one line, or if they are the content of a ProseMirror block.
    pub(super) fn of(texts: &[Text<'_>; 3]) -> Option<Lines> {
        let mut characters = texts.iter().flat_map(Text::characters);
        if characters.clone().any(|character| node_type(character.run()) == Some("text")) {
            None
        } else if characters.any(starts_block) {
            Some(Lines::Marked)
        } else {
            texts.iter().any(|text| text.plain().contains('\n')).then_some(Lines::Terminated)
        }
    }

    pub(super) fn split(self, text: &Text<'_>) -> Vec<Value> {
        let feed = Value::from("\n");
        let mut characters = text.characters().to_vec();
        if let (Lines::Terminated, Some(feed)) = (self, Text::of(Some(&feed))) {
            characters.extend(feed.characters());
        }
        let is_same_line = |previous: &Character<'_>, next: &Character<'_>| match self {
            Lines::Marked => !starts_block(next),
            Lines::Terminated => previous.letter() != '\n',
        };
        characters.chunk_by(is_same_line).map(to_block).collect()
    }

    pub(super) fn join(self, blocks: &Value, is_string: bool) -> Value {
        let mut characters: Vec<Character<'_>> = Vec::new();
        for block in blocks.as_list().unwrap_or_default() {
            characters.extend(Text::of(field(block, "content")).unwrap_or_default().characters());
        }
        if let Lines::Terminated = self {
            characters.pop_if(|last| last.letter() == '\n');
        }
        if is_string { to_string(&characters).into() } else { to_runs(&characters) }
    }
}

fn starts_block(character: &Character<'_>) -> bool {
    character.object().is_some_and(is_marker)
}

fn to_block(line: &[Character<'_>]) -> Value {
    let mut runs = Vec::new();
    for run in to_runs(line).as_list().unwrap_or_default() {
        // Strings alone would be taken for an ordinary list.
        let is_bare = letters(run).is_some() && run.as_map().is_none();
        runs.push(if is_bare { Value::map_of([("insert".to_owned(), run.clone())]) } else { run.clone() });
    }
    Value::map_of([("type".to_owned(), "paragraph".into()), ("content".to_owned(), Value::List(runs))])
}
