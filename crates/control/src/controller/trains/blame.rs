//! Which tenants' changes have failed a train.

use std::collections::BTreeMap;

use otelconfig::add::tenant::{RESERVED, in_own_terms, is_mentioned};
use proto::store;

use crate::context::Context;
use crate::rollout::evidence;

/// Of a collector's error, as a tenant stores it.
const QUOTED_BYTES_MAX: usize = 500;

/// By team, what to tell it. Empty if the evidence names none of several teams.
pub(super) fn of(cx: &Context, train: &store::Rollout) -> BTreeMap<String, String> {
    let teams = train.train.as_ref().map_or(&[][..], |it| &it.teams);
    let all = |why: &str| {
        teams
            .iter()
            .map(|it| (it.clone(), why.to_owned()))
            .collect()
    };
    if train.stopped_by.is_empty() {
        return all("an operator of the shared collector has rolled it back");
    }

    let checks = evidence::shown(cx, train)
        .into_values()
        .filter_map(|it| it.flow);
    let mut blamed = BTreeMap::from_iter(
        checks
            .flat_map(|it| it.tenants)
            .map(|it| (it.team, it.detail)),
    );
    let texts = train
        .stopped_errors
        .iter()
        .map(|it| &it.error)
        .chain([&train.cause]);
    for team in teams {
        if let Some(text) = texts.clone().find(|it| is_mentioned(team, it)) {
            blamed
                .entry(team.clone())
                .or_insert_with(|| own_part(team, text));
        }
    }

    blamed.retain(|team, _| teams.contains(team));
    match teams {
        [_] if blamed.is_empty() => all(
            "its rollout has failed on the shared collector: ask the platform team, who can see why",
        ),
        _ => blamed,
    }
}

/// What a message says about one team's step, up to the end of its line or to whatever it says about another team.
pub(super) fn own_part(team: &str, text: &str) -> String {
    let line = text
        .lines()
        .find(|it| is_mentioned(team, it))
        .unwrap_or_default();
    let mut words = line
        .split(' ')
        .skip_while(|it| !is_mentioned(team, it))
        .map(|it| in_own_terms(team, it));

    let own = words.by_ref().take_while(|it| !it.contains(RESERVED));
    let mut part = Vec::from_iter(own).join(" ");
    part.truncate(part.floor_char_boundary(QUOTED_BYTES_MAX));
    format!("a check reports: {part}")
}

#[cfg(test)]
mod tests {
    use super::own_part;

    #[test]
    fn a_team_reads_only_what_is_about_its_own_step() {
        let text = "bad: transform/muster.tenant.a.x: no such group; filter/muster.tenant.b.y: secret words\nmore";
        assert_eq!(
            own_part("a", text),
            "a check reports: transform/x: no such group;"
        );
        assert_eq!(
            own_part("b", text),
            "a check reports: filter/y: secret words"
        );
    }
}
