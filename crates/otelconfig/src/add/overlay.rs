//! Overlays: components that a fleet-wide role adds to the configs of many families.

mod compose;
pub mod once;
mod remove;
pub mod signals;
pub mod stages;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::add::secret;
use crate::add::sensitive::{Pattern, Rules, Sensitive, branch};
use crate::add::tenant::{self, Routing};
use crate::family::ConfigMap;
use crate::family::ability::{Abilities, Extras};
use crate::judge::exception::Exception;
use crate::judge::leak_test::LeakTest;
use crate::read::model::{Config, Kind, Pipeline, type_of};
use crate::value::Value;
use primitives::digest::Digest;
use primitives::selector::Version;

pub use compose::{Error, compose, verify};
pub use remove::{defined, without};

/// The config file that composition adds to a role. Its name sorts after those that teams use, so it is merged last.
pub const FILE: &str = "~muster-overlays.yaml";

/// Begins the line of [`FILE`] that names the oldest collector that can run it.
pub const NEEDS: &str = "# Needs collector ";

/// Before an overlay's name wherever a family's name is accepted. No family's name has a slash.
pub const PREFIX: &str = "overlay/";

/// One version of an overlay. That of a secret has only `name` and `secret_id`.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Overlay {
    /// Without [`PREFIX`], but with [`secret::PREFIX`].
    pub name: String,
    /// Globs. Empty in the version that removes the overlay.
    pub families: Vec<String>,
    pub exclude: Vec<String>,
    /// Narrows `families` to those of these teams. Empty for all.
    pub owners: Vec<String>,
    /// Empty for all.
    pub roles: Vec<String>,
    pub approvals: u32,
    /// The definitions of the components, as YAML. With `sensitive` they are the stock engine's, or empty if no family can get it.
    pub config: String,
    pub insert: Vec<Insertion>,
    pub tests: Vec<LeakTest>,
    /// Older collectors are left out.
    pub min_version: Option<Version>,
    /// The patterns from which `config` and `insert` were generated.
    pub sensitive: Option<Sensitive>,
    pub exceptions: Vec<Exception>,
    /// The share of agent time that may be unknown, in parts per million. Like `exceptions`, it changes no config.
    pub tolerance_ppm: u32,
    /// By signal, the share of items that it drops on purpose, in thousandths of a percent. The empty name stands for every
    /// signal. It changes no config.
    pub may_drop: BTreeMap<String, u32>,
    /// See [`secret::Version::id`]. Empty for any other overlay.
    #[serde(default)]
    pub secret_id: String,
    /// Set in the form that stands for a role's tenants while it is composed. That is never stored.
    #[serde(skip)]
    pub routing: Option<Box<Routing>>,
}

/// Where a component goes.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Insertion {
    pub kind: Kind,
    pub id: String,
    /// Signals or pipeline IDs. Empty for all.
    pub pipelines: Vec<String>,
    /// After a leading `memory_limiter`, instead of before a trailing `batch`.
    pub first: bool,
}

/// The name under which an overlay's versions and rollouts are stored.
pub fn qualified(name: &str) -> String {
    match secret::is_qualified(name) {
        true => name.to_owned(),
        false => format!("{PREFIX}{}", name.strip_prefix(PREFIX).unwrap_or(name)),
    }
}

/// The oldest collector that the overlays of a config support.
pub fn min_version(config: &ConfigMap) -> Option<Version> {
    let files = config.iter().filter(|(key, _)| is_file(key));
    files
        .filter_map(|(_, file)| Version::parse(file.body.lines().nth(1)?.strip_prefix(NEEDS)?))
        .max()
}

/// Whether a key of a config map names the overlays or the secrets of the role, or of one of its add-ons.
pub fn is_file(key: &str) -> bool {
    key == FILE || crate::add::addon::File::Overlays.is(key) || secret::is_marker(key)
}

impl Extras {
    /// The defaults alone, without what overlays have added. An entry without files stays, because it records that the
    /// role's config cannot take that default.
    #[must_use]
    pub fn without_overlays(&self) -> Extras {
        let mut defaults = self.0.clone();
        defaults.retain(|needed, _| Abilities::DEFAULTS.contains(needed));
        for files in defaults.values_mut() {
            files.retain(|name, _| !is_file(name));
        }
        Extras(defaults)
    }
}

impl Overlay {
    pub fn is_removal(&self) -> bool {
        self.families.is_empty() && !self.is_secret()
    }

    pub fn is_secret(&self) -> bool {
        !self.secret_id.is_empty()
    }

    /// `sensitive`, if its action is `mask`.
    pub fn masking(&self) -> Option<&Sensitive> {
        self.sensitive.as_ref().filter(|it| it.masks)
    }

    /// `sensitive.interval`.
    pub fn interval_ms(&self) -> Option<u64> {
        self.sensitive.as_ref()?.interval_ms
    }

    /// As in the manifest, such as `0.1%`.
    pub fn tolerance(&self) -> Option<String> {
        (self.tolerance_ppm != 0).then(|| format!("{}%", f64::from(self.tolerance_ppm) / 10_000.0))
    }

    /// The share of a signal that it may drop, from 0 to 1.
    pub fn may_drop(&self, signal: &str) -> f64 {
        crate::judge::drops::share(&self.may_drop, &[signal, ""])
    }

    /// `owner` is the family's team.
    pub fn selects(&self, family: &str, owner: &str) -> bool {
        let matches = |glob: &String| glob_matches(glob.as_bytes(), family.as_bytes());
        self.families.iter().any(matches)
            && !self.exclude.iter().any(|name| name == family)
            && (self.owners.is_empty() || self.owners.iter().any(|name| name == owner))
    }

    /// Whether it leaves some families out by their names alone. A team chooses the names of its families.
    pub fn selects_by_name(&self) -> bool {
        self.owners.is_empty() && self.families.iter().all(|glob| glob != "*")
    }

    pub fn selects_role(&self, role: &str) -> bool {
        self.roles.is_empty() || self.roles.iter().any(|name| name == role)
    }

    /// One sentence for each pipeline of a config that lacks a component of this overlay. `None` if it is not a
    /// collector's config, or if a reference hides its pipelines.
    pub fn gaps(&self, config: &Value) -> Option<Vec<String>> {
        let (config, mut gaps) = (Config::of(config), Vec::new());
        let covered = |it: &Insertion| match it.kind {
            Kind::Processor => once::covered(config, &it.id),
            _ => Default::default(),
        };
        let covered = Vec::from_iter(self.insert.iter().map(covered));

        for pipeline in config.pipelines() {
            for (insertion @ Insertion { kind, id, .. }, covered) in
                self.insert.iter().zip(&covered)
            {
                let may_leave_out = self.sensitive.is_some() || tenant::is_routed(pipeline);
                if !insertion.targets(pipeline).ok()?
                    || may_leave_out && covered.contains(pipeline.id)
                {
                    continue;
                }
                if pipeline.stage(*kind).is_hidden() {
                    return None;
                }
                if !pipeline.reached(*kind).any(|it| it == id) {
                    gaps.push(format!("pipeline {} lacks {kind} {id}", pipeline.id));
                }
            }
        }
        config.shows_pipelines().then_some(gaps)
    }

    /// Its counter, if it counts matches and changes no data.
    pub fn only_counts(&self) -> Option<u32> {
        let sensitive = self.sensitive.as_ref().filter(|it| !it.masks);
        sensitive.map(|it| it.counter)
    }

    /// Whether it inserts anything into a config. False if a reference hides that.
    pub fn selects_a_pipeline(&self, config: &Value) -> bool {
        Config::of(config).pipelines().any(|pipeline| {
            self.insert
                .iter()
                .any(|it| it.targets(pipeline).unwrap_or(false))
        })
    }

    /// A pipeline that it selects by ID in `before`, and that none of `after` has, although they still export its signal
    /// without the component. Renaming a pipeline would otherwise take the overlay out of it.
    pub fn lost_pipeline(&self, before: &Value, after: &[&Value]) -> Option<&str> {
        let is_lost = |insertion: &Insertion, id: &str| {
            let anywhere = Insertion {
                pipelines: vec![type_of(id).to_owned()],
                ..insertion.clone()
            };
            let escapes = |config: &&Value| {
                Config::of(config).pipelines().any(|pipeline| {
                    let targets = |it: &Insertion| it.targets(pipeline).unwrap_or(false);
                    targets(&anywhere) && !targets(insertion)
                })
            };
            let has = |config: &Value| Config::of(config).pipeline(id).is_some();
            has(before) && !after.iter().any(|it| has(it)) && after.iter().any(escapes)
        };
        let named = self
            .insert
            .iter()
            .flat_map(|it| it.pipelines.iter().map(move |id| (it, id.as_str())));
        let mut named = named.filter(|(_, id)| id.contains('/'));
        named
            .find(|(insertion, id)| is_lost(insertion, id))
            .map(|(_, id)| id)
    }

    /// The tests that its author wrote.
    pub fn written_tests(&self) -> &[LeakTest] {
        let generated = self.sensitive.as_ref().map_or(0, |it| it.generated_tests);
        self.tests.get(generated..).unwrap_or_default()
    }

    /// Takes what was generated for a stored version with the same patterns, so that upgrading Muster changes no overlay.
    pub fn keep_generated(&mut self, stored: &Overlay) {
        let (Some(own), Some(other)) = (&self.sensitive, &stored.sensitive) else {
            return;
        };
        if (own.written(), &self.min_version) == (other.written(), &stored.min_version) {
            let interval_ms = own.interval_ms;
            let generated = stored.tests.iter().take(other.generated_tests);
            self.tests = generated.chain(self.written_tests()).cloned().collect();
            self.config.clone_from(&stored.config);
            self.insert.clone_from(&stored.insert);
            self.sensitive = Some(Sensitive {
                interval_ms,
                ..other.clone()
            });
        }
    }

    /// Approvals are bound to it. These bytes are a stored format.
    pub fn hash(&self) -> Digest {
        let list = |items: &[String]| Value::List(items.iter().cloned().map(Value::from).collect());
        let insert = self.insert.iter().map(|it| {
            let (kind, id) = (Value::from(it.kind.section()), Value::from(&*it.id));
            Value::List(vec![kind, id, list(&it.pipelines), Value::Bool(it.first)])
        });
        let tests = self.tests.iter().map(|it| {
            let parts = [Value::from(&*it.value), list(&it.except)].into_iter();
            Value::List(parts.chain(it.keeps.then_some(Value::Bool(true))).collect())
        });
        let mut all = vec![
            list(&self.families),
            list(&self.exclude),
            list(&self.roles),
            Value::Int(self.approvals.into()),
            Value::from(&*self.config),
            Value::List(insert.collect()),
            Value::List(tests.collect()),
        ];
        all.extend((!self.owners.is_empty()).then(|| list(&self.owners)));
        all.extend(self.min_version.iter().map(|it| it.to_string().into()));
        let pattern = |it: &Pattern| {
            Value::List(vec![
                (&*it.name).into(),
                (&*it.regex).into(),
                list(&it.examples),
            ])
        };
        all.extend(
            self.sensitive
                .iter()
                .flat_map(|it| &it.patterns)
                .map(pattern),
        );
        if let Some(it) = self
            .sensitive
            .as_ref()
            .filter(|it| it.rules != Rules::default() || !it.native_config.is_empty())
        {
            let Rules {
                native,
                keys,
                allowed_keys,
                allowed_values,
                hashed,
                hash_key,
            } = &it.rules;
            all.extend([native, keys, allowed_keys, allowed_values, hashed].map(|it| list(it)));
            all.extend([hash_key, &it.native_config].map(|it| it.as_str().into()));
        }
        let exception = |it: &Exception| list(&[it.subject(), it.terms()]);
        all.extend(self.exceptions.iter().map(exception));
        all.extend((self.tolerance_ppm != 0).then(|| Value::Int(self.tolerance_ppm.into())));
        let share = |(signal, share)| Value::from(format!("may drop {signal} {share}"));
        all.extend(self.may_drop.iter().map(share));
        all.extend(self.interval_ms().map(|it| format!("interval {it}").into()));
        let matchers = self
            .sensitive
            .iter()
            .map(|it| it.oldest_matchers)
            .filter(|it| *it != 0);
        all.extend(matchers.map(|it| format!("matchers {it}").into()));
        all.extend(
            self.is_secret()
                .then(|| format!("secret {}", self.secret_id).into()),
        );
        Digest::of("muster.overlay.v1", &[&Value::List(all).canonical_bytes()])
    }
}

/// A reference stands where a list of component IDs is needed.
struct Hidden;

impl Insertion {
    fn targets(&self, pipeline: Pipeline<'_>) -> Result<bool, Hidden> {
        if crate::read::spelling::has_reference(pipeline.id) {
            return Err(Hidden);
        }
        let names = |name: &String| name == pipeline.id || name == pipeline.signal();
        let is_selected = self.pipelines.is_empty() || self.pipelines.iter().any(names);
        // A pipeline that only discards its data needs nothing. The default baseline is one.
        if !is_selected || branch::is_pipeline(pipeline) || pipeline.is_inert(Kind::Exporter) {
            return Ok(false);
        }
        if self.kind == Kind::Processor {
            return Ok(true);
        }
        // Tenants are composed after such an overlay, so its components stay in the role's own pipelines.
        if tenant::is_routed(pipeline)
            || self.kind == Kind::Receiver && tenant::is_generated(pipeline.id)
        {
            return Ok(false);
        }
        if self.kind == Kind::Exporter && tenant::is_intake(pipeline) {
            return Ok(true);
        }
        // On both sides of a connector, a receiver or an exporter would handle the same data twice.
        let listed = pipeline.stage(self.kind).known().ok_or(Hidden)?;
        Ok(listed.is_empty() || pipeline.ends(self.kind).next().is_some())
    }
}

/// `*` stands for any text and `?` for one character. Names are short ASCII, so this needs no compiled pattern.
pub(crate) fn glob_matches(glob: &[u8], name: &[u8]) -> bool {
    // Whether the glob so far matches each prefix of the name.
    let mut matched = vec![false; name.len() + 1];
    matched[0] = true;
    for symbol in glob {
        if *symbol == b'*' {
            (1..=name.len()).for_each(|end| matched[end] |= matched[end - 1]);
            continue;
        }
        for end in (1..=name.len()).rev() {
            matched[end] = matched[end - 1] && [b'?', name[end - 1]].contains(symbol);
        }
        matched[0] = false;
    }
    matched[name.len()]
}
