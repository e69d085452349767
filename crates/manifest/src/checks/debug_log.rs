//! Warns of a collector's own log before it exposes an agent.

use otelconfig::add::addon;
use otelconfig::add::sensitive::exits::Escape;
use otelconfig::add::sensitive::masks;
use otelconfig::family::Role;
use otelconfig::judge::validate;
use otelconfig::read::merge;
use otelconfig::read::model::{Config, Kind};
use otelconfig::value::{Path, Value};
use proto::api::Finding;
use state::partition::merged_config;

/// Warns of each config and add-on that lets records out through that log in a masked role. `roles` include their overlays.
pub fn unmasked_logs(roles: &[Role]) -> Vec<Finding> {
    let of_role = |role: &Role| {
        // The generated file repeats the log processors of the others.
        let files = role
            .config
            .iter()
            .filter(|(key, _)| *key != otelconfig::add::telemetry::FILE);
        let found = files.filter_map(|(key, it)| Some(warning(key, escape(&it.body)?)));
        super::told(role, found.filter(|_| is_masked(role)).collect())
    };
    roles.iter().flat_map(of_role).collect()
}

fn warning(file: &str, escape: Escape) -> validate::Finding {
    let subject =
        addon::owner(file).map_or_else(|| "the config".to_owned(), |it| format!("add-on {it}"));
    let (cause, fix) = match escape {
        Escape::DebugLog => (
            "sets the log level to debug, so the collector can write unmasked records to its own log",
            "use `info`",
        ),
        _ => (
            "exports the collector's own log, whose errors can quote unmasked records",
            "remove that exporter",
        ),
    };
    let message = format!(
        "{subject} {cause}, and counts as exposed: {fix}, or give its agents an exception in the overlay"
    );
    validate::Finding::warning(Path::of(escape.path().iter().copied()), message)
}

fn escape(body: &str) -> Option<Escape> {
    // Most files need no parsing.
    if !body.contains("telemetry") {
        return None;
    }
    let Ok(Value::Map(body)) = proto::yaml::parse(body) else {
        return None;
    };
    Escape::through_log(&Value::Map(merge::expand(&body)))
}

fn is_masked(role: &Role) -> bool {
    let merged = merged_config(&role.config).unwrap_or_default();
    let config = Config::of(&merged);
    config.pipelines().any(|it| {
        it.stage(Kind::Processor)
            .visible()
            .any(|id| !masks::patterns(config, id, it.signal()).is_empty())
    })
}
