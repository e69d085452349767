//! The Supervisor's config. The updater takes over its `server` section, and chooses its executable.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use otelconfig::value::Value;
use reqwest::Url;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};

use crate::uplink::Server;

pub struct Settings {
    pub server: Server,
    pub storage: PathBuf,
    /// The host's own collector, which runs until a package is installed.
    pub executable: PathBuf,
    pub arguments: Vec<String>,
    pub variables: Vec<(String, String)>,
    /// `agent.config_files`: the host's own files, and names such as `$REMOTE_CONFIG`.
    pub config_files: Vec<String>,
    written: Value,
}

impl Settings {
    pub fn read(path: &Path) -> Result<Self> {
        let read = || -> Result<Self> { Self::parse(&std::fs::read_to_string(path)?) };
        read().with_context(|| format!("cannot use {}", path.display()))
    }

    fn parse(yaml: &str) -> Result<Self> {
        let written = proto::yaml::parse(yaml)?;
        refuse_unsupported(&written)?;
        let mut variables = vec![];
        for (name, value) in entries(&written, &["agent", "env"]) {
            variables.push((name.clone(), text(value)?));
        }
        Ok(Settings {
            server: server(&written)?,
            storage: required(&written, &["storage", "directory"])?.into(),
            executable: required(&written, &["agent", "executable"])?.into(),
            arguments: texts(&written, &["agent", "args"])?,
            config_files: texts(&written, &["agent", "config_files"])?,
            variables,
            written,
        })
    }

    /// The config of a Supervisor that connects to `relay` and runs `collector`.
    pub fn relayed(&self, relay: SocketAddr, secret: &str, collector: &Path) -> Result<String> {
        let server = format!(
            "{{endpoint: 'ws://{relay}/v1/opamp', headers: {{Authorization: ['{secret}']}}}}"
        );
        let executable = collector.to_string_lossy().replace('$', "$$");
        let mut config = self.written.clone();
        *config.at_mut(&["server"]).expect("it was read") = proto::yaml::parse(&server)?;
        *config
            .at_mut(&["agent", "executable"])
            .expect("it was read") = executable.into();
        Ok(proto::yaml::to_yaml(&config))
    }
}

/// These would silently stop working behind the relay.
fn refuse_unsupported(config: &Value) -> Result<()> {
    for (section, known) in [
        (&["server"][..], ["endpoint", "headers", "tls"]),
        (&["server", "tls"][..], ["ca_file", "cert_file", "key_file"]),
    ] {
        for (key, _) in entries(config, section) {
            ensure!(
                known.contains(&key.as_str()),
                "{}.{key} is not supported",
                section.join(".")
            );
        }
    }
    ensure!(
        config.at(&["agent", "startup_fallback_configs"]).is_none(),
        "agent.startup_fallback_configs is not supported: use agent.config_files"
    );
    for key in ["reports_health", "reports_heartbeat"] {
        let is_off = config.at(&["capabilities", key]) == Some(&Value::Bool(false));
        ensure!(!is_off, "capabilities.{key} must be true");
    }
    Ok(())
}

fn server(config: &Value) -> Result<Server> {
    let endpoint = required(config, &["server", "endpoint"])?;
    let mut url = Url::parse(&endpoint).context("server.endpoint is not a URL")?;
    let is_websocket = url.scheme().starts_with("ws");
    let scheme = match url.scheme() {
        "ws" | "http" => "http",
        "wss" | "https" => "https",
        other => bail!("server.endpoint has the scheme {other}: use wss, ws, https or http"),
    };
    url.set_scheme(scheme)
        .expect("these schemes are interchangeable");
    let mut headers = HeaderMap::new();
    for (name, values) in entries(config, &["server", "headers"]) {
        for value in values.as_list().unwrap_or(std::slice::from_ref(values)) {
            headers.append(
                name.parse::<HeaderName>()?,
                text(value)?.parse::<HeaderValue>()?,
            );
        }
    }
    let file = |key: &str| config.at(&["server", "tls", key]).map(text).transpose();
    Ok(Server {
        url,
        is_websocket,
        headers,
        ca_file: file("ca_file")?,
        identity_files: file("cert_file")?
            .into_iter()
            .chain(file("key_file")?)
            .collect(),
    })
}

fn entries<'a>(config: &'a Value, keys: &[&str]) -> Vec<(&'a String, &'a Value)> {
    config
        .at(keys)
        .and_then(Value::as_map)
        .into_iter()
        .flatten()
        .collect()
}

fn texts(config: &Value, keys: &[&str]) -> Result<Vec<String>> {
    let list = config.at(keys).and_then(Value::as_list);
    list.unwrap_or_default().iter().map(text).collect()
}

fn required(config: &Value, keys: &[&str]) -> Result<String> {
    text(
        config
            .at(keys)
            .with_context(|| format!("{} is missing", keys.join(".")))?,
    )
}

/// A value with its references resolved, as the Supervisor reads it.
fn text(value: &Value) -> Result<String> {
    let Some(mut rest) = value.as_str() else {
        return Ok(value.to_string());
    };
    let mut resolved = String::new();
    while let Some((before, after)) = rest.split_once('$') {
        resolved += before;
        if let Some((reference, after)) = after.strip_prefix('{').and_then(|it| it.split_once('}'))
        {
            resolved += &resolve(reference)?;
            rest = after;
        } else {
            resolved.push('$');
            rest = after.strip_prefix('$').unwrap_or(after);
        }
    }
    Ok(resolved + rest)
}

fn resolve(reference: &str) -> Result<String> {
    match reference.split_once(':').unwrap_or(("env", reference)) {
        ("env", name) => {
            let (name, default) = name.split_once(":-").unwrap_or((name, ""));
            Ok(std::env::var(name).unwrap_or_else(|_| default.to_owned()))
        }
        ("file", path) => {
            let text =
                std::fs::read_to_string(path).with_context(|| format!("cannot read {path}"))?;
            Ok(text.trim().to_owned())
        }
        (other, _) => bail!("a reference has the provider {other}: use env or file"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: &str = "
server: {endpoint: 'wss://muster.example/v1/opamp', headers: {X-Site: ['${env:NEVER_SET:-a}']}, tls: {ca_file: /ca.pem}}
agent: {executable: /usr/bin/otelcol, args: ['--set=a=$${env:B}']}
capabilities: {reports_remote_config: true}
storage: {directory: /var/lib/s}";

    #[test]
    fn the_supervisor_gets_the_relay_and_keeps_its_other_settings() {
        let settings = Settings::parse(CONFIG).unwrap();
        assert_eq!(
            settings.server.url.as_str(),
            "https://muster.example/v1/opamp"
        );
        assert_eq!(settings.server.headers["x-site"], "a");
        assert_eq!(settings.arguments, ["--set=a=${env:B}"]);

        let yaml = settings
            .relayed(([127, 0, 0, 1], 9).into(), "s", Path::new("/new/${x}"))
            .unwrap();
        // The start script of an adopted host removes this line for a newer Supervisor.
        assert!(yaml.contains("\n  reports_remote_config: true\n"), "{yaml}");
        let relayed = Settings::parse(&yaml).unwrap();
        assert_eq!(relayed.server.url.as_str(), "http://127.0.0.1:9/v1/opamp");
        assert_eq!(relayed.server.ca_file, None);
        assert_eq!(relayed.executable, Path::new("/new/${x}"));
        assert_eq!(relayed.arguments, settings.arguments);
    }

    #[test]
    fn a_setting_that_the_relay_would_ignore_is_refused() {
        for (old, new) in [
            ("ca_file", "min_version"),
            ("headers", "auth"),
            ("args", "startup_fallback_configs"),
        ] {
            let error = Settings::parse(&CONFIG.replace(old, new)).err().unwrap();
            assert!(error.to_string().contains(new), "{error}");
        }
    }
}
