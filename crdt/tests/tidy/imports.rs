//! Finds a cycle among the top modules of a crate. It reads tokens, so comments and strings do not count.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use proc_macro2::{Delimiter, Group, TokenStream, TokenTree};

/// The top modules along a cycle in the crate with this root file, if there is one.
pub(crate) fn cycle(root: &Path) -> Option<Vec<String>> {
    let mut found = Found::default();
    found.scan(read(root), root.parent().unwrap(), &[]);
    let mut imports: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (module, name) in &found.mentions {
        let others = found.modules_behind(name).filter(|other| other != module);
        imports.entry(module).or_default().extend(others);
    }
    // A breadth-first search, so that the cycle is a shortest one.
    let mut paths: Vec<Vec<&str>> = imports.keys().map(|module| vec![*module]).collect();
    let mut reached = BTreeSet::new();
    while !paths.is_empty() {
        for path in std::mem::take(&mut paths) {
            for next in imports.get(path[path.len() - 1]).into_iter().flatten() {
                let longer = [&path[..], &[next]].concat();
                if *next == path[0] {
                    return Some(longer.into_iter().map(String::from).collect());
                }
                paths.extend(reached.insert((path[0], *next)).then_some(longer));
            }
        }
    }
    None
}

#[derive(Default)]
struct Found {
    modules: BTreeSet<String>,
    /// The names that the root imports or re-exports, each with the module that it comes from.
    root_imports: Vec<(String, String)>,
    /// Each top module, with the names in the root that its code mentions.
    mentions: BTreeSet<(String, String)>,
}

impl Found {
    /// The top modules that a name in the root may stand for. A glob may stand for anything.
    fn modules_behind<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let is_module = self.modules.contains(name);
        self.modules.iter().map(String::as_str).filter(move |module| {
            let provides =
                |(import, from): &(String, String)| from == module && (import == name || import == "*");
            name == *module || name == "*" || !is_module && self.root_imports.iter().any(provides)
        })
    }

    /// Scans code of `module`, whose submodules have their files in `dir`.
    fn scan(&mut self, code: TokenStream, dir: &Path, module: &[String]) {
        let mut tokens = code.into_iter().peekable();
        while let Some(token) = tokens.next() {
            match token {
                TokenTree::Group(group) if is_test_attribute(&group) => _ = tokens.find(ends_item),
                TokenTree::Group(group) => self.scan(group.stream(), dir, module),
                TokenTree::Ident(word) if word == "mod" => {
                    let name = tokens.next().unwrap().to_string();
                    let dir = dir.join(&name);
                    let files = [dir.with_extension("rs"), dir.join("mod.rs")];
                    let code = match tokens.next() {
                        Some(TokenTree::Group(inline)) => inline.stream(),
                        _ => read(files.iter().find(|file| file.exists()).unwrap_or(&files[0])),
                    };
                    self.modules.extend(module.is_empty().then(|| name.clone()));
                    self.scan(code, &dir, &[module, &[name]].concat());
                }
                TokenTree::Ident(word) if word == "use" => {
                    let tree = tokens.by_ref().take_while(|token| token.to_string() != ";");
                    paths(&[], tree.collect()).iter().for_each(|path| self.note(module, path));
                }
                TokenTree::Ident(word) if word == "crate" || word == "super" => {
                    let mut path = vec![word.to_string()];
                    while tokens.next_if(is_colon).and_then(|_| tokens.next_if(is_colon)).is_some() {
                        path.extend(tokens.next().map(|segment| segment.to_string()));
                    }
                    self.note(module, &path);
                }
                _ => {}
            }
        }
    }

    /// Records a path that is written in `module`.
    fn note(&mut self, module: &[String], path: &[String]) {
        let mut absolute = module.to_vec();
        for segment in path {
            match segment.as_str() {
                "crate" => absolute.clear(),
                "super" => _ = absolute.pop(),
                "self" => {}
                _ => absolute.push(segment.clone()),
            }
        }
        let (Some(first), Some(last)) = (absolute.first(), absolute.last()) else { return };
        match module.first() {
            Some(top) => _ = self.mentions.insert((top.clone(), first.clone())),
            None => self.root_imports.push((last.clone(), first.clone())),
        }
    }
}

/// Expands the tree of a `use` into its paths. A new name after `as` becomes the last segment.
fn paths(prefix: &[String], tree: Vec<TokenTree>) -> Vec<Vec<String>> {
    let expand = |branch: &[TokenTree]| {
        let mut path = prefix.to_vec();
        for token in branch.iter().filter(|token| !is_colon(token) && token.to_string() != "$") {
            match token {
                TokenTree::Group(group) => return paths(&path, group.stream().into_iter().collect()),
                segment => path.push(segment.to_string()),
            }
        }
        vec![path]
    };
    tree.split(|token| token.to_string() == ",")
        .filter(|branch| !branch.is_empty())
        .flat_map(expand)
        .collect()
}

fn read(file: &Path) -> TokenStream {
    std::fs::read_to_string(file)
        .unwrap_or_else(|error| panic!("{}: {error}", file.display()))
        .parse()
        .unwrap()
}

fn is_colon(token: &TokenTree) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == ':')
}

/// Whether an attribute keeps its item out of an ordinary build.
fn is_test_attribute(group: &Group) -> bool {
    let text = group.to_string().replace(' ', "");
    ["[cfg(test)]", "[cfg(all(test,", "[cfg(doc)]"].iter().any(|start| text.starts_with(start))
}

fn ends_item(token: &TokenTree) -> bool {
    matches!(token, TokenTree::Group(group) if group.delimiter() == Delimiter::Brace)
        || token.to_string() == ";"
}

#[test]
fn imports_count_in_every_spelling_but_not_in_comments_or_tests() {
    let has_cycle = |code: &str| {
        let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join("imports.rs");
        let source = format!("pub use a::{{A, B as C}}; mod a {{ use crate::b; }} mod b {{ {code}\n }}");
        std::fs::write(&root, source).unwrap();
        cycle(&root).is_some()
    };
    assert!(has_cycle("use crate::{x, a::A};"));
    assert!(has_cycle("mod inner { fn f() { super::super::a::f() } }"));
    assert!(has_cycle("use crate::A;") && has_cycle("type T = super::C;") && has_cycle("use super::*;"));
    assert!(!has_cycle("mod inner { use super::a; } // use crate::a;"));
    assert!(!has_cycle("#[cfg(test)] mod tests { use crate::a; }"));
}
