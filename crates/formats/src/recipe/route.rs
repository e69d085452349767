//! How the records of a new source get to a role's backend.
//!
//! They pass the same processors as the role's own records, so that its attributes, filters and masking hold for them too.

use std::collections::BTreeSet;

use otelconfig::model::{Config, Kind, Pipeline, Trait, is_same_type, type_of};

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Route<'a> {
    pub processors: Vec<&'a str>,
    /// They can include connectors.
    pub exporters: Vec<&'a str>,
}

impl Route<'_> {
    /// Without processors such as `batch`.
    pub fn unbuffered(&self) -> Self {
        let processors = self.processors.iter().copied();
        Route {
            processors: processors
                .filter(|it| !Kind::Processor.has(it, Trait::Buffers))
                .collect(),
            exporters: self.exporters.clone(),
        }
    }
}

/// `backend` is empty, or the ID of a pipeline or an exporter.
pub(super) fn find<'a>(
    role: Config<'a>,
    signal: &str,
    backend: &'a str,
) -> Result<Route<'a>, String> {
    let all = role
        .pipelines()
        .filter(|it| it.signal() == signal && !it.is_inert(Kind::Exporter));
    let all = Vec::from_iter(all);
    if role.hides_pipelines() || all.iter().any(|it| !it.is_known()) {
        return Err(format!(
            "the role's pipelines for {signal} come from a reference: write them out"
        ));
    }
    if all.is_empty() {
        return without_pipeline(role, signal, backend);
    }
    let entries = Vec::from_iter(
        all.iter()
            .filter(|it| it.ends(Kind::Receiver).next().is_some()),
    );
    let mut routes: BTreeSet<Route<'a>> = match all.iter().find(|it| it.id == backend) {
        Some(named) => BTreeSet::from([of(*named)]),
        None if backend.is_empty() => entries.iter().map(|it| of(**it)).collect(),
        None => {
            let sending = entries
                .iter()
                .filter(|it| it.stage(Kind::Exporter).contains(backend));
            sending
                .map(|it| Route {
                    exporters: vec![backend],
                    ..of(**it)
                })
                .collect()
        }
    };
    let only = routes.pop_last().filter(|it| {
        routes
            .iter()
            .all(|other| other.unbuffered() == it.unbuffered())
            && !it.exporters.is_empty()
    });
    only.ok_or_else(|| unclear(signal, &all))
}

/// Asks for one of these pipelines.
pub(super) fn unclear(signal: &str, pipelines: &[Pipeline<'_>]) -> String {
    let choices = pipelines.iter().map(|it| {
        format!(
            "`--backend {}` (to {})",
            it.id,
            of(*it).exporters.join(", ")
        )
    });
    format!(
        "the backend for {signal} is unclear: pass {}",
        Vec::from_iter(choices).join(" or ")
    )
}

fn of(pipeline: Pipeline<'_>) -> Route<'_> {
    Route {
        processors: pipeline.stage(Kind::Processor).visible().collect(),
        exporters: pipeline.stage(Kind::Exporter).visible().collect(),
    }
}

/// Only an OTLP exporter with a general endpoint is known to take a signal that it does not carry yet.
fn without_pipeline<'a>(
    role: Config<'a>,
    signal: &str,
    backend: &str,
) -> Result<Route<'a>, String> {
    let is_chosen = |id: &&str| match backend {
        "" => {
            ["otlp_grpc", "otlp_http"]
                .iter()
                .any(|it| is_same_type(Kind::Exporter, it, type_of(id)))
                && role
                    .settings(Kind::Exporter, id)
                    .is_some_and(|it| it.at(&["endpoint"]).is_some())
                && role
                    .pipelines()
                    .any(|it| it.stage(Kind::Exporter).contains(id))
        }
        named => named == *id,
    };
    let exporters = Vec::from_iter(role.defined(Kind::Exporter).filter(is_chosen));
    if exporters.len() == 1 {
        return Ok(Route {
            processors: Vec::new(),
            exporters,
        });
    }
    let choices = Vec::from_iter(
        role.defined(Kind::Exporter)
            .map(|it| format!("`--backend {it}`")),
    );
    Err(match choices.is_empty() {
        true => "the role's config has no exporter: add one, or import the hosts' files with `muster families import`".to_owned(),
        false => format!("the role sends no {signal} yet: pass {}", choices.join(" or ")),
    })
}
