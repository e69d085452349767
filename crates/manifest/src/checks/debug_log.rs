//! Warns of a debug log before it exposes an agent.

use otelconfig::add::addon;
use otelconfig::add::sensitive::exits::{LOG_LEVEL, has_debug_log};
use otelconfig::add::sensitive::masks;
use otelconfig::family::Role;
use otelconfig::judge::validate;
use otelconfig::read::merge;
use otelconfig::read::model::{Config, Kind};
use otelconfig::value::{Path, Value};
use proto::api::Finding;
use state::partition::merged_config;

/// Warns of each config and add-on that sets that level in a masked role. `roles` include their overlays.
pub fn unmasked_logs(roles: &[Role]) -> Vec<Finding> {
    let of_role = |role: &Role| {
        let files = role
            .config
            .iter()
            .filter(|(_, it)| sets_debug(&it.body) && is_masked(role));
        super::told(role, files.map(|(key, _)| warning(key)).collect())
    };
    roles.iter().flat_map(of_role).collect()
}

fn warning(file: &str) -> validate::Finding {
    let subject =
        addon::owner(file).map_or_else(|| "the config".to_owned(), |it| format!("add-on {it}"));
    let message = format!(
        "{subject} sets the log level to debug, so the collector can write unmasked records to its own log, and counts as exposed: use `info`, or give its agents an exception in the overlay"
    );
    validate::Finding::warning(Path::of(LOG_LEVEL), message)
}

fn sets_debug(body: &str) -> bool {
    // Most files need no parsing.
    if !body.to_ascii_lowercase().contains("debug") {
        return false;
    }
    let Ok(Value::Map(body)) = proto::yaml::parse(body) else {
        return false;
    };
    has_debug_log(&Value::Map(merge::expand(&body)))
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
