//! Compares the signed statements with what happened.

use std::ops::Range;

use control::certificate::{of_period, read_lines, timestamp};
use control::leaks::Request;
use formats::certificate::document::{Kind, Line};
use formats::certificate::period::Statement;
use formats::certificate::period::audit::{Covered, Incident};
use partition::control::config_map;
use proto::store::RolloutState;

use super::world::{FAMILIES, FIRST_POD, Link, Moment, World, app, listed_name, release_in};

/// A host is seen every two seconds, and a statement has whole seconds.
const SLACK_MS: u64 = 4_000;
/// A workload that is connected again within this time looks like one that restarted.
const RESTART_MS: u64 = 40_000;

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
    let audit = statement.audit.as_ref().unwrap();
    if is_harmless && !(statement.headline.starts_with("Protected") && audit.incidents.is_empty()) {
        return Err(format!(
            "every config masked, but: {} {:#?}",
            statement.headline, audit.incidents
        ));
    }

    for moment in world
        .moments
        .iter()
        .filter(|it| period_ms.contains(&it.at_ms))
    {
        let name = listed_name(moment.host);
        let entries = Vec::from_iter(audit.covered.iter().filter(|it| it.name == name));
        let fail = |what| {
            Err(format!(
                "{name} {what} at {}: {entries:#?} {:#?}",
                timestamp(moment.at_ms),
                audit.incidents
            ))
        };

        if moment.leaks && !is_accounted_for(world, &statement, &entries, moment) {
            return fail("leaked in time that is called protected");
        }
        let is_near =
            |it: &&Moment| it.host == moment.host && it.at_ms.abs_diff(moment.at_ms) <= SLACK_MS;
        let is_assumed = entries
            .iter()
            .flat_map(|it| &it.assumed)
            .any(|it| contains(it, moment.at_ms, 0));
        // A node keeps the name of a silent pod until its successor is recognised.
        if is_assumed
            && moment.host < FIRST_POD
            && world
                .moments
                .iter()
                .filter(is_near)
                .all(|it| it.link == Link::Up)
        {
            return fail("is assumed while it was connected");
        }
    }
    Ok(())
}

/// Whether the statement says of this leak that it was exposed, unknown, assumed or out of scope.
fn is_accounted_for(
    world: &World<'_>,
    statement: &Statement,
    entries: &[&Covered],
    moment: &Moment,
) -> bool {
    let (audit, at_ms) = (statement.audit.as_ref().unwrap(), moment.at_ms);
    let ids = Vec::from_iter(entries.iter().flat_map(|it| &it.incidents));
    // An incident names only the last pod of a workload.
    let is_of_workload = |it: &Incident| {
        moment.link == Link::Unmanaged
            && it.cause == "vanished"
            && it.families.contains(&app(moment.host))
    };
    let mut incidents = audit
        .incidents
        .iter()
        .filter(|it| ids.contains(&&it.id) || is_of_workload(it));
    if incidents.any(|it| contains(&[it.from.clone(), it.to.clone()], at_ms, SLACK_MS)) {
        return true;
    }

    let mut apart = entries
        .iter()
        .flat_map(|it| it.assumed.iter().chain(&it.left_scope));
    let is_stated_apart = apart.any(|it| contains(it, at_ms, SLACK_MS));
    let was_declared_gone = world.declared_gone.iter().any(|(host, time)| {
        let concerns_it = *host == moment.host
            || moment.link == Link::Unmanaged && host % FAMILIES == moment.host % FAMILIES;
        concerns_it && (time.contains(&at_ms) || moment.link != Link::Up)
    });
    let ended_out_of_scope = entries.iter().any(|entry| {
        let last = entry.left_scope.last();
        last.is_some_and(|last| {
            entry.times.iter().all(|it| it[0] < last[0]) && last[0] <= timestamp(at_ms)
        })
    });
    // A new pod of an excluded family was never in scope, so only its family is named.
    let is_listed = entries
        .iter()
        .flat_map(|it| &it.times)
        .any(|it| contains(it, at_ms, 0));
    let is_not_selected =
        moment.host >= FIRST_POD && !is_listed && was_done(world, "exclude a family", moment.host);

    is_stated_apart
        || is_not_selected
        || was_declared_gone
        || moment.link == Link::Unmanaged && ended_out_of_scope
        || moment.link == Link::Unmanaged && is_undetectable(world, moment)
}

/// A workload is not missed during what looks like a restart, or once its family is retired.
fn is_undetectable(world: &World<'_>, moment: &Moment) -> bool {
    let own = || {
        world
            .moments
            .iter()
            .filter(|it| it.host == moment.host && it.link == Link::Up)
            .map(|it| it.at_ms)
    };
    let (before, after) = (
        own().rfind(|it| *it <= moment.at_ms),
        own().find(|it| *it >= moment.at_ms),
    );
    let is_short = before
        .zip(after)
        .is_some_and(|(before, after)| after - before <= RESTART_MS);
    is_short
        || ["deactivate", "delete"]
            .iter()
            .any(|it| was_done(world, it, moment.host))
}

/// Whether an operation has succeeded for this host's family. A refusal follows the family's name in the log.
fn was_done(world: &World<'_>, operation: &str, host: usize) -> bool {
    let (operation, family) = (format!(" {operation} "), format!("{})", app(host)));
    world
        .log
        .iter()
        .any(|it| it.contains(&operation) && it.ends_with(&family))
}

fn contains([from, to]: &[String; 2], at_ms: u64, slack_ms: u64) -> bool {
    second(from) <= second(&timestamp(at_ms + slack_ms))
        && second(&timestamp(at_ms - slack_ms)) < second(to)
}

/// Times in RFC 3339 sort as text.
fn second(time: &str) -> &str {
    &time[.."2026-01-01T00:00:00".len()]
}
