//! [`Pattern`]: a document name or a prefix with placeholders for claims, such as `teams/{groups}/*`.

use std::str::FromStr;

use crdt::internal::sorted::SortedSet;

use super::claims::Claims;
use super::grant::interest;
use super::separate_rights::MAX_NAMES;

#[derive(Debug)]
pub(super) struct Pattern {
    /// The text before the first placeholder.
    start: String,
    /// Each placeholder's claim, and the text that follows it.
    rest: Vec<(String, String)>,
}

impl FromStr for Pattern {
    type Err = String;

    /// Also checks that different values give different documents.
    fn from_str(text: &str) -> Result<Self, String> {
        const BRACES: &str = "a placeholder is the name of a claim in braces, such as {sub} or {org.id}";
        let mut pieces = text.split('{');
        let start = pieces.next().unwrap_or_default().to_owned();
        let placeholder = |piece: &str| {
            let (claim, after) = piece.split_once('}').filter(|(claim, _)| !claim.trim().is_empty())?;
            Some((claim.trim().to_owned(), after.to_owned()))
        };
        let pattern = Pattern { start, rest: pieces.map(placeholder).collect::<Option<_>>().ok_or(BRACES)? };

        let example = pattern.fill(|_| "x");
        if example.contains('}') {
            return Err(BRACES.to_owned());
        } else if !is_valid(&example) || example.trim_suffix('*').contains('*') {
            return Err("expected a document name, or a prefix followed by *".to_owned());
        }
        for (at, (claim, after)) in
            pattern.rest.iter().enumerate().filter(|(_, (_, after))| !after.contains('/'))
        {
            match pattern.rest.get(at + 1) {
                Some((next, _)) if next != claim => {
                    return Err(format!(
                        "put a / between {{{claim}}} and {{{next}}}, or different values could give one name"
                    ));
                }
                None if after.ends_with('*') => {
                    return Err(format!(
                        "put a / between {{{claim}}} and *, or ada would get the documents of adam"
                    ));
                }
                _ => {}
            }
        }
        Ok(pattern)
    }
}

impl Pattern {
    /// The names and prefixes for a token: one for each combination of values, and none if it lacks a claim. It stops at
    /// a number that is more than can be granted. Values that are `taken` for a claim are left out.
    pub(super) fn expand(&self, claims: &Claims, taken: &[(String, String)]) -> Vec<String> {
        let names = Vec::from_iter(SortedSet::from_iter(self.rest.iter().map(|(claim, _)| claim.as_str())));
        let mut combinations = vec![Vec::new()];
        for name in &names {
            let mut values = SortedSet::from_iter(claims.texts(name).iter().map(|text| escape(text)));
            values.retain(|value| {
                !value.is_empty() && !taken.iter().any(|(claim, text)| claim == name && text == value)
            });
            let extended = combinations.iter().flat_map(|before| {
                values.iter().map(|value| [&before[..], std::slice::from_ref(value)].concat())
            });
            combinations = extended.take(MAX_NAMES + 1).collect();
        }
        let fill = |values: &Vec<String>| {
            self.fill(|claim| {
                names.iter().zip(values).find(|(name, _)| **name == claim).map_or("", |(_, value)| value)
            })
        };
        // A value that is too long for a name must not cost its user the other documents.
        combinations.iter().map(fill).filter(|name| is_valid(name)).collect()
    }

    /// The claim of this pattern, and its value, that would give a folder which another pattern divides among others. The
    /// user `teams` must not get all of `docs/teams/{groups}/*` from `docs/{sub}/*`.
    pub(super) fn value_taken_by(&self, other: &Pattern) -> Option<(String, String)> {
        let ours = std::iter::once(&self.start).chain(self.rest.iter().map(|(_, after)| after));
        let theirs = std::iter::once(&other.start).chain(other.rest.iter().map(|(_, after)| after));
        let (at, (before, text)) = ours.zip(theirs).enumerate().find(|(_, (ours, theirs))| ours != theirs)?;
        let ((claim, after), _divided_by) = self.rest.get(at).zip(other.rest.get(at))?;
        let (value, _) = text.strip_prefix(before)?.split_once('/')?;
        let is_folder = matches!(after.as_str(), "/" | "/*")
            || text.strip_prefix(before)?.strip_prefix(value) == Some(after);
        is_folder.then(|| (claim.clone(), value.to_owned()))
    }

    /// The two claims that name the same place in this pattern and another, so that their values share documents.
    pub(super) fn rival_claims<'a>(&'a self, other: &'a Pattern) -> Option<(&'a str, &'a str)> {
        let mut pairs = self.rest.iter().zip(&other.rest).filter(|_| self.start == other.start);
        let ((ours, _), (theirs, _)) = pairs.find(|(ours, theirs)| ours != theirs)?;
        (ours != theirs).then_some((ours, theirs))
    }

    fn fill<'a>(&self, value_of: impl Fn(&str) -> &'a str) -> String {
        self.rest.iter().fold(self.start.clone(), |text, (claim, after)| text + value_of(claim) + after)
    }
}

fn is_valid(name: &str) -> bool {
    interest(&[name.to_owned()]).is_ok()
}

/// Percent-encodes what would let one value reach into the documents of another.
fn escape(value: &str) -> String {
    let mut escaped = String::new();
    for character in value.chars() {
        if matches!(character, '/' | '*' | '%') || character.is_control() {
            let mut bytes = [0; 4];
            escaped
                .extend(character.encode_utf8(&mut bytes).bytes().map(percent_encoding::percent_encode_byte));
        } else {
            escaped.push(character);
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn expand(pattern: &str, claims: Value) -> Vec<String> {
        pattern.parse::<Pattern>().unwrap().expand(&claims.into(), &[])
    }

    #[test]
    fn nested_claims_lists_and_keys_fill_a_pattern() {
        let claims = json!({
            "sub": "ada", "org": {"id": 7}, "orgs": [{"id": "a"}, {"id": "b"}],
            "https://app.example/x": {"teams": ["t"]}, "roles": {"editor": {}, "admin": false},
        });
        for (pattern, expected) in [
            ("o/{org.id}/*", &["o/7/*"][..]),
            ("{orgs.id}/{sub}/{orgs.id}", &["a/ada/a", "b/ada/b"]),
            ("t/{https://app.example/x.teams}/", &["t/t/"]),
            ("r/{roles.*}/*", &["r/editor/*"]),
            ("o/{org}/*", &[]),
            ("o/{orgs}/*", &[]),
            ("o/{missing}/*", &[]),
            ("news/*", &["news/*"]),
        ] {
            assert_eq!(expand(pattern, claims.clone()), expected, "{pattern}");
        }
    }

    #[test]
    fn a_value_is_neither_a_pattern_nor_a_path() {
        let groups = json!(["*", "a/b", "a%2Fb", "{sub}", "", null, "x".repeat(1_000)]);
        assert_eq!(
            expand("teams/{groups}", json!({"sub": "ada", "groups": groups})),
            ["teams/%2A", "teams/a%252Fb", "teams/a%2Fb", "teams/{sub}"]
        );
    }

    #[test]
    fn a_value_cannot_name_the_folder_of_another_pattern() {
        for (ours, other, taken) in [
            ("d/{sub}/*", "d/teams/{groups}/*", Some("sub=teams")),
            ("{org}/{sub}/*", "{org}/teams/all/{groups}/", Some("sub=teams")),
            ("d/{sub}/{org}/*", "d/teams/{groups}/*", Some("sub=teams")),
            ("d/teams/{groups}/*", "d/{sub}/*", None),
            ("d/{groups}/*", "d/acme/public/*", None),
            ("d/{sub}/*", "e/teams/{groups}/*", None),
        ] {
            let found = ours.parse::<Pattern>().unwrap().value_taken_by(&other.parse().unwrap());
            assert_eq!(
                found.map(|(claim, value)| format!("{claim}={value}")).as_deref(),
                taken,
                "{ours} {other}"
            );
        }
    }

    #[test]
    fn patterns_that_would_mix_values_up_are_refused() {
        for pattern in ["t/{groups}*", "t/{org}-{sub}/*", "t/{}/*", "t/{sub", "t/sub}", "t/*/{sub}", ""] {
            assert!(pattern.parse::<Pattern>().is_err(), "{pattern}");
        }
    }
}
