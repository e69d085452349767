//! Options for the servers that gate checks call: Prometheus and webhooks.

use std::ffi::OsStr;
use std::path::PathBuf;

use anyhow::anyhow;
use control::external_checks::{self, Credentials, HeadersFile};

#[derive(clap::Args, Clone, Debug)]
pub struct Gates {
    /// Prometheus server for PromQL gate checks, e.g. http://prometheus:9090
    #[arg(long, env = "MUSTER_PROMETHEUS", hide_env_values = true, value_name = "URL", value_parser = PrometheusUrl)]
    prometheus: Option<external_checks::Prometheus>,

    /// File of `Name: value` lines to send to Prometheus, such as Authorization or X-Scope-OrgID
    #[arg(long, value_name = "FILE")]
    prometheus_headers_file: Option<PathBuf>,

    /// File with a bearer token for Prometheus
    #[arg(long, value_name = "FILE")]
    prometheus_token_file: Option<PathBuf>,

    /// CA certificates (PEM) that verify Prometheus, instead of the system's
    #[arg(long, value_name = "FILE")]
    prometheus_ca_file: Option<PathBuf>,

    /// Client certificate (PEM) for Prometheus
    #[arg(long, requires = "prometheus_key", value_name = "FILE")]
    prometheus_cert: Option<PathBuf>,

    /// Private key (PEM) of --prometheus-cert
    #[arg(long, requires = "prometheus_cert", value_name = "FILE")]
    prometheus_key: Option<PathBuf>,

    /// Comma-separated allowlist of hosts (HOST or HOST:PORT) for webhook gate checks and notifications
    #[arg(long, value_delimiter = ',', value_name = "HOST")]
    webhook_hosts: Vec<external_checks::Host>,

    /// File of `Name: value` lines to send to webhooks on HOST, or to all webhook gate checks (repeatable)
    #[arg(long, value_name = "[HOST=]FILE")]
    webhook_headers_file: Vec<HeadersFile>,

    /// CA certificates (PEM) that verify webhooks, instead of the system's
    #[arg(long, value_name = "FILE")]
    webhook_ca_file: Option<PathBuf>,

    /// Client certificate (PEM) for webhooks
    #[arg(long, requires = "webhook_key", value_name = "FILE")]
    webhook_cert: Option<PathBuf>,

    /// Private key (PEM) of --webhook-cert
    #[arg(long, requires = "webhook_cert", value_name = "FILE")]
    webhook_key: Option<PathBuf>,
}

impl Gates {
    pub fn config(&self) -> external_checks::Config {
        let options = self.clone();
        let identity = |(certificate, key)| tls::Files { certificate, key };
        let headers = options
            .prometheus_headers_file
            .map(|path| HeadersFile { host: None, path });
        external_checks::Config {
            prometheus: options.prometheus,
            prometheus_credentials: Credentials {
                headers: headers.into_iter().collect(),
                token: options.prometheus_token_file,
                ca: options.prometheus_ca_file,
                identity: options
                    .prometheus_cert
                    .zip(options.prometheus_key)
                    .map(identity),
            },
            webhook_hosts: options.webhook_hosts,
            webhook_credentials: Credentials {
                headers: options.webhook_headers_file,
                token: None,
                ca: options.webhook_ca_file,
                identity: options.webhook_cert.zip(options.webhook_key).map(identity),
            },
        }
    }

    /// Fails if a file cannot be used.
    pub fn validate(&self) -> anyhow::Result<()> {
        let config = self.config();
        config
            .prometheus_credentials
            .validate()
            .map_err(|why| anyhow!("Prometheus credentials: {why}"))?;
        config
            .webhook_credentials
            .validate()
            .map_err(|why| anyhow!("webhook credentials: {why}"))
    }
}

/// clap's own parsers repeat a rejected value, and this one may contain a password.
#[derive(Clone)]
struct PrometheusUrl;

impl clap::builder::TypedValueParser for PrometheusUrl {
    type Value = external_checks::Prometheus;

    fn parse_ref(
        &self,
        _: &clap::Command,
        _: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<Self::Value, clap::Error> {
        value.to_string_lossy().parse().map_err(|why| {
            clap::Error::raw(
                clap::error::ErrorKind::ValueValidation,
                format!("--prometheus: {why}\n"),
            )
        })
    }
}
