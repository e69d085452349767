//! The claims that answer the four questions, and a family's health. These functions are pure.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use fleet::flows::{Subject, Totals};
use fleet::reasons::DeliveryFilter;
use primitives::wording::{plural, rate, thousands};
use proto::api::ClaimLevel::{self, Error, Info, Remark, Warning};
use proto::api::{
    self, Claim, ClaimSubject, DeliveryState, FlowNodeKind, Protection, RolloutState,
};

const GOOD: ClaimLevel = ClaimLevel::Ok;

/// Conditions that do not clear by themselves, other than those about the flow of data.
const LASTING_CONDITIONS: [&str; 9] = [
    "token not accepted",
    "tied",
    "owner changing",
    "ambiguous role",
    "conflict",
    "duplicate uid",
    "lacks components",
    "left behind",
    "restart loop",
];

pub const EXPORTS_NOTHING: &str = "exports nothing";

fn claim(level: ClaimLevel, subject: ClaimSubject, summary: impl Into<String>) -> Claim {
    Claim {
        level: level.into(),
        subject: subject.into(),
        summary: summary.into(),
        ..Claim::default()
    }
}

/// Nothing for a healthy cluster. Otherwise its first problem and its first warning.
pub fn of_cluster(cluster: &api::Cluster) -> Vec<Claim> {
    let problem = cluster.waits_for.first().map(|it| {
        let summary = format!("Muster's cluster is waiting for {it}");
        claim(Error, ClaimSubject::Cluster, summary)
    });
    // A rolling restart that changes a flag causes a warning, and must not fail `status --check`.
    let warning = (cluster.warnings.first())
        .map(|it| claim(Info, ClaimSubject::Cluster, format!("Muster: {it}")));
    problem.into_iter().chain(warning).collect()
}

/// `None` for no agents.
fn about_agents(level: ClaimLevel, agents: u64, state: &str, summary: String) -> Option<Claim> {
    (agents > 0).then(|| Claim {
        state: state.to_owned(),
        agents,
        ..claim(level, ClaimSubject::Agents, summary)
    })
}

/// Such as `3 agents lost`.
fn in_state(level: ClaimLevel, agents: u64, state: &str, words: &str) -> Option<Claim> {
    let text = format!("{} {words}", plural(agents, "agent"));
    about_agents(level, agents, state, text)
}

fn troubled(filter: DeliveryFilter, agents: u64) -> Option<Claim> {
    let (level, words) = match filter {
        DeliveryFilter::LosingData => (Error, "failing to deliver"),
        DeliveryFilter::Backlog => (Warning, "with a backlog"),
        DeliveryFilter::SourceStopped => (Warning, "with a stopped source"),
    };
    in_state(level, agents, filter.name(), words)
}

/// Losing the last connected agent is an outage.
fn lost(agents: u64, connected: u64) -> Option<Claim> {
    let level = if connected == 0 { Error } else { Warning };
    in_state(level, agents, "lost", "lost")
}

fn exporting_nothing(agents: u64) -> Option<Claim> {
    in_state(Error, agents, EXPORTS_NOTHING, "exporting nothing")
}

fn unread(lists: [&[api::UnreadablePartition]; 2]) -> Option<Claim> {
    let is_partial = lists.iter().any(|it| !it.is_empty());
    is_partial.then(|| claim(Warning, ClaimSubject::Agents, "Some agents cannot be read"))
}

pub fn unknown(cause: &str) -> Claim {
    let text = format!("Not known: {cause}");
    claim(Warning, ClaimSubject::Unspecified, text)
}

fn worst_first(mut claims: Vec<Claim>) -> Vec<Claim> {
    claims.sort_by_key(|it| it.level);
    claims
}

fn with_condition(summary: &api::FleetSummary, name: &str) -> u64 {
    let found = summary.conditions.iter().find(|it| it.filter == name);
    found.map_or(0, |it| it.agents)
}

/// `links` groups the agents by connection. `missing` counts expected collectors.
pub fn what_runs(
    links: &api::GroupAgentsResponse,
    summary: &api::FleetSummary,
    missing: u64,
) -> Vec<Claim> {
    let sum = |count: fn(&api::group_agents_response::Group) -> u64| {
        links.groups.iter().map(count).sum::<u64>()
    };
    let (connected, healthy) = (sum(|it| it.connected), sum(|it| it.healthy));
    let of_connected = |level, agents, state| {
        let all = plural(connected, "connected agent");
        let text = format!("{} of {all} {state}", thousands(agents));
        about_agents(level, agents, state, text)
    };

    let mut claims = Vec::new();
    if connected == 0 {
        claims.push(claim(Info, ClaimSubject::Connect, "No agent is connected"));
    } else if healthy == connected {
        claims.extend(of_connected(GOOD, healthy, "healthy"));
    } else {
        claims.extend(of_connected(Error, connected - healthy, "unhealthy"));
    }

    let absent = links.groups.iter().find(|it| it.value == "lost");
    claims.extend(in_state(Error, sum(|it| it.failed), "failing", "failed"));
    claims.extend(unread([&links.unreadable, &summary.unreadable]));
    claims.extend(lost(absent.map_or(0, |it| it.agents), connected));
    let drifted = sum(|it| it.drifted);
    claims.extend(in_state(Warning, drifted, "drifted", "drifted"));

    if missing > 0 {
        let text = format!("{} missing", plural(missing, "expected collector"));
        claims.push(claim(Warning, ClaimSubject::Coverage, text));
    }
    for name in LASTING_CONDITIONS {
        let agents = with_condition(summary, name);
        let text = format!("{}: {name}", plural(agents, "agent"));
        claims.extend(about_agents(Warning, agents, name, text));
    }
    worst_first(claims)
}

/// `map` has one node of each kind.
pub fn is_flowing(summary: &api::FleetSummary, map: &api::FlowMap) -> Vec<Claim> {
    let mut claims = Vec::new();
    for filter in DeliveryFilter::ALL {
        claims.extend(troubled(filter, with_condition(summary, filter.name())));
    }
    claims.extend(exporting_nothing(with_condition(summary, EXPORTS_NOTHING)));

    let traffic = |kind| {
        map.nodes
            .iter()
            .find(|it| it.kind() == kind)?
            .traffic
            .as_ref()
    };
    // The summary's unknown agents include those without a receiver, which have nothing to measure.
    let unmeasured = traffic(FlowNodeKind::Source).map_or(0, |it| it.agents - it.measured);
    if unmeasured > 0 {
        let text = format!("{} not measured", plural(unmeasured, "agent"));
        claims.push(claim(Info, ClaimSubject::Usage, text));
    }

    let flowing = summary
        .delivery
        .iter()
        .find(|it| it.state() == DeliveryState::Flowing);
    if let Some(agents) = flowing.map(|it| it.agents).filter(|it| *it > 0) {
        let verb = if agents == 1 { "delivers" } else { "deliver" };
        let mut text = format!("{} {verb} data", plural(agents, "agent"));

        let rates = traffic(FlowNodeKind::Destination)
            .into_iter()
            .flat_map(|it| &it.rates);
        let exported: f64 = rates.filter_map(|it| it.per_second).sum();
        if exported > 0.0 {
            text += &format!(", and destinations get {}/s", rate(exported));
        }
        claims.push(claim(GOOD, ClaimSubject::Flows, text));
    }

    if claims.is_empty() {
        claims.push(claim(Info, ClaimSubject::Flows, "No export is measured"));
    }
    claims.extend(unread([&summary.unreadable, &map.unreadable]));
    worst_first(claims)
}

/// `None` if no family lacks them.
pub fn lacking_defaults(families: u64) -> Option<Claim> {
    let subject = match families {
        1 => "1 family lacks".to_owned(),
        _ => format!("{} families lack", thousands(families)),
    };
    let text = format!("{subject} the defaults that prevent data loss");
    (families > 0).then(|| claim(Info, ClaimSubject::Defaults, text))
}

/// The family that has every agent with this kind of delivery trouble, if there is one.
pub fn only_family<'t>(totals: &'t BTreeMap<Subject, Totals>, state: &str) -> Option<&'t str> {
    let kind = DeliveryFilter::named(state)? as usize;
    let all = totals.get(&Subject::default())?.troubled[kind];

    totals.iter().find_map(|(subject, of_subject)| {
        let has_all = all > 0 && of_subject.troubled[kind] == all;
        subject
            .family
            .as_deref()
            .filter(|_| has_all && subject.destination.is_none())
    })
}

pub fn is_protected(leaks: &api::Leaks, compliance: &api::Compliance) -> Vec<Claim> {
    let is_exposed = |it: &api::OverlayLeaks| {
        it.verdict
            .iter()
            .any(|it| it.protection() == Protection::Exposed)
    };
    let overlays = Vec::from_iter(
        leaks
            .overlays
            .iter()
            .filter(|it| !it.removed || is_exposed(it)),
    );

    let mut claims = Vec::new();
    for overlay in &overlays {
        let mut headline = verdict(overlay);
        if overlays.len() > 1 {
            headline.summary += &format!(" ({})", overlay.name);
        }
        claims.push(headline);

        if let Some(verdict) = overlay
            .verdict
            .as_ref()
            .filter(|it| !it.incomplete.is_empty())
        {
            let text = format!("Incomplete: {}", verdict.incomplete);
            claims.push(claim(Remark, ClaimSubject::Leaks, text));
        }
    }
    if overlays.is_empty() {
        claims.push(claim(
            Info,
            ClaimSubject::Leaks,
            "Sensitive data is not counted yet",
        ));
    }

    claims.extend(rules(compliance));
    claims.extend(unread([&leaks.unreadable, &compliance.unreadable]));
    worst_first(claims)
}

fn verdict(overlay: &api::OverlayLeaks) -> Claim {
    let Some(verdict) = &overlay.verdict else {
        return claim(
            Info,
            ClaimSubject::Leaks,
            "No verdict until every server is upgraded",
        );
    };
    let level = match verdict.protection() {
        Protection::Exposed => Error,
        Protection::Protected if verdict.incomplete.is_empty() => GOOD,
        Protection::Protected | Protection::Unknown => Warning,
        _ => Info,
    };
    claim(level, ClaimSubject::Leaks, &*verdict.headline)
}

fn rules(compliance: &api::Compliance) -> Vec<Claim> {
    let mut claims = Vec::new();
    let mut add = |level, text: String| claims.push(claim(level, ClaimSubject::Compliance, text));

    if compliance.violating > 0 {
        let verb = if compliance.violating == 1 {
            "breaks"
        } else {
            "break"
        };
        let agents = plural(compliance.violating, "agent");
        add(Error, format!("{agents} {verb} a rule"));
    }
    if compliance.unknown > 0 {
        let agents = plural(compliance.unknown, "agent");
        add(Warning, format!("{agents} cannot be judged"));
    }

    if !compliance.rules.is_empty()
        && compliance.agents > 0
        && compliance.compliant == compliance.agents
    {
        let mut text = format!("{} compliant now", thousands(compliance.agents));
        // A verdict also counts the collectors that have left during its period.
        if compliance.absent > 0 {
            text += &format!(", {} absent", thousands(compliance.absent));
        }
        add(GOOD, text);
    }
    claims
}

pub fn what_changes(open: &[api::Rollout]) -> Vec<Claim> {
    if open.is_empty() {
        return vec![claim(GOOD, ClaimSubject::Rollouts, "No rollout is open")];
    }
    worst_first(open.iter().map(progress).collect())
}

fn progress(rollout: &api::Rollout) -> Claim {
    let total = rollout.total.unwrap_or_default();
    let needs_operator =
        (rollout.waiting_reasons.iter()).any(|it| it.kind() == api::WaitingKind::Operator);

    let (level, news) = match rollout.rollout_state() {
        RolloutState::Halted => (Error, "is halted".to_owned()),
        RolloutState::Paused => (Warning, "is paused".to_owned()),
        RolloutState::AwaitingApproval => (Warning, "is awaiting approval".to_owned()),
        _ if needs_operator => (Warning, "is waiting for an operator".to_owned()),
        RolloutState::RollingBack => (Info, "is rolling back".to_owned()),
        RolloutState::Running if rollout.failed > 0 => (
            Warning,
            format!("has failed on {}", plural(rollout.failed, "agent")),
        ),
        RolloutState::Running => {
            let done = thousands(total.converged + total.unchanged);
            (
                GOOD,
                format!("is on {done} of {}", plural(total.members, "agent")),
            )
        }
        _ => (Info, "is planned".to_owned()),
    };

    let undo = if rollout.back { " (undo)" } else { "" };
    let text = format!("{} r{}{undo} {news}", rollout.family, rollout.to);
    Claim {
        rollout: rollout.id.clone(),
        ..claim(level, ClaimSubject::Rollouts, text)
    }
}

/// Numbers of one family's agents. All but `lost` count connected ones.
#[derive(Clone, Copy, Default)]
pub struct FamilyAgents {
    pub connected: u64,
    pub unhealthy: u64,
    pub failed: u64,
    pub exporting_nothing: u64,
    pub lost: u64,
}

/// `totals` are from the latest sample of throughput.
pub fn family_health(
    agents: FamilyAgents,
    totals: Option<&Totals>,
    unreadable: &[api::UnreadablePartition],
) -> Claim {
    let mut claims = Vec::new();
    claims.extend(in_state(Error, agents.unhealthy, "unhealthy", "unhealthy"));
    claims.extend(in_state(Error, agents.failed, "failing", "failed"));
    claims.extend(exporting_nothing(agents.exporting_nothing));

    let counts = totals.map(|it| it.troubled).unwrap_or_default();
    for (filter, count) in DeliveryFilter::ALL.into_iter().zip(counts) {
        claims.extend(troubled(filter, count));
    }
    claims.extend(lost(agents.lost, agents.connected));

    if !unreadable.is_empty() {
        claims.push(claim(Info, ClaimSubject::Agents, "Not known"));
    }
    claims.extend(about_agents(
        GOOD,
        agents.connected,
        "connected",
        "Healthy".to_owned(),
    ));

    let worst = worst_first(claims).into_iter().next();
    worst.unwrap_or_else(|| claim(Info, ClaimSubject::Connect, "No agents"))
}
