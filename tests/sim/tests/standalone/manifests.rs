//! Expands the short forms of scenarios into manifests.

pub const PACKAGE_HOST: &str = "packages.example";

fn manifest(kind: &str, name: &str, spec: &str) -> String {
    format!("apiVersion: muster/v1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {spec}\n")
}

/// `definition` is a precedence and roles: `1: gateway <- role = gateway; agent after gateway <- role = agent`.
/// Pairs of a manifest key and its value may follow the precedence.
///
/// Each revision changes every role's config, except that a role named `gateway` changes only in even ones. If the
/// definition ends with rows such as `rows a=1 b=2`, each config is instead that version for the agents with that `site`.
/// A selector that ends with ` runs 2.0.0` gives its role that collector, with a package for linux/amd64.
pub fn family(name: &str, definition: &str, revision: u64) -> String {
    let (definition, rows) = definition.split_once(" rows ").unwrap_or((definition, ""));
    let (precedence, roles) = definition.split_once(": ").expect("a precedence and roles");
    let words: Vec<_> = ["precedence"]
        .into_iter()
        .chain(precedence.split(' '))
        .collect();
    let settings: Vec<_> = words.chunks(2).map(|pair| pair.join(": ")).collect();
    // The simulator's agents send no own metrics, so every gate would ask.
    let settings = settings.join(", ") + ", telemetry: false";
    let role = |text: &str| {
        let (head, selector) = text.split_once(" <- ").expect("a selector");
        let (selector, version) = selector.split_once(" runs ").unwrap_or((selector, ""));
        let (role, after) = head.split_once(" after ").unwrap_or((head, ""));
        let after = after.replace(' ', ", ");
        let endpoint = match role {
            _ if !rows.is_empty() => "'${var:version}'".to_owned(),
            "gateway" => format!("{name}-{role}-{}", revision / 2),
            _ => format!("{name}-{role}-{revision}"),
        };
        let config = format!(
            "receivers: {{nop: {{}}}}\nexporters: {{otlp: {{endpoint: {endpoint}}}}}\n\
             service: {{pipelines: {{logs: {{receivers: [nop], exporters: [otlp]}}}}}}\n"
        );
        format!(
            "{{name: {role}, after: [{after}], selector: {selector:?}, config: {config:?}, {}}}",
            collector(version)
        )
    };
    let roles: Vec<_> = roles.split("; ").map(role).collect();
    let rows = rows.split(' ').filter_map(|row| row.split_once('='));
    let rows: Vec<_> = rows
        .map(|(key, version)| format!("{key}: {{version: {key}{version}}}"))
        .collect();
    let variables = match rows.is_empty() {
        true => String::new(),
        false => format!(", variables: {{by: site, values: {{{}}}}}", rows.join(", ")),
    };
    manifest(
        "Family",
        name,
        &format!("{{{settings}, roles: [{}]{variables}}}", roles.join(", ")),
    )
}

fn collector(version: &str) -> String {
    if version.is_empty() {
        return String::new();
    }
    let (url, sha256) = (
        format!("https://{PACKAGE_HOST}/{version}"),
        version.replace('.', "a"),
    );
    format!(
        "collector: {{version: {version}, packages: [{{os: linux, arch: amd64, url: '{url}', sha256: '{sha256:0>64}'}}]}}"
    )
}

/// Waves are a size, then pairs of a manifest key and its value: `1 soak 30s | 100% zone a person sre, interleave: true`.
pub fn plan(name: &str, text: &str) -> String {
    let (waves, options) = text.split_once(", ").unwrap_or((text, ""));
    let wave = |text: &str| {
        let words: Vec<_> = ["size"].into_iter().chain(text.split(' ')).collect();
        let key = |pair: &[&str]| match pair {
            ["person", who] => format!("gate: {{checks: [converged, healthy, {{person: {who}}}]}}"),
            ["then", check] => format!("gate: {{checks: [converged, healthy, {check}]}}"),
            pair => pair.join(": "),
        };
        format!(
            "{{{}}}",
            words.chunks(2).map(key).collect::<Vec<_>>().join(", ")
        )
    };
    let waves: Vec<_> = waves.split(" | ").map(wave).collect();
    manifest(
        "Plan",
        name,
        &format!("{{waves: [{}], {options}}}", waves.join(", ")),
    )
}

/// Each version of the overlay has another config.
pub fn overlay(families: &str, version: u64) -> String {
    let config = format!("processors: {{batch/mask: {{send_batch_size: {version}}}}}");
    let spec = format!(
        "{{families: ['{families}'], config: '{config}', insert: [{{processor: batch/mask}}]}}"
    );
    manifest("Overlay", "mask", &spec)
}

pub fn budget(size: &str) -> String {
    manifest("Budget", "fleet", &format!("{{size: {size}, urgent: 50%}}"))
}
