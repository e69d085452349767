//! A role's `collector`: the version that its agents run, and the packages that install it.

use std::collections::BTreeMap;

use otelconfig::collector::{Collector, FILE, Package, platform_name};
use otelconfig::family::{ConfigMap, Role};
use otelconfig::value::{Map, Value};

use super::fields::{given, list, map, shown, text};
use super::reader::{Reader, join};
use super::scalar::version;
use super::telemetry::is_endpoint;

const PACKAGES_MAX: usize = 16;
const URL_BYTES_MAX: usize = 1024;
const PLATFORM_BYTES_MAX: usize = 32;
/// A Sigstore bundle has about 10 KiB.
const SIGNATURE_BYTES_MAX: usize = 64 << 10;

pub(super) fn read(
    role: &Map,
    at: &str,
    files: &BTreeMap<String, String>,
    reader: &mut Reader,
) -> Option<Collector> {
    let at = &join(at, "collector");
    let fields = reader.map(role.get("collector")?, at)?;
    reader.known(fields, at, &["version", "packages"]);
    if !fields.contains_key("version") {
        reader.mistake(
            format!("{at}.version"),
            "is missing: name the version that the collector reports, such as 0.160.0",
        );
    }
    let version = version(fields, at, "version", reader);
    let listed = reader.list(fields, at, "packages");
    if listed.len() > PACKAGES_MAX {
        reader.mistake(
            format!("{at}.packages"),
            format!("has {} entries: the limit is {PACKAGES_MAX}", listed.len()),
        );
        return None;
    }
    let read = |(i, value)| package(value, &format!("{at}.packages[{i}]"), files, reader);
    let mut packages: Vec<Package> = listed.iter().enumerate().filter_map(read).collect();
    packages.sort();
    for pair in packages.windows(2) {
        let Package { os, arch, .. } = &pair[0];
        if (os, arch) == (&pair[1].os, &pair[1].arch) {
            reader.mistake(
                format!("{at}.packages"),
                format!("has two entries for {os}/{arch}: keep one"),
            );
        }
    }
    Some(Collector {
        version: version?,
        packages,
    })
}

fn package(
    value: &Value,
    at: &str,
    files: &BTreeMap<String, String>,
    reader: &mut Reader,
) -> Option<Package> {
    let fields = reader.map(value, at)?;
    let keys = ["os", "arch", "url", "sha256", "signature", "signatureFile"];
    reader.known(fields, at, &keys);
    let os = platform(fields, at, "os", reader);
    let arch = platform(fields, at, "arch", reader);
    let url = reader.text(fields, at, "url");
    // The URL is not quoted, since it may hold a secret.
    if url.as_deref().is_some_and(|url| !is_url(url)) {
        reader.mistake(
            format!("{at}.url"),
            "is not valid: use an http or https URL without credentials or a query",
        );
    }
    let sha256 = sha256(fields, at, reader);
    let signature = signature(fields, at, files, reader);
    Some(Package {
        os: os?,
        arch: arch?,
        url: url?,
        sha256: sha256?,
        signature,
    })
}

fn platform(fields: &Map, at: &str, key: &str, reader: &mut Reader) -> Option<String> {
    let name = reader.text(fields, at, key)?.to_ascii_lowercase();
    let is_plain = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    if !is_plain || !(1..=PLATFORM_BYTES_MAX).contains(&name.len()) {
        reader.mistake(
            format!("{at}.{key}"),
            "is not valid: use a name such as linux, windows, amd64 or arm64",
        );
    }
    Some(platform_name(&name).to_owned())
}

/// The host has only plain characters, so that the agent's URL parser finds the one that the allowlist was checked with.
fn is_url(url: &str) -> bool {
    let path_at = url.match_indices('/').nth(2).map_or(url.len(), |it| it.0);
    let (origin, path) = url.split_at(path_at);
    let path = path.replace(['%', '+', '@', '='], "-");
    url.len() <= URL_BYTES_MAX && is_endpoint(&format!("{origin}{path}"))
}

fn sha256(fields: &Map, at: &str, reader: &mut Reader) -> Option<[u8; 32]> {
    let written = fields.get("sha256").and_then(Value::as_str).map(str::trim);
    let digits = written.map(|it| it.trim_start_matches("sha256:"));
    let hash = digits.and_then(|it| hex::decode(it).ok()?.try_into().ok());
    if hash.is_none() {
        let problem = match fields.contains_key("sha256") {
            true => "is not valid",
            false => "is missing",
        };
        reader.mistake(
            format!("{at}.sha256"),
            format!(
                "{problem}: give the 64 hex digits that `sha256sum` prints for the file, in quotes"
            ),
        );
    }
    hash
}

fn signature(
    fields: &Map,
    at: &str,
    files: &BTreeMap<String, String>,
    reader: &mut Reader,
) -> String {
    let inline = reader.optional(fields, at, "signature");
    let signature = match (inline, reader.optional(fields, at, "signatureFile")) {
        (Some(_), Some(_)) => Err("has both signature and signatureFile: use one".to_owned()),
        (inline, None) => Ok(inline.unwrap_or_default()),
        (None, Some(path)) => match files.get(&path) {
            Some(body) if body.trim().is_empty() => {
                Err(format!("has the signatureFile `{path}`, which is empty"))
            }
            Some(body) => Ok(body.clone()),
            None => Err(format!(
                "has the signatureFile `{path}`, which was not found: it is read relative to the manifest"
            )),
        },
    };
    let limited = signature.and_then(|it| match it.len() {
        0..=SIGNATURE_BYTES_MAX => Ok(it),
        bytes => Err(format!(
            "has a signature of {bytes} bytes: the limit is {SIGNATURE_BYTES_MAX}"
        )),
    });
    limited.unwrap_or_else(|why| {
        reader.mistake(at, why.to_string());
        String::new()
    })
}

/// Adds [`Collector::marker`] to the config of a role that names a collector.
pub(super) fn add_marker(role: &mut Role, at: &str, reader: &mut Reader) {
    let Some(collector) = &role.collector else {
        return;
    };
    if state::bridge::resource_keys(&role.config).is_some() {
        reader.mistake(
            format!("{at}.collector"),
            "does not apply to an opamp-bridge: set `spec.image` in its resources",
        );
    } else if role.config.contains_key(FILE) {
        reader.mistake(
            format!("{at}.config"),
            format!("has the file `{FILE}`, which Muster generates from `collector`: rename it"),
        );
    } else {
        role.config.insert(FILE.to_owned(), collector.marker());
    }
}

/// The role's config without the marker.
pub(super) fn unmarked(role: &Role) -> ConfigMap {
    let mut config = role.config.clone();
    if role.collector.is_some() {
        config.remove(FILE);
    }
    config
}

pub(super) fn write(collector: &Collector) -> Value {
    let package = |it: &Package| {
        let mut fields = map([
            ("os", text(&it.os)),
            ("arch", text(&it.arch)),
            ("url", text(&it.url)),
            ("sha256", text(&hex::encode(it.sha256))),
        ]);
        if !it.signature.is_empty() {
            fields.insert("signature".to_owned(), text(&it.signature));
        }
        Value::Map(fields)
    };
    Value::Map(given([
        ("version", Some(shown(&collector.version))),
        ("packages", list(collector.packages.iter().map(package))),
    ]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{FamilySpec, Manifest, change_text, checks, inline, parse, setting_changes};

    const SHA256: &str = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08";

    fn read(collector: &str) -> Result<FamilySpec, String> {
        let config = "{receivers: {nop: }, exporters: {nop: }, service: {pipelines: {logs: {receivers: [nop], exporters: [nop]}}}}";
        let yaml = format!(
            "{{apiVersion: muster/v1, kind: Family, metadata: {{name: web}}, spec: {{precedence: 1, \
             roles: [{{name: agent, selector: a = b, config: {config:?}, {collector}}}]}}}}"
        );
        let files = [("bundle.json".to_owned(), "{\"a\": 1}\r\n".to_owned())].into();
        match parse("", &yaml, &files).map(|mut all| all.remove(0)) {
            Ok(Manifest::Family(family)) => Ok(*family),
            Ok(other) => panic!("{other:?}"),
            Err(mistakes) => Err(mistakes[0].message.clone()),
        }
    }

    fn with_package(fields: &str) -> Result<FamilySpec, String> {
        read(&format!(
            "collector: {{version: 0.160.0, packages: [{{os: linux, arch: x86_64, {fields}}}]}}"
        ))
    }

    fn signed() -> FamilySpec {
        with_package(&format!(
            "url: 'https://a.example/v%2B1/otelcol.tar.gz', sha256: {SHA256}, signatureFile: bundle.json"
        ))
        .unwrap()
    }

    #[test]
    fn a_collector_survives_an_export_and_adds_no_finding() {
        let family = signed();
        assert_eq!(checks::configs(&family), []);
        let manifest = Manifest::Family(Box::new(family));
        assert_eq!(
            parse("", &inline(&manifest), &BTreeMap::new()).unwrap(),
            [manifest]
        );
    }

    /// One changed byte would send every agent of such a role a new delivery.
    #[test]
    fn the_marker_is_frozen_and_holds_nothing_that_is_redacted() {
        let body = &signed().roles[0].config[FILE].body;
        assert_eq!(
            body,
            "# Generated by Muster for collector 0.160.0.\n# linux/amd64: 4f5b9be4785e97b548565c7e6d2cafafec822302f9b93cc865a84a6bb4633ec0\n{}\n"
        );
        assert_eq!(&otelconfig::read::redact::redact_text(body), body);
    }

    #[test]
    fn a_new_version_is_one_change() {
        let [old, new] = ["0.158.0", "0.160.0"]
            .map(|version| read(&format!("collector: {{version: {version}}}")).unwrap());
        assert_ne!(old.revision_hash(), new.revision_hash());
        let changes = setting_changes(Some(&old), &new);
        assert_eq!(changes.len(), 1);
        assert!(change_text(&changes[0]).starts_with("roles.agent.collector.version: "));
    }

    #[test]
    fn a_mistake_names_its_field() {
        let at = "spec.roles[0].collector";
        let url = |url: &str| with_package(&format!("url: '{url}', sha256: {SHA256}"));
        for (result, expected) in [
            (read("collector: {}"), ".version is missing"),
            (read("collector: {version: 0.160}"), ".version is a number"),
            (
                with_package("url: 'https://a/b'"),
                ".packages[0].sha256 is missing",
            ),
            (
                with_package("url: 'https://a/b', sha256: abc"),
                ".packages[0].sha256 is not valid",
            ),
            (url("file:///bin/sh"), ".packages[0].url is not valid"),
            (url("https://a@b/c"), ".packages[0].url is not valid"),
            (url("https://a%2f.b/c"), ".packages[0].url is not valid"),
            (url("https://a/b?token=c"), ".packages[0].url is not valid"),
        ] {
            let mistake = result.unwrap_err();
            assert!(mistake.starts_with(&format!("{at}{expected}")), "{mistake}");
        }
    }
}
