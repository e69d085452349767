//! The kinds of components, and the types in their IDs.
//!
//! Upstream has renamed many types to `lower_snake_case`, and newer builds accept both names. The renames only insert
//! underscores (`httpcheck` to `http_check`), except for the `otlp` exporter.

use std::borrow::Cow;
use std::fmt;

/// A kind of component; its config section and, in an agent's report, the top-level key is [`Kind::section`].
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub enum Kind {
    Receiver,
    Processor,
    Exporter,
    Extension,
    Connector,
}

impl Kind {
    pub const ALL: [Self; 5] = [
        Self::Receiver,
        Self::Processor,
        Self::Exporter,
        Self::Extension,
        Self::Connector,
    ];

    /// The lists of a pipeline, in the order in which records pass them.
    pub const STAGES: [Self; 3] = [Self::Receiver, Self::Processor, Self::Exporter];

    /// The section of a config that defines components of this kind.
    pub const fn section(self) -> &'static str {
        match self {
            Self::Receiver => "receivers",
            Self::Processor => "processors",
            Self::Exporter => "exporters",
            Self::Extension => "extensions",
            Self::Connector => "connectors",
        }
    }

    /// The kind of a section; `None` for any other key.
    pub fn of_section(section: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.section() == section)
    }
}

impl fmt::Display for Kind {
    /// In the singular: `processor`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.section().trim_end_matches('s'))
    }
}

/// The type of a component id: `otlp` of `otlp/backend`.
pub fn type_of(id: &str) -> &str {
    let end = id.bytes().position(|it| it == b'/');
    id[..end.unwrap_or(id.len())].trim()
}

/// True if both are names of one component type, deprecated or not.
pub fn is_same_type(kind: Kind, one: &str, other: &str) -> bool {
    canonical_type(kind, one) == canonical_type(kind, other)
}

/// The same text for every name of one type. Each export of own metrics needs several, so it allocates only if it has to.
pub fn canonical_type(kind: Kind, name: &str) -> Cow<'_, str> {
    match (kind, name) {
        (Kind::Exporter, "otlp") => "otlpgrpc".into(),
        _ if name.contains('_') => name.replace('_', "").into(),
        _ => name.into(),
    }
}

/// Whether `old` can be the deprecated name of `new`.
pub(crate) fn is_renamed(kind: Kind, old: &str, new: &str) -> bool {
    old.len() < new.len()
        && old.bytes().next() == new.bytes().next()
        && canonical_type(kind, old) == canonical_type(kind, new)
}
