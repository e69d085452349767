//! The settings of upstream's components, so that the editor can complete one that the fleet does not run yet.

use otelconfig::read::model::{Kind, canonical_type};

/// A line for each component: its kind, its type and the paths of its innermost settings.
const SETTINGS: &str = include_str!("settings.txt");

/// Paths such as `tls` and `tls.insecure`. They can repeat.
pub(super) fn settings(kind: Kind, name: &str) -> Vec<&'static str> {
    let (kind_name, wanted) = (kind.to_string(), canonical_type(kind, name));

    let mut paths = Vec::new();
    for line in SETTINGS.lines() {
        let mut words = line.split(' ');
        if words.next() != Some(&kind_name)
            || words
                .next()
                .is_none_or(|it| canonical_type(kind, it) != wanted)
        {
            continue;
        }

        for path in words {
            paths.extend(path.match_indices('.').map(|(end, _)| &path[..end]));
            paths.push(path);
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_component_has_its_settings_under_its_old_and_new_name() {
        assert!(settings(Kind::Processor, "tail_sampling").contains(&"decision_wait"));
        for name in ["otlphttp", "otlp_http"] {
            let paths = settings(Kind::Exporter, name);
            assert!(
                paths.contains(&"tls") && paths.contains(&"tls.ca_file"),
                "{name}"
            );
        }
        assert!(settings(Kind::Receiver, "tail_sampling").is_empty());
    }
}
