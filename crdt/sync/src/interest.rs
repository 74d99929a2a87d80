//! [`Interest`]: a set of documents, given by names and prefixes, that a peer wants, carries or may access.

use crdt_core::util::sort::LeanSort;

use crate::DocId;
use crate::anti_entropy::reconcile;

/// The documents that a peer wants to receive. A daemon carries exactly these.
///
/// ```
/// use crdt::sync::Interest;
/// let mine = Interest { prefixes: vec!["mine/".into()], names: vec!["shared/menu".parse()?] };
/// assert!(mine.includes(&"mine/todo".parse()?) && mine.includes(&"shared/menu".parse()?));
/// assert!(!mine.includes(&"shared/other".parse()?));
/// # Ok::<(), crdt::sync::BadDocId>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Interest {
    /// Documents whose names start with one of these; the empty prefix includes all.
    pub prefixes: Vec<String>,
    /// Documents with exactly these names.
    pub names: Vec<DocId>,
}

impl Interest {
    /// One document.
    ///
    /// ```
    /// # use crdt::sync::Interest;
    /// let interest = Interest::one("notes/a".parse()?);
    /// assert!(interest.includes(&"notes/a".parse()?) && !interest.includes(&"notes/b".parse()?));
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn one(doc: DocId) -> Self {
        Interest { prefixes: Vec::new(), names: vec![doc] }
    }

    /// All documents.
    ///
    /// ```
    /// # use crdt::sync::Interest;
    /// assert!(Interest::everything().includes(&"notes/a".parse()?));
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn everything() -> Self {
        Interest { prefixes: vec![String::new()], names: vec![] }
    }

    /// Whether it includes a document.
    ///
    /// ```
    /// use crdt::sync::Interest;
    /// let notes = Interest { prefixes: vec!["notes/".into()], names: vec![] };
    /// assert!(notes.includes(&"notes/a".parse().unwrap()));
    /// assert!(!notes.includes(&"todo".parse().unwrap()));
    /// ```
    pub fn includes(&self, doc: &DocId) -> bool {
        self.prefixes.iter().any(|p| doc.as_str().starts_with(p.as_str())) || self.names.contains(doc)
    }

    /// Whether it includes everything in another interest.
    ///
    /// ```
    /// use crdt::sync::Interest;
    /// let notes = Interest { prefixes: vec!["notes/".into()], names: vec![] };
    /// assert!(Interest::everything().includes_all(&notes) && notes.includes_all(&Interest::one("notes/a".parse()?)));
    /// assert!(!notes.includes_all(&Interest::everything()));
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn includes_all(&self, other: &Interest) -> bool {
        let begins = |prefix: &String| self.prefixes.iter().any(|own| prefix.starts_with(own.as_str()));
        other.prefixes.iter().all(begins) && other.names.iter().all(|name| self.includes(name))
    }

    /// The intersection; the same from either side.
    ///
    /// ```
    /// use crdt::sync::Interest;
    /// let notes = Interest { prefixes: vec!["notes/".into()], names: vec!["menu".parse()?] };
    /// let mine = Interest { prefixes: vec!["notes/mine/".into(), "m".into()], names: vec![] };
    /// assert_eq!(notes.meet(&mine), Interest { prefixes: vec!["notes/mine/".into()], names: vec!["menu".parse()?] });
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn meet(&self, other: &Interest) -> Interest {
        let within =
            |prefix: &&String, of: &Interest| of.prefixes.iter().any(|p| prefix.starts_with(p.as_str()));
        let prefixes = self.prefixes.iter().filter(|prefix| within(prefix, other));
        let prefixes = prefixes.chain(other.prefixes.iter().filter(|prefix| within(prefix, self)));
        let names = self.names.iter().filter(|name| other.includes(name));
        let names = names.chain(other.names.iter().filter(|name| self.includes(name)));
        Interest { prefixes: prefixes.cloned().collect(), names: names.cloned().collect() }.sorted()
    }

    /// Its prefixes without those that start with another one, in order: no document has two of these.
    ///
    /// ```
    /// use crdt::sync::Interest;
    /// let prefixes = ["notes/ada/", "todo/", "notes/"].map(String::from).to_vec();
    /// assert_eq!(Interest { prefixes, names: vec![] }.outermost(), ["notes/", "todo/"]);
    /// ```
    pub fn outermost(&self) -> Vec<&str> {
        let mut prefixes: Vec<&str> = self.prefixes.iter().map(String::as_str).collect();
        prefixes.lean_sort_unstable();
        prefixes.dedup_by(|later, outer| later.starts_with(*outer));
        prefixes
    }

    /// The part of it that another interest does not include.
    pub(crate) fn beyond(&self, other: &Interest) -> Interest {
        let begins = |prefix: &&String| !other.prefixes.iter().any(|own| prefix.starts_with(own.as_str()));
        let prefixes = self.prefixes.iter().filter(begins).cloned().collect();
        let names = self.names.iter().filter(|name| !other.includes(name)).cloned().collect();
        Interest { prefixes, names }
    }

    /// The union.
    ///
    /// ```
    /// use crdt::sync::Interest;
    /// let [a, b] = ["notes/a", "notes/b"].map(|name| Interest::one(name.parse().unwrap()));
    /// assert!(a.join(&b).includes_all(&a) && a.join(&b).includes_all(&b));
    /// ```
    pub fn join(&self, other: &Interest) -> Interest {
        let prefixes = self.prefixes.iter().chain(&other.prefixes).cloned().collect();
        let names = self.names.iter().chain(&other.names).cloned().collect();
        Interest { prefixes, names }.sorted()
    }

    /// A fingerprint of a sorted interest, as [`meet`](Self::meet) returns it.
    pub(crate) fn fingerprint(&self) -> u64 {
        let names = self.names.iter().map(DocId::as_str);
        let parts: Vec<&str> = self.prefixes.iter().map(String::as_str).chain(["\0"]).chain(names).collect();
        reconcile::key(&parts.join("\n"))[0]
    }

    /// Sorted, without duplicates.
    fn sorted(mut self) -> Interest {
        self.prefixes.lean_sort_unstable();
        self.prefixes.dedup();
        self.names.lean_sort_unstable();
        self.names.dedup();
        self
    }
}
