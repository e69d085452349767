//! The output of `muster agents count` and `agents errors`, which group agents by an attribute or by their error.

use proto::api;

use crate::render::table::table;
use crate::render::text::{clean, clean_lines, head, indent, plural, thousands};
use crate::render::{Style, Tone};

/// An example error is truncated to this many lines.
const EXAMPLE_LINES: usize = 6;

pub fn counts(response: &api::GroupAgentsResponse, by: &str) -> String {
    let header = clean(by).to_uppercase();
    let rows = response.groups.iter().map(|group| {
        let value = if group.value.is_empty() {
            "(none)".to_owned()
        } else {
            clean(&group.value)
        };
        vec![
            value,
            thousands(group.agents),
            thousands(group.connected),
            thousands(group.healthy),
        ]
    });
    let sum = |of: fn(&api::group_agents_response::Group) -> u64| {
        thousands(response.groups.iter().map(of).sum())
    };
    let total = vec![
        "total".to_owned(),
        thousands(response.total),
        sum(|group| group.connected),
        sum(|group| group.healthy),
    ];
    table(
        &[&header, ">AGENTS", ">CONNECTED", ">HEALTHY"],
        rows.chain([total]),
    )
}

/// Shows each distinct error once, with the number of affected agents and one example of its original text.
pub fn errors(response: &api::ListErrorsResponse, style: &Style) -> String {
    let mut text = String::new();
    for group in &response.groups {
        let count = style.paint(Tone::Bad, &plural(group.agents, "agent"));
        text += &format!(
            "{count}: {}{}\n",
            clean(&group.error),
            style.names.examples(&group.examples)
        );
        if !same_text(&group.example_text, &group.error) {
            text += &indent(&head(&clean_lines(&group.example_text), EXAMPLE_LINES), 4);
        }
    }
    text += &super::logged::of_fleet(&response.collector_errors, style);
    text += &super::logged::not_collected(response.not_collected());
    match text.is_empty() {
        true => "no agent reports an error\n".to_owned(),
        false => text,
    }
}

/// The UIDs of the example agents, whose names the caller looks up.
pub fn examples(response: &api::ListErrorsResponse) -> impl Iterator<Item = &str> {
    let reported = response.groups.iter().flat_map(|it| &it.examples);
    let logged = response.collector_errors.iter().flat_map(|it| &it.examples);
    reported.chain(logged).map(String::as_str)
}

/// Whether agents matched but none has the key, which suggests a typo in `--by`.
pub fn without_values(response: &api::GroupAgentsResponse) -> bool {
    let mut groups = response.groups.iter();
    response.total > 0 && groups.all(|group| group.value.is_empty())
}

/// Compares the texts ignoring whitespace. An empty example counts as equal.
fn same_text(example: &str, error: &str) -> bool {
    example.is_empty() || example.split_whitespace().eq(error.split_whitespace())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn count_shows_agents_without_the_key_and_the_total() {
        let group = |value: &str, agents| api::group_agents_response::Group {
            value: value.into(),
            agents,
            connected: agents,
            healthy: 1,
            ..Default::default()
        };
        let response = api::GroupAgentsResponse {
            groups: vec![group("prod", 1_200), group("", 3)],
            total: 1_203,
            ..Default::default()
        };
        assert_eq!(
            counts(&response, "env"),
            "\
ENV      AGENTS   CONNECTED   HEALTHY
prod      1,200       1,200         1
(none)        3           3         1
total     1,203       1,203         2
"
        );
    }

    #[test]
    fn error_is_shown_once_with_its_count_and_an_example() {
        let group = api::list_errors_response::Group {
            error: "dial tcp ADDR: refused".into(),
            agents: 12,
            examples: vec!["u1".into()],
            example_text: "dial tcp 10.0.0.1:4317: refused".into(),
        };
        let text = errors(
            &api::ListErrorsResponse {
                groups: vec![group],
                ..Default::default()
            },
            &Style::default(),
        );
        assert_eq!(
            text,
            "12 agents: dial tcp ADDR: refused, e.g. u1\n    dial tcp 10.0.0.1:4317: refused\n"
        );
    }

    #[test]
    fn example_that_says_no_more_than_the_error_is_left_out() {
        let group = api::list_errors_response::Group {
            error: "bad  key".into(),
            agents: 1,
            examples: vec![],
            example_text: "bad\n\nkey\n".into(),
        };
        let response = api::ListErrorsResponse {
            groups: vec![group],
            ..Default::default()
        };
        assert_eq!(errors(&response, &Style::default()), "1 agent: bad  key\n");
    }

    #[test]
    fn errors_that_are_not_collected_are_not_shown_as_none() {
        let shown = |agents| {
            let response = api::ListErrorsResponse {
                not_collected: Some(agents),
                ..Default::default()
            };
            errors(&response, &Style::default())
        };
        assert_eq!(shown(0), "no agent reports an error\n");
        assert_eq!(
            shown(3),
            "collectors' errors are not collected from 3 agents\n"
        );
    }
}
