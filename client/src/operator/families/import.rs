//! `muster families import`: a family manifest from an agent's effective config. Changes nothing on the server.

use fleet::selector::Selector;
use formats::import::{
    DEFAULT_NAME, candidates, family_name, imported, manifest, next_precedence, notes,
    own_selector, peers,
};
use proto::api;
use serde_json::json;

use crate::exit::{Code, Failure};
use crate::operator::client::{Agents, Client, Families};
use crate::output::{Output, notice};
use crate::render::text::clean;

const HELP: &str = "\
The manifest leaves out the Supervisor's own keys and has ${env:NAME} in place of secrets. Its
first lines list the variables to set in the Supervisor's environment before a rollout.

A value that belongs to one host, such as its address, becomes a reference, or a mark that `apply`
refuses. With --selector, other agents that match are compared, to find more such values.

Review it: a collector reports its defaults too, resolves references, and omits a few settings.

Examples:
  muster families import web-01 > family.yaml
  muster families import web-01 --name web --selector 'role = web' > family.yaml";

#[derive(clap::Args)]
#[command(after_help = HELP)]
pub struct ImportArgs {
    /// Agent UID, UID prefix or unique name
    agent: String,
    /// Name of the family
    #[arg(long, default_value = DEFAULT_NAME, value_parser = family_name)]
    name: String,
    /// Agents that the family selects [default: this agent's host]
    #[arg(long, short = 'l', value_parser = Selector::parse)]
    selector: Option<Selector>,
    /// Precedence of the family [default: 10 above the highest]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    precedence: Option<i64>,
}

pub async fn run(args: ImportArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let action = format!("import agent {}", args.agent);
    let request = api::GetAgentRequest {
        uid: args.agent.clone(),
        ..Default::default()
    };
    let detail = client.call(&action, Agents::get_agent, &request).await?;
    let failure = |why: &str| Failure::new(Code::Conflict, format!("cannot {action}: {why}"));
    let mut others = Vec::new();
    if let Some(selector) = &args.selector {
        let request = candidates(&selector.to_string());
        let listed = client.call(&action, Agents::list_agents, &request).await?;
        for request in peers(&detail, &listed.agents) {
            others.push(client.call(&action, Agents::get_agent, &request).await?);
        }
    }
    let import = imported(&detail, &others).map_err(failure)?;
    let selector = args
        .selector
        .map(|selector| selector.to_string())
        .or_else(|| own_selector(&detail));
    let selector = selector.ok_or_else(|| {
        failure("it reports no host.name or service.instance.id; pass --selector")
    })?;
    let precedence = match args.precedence {
        Some(precedence) => precedence,
        None => {
            let request = api::ListFamiliesRequest::default();
            let list = client.call(&action, Families::list_families, &request);
            let families = list.await?.families;
            next_precedence(families.iter().map(|family| family.precedence))
        }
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
            &json!({"manifest": manifest, "variables": variables, "warnings": import.warnings}),
        );
    }
    out.text(&manifest)?;
    notes.iter().for_each(notice);
    Ok(())
}
