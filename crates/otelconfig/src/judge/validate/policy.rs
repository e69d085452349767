//! Policies: what an organisation demands of every config of a family.
//!
//! A policy names a component by its type (`redaction`, every named instance and its deprecated names count) or by its
//! full id (`redaction/pii`, only that one counts).

use super::Finding;
use crate::add::sensitive::masks;
use crate::read::model::{Config, EXTENSIONS, Kind, PIPELINES, is_same_type, type_of};
use crate::read::search::Topology;
use crate::value::{Path, Value};
use primitives::selector::Selector;
use std::collections::BTreeMap;
use std::fmt;

/// A rule, and the agents that it is about. Which roles have such agents is [`crate::judge::census`]'s to say.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub struct Policy {
    pub rule: Rule,
    /// It counts for roles with such agents; none: for every role.
    pub only: Option<Selector>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub enum Rule {
    /// Every pipeline of that signal (`logs`), or the one of that id (`logs/audit`), has the processor. See also [`Rule::mask`].
    RequireProcessor { pipeline: String, processor: String },
    /// No component of that kind and type is defined, used or not.
    ForbidComponent { kind: Kind, component: String },
}

/// What in `config` is against `policies`: one finding per policy and place. A config without a pipeline of the signal
/// has nothing that would need the processor. Shapes that are no pipelines are `validate`'s to name.
pub fn check_policies(config: &Value, policies: &[Policy]) -> Vec<Finding> {
    let own = &*crate::add::sensitive::branch::without(config);
    policies
        .iter()
        .flat_map(|policy| match policy.rule.mask() {
            Some((pipeline, pattern)) => policy.require_mask(config, pipeline, pattern),
            None => policy.check(own),
        })
        .collect()
}

impl Policy {
    fn check(&self, config: &Value) -> Vec<Finding> {
        match &self.rule {
            Rule::RequireProcessor {
                pipeline,
                processor,
            } => self.require(config, pipeline, processor),
            Rule::ForbidComponent { kind, component } => self.forbid(config, *kind, component),
        }
    }

    fn require(&self, merged: &Value, selected: &str, processor: &str) -> Vec<Finding> {
        let config = Config::of(merged);
        let mut findings = Vec::from_iter(
            config
                .hides_pipelines()
                .then(|| self.hidden(Path::of(PIPELINES))),
        );
        for pipeline in config
            .pipelines()
            .filter(|it| [it.id, it.signal()].contains(&selected))
        {
            let listed = pipeline.stage(Kind::Processor);
            if crate::add::tenant::is_routed(pipeline)
                || listed
                    .visible()
                    .any(|id| names(Kind::Processor, processor, id))
                || type_of(processor) == "batch"
                    && crate::add::durability::batches_in_queues(merged, pipeline)
            {
                continue;
            }
            let path = pipeline.path().key("processors");
            let message = format!(
                "{path} has no `{processor}`, which violates the policy \"{self}\": add it to the pipeline"
            );
            findings.push(match listed.is_hidden() {
                true => self.hidden(path),
                false => Finding::error(path, message),
            });
        }
        findings
    }

    fn require_mask(&self, config: &Value, pipeline: &str, pattern: &str) -> Vec<Finding> {
        let pipelines = Path::of(PIPELINES);
        let Some(topology) = Topology::of(config) else {
            return Vec::from_iter(
                config
                    .get(&pipelines)
                    .is_some()
                    .then(|| self.hidden(pipelines)),
            );
        };
        let finding = |id: &str| {
            let fix = match type_of(id) {
                "profiles" => {
                    "profiles cannot be masked, so limit the rule with `pipeline` or accept an exception"
                }
                _ => {
                    "the family needs an overlay that masks it with `sensitive`, or the policy must change"
                }
            };
            let message = format!(
                "pipeline {id} does not mask {pattern}, which violates the policy \"{self}\": {fix}"
            );
            Finding::error(pipelines.key(id).key("processors"), message)
        };
        let unmasked = topology.unmasked(pattern).into_iter();
        unmasked
            .filter(|id| ["", id, type_of(id)].contains(&pipeline))
            .map(finding)
            .collect()
    }

    fn forbid(&self, config: &Value, kind: Kind, component: &str) -> Vec<Finding> {
        let mut findings = Vec::new();
        if Config::of(config).hides(kind) {
            findings.push(self.hidden(Path::of([kind.section()])));
        }
        for (id, path) in mentions(Config::of(config), kind) {
            if names(kind, component, id) {
                let message = format!("{path} violates the policy \"{self}\": remove `{id}`");
                findings.push(Finding::error(path, message));
            } else if resembles(kind, component, type_of(id)) {
                let message = format!(
                    "the policy \"{self}\" does not match {path}: if it should, name `{}` in the policy",
                    type_of(id)
                );
                findings.push(Finding::warning(path, message));
            }
        }
        findings
    }

    /// A reference must not be a way around a policy.
    fn hidden(&self, path: Path) -> Finding {
        let message = format!(
            "{path} comes from a reference, so the policy \"{self}\" cannot be checked: write it out"
        );
        Finding::error(path, message)
    }
}

impl Rule {
    /// The pipeline and pattern of `require: {mask: PATTERN}`. An empty pipeline stands for all.
    pub fn mask(&self) -> Option<(&str, &str)> {
        match self {
            Rule::RequireProcessor {
                pipeline,
                processor,
            } => Some((pipeline, processor.strip_prefix(masks::PREFIX)?)),
            Rule::ForbidComponent { .. } => None,
        }
    }

    /// The rule for every role.
    pub const fn always(self) -> Policy {
        Policy {
            rule: self,
            only: None,
        }
    }
}

impl fmt::Display for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.rule {
            Rule::RequireProcessor {
                pipeline,
                processor,
            } => match self.rule.mask() {
                Some(("", pattern)) => write!(f, "all pipelines mask {pattern}")?,
                Some((_, pattern)) => write!(f, "{pipeline} pipelines mask {pattern}")?,
                None => write!(f, "{pipeline} pipelines contain the {processor} processor")?,
            },
            Rule::ForbidComponent { kind, component } => write!(f, "no {component} {kind}")?,
        }
        match &self.only {
            None => Ok(()),
            Some(only) => write!(f, " where {only}"),
        }
    }
}

/// Each component id with its definition, or with its first use if the host defines it.
fn mentions(config: Config<'_>, kind: Kind) -> BTreeMap<&str, Path> {
    let section = kind.section();
    let mut found =
        BTreeMap::from_iter(config.defined(kind).map(|id| (id, Path::of([section, id]))));
    for pipeline in config.pipelines() {
        for id in pipeline.ends(kind) {
            found
                .entry(id)
                .or_insert_with(|| pipeline.path().key(section));
        }
    }
    for id in config
        .extensions()
        .visible()
        .filter(|_| kind == Kind::Extension)
    {
        found.entry(id).or_insert_with(|| Path::of(EXTENSIONS));
    }
    found
}

fn names(kind: Kind, policy: &str, id: &str) -> bool {
    let instance = |(_, name)| id.split_once('/').is_some_and(|(_, own)| own == name);
    is_same_type(kind, type_of(policy), type_of(id)) && policy.split_once('/').is_none_or(instance)
}

/// Whether the policy probably means this type: another case, the Go module's name, or one typing error.
fn resembles(kind: Kind, policy: &str, used: &str) -> bool {
    let plain = |name: &str| name.to_lowercase().replace(['_', '-'], "");
    let meant = plain(type_of(policy));
    let meant = meant.strip_suffix(&kind.to_string()).unwrap_or(&meant);
    !is_same_type(kind, type_of(policy), used)
        && (is_same_type(kind, meant, used)
            || one_edit_apart(meant.as_bytes(), plain(used).as_bytes()))
}

fn one_edit_apart(one: &[u8], other: &[u8]) -> bool {
    let common = one.iter().zip(other).take_while(|(a, b)| a == b).count();
    let (one, other) = (&one[common..], &other[common..]);
    let swapped =
        matches!((one, other), ([a, b, x @ ..], [c, d, y @ ..]) if (a, b, x) == (d, c, y));
    swapped
        || [(1, 1), (0, 1), (1, 0)]
            .into_iter()
            .any(|(a, b)| one.get(a..) == other.get(b..))
}
