//! What the commands of a scenario print.

use std::collections::BTreeMap;

use control::rollout::members::observe;
use fleet::bucket::ALL;
use fleet::rollout::RollbackCounts;
use partition::control::rollout_state;
use primitives::wording::plural;
use proto::store::{Act, Rollout};

use super::agent::id_of;
use super::{Id, World, host};

pub fn state(rollout: &Rollout) -> String {
    format!(
        "{} is {}",
        rollout.id,
        rollout_state(rollout.state()).name()
    )
}

pub fn event(event: &Act) -> String {
    let id = event.object.trim_start_matches("rollout/");
    format!("{id} {} {}", event.action, event.detail)
        .trim_end()
        .to_owned()
}

/// The members are counted now, even if the rollout has ended.
pub fn status(world: &World, rollout: &Rollout) -> String {
    let cx = &world.server.cx;
    let (observed, domain) = (
        observe(cx, rollout),
        world.server.documents().domain(rollout),
    );
    let (total, mut buckets) = (observed.total(), ALL.to_vec());
    buckets.sort();
    buckets.retain(|bucket| total.of(*bucket) > 0);
    let counts: Vec<_> = buckets
        .iter()
        .map(|it| format!("{} {}", total.of(*it), it.name()))
        .collect();
    let mut text = format!(
        "{}: {}: {}",
        state(rollout),
        plural(total.members(), "member"),
        counts.join(", ")
    );
    if let late @ 1.. = cx.late(&rollout.id) {
        text += &format!("; {late} late");
    }
    if domain.rollback.is_some() {
        let RollbackCounts {
            returned,
            in_flight,
            failed,
            unreachable,
            exceptions,
            ..
        } = RollbackCounts::of(&domain, &observed);
        let excepted = exceptions + unreachable;
        text += &format!(
            "\nrollback: {returned} returned, {in_flight} in flight, {failed} failed, {excepted} excepted"
        );
    }
    if let Some(remaining) = control::rollout::remaining::of(cx, rollout) {
        text += &format!("\nremaining: {}", remaining.agents);
    }
    for reason in cx.waiting.of(&rollout.id) {
        text += &format!("\nwaiting: {reason}");
    }
    text
}

pub fn list(world: &World, rollout: &Rollout, bucket: &str) -> String {
    let members = world
        .server
        .members(rollout)
        .into_iter()
        .filter(|it| it.bucket.name() == bucket);
    let lines = members.map(|it| {
        format!("{} {}", host(id_of(it.uid)), it.error)
            .trim_end()
            .to_owned()
    });
    lines.collect::<Vec<_>>().join("\n")
}

pub fn history(world: &World, rollout: &Rollout) -> String {
    let events = world
        .server
        .control_log
        .events(0)
        .into_iter()
        .filter(|it| it.object.ends_with(&rollout.id));
    let lines = events.map(|it| {
        format!(
            "+{} s {} {}",
            (it.at_ms - rollout.created_ms) / 1_000,
            it.actor,
            it.action
        )
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// How many agents were last sent each revision. Revision 0 is the baseline.
pub fn revisions(world: &World) -> String {
    let mut agents: BTreeMap<u64, u32> = BTreeMap::new();
    for delivery in world
        .agents
        .keys()
        .filter_map(|id| world.server.delivery(*id))
    {
        *agents.entry(delivery.revision).or_default() += 1;
    }
    let lines = agents
        .iter()
        .map(|(revision, agents)| format!("revision {revision}: {agents}"));
    lines.collect::<Vec<_>>().join("\n")
}

pub fn owners(world: &World) -> String {
    let line = |id: &Id| {
        let last = world.server.delivery(*id)?;
        Some(format!("{} {}/{}", host(*id), last.family, last.role))
    };
    let lines: Vec<_> = world.agents.keys().filter_map(line).collect();
    lines.join("\n")
}

/// How many agents run each collector version.
pub fn versions(world: &World) -> String {
    let mut agents: BTreeMap<&str, u32> = BTreeMap::new();
    for agent in world.agents.values() {
        *agents.entry(agent.version()).or_default() += 1;
    }
    let lines = agents
        .iter()
        .map(|(version, agents)| format!("{version}: {agents}"));
    lines.collect::<Vec<_>>().join("\n")
}

pub fn offers(offers: &BTreeMap<Id, u32>) -> String {
    match offers.values().max() {
        Some(most) => format!(
            "{} got offers, at most {most} each",
            plural(offers.len() as u64, "agent")
        ),
        None => "no offers".to_owned(),
    }
}
