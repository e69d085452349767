//! Reads host lists as people save them. Where a file could mean two things, it is refused with the fix.

mod json;
mod rows;
mod table;

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;

use fleet::coverage::{Host, normalise};
use primitives::wording::{plural, thousands};
use proto::api::{HostListFile, HostListFormat};
use proto::operator::HOST_LIST_BYTES_MAX;

/// Hosts in one list.
pub const HOSTS_MAX: usize = 100_000;
const ENVIRONMENT_BYTES_MAX: usize = 63;
const ENVIRONMENTS_SHOWN: usize = 10;
/// Of a value that is kept while a file is read: more than any host name or environment.
const VALUE_BYTES_MAX: usize = 300;
/// How databases and command-line tools write a missing value.
const NULLS: [&str; 8] = ["", "-", "\\n", "null", "none", "<none>", "n/a", "#n/a"];

/// A parsed file.
#[derive(Debug, Default)]
pub struct HostList {
    pub hosts: Vec<Host>,
    pub format: HostListFormat,
    /// The decisions that the reader made.
    pub notes: Vec<String>,
}

/// A host as the file has it.
struct Entry {
    /// Such as `line 3`.
    place: String,
    name: String,
    environment: String,
}

/// Parses a file. An error names the line, the cause and the fix.
pub fn parse(file: &HostListFile) -> Result<HostList, String> {
    if file.content.len() > HOST_LIST_BYTES_MAX {
        return Err(format!(
            "the file is larger than {} MiB: keep only the names, for example with `kubectl get nodes -o name`",
            HOST_LIST_BYTES_MAX >> 20
        ));
    }
    let text = cleaned(&proto::text::decode(&file.content).map_err(|error| error.to_string())?);
    if let Some(advice) = text.lines().find_map(other_format) {
        return Err(advice.to_owned());
    }
    let mut list = HostList::default();
    let is_preamble = |line: &&str| {
        line.trim().is_empty()
            || line.trim_start().starts_with('#')
            || line.trim_start().starts_with("//")
    };
    let preamble: usize = text
        .split_inclusive('\n')
        .take_while(is_preamble)
        .map(str::len)
        .sum();
    let body = text[preamble..].trim_end();
    let entries = match body.trim_start().starts_with(['{', '[']) {
        true => json::read(body, &file.environment_column, &mut list)?,
        false => table::read(&text, file, &mut list)?,
    };
    let mut seen: HashMap<String, usize> = HashMap::new();
    for Entry {
        place,
        name,
        environment,
    } in &entries
    {
        if is_null(name) {
            return Err(format!("{place} has no host name: add one, or remove it"));
        }
        let name = host_name(name).ok_or_else(|| {
            format!("{place}: {} is not a host name: correct or remove it, or choose another column with --host-column", quoted(name))
        })?;
        let environment = if is_null(environment) {
            ""
        } else {
            environment
        };
        let environment = environment_name(environment).map_err(|why| format!("{place}: {why}"))?;
        match seen.get(&name).map(|index| &list.hosts[*index].environment) {
            Some(first) if *first != environment => {
                return Err(format!(
                    "{place}: {name} is listed in both environment `{first}` and `{environment}`: keep one"
                ));
            }
            Some(_) => {}
            None => {
                seen.insert(name.clone(), list.hosts.len());
                list.hosts.push(Host { name, environment });
            }
        }
    }
    if list.hosts.is_empty() {
        return Err("the file lists no hosts".to_owned());
    }
    if list.hosts.len() > HOSTS_MAX {
        return Err(too_many());
    }
    let duplicates = (entries.len() - list.hosts.len()) as u64;
    list.notes
        .extend((duplicates > 0).then(|| format!("ignored {}", plural(duplicates, "duplicate"))));
    list.notes.extend(environments(&list.hosts));
    Ok(list)
}

/// Advice, if this line marks a file whose lines are not hosts.
fn other_format(line: &str) -> Option<&'static str> {
    let section = line
        .trim()
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'));
    let is_group = |name: &str| {
        name.starts_with(char::is_alphabetic)
            && name
                .chars()
                .all(|c| c.is_alphanumeric() || "_-:".contains(c))
    };
    if section.is_some_and(is_group) || matches!(line.trim(), "all:" | "children:" | "ungrouped:") {
        Some(
            "the file is an Ansible inventory: save the output of `ansible all -i FILE --list-hosts` instead",
        )
    } else if line.starts_with("-[ RECORD ") {
        Some("the file is psql's expanded output: run psql with --csv instead of -x")
    } else if line.starts_with("RESERVATIONS\t")
        || line.trim_start().starts_with("\"Reservations\":")
    {
        Some(
            "the file is the whole output of `aws ec2 describe-instances`: add `--query \
             'Reservations[].Instances[].PrivateDnsName' --output json`",
        )
    } else {
        None
    }
}

fn is_null(value: &str) -> bool {
    NULLS
        .iter()
        .any(|null| null.eq_ignore_ascii_case(value.trim()))
}

fn shortened(value: &str) -> &str {
    &value[..value.floor_char_boundary(VALUE_BYTES_MAX)]
}

/// Hosts by environment, which shows a misspelt one.
fn environments(hosts: &[Host]) -> Option<String> {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    for host in hosts {
        *counts.entry(&host.environment).or_default() += 1;
    }
    let show = |(name, count): (&&str, &u64)| match *name {
        "" => format!("{} without one", thousands(*count)),
        name => format!("{} in {name}", thousands(*count)),
    };
    let mut shown: Vec<String> = counts.iter().take(ENVIRONMENTS_SHOWN).map(show).collect();
    shown.extend((counts.len() > ENVIRONMENTS_SHOWN).then(|| "...".to_owned()));
    let has_any = counts.keys().any(|name| !name.is_empty());
    has_any.then(|| format!("hosts by environment: {}", shown.join(", ")))
}

fn too_many() -> String {
    format!(
        "the file lists more than {} hosts: split it into several expectations",
        thousands(HOSTS_MAX as u64)
    )
}

/// An environment as it is stored and compared: in lower case, without a final dot.
pub fn environment_name(text: &str) -> Result<String, String> {
    let name = normalise(text);
    match name.len() <= ENVIRONMENT_BYTES_MAX && !name.contains(char::is_control) {
        true => Ok(name),
        false => Err(format!(
            "{} is not an environment: use one line of at most {ENVIRONMENT_BYTES_MAX} bytes",
            quoted(text)
        )),
    }
}

/// The text with Unix line endings, and without what copying it from a page has added.
fn cleaned(text: &str) -> String {
    let mut cleaned = String::with_capacity(text.len());
    for line in text.lines().flat_map(|line| line.split('\r')) {
        // Markdown fences come along when a list is copied from a page.
        if !line.trim_start_matches('\u{feff}').starts_with("```") {
            cleaned.extend(line.chars().filter_map(plain));
        }
        cleaned.push('\n');
    }
    cleaned
}

/// The character that a look-alike stands for. None: it is invisible.
fn plain(c: char) -> Option<char> {
    match c {
        '\u{a0}' => Some(' '),
        '\u{feff}' | '\u{200b}' | '\u{1a}' => None,
        // Full-width forms of ASCII.
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(c) - 0xfee0),
        c => Some(c),
    }
}

/// The normalised name in a cell, without kubectl's `node/` prefix or a port.
fn host_name(cell: &str) -> Option<String> {
    let name = normalise(shortened(cell.trim().trim_matches(['"', '\''])));
    if is_address(&name) {
        return Some(name);
    }
    let name = name.strip_prefix("node/").unwrap_or(&name);
    let port = name
        .rsplit_once(':')
        .filter(|(_, port)| port.parse::<u16>().is_ok());
    let name = port.map_or(name, |(host, _)| host);
    let is_label = |label: &str| {
        label.starts_with(|c: char| c.is_ascii_alphanumeric())
            && !label.ends_with('-')
            && label
                .bytes()
                .all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
    };
    let is_name = name.contains(|c: char| c.is_ascii_alphabetic()) && name.split('.').all(is_label);
    (name.len() <= 253 && (is_name || is_address(name))).then(|| name.to_owned())
}

fn is_address(text: &str) -> bool {
    text.parse::<IpAddr>().is_ok()
}

/// The start of a value from the file, for a message.
fn quoted(text: &str) -> String {
    format!("`{}`", text[..text.floor_char_boundary(60)].escape_debug())
}
