//! Where and how each signal is exported, from `--otlp-endpoint` and the standard `OTEL_*` variables.
//!
//! Platforms inject these variables into every process, so a bad one is a warning and never an error. The SDK itself reads
//! those for headers, compression, batching, sampling and the export interval.

use std::time::Duration;

use reqwest::Url;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    Traces,
    Metrics,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Grpc,
    HttpProtobuf,
}

/// The destination of one signal.
#[derive(Debug, PartialEq, Eq)]
pub struct Export {
    pub protocol: Protocol,
    pub url: Url,
    pub timeout: Duration,
    pub ca: Option<Variable>,
    pub client_certificate: Option<Variable>,
    pub client_key: Option<Variable>,
}

/// A variable that is set. Messages give only its name, since values can hold secrets.
#[derive(Debug, PartialEq, Eq)]
pub struct Variable {
    pub name: String,
    pub value: String,
}

/// Reads variables and collects what is wrong with them.
pub struct Environment<F> {
    lookup: F,
    pub warnings: Vec<String>,
}

impl Signal {
    pub fn name(self) -> &'static str {
        match self {
            Signal::Traces => "traces",
            Signal::Metrics => "metrics",
        }
    }
}

impl<F: Fn(&str) -> Option<String>> Environment<F> {
    pub fn new(lookup: F) -> Self {
        let warnings = Vec::new();
        Environment { lookup, warnings }
    }

    /// None if the signal is not exported. `flag` takes precedence over the endpoint variables.
    pub fn export(&mut self, signal: Signal, flag: Option<&str>) -> Option<Export> {
        if is_true(self.get("OTEL_SDK_DISABLED")) || !self.is_selected(signal) {
            return None;
        }
        let endpoint = match flag {
            Some(value) => Variable {
                name: "--otlp-endpoint".to_owned(),
                value: value.to_owned(),
            },
            None => self.exporter(signal, "ENDPOINT")?,
        };
        let protocol = self.protocol(signal);
        let insecure = is_true(self.exporter(signal, "INSECURE"));
        let mut url = parse_endpoint(&endpoint.value, insecure)
            .map_err(|why| {
                let (name, signal) = (&endpoint.name, signal.name());
                self.warn(format!("{signal} are not exported: {name} {why}"));
            })
            .ok()?;
        // A signal's own endpoint is used as it is. The shared one is a base URL.
        let is_base = flag.is_some() || endpoint.name == "OTEL_EXPORTER_OTLP_ENDPOINT";
        if protocol == Protocol::HttpProtobuf && is_base {
            let path = format!("{}/v1/{}", url.path().trim_end_matches('/'), signal.name());
            url.set_path(&path);
        }
        Some(Export {
            protocol,
            url,
            timeout: self.timeout(signal),
            ca: self.exporter(signal, "CERTIFICATE"),
            client_certificate: self.exporter(signal, "CLIENT_CERTIFICATE"),
            client_key: self.exporter(signal, "CLIENT_KEY"),
        })
    }

    /// An empty variable counts as unset.
    pub fn get(&self, name: &str) -> Option<Variable> {
        let value = (self.lookup)(name)?.trim().to_owned();
        let name = name.to_owned();
        (!value.is_empty()).then_some(Variable { name, value })
    }

    pub fn warn(&mut self, warning: String) {
        if !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    fn exporter(&self, signal: Signal, option: &str) -> Option<Variable> {
        let signal = signal.name().to_uppercase();
        self.get(&format!("OTEL_EXPORTER_OTLP_{signal}_{option}"))
            .or_else(|| self.get(&format!("OTEL_EXPORTER_OTLP_{option}")))
    }

    fn is_selected(&mut self, signal: Signal) -> bool {
        let name = format!("OTEL_{}_EXPORTER", signal.name().to_uppercase());
        let Some(Variable { value, .. }) = self.get(&name) else {
            return true;
        };
        let value = value.to_lowercase();
        let exporters = || value.split(',').map(str::trim);
        if exporters().any(|exporter| !matches!(exporter, "otlp" | "none")) {
            self.warn(format!(
                "{name} names an exporter that Muster does not have: use otlp or none"
            ));
        }
        exporters().any(|exporter| exporter == "otlp")
    }

    fn protocol(&mut self, signal: Signal) -> Protocol {
        let Some(Variable { name, value }) = self.exporter(signal, "PROTOCOL") else {
            return Protocol::Grpc;
        };
        let (protocol, used) = match value.to_lowercase().as_str() {
            "grpc" => return Protocol::Grpc,
            "http/protobuf" => return Protocol::HttpProtobuf,
            // Receivers take both encodings on one port.
            "http/json" => (Protocol::HttpProtobuf, "http/protobuf"),
            _ => (Protocol::Grpc, "grpc"),
        };
        self.warn(format!(
            "{name} must be grpc or http/protobuf: using {used}"
        ));
        protocol
    }

    fn timeout(&mut self, signal: Signal) -> Duration {
        let Some(Variable { name, value }) = self.exporter(signal, "TIMEOUT") else {
            return DEFAULT_TIMEOUT;
        };
        match value.parse::<u32>() {
            Ok(ms @ 1..) => Duration::from_millis(ms.into()),
            _ => {
                self.warn(format!(
                    "{name} must be a positive number of milliseconds: using 10000"
                ));
                DEFAULT_TIMEOUT
            }
        }
    }
}

fn is_true(variable: Option<Variable>) -> bool {
    variable.is_some_and(|variable| variable.value.eq_ignore_ascii_case("true"))
}

/// Without a scheme, an endpoint uses TLS unless `insecure` is set.
pub fn parse_endpoint(text: &str, insecure: bool) -> Result<Url, &'static str> {
    let url = match (text.contains("://"), insecure) {
        (true, _) => Url::parse(text),
        (false, true) => Url::parse(&format!("http://{text}")),
        (false, false) => Url::parse(&format!("https://{text}")),
    };
    let url = url
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https"))
        .ok_or("must be an http or https URL, such as http://collector:4317")?;
    match url.username().is_empty() && url.password().is_none() {
        true => Ok(url),
        false => Err("must not contain credentials: put them in OTEL_EXPORTER_OTLP_HEADERS"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Protocol and URL of the metrics, and the warnings. Names leave out `OTEL_`, and `*` stands for `EXPORTER_OTLP_`.
    fn resolve(flag: Option<&str>, variables: &str) -> (String, String) {
        let variables = variables.replace('*', "EXPORTER_OTLP_");
        let mut environment = Environment::new(|name: &str| {
            let prefix = format!("{}=", name.strip_prefix("OTEL_")?);
            let value = variables.split(' ').find_map(|v| v.strip_prefix(&prefix));
            value.map(str::to_owned)
        });
        let export = environment.export(Signal::Metrics, flag);
        let export = export.map(|export| format!("{:?} {}", export.protocol, export.url));
        (export.unwrap_or_default(), environment.warnings.join("\n"))
    }

    #[test]
    fn endpoints_follow_the_exporter_specification() {
        for (variables, expected) in [
            ("", ""),
            ("*ENDPOINT=", ""),
            ("*ENDPOINT=http://a:4317", "Grpc http://a:4317/"),
            ("*ENDPOINT=a:4317", "Grpc https://a:4317/"),
            ("*ENDPOINT=a:4317 *INSECURE=TRUE", "Grpc http://a:4317/"),
            ("*ENDPOINT=https://a *INSECURE=true", "Grpc https://a/"),
            (
                "*ENDPOINT=https://a/otlp/ *PROTOCOL=http/protobuf",
                "HttpProtobuf https://a/otlp/v1/metrics",
            ),
            (
                "*ENDPOINT=http://a *METRICS_ENDPOINT=http://b/m *PROTOCOL=grpc *METRICS_PROTOCOL=http/protobuf",
                "HttpProtobuf http://b/m",
            ),
            ("*TRACES_ENDPOINT=http://a", ""),
            ("*ENDPOINT=http://a SDK_DISABLED=true", ""),
            ("*ENDPOINT=http://a METRICS_EXPORTER=none", ""),
            ("*ENDPOINT=http://a TRACES_EXPORTER=none", "Grpc http://a/"),
        ] {
            let expected = (expected.to_owned(), String::new());
            assert_eq!(resolve(None, variables), expected, "{variables}");
        }
        let variables = "*METRICS_ENDPOINT=http://b/m *PROTOCOL=http/protobuf";
        let (export, _) = resolve(Some("http://a"), variables);
        assert_eq!(export, "HttpProtobuf http://a/v1/metrics");
    }

    #[test]
    fn a_bad_variable_is_named_without_its_value() {
        for (variables, expected, named) in [
            ("*ENDPOINT=unix:///run/hidden", "", "OTLP_ENDPOINT must be"),
            ("*ENDPOINT=http://u:hidden@a", "", "credentials"),
            (
                "*ENDPOINT=http://a METRICS_EXPORTER=hidden",
                "",
                "OTEL_METRICS_EXPORTER",
            ),
            (
                "*ENDPOINT=http://a *PROTOCOL=http/json",
                "HttpProtobuf http://a/v1/metrics",
                "OTLP_PROTOCOL",
            ),
            (
                "*ENDPOINT=http://a *TIMEOUT=hidden",
                "Grpc http://a/",
                "OTLP_TIMEOUT",
            ),
        ] {
            let (export, warnings) = resolve(None, variables);
            assert_eq!(export, expected, "{variables}");
            assert!(warnings.contains(named), "{warnings}");
            assert!(!warnings.contains("hidden"), "{warnings}");
        }
    }
}
