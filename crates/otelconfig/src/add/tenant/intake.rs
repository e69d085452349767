//! Chooses the pipelines of a role whose records are routed to tenants.

use std::collections::{BTreeMap, BTreeSet};

use itertools::{AllEqualValueError, Itertools};

use crate::judge::drops::SIGNALS;
use crate::read::model::{Config, Pipeline};
use crate::value::Value;

/// For each signal, the routed pipelines. They all have the same exporters, which the tenants' pipelines take over.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Intakes(pub(super) BTreeMap<&'static str, Intake>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Intake {
    pub pipelines: BTreeSet<String>,
    pub exporters: Vec<String>,
}

fn exits(pipeline: Pipeline<'_>) -> BTreeSet<&str> {
    pipeline.exits().collect()
}

impl Intakes {
    /// `own` is the role's config, and `whole` also has all its add-ons. An error completes a sentence about `tenants`.
    pub fn of(own: &Value, whole: &Value, named: &[String]) -> Result<Intakes, String> {
        let (own, whole) = (Config::of(own), Config::of(whole));
        if whole.hides_pipelines()
            || whole
                .pipelines()
                .any(|it| !it.is_known() || it.ends_early())
        {
            return Err(
                "needs pipelines that are written out, without a `routing` processor".to_owned(),
            );
        }

        let exporting = whole
            .pipelines()
            .filter(|it| SIGNALS.contains(&it.signal()) && !exits(*it).is_empty());
        if let Some(id) = named
            .iter()
            .find(|id| exporting.clone().all(|it| it.id != *id))
        {
            return Err(format!(
                "names `{id}`, which is no pipeline of the role with an exporter"
            ));
        }

        let mut found = BTreeMap::new();
        for signal in SIGNALS {
            let mut all = Vec::from_iter(exporting.clone().filter(|it| it.signal() == signal));
            let is_named = |it: &Pipeline<'_>| named.iter().any(|id| id == it.id);
            let main = all.iter().copied().filter(|it| match named.is_empty() {
                true => it.id == signal || exporting.clone().all(|other| other.id != signal),
                false => is_named(it),
            });

            let exporters = match main.map(exits).all_equal_value() {
                Ok(exporters) => exporters,
                Err(AllEqualValueError(None)) => continue,
                Err(_) => {
                    return Err(format!(
                        "cannot route {signal} pipelines that have different exporters: name those of one backend in `pipelines`"
                    ));
                }
            };
            // An add-on that sends to the same exporters is routed without being named.
            all.retain(|it| {
                exits(*it) == exporters
                    && (named.is_empty() || is_named(it) || own.pipeline(it.id).is_none())
            });
            let intake = Intake {
                pipelines: all.iter().map(|it| it.id.to_owned()).collect(),
                exporters: exporters.into_iter().map(str::to_owned).collect(),
            };
            found.insert(signal, intake);
        }

        match found.is_empty() {
            true => Err(
                "has nothing to route: the role's config has no pipeline with an exporter"
                    .to_owned(),
            ),
            false => Ok(Intakes(found)),
        }
    }
}
