//! Where a config would send a secret.

use std::collections::BTreeSet;

use super::{OPENING, may_refer, named_in};
use crate::add::variables::placeholders;
use crate::read::model::{EXTENSIONS, Kind, write};
use crate::read::redact::literal_secrets;
use crate::read::search::Allowlist;
use crate::read::search::destinations::{self, Destination, Purpose};
use crate::read::spelling::has_reference;
use crate::value::{Path, Segment, Value};

/// Among a secret's hosts, it also allows those that a config does not show.
const ANY_HOST: &str = "*";

/// A reference that must not be filled in.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Misuse {
    #[error(
        "`{0}` has an invalid reference to a secret: write ${{secret:NAME}} in a value, outside any other reference"
    )]
    Malformed(Path),
    #[error(
        "`{0}` uses secret {1}, which only an exporter, or an authenticator that only exporters use, can do"
    )]
    Misplaced(Path, String),
    #[error("`{path}` would send secret {secret} to {host}, but it is only for {}: an admin can change that with `muster secrets set {secret} --for HOST`", allowed.join(", "))]
    OtherHost {
        path: Path,
        secret: String,
        host: String,
        allowed: Vec<String>,
    },
    #[error(
        "`{0}` uses secret {1}, but the config does not show which host gets it: write out the exporter's address, or have an admin run `muster secrets set {1} --for '*'`"
    )]
    UnknownHost(Path, String),
}

/// A key that is written in a config, and that a secret could replace.
pub struct Literal {
    pub path: Path,
    /// The ID of its exporter or authenticator.
    pub component: String,
    pub value: String,
    /// Those that get it, with their ports.
    pub hosts: BTreeSet<String>,
}

/// `hosts` has the globs of a secret. A secret for which it returns `None` is not judged.
pub fn misuses<'h>(config: &Value, hosts: impl Fn(&str) -> Option<&'h [String]>) -> Vec<Misuse> {
    let mut found = Vec::new();
    for (path, value) in config.leaves() {
        let text = value.as_str().unwrap_or_default();
        let is_in_key = |it: &Segment| matches!(it, Segment::Key(key) if may_refer(key));
        if path.segments().iter().any(is_in_key) {
            found.push(Misuse::Malformed(path.clone()));
        }

        for placeholder in placeholders(text, OPENING) {
            // Inside a reference such as `${https://…}`, the value would become part of another address.
            let placeholder =
                placeholder.filter(|it| !is_inside_reference(&text[..it.range.start]));
            found.extend(match placeholder {
                Some(it) => {
                    hosts(it.name).and_then(|allowed| misuse(config, &path, it.name, allowed))
                }
                None => Some(Misuse::Malformed(path.clone())),
            });
        }
    }
    found
}

fn is_inside_reference(before: &str) -> bool {
    let open = |depth: usize, (_, sign)| match sign {
        "{" => depth + 1,
        _ => depth.saturating_sub(1),
    };
    let first = before.find("${").unwrap_or(before.len());
    before[first..].match_indices(['{', '}']).fold(0, open) > 0
}

fn misuse(config: &Value, path: &Path, secret: &str, allowed: &[String]) -> Option<Misuse> {
    let (path, secret) = (path.clone(), secret.to_owned());
    let Some(receivers) = receivers(config, &path) else {
        return Some(Misuse::Misplaced(path, secret));
    };
    if allowed.iter().any(|it| it == ANY_HOST) {
        return None;
    }

    let allowlist = Allowlist::new(allowed);
    let stray = receivers
        .iter()
        .find(|it| allowlist.allows(it) != Some(true))?;
    Some(match stray.host() {
        Some(host) => Misuse::OtherHost {
            path,
            secret,
            host,
            allowed: allowed.to_vec(),
        },
        None => Misuse::UnknownHost(path, secret),
    })
}

/// The destinations that get the setting at this path. `None` unless each of its [`exporters`] has one.
fn receivers(config: &Value, path: &Path) -> Option<Vec<Destination>> {
    let mut all = match component(path)? {
        (Kind::Extension, id) => destinations::of_extension(config, id),
        _ => vec![],
    };
    for id in exporters(config, path)? {
        all.extend(Some(destinations::of(config, &id)).filter(|it| !it.is_empty())?);
    }
    all.retain(|it| it.purpose != Purpose::Unclear);
    Some(all)
}

/// The IDs of the exporters that send the setting at this path. `None` unless it belongs to an exporter, or to an
/// authenticator that only exporters use.
fn exporters(config: &Value, path: &Path) -> Option<Vec<String>> {
    let (kind, id) = component(path)?;
    if kind != Kind::Extension {
        return (kind == Kind::Exporter).then(|| vec![id.to_owned()]);
    }

    let started = Path::of(EXTENSIONS);
    let uses = config.leaves().into_iter();
    let uses = uses.filter(|(path, value)| {
        value.as_str() == Some(id) && !path.segments().starts_with(started.segments())
    });
    let exporter = |(path, _): (Path, _)| match (component(&path)?, path.segments()) {
        ((Kind::Exporter, id), [.., Segment::Key(key)]) if key == "authenticator" => {
            Some(id.to_owned())
        }
        _ => None,
    };
    uses.map(exporter)
        .collect::<Option<Vec<_>>>()
        .filter(|it| !it.is_empty())
}

/// The IDs of the exporters that send a secret.
pub fn senders(config: &Value, secret: &str) -> Vec<String> {
    let refers = |value: &Value| {
        value
            .as_str()
            .is_some_and(|it| named_in(it).any(|it| it == secret))
    };
    let settings = config
        .leaves()
        .into_iter()
        .filter(|(_, value)| refers(value));
    settings
        .filter_map(|(path, _)| exporters(config, &path))
        .flatten()
        .collect()
}

/// Takes the [`senders`] of a secret out of a config.
pub fn remove_exporters(config: &mut Value, secret: &str) {
    let ids = senders(config, secret);
    write::retain_components(config, Kind::Exporter, |id| ids.iter().all(|it| it != id));
}

fn component(path: &Path) -> Option<(Kind, &str)> {
    match path.segments() {
        [Segment::Key(section), Segment::Key(id), _, ..] => Some((Kind::of_section(section)?, id)),
        _ => None,
    }
}

/// The literal keys of a config's exporters and authenticators, if the config shows their hosts.
pub fn literals(config: &Value) -> Vec<Literal> {
    let literal = |path: Path| {
        let value = config
            .get(&path)?
            .as_str()
            .filter(|it| !has_reference(it))?;
        // An address must stay readable, or the config would no longer show the host.
        let is_address = matches!(path.segments(), [.., Segment::Key(key)] if destinations::decides_destination(key));
        let hosts = receivers(config, &path).filter(|_| !is_address)?;
        Some(Literal {
            component: component(&path)?.1.to_owned(),
            value: value.replace("$$", "$"),
            hosts: hosts.iter().map(Destination::host).collect::<Option<_>>()?,
            path,
        })
    };
    literal_secrets(config)
        .into_iter()
        .filter_map(literal)
        .collect()
}
