//! Groups the config changes of one role's members.
//!
//! With variables, changes are grouped by the configs as written, so that 1,000 rows do not make 1,000 groups. A group
//! shows real values only if they are the same for all its agents.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use fleet::desired_state::{Combination, Combinations};
use otelconfig::add::addon::{self, Set};
use otelconfig::add::variables::{Mask, Values};
use otelconfig::family::ConfigMap;
use otelconfig::family::ability::{Abilities, Extras};
use otelconfig::judge::consistency::{Difference, Origin, Sort, content};
use otelconfig::judge::diff::{Change, Kind, diff, masked_effects, redact_changes};
use otelconfig::read::host::{self, LocalConfig, Overlap, Removal};
use otelconfig::value::{Map, Value};
use partition::control::variables::{self, Merged, Rendered};
use partition::control::{addons, config_map};
use primitives::digest::Digest;
use proto::uid::Uid;
use proto::{api, store};

use super::EXAMPLES;
use super::local_files::LocalFiles;
use crate::typed::{self, Effects};

/// With more combinations of add-ons in a role, the agents that get their first ones share a diff that has them all.
const COMBINATIONS_MAX: usize = 32;

/// A role's config or baseline as its revision has it.
pub(super) struct Written {
    /// Such as `web/agent r3`.
    pub name: String,
    files: ConfigMap,
    merged: Merged,
    rendered: Option<Arc<Rendered>>,
    addons: Option<Arc<Combinations>>,
    /// With add-ons, the parsed files, so that no combination parses them again.
    parsed: BTreeMap<String, Value>,
    extras: Extras,
    /// The config for each set of abilities that changes it, made on first use.
    able: BTreeMap<Abilities, OnceLock<Option<Arc<Written>>>>,
    /// The add-ons and abilities that it has been narrowed to.
    choice: Choice,
}

type Choice = (Set, Abilities);

/// What some members run now.
pub(super) enum Before {
    /// With the delivery hash. Without one, they have the row of the same key as in the new revision.
    Written(Arc<Written>, Option<Digest>),
    /// Their effective config.
    Reported(Arc<Value>),
    /// It is not known. `reported`: the agents are known not to run the last delivery.
    Unknown { reported: bool },
}

/// Members that run the same config and get the same row and add-ons.
#[derive(Default)]
pub(super) struct Cohort {
    /// See [`partition::Candidate::row`].
    pub row: Option<u32>,
    pub addons: Set,
    pub abilities: Abilities,
    pub agents: u64,
    /// Those that would be sent a config.
    pub changed: u64,
    /// Whether the first of them is sent nothing.
    pub unchanged: bool,
    pub overlap: Overlap,
    /// Their hosts add components or pipelines.
    pub extended: bool,
    /// They were never sent a config.
    pub is_new: bool,
    /// Each with its position among the role's members.
    pub examples: Vec<(usize, Uid)>,
}

pub(super) struct RoleChanges<'a> {
    role: &'a str,
    mask: &'a Mask,
    /// With all add-ons.
    whole: Option<Arc<Written>>,
    /// With those of the cohort that is being added.
    to: Option<Arc<Written>>,
    /// `to` with its references in place.
    template: Value,
    /// By the name of the old config and the variables whose values change, and by the files of both sides.
    compared: BTreeMap<(Shape, [Choice; 2]), Digest>,
    groups: BTreeMap<Digest, Group>,
    mode: LocalConfig,
    /// By the name of the old config and the files that are compared.
    removals: BTreeMap<(String, [Vec<String>; 2]), Vec<Removal>>,
    pub local_files: LocalFiles,
    /// How many distinct sets of add-ons its members get.
    pub combinations: usize,
}

type Shape = (String, Vec<String>);

struct Group {
    against: String,
    reported: bool,
    unchanged: bool,
    /// The changes to the config as written, and the document that they apply to.
    written: (Vec<Change>, Value),
    /// The old and the new document, while all its agents have the same.
    exact: Option<(Value, Value)>,
    agents: u64,
    examples: Vec<(usize, Uid)>,
    rows: BTreeSet<String>,
}

impl Written {
    /// `None` if the config cannot be read.
    pub fn new(name: String, config: &ConfigMap, rendered: Option<Arc<Rendered>>) -> Option<Self> {
        let merged = Merged::of(config)?;
        Some(Written {
            name,
            files: config.clone(),
            merged,
            rendered,
            addons: None,
            parsed: BTreeMap::new(),
            extras: Extras::default(),
            able: BTreeMap::new(),
            choice: Choice::default(),
        })
    }

    /// A role's config with all its add-ons, and without extras.
    pub fn of_role(name: String, revision: &store::Revision, role: &store::Role) -> Option<Self> {
        let config = config_map(&role.config);
        let written = Written::new(name, &config, variables::rendered(revision, role))?;
        let mut written = written.with_combinations(addons::combinations(revision, role))?;

        written.extras = partition::control::extras(role);
        let sets = written.extras.used().subsets().skip(1);
        written.able = sets.map(|it| (it, OnceLock::new())).collect();
        Some(written)
    }

    fn with_combinations(mut self, all: Option<Arc<Combinations>>) -> Option<Self> {
        if all.as_ref().is_some_and(|it| !it.addons.is_empty()) {
            for (key, file) in &self.files {
                let parsed = proto::yaml::parse(&file.body).ok()?;
                self.parsed.insert(key.clone(), parsed);
            }
        }
        self.addons = all;
        Some(self)
    }

    /// The delivery hash of a member. `None` if all get the config as it is written.
    pub fn delivery(&self, member: &partition::Candidate) -> Option<Digest> {
        let row = member.row.unwrap_or(0) as usize;
        match &self.addons {
            Some(all) => Some(all.delivery(Combination {
                row,
                addons: member.addons,
                abilities: member.abilities,
            })),
            None => Some(self.rendered.as_ref()?.rows.all().get(row)?.1),
        }
    }

    /// The config with the extras for these abilities, and with only these add-ons. `None` if that is this one.
    fn narrowed(&self, names: &[&str], abilities: Abilities) -> Option<Arc<Written>> {
        let able = self.with_extras(abilities & self.extras.used());
        let chosen = able.as_deref().unwrap_or(self).with(names);
        chosen.map(Arc::new).or(able)
    }

    fn with_extras(&self, abilities: Abilities) -> Option<Arc<Written>> {
        let build = || {
            let files = self.extras.over(&self.files, abilities);
            let mut written = Written::new(self.name.clone(), &files, self.rendered.clone())?;
            written.choice.1 = abilities;
            written.with_combinations(self.addons.clone()).map(Arc::new)
        };
        self.able.get(&abilities)?.get_or_init(build).clone()
    }

    /// The config with only these add-ons. `None` if it has none to choose from.
    fn with(&self, names: &[&str]) -> Option<Written> {
        self.parsed.first_key_value()?;
        let all = &self.addons.as_ref()?.addons;
        let addons = Set::of(all.iter().map(|it| names.contains(&it.name.as_str())));
        Some(Written {
            name: self.name.clone(),
            files: addon::with(&self.files, names),
            merged: Merged::of_parsed(&addon::with(&self.parsed, names))?,
            rendered: self.rendered.clone(),
            addons: self.addons.clone(),
            parsed: BTreeMap::new(),
            extras: Extras::default(),
            able: BTreeMap::new(),
            choice: (addons, self.choice.1),
        })
    }

    /// As [`Self::narrowed`], for the add-ons and extras in a delivery.
    fn delivered_as(&self, hash: Option<Digest>) -> Option<Arc<Written>> {
        let all = self.addons.as_ref()?;
        let found = all.find(hash?)?;
        self.narrowed(&all.names(found.addons), found.abilities)
    }

    pub fn local_config(&self) -> LocalConfig {
        LocalConfig::of(&self.files)
    }

    fn values(&self, hash: Option<Digest>, key: Option<&str>) -> Option<&Values> {
        let rendered = self.rendered.as_ref()?;
        match hash {
            Some(hash) => rendered.values(match &self.addons {
                Some(all) => all.whole(all.find(hash)?.row),
                None => hash,
            }),
            None => rendered.variables.values(key?),
        }
    }

    /// The merged config with this delivery hash.
    pub fn document(&self, hash: Option<Digest>) -> Value {
        let own = self.delivered_as(hash);
        own.as_deref()
            .unwrap_or(self)
            .merged
            .with(self.values(hash, None))
    }
}

impl Before {
    /// The key into [`RoleChanges::compared`] for agents that get the row `key` with these `values`. `None` for an
    /// effective config, which is always compared.
    fn shape(&self, against: &str, key: Option<&str>, values: Option<&Values>) -> Option<Shape> {
        match self {
            Before::Written(written, hash) => Some((
                written.name.clone(),
                changed(written, written.values(*hash, key), values),
            )),
            Before::Reported(_) => None,
            Before::Unknown { .. } => Some((against.to_owned(), vec![])),
        }
    }
}

impl<'a> RoleChanges<'a> {
    pub fn new(role: &'a str, to: Option<Written>, mask: &'a Mask) -> Self {
        let to = to.map(Arc::new);
        RoleChanges {
            role,
            mask,
            mode: to
                .as_deref()
                .map_or(LocalConfig::Merge, Written::local_config),
            removals: BTreeMap::new(),
            local_files: LocalFiles::default(),
            combinations: 0,
            template: to.as_ref().map_or_else(nothing, |it| it.document(None)),
            whole: to.clone(),
            to,
            compared: BTreeMap::new(),
            groups: BTreeMap::new(),
        }
    }

    /// `against` describes `before` for display.
    pub fn add(&mut self, cohort: Cohort, before: &Before, against: String, all: &mut Effects) {
        let whole = self.whole.clone();
        let addons = whole.as_ref().and_then(|it| it.addons.as_ref());
        let names = addons.map_or(vec![], |it| it.names(cohort.addons));
        let narrow =
            |it: &Arc<Written>| it.narrowed(&names, cohort.abilities).unwrap_or(it.clone());
        let to = whole.as_ref().map(narrow);
        if to.as_ref().map(Arc::as_ptr) != self.to.as_ref().map(Arc::as_ptr) {
            self.template = to.as_ref().map_or_else(nothing, |it| it.document(None));
            self.to = to;
        }

        let narrowed = match before {
            // An agent that is about to join has no hash, and gets the add-ons and extras that suit it.
            Before::Written(old, None) => Some(Before::Written(narrow(old), None)),
            Before::Written(old, hash) => {
                old.delivered_as(*hash).map(|it| Before::Written(it, *hash))
            }
            _ => None,
        };
        self.compare(cohort, narrowed.as_ref().unwrap_or(before), against, all);
    }

    fn compare(&mut self, cohort: Cohort, before: &Before, against: String, all: &mut Effects) {
        let rendered = self.to.as_ref().and_then(|it| it.rendered.clone());
        let key =
            (rendered.as_ref().zip(cohort.row)).and_then(|(it, at)| it.rows.all().get(at as usize));
        let key = key.map(|(key, _)| key.as_str());
        let values = rendered
            .as_ref()
            .zip(key)
            .and_then(|(it, key)| it.variables.values(key));
        let new = self
            .to
            .as_ref()
            .map_or_else(nothing, |it| it.merged.with(values));
        let old = match before {
            Before::Written(written, hash) => written.merged.with(written.values(*hash, key)),
            Before::Reported(running) => Value::clone(running),
            Before::Unknown { .. } => nothing(),
        };
        if cohort.changed > 0 {
            let effects = masked_effects(&old, &new, self.mask);
            all.add(self.role, &effects, cohort.changed);
            self.check_local_files(&cohort, before, all);
        }
        let (new, against) = self
            .shared_target(&cohort, before, values, &against)
            .unwrap_or((new, against));
        let reported = matches!(
            before,
            Before::Reported(_) | Before::Unknown { reported: true }
        );
        let old_choice = match before {
            Before::Written(written, _) => written.choice,
            _ => Choice::default(),
        };
        let choices = [old_choice, (cohort.addons, cohort.abilities)];
        let shape = before.shape(&against, key, values).map(|it| (it, choices));
        let known = shape.as_ref().and_then(|it| self.compared.get(it)).copied();
        let digest = known.unwrap_or_else(|| {
            let names = shape.as_ref().map_or(&[][..], |((_, names), _)| names);
            let written = self.as_written(before, names, &new);
            // Taken before redaction, so that changes of different secrets stay different groups.
            let digest = group_digest(self.role, &text(&written.0, reported));
            self.compared.extend(shape.map(|shape| (shape, digest)));
            self.groups.entry(digest).or_insert_with(|| Group {
                unchanged: cohort.unchanged,
                exact: Some((old.clone(), new.clone())),
                against,
                reported,
                written,
                agents: 0,
                examples: vec![],
                rows: BTreeSet::new(),
            });
            digest
        });
        if let Some(group) = self.groups.get_mut(&digest) {
            group.exact.take_if(|exact| *exact != (old, new));
            group.unchanged &= cohort.unchanged || key.is_none();
            group.agents += cohort.agents;
            group.examples.extend(cohort.examples);
            group.rows.extend(key.map(str::to_owned));
        }
    }

    /// Switches to the config with all add-ons, and says so, where each combination would have a long diff of its own.
    fn shared_target(
        &mut self,
        cohort: &Cohort,
        before: &Before,
        values: Option<&Values>,
        against: &str,
    ) -> Option<(Value, String)> {
        let had_addons = matches!(before, Before::Written(old, _) if old.addons.as_ref().is_some_and(|it| !it.addons.is_empty()));
        let is_shared =
            self.combinations > COMBINATIONS_MAX && cohort.addons != Set::NONE && !had_addons;
        let whole = self.whole.as_ref().filter(|_| is_shared)?;
        self.template = whole.document(None);
        Some((
            whole.merged.with(values),
            format!(
                "{against}; shown with all add-ons, of which each agent gets those that select it"
            ),
        ))
    }

    fn check_local_files(&mut self, cohort: &Cohort, before: &Before, all: &mut Effects) {
        let (may_stay, is_beneath) = match (before, &self.to) {
            (Before::Written(old, _), Some(new)) if cohort.overlap != Overlap::Nothing => {
                let files = [without_kept_addons(old, new), without_kept_addons(new, old)];
                let names = files
                    .each_ref()
                    .map(|it| Vec::from_iter(it.keys().cloned()));
                let removals = self
                    .removals
                    .entry((old.name.clone(), names))
                    .or_insert_with(|| state::partition::removals(&files[0], &files[1]));
                (
                    self.local_files
                        .add(removals, cohort.overlap, cohort.changed),
                    cohort.overlap == Overlap::Pipelines && !cohort.extended,
                )
            }
            // A report does not show which of its parts are local, unless the agent was never sent a config.
            (Before::Reported(running), _) => (
                true,
                cohort.is_new
                    && Overlap::of(running, &self.template) == Overlap::Pipelines
                    && host::other_pipelines(running, &[&self.template]).is_empty(),
            ),
            _ => return,
        };
        if self.mode == LocalConfig::Replace {
            return;
        }
        if may_stay {
            all.note_local_files(self.role);
        }
        if is_beneath && host::is_complete(&self.template) {
            self.local_files.replaceable += cohort.changed;
        }
    }

    /// `changed` are the variables of the old config that get another value.
    fn as_written(&self, before: &Before, changed: &[String], new: &Value) -> (Vec<Change>, Value) {
        let old = match before {
            Before::Written(written, _) => {
                let revision = written.name.rsplit(' ').next().unwrap_or_default();
                let marked =
                    |name: &String| (name.clone(), format!("${{var:{name}}} of {revision}"));
                written
                    .merged
                    .with(Some(&changed.iter().map(marked).collect()))
            }
            Before::Unknown { .. } => nothing(),
            Before::Reported(running) => {
                let mut changes = from_running(running, new, self.mode);
                let has_rows = self.to.as_ref().is_some_and(|it| it.rendered.is_some());
                for change in changes
                    .iter_mut()
                    .filter(|it| has_rows && it.after.is_some())
                {
                    change.after = self
                        .template
                        .get(&change.path)
                        .cloned()
                        .or(change.after.take());
                }
                return (changes, Value::clone(running));
            }
        };
        (diff(&old, &self.template).changes().to_vec(), old)
    }

    pub fn finish(self) -> impl Iterator<Item = api::DiffGroup> {
        let RoleChanges {
            role,
            mask,
            whole,
            groups,
            mode,
            ..
        } = self;
        let template = whole.map_or_else(nothing, |it| it.document(None));
        groups.into_iter().map(move |(digest, mut group)| {
            let mut changes = match &group.exact {
                Some((old, new)) if group.reported && *old != nothing() => {
                    redact_changes(&from_running(old, new, mode), old, new)
                }
                Some((old, new)) => redact_changes(diff(old, new).changes(), old, new),
                None => redact_changes(&group.written.0, &group.written.1, &template),
            };
            let sides = changes
                .iter_mut()
                .flat_map(|it| [&mut it.before, &mut it.after]);
            sides.flatten().for_each(|it| mask.hide_in_value(it));
            group.examples.sort_unstable();
            let examples = group.examples.iter().take(EXAMPLES);
            api::DiffGroup {
                role: role.to_owned(),
                digest: digest.to_hex(),
                unchanged: group.unchanged || changes.is_empty() && !group.reported,
                changes: changes.iter().map(typed::change).collect(),
                against: group.against,
                agents: group.agents,
                examples: examples.map(|(_, uid)| uid.to_string()).collect(),
                rows: group.rows.len() as u64,
                row_examples: group.rows.into_iter().take(EXAMPLES).collect(),
            }
        })
    }
}

/// An add-on that is the same on both sides removes nothing, so many combinations have the same removals.
fn without_kept_addons(one: &Written, other: &Written) -> ConfigMap {
    let keys = one.files.keys().chain(other.files.keys());
    let changed = keys.filter(|key| one.files.get(*key) != other.files.get(*key));
    addon::with(
        &one.files,
        &Vec::from_iter(changed.filter_map(|key| addon::owner(key))),
    )
}

/// The variables that the old config uses and whose values change.
fn changed(written: &Written, old: Option<&Values>, new: Option<&Values>) -> Vec<String> {
    let references = written
        .rendered
        .iter()
        .flat_map(|it| it.template.references());
    let differs =
        |name: &&String| old.and_then(|it| it.get(*name)) != new.and_then(|it| it.get(*name));
    references
        .map(|it| &it.name)
        .filter(differs)
        .cloned()
        .collect()
}

fn nothing() -> Value {
    Value::Map(Map::new())
}

fn text(changes: &[Change], reported: bool) -> String {
    // Not everything can be seen in what an agent reports.
    match reported && changes.is_empty() {
        true => "? nothing differs that it reports\n".to_owned(),
        false => changes.iter().map(|change| format!("{change}\n")).collect(),
    }
}

/// The changes for an agent with this effective config. Keys that its Supervisor or its components add are left out,
/// because they stay or are defaults.
fn from_running(running: &Value, to: &Value, mode: LocalConfig) -> Vec<Change> {
    let content = content(to, running, &[]);
    let change = |d: &Difference| Change {
        path: d.path.clone(),
        kind: match (d.sort, &d.effective) {
            // Also what a component may have and not print.
            (Sort::Missing, _) | (Sort::NotComparable, None) => Kind::Added,
            (Sort::Extra, _) => Kind::Removed,
            (Sort::Changed, _) => Kind::Changed,
            (Sort::NotComparable, Some(_)) => Kind::NotComparable,
        },
        before: d.effective.clone(),
        after: d.delivered.clone(),
    };
    let mut kept = running.clone();
    mode.apply(&mut kept, to);
    let is_cleared = |d: &Difference| d.origin == Origin::Unknown && kept.get(&d.path).is_none();
    let named = |d: &&Difference| d.is_drift() || d.sort == Sort::NotComparable || is_cleared(d);
    content.all().iter().filter(named).map(change).collect()
}

/// The same change to the same role is one group, whatever it was compared with.
pub(super) fn group_digest(role: &str, diff: &str) -> Digest {
    Digest::of(
        "muster.preview.group.v2",
        &[role.as_bytes(), diff.as_bytes()],
    )
}
