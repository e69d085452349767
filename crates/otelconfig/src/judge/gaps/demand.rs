//! Judges one config by one demand of a policy or an overlay.

use serde::{Deserialize, Serialize};

use super::lost::{Loss, losses};
use super::settings::{added_settings, is_empty, missing_setting};
use crate::add::overlay::{Insertion, Overlay, signals};
use crate::add::sensitive::exits::{Escape, Exits};
use crate::add::sensitive::{branch, masks, sources};
use crate::add::telemetry;
use crate::judge::validate::{Finding, Policy, Rule, Severity, check_policies};
use crate::read::model::{Config, Kind};
use crate::read::search::{Allowlist, Topology};
use crate::value::{Map, Segment, Value};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Demand {
    Rule(Policy),
    /// Globs of the allowed destinations.
    Destinations(Vec<String>),
    /// Any of these versions will do: the stable one, then one that is being rolled out.
    Overlay(Vec<OverlayVersion>),
    /// This pipeline has no processors. A broken verdict lists their IDs.
    NoProcessors(String),
    /// The collector's own metrics have only their default reader.
    NoReaders,
    /// The counter of this overlay sees every record that is exported.
    Counter(Box<Overlay>),
    /// Nothing in the config keeps the collector's own metrics from Muster.
    OwnMetrics,
    /// Some processor masks each of these patterns on every path, whichever overlay or version it is from.
    Masks(Vec<String>),
    /// The config defines one of these counters.
    AnyCounter(Vec<u32>),
    /// The engine can read the text of every receiver.
    ReadableSources,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OverlayVersion {
    pub number: u64,
    pub overlay: Overlay,
}

impl OverlayVersion {
    /// One for each engine that a family can get.
    pub fn of_forms(number: u64, overlay: &Overlay) -> Vec<Self> {
        let forms = overlay.forms().into_iter();
        forms
            .map(|overlay| OverlayVersion { number, overlay })
            .collect()
    }
}

/// From best to worst. The texts are sentences for display.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// The overlay selects none of the config's pipelines.
    Unaffected,
    Met,
    Unknown(String),
    /// Every pipeline has the overlay's components, but one of them has other settings.
    Altered(String),
    /// Its pipelines mask, but values get past them.
    Escapes(Escape),
    /// Never empty.
    Broken(Vec<String>),
}

impl Verdict {
    pub fn unreported() -> Self {
        Verdict::Unknown("it reports no readable effective config".to_owned())
    }

    fn hidden() -> Self {
        Verdict::Unknown("its config has no pipelines, or a reference hides them".to_owned())
    }

    pub fn is_met(&self) -> bool {
        *self == Verdict::Met
    }

    /// Empty unless the demand is broken.
    pub fn breaches(&self) -> &[String] {
        match self {
            Verdict::Broken(texts) => texts,
            _ => &[],
        }
    }

    /// The first sentence; empty if the demand is met.
    pub fn detail(&self) -> &str {
        match self {
            Verdict::Unaffected | Verdict::Met => "",
            Verdict::Escapes(it) => it.detail(),
            Verdict::Unknown(text) | Verdict::Altered(text) => text,
            Verdict::Broken(texts) => texts.first().map_or("", String::as_str),
        }
    }
}

impl Demand {
    /// Returns a function that judges merged configs. Preparing it compiles globs, so use it for many. `parse` reads an
    /// overlay's YAML.
    pub fn judge(&self, parse: fn(&str) -> Option<Value>) -> impl Fn(&Value) -> Verdict {
        let (mut allowed, mut components) = (Allowlist::new(&[]), Vec::new());
        let defined = |overlay: &Overlay| {
            let parsed = parse(&overlay.config).unwrap_or_default();
            Value::Map(
                parsed
                    .as_map()
                    .map(crate::read::merge::expand)
                    .unwrap_or_default(),
            )
        };
        match self {
            Demand::Destinations(globs) => allowed = Allowlist::new(globs),
            Demand::Overlay(versions) => {
                components.extend(versions.iter().map(|it| defined(&it.overlay)));
            }
            Demand::Counter(overlay) => components.push(defined(overlay)),
            _ => {}
        }
        move |merged| {
            let of_collector = |(_, config)| match self {
                Demand::Overlay(_) | Demand::Counter(_) if Config::of(config).is_idle() => {
                    Verdict::Unaffected
                }
                Demand::Rule(policy) => by_rule(config, policy),
                Demand::NoProcessors(pipeline) => by_processors(config, pipeline),
                Demand::Masks(patterns) => Exits::of(config).map_or_else(Verdict::hidden, |it| {
                    it.verdict(patterns.iter().map(String::as_str))
                }),
                Demand::AnyCounter(all) if all.iter().any(|it| defines_counter(config, *it)) => {
                    Verdict::Met
                }
                Demand::AnyCounter(_) => broken(vec!["it has another counter, or none".to_owned()]),
                Demand::ReadableSources => broken(
                    sources::unreadable_sources(config)
                        .into_iter()
                        .map(|it| it.message)
                        .collect(),
                ),
                Demand::NoReaders => broken(telemetry::own_readers(config)),
                Demand::OwnMetrics => broken(Vec::from_iter(
                    telemetry::why_silent(config).map(|it| it.to_string()),
                )),
                Demand::Counter(overlay) => {
                    let counter = overlay.sensitive.as_ref().map_or(0, |it| it.counter);
                    by_counter(config, counter, &components[0])
                }
                Demand::Destinations(_) => by_destinations(config, &allowed),
                Demand::Overlay(versions) => by_versions(config, versions, &components),
            };
            let collectors = crate::read::bridge::configs(merged).into_iter();
            collectors
                .map(of_collector)
                .max()
                .unwrap_or_else(Verdict::hidden)
        }
    }
}

fn by_rule(config: &Value, policy: &Policy) -> Verdict {
    let topology = Topology::of(config);
    // A collector that waits for its first config has a pipeline from `nop` to `nop`.
    let is_idle = topology.as_ref().is_some_and(|it| !it.exports_anything());
    if is_idle && matches!(policy.rule, Rule::RequireProcessor { .. }) {
        return Verdict::Met;
    }
    let findings = check_policies(config, std::slice::from_ref(policy));
    let errors = findings.iter().filter(|it| it.severity == Severity::Error);
    let breaches: Vec<Option<String>> = errors.map(|it| breach(config, &policy.rule, it)).collect();
    let certain: Vec<String> = breaches.iter().flatten().cloned().collect();
    match topology {
        _ if !certain.is_empty() => Verdict::Broken(certain),
        None => Verdict::hidden(),
        Some(_) if breaches.is_empty() => Verdict::Met,
        Some(_) => Verdict::Unknown("a reference hides its components".to_owned()),
    }
}

/// `None` if a reference hides whether the rule is broken there.
fn breach(config: &Value, rule: &Rule, finding: &Finding) -> Option<String> {
    match (rule, finding.path.segments()) {
        (Rule::RequireProcessor { processor, .. }, [_, _, Segment::Key(id), _]) => {
            let listed = Config::of(config).pipeline(id)?.stage(Kind::Processor);
            (!listed.is_hidden()).then(|| match rule.mask() {
                Some((_, pattern)) => format!("pipeline {id} does not mask {pattern}"),
                None => format!("pipeline {id} has no {processor} processor"),
            })
        }
        (Rule::ForbidComponent { kind, component }, [_, _, ..]) => {
            Some(format!("it has the forbidden {kind} {component}"))
        }
        _ => None,
    }
}

fn by_destinations(config: &Value, allowed: &Allowlist) -> Verdict {
    let Some(topology) = Topology::of(config) else {
        return Verdict::hidden();
    };
    let strays = topology.strays(allowed);
    let certain = strays.iter().filter(|stray| stray.address.is_some());
    let certain: Vec<String> = certain.map(ToString::to_string).collect();
    match strays.first() {
        None => Verdict::Met,
        Some(stray) if certain.is_empty() => Verdict::Unknown(stray.to_string()),
        Some(_) => Verdict::Broken(certain),
    }
}

fn by_processors(config: &Value, pipeline: &str) -> Verdict {
    // A reference would be lost like any other entry.
    let list = Config::of(config)
        .pipeline(pipeline)
        .and_then(|it| it.body.at(&["processors"]));
    let ids = list.and_then(Value::as_list).unwrap_or_default().iter();
    broken(ids.filter_map(Value::as_str).map(str::to_owned).collect())
}

fn broken(sentences: Vec<String>) -> Verdict {
    match sentences.is_empty() {
        true => Verdict::Met,
        false => Verdict::Broken(sentences),
    }
}

fn defines_counter(config: &Value, counter: u32) -> bool {
    config
        .at(&["connectors", &branch::entry(counter)])
        .is_some()
}

/// The best verdict. If all are broken, it is about a version whose processors the config has, or else about the first.
fn by_versions(config: &Value, versions: &[OverlayVersion], components: &[Value]) -> Verdict {
    let mut counters = versions
        .iter()
        .filter_map(|it| it.overlay.sensitive.as_ref());
    let has_counter = counters.any(|it| defines_counter(config, it.counter));
    let judged = versions
        .iter()
        .zip(components)
        .enumerate()
        .map(|(at, (it, defined))| {
            let verdict = by_overlay(config, &it.overlay, defined, has_counter);
            let mut ids = Config::of(defined).defined(Kind::Processor);
            let is_absent = matches!(verdict, Verdict::Broken(_))
                && ids.all(|id| config.at(&["processors", id]).is_none());
            // The version with the fewest breaches is the one that it runs.
            (is_absent.then_some(at), verdict.breaches().len(), verdict)
        });
    judged.min().map_or(Verdict::Met, |(.., verdict)| verdict)
}

/// Whether the counter of a masking overlay is complete is a question of its own, since the data is masked either way.
/// `has_counter` says that the config has the counter of an accepted version, and so does not run another.
fn by_overlay(config: &Value, overlay: &Overlay, components: &Value, has_counter: bool) -> Verdict {
    if let Some(counter) = overlay.only_counts() {
        return by_counter(config, counter, components);
    }
    let Some(mut gaps) = overlay.gaps(config) else {
        return Verdict::hidden();
    };
    // A pipeline needs no masking of its own if it only feeds masked ones.
    let is_at_every_exit = |it: &Insertion| {
        branch::exporting(config).all(|(exit, _)| exit.reached(it.kind).any(|id| id == it.id))
    };
    if overlay.masking().is_some() && overlay.insert.iter().all(is_at_every_exit) {
        if branch::exporting(config).next().is_none() {
            return Verdict::Unaffected;
        }
        gaps.clear();
    }
    if !overlay.is_removal() && !overlay.selects_a_pipeline(config) {
        return Verdict::Unaffected;
    }
    if gaps.is_empty()
        && let Some(escape) = overlay.masking().and_then(|it| Escape::of(config, it))
    {
        return Verdict::Escapes(escape);
    }
    let inserted = overlay.insert.iter().map(|it| (it.kind, it.id.as_str()));
    // Other statements that still mask can be another version's.
    let may_be_another_version = |id: &str, loss: &Loss| match (&overlay.sensitive, loss.signal) {
        (None, _) => !loss.is_total,
        (_, Some(signal)) => {
            !has_counter && !masks::patterns(Config::of(config), id, signal).is_empty()
        }
        _ => false,
    };
    by_settings(config, components, gaps, inserted, may_be_another_version)
}

fn by_counter(config: &Value, counter: u32, components: &Value) -> Verdict {
    if Topology::of(config).is_none() {
        return Verdict::hidden();
    }
    if branch::exporting(config).next().is_none() {
        return Verdict::Unaffected;
    }
    let ids = Config::of(components).defined(Kind::Processor);
    let counting = ids.filter(|id| branch::is_component(id));
    let gaps = branch::gaps(config, components, counter);
    by_settings(
        config,
        components,
        gaps,
        counting.map(|id| (Kind::Processor, id)),
        |_, _| false,
    )
}

/// Compares these components with their definitions, unless there are `gaps` already.
fn by_settings<'a>(
    config: &Value,
    components: &Value,
    mut gaps: Vec<String>,
    compared: impl Iterator<Item = (Kind, &'a str)> + Clone,
    may_be_another_version: impl Fn(&str, &Loss) -> bool,
) -> Verdict {
    gaps.extend(added_settings(components, config));
    let mut altered = vec![];
    for (_, id) in compared.clone().filter(|it| it.0 == Kind::Processor) {
        for loss in losses(config, components, id) {
            match may_be_another_version(id, &loss) {
                true => altered.push((Kind::Processor, id)),
                false => gaps.push(loss.sentence),
            }
        }
    }
    if !gaps.is_empty() {
        return Verdict::Broken(gaps);
    }
    for (kind, id) in compared {
        let section = kind.section();
        let [Some(wanted), Some(found)] = [components, config].map(|it| it.at(&[section, id]))
        else {
            continue;
        };
        if wanted == found && !altered.contains(&(kind, id)) {
            continue;
        }
        let wanted = needed(wanted, found, &signals::unused(config, id));
        let alone = |settings: &Value| {
            let component = Map::from([(id.to_owned(), settings.clone())]);
            Value::Map(Map::from([(section.to_owned(), Value::Map(component))]))
        };
        if altered.contains(&(kind, id))
            || crate::judge::consistency::essentials(&alone(&wanted), &alone(found)).is_drift()
        {
            return Verdict::Altered(format!(
                "{kind} {id} has other settings than the overlay gives it"
            ));
        }
        if let Some(key) = missing_setting(&wanted, found) {
            return Verdict::Unknown(format!(
                "{kind} {id} does not report the overlay's setting {key}"
            ));
        }
    }
    Verdict::Met
}

/// A rendered config leaves out the `unused` settings, which are those of the signals that it does not have.
fn needed(wanted: &Value, found: &Value, unused: &[&str]) -> Value {
    let mut needed = wanted.clone();
    if let Value::Map(settings) = &mut needed {
        settings.retain(|key, _| {
            !(unused.contains(&key.as_str()) && found.at(&[key]).is_none_or(is_empty))
        });
    }
    needed
}
