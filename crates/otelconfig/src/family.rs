//! Families, roles and revisions: what people review, activate and roll back.

pub mod ability;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use self::ability::Extras;
use crate::add::addon::{self, Addon, Hashes};
use crate::add::tenant::Tenancy;
use crate::collector::Collector;
use primitives::digest::Digest;
use primitives::selector::Selector;

/// Limits of a family: what a person still reads, and what a program may weigh.
pub const ROLES_MAX: usize = 32;

/// A config map by key; supervisors merge its entries, "" last.
pub type ConfigMap = BTreeMap<String, ConfigFile>;

/// One entry of a config map.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct ConfigFile {
    /// Text, as the author wrote it.
    pub body: String,
    /// Media type; `text/yaml` for collectors.
    pub content_type: String,
}

impl ConfigFile {
    pub fn yaml(body: String) -> Self {
        let content_type = "text/yaml".to_owned();
        ConfigFile { body, content_type }
    }
}

/// Part of a family: who, what, and after whom.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Role {
    /// `gateway`, `cluster`, `agent` or any name.
    pub name: String,
    /// Whom it claims.
    pub selector: Selector,
    /// Roles that have to finish first.
    pub after: Vec<String>,
    /// What its agents get, with the files of all its add-ons.
    pub config: ConfigMap,
    /// What a rollback delivers where there is nothing to go back to; empty: [`default_baseline`].
    pub baseline: ConfigMap,
    /// If set, `config` has its marker.
    pub collector: Option<Collector>,
    /// What its collectors are started with, as `--feature-gates` takes it. Muster only validates with them.
    pub feature_gates: Vec<String>,
    /// In order of name.
    pub addons: Vec<Addon>,
    /// What the server has composed for the agents that can run it. A manifest has none, and peers need none.
    #[serde(skip)]
    pub extras: Extras,
    /// What it grants to teams. Peers need only the files that result from it.
    #[serde(skip)]
    pub tenants: Option<Tenancy>,
}

/// A gate's ID, with `-` in front to turn it off.
pub fn is_feature_gate(text: &str) -> bool {
    let id = text.strip_prefix(['+', '-']).unwrap_or(text);
    (1..=128).contains(&id.len())
        && id
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || b"._".contains(&it))
}

/// What is wrong with a family as written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Names are used in paths, metrics and commands.
    #[error(
        "{what} `{name}` is not a name: use 1 to 63 lower-case letters, digits and hyphens, beginning with a letter"
    )]
    Name {
        /// Of what.
        what: &'static str,
        /// As given.
        name: String,
    },
    /// Nothing to deliver to anyone.
    #[error("family `{0}` has no roles: give it at least one, with a selector and a config")]
    NoRoles(String),
    /// Too many.
    #[error("family `{family}` has {found} roles, {ROLES_MAX} are the most: split the family")]
    TooManyRoles {
        /// Family.
        family: String,
        /// As given.
        found: usize,
    },
    /// Twice the same name.
    #[error("role `{role}` stands twice in family `{family}`: rename one")]
    Twice {
        /// Family.
        family: String,
        /// Role.
        role: String,
    },
    /// An order that names nobody.
    #[error(
        "role `{role}` goes after `{after}`, which is no role of family `{family}`: define it or remove it from `after`"
    )]
    UnknownAfter {
        /// Family.
        family: String,
        /// Role.
        role: String,
        /// As given.
        after: String,
    },
    /// An order that bites its tail.
    #[error("the `after` order of family `{family}` goes in a circle through {}: remove one of them from `after`", roles.join(", "))]
    Circle {
        /// Family.
        family: String,
        /// Roles on it.
        roles: Vec<String>,
    },
    /// Agents that would not know what to run.
    #[error("roles {} of family `{family}` match the same {}: make their selectors exclude each other", roles.join(" and "), named(*agents, examples))]
    Overlap {
        /// Family.
        family: String,
        /// Roles.
        roles: Vec<String>,
        /// So many.
        agents: usize,
        /// Names of some.
        examples: Vec<String>,
    },
    /// A config without a body would stop collectors.
    #[error(
        "role `{role}` of family `{family}` has an empty config, which would stop its collectors: give it a body"
    )]
    EmptyConfig {
        /// Family.
        family: String,
        /// Role.
        role: String,
    },
}

/// So many agents, and the names of some.
fn named(agents: usize, examples: &[String]) -> String {
    let names = examples.join(", ");
    match agents {
        1 => format!("agent {names}"),
        agents if agents == examples.len() => format!("agents {names}"),
        agents => format!("{agents} agents, e.g. {names}"),
    }
}

/// Is this a name of a family, role, plan or token?
pub fn check_name(what: &'static str, name: &str) -> Result<(), Error> {
    let good = name.len() <= 63
        && name.starts_with(|c: char| c.is_ascii_lowercase())
        && name
            .chars()
            .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
        && !name.ends_with('-');
    if good {
        Ok(())
    } else {
        Err(Error::Name {
            what,
            name: name.to_owned(),
        })
    }
}

/// Checks everything about a family that needs neither its configs nor a fleet. All mistakes, not only the first.
pub fn check(family: &str, roles: &[Role]) -> Vec<Error> {
    let mut errors: Vec<Error> = check_name("family", family).err().into_iter().collect();
    if roles.is_empty() {
        errors.push(Error::NoRoles(family.to_owned()));
    }
    if roles.len() > ROLES_MAX {
        errors.push(Error::TooManyRoles {
            family: family.to_owned(),
            found: roles.len(),
        });
    }
    let mut names = BTreeSet::new();
    for role in roles {
        errors.extend(check_name("role", &role.name).err());
        if !names.insert(&role.name) {
            errors.push(Error::Twice {
                family: family.to_owned(),
                role: role.name.clone(),
            });
        }
        let marker = role.collector.as_ref().map(Collector::marker);
        let mut authored = role
            .config
            .values()
            .filter(|it| Some(*it) != marker.as_ref());
        if authored.all(|file| file.body.trim().is_empty()) {
            errors.push(Error::EmptyConfig {
                family: family.to_owned(),
                role: role.name.clone(),
            });
        }
    }
    for role in roles {
        for after in role.after.iter().filter(|after| !names.contains(after)) {
            errors.push(Error::UnknownAfter {
                family: family.to_owned(),
                role: role.name.clone(),
                after: after.clone(),
            });
        }
    }
    errors.extend(order(family, roles).err());
    errors
}

/// Roles in the order in which they go: each after those it names, otherwise as written.
pub fn order<'r>(family: &str, roles: &'r [Role]) -> Result<Vec<&'r Role>, Error> {
    let known: BTreeSet<&str> = roles.iter().map(|role| role.name.as_str()).collect();
    let mut ordered: Vec<&Role> = Vec::with_capacity(roles.len());
    while ordered.len() < roles.len() {
        let placed: BTreeSet<&str> = ordered.iter().map(|role| role.name.as_str()).collect();
        let ready = |role: &&Role| {
            !placed.contains(role.name.as_str())
                && role
                    .after
                    .iter()
                    .all(|after| placed.contains(after.as_str()) || !known.contains(after.as_str()))
        };
        let next: Vec<&Role> = roles.iter().filter(ready).collect();
        if next.is_empty() {
            let left = roles
                .iter()
                .filter(|role| !placed.contains(role.name.as_str()));
            let mut circle: Vec<String> = left.map(|role| role.name.clone()).collect();
            circle.dedup();
            return Err(Error::Circle {
                family: family.to_owned(),
                roles: circle,
            });
        }
        ordered.extend(next);
    }
    Ok(ordered)
}

/// What is sent under this hash: names, bodies and content types of exactly this map.
pub fn delivery_hash(config: &ConfigMap) -> Digest {
    match config.keys().any(|key| addon::owner(key).is_some()) {
        true => Hashes::of(config).whole(),
        false => files_hash(config.iter()),
    }
}

pub(crate) fn files_hash<'f>(files: impl Iterator<Item = (&'f String, &'f ConfigFile)>) -> Digest {
    let parts: Vec<&[u8]> = files
        .flat_map(|(name, file)| {
            [
                name.as_bytes(),
                file.body.as_bytes(),
                file.content_type.as_bytes(),
            ]
        })
        .collect();
    Digest::of("muster.delivery.v1", &parts)
}

/// The delivery that stops a collector: the empty map, sent only when a person ordered it.
pub fn stop_delivery() -> Digest {
    // Every decision about an agent asks for it.
    static STOP: LazyLock<Digest> = LazyLock::new(|| delivery_hash(&ConfigMap::new()));
    *STOP
}

/// Hash over everything that decides a revision's outcome: precedence, and all roles with selectors, order and configs.
pub fn revision_hash(precedence: i64, roles: &[Role], policies: &[String]) -> Digest {
    let mut parts: Vec<Vec<u8>> = vec![precedence.to_be_bytes().to_vec()];
    for role in roles {
        parts.push(role.name.as_bytes().to_vec());
        parts.push(role.selector.to_string().into_bytes());
        parts.push(role.after.join("\n").into_bytes());
        parts.push(delivery_hash(&role.config).as_bytes().to_vec());
        parts.push(delivery_hash(&role.baseline).as_bytes().to_vec());
        let selects = |it: &Addon| format!("add-on {} for {}", it.name, it.selector).into_bytes();
        parts.extend(role.addons.iter().map(selects));
        parts.extend(role.addons.iter().flat_map(followed));
        parts.extend(role.extras.0.iter().map(|(needed, files)| {
            let hash = files_hash(files.iter()).to_hex();
            format!("abilities {} get {hash}", needed.bits()).into_bytes()
        }));
    }
    parts.extend(policies.iter().map(|policy| policy.as_bytes().to_vec()));
    let parts: Vec<&[u8]> = parts.iter().map(Vec::as_slice).collect();
    Digest::of("muster.revision.v1", &parts)
}

/// Nothing for an add-on that follows no pipeline, so that it keeps its hash.
fn followed(addon: &Addon) -> impl Iterator<Item = Vec<u8>> {
    let exporter = addon.follows.exporter.as_deref().unwrap_or_default();
    let pipelines = addon.follows.pipelines.iter();
    pipelines.map(move |(own, of_role)| {
        format!(
            "add-on {} follows\n{own}\n{of_role}\n{exporter}",
            addon.name
        )
        .into_bytes()
    })
}

/// Sets nothing, so local files stay in effect and no component is needed. An empty map would stop the collector.
pub fn default_baseline() -> ConfigMap {
    baseline_of(
        "# Muster's default baseline: only local config files are in effect.\nservice: {}\n",
    )
}

/// The default baseline with a pipeline that does nothing: see `fleet::baseline::delivery`.
pub fn nop_baseline() -> ConfigMap {
    baseline_of(
        "receivers:\n  nop: {}\nexporters:\n  nop: {}\nservice:\n  pipelines:\n    metrics/muster-baseline:\n      receivers: [nop]\n      exporters: [nop]\n",
    )
}

/// The file of [`outlined_baseline`] that clears the local pipelines, so that none runs beside those of the outline.
pub const OUTLINE_MARK: &str = "!muster-clear-pipelines.yaml";

/// The default baseline for hosts whose local pipelines have this [`crate::read::host::outline`], which overlays can then extend.
pub fn outlined_baseline(outline: &str) -> ConfigMap {
    let mut files = baseline_of(&format!(
        "# Muster's default baseline: the pipelines of the local config files, repeated for the overlays.\n{outline}"
    ));
    let clearing = baseline_of("service:\n  pipelines:\n").into_values();
    files.extend(clearing.map(|file| (OUTLINE_MARK.to_owned(), file)));
    files
}

fn baseline_of(body: &str) -> ConfigMap {
    let file = ConfigFile::yaml(body.to_owned());
    ConfigMap::from([("muster-baseline.yaml".to_owned(), file)])
}

// === impl Role ===

impl Role {
    /// What a rollback delivers where there is nothing to go back to.
    pub fn baseline(&self) -> ConfigMap {
        if self.baseline.is_empty() {
            default_baseline()
        } else {
            self.baseline.clone()
        }
    }
}

/// The two parts of `FAMILY/ROLE`. The role is empty for `FAMILY`.
pub fn split_owner(owner: &str) -> (&str, &str) {
    owner.split_once('/').unwrap_or((owner, ""))
}

/// Whether a filter covers an agent with this family and role. It is `FAMILY`, `FAMILY/ROLE`, or `(none)` for no family.
pub fn names_owner(filter: &str, owner: Option<(&str, &str)>) -> bool {
    match owner.filter(|(family, _)| !family.is_empty()) {
        Some((family, _)) => filter == family || filter.split_once('/') == owner,
        None => filter == "(none)",
    }
}

#[cfg(test)]
mod tests;
