//! `spec.telemetry` of a family, and the config file that it adds to each role.

use otelconfig::add::telemetry::{DEFAULT_INTERVAL_MS, FILE, INTERVALS_MS, Telemetry};
use otelconfig::family::{ConfigFile, ConfigMap, Role};
use otelconfig::judge::drops::Shares;
use otelconfig::value::{Map, Value};

use super::reader::{Reader, join};
use super::{drops, duration_text};
use state::control::Declined;
use state::partition::merged_config;

const AT: &str = "spec.telemetry";

/// Longest URL, path or variable name.
const TEXT_BYTES_MAX: usize = 1024;

/// `None` unless the family asks for it. Without that, the agents that can send own metrics still do.
pub(super) fn read(spec: &Map, reader: &mut Reader) -> Option<Telemetry> {
    let map = match spec.get("telemetry")? {
        Value::Bool(on) => return on.then(Telemetry::default),
        Value::Map(map) => map,
        other => {
            reader.mistake(
                AT,
                format!(
                    "is {}: use `true`, `false` or a map of options",
                    other.kind()
                ),
            );
            return None;
        }
    };
    let keys = [
        "interval", "endpoint", "tokenEnv", "caFile", "certFile", "keyFile", "mayDrop", "errors",
        "bytes",
    ];
    reader.known(map, AT, &keys);
    let mut text = |key: &str, is_valid: fn(&str) -> bool, expected: &str| {
        let text = reader.optional(map, AT, key)?;
        // The value is not quoted, since it may be a secret in the wrong place.
        if text.len() > TEXT_BYTES_MAX || !is_valid(&text) {
            reader.mistake(join(AT, key), format!("is not valid: use {expected}"));
        }
        Some(text)
    };
    let path = "the path of a PEM file on the agent's host";
    let telemetry = Telemetry {
        endpoint: text(
            "endpoint",
            is_endpoint,
            "a URL without credentials or a query, such as https://muster.example:4320/v1/metrics",
        ),
        token_env: text(
            "tokenEnv",
            is_variable,
            "the name of an environment variable, not the token itself",
        ),
        ca_file: text("caFile", is_path, path),
        cert_file: text("certFile", is_path, path),
        key_file: text("keyFile", is_path, path),
        interval_ms: interval(map, AT, reader).unwrap_or(DEFAULT_INTERVAL_MS),
        may_drop: drops::of_telemetry(map, spec, reader),
        errors: flag(map, "errors", reader),
        bytes: flag(map, "bytes", reader),
        no_bytes: spec.contains_key("mayDrop") && map.get("bytes") == Some(&Value::Bool(false)),
    };
    if telemetry.cert_file.is_some() != telemetry.key_file.is_some() {
        reader.mistake(
            AT,
            "has only one of certFile and keyFile: set both or neither",
        );
    }
    Some(telemetry)
}

/// A malformed URL makes a collector crash at every start.
pub(super) fn is_endpoint(text: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-._~:/[]".contains(c);
    let Ok(url) = text.parse::<http::Uri>() else {
        return false;
    };
    let host = url.host().unwrap_or_default();
    let has_valid_port = url.port_u16().is_some() || url.authority().is_some_and(|a| a == host);
    let is_address = |inner: &str| {
        inner
            .trim_end_matches(']')
            .parse::<std::net::Ipv6Addr>()
            .is_ok()
    };
    (text.starts_with("http://") || text.starts_with("https://"))
        && text.chars().all(plain)
        && !host.is_empty()
        && host
            .strip_prefix('[')
            .map_or(!host.contains('['), is_address)
        && has_valid_port
}

fn is_variable(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
        && !name.starts_with("mst_") // how Muster's tokens begin
}

fn is_path(path: &str) -> bool {
    !path.trim().is_empty() && !path.contains(char::is_control)
}

/// The key `interval` of the map at `at`.
pub(super) fn interval(map: &Map, at: &str, reader: &mut Reader) -> Option<u64> {
    let text = reader.optional(map, at, "interval")?;
    let ms = proto::duration::parse(&text).map(state::partition::millis);
    let ms = ms.ok().filter(|ms| INTERVALS_MS.contains(ms));

    if ms.is_none() {
        let (least, most) = (*INTERVALS_MS.start(), *INTERVALS_MS.end());
        let (least, most) = (duration_text(least), duration_text(most));
        reader.mistake(
            format!("{at}.interval"),
            format!("is `{text}`: use a duration from {least} to {most}"),
        );
    }
    ms
}

fn flag(map: &Map, key: &str, reader: &mut Reader) -> bool {
    let given = map.get(key).unwrap_or(&Value::Bool(false));
    if !matches!(given, Value::Bool(_)) {
        let kind = given.kind();
        reader.mistake(join(AT, key), format!("is {kind}: use `true` or `false`"));
    }
    *given == Value::Bool(true)
}

/// Adds the reader's file to each role's config.
pub(super) fn inject(
    telemetry: &Telemetry,
    may_drop: &Shares,
    roles: &mut [Role],
    reader: &mut Reader,
) {
    for role in roles {
        if let Err(why) = add_file(&for_role(telemetry, may_drop, role), role) {
            reader.mistake(
                AT,
                format!(
                    "cannot be added to the config of role `{}`: {why}",
                    role.name
                ),
            );
        }
    }
}

/// The reader's file for a role's own files. There is none if the role's config cannot take the reader.
pub(super) fn default_files(telemetry: &Telemetry, may_drop: &Shares, role: &Role) -> ConfigMap {
    let without_errors = Telemetry {
        errors: false,
        ..telemetry.clone()
    };
    let generated = [telemetry, &without_errors].into_iter().find_map(|it| {
        let mut role = role.clone();
        add_file(&for_role(it, may_drop, &role), &mut role).ok()?;
        role.config.remove_entry(FILE)
    });
    generated.into_iter().collect()
}

/// A role that declares what a component drops also counts bytes where it can, so that the saving can be stated.
fn for_role(telemetry: &Telemetry, may_drop: &Shares, role: &Role) -> Telemetry {
    if telemetry.no_bytes || may_drop.of_components(&role.name).is_empty() {
        return telemetry.clone();
    }

    let counting = Telemetry {
        bytes: true,
        ..telemetry.clone()
    };
    match counting.overlay(&merged_config(&role.config).unwrap_or_default()) {
        Ok(_) => counting,
        Err(_) => telemetry.clone(),
    }
}

fn add_file(telemetry: &Telemetry, role: &mut Role) -> Result<(), String> {
    if role.config.contains_key(FILE) {
        return Err(format!(
            "the file name `{FILE}` is reserved: rename that file"
        ));
    }
    if state::bridge::resource_keys(&role.config).is_some() {
        return Err("collectors behind an opamp-bridge cannot send own metrics to Muster: move the role to a family without it".to_owned());
    }
    // Validation reports a config that does not parse.
    let own = merged_config(&role.config).unwrap_or_default();
    let overlay = telemetry.overlay(&own).map_err(|error| error.to_string())?;
    // Hashes cover this file, so even its header cannot be reworded.
    let file = ConfigFile::yaml(format!(
        "# Generated by Muster from spec.telemetry.\n{}",
        proto::yaml::to_yaml(&overlay)
    ));
    role.config.insert(FILE.to_owned(), file);
    let Some(merged) = merged_config(&role.config) else {
        return Ok(());
    };
    let is_replaced = |key: &&str| {
        let path = ["service", "telemetry", "metrics", key];
        overlay
            .at(&path)
            .is_some_and(|it| merged.at(&path) != Some(it))
    };
    match ["readers", "level", "views"].into_iter().find(is_replaced) {
        Some(key) => Err(format!(
            "a file that is merged after `{FILE}` replaces the {key}: give it a name that sorts earlier"
        )),
        None => Ok(()),
    }
}

/// The value of `spec.telemetry`, without defaults. `None` if nothing has to be written.
pub(super) fn write(telemetry: Option<&Telemetry>, declined: Declined) -> Option<Value> {
    let Some(telemetry) = telemetry else {
        return declined.telemetry.then_some(Value::Bool(false));
    };
    let Telemetry {
        interval_ms,
        endpoint,
        token_env,
        ca_file,
        cert_file,
        key_file,
        may_drop,
        errors,
        bytes,
        no_bytes,
    } = telemetry;
    let has_interval = *interval_ms != DEFAULT_INTERVAL_MS || declined.short_interval;
    let interval = has_interval.then(|| duration_text(*interval_ms));
    let texts = [
        ("interval", &interval),
        ("endpoint", endpoint),
        ("tokenEnv", token_env),
        ("caFile", ca_file),
        ("certFile", cert_file),
        ("keyFile", key_file),
    ];
    let given =
        |(key, text): (&str, &Option<String>)| Some((key.to_owned(), Value::from(text.clone()?)));
    let mut fields: Map = texts.into_iter().filter_map(given).collect();
    fields
        .extend((*errors || declined.errors).then(|| ("errors".to_owned(), Value::Bool(*errors))));
    fields.extend((*bytes || *no_bytes).then(|| ("bytes".to_owned(), Value::Bool(*bytes))));
    fields.extend(drops::write(may_drop));
    Some(match fields.is_empty() {
        true => Value::Bool(true),
        false => Value::Map(fields),
    })
}
