//! The config search of `muster agents list` and `count`.

use clap::Args;
use otelconfig::add::sensitive::masks;
use proto::api::{ConfigSearch, ConfigSearchResult};

use crate::output::notice;
use crate::render::text::plural;

#[derive(Args)]
#[command(next_help_heading = "Config search")]
pub struct SearchArgs {
    /// Only agents whose effective config uses this component, e.g. exporter:debug; repeatable
    #[arg(long, value_name = "KIND:ID")]
    has: Vec<String>,
    /// Only agents that do not use this component or, for a processor, export some data without passing it; mask:email stands for any that masks email addresses; repeatable
    #[arg(long, value_name = "KIND:ID")]
    lacks: Vec<String>,
    /// Only agents that export this signal, and apply the other options to it: logs, metrics, traces or profiles
    #[arg(long, value_name = "SIGNAL")]
    pipeline: Option<String>,
    /// Only agents that export to a host or URL that matches this glob; repeatable
    #[arg(long, value_name = "GLOB")]
    sends_to: Vec<String>,
    /// Select the agents whose effective config cannot answer the search instead
    #[arg(long)]
    unknown_config: bool,
}

impl SearchArgs {
    pub fn into_request(self) -> Option<ConfigSearch> {
        let search = ConfigSearch {
            has: self.has,
            lacks: self.lacks,
            pipeline: self.pipeline.unwrap_or_default(),
            sends_to: self.sends_to,
            unknown: self.unknown_config,
        };
        Some(search).filter(|it| *it != ConfigSearch::default())
    }
}

pub fn warn_unknown(search: Option<&ConfigSearch>, result: Option<ConfigSearchResult>) {
    let terms = search.iter().flat_map(|it| it.has.iter().chain(&it.lacks));
    for name in terms
        .filter_map(|it| it.strip_prefix(masks::PREFIX))
        .filter(|it| !masks::is_built_in(it))
    {
        notice(format_args!(
            "`{name}` is not a built-in pattern, so only a custom one of that name counts"
        ));
    }
    let unknown = result.unwrap_or_default().unknown;
    if unknown > 0 && search.is_some_and(|search| !search.unknown) {
        let agents = plural(unknown, "agent");
        notice(format_args!(
            "warning: the config of {agents} is unknown and may match too; add --unknown-config to select them"
        ));
    }
}
