//! `muster families import`: a family manifest from config files or an agent. It stores only the secrets that the user agrees to.

use formats::import::{
    DEFAULT_NAME, Import, candidates, family_name, from_files, imported, is_contested, manifest,
    next_precedence, notes, others, own_selector,
};
use itertools::Itertools;
use primitives::selector::Selector;
use proto::api;
use serde_json::json;

use crate::exit::{Code, Failure};
use crate::operator::client::{Agents, Client, Families};
use crate::operator::files::read_text;
use crate::operator::secrets::literals::{self, Importer};
use crate::output::{Output, notice};
use crate::render::text::clean;

const HELP: &str = "\
With --from, the family has the config as you wrote it, with its comments and references. It is
compared with up to 20 selected agents, and the manifest's first lines name the differences.

Without --from, the config comes from the agent's report. That is the last resort: unless the report
is raw, it is tied to the collector's version. Secrets, values of one host and settings that are not
reported become marks that `apply` refuses.

Examples:
  muster families import --from config.yaml --name web --selector 'role = web' > family.yaml
  helm get manifest otel | muster families import --from - --name otel -l 'role = agent' > family.yaml
  muster families import web-01 > family.yaml";

#[derive(clap::Args)]
#[command(after_help = HELP)]
pub struct ImportArgs {
    /// Agent UID, UID prefix or unique name
    #[arg(required_unless_present = "from")]
    agent: Option<String>,
    /// Collector config, ConfigMap or OpenTelemetryCollector resource; - for stdin (repeatable, in merge order)
    #[arg(long, value_name = "FILE")]
    from: Vec<std::path::PathBuf>,
    /// Name or key of the config, if the file has several
    #[arg(long, value_name = "NAME", requires = "from")]
    select: Option<String>,
    /// Name of the family
    #[arg(long, default_value = DEFAULT_NAME, value_parser = family_name)]
    name: String,
    /// Agents that the family selects [default: this agent's host]
    #[arg(long, short = 'l', value_parser = Selector::parse, required_unless_present = "agent")]
    selector: Option<Selector>,
    /// Precedence of the family [default: none, or 10 above the highest if another family selects its agents]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    precedence: Option<i64>,
    /// Store the config's literal keys as secrets, and refer to those [default: ask on a terminal]
    #[arg(long, requires = "from")]
    secrets: bool,
}

/// The config, the selector of the family, and whether another family claims its agents.
async fn read(
    args: &ImportArgs,
    client: &Client,
    action: &str,
) -> Result<(Import, String, bool), Failure> {
    let failure = |code, why: &str| Failure::new(code, format!("cannot {action}: {}", clean(why)));
    let files: Vec<_> = args.from.iter().map(|it| read_text(it)).try_collect()?;
    let mut agents = Vec::new();
    if let Some(uid) = args.agent.clone() {
        let request = api::GetAgentRequest {
            uid,
            ..Default::default()
        };
        agents.push(client.call(action, Agents::get_agent, &request).await?);
    }
    let selector = args.selector.as_ref().map(Selector::to_string);
    let mut listed = api::ListAgentsResponse::default();
    if let Some(selector) = &selector {
        listed = client
            .call(action, Agents::list_agents, &candidates(selector))
            .await?;
    }
    let selector = selector.or_else(|| own_selector(agents.first()?));
    for request in others(agents.first(), &files, &listed.agents) {
        agents.push(client.call(action, Agents::get_agent, &request).await?);
    }
    let import = match (&agents[..], &files[..]) {
        ([agent, peers @ ..], []) => {
            imported(agent, peers).map_err(|why| failure(Code::Conflict, why))?
        }
        _ => from_files(
            &files,
            args.select.as_deref().unwrap_or_default(),
            &agents,
            listed.total,
        )
        .map_err(|why| failure(Code::Failed, &why))?,
    };
    let unnamed = || {
        failure(
            Code::Conflict,
            "the agent reports no host.name or service.instance.id; pass --selector",
        )
    };
    let is_contested = is_contested(&args.name, &agents);
    Ok((import, selector.ok_or_else(unnamed)?, is_contested))
}

pub async fn run(args: ImportArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let action = match (&args.agent, &args.from[..]) {
        (Some(agent), []) => format!("import agent {agent}"),
        (_, files) => format!("import {}", files.iter().map(|it| it.display()).join(", ")),
    };
    let (mut import, selector, is_contested) = read(&args, client, &action).await?;
    if !args.from.is_empty() {
        let importer = Importer {
            family: &args.name,
            owner: None,
            stores_all: args.secrets,
        };
        let replacements = literals::store(&import.config, &importer, client).await?;
        let replaced = formats::import::keys::replace(&mut import, &replacements);
        replaced.map_err(|why| {
            Failure::new(Code::Failed, format!("cannot {action}: {}", clean(&why)))
        })?;
    }
    let precedence = match args.precedence {
        None if is_contested => {
            let request = api::ListFamiliesRequest::default();
            let list = client.call(&action, Families::list_families, &request);
            let families = list.await?.families;
            Some(next_precedence(families.iter().map(|it| it.precedence)))
        }
        given => given,
    };
    let notes = notes(&import, clean);
    let manifest = manifest(&args.name, precedence, &selector, &import, &notes);
    if out.is_machine_readable() {
        let variables: Vec<_> = import
            .variables
            .iter()
            .map(|v| json!({"name": v.name, "path": v.path.to_string()}))
            .collect();
        return out.item(
            &json!({"manifest": manifest, "origin": import.origin, "variables": variables, "warnings": import.warnings}),
        );
    }
    out.text(&manifest)?;
    notes.iter().for_each(notice);
    Ok(())
}
