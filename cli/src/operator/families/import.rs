//! `muster families import`: a family manifest from an agent's effective config. Changes nothing on the server.

use std::collections::BTreeMap;

use fleet::import::{Import, import};
use fleet::selector::Selector;
use fleet::value::Value;
use proto::api;
use serde_json::json;

use crate::exit::{Code, Failure};
use crate::operator::client::Client;
use crate::operator::output::{Output, talk};
use crate::render::text::clean;

const HELP: &str = "\
The manifest leaves out the Supervisor's own keys and has ${env:NAME} in place of secrets. Its
first lines list the variables to set in the Supervisor's environment before a rollout.

Review it: a collector reports its defaults too, resolves references, and omits a few settings.

Examples:
  muster families import web-01 > family.yaml
  muster families import web-01 --name web --selector 'role = web' > family.yaml";

#[derive(clap::Args)]
#[command(after_help = HELP)]
pub struct ImportArgs {
    /// Agent name, uid or uid prefix
    agent: String,
    /// Name of the family
    #[arg(long, default_value = "imported", value_parser = family_name)]
    name: String,
    /// Agents that the family selects [default: this agent's host]
    #[arg(long, short = 'l', value_parser = Selector::parse)]
    selector: Option<Selector>,
    /// Precedence of the family [default: 10 above the highest]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    precedence: Option<i64>,
}

pub async fn run(args: ImportArgs, client: &Client, out: Output) -> Result<(), Failure> {
    let doing = format!("import agent {}", args.agent);
    let request = api::GetAgentRequest {
        uid: args.agent.clone(),
        ..Default::default()
    };
    let detail = client
        .call(&doing, async || {
            client.agents().get_agent(request.clone()).await
        })
        .await?;
    let failure = |why: &str| Failure::new(Code::Conflict, format!("cannot {doing}: {why}"));
    let import = imported(&detail).map_err(failure)?;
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
            let list = async || {
                client
                    .families()
                    .list_families(api::ListFamiliesRequest {})
                    .await
            };
            let families = client.call(&doing, list).await?.families;
            families
                .iter()
                .map(|family| family.precedence)
                .max()
                .unwrap_or(0)
                .saturating_add(10)
        }
    };
    let manifest = manifest(&args.name, precedence, &selector, &import);
    if out.for_programs() {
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
    notes(&import).iter().for_each(talk);
    Ok(())
}

fn family_name(name: &str) -> Result<String, fleet::family::Error> {
    fleet::family::check_name("family", name).map(|()| name.to_owned())
}

fn imported(detail: &api::AgentDetail) -> Result<Import, &'static str> {
    if detail.effective.is_empty() {
        return Err("it has not reported an effective config; enable reports_effective_config");
    }
    let Some(Value::Map(effective)) = merged(&detail.effective) else {
        return Err(
            "its effective config is too large or is not a YAML map; copy the config from the host",
        );
    };
    let applied = detail
        .delivery
        .as_ref()
        .is_some_and(|delivery| delivery.state == "applied");
    let runs_it = applied && detail.drift.iter().all(|drift| drift.kind == "version");
    let delivered = merged(&detail.delivered)
        .filter(|_| runs_it)
        .unwrap_or_default();
    let attributes: Vec<&str> = detail.attributes.iter().map(|a| a.key.as_str()).collect();
    let import = import(&effective, &delivered, &attributes);
    match import.config.at(&["service", "pipelines"]) {
        Some(_) => Ok(import),
        None => Err("it runs no pipeline; choose an agent that has a config"),
    }
}

fn merged(files: &[api::ConfigFile]) -> Option<Value> {
    let parse = |file: &api::ConfigFile| {
        let body = proto::yaml::parse(&file.body).ok();
        Some((file.name.clone(), body.filter(|_| file.note.is_empty())?))
    };
    let bodies: Option<BTreeMap<_, _>> = files.iter().map(parse).collect();
    fleet::merge::merge(&bodies?).ok()
}

fn own_selector(detail: &api::AgentDetail) -> Option<String> {
    ["host.name", "service.instance.id"]
        .into_iter()
        .find_map(|key| {
            let value = &detail.attributes.iter().find(|a| a.key == key)?.value;
            let escaped = value.replace('\\', "\\\\").replace('"', "\\\"");
            Some(
                Selector::parse(&format!("{key} = \"{escaped}\""))
                    .ok()?
                    .to_string(),
            )
        })
}

fn notes(import: &Import) -> Vec<String> {
    let mut notes = Vec::new();
    if !import.variables.is_empty() {
        notes.push("Set these variables in each Supervisor's environment (empty if the setting is unused):".to_owned());
    }
    notes.extend(
        import
            .variables
            .iter()
            .map(|v| format!("  {} for {}", v.name, v.path)),
    );
    notes.extend(
        import
            .warnings
            .iter()
            .map(|warning| format!("warning: {}", clean(warning))),
    );
    notes
}

fn manifest(name: &str, precedence: i64, selector: &str, import: &Import) -> String {
    let mut lines: Vec<String> = notes(import)
        .iter()
        .map(|note| format!("# {note}"))
        .collect();
    lines.push(format!(
        "apiVersion: muster/v1
kind: Family
metadata:
  name: {}
spec:
  precedence: {precedence}
  roles:
    - name: agent
      selector: {}
      config: |",
        Value::from(name),
        Value::from(selector)
    ));
    let config = proto::yaml::to_yaml(&import.config);
    lines.extend(config.lines().map(|line| format!("        {line}")));
    lines.join("\n") + "\n"
}
