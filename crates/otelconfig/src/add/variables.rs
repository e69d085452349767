//! A family's table of values for `${var:NAME}`, with one row for each site.
//!
//! What an agent reports only chooses a row. It is never written into a config.

mod mask;
mod references;
mod secrets;

use std::collections::BTreeMap;

use primitives::wording::first_few;

pub use mask::Mask;
pub(crate) use references::placeholders;
pub use references::{BadReference, Reference, is_name, may_refer, references, substitute};
pub use secrets::Secrets;

/// Not counting the default row.
pub const ROWS_MAX: usize = 1_000;

/// The key of the default row. No other row can have it.
pub const DEFAULT_KEY: &str = "";

/// One row's values, by variable name.
pub type Values = BTreeMap<String, String>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Variables {
    /// The attribute, or `label:KEY`, whose value chooses an agent's row.
    pub by: String,
    /// By key.
    pub rows: BTreeMap<String, Values>,
    /// For agents without a row. Other rows do not inherit from it.
    pub default: Option<Values>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the family's variables have no row `{0}`")]
pub struct UnknownRow(pub String);

impl Variables {
    /// Every row with its key, the default row last.
    pub fn all(&self) -> impl Iterator<Item = (&str, &Values)> {
        let rows = self.rows.iter().map(|(key, values)| (key.as_str(), values));
        rows.chain(self.default.iter().map(|values| (DEFAULT_KEY, values)))
    }

    /// The values for agents with this key.
    pub fn values(&self, key: &str) -> Option<&Values> {
        self.rows.get(key).or(self.default.as_ref())
    }

    /// The row that an operator names. An empty key means the default row, or else the first.
    pub fn named(&self, key: &str) -> Result<&Values, UnknownRow> {
        let found = match key {
            DEFAULT_KEY => self.default.as_ref().or(self.rows.values().next()),
            key => self.rows.get(key),
        };
        found.ok_or_else(|| UnknownRow(key.to_owned()))
    }
}

/// A row as messages name it.
pub fn row_name(key: &str) -> String {
    match key {
        DEFAULT_KEY => "the default row".to_owned(),
        key => format!("row `{key}`"),
    }
}

/// Names the first three rows and counts the others.
pub fn row_names(keys: &[&str]) -> String {
    first_few(keys.iter().map(|key| row_name(key)), 3)
}

#[cfg(test)]
mod tests;
