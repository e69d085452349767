//! `muster supervisor-config`: generates a config for one version of the OpAMP Supervisor.
//!
//! The version matters because the Supervisor refuses unknown keys. For example, `reports_remote_config` is required up
//! to 0.160, ignored in 0.161 and 0.162, and fatal from 0.163.

mod adoption;
mod queues;
pub mod start;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use formats::reporting::{Reporting, metrics_endpoint};
use proto::telemetry::{
    AUTHORIZATION_VARIABLE, CA_FILE_VARIABLE, CERT_FILE_VARIABLE, ENDPOINT_VARIABLE, FIRST_RELEASE,
    KEY_FILE_VARIABLE, READY_ATTRIBUTE,
};

use crate::exit::Failure;

pub use adoption::{ConfigArgs, connect, prepare, printed};
pub use queues::{measured_budget, size};

/// Last version that needs `reports_remote_config`.
const LAST_WITH_STATUS_KEY: (u64, u64) = (0, 160);

/// First version that supports `automatic_config_rollback`.
const FIRST_WITH_ROLLBACK: (u64, u64) = (0, 157);

/// First version known to read `CLEAR_PIPELINES`. A Supervisor skips a config file that it cannot read.
const FIRST_WITH_SAFE_START: (u64, u64) = (0, 158);

/// The last local file under `--safe-start`. It is the default of an unset variable, because a real file could go missing.
const CLEAR_PIPELINES: &str = "env:MUSTER_SAFE_START:-{service: {pipelines: null}}";

/// The Supervisor passes this too, except when it misreads the collector's gates, as it can on a busy host.
const ALLOW_NO_PIPELINES: &str = "--feature-gates=service.AllowNoPipelines";

/// An older collector refuses to start with `ALLOW_NO_PIPELINES`.
const FIRST_WITHOUT_PIPELINES: (u64, u64) = (0, 122);

const APPLY_TIMEOUT: Duration = Duration::from_secs(30);
const EXECUTABLE: &str = "/usr/local/bin/otelcol-contrib";
const STORAGE: &str = "/var/lib/otelcol/supervisor";

#[derive(Args, Clone, Default)]
pub struct SupervisorArgs {
    /// Supervisor version, e.g. 0.160 or v0.165.0
    #[arg(long = "version", value_name = "V")]
    pub release: Release,
    /// Collector version, if it is older than the Supervisor
    #[arg(long, value_name = "V")]
    pub collector_version: Option<Release>,
    /// Muster's OpAMP URL, as reached from the agent's host
    #[arg(
        long,
        value_name = "URL",
        default_value = "http://127.0.0.1:4320/v1/opamp"
    )]
    pub endpoint: String,
    /// Path of the collector binary on the agent's host [default: /usr/local/bin/otelcol-contrib]
    #[arg(long, value_name = "PATH")]
    pub executable: Option<String>,
    /// Directory for the Supervisor's identity and last config; never share or copy it between agents
    #[arg(
        long,
        value_name = "DIR",
        default_value = STORAGE
    )]
    pub storage: String,
    /// Environment variable from which the Supervisor reads the agent token
    #[arg(long, value_name = "NAME", value_parser = variable)]
    pub token_env: Option<String>,
    /// Path on the agent's host of the CA certificates (PEM) that verify the server
    #[arg(long, value_name = "PATH")]
    pub ca_file: Option<PathBuf>,
    /// Path on the agent's host of its client certificate (PEM), for a server with --agent-client-ca
    #[arg(long, value_name = "PATH", requires = "client_key")]
    pub client_cert: Option<PathBuf>,
    /// Path on the agent's host of the private key (PEM) for --client-cert
    #[arg(long, value_name = "PATH", requires = "client_cert")]
    pub client_key: Option<PathBuf>,
    /// The secret that `muster enroll` writes into the config.
    #[arg(skip)]
    pub credential: Option<String>,
    /// The collector already runs. It keeps its local config, and its output goes where it went before.
    #[arg(skip)]
    pub is_adopted: bool,
    /// Attribute that the agent reports, for selectors (repeatable)
    #[arg(long, value_name = "KEY=VALUE", value_parser = attribute)]
    pub attribute: Vec<(String, String)>,
    /// Collector config on the host, which delivered configs are merged over (repeatable)
    #[arg(long, value_name = "PATH")]
    pub config_file: Vec<String>,
    /// Start on the local config as it is, without masking or disk queues. This needs no server
    #[arg(long, conflicts_with = "safe_start")]
    pub unmasked: bool,
    /// Run no local pipeline, so that a new collector exports nothing until Muster has configured it
    #[arg(long)]
    pub safe_start: bool,
    /// What is merged over the local config, to mask it and to keep its queues on disk.
    #[arg(skip)]
    pub start: Option<start::Layer>,
    /// Disk space for all of the collector's queues, e.g. 2GiB [default: 1/8 of the storage's volume, at most 4GiB]
    #[arg(long, value_name = "SIZE", value_parser = size)]
    pub queue_budget: Option<u64>,
    /// With `safe_start`: local settings that keep a pod from being ready until a delivered config replaces them.
    #[arg(skip)]
    pub until_configured: Option<String>,
    /// Extra argument for the collector (repeatable)
    #[arg(long, value_name = "ARG", allow_hyphen_values = true)]
    pub collector_arg: Vec<String>,
    /// Time for the old collector to stop (up to 10s) and the new one to become healthy
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = timeout)]
    pub apply_timeout: Duration,
    /// Validate each config before restarting the collector; a broken running config can then block its own fix
    #[arg(long)]
    pub validate_config: bool,
    /// Do not let the Supervisor restore the last working config after a crash
    #[arg(long)]
    pub no_automatic_rollback: bool,
}

impl SupervisorArgs {
    /// With the defaults of the command line.
    fn new(release: Release, endpoint: String) -> Self {
        SupervisorArgs {
            release,
            endpoint,
            storage: STORAGE.to_owned(),
            apply_timeout: APPLY_TIMEOUT,
            ..Default::default()
        }
    }

    /// The same connection, for a collector without a Supervisor.
    fn reporting(&self) -> Reporting {
        let path = |file: &Option<PathBuf>| file.as_ref().map(|it| it.display().to_string());
        Reporting {
            endpoint: self.endpoint.clone(),
            token_env: self.token_env.clone(),
            ca_file: path(&self.ca_file),
            cert_file: path(&self.client_cert),
            key_file: path(&self.client_key),
            attributes: self.attribute.clone(),
            release: Some((self.release.major, self.release.minor)),
        }
    }

    fn executable(&self) -> &str {
        self.executable.as_deref().unwrap_or(EXECUTABLE)
    }

    /// In the order in which the Supervisor merges them. The delivered config follows.
    fn local_files(&self) -> Vec<String> {
        let mut files = self.config_file.clone();
        if self.safe_start {
            let settings = self.until_configured.iter();
            files.extend(settings.map(|it| format!("env:MUSTER_SAFE_START:-{it}")));
            files.push(CLEAR_PIPELINES.to_owned());
        }
        files.extend(self.start.iter().flat_map(start::Layer::entries));
        files
    }

    fn collector(&self) -> (u64, u64) {
        let release = self.collector_version.unwrap_or(self.release);
        (release.major, release.minor)
    }

    fn arguments(&self) -> Vec<String> {
        // Without a local config, the default baseline leaves no pipeline.
        let is_bare = self.config_file.is_empty() && !self.is_adopted;
        let may_idle = self.safe_start || is_bare && self.collector() >= FIRST_WITHOUT_PIPELINES;
        let mut arguments = self.collector_arg.clone();
        arguments.extend(may_idle.then(|| ALLOW_NO_PIPELINES.to_owned()));
        arguments
    }

    fn has_config_argument(&self) -> bool {
        let mut arguments = self.collector_arg.iter();
        arguments.any(|it| it == "--config" || it.starts_with("--config="))
    }

    /// Call it if the agent will send a token. An endpoint that only the host can resolve is not judged.
    pub fn refuse_clear_token(&self) -> Result<(), Failure> {
        match self.endpoint.starts_with("${") {
            true => Ok(()),
            false => super::address::refuse_clear_token(&self.endpoint),
        }
    }

    /// Refuses a token in clear, and the options with which `--safe-start` would not hold.
    pub fn check(&self) -> Result<(), Failure> {
        if self.token_env.is_some() {
            self.refuse_clear_token()?;
        }
        if !self.safe_start {
            return Ok(());
        }
        let (major, minor) = FIRST_WITH_SAFE_START;
        if (self.release.major, self.release.minor) < FIRST_WITH_SAFE_START {
            return Err(Failure::usage(format!(
                "--safe-start needs Supervisor {major}.{minor} or newer"
            ))
            .hint("upgrade it, or remove the pipelines from the local config"));
        }
        if self
            .config_file
            .iter()
            .any(|it| it.ends_with("$REMOTE_CONFIG"))
        {
            return Err(Failure::usage(
                "--safe-start would also clear the pipelines of $REMOTE_CONFIG",
            )
            .hint("leave that --config-file out: the delivered config then comes last"));
        }
        if self.has_config_argument() {
            return Err(Failure::usage(
                "--safe-start cannot clear the pipelines of a --config in --collector-arg",
            )
            .hint("pass that file with --config-file"));
        }
        Ok(())
    }
}

/// A Supervisor version. The patch number only selects an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default, derive_more::Display)]
#[display("{major}.{minor}")]
pub struct Release {
    major: u64,
    minor: u64,
    patch: u64,
}

impl FromStr for Release {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut parts = text
            .strip_prefix('v')
            .unwrap_or(text)
            .split('.')
            .map(str::parse);
        match (parts.next(), parts.next()) {
            (Some(Ok(major)), Some(Ok(minor))) => Ok(Release {
                major,
                minor,
                patch: parts.next().and_then(Result::ok).unwrap_or(0),
            }),
            _ => Err("expected a version such as 0.160 or v0.165.0".to_owned()),
        }
    }
}

/// Warns if the collector is too old to send Muster its own metrics.
pub fn warning(args: &SupervisorArgs) -> Option<String> {
    let (major, minor) = FIRST_RELEASE;
    (args.collector() < FIRST_RELEASE).then(|| {
        format!("own metrics need collector {major}.{minor} or newer: without them, no gate sees whether records arrive")
    })
}

/// Builds the YAML as text, so that it can have comments.
pub fn config(args: &SupervisorArgs) -> String {
    config_with(args, status_lines(args.release))
}

/// `status` are the lines about `reports_remote_config`.
fn config_with(args: &SupervisorArgs, status: &str) -> String {
    let mut text = format!(
        "# OpAMP Supervisor {}, managed by Muster. For another version, generate a new file:\n\
         # muster supervisor-config --version V\n\
         server:\n  \
           # http(s) polls every 30 s, ws(s) keeps a connection.\n  \
           endpoint: {}\n",
        args.release,
        quoted(&args.endpoint)
    );
    if let Some(name) = &args.token_env {
        text += &format!(
            "  headers:\n    # Read from the Supervisor's environment at start.\n    Authorization: [\"Bearer ${{env:{name}}}\"]\n"
        );
    }
    if let Some(secret) = &args.credential {
        text += &format!(
            "  headers:\n    # This host's own credential: keep the file private, and out of images.\n    Authorization: [{}]\n",
            quoted(&format!("Bearer {secret}"))
        );
    }
    let files = [
        ("ca_file", &args.ca_file),
        ("cert_file", &args.client_cert),
        ("key_file", &args.client_key),
    ];
    if files.iter().any(|(_, path)| path.is_some()) {
        text += "  tls:\n";
    }
    for (key, path) in files {
        if let Some(path) = path {
            text += &format!("    {key}: {}\n", quoted(&path.display().to_string()));
        }
    }
    text.extend(warning(args).map(|warning| format!("\n# {warning}.\n")));
    text += &agent(args);
    text += &capabilities(status);
    text += &format!(
        "\nstorage:\n  \
           # Holds the agent's UID. Leave it out of machine images, or their agents will share one UID.\n  \
           directory: {}\n",
        quoted(&args.storage)
    );
    text
}

fn agent(args: &SupervisorArgs) -> String {
    let mut text = format!(
        "\nagent:\n  \
           # The collector must include the opamp extension.\n  \
           executable: {}\n  \
           # Includes up to 10s for the old collector to stop, as it needs when its backend is down.\n  \
           # Too short a time rolls back the config that fixes the outage. APPLIED is reported after it.\n  \
           config_apply_timeout: {}s\n  \
           # The default of 3s makes the Supervisor exit on a busy host.\n  \
           bootstrap_timeout: 30s\n",
        quoted(args.executable()),
        args.apply_timeout.as_secs_f64()
    );
    if (args.release.major, args.release.minor) >= FIRST_WITH_ROLLBACK {
        text += &format!(
            "  # Restore the last working config if the collector crashes on a new one.\n  \
               automatic_config_rollback: {}\n  \
               # Report the collector's own error message when it exits.\n  \
               collector_crash_log_snippet_kib: 4\n",
            !args.no_automatic_rollback
        );
    }
    if args.is_adopted {
        text += "  passthrough_logs: true\n";
    }
    if args.validate_config {
        text += "  validate_config: true\n";
    }
    if args.safe_start {
        text += "  # The last entry clears the local pipelines. Leave its variable unset.\n";
    }
    if args.start.is_some() {
        text += "  # The entries after your files add masking and disk queues. Generate them again when those files change.\n";
    }
    for (key, values) in [
        ("config_files", args.local_files()),
        ("args", args.arguments()),
    ] {
        if !values.is_empty() {
            text += &format!("  {key}: {}\n", serde_json::json!(values));
        }
    }
    let mut attributes: BTreeMap<_, _> = args.attribute.iter().cloned().collect();
    if let Some(endpoint) = metrics_endpoint(&args.endpoint) {
        text += &metrics_variables(args, &endpoint);
        attributes.insert(READY_ATTRIBUTE.to_owned(), "true".to_owned());
    }
    if !attributes.is_empty() {
        text += "  description:\n    non_identifying_attributes:\n";
    }
    for (key, value) in attributes {
        text += &format!("      {}: {}\n", quoted(&key), quoted(&value));
    }
    text
}

fn metrics_variables(args: &SupervisorArgs, endpoint: &str) -> String {
    let path = |file: &Option<PathBuf>| file.as_ref().map(|it| it.display().to_string());
    let variables = [
        (ENDPOINT_VARIABLE, Some(endpoint.to_owned())),
        (
            AUTHORIZATION_VARIABLE,
            args.token_env
                .as_ref()
                .map(|name| format!("${{env:{name}}}"))
                .or_else(|| args.credential.clone())
                .map(|secret| format!("Bearer {secret}")),
        ),
        (CA_FILE_VARIABLE, path(&args.ca_file)),
        (CERT_FILE_VARIABLE, path(&args.client_cert)),
        (KEY_FILE_VARIABLE, path(&args.client_key)),
    ];
    let mut text = "  # Where the collector sends its own metrics.\n  env:\n".to_owned();
    for (name, value) in variables {
        text.extend(value.map(|value| format!("    {name}: {}\n", quoted(&value))));
    }
    text += "    # A parser's error has five attributes of its own, and then its record's. This keeps those on the host.\n";
    text += "    OTEL_LOGRECORD_ATTRIBUTE_COUNT_LIMIT: \"5\"\n";
    text += "    # Where it keeps its queues and file positions.\n";
    text += &format!("    MUSTER_STORAGE_DIR: {}\n", quoted(&args.storage));
    text.extend(args.queue_budget.map(queues::variables));
    text
}

fn status_lines(release: Release) -> &'static str {
    if (release.major, release.minor) <= LAST_WITH_STATUS_KEY {
        "  # Without it the server never learns whether a config was applied. From 0.163 on the Supervisor\n  \
           # refuses to start with this key: remove it before upgrading.\n  \
           reports_remote_config: true\n"
    } else {
        "  # Reports whether a config was applied, too; `reports_remote_config` must not be set from 0.163 on.\n"
    }
}

fn capabilities(status: &str) -> String {
    format!(
        "\ncapabilities:\n  \
           accepts_remote_config: true\n\
         {status}  \
           reports_effective_config: true\n  \
           reports_health: true\n  \
           # Lets a config be checked against the components the collector has, before it is sent.\n  \
           reports_available_components: true\n  \
           # muster agents restart\n  \
           accepts_restart_command: true\n  \
           # Off, because the server's settings would replace this connection's headers and TLS.\n  \
           accepts_opamp_connection_settings: false\n"
    )
}

/// Quotes a YAML scalar. Every JSON string is valid YAML.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

pub(super) fn attribute(text: &str) -> Result<(String, String), &'static str> {
    let pair = text.split_once('=').filter(|(key, _)| !key.is_empty());
    let (key, value) = pair.ok_or("expected KEY=VALUE, such as role=gateway")?;
    Ok((key.to_owned(), value.to_owned()))
}

fn timeout(text: &str) -> Result<Duration, &'static str> {
    let timeout = proto::duration::parse(text)
        .ok()
        .filter(|timeout| !timeout.is_zero());
    timeout.ok_or("expected a duration above zero, such as 30s")
}

fn variable(name: &str) -> Result<String, String> {
    let first = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_');
    if first && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
        Ok(name.to_owned())
    } else {
        Err(
            "expected an environment variable name (letters, digits and _), not the token itself"
                .to_owned(),
        )
    }
}
