//! The namespaces and directories that a platform grants to one team.

use std::collections::BTreeMap;

use itertools::Itertools;

/// Of one grant. The router tests each for every resource.
const ENTRIES_MAX: usize = 64;

pub(super) const NAMESPACE: &str = "k8s.namespace.name";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Grant {
    /// Names, or prefixes that end in `*`.
    pub namespaces: Vec<String>,
    /// Directories that end in `/**`.
    pub paths: Vec<String>,
}

impl Grant {
    /// Completes a sentence that begins with the grant's place in the manifest.
    pub fn check(&self) -> Result<(), String> {
        if !(1..=ENTRIES_MAX).contains(&(self.namespaces.len() + self.paths.len())) {
            return Err(format!(
                "must list 1 to {ENTRIES_MAX} `namespaces` or `paths`"
            ));
        }

        let is_namespace = |it: &&String| {
            let stem = it.strip_suffix('*').unwrap_or(it);
            let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
            (1..=63).contains(&stem.len()) && stem.chars().all(is_allowed)
        };
        if let Some(wrong) = self.namespaces.iter().find(|it| !is_namespace(it)) {
            return Err(format!(
                "has the namespace `{wrong}`: write a name, or a prefix with `*` at its end"
            ));
        }

        let is_directory = |it: &&String| {
            it.strip_suffix("/**").is_some_and(|directory| {
                let is_absolute = directory.starts_with('/') || directory.get(1..3) == Some(":/");
                is_absolute && is_plain(directory) && !directory.contains(['*', '?', '['])
            })
        };
        match self.paths.iter().find(|it| !is_directory(it)) {
            Some(wrong) => Err(format!(
                "has the path `{wrong}`: write a directory with `/**` at its end, such as /var/log/shop/**"
            )),
            None => Ok(()),
        }
    }

    /// Whether a glob can only match files below a granted directory.
    pub fn has_path(&self, glob: &str) -> bool {
        is_plain(glob) && self.paths.iter().any(|it| glob.starts_with(stem(it)))
    }

    /// The OTTL condition for the resources of its namespaces. `None` if it has only paths.
    pub(super) fn condition(&self) -> Option<String> {
        let attribute = format!("attributes[\"{NAMESPACE}\"]");
        let (prefixes, names): (Vec<_>, Vec<_>) =
            self.namespaces.iter().partition(|it| it.ends_with('*'));

        let names = names.iter().map(|it| format!("{attribute} == \"{it}\""));
        // A range of strings, because comparing is cheaper than a regex. `~` sorts after every character of a namespace.
        let prefixes = prefixes.iter().map(|it| {
            let prefix = stem(it);
            format!("({attribute} >= \"{prefix}\" and {attribute} < \"{prefix}~\")")
        });
        Some(names.chain(prefixes).join(" or ")).filter(|it| !it.is_empty())
    }
}

fn stem(entry: &str) -> &str {
    entry.trim_end_matches('*')
}

/// Braces, escapes and references could each spell `..` in a way that this would not see.
fn is_plain(path: &str) -> bool {
    !path.contains(['{', '\\', '$'])
        && !path.contains("//")
        && !path.split('/').any(|it| it == "." || it == "..")
}

/// A sentence about two teams whose grants cover the same records, if there are any.
pub fn overlap(grants: &BTreeMap<String, Grant>) -> Option<String> {
    let entries = grants.iter().flat_map(|(team, grant)| {
        let all = grant.namespaces.iter().chain(&grant.paths);
        all.map(move |it| (team, it.as_str()))
    });
    let mut entries = Vec::from_iter(entries);
    entries.sort_by_key(|(_, it)| (stem(it), !it.ends_with('*')));

    // In this order, whatever an entry covers follows it directly.
    entries.iter().enumerate().find_map(|(at, (team, entry))| {
        let covers = |other: &str| other == *entry || entry.ends_with('*') && other.starts_with(stem(entry));
        let mut covered = entries[at + 1..].iter().take_while(|(_, it)| covers(it));
        let (other_team, other) = covered.find(|(it, _)| it != team)?;
        Some(format!(
            "gives `{entry}` to {team} and `{other}` to {other_team}, which overlap: narrow one of them"
        ))
    })
}
