//! Add-ons that an edit of the role's pipelines passes by, mostly because they list its processors and exporters themselves.

use otelconfig::add::addon::follow::{feeders, pipelines_for};
use otelconfig::add::addon::{self, File};
use otelconfig::family::Role;
use otelconfig::read::model::{Config, Kind, Pipeline, Trait};
use otelconfig::value::Value;
use state::partition::merged_config;

use crate::written_config;

/// One sentence for each pipeline of an add-on that does not get the edit of the role's pipeline that it resembled.
pub fn left_behind(before: &Role, after: &Role) -> Vec<String> {
    if after.addons.is_empty() {
        return vec![];
    }
    let [old, new] = [before, after].map(|it| written_config(it, None));
    let (old, new) = (Config::of(&old), Config::of(&new));

    let mut found = Vec::new();
    for addon in &after.addons {
        let [earlier, now] = [before, after].map(|it| connected_config(it, &addon.name));

        for own in Config::of(&now).pipelines() {
            let followed = addon.follows.of(own.id);
            let original = Config::of(&earlier)
                .pipeline(own.id)
                .and_then(|it| match followed {
                    Some(id) => old.pipeline(id),
                    None => original_of(it, old),
                });
            let Some((original, edited)) =
                original.and_then(|it| Some((it, successor(it, old, new)?)))
            else {
                continue;
            };

            let [was, is] = [(old, original), (new, edited)].map(|(role, it)| Lists::of(role, it));
            let mut difference = Difference::between(own, &was, &is);
            if own.signal() != original.signal() {
                difference = difference.of_other_signal(&was);
            }
            // It has asked for only one of the exporters.
            if addon.follows.exporter.is_some() {
                difference.lacks.retain(|it| !is.exporters.contains(it));
            }

            let remedy = match followed {
                Some(_) => "Check its `follows` and its own lists".to_owned(),
                None => format!(
                    "Give it `follows: {}` in place of its own processors and exporters",
                    edited.id
                ),
            };
            found.extend(difference.describe().map(|what| {
                format!(
                    "add-on {} of role {} is left behind by the edit of the pipeline {}: it {what}. {remedy}",
                    addon.name, after.name, edited.id
                )
            }));
        }
    }
    found
}

/// The add-on's config with the lists that it gets by following.
fn connected_config(role: &Role, name: &str) -> Value {
    let mut files = addon::only(&role.config, name);
    files.retain(|key, _| File::Config.is(key) || File::Connection.is(key));
    merged_config(&files).unwrap_or_default()
}

/// The role's pipeline that has the most in common with a copy, and at least an exporter.
fn original_of<'a>(copy: Pipeline<'_>, role: Config<'a>) -> Option<Pipeline<'a>> {
    let mut candidates = pipelines_for(role, copy.signal());
    if candidates.is_empty() {
        candidates = role.pipelines().collect();
    }

    let shared = |other: &Pipeline<'_>, stage: Kind| {
        let ids = other.stage(stage).visible();
        ids.filter(|id| copy.stage(stage).contains(id)).count()
    };
    candidates.retain(|it| shared(it, Kind::Exporter) > 0);
    candidates
        .into_iter()
        .rev()
        .max_by_key(|it| (shared(it, Kind::Exporter), shared(it, Kind::Processor)))
}

/// The same pipeline after the edit, or the new one of its signal if it was renamed.
fn successor<'a>(original: Pipeline<'_>, old: Config<'_>, new: Config<'a>) -> Option<Pipeline<'a>> {
    new.pipeline(original.id).or_else(|| {
        let mut of_signal = pipelines_for(new, original.signal()).into_iter();
        of_signal.find(|it| old.pipeline(it.id).is_none())
    })
}

/// What the records of one of the role's pipelines pass.
struct Lists<'a> {
    /// Also those of the pipelines that feed it, and without those that change no record.
    processors: Vec<&'a str>,
    exporters: Vec<&'a str>,
}

impl<'a> Lists<'a> {
    fn of(role: Config<'a>, pipeline: Pipeline<'a>) -> Self {
        let (mut passed, mut visited) = (vec![pipeline], 0);
        while let Some(next) = passed.get(visited) {
            let mut before = feeders(role, *next);
            before.retain(|it| passed.iter().all(|known| known.id != it.id));
            passed.extend(before);
            visited += 1;
        }

        let processors = passed
            .iter()
            .rev()
            .flat_map(|it| it.stage(Kind::Processor).visible());
        Lists {
            processors: processors
                .filter(|it| !Kind::Processor.has(it, Trait::OnlyDelays))
                .collect(),
            exporters: pipeline.stage(Kind::Exporter).visible().collect(),
        }
    }
}

/// The part of an edit that an add-on's pipeline does not have.
#[derive(Default)]
struct Difference<'a> {
    lacks: Vec<&'a str>,
    keeps: Vec<&'a str>,
}

impl<'a> Difference<'a> {
    fn between(own: Pipeline<'_>, before: &Lists<'a>, after: &Lists<'a>) -> Self {
        let mut difference = Difference::default();
        for (stage, old, new) in [
            (Kind::Processor, &before.processors, &after.processors),
            (Kind::Exporter, &before.exporters, &after.exporters),
        ] {
            let has = |id: &str| own.stage(stage).contains(id);
            difference
                .lacks
                .extend(new.iter().filter(|id| !old.contains(id) && !has(id)));
            difference
                .keeps
                .extend(old.iter().filter(|id| !new.contains(id) && has(id)));
        }

        // Several feeding pipelines can have one processor.
        difference.lacks.dedup();
        difference
    }

    /// What is added for one signal says nothing about another, but a backend that is given up does.
    fn of_other_signal(mut self, before: &Lists<'_>) -> Self {
        self.lacks.clear();
        self.keeps.retain(|it| before.exporters.contains(it));
        self
    }

    /// Such as `does not get transform/scrub and keeps otlp_http`. `None` if there is no difference.
    fn describe(&self) -> Option<String> {
        let parts = [("does not get", &self.lacks), ("keeps", &self.keeps)].into_iter();
        let parts = parts.filter(|(_, ids)| !ids.is_empty());
        let parts = Vec::from_iter(parts.map(|(verb, ids)| format!("{verb} {}", ids.join(", "))));
        (!parts.is_empty()).then(|| parts.join(" and "))
    }
}
