//! Add-ons that list the role's processors and exporters themselves, so that an edit of its pipeline passes them by.

use otelconfig::addon::follow::pipelines_for;
use otelconfig::family::Role;
use otelconfig::model::{Config, Kind, Pipeline, Trait};

use crate::written_config;

/// One sentence for each pipeline of an add-on that does not get the edit of the role's pipeline whose exporter it shared.
pub fn left_behind(before: &Role, after: &Role) -> Vec<String> {
    if after.addons.is_empty() {
        return vec![];
    }
    let [old, new] = [before, after].map(|it| written_config(it, None));
    let (old, new) = (Config::of(&old), Config::of(&new));

    let mut found = Vec::new();
    for addon in &after.addons {
        let [earlier, now] = [before, after].map(|it| written_config(it, Some(&addon.name)));
        let copies = Config::of(&now).pipelines();

        for copy in copies.filter(|it| addon.follows.of(it.id).is_none()) {
            let Some(original) = Config::of(&earlier)
                .pipeline(copy.id)
                .and_then(|it| original_of(it, old))
            else {
                continue;
            };
            let Some(edited) = successor(original, old, new) else {
                continue;
            };

            let differences = differences(copy, original, edited);
            if !differences.is_empty() {
                found.push(format!(
                    "add-on {} of role {} is left behind by the edit of the pipeline {id}: it {}. \
                     Give it `follows: {id}` in place of its own processors and exporters",
                    addon.name,
                    after.name,
                    differences.join(" and "),
                    id = edited.id,
                ));
            }
        }
    }
    found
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

/// Such as `does not get transform/scrub` and `keeps otlp_http`.
fn differences(copy: Pipeline<'_>, original: Pipeline<'_>, edited: Pipeline<'_>) -> Vec<String> {
    let stages: &[Kind] = match copy.signal() == original.signal() {
        true => &[Kind::Processor, Kind::Exporter],
        false => &[Kind::Exporter],
    };

    let (mut lacks, mut keeps) = (Vec::new(), Vec::new());
    for &stage in stages {
        let [own, old, new] = [copy, original, edited].map(|it| it.stage(stage));
        let matters = |id: &&str| !stage.has(id, Trait::OnlyDelays);
        lacks.extend(
            new.visible()
                .filter(matters)
                .filter(|id| !old.contains(id) && !own.contains(id)),
        );
        keeps.extend(
            old.visible()
                .filter(matters)
                .filter(|id| !new.contains(id) && own.contains(id)),
        );
    }

    // An exporter that is added for one signal says nothing about another.
    if stages.len() == 1 && keeps.is_empty() {
        return vec![];
    }
    let parts = [("does not get", lacks), ("keeps", keeps)].into_iter();
    parts
        .filter(|(_, ids)| !ids.is_empty())
        .map(|(verb, ids)| format!("{verb} {}", ids.join(", ")))
        .collect()
}
