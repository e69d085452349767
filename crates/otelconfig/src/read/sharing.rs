//! Which words of an effective config can be kept with its agent, so that similar agents share the rest.
//!
//! Searches, policies and previews read the shared part once for all of those agents. A word that could change their answer
//! must therefore stay in it.
//!
//! | Scalar | Placeholder for |
//! |---|---|
//! | The delivered config spells it out | Nothing, so drift and overlays are judged on the real value |
//! | An exporter's destination | Nothing, so each distinct value has a body of its own |
//! | The delivered config has a reference there, or the Supervisor writes it | Every word |
//! | A default, or from a local file | IP addresses, hexadecimal IDs, and the values of settings such as `node` or `k8s.pod.name` |

use std::net::IpAddr;

use crate::read::model::Kind;
use crate::read::search::destinations::decides_destination;
use crate::read::spelling::is_unresolved;
use crate::value::{Path, Segment, Value};

/// What a preview shows for a value that each agent has for itself.
pub const OWN: &str = "(own)";

/// From this length on, hexadecimal digits are an ID and not a quantity.
const ID_BYTES_MIN: usize = 16;

/// Words in the name of a setting whose value names the agent's machine or pod.
const HOST_WORDS: [&str; 5] = ["host", "hostname", "instance", "node", "pod"];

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

    /// Whether a word in which two agents differ is kept with each. `is_name` says that it is likely to name the agent.
    ///
    /// A preview shows such a word as `(own)`, so one that many agents may have, such as `zone-1`, is not.
    pub fn is_kept_with_agent(self, word: &str, is_name: bool) -> bool {
        match self {
            Scalar::Delivered | Scalar::Destination => false,
            Scalar::OfHost => true,
            Scalar::Other => is_name || is_address_or_id(word),
        }
    }
}

/// Whether the setting is called like `node`, or is the value in `{key: k8s.pod.name, value: …}`.
pub fn names_the_host(config: &Value, path: &Path) -> bool {
    let [parents @ .., Segment::Key(key)] = path.segments() else {
        return false;
    };
    let parent = parents
        .iter()
        .try_fold(config, |node, segment| match segment {
            Segment::Key(key) => node.at(&[key]),
            Segment::Index(at) => node.as_list()?.get(*at),
        });
    let beside = ["key", "name"].map(|it| parent?.at(&[it])?.as_str().filter(|_| key == "value"));
    let name = beside.into_iter().flatten().next().unwrap_or(key);
    let mut words = name
        .rsplit(['.', '_'])
        .skip_while(|it| matches!(*it, "name" | "id"));
    words.next().is_some_and(|it| HOST_WORDS.contains(&it)) && !name.contains("_per_")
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

/// Unlike `0.0.0.0`, which is the same address on every host.
fn is_address_or_id(word: &str) -> bool {
    match word.parse::<IpAddr>() {
        Ok(address) => !address.is_unspecified() && !matches!(word, "127.0.0.1" | "::1"),
        Err(_) => {
            word.len() >= ID_BYTES_MIN
                && word.bytes().all(|it| it.is_ascii_hexdigit() || it == b'-')
        }
    }
}
