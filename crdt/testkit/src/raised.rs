//! [`Raised`]: an error of a type in another process, with its origin and its stack.

use std::fmt;

const RAISED: &str = "\nraised: ";
const FRAME: &str = "\nat ";

/// An error of a type in another process. It reaches the kit as a text, in a panic or from an invariant.
#[derive(Clone, Debug)]
pub struct Raised<'a> {
    /// What the error says.
    pub message: &'a str,
    /// The type of the error and the line of the user's code, which make up the identity of the failure.
    pub origin: Option<&'a str>,
    /// The frames of its stack, the innermost first.
    pub stack: Vec<&'a str>,
}

impl<'a> Raised<'a> {
    /// Reads what `Display` has written. Any other text is only a message.
    pub(super) fn parse(text: &'a str) -> Self {
        let Some((message, details)) = text.split_once(RAISED) else {
            return Raised { message: text, origin: None, stack: Vec::new() };
        };
        let mut lines = details.split(FRAME);
        Raised { message, origin: lines.next(), stack: lines.collect() }
    }
}

impl fmt::Display for Raised<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.message)?;
        let Some(origin) = self.origin else { return Ok(()) };
        write!(f, "{RAISED}{origin}")?;
        self.stack.iter().try_for_each(|frame| write!(f, "{FRAME}{frame}"))
    }
}
