//! The hosts of vendors' exporters that are given a site, realm or region in place of an address.

use crate::value::Value;

/// Datadog's `site` and Coralogix's `domain` name the parent of the host that receives the data.
pub(super) fn subdomain(key: &str) -> &'static str {
    match key {
        "site" => "api.",
        "domain" => "ingress.",
        _ => "",
    }
}

/// Replaces Coralogix's [`subdomain`] with `private_link: true`.
pub(super) const PRIVATE_LINK: &str = "ingress.private.";

/// The address in an Application Insights connection string, whose other parts are secret.
fn ingestion_endpoint(connection: &str) -> Option<String> {
    let mut parts = connection.split(';').filter_map(|it| it.split_once('='));
    let (_, address) =
        parts.find(|(key, _)| key.trim().eq_ignore_ascii_case("IngestionEndpoint"))?;
    Some(address.trim().to_owned())
}

/// Where an exporter of this type sends if it has no address. Empty if that is not known.
pub(super) fn addresses(exporter: &str, settings: &Value) -> Vec<String> {
    let text = |path: &[&str]| {
        settings
            .at(path)
            .and_then(Value::as_str)
            .filter(|it| !it.is_empty())
    };
    let aws = |service: &str, path: &[&str]| {
        let host = |region: &str| {
            let country = if region.starts_with("cn-") { ".cn" } else { "" };
            format!("{service}.{region}.amazonaws.com{country}")
        };
        Vec::from_iter(text(path).map(host))
    };
    let hosts = match exporter.replace('_', "").as_str() {
        // Collectors moved from the first domain to the second in 2026.
        "signalfx" => text(&["realm"]).map_or(vec![], |realm| {
            let domains = ["signalfx.com", "observability.splunkcloud.com"];
            domains.map(|it| format!("ingest.{realm}.{it}")).into()
        }),
        "azuremonitor" => {
            return Vec::from_iter(text(&["connection_string"]).and_then(ingestion_endpoint));
        }
        "awsxray" => aws("xray", &["region"]),
        "awsemf" | "awscloudwatchlogs" => aws("logs", &["region"]),
        "awss3" => aws("s3", &["s3uploader", "region"]),
        "awskinesis" => aws("kinesis", &["aws", "region"]),
        "googlemanagedprometheus" => vec!["monitoring.googleapis.com".to_owned()],
        _ => vec![],
    };
    hosts.iter().map(|it| format!("https://{it}")).collect()
}
