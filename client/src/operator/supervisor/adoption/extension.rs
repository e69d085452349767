//! The settings with which a collector reports to Muster by itself.

use fleet::telemetry::{OWN_READER_ATTRIBUTE, Telemetry};
use fleet::value::Value;
use serde_json::json;

use super::super::{SupervisorArgs, metrics_endpoint};
use crate::exit::Failure;

/// Without a fixed UID each restart would add an agent, and own metrics could not be matched to one.
pub(super) const UID_VARIABLE: &str = "COLLECTOR_UID";

pub(super) fn text(args: &SupervisorArgs) -> Result<String, Failure> {
    let config = config(args, &[], "localhost")?;
    Ok(format!(
        "# Merge this into the collector's config. Keep the entries that `service.extensions` and `readers` already have.\n\
         # Set {UID_VARIABLE} to a UUID that only this collector has: the output of uuidgen, or a pod's metadata.uid.\n\
         {}",
        proto::yaml::to_yaml(&config)
    ))
}

/// `extensions` stay enabled, and own metrics can still be scraped at `scrape_host`.
pub(super) fn config(
    args: &SupervisorArgs,
    extensions: &[&str],
    scrape_host: &str,
) -> Result<Value, Failure> {
    let metrics = metrics_endpoint(&args.endpoint).ok_or_else(|| {
        Failure::usage("--endpoint must be a URL, such as wss://muster.example:4320/v1/opamp")
    })?;
    let path = |file: &Option<std::path::PathBuf>| file.as_ref().map(|it| it.display().to_string());
    let telemetry = Telemetry {
        token_env: args.token_env.clone(),
        ca_file: path(&args.ca_file),
        cert_file: path(&args.client_cert),
        key_file: path(&args.client_key),
        endpoint: Some(metrics),
        ..Telemetry::default()
    };
    let uid = format!("${{env:{UID_VARIABLE}}}");
    let mut attributes = std::collections::BTreeMap::from_iter(args.attribute.clone());
    attributes.insert(OWN_READER_ATTRIBUTE.to_owned(), "true".to_owned());
    let transport = if args.endpoint.to_ascii_lowercase().starts_with("ws") {
        "ws"
    } else {
        "http"
    };
    let scraped = json!({"pull": {"exporter": {"prometheus": {"host": scrape_host, "port": 8888,
        "without_scope_info": true, "without_type_suffix": true, "without_units": true}}}});
    let reader: serde_json::Value =
        serde_saphyr::from_str(&proto::yaml::to_yaml(&telemetry.reader()))
            .map_err(|error| Failure::usage(error.to_string()))?;
    let enabled = [extensions, &["opamp"]].concat();
    let config = json!({
        "extensions": {"opamp": {
            "instance_uid": uid,
            "server": {transport: server(&args.endpoint, &telemetry)},
            "agent_description": {"non_identifying_attributes": attributes},
        }},
        "service": {
            "extensions": enabled,
            "telemetry": {"resource": {"service.instance.id": uid}, "metrics": {"readers": [scraped, reader]}},
        },
    });
    proto::yaml::parse(&config.to_string()).map_err(|error| Failure::usage(error.to_string()))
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
