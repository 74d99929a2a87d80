//! [`ETag`]: a short name for a version of a document, and [`Preconditions`], the conditions that refer to one.

use crdt::VersionVector;
use serde::{Deserialize, Serialize};

use super::refusal::Refusal;
use crate::bases::tag_of;

/// What the tag of the native form has after that of the JSON form.
const NATIVE_SUFFIX: &str = ".native";

/// An entity tag, without its quotes. It depends only on the version, so all daemons agree on it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ETag(String);

impl ETag {
    /// The tag of the JSON form.
    pub fn of(version: &VersionVector) -> Self {
        ETag(tag_of(version))
    }

    /// The tag of the same version in its native form.
    pub fn native(self) -> Self {
        ETag(self.0 + NATIVE_SUFFIX)
    }

    /// Parses a tag, and removes what compressing proxies add: nginx's `W/` and Apache's `-gzip`. Quotes are optional.
    pub fn parse(text: &str) -> Self {
        let tag = text.trim_prefix("W/").trim_matches('"');
        ETag(tag.split('-').next().unwrap_or_default().to_owned())
    }

    /// The part that names the version, whichever form the tag is for.
    pub fn version_tag(&self) -> &str {
        self.0.trim_end_matches(NATIVE_SUFFIX)
    }

    fn is_same_version(&self, other: &ETag) -> bool {
        self.version_tag() == other.version_tag()
    }

    /// The tag in quotes, as a header has it.
    pub fn quoted(&self) -> String {
        format!("\"{}\"", self.0)
    }
}

/// The value of `If-Match` or `If-None-Match`.
#[derive(Clone, Debug)]
enum Tags {
    /// `*`, which matches a document that has at least one edit.
    Any,
    Listed(Vec<ETag>),
}

impl Tags {
    fn of(tags: Vec<ETag>) -> Self {
        if tags.iter().any(|tag| tag.0 == "*") { Tags::Any } else { Tags::Listed(tags) }
    }

    fn include(&self, version: &VersionVector) -> bool {
        match self {
            Tags::Any => !version.is_empty(),
            Tags::Listed(tags) => {
                let current = ETag::of(version);
                tags.iter().any(|tag| tag.is_same_version(&current))
            }
        }
    }
}

/// The conditions of a request on the version of its document. A missing document has the empty version.
#[derive(Clone, Debug)]
pub struct Preconditions {
    if_match: Option<Tags>,
    if_none_match: Option<Tags>,
}

impl Preconditions {
    /// Takes the tags of each header that the request has.
    pub fn new(if_match: Option<Vec<ETag>>, if_none_match: Option<Vec<ETag>>) -> Self {
        Preconditions { if_match: if_match.map(Tags::of), if_none_match: if_none_match.map(Tags::of) }
    }

    /// Whether the request has neither header.
    pub fn is_empty(&self) -> bool {
        self.if_match.is_none() && self.if_none_match.is_none()
    }

    /// Checks `If-Match`.
    pub fn check_read(&self, version: &VersionVector) -> Result<(), Refusal> {
        match &self.if_match {
            Some(tags) if !tags.include(version) && version.is_empty() => {
                Err(Refusal::OtherVersion("the document does not exist, but the request has If-Match"))
            }
            Some(tags) if !tags.include(version) => Err(Refusal::OtherVersion(
                "the document's version is not the one in If-Match; read the document again",
            )),
            _ => Ok(()),
        }
    }

    /// Checks `If-Match` and `If-None-Match`. The tags of both forms count.
    pub fn check_write(&self, version: &VersionVector) -> Result<(), Refusal> {
        self.check_read(version)?;
        match &self.if_none_match {
            Some(Tags::Any) if !version.is_empty() => {
                Err(Refusal::OtherVersion("the document already exists"))
            }
            Some(tags) if tags.include(version) => {
                Err(Refusal::OtherVersion("the document has the version in If-None-Match"))
            }
            _ => Ok(()),
        }
    }

    /// Whether `If-None-Match` says that the client has the response with this tag.
    pub fn is_cached(&self, current: &ETag) -> bool {
        self.if_none_match.as_ref().is_some_and(|tags| match tags {
            Tags::Any => true,
            Tags::Listed(tags) => tags.contains(current),
        })
    }
}

#[cfg(test)]
mod tests {
    use crdt::ReplicaId;

    use super::*;

    /// Daemons of different releases must agree on the tag of a version.
    #[test]
    fn the_tag_of_a_version_stays() {
        let version: VersionVector = [(ReplicaId::from_u128(7), 3)].into_iter().collect();
        assert_eq!(ETag::of(&version).0, "71f11d4a7a5da0dd5649139d");
    }
}
