//! Secrets among the control documents.
//!
//! A secret is stored like an [overlay](super::overlays) named `secret/NAME`, so that approvals, previews and rollouts need
//! no second form. Its values are documents of their own, which only [`filled`] reads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use otelconfig::add::addon;
use otelconfig::add::secret::fingerprint::Fingerprints;
use otelconfig::add::secret::{self, Version};
use otelconfig::add::variables::{Variables, substitute};
use otelconfig::family::ConfigMap;
use primitives::digest::Digest;
use proto::store;

use super::overlays::version_in;
use super::{Doc, Documents, assembly, files};

/// By `secret/NAME` and version. It is shared, because the documents are copied for every command.
#[derive(Clone, Default)]
pub struct Values {
    all: Arc<BTreeMap<(String, u64), Doc<store::SecretValue>>>,
    fingerprints: Arc<OnceLock<Arc<Fingerprints>>>,
}

impl Values {
    pub(super) fn take(&mut self, name: &str, number: u64, document: Option<(u64, &[u8])>) {
        super::set(
            Arc::make_mut(&mut self.all),
            (name.to_owned(), number),
            document,
        );
        self.fingerprints = Arc::default();
    }

    /// The versions of a secret that have their value or its fingerprints, oldest first.
    pub fn of(
        &self,
        name: &str,
    ) -> impl DoubleEndedIterator<Item = (u64, &Doc<store::SecretValue>)> + use<'_> {
        let name = secret::qualified(name);
        let versions = self.all.range((name.clone(), 0)..=(name, u64::MAX));
        versions.map(|((_, number), it)| (*number, it))
    }

    /// Those of them that are not retired.
    pub fn live(&self, name: &str) -> impl DoubleEndedIterator<Item = u64> + use<'_> {
        let live = self.of(name).filter(|(_, it)| !it.value.value.is_empty());
        live.map(|(number, _)| number)
    }

    /// Whether this version exists, and is not retired.
    pub fn has(&self, name: &str, number: u64) -> bool {
        self.get(name, number).is_some()
    }

    pub fn equals(&self, name: &str, number: u64, value: &str) -> bool {
        self.get(name, number) == Some(value)
    }

    fn get(&self, name: &str, number: u64) -> Option<&str> {
        let stored = self.all.get(&(secret::qualified(name), number))?;
        Some(stored.value.value.as_str()).filter(|it| !it.is_empty())
    }

    /// Of every secret, because an agent that was forgotten or moved can still report one that its family does not use.
    pub fn fingerprints(&self) -> Arc<Fingerprints> {
        let all = || {
            self.all
                .values()
                .flat_map(|it| &it.value.fingerprints)
                .copied()
        };
        self.fingerprints
            .get_or_init(|| Arc::new(all().collect()))
            .clone()
    }
}

impl Documents {
    /// A family's stable revision, and the targets of its open rollouts.
    pub fn current_revisions(&self, family: &str) -> impl Iterator<Item = &store::Revision> {
        let open = self.rollouts.summaries_of(family).filter(|it| it.is_open());
        let numbers = open.map(|it| it.to).chain([self.stable_number(family)]);
        numbers.filter_map(move |number| self.numbered(family, number))
    }

    /// The revisions that agents can be sent now, and that use a secret.
    pub fn revisions_with_secrets(&self) -> impl Iterator<Item = &store::Revision> {
        let of_families = self.families.values().flat_map(|head| {
            let head = &head.value;
            let last = self.rollouts.get(&head.rollout).map(|it| &it.value);
            let targets = last.into_iter().flat_map(|it| {
                it.roles
                    .iter()
                    .map(|role| role.way_back)
                    .chain([it.way_back])
            });
            let targets = targets.filter_map(|number| self.numbered(&head.name, number));
            self.current_revisions(&head.name).chain(targets)
        });
        let pinned = self
            .live_pins()
            .filter_map(|it| self.numbered(&it.value.family, it.value.revision));
        let all = of_families.chain(pinned);
        all.filter(|it| !super::overlays::secrets_of(it).is_empty())
    }

    /// `None` if the secret has no such version.
    pub fn secret_version(&self, used: &store::OverlayUse) -> Option<Version> {
        Some(Version {
            name: secret::unqualified(&used.name).to_owned(),
            number: used.version,
            id: self
                .overlay_spec(&used.name, used.version)?
                .secret_id
                .clone(),
        })
    }
}

/// The secrets that a role refers to in any row, for its own files (`None`) and for each add-on.
pub fn referenced<'c>(
    config: &'c ConfigMap,
    variables: Option<&Variables>,
) -> BTreeMap<Option<&'c str>, BTreeSet<String>> {
    let rows = Vec::from_iter(
        variables
            .iter()
            .flat_map(|it| it.all())
            .map(|(_, values)| values),
    );
    let is_in_rows = rows
        .iter()
        .flat_map(|it| it.values())
        .any(|it| secret::may_refer(it));

    let mut found: BTreeMap<_, BTreeSet<String>> = BTreeMap::new();
    for (key, file) in config
        .iter()
        .filter(|(_, it)| is_in_rows || secret::may_refer(&it.body))
    {
        let parsed = proto::yaml::parse(&file.body).unwrap_or_default();
        let mut names = secret::names(&parsed);
        for values in rows.iter().filter(|_| is_in_rows) {
            names.extend(secret::names(&substitute(&parsed, values)));
        }
        found.entry(addon::owner(key)).or_default().extend(names);
    }
    found.retain(|_, names| !names.is_empty());
    found
}

/// The version of `secret/NAME` in the delivery with this hash. 0 if that does not use the secret.
pub fn version_in_delivery(
    revision: &store::Revision,
    role: &str,
    hash: Digest,
    name: &str,
) -> u64 {
    let version = version_in(revision, name);
    let Some(role) = revision
        .roles
        .iter()
        .find(|it| it.name == role && version != 0)
    else {
        return 0;
    };

    let is_it = |it: Version| it.name == secret::unqualified(name);
    // Most roles have one marker for all their agents, so their files need not be assembled.
    let is_uniform =
        revision.variables.is_none() && !role.config.keys().any(|it| addon::File::Secrets.is(it));
    let is_used = match is_uniform {
        true => (role.config.get(secret::FILE))
            .is_some_and(|it| secret::marked_in(&files::text(it)).any(is_it)),
        false => assembly::with_hash(revision, role, hash)
            .is_some_and(|it| secret::marked(&it).into_iter().any(is_it)),
    };
    if is_used { version } else { 0 }
}

/// A delivery's files with the values of these versions. `None` if one of them is retired.
pub(crate) fn filled(
    values: &Values,
    versions: &BTreeSet<Version>,
    config: &ConfigMap,
) -> Option<ConfigMap> {
    let by_name = versions
        .iter()
        .map(|it| Some((it.name.as_str(), values.get(&it.name, it.number)?)));
    let by_name: BTreeMap<_, _> = by_name.collect::<Option<_>>()?;

    let mut config = config.clone();
    for file in config
        .values_mut()
        .filter(|it| !by_name.is_empty() && secret::may_refer(&it.body))
    {
        let mut parsed = proto::yaml::parse(&file.body).ok()?;
        secret::substitute(&mut parsed, &by_name);
        file.body = proto::yaml::to_yaml(&parsed);
    }
    Some(config)
}
