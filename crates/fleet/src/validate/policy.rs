//! Policies: what an organisation demands of every config of a family.
//!
//! A policy names a component by its type (`redaction`, every named instance and its deprecated names count) or by its
//! full id (`redaction/pii`, only that one counts).

use super::Finding;
use crate::components::{Kind, is_same_type, type_of};
use crate::search::Topology;
use crate::selector::Selector;
use crate::sensitive::masks;
use crate::spelling::is_unresolved;
use crate::value::{Map, Path, Value};
use std::collections::BTreeMap;
use std::fmt;

/// A rule, and the agents that it is about. Which roles have such agents is [`crate::census`]'s to say.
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
    let own = &*crate::sensitive::branch::without(config);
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

    fn require(&self, config: &Value, pipeline: &str, processor: &str) -> Vec<Finding> {
        let concerned = |id: &str| {
            if pipeline.contains('/') {
                id == pipeline
            } else {
                type_of(id) == pipeline
            }
        };
        let mut findings = Vec::new();
        if config
            .at(&["service", "pipelines"])
            .is_some_and(is_unresolved)
        {
            findings.push(self.hidden(Path::of(["service", "pipelines"])));
        }
        for (id, body) in entries(config, &["service", "pipelines"]).filter(|(id, _)| concerned(id))
        {
            let processors = body
                .at(&["processors"])
                .and_then(Value::as_list)
                .unwrap_or_default();
            let named = |item: &Value| {
                item.as_str()
                    .is_some_and(|id| names(Kind::Processor, processor, id))
            };
            let is_moved = || {
                type_of(processor) == "batch" && crate::durability::batches_in_queues(config, body)
            };
            if !processors.iter().any(named) && !is_moved() {
                let path = Path::of(["service", "pipelines", id, "processors"]);
                let list = body.at(&["processors"]).unwrap_or(body);
                findings.push(match is_unresolved(list) {
                    true => self.hidden(path),
                    false => {
                        let message = format!("{path} has no `{processor}`, which violates the policy \"{self}\": add it to the pipeline");
                        Finding::error(path, message)
                    }
                });
            }
        }
        findings
    }

    fn require_mask(&self, config: &Value, pipeline: &str, pattern: &str) -> Vec<Finding> {
        let pipelines = Path::of(["service", "pipelines"]);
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
        if config.at(&[kind.section()]).is_some_and(is_unresolved) {
            findings.push(self.hidden(Path::of([kind.section()])));
        }
        for (id, path) in mentions(config, kind) {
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

fn entries<'a>(
    config: &'a Value,
    keys: &[&str],
) -> impl Iterator<Item = (&'a str, &'a Value)> + use<'a> {
    let map = config.at(keys).and_then(Value::as_map);
    map.into_iter()
        .flat_map(Map::iter)
        .map(|(id, body)| (id.as_str(), body))
}

/// Each component id with its definition, or with its first use if the host defines it.
fn mentions(config: &Value, kind: Kind) -> BTreeMap<&str, Path> {
    let section = kind.section();
    let defined = entries(config, &[section]).map(|(id, _)| (id, Path::of([section, id])));
    let mut found: BTreeMap<_, _> = defined.collect();
    let lists = entries(config, &["service", "pipelines"])
        .map(|(id, _)| Path::of(["service", "pipelines", id, section]));
    for path in lists.chain([Path::of(["service", section])]) {
        let list = config
            .get(&path)
            .and_then(Value::as_list)
            .unwrap_or_default();
        for id in list.iter().filter_map(Value::as_str) {
            if config.at(&["connectors", id]).is_none() {
                found.entry(id).or_insert_with(|| path.clone());
            }
        }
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
