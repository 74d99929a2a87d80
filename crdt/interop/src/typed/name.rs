//! The names that documents record for their types.
//!
//! Nodes merge only logs of the same name, so all versions of a type need one name. It leaves out the fields of
//! structs. A name that lists them marks a document whose payloads may have no header, and gives their layout.

const MAX_BYTES: usize = 16 << 10;

pub(super) fn is_valid(name: &str) -> bool {
    (1..=MAX_BYTES).contains(&name.len()) && !name.contains(char::is_control)
}

/// Turns `OrMap<String, Recipe(AwSet<String>, PnCounter)>` into `OrMap<String, Recipe(..)>`.
pub(super) fn without_fields(name: &str) -> String {
    let (mut short, mut depth) = (String::new(), 0_usize);
    for c in name.chars() {
        match c {
            '(' if depth > 0 => depth += 1,
            ')' if depth > 0 => depth -= 1,
            _ if depth > 0 => {}
            // A parenthesis that follows no identifier begins a tuple.
            '(' if short.ends_with(|last| !matches!(last, '<' | '(' | ' ')) => {
                short.push_str("(..)");
                depth = 1;
            }
            _ => short.push(c),
        }
    }
    short
}

/// The name of a log that has the entries of two others, or `None` if they must not be merged. A name that lists
/// fields is kept, because some of the entries cannot be read without it.
pub(super) fn merged<'a>(ours: &'a str, theirs: &'a str) -> Option<&'a str> {
    if ours == theirs || without_fields(ours) == theirs {
        Some(ours)
    } else {
        (without_fields(theirs) == ours).then_some(theirs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_fields_of_structs_are_left_out() {
        for (name, short) in [
            ("Board(AwSet<(u8, u8)>, Card(PnCounter))", "Board(..)"),
            ("(LwwMap<((), u8), Point(i64, i64)>, Board(..))", "(LwwMap<((), u8), Point(..)>, Board(..))"),
            ("OneOf<Status>", "OneOf<Status>"),
        ] {
            assert_eq!(without_fields(name), short);
            assert_eq!((merged(name, short), merged(short, name)), (Some(name), Some(name)));
        }
        assert_eq!(merged("Board(PnCounter)", "Board(GCounter)"), None);
    }
}
