//! Compares the signed statements with what happened.

use std::ops::Range;

use control::certificate::{of_period, read_lines};
use control::leaks::Request;
use formats::certificate::document::{Kind, Line};
use formats::certificate::period::Statement;
use partition::control::config_map;
use proto::store::RolloutState;

use super::world::{World, release_in};

pub fn statement(world: &World<'_>, period_ms: Range<u64>) -> Statement {
    let request = Request {
        since_ms: period_ms.start,
        until_ms: period_ms.end,
        ..Request::default()
    };
    of_period(
        &world.company.cx,
        &world.documents(),
        "pii",
        request,
        "auditor",
    )
    .unwrap()
}

/// Each member in a rollout's certificate has run that release, with the masking that its revision has.
pub fn rollouts(world: &World<'_>) -> Result<(), String> {
    let (documents, view) = (
        world.documents(),
        world.company.cx.control_ledger.view().unwrap(),
    );
    let completed = documents
        .rollouts
        .values()
        .map(|it| &it.value)
        .filter(|it| it.state() == RolloutState::Completed);
    for rollout in completed.filter(|it| it.overlay.is_none()) {
        let Some(revision) = documents.numbered(&rollout.family, rollout.to) else {
            continue;
        };
        let config = String::from_iter(
            config_map(&revision.roles[0].config)
                .into_values()
                .map(|it| it.body),
        );
        let (release, masks) = (release_in(&config), config.contains("sensitive_data/pii"));

        for text in read_lines(&view, &rollout.id, 0)
            .unwrap()
            .unwrap_or_default()
            .lines()
        {
            let line: Line = serde_json::from_str(text).unwrap();
            let is_certified = line.kind == Kind::Member || line.status == "applied";
            if is_certified
                && !release.is_empty()
                && !world.ran.contains(&(line.uid, release.to_owned(), masks))
            {
                return Err(format!(
                    "{} is certified for r{} of {}, and never ran it",
                    line.name, rollout.to, rollout.family
                ));
            }
        }
    }
    Ok(())
}

pub fn period(world: &World<'_>, period_ms: Range<u64>, is_harmless: bool) -> Result<(), String> {
    let statement = statement(world, period_ms.clone());
    world.history.judge(&statement, period_ms, is_harmless)
}
