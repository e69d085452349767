use std::time::{Duration, UNIX_EPOCH};

use otelconfig::add::secret;

use super::{aside, clause, count, count_verb, families, time};
use crate::bucket::Bucket;

/// Why a rollout, a gate or a check cannot go on yet.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, thiserror::Error)]
pub enum Waiting {
    // Order and timing.
    #[error("Waiting for role {name} to finish first")]
    EarlierRole { name: String },
    #[error("Waiting for wave {earlier_wave} of role {name} to pass first")]
    EarlierWave { name: String, earlier_wave: u64 },
    #[error("Waiting for the canary to pass in role {name}")]
    Canary { name: String },
    #[error("Waiting for role {name}, which must be updated first, but {} {}", count_verb(agents, "is", "are"), status_text(*status))]
    RoleBehind {
        name: String,
        agents: u64,
        status: Bucket,
    },
    /// `family` is set if the freeze is on a family whose agents the rollout takes over.
    #[error("Blocked by freeze `{name}`{}{} until {}", aside(detail), clause(family, format!(" on family {family}")), utc(*until_ms))]
    Freeze {
        name: String,
        detail: String,
        family: String,
        until_ms: u64,
    },
    #[error(
        "The revision lacks overlay {name}, which family {family} has, so it cannot take that family's agents"
    )]
    LacksOverlay { name: String, family: String },
    /// `name` is that of an overlay, or `secret/NAME`.
    #[error(
        "Waiting for {} to reach the family's agents. The rollout then goes on from here",
        name.strip_prefix(secret::PREFIX).map_or(format!("overlay {name}"), |it| format!("secret {it}"))
    )]
    Masking { name: String },
    #[error("Waiting for the overlay to reach the agents that rollout {name} has updated")]
    OpenRollout { name: String },
    #[error("Watching the updated agents for another {}", time(duration_ms))]
    Soak { duration_ms: u64 },

    // Agents.
    #[error(
        "Waiting for {} to run the new config ({done} done, {needed} needed)",
        count(agents)
    )]
    Converging { agents: u64, done: u64, needed: u64 },
    #[error(
        "{} queued, because the budget or maxInFlight allows no more updates at once",
        count_verb(agents, "is", "are")
    )]
    Quota { agents: u64 },
    #[error(
        "Waiting up to {} for {} to send a backlog, which a restart would drop",
        time(duration_ms),
        count(agents)
    )]
    Backlog { agents: u64, duration_ms: u64 },
    #[error(
        "{} stuck updating. Unhealthy agents may be using up the budget",
        count_verb(agents, "is", "are")
    )]
    Stalled { agents: u64 },
    #[error(
        "{} the new config, but the wave needs {needed} and no more are updating",
        count_verb(done, "runs", "run")
    )]
    TooFewConverged { done: u64, needed: u64 },
    #[error(
        "{} healthy with the new config, but the wave needs {needed}",
        count_verb(done, "is", "are")
    )]
    TooFewHealthy { done: u64, needed: u64 },
    #[error(
        "Waiting up to {} for {} to reconnect",
        time(duration_ms),
        count(agents)
    )]
    Unreachable { agents: u64, duration_ms: u64 },
    #[error(
        "{} unreachable, and the plan allows {limit}. Wait, or forget agents that are gone for good",
        count_verb(agents, "is", "are")
    )]
    TooManyUnreachable { agents: u64, limit: u64 },
    #[error("No agent can test the new config, because {} {}. Fix that, or restart the rollout to pick other agents", count_verb(agents, "is", "are"), status_text(*status))]
    Untestable { agents: u64, status: Bucket },
    #[error(
        "{} shut down, and no other in this wave can test the new config. The rollout goes on when a replacement connects",
        count(agents)
    )]
    Refill { agents: u64 },
    #[error(
        "{} shut down soon after the update, so the new config is unproven. Connect a replacement, accept the loss, or roll back",
        count(agents)
    )]
    LeftUntested { agents: u64 },
    #[error(
        "All agents of the role shut down before the update, so the new config is untested. Waiting for the next agent to connect"
    )]
    NoAgents,
    #[error(
        "Some agents may have been replaced. Waiting for them or their replacements to check in"
    )]
    Replacement,
    #[error("All waves passed. Waiting for the last {} to update{}", count(agents), clause(failed, format!(" ({failed} more failed)")))]
    Remainder { agents: u64, failed: u64 },
    #[error(
        "All waves passed, but {} failed. Retry, accept the failure, or roll back",
        count(failed)
    )]
    FailuresRemain { failed: u64 },
    #[error("Waiting for {} to return to the previous config", count(agents))]
    Rollback { agents: u64 },

    // Outages.
    #[error(
        "{} stopped responding after the update, but so did {peers} of {total} other agents. The rollout waits for this outage to end",
        count(agents)
    )]
    Outage { agents: u64, peers: u64, total: u64 },
    #[error(
        "Muster is overloaded, so agents' reports are late. The rollout continues when it has caught up"
    )]
    Overloaded,
    #[error("Muster cannot read the current status of some agents, and keeps trying")]
    StatusUnavailable,
    /// `name` lists the regions with commas.
    #[error("Region {name} is unavailable. Wait, or have an admin proceed without it")]
    RegionUnavailable { name: String },
    #[error("All its agents are in a skipped region. Restart the rollout to pick other canaries")]
    RegionSkipped,

    // Checks.
    #[error("Waiting for metrics from {}", count(agents))]
    Metrics { agents: u64 },
    #[error("The {name} check needs own metrics, which this revision does not send")]
    TelemetryOff { name: String },
    #[error(
        "Data flow got worse on {} after the update, but also on {peers} of {total} other agents. The rollout waits, as the config may not be the cause",
        count(agents)
    )]
    SharedRegression { agents: u64, peers: u64, total: u64 },
    #[error(
        "{} not delivering all data since the update. The rollout waits to see whether that ends, and whether the config is the cause",
        count_verb(agents, "is", "are")
    )]
    Undelivered { agents: u64 },
    #[error("{detail}. Waiting for an operator to accept that or to undo the change")]
    Difference { detail: String },
    /// `duration_ms` is the age of the last result, if there was one.
    #[error("Waiting for a result from check {name}{}", clause(duration_ms, format!(" (the last is {} old)", time(duration_ms))))]
    CheckPending { name: String, duration_ms: u64 },
    #[error("Check {name} is undecided and will be retried ({detail})")]
    CheckInconclusive { name: String, detail: String },
    #[error("This version of Muster cannot read {name}. Upgrade every node")]
    Unsupported { name: String },

    // Operators.
    #[error("Needs approval from {name}")]
    ManualApproval { name: String },
    #[error("Waiting for an operator to promote it")]
    Promotion,
    #[error("Has {done} of {needed} approvals, and starts once it has them all{}", clause(voided, format!(" ({voided} voided by a change to the revision or plan)")))]
    Approvals { done: u64, needed: u64, voided: u64 },
    #[error("{done} of {} done", families(needed))]
    Families { done: u64, needed: u64 },
    #[error("No more agents are updated until an operator resumes or rolls back")]
    Decision,
    #[error("The rollback is stopped until an operator resumes it")]
    RollbackHalted,
    #[error("No agent has been updated. Waiting for an operator to resume or cancel")]
    NotStarted,
    #[error(
        "The next step is too large to store. Roll back and split the family, or finish upgrading the nodes"
    )]
    TooLarge,
}

fn status_text(status: Bucket) -> &'static str {
    match status {
        Bucket::NotReached => "unreachable",
        Bucket::Pinned => "pinned to another revision",
        Bucket::Refused => "refusing the config after an earlier failure",
        Bucket::Drifted => "running another config or version than the one sent",
        Bucket::Unverifiable => "not reporting a config status",
        Bucket::WasUnhealthy => "unhealthy since before the update",
        Bucket::Left => "shut down",
        Bucket::Returned => "rolled back",
        other => other.name(),
    }
}

/// `2026-12-30 17:40 UTC`. A freeze ends within a year, so the time is in range.
fn utc(at_ms: u64) -> String {
    let at = humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(at_ms));
    format!("{} UTC", at.to_string()[..16].replace('T', " "))
}
