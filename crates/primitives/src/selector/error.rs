//! What is wrong with a selector's text, and where.

use std::fmt;

/// How much of the text a message shows.
const SHOWN_CHARS: usize = 80;
/// How much of the text after the error a message shows.
const NEAR_CHARS: usize = 16;

/// The text is no selector. `Display` is one line with the position and the way out.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct Error {
    /// The whole text.
    pub text: String,
    /// Byte of `text` where it went wrong; its length at the end. Always between two characters.
    pub at: usize,
    /// What would have been right there.
    pub expected: String,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown: String = self.text.chars().take(SHOWN_CHARS).collect();
        let more = if shown.len() < self.text.len() {
            "…"
        } else {
            ""
        };
        write!(f, "invalid selector `{}{more}`", one_line(&shown))?;
        match self.text.get(self.at..).filter(|_| self.at > 0) {
            None => f.write_str(": ")?,
            Some("") => f.write_str(" at the end: ")?,
            Some(rest) => {
                let near: String = rest.chars().take(NEAR_CHARS).collect();
                write!(f, " near `{}`: ", one_line(&near))?;
            }
        }
        f.write_str(&self.expected)
    }
}

fn one_line(text: &str) -> String {
    text.replace(char::is_control, " ")
}
