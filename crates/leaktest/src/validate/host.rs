//! Tells a mistake in a config from a refusal that is about the validating machine, which is not the agent's host.

/// Parts of the collector's errors about files, the operating system, the environment, the network and feature gates.
const HOST_MARKS: [&str; 19] = [
    "no such file or directory",
    "not a directory",
    "is a directory",
    "permission denied",
    "read-only file system",
    "executable file not found",
    ":\\",
    "only supported on",
    "supported only on",
    "not supported on",
    "only available on",
    "envvar",
    "env var",
    "environment variable",
    "kubernetes_service_host",
    "no such host",
    "connection refused",
    "network is unreachable",
    "feature gate",
];

/// Whether the error is about a name in the config, so that no host and no value of a reference could remove it.
pub(super) fn is_misspelling(error: &str) -> bool {
    error.contains("has invalid keys") || error.contains("unknown type")
}

/// The errors that any host would have. Empty if the refusal is only about this one.
pub(super) fn mistakes(output: &str) -> String {
    let is_about_host = |error: &str| {
        let error = error.to_lowercase();
        !is_misspelling(&error) && HOST_MARKS.iter().any(|mark| error.contains(mark))
    };
    // Decoding stops at one error of several lines. The checks after it report every component, each on a line.
    let errors = match output.contains("failed to get config") {
        true => vec![output],
        false => output.lines().collect(),
    };
    let errors = errors
        .into_iter()
        .filter(|it| !it.trim().is_empty() && !is_about_host(it));
    errors.collect::<Vec<_>>().join("\n")
}

/// The feature gate that an error asks for.
pub(super) fn needed_gate(error: &str) -> Option<&str> {
    let (before, after) = error.split_once("feature gate")?;
    let beside = [
        before.split_whitespace().next_back(),
        after.split_whitespace().next(),
    ];
    let mut names = beside
        .into_iter()
        .flatten()
        .map(|it| it.trim_matches(|c: char| !c.is_ascii_alphanumeric()));
    names.find(|it| it.contains('.') && otelconfig::family::is_feature_gate(it))
}

/// Whether the error says that the build has no such gate.
pub(super) fn is_unknown_gate(error: &str, gate: &str) -> bool {
    let id = gate.trim_start_matches(['+', '-']);
    error.contains(&format!("no such feature gate \"{id}\""))
}

/// What this machine can offer in place of a setting that names a directory or a variable of the host.
pub(super) fn supplied(key: &str) -> Option<&'static str> {
    match key {
        "directory" | "root_path" => Some("."),
        _ => key.ends_with("_from_env_var").then_some(super::files::PART),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistake_is_found_among_errors_about_the_host() {
        let batch =
            "processors::batch: send_batch_max_size must be greater or equal to send_batch_size";
        let host = "Error: receivers::a: stat /hostfs: no such file or directory\n\
                    receivers::b: windows eventlog receiver is only supported on Windows\n";
        assert_eq!(mistakes(host), "");
        assert_eq!(
            mistakes("node name can't be found: set the required env variable"),
            ""
        );
        assert_eq!(mistakes(&format!("{host}{batch}\n")), batch);
        let typo = "Error: failed to get config: decoding failed\n\n'' has invalid keys: envvar";
        assert_eq!(mistakes(typo), typo);
    }

    #[test]
    fn a_gate_is_read_from_either_side() {
        for (error, gate) in [
            (
                r#"gated under the "service.profilesSupport" feature gate"#,
                Some("service.profilesSupport"),
            ),
            ("requires the feature gate 'a.b' to be enabled", Some("a.b")),
            ("needs a feature gate", None),
        ] {
            assert_eq!(needed_gate(error), gate, "{error}");
        }
    }
}
