//! A config as its platform sees it: the role's pipelines, with one filter in place of all tenants.
//!
//! Tenants have balances of their own. The role's balance, its troubles and its restart risks leave them out, so that one
//! team's dead backend holds up no rollout.

use std::borrow::Cow;

use itertools::Itertools;

use super::{FOLDED, NO_TEAM, is_generated, is_intake, is_on, is_routed, name_of, team_of};
use crate::read::merge;
use crate::read::model::{Config, Kind, Pipeline, write};
use crate::value::{Map, Value};

/// The settings of [`FOLDED`] are those of each team's processors and exporters, by team and ID.
pub fn folded(whole: &Value) -> Cow<'_, Value> {
    let Some(sections) = whole.as_map().filter(|_| is_on(whole)) else {
        return Cow::Borrowed(whole);
    };
    let config = Config::of(whole);

    let mut teams = Map::new();
    for kind in [Kind::Processor, Kind::Exporter] {
        for (team, id) in config
            .defined(kind)
            .filter_map(|id| Some((team_of(id)?, id)))
        {
            if let Value::Map(own) = teams
                .entry(team.to_owned())
                .or_insert(Value::Map(Map::new()))
            {
                own.insert(
                    id.to_owned(),
                    config.settings(kind, id).cloned().unwrap_or_default(),
                );
            }
        }
    }

    let intakes = config.pipelines().filter(|it| is_intake(*it));
    let changes = Map::from([
        (
            Kind::Processor.section().to_owned(),
            Value::Map([(FOLDED.to_owned(), Value::Map(teams))].into()),
        ),
        (
            "service".to_owned(),
            write::service(intakes.map(|it| (it.id.to_owned(), unrouted(config, it)))),
        ),
    ]);
    let mut rest = Value::Map(merge::over(sections.clone(), &changes));

    write::retain_pipelines(&mut rest, |id, _| {
        !config.pipeline(id).is_some_and(is_routed)
    });
    write::retain_components(&mut rest, Kind::Connector, |id| !is_generated(id));
    for kind in [Kind::Processor, Kind::Exporter] {
        write::retain_components(&mut rest, kind, |id| team_of(id).is_none());
    }
    Cow::Owned(rest)
}

fn unrouted(config: Config<'_>, intake: Pipeline<'_>) -> Value {
    let [receivers, mut processors, mut exporters] =
        Kind::STAGES.map(|it| Vec::from_iter(intake.stage(it).visible()));
    let rest = config.pipeline(&format!("{}/{}", intake.signal(), name_of(NO_TEAM)));

    processors.push(FOLDED);
    exporters.retain(|id| !is_generated(id));
    exporters.extend(
        rest.into_iter()
            .flat_map(|it| it.stage(Kind::Exporter).visible()),
    );
    write::pipeline([
        &receivers,
        &processors,
        &Vec::from_iter(exporters.into_iter().unique()),
    ])
}
