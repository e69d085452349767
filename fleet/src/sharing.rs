//! Which words of an effective config can be kept with its agent, so that similar agents share the rest.
//!
//! Searches, policies and previews read the shared part once for all of those agents. A word that could change their answer
//! must therefore stay in it.

use std::net::IpAddr;

use crate::components::Kind;
use crate::search::destinations::decides_destination;
use crate::spelling::is_unresolved;
use crate::value::{Path, Segment, Value};

/// From this length on, a word that starts with a digit is an ID and not a quantity.
const ID_BYTES_MIN: usize = 16;

/// What one scalar of a reported config is to its readers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scalar {
    /// The delivered config spells it out, so drift and overlays depend on all of it.
    Delivered,
    /// It says where data goes.
    Destination,
    /// The Supervisor writes it, or the delivered config leaves it to the host.
    OfHost,
    /// A default, or from a local file.
    Other,
}

impl Scalar {
    /// `delivered` is null for an agent without a config. `None` if the scalar is no setting of a component or of the
    /// collector's telemetry.
    pub fn at(path: &Path, delivered: &Value) -> Option<Self> {
        let keys = path.segments().iter().filter_map(|it| match it {
            Segment::Key(key) => Some(key.as_str()),
            Segment::Index(_) => None,
        });
        let keys: Vec<&str> = keys.collect();
        match keys[..] {
            _ if keys.iter().any(|it| it.contains("::")) => None,
            ["extensions", "opamp", _, ..] | ["service", "telemetry", "resource", ..] => {
                Some(Scalar::OfHost)
            }
            ["service", "telemetry", ..] if keys.contains(&"periodic") => Some(Scalar::Destination),
            ["service", "telemetry", _, ..] => Some(Scalar::Other),
            [section, _, _, ..] => {
                let is_exporter = Kind::of_section(section)? == Kind::Exporter;
                Some(match by_delivery(path.segments(), delivered) {
                    Scalar::Delivered => Scalar::Delivered,
                    _ if is_exporter && keys[2..].iter().any(|it| decides_destination(it)) => {
                        Scalar::Destination
                    }
                    other => other,
                })
            }
            _ => None,
        }
    }

    /// Whether a word in which two agents differ is kept with each. `is_own` says that it is the agent's name or ID.
    pub fn is_kept_with_agent(self, word: &str, is_own: bool) -> bool {
        match self {
            Scalar::Delivered => false,
            Scalar::Destination => is_own,
            Scalar::OfHost => true,
            Scalar::Other => is_own || names_a_host(word),
        }
    }
}

fn by_delivery(path: &[Segment], delivered: &Value) -> Scalar {
    let below = match (delivered, path) {
        (Value::Null, _) => None,
        (Value::Map(map), [Segment::Key(key), ..]) => map.get(key),
        (Value::List(list), [Segment::Index(at), ..]) => list.get(*at),
        // The end of the path, or a shorthand that the collector has expanded.
        _ if delivered.leaves().iter().any(|(_, it)| is_unresolved(it)) => return Scalar::OfHost,
        _ => return Scalar::Delivered,
    };
    below.map_or(Scalar::Other, |it| by_delivery(&path[1..], it))
}

/// An address, or a name such as `node-7`, unlike `5s`, `gzip` or `0.0.0.0`.
fn names_a_host(word: &str) -> bool {
    if let Ok(address) = word.parse::<IpAddr>() {
        return !address.is_unspecified() && !matches!(word, "127.0.0.1" | "::1");
    }
    let is_name = word.starts_with(|c: char| c.is_ascii_alphabetic())
        && word.contains(|c: char| c.is_ascii_digit() || c == '-' || c == '.');
    is_name || word.len() >= ID_BYTES_MIN && word.contains(|c: char| c.is_ascii_digit())
}
