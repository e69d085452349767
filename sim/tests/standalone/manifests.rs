//! Expands the short forms of scenarios into manifests.

fn manifest(kind: &str, name: &str, spec: &str) -> String {
    format!("apiVersion: muster/v1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {spec}\n")
}

/// `definition` is a precedence and roles: `1: gateway <- role = gateway; agent after gateway <- role = agent`.
///
/// Each revision changes every role's config, except that a role named `gateway` changes only in even ones.
pub fn family(name: &str, definition: &str, revision: u64) -> String {
    let (precedence, roles) = definition.split_once(": ").expect("a precedence and roles");
    let role = |text: &str| {
        let (head, selector) = text.split_once(" <- ").expect("a selector");
        let (role, after) = head.split_once(" after ").unwrap_or((head, ""));
        let after = after.replace(' ', ", ");
        let version = if role == "gateway" {
            revision / 2
        } else {
            revision
        };
        let config = format!(
            "receivers: {{nop: {{}}}}\nexporters: {{otlp: {{endpoint: {name}-{role}-{version}}}}}\n\
             service: {{pipelines: {{logs: {{receivers: [nop], exporters: [otlp]}}}}}}\n"
        );
        format!("{{name: {role}, after: [{after}], selector: {selector:?}, config: {config:?}}}")
    };
    let roles: Vec<_> = roles.split("; ").map(role).collect();
    manifest(
        "Family",
        name,
        &format!(
            "{{precedence: {precedence}, roles: [{}]}}",
            roles.join(", ")
        ),
    )
}

/// Waves are a size, then pairs of a manifest key and its value: `1 soak 30s | 100% zone a person sre, interleave: true`.
pub fn plan(name: &str, text: &str) -> String {
    let (waves, options) = text.split_once(", ").unwrap_or((text, ""));
    let wave = |text: &str| {
        let words: Vec<_> = ["size"].into_iter().chain(text.split(' ')).collect();
        let key = |pair: &[&str]| match pair {
            ["person", who] => format!("gate: {{checks: [converged, healthy, {{person: {who}}}]}}"),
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

pub fn budget(size: &str) -> String {
    manifest("Budget", "fleet", &format!("{{size: {size}, urgent: 50%}}"))
}
