//! The destinations that a policy allows.

use std::fmt;

use super::destinations::{Destination, authority};
use primitives::selector::Pattern;

/// Stricter than a search, in which `*.corp.example` also matches `https://other.example/a.corp.example`.
#[derive(Debug)]
pub struct Allowlist(Vec<Entry>);

#[derive(Debug)]
struct Entry {
    /// For the host, or the host and port.
    host: Pattern,
    /// For the whole address, if the glob has a scheme or a path.
    address: Option<Pattern>,
}

/// An exporter that is not known to send to allowed destinations only.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stray {
    pub exporter: String,
    /// Without secrets. `None` if the config does not show where it sends.
    pub address: Option<String>,
}

impl Allowlist {
    /// A glob that is too complex to compile allows nothing.
    pub fn new(globs: &[String]) -> Self {
        let entry = |glob: &String| {
            let glob = glob.trim().to_lowercase();
            Some(match glob.contains('/') {
                true => Entry {
                    host: Pattern::glob(authority(&glob).to_owned())?,
                    address: Some(Pattern::glob(glob)?),
                },
                false => Entry {
                    host: Pattern::glob(glob)?,
                    address: None,
                },
            })
        };
        Allowlist(globs.iter().filter_map(entry).collect())
    }

    /// `None` if the answer depends on a part of the address that only the agent knows.
    pub(crate) fn allows(&self, destination: &Destination) -> Option<bool> {
        if !destination.has_known_host() {
            return None;
        }
        let mut answer = Some(false);
        for entry in self.0.iter().filter(|it| destination.is_at(&it.host)) {
            match &entry.address {
                None => return Some(true),
                Some(_) if !destination.is_known() => answer = None,
                Some(glob) if glob.matches(destination.address()) => return Some(true),
                Some(_) => {}
            }
        }
        answer
    }
}

impl fmt::Display for Stray {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let exporter = &self.exporter;
        match &self.address {
            Some(address) => write!(
                f,
                "exporter {exporter} sends to {address}, which is not an allowed destination"
            ),
            None => write!(
                f,
                "the config does not show where exporter {exporter} sends"
            ),
        }
    }
}
