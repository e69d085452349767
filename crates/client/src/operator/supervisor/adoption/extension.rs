//! The settings with which a collector reports to Muster by itself.

use formats::config_file::{ConfigFile, Form};
use otelconfig::import::remove_reporting;
use otelconfig::merge;
use otelconfig::telemetry::{OWN_READER_ATTRIBUTE, Telemetry};
use otelconfig::value::{Map, Value};
use serde_json::json;

use super::super::{SupervisorArgs, metrics_endpoint};
use super::patch;
use crate::exit::Failure;
use crate::output::notice;

/// Without a fixed UID each restart would add an agent, and own metrics could not be matched to one.
pub(super) const UID_VARIABLE: &str = "COLLECTOR_UID";

/// A collector refuses a resource that mixes the two forms.
pub(super) const OTHER_FORM: &str = "
# If your service.telemetry.resource has the list `attributes`, the `resource` below would stop the collector.
# Pass your file with -f, or add {name: service.instance.id, value: ...} to that list instead.";

/// The first release that is known to have `reports_raw_config`.
const FIRST_WITH_RAW: (u64, u64) = (0, 164);

/// The settings alone, or the whole file with them.
pub(super) fn text(args: &SupervisorArgs, file: Option<ConfigFile>) -> Result<String, Failure> {
    let uid = format!(
        "Set {UID_VARIABLE} to a UUID that only this collector has: the output of uuidgen, or a pod's metadata.uid."
    );
    let Some(file) = file else {
        let comment = format!(
            "# Merge this into the collector's config. Keep the entries that `service.extensions` and `readers` already have.\n# {uid}{OTHER_FORM}"
        );
        return Ok(patch::printed(&comment, settings(args, &Value::Null)?));
    };
    if matches!(file.form(), Form::Helm { .. }) {
        return Err(Failure::usage("the file has Helm values").hint("use --for helm --report-only"));
    }
    let mut own = file.config().clone();
    remove_reporting(&mut own);
    let merged = merge::over(
        own.as_map().cloned().unwrap_or_default(),
        &settings(args, &own)?,
    );
    notice(uid);
    file.with(Value::Map(merged)).map_err(Failure::usage)
}

/// What to merge over the config `own`.
pub(super) fn settings(args: &SupervisorArgs, own: &Value) -> Result<Map, Failure> {
    let mut own = own.clone();
    remove_reporting(&mut own);
    if own.at(&["extensions", "opamp"]).is_some() {
        return Err(Failure::usage("the config already has an opamp extension")
            .hint("remove it, or rename it to opamp/NAME"));
    }
    let telemetry = telemetry(args)?;
    let readers = telemetry.overlay(&own).map_err(|why| {
        Failure::usage(format!(
            "the config cannot send its own metrics, because {why}"
        ))
    })?;
    let uid = format!("${{env:{UID_VARIABLE}}}");
    let mut attributes = std::collections::BTreeMap::from_iter(args.attribute.clone());
    attributes.insert(OWN_READER_ATTRIBUTE.to_owned(), "true".to_owned());
    let transport = if args.endpoint.to_ascii_lowercase().starts_with("ws") {
        "ws"
    } else {
        "http"
    };
    let mut opamp = json!({
        "instance_uid": uid,
        "server": {transport: server(&args.endpoint, &telemetry)},
        "agent_description": {"non_identifying_attributes": attributes},
    });
    if (args.release.major, args.release.minor) >= FIRST_WITH_RAW {
        opamp["reports_raw_config"] = json!(true);
    }
    let resource = match own.at(&["service", "telemetry", "resource", "attributes"]) {
        Some(Value::List(_)) => {
            json!({"attributes": [{"name": "service.instance.id", "value": uid}]})
        }
        _ => json!({"service.instance.id": uid}),
    };
    let added = json!({"extensions": {"opamp": opamp}, "service": {"extensions": ["opamp"], "telemetry": {"resource": resource}}});
    Ok(merge::over(
        patch::over(&own, &added),
        readers.as_map().unwrap_or(&Map::new()),
    ))
}

fn telemetry(args: &SupervisorArgs) -> Result<Telemetry, Failure> {
    let metrics = metrics_endpoint(&args.endpoint).ok_or_else(|| {
        Failure::usage("--endpoint must be a URL, such as wss://muster.example:4320/v1/opamp")
    })?;
    let path = |file: &Option<std::path::PathBuf>| file.as_ref().map(|it| it.display().to_string());
    Ok(Telemetry {
        token_env: args.token_env.clone(),
        ca_file: path(&args.ca_file),
        cert_file: path(&args.client_cert),
        key_file: path(&args.client_key),
        endpoint: Some(metrics),
        ..Telemetry::default()
    })
}

fn server(endpoint: &str, telemetry: &Telemetry) -> serde_json::Value {
    let mut server = json!({"endpoint": endpoint});
    if let Some(name) = &telemetry.token_env {
        server["headers"] = json!({"Authorization": format!("Bearer ${{env:{name}}}")});
    }
    for (key, file) in [
        ("ca_file", &telemetry.ca_file),
        ("cert_file", &telemetry.cert_file),
        ("key_file", &telemetry.key_file),
    ] {
        if let Some(file) = file {
            server["tls"][key] = json!(file);
        }
    }
    if (telemetry.endpoint.as_ref()).is_some_and(|it| it.starts_with("http://")) {
        server["tls"] = json!({"insecure": true});
    }
    server
}
