//! Draws the health of a collector's pipelines and components as a tree.

use proto::api;

use crate::render::text::{clean, prefixed};
use crate::render::{Style, Tone};

pub fn tree(root: &api::Health, style: &Style) -> String {
    let name = match root.name.as_str() {
        "" => "collector",
        name => name,
    };
    let mut text = node("", name, root, style);
    branches(root, "", style, &mut text);
    text
}

/// Only the parts that are unhealthy or have an error, with those that lead to them.
pub fn problems(health: &api::Health) -> Option<api::Health> {
    let components = Vec::from_iter(health.components.iter().filter_map(problems));
    let is_well = health.healthy && health.last_error.is_empty() && components.is_empty();
    (!is_well).then(|| api::Health {
        components,
        ..health.clone()
    })
}

fn branches(parent: &api::Health, prefix: &str, style: &Style, text: &mut String) {
    let last = parent.components.len().saturating_sub(1);
    for (index, child) in parent.components.iter().enumerate() {
        let (branch, below) = if index == last {
            ("└─ ", "   ")
        } else {
            ("├─ ", "│  ")
        };
        *text += &node(&format!("{prefix}{branch}"), &child.name, child, style);
        branches(child, &format!("{prefix}{below}"), style, text);
    }
}

fn node(prefix: &str, name: &str, health: &api::Health, style: &Style) -> String {
    let (tone, label) = if health.healthy {
        (Tone::Good, "ok")
    } else {
        (Tone::Bad, "unhealthy")
    };
    let status = match health.status.as_str() {
        "StatusOK" => String::new(),
        status => prefixed(" ", status),
    };
    let error = prefixed(": ", &health.last_error);
    format!(
        "{prefix}{}  {}{status}{error}\n",
        clean(name),
        style.paint(tone, label)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn health(name: &str, healthy: bool, components: Vec<api::Health>) -> api::Health {
        api::Health {
            name: name.into(),
            healthy,
            components,
            ..Default::default()
        }
    }

    #[test]
    fn a_problem_is_found_below_a_healthy_parent() {
        let (well, ill) = (health("a", true, vec![]), health("b", false, vec![]));
        assert_eq!(problems(&health("", true, vec![well.clone()])), None);
        assert_eq!(
            problems(&health("", true, vec![well, ill.clone()])),
            Some(health("", true, vec![ill]))
        );
    }

    #[test]
    fn health_is_a_tree_with_the_error_at_its_component() {
        let exporter = api::Health {
            last_error: "refused".into(),
            status: "StatusRecoverableError".into(),
            ..health("exporter:otlp", false, vec![])
        };
        let root = health(
            "",
            false,
            vec![
                health("extensions", true, vec![]),
                health("pipeline:logs", false, vec![exporter]),
            ],
        );
        assert_eq!(
            tree(&root, &Style::default()),
            "\
collector  unhealthy
├─ extensions  ok
└─ pipeline:logs  unhealthy
   └─ exporter:otlp  unhealthy StatusRecoverableError: refused
"
        );
    }
}
