//! A config as its author wrote it: how an agent differs from it, and which parts only serve to report to Muster.

use super::Source;
use crate::add::sensitive::branch;
use crate::add::telemetry::{OWN_READER_ATTRIBUTE, remove_reader};
use crate::judge::consistency::{Difference, Sort, content};
use crate::read::host::remove_placeholder;
use crate::read::model::{Config, Kind, NOP, write};
use crate::read::redact::redact;
use crate::value::Value;

const INSTANCE_ID: &str = "service.instance.id";

/// One sentence for each difference. `None` if the agent runs no pipeline.
pub fn differences(written: &Value, agent: &Source<'_>) -> Option<Vec<String>> {
    let mut running = agent.effective.clone();
    if Config::of(written).settings(Kind::Receiver, NOP).is_none() {
        remove_placeholder(&mut running);
    }
    if !Config::of(&running).has_pipelines() && !Config::of(&running).hides_pipelines() {
        return None;
    }
    let compared = content(&redact(&branch::without(written)), &running, &[]);
    // A raw report has no defaults, so each further setting is the host's own.
    let settings = compared
        .all()
        .iter()
        .filter(|it| agent.is_raw && it.origin == crate::judge::consistency::Origin::Default);
    let sentence = |it: &Difference| match (it.sort, &it.delivered, &it.effective) {
        (Sort::Changed, Some(file), Some(runs)) => format!(
            "{} is {runs}, and the family would change it to {file}",
            it.path
        ),
        (Sort::Extra, ..) => format!("{} has settings that the file lacks", it.path),
        _ => format!("{} lacks settings that the family would add", it.path),
    };
    Some(
        compared
            .differences()
            .chain(compared.additions())
            .chain(settings)
            .map(sentence)
            .collect(),
    )
}

/// Removes what `supervisor-config --for extension` prints. Returns whether the config had it.
pub fn remove_reporting(config: &mut Value) -> bool {
    let mark = [
        "extensions",
        "opamp",
        "agent_description",
        "non_identifying_attributes",
        OWN_READER_ATTRIBUTE,
    ];
    if config.at(&mark).is_none() {
        return false;
    }
    remove_reader(config);
    write::retain_components(config, Kind::Extension, |id| id != "opamp");
    if let Some(Value::Map(resource)) = config.at_mut(&["service", "telemetry", "resource"]) {
        resource.remove(INSTANCE_ID);
        if let Some(Value::List(attributes)) = resource.get_mut("attributes") {
            attributes.retain(|it| it.at(&["name"]).and_then(Value::as_str) != Some(INSTANCE_ID));
        }
    }
    true
}

#[cfg(test)]
mod tests;
