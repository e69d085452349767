//! Which of a role's pipelines a new source follows.
//!
//! Its records pass the same processors as the role's own, so that the team's attributes, filters and masking hold for them too.

use otelconfig::add::addon::follow::{pipelines_for, takes_any_signal};
use otelconfig::read::model::{Config, Kind, Pipeline, Trait};
use primitives::advice::{Advice, Remedy};

pub(super) enum Route<'a> {
    Follow {
        pipeline: &'a str,
        /// Set if the source leaves the pipeline's other exporters out.
        exporter: Option<&'a str>,
    },
    /// An exporter for a signal that the role does not send yet, and that no pipeline can lend.
    Exporter(&'a str),
}

/// `backend` is empty, or the ID of a pipeline or an exporter.
pub(super) fn find<'a>(
    role: Config<'a>,
    signal: &str,
    backend: &'a str,
) -> Result<Route<'a>, Advice> {
    let all = pipelines_for(role, signal);
    if role.hides_pipelines() || all.iter().any(|it| !it.is_known()) {
        return Err(format!(
            "the role's pipelines for {signal} come from a reference: write them out"
        )
        .into());
    }
    if all.is_empty() {
        return without_pipeline(role, signal, backend);
    }
    if let Some(named) = all.iter().find(|it| it.id == backend) {
        return Ok(Route::Follow {
            pipeline: named.id,
            exporter: None,
        });
    }

    let mut entries = all.clone();
    entries.retain(|it| backend.is_empty() || it.stage(Kind::Exporter).contains(backend));
    let has_receiver = |it: &Pipeline<'_>| it.ends(Kind::Receiver).next().is_some();
    if backend.is_empty() || entries.iter().any(has_receiver) {
        entries.retain(has_receiver);
    }

    let is_alike = |one: Pipeline<'_>, other: Pipeline<'_>| {
        effective_processors(one) == effective_processors(other)
            && (!backend.is_empty() || exporters(one) == exporters(other))
    };

    let first = entries
        .first()
        .copied()
        .filter(|it| !exporters(*it).is_empty());
    let only = first.filter(|it| entries.iter().all(|other| is_alike(*it, *other)));
    let only = only.ok_or_else(|| unclear(signal, &all))?;
    Ok(Route::Follow {
        pipeline: only.id,
        exporter: Some(backend).filter(|it| !it.is_empty() && exporters(only).len() > 1),
    })
}

/// Asks for one of these pipelines.
pub(super) fn unclear(signal: &str, pipelines: &[Pipeline<'_>]) -> Advice {
    let choices = pipelines.iter().map(|it| {
        let remark = format!("to {}", exporters(*it).join(", "));
        (Remedy::Backend(it.id.to_owned()), remark)
    });
    Advice::new(format!("the backend for {signal} is unclear: ")).choices(choices)
}

/// Without those that only collect batches.
fn effective_processors(pipeline: Pipeline<'_>) -> Vec<&str> {
    let all = pipeline.stage(Kind::Processor).visible();
    all.filter(|it| !Kind::Processor.has(it, Trait::Buffers))
        .collect()
}

/// They can include connectors.
fn exporters(pipeline: Pipeline<'_>) -> Vec<&str> {
    pipeline.stage(Kind::Exporter).visible().collect()
}

fn without_pipeline<'a>(
    role: Config<'a>,
    signal: &str,
    backend: &str,
) -> Result<Route<'a>, Advice> {
    let is_used = |id: &str| {
        role.pipelines()
            .any(|it| it.stage(Kind::Exporter).contains(id))
    };
    let is_chosen = |id: &&str| match backend {
        "" => takes_any_signal(role, id) && is_used(id),
        named => named == *id,
    };

    if let [exporter] = Vec::from_iter(role.defined(Kind::Exporter).filter(is_chosen))[..] {
        let lends = |it: &Pipeline<'_>| {
            let first = exporters(*it)
                .into_iter()
                .find(|id| takes_any_signal(role, id));
            it.is_known() && first == Some(exporter)
        };
        return Ok(match role.pipelines().find(lends) {
            Some(lender) => Route::Follow {
                pipeline: lender.id,
                exporter: None,
            },
            None => Route::Exporter(exporter),
        });
    }

    if role.defined(Kind::Exporter).next().is_none() {
        let problem = "the role's config has no exporter: add one, or import the hosts' files ";
        return Err(Advice::new(problem).remedy(Remedy::Import));
    }
    let choice = |id: &str| (Remedy::Backend(id.to_owned()), String::new());
    let choices = role.defined(Kind::Exporter).map(choice);
    Err(Advice::new(format!("the role sends no {signal} yet: ")).choices(choices))
}
