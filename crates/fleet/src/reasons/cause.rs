use super::{aside, clause, count, count_verb, families, time};
use crate::offer::Failure;

/// Why a gate failed, or a rollout changed its state.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, thiserror::Error)]
pub enum Cause {
    // Failed gates.
    /// Of the `failed` agents, so many `agents` share the failure that decides what is rolled back.
    #[error("{}", failures(*status, agents, failed))]
    Failures {
        status: Failure,
        agents: u64,
        failed: u64,
    },
    /// `detail` is `download` or `install`.
    #[error("{} could not {detail} the new collector", count(agents))]
    InstallFailed { agents: u64, detail: String },
    #[error("{} kept restarting with the new config", count(agents))]
    RestartLoop { agents: u64 },
    #[error("{detail}")]
    FlowRegression {
        agents: u64,
        total: u64,
        detail: String,
    },
    #[error("{detail}")]
    ResourceRegression {
        agents: u64,
        total: u64,
        detail: String,
    },
    #[error("Check {name} failed ({detail})")]
    CheckFailed { name: String, detail: String },
    #[error("Approval from {name} was refused by {actor}{}", aside(detail))]
    ApprovalRefused {
        name: String,
        actor: String,
        detail: String,
    },
    #[error(
        "{} in a row disappeared after the update, each the replacement of the last",
        count(agents)
    )]
    RepeatedDepartures { agents: u64 },
    #[error(
        "{} disappeared after the update, far more than among agents that were not updated",
        count(agents)
    )]
    ExcessDepartures { agents: u64 },
    #[error(
        "{} stopped responding after the update and were not replaced",
        count(agents)
    )]
    NotReplaced { agents: u64 },
    #[error(
        "Its agents kept disappearing after the update, although they were replaced {limit} times"
    )]
    RefillsExhausted { limit: u64 },

    // The controller.
    #[error("Started on {}", count(agents))]
    Started { agents: u64 },
    #[error("Paused after {} without progress", time(duration_ms))]
    NoProgress { duration_ms: u64 },
    #[error(
        "Paused, because the wave did not pass within its deadline of {}",
        time(duration_ms)
    )]
    DeadlineMissed { duration_ms: u64 },
    #[error("{detail}. Paused, because the change does not explain that")]
    Unexplained { detail: String },
    #[error("{} r{revision}", completed(agents, total))]
    Completed {
        agents: u64,
        total: u64,
        revision: u64,
    },
    /// Follows the cause of a completed rollout.
    #[error(
        "{} left out by a variables key that changed or has no row. Restore the key, add a row, or accept the change of owner",
        count_verb(agents, "was", "were")
    )]
    LeftOutByKey { agents: u64 },
    #[error("{}", rollback_finished(agents, unreachable, failed))]
    RollbackFinished {
        agents: u64,
        unreachable: u64,
        failed: u64,
    },
    #[error("Restored from a backup")]
    Restored,
    #[error("All its canaries were in an abandoned region")]
    CanariesLost,

    // The rollout of an overlay. The numbers count families.
    #[error("Stopped in family {family}. {detail}")]
    FamilyStopped { family: String, detail: String },
    #[error("Started on {}", families(total))]
    OverlayStarted { total: u64 },
    #[error("Completed in {done} of {}", families(total))]
    OverlayCompleted { done: u64, total: u64 },
    #[error("Rolled back in {}", families(done))]
    OverlayRolledBack { done: u64 },

    // Operators.
    #[error("Requested by {actor}")]
    Requested { actor: String },
    #[error("Paused by {actor}{}", aside(detail))]
    Paused { actor: String, detail: String },
    #[error("Resumed by {actor}{}", aside(detail))]
    Resumed { actor: String, detail: String },
    #[error("Halted by {actor}{}", aside(detail))]
    Halted { actor: String, detail: String },
    #[error("Rolled back by {actor}{}", aside(detail))]
    RolledBack { actor: String, detail: String },
    #[error("Cancelled by {actor} before any agent was updated{}", aside(detail))]
    Aborted { actor: String, detail: String },
    #[error("Replaced by rollout {name} of r{revision}, which {actor} started")]
    Superseded {
        name: String,
        revision: u64,
        actor: String,
    },
}

fn failures(failure: Failure, agents: &u64, failed: &u64) -> String {
    let what = match failure {
        Failure::Rejected => "rejected the new config",
        Failure::Crashed => "crashed with the new config",
        Failure::RolledBackByAgent => "failed with the new config and reverted it",
        Failure::Unhealthy => "became unhealthy with the new config",
        Failure::NoAnswer => "did not confirm the new config in time",
        Failure::Vanished => "stopped responding after the update",
        Failure::FlowLost => "stopped sending data after the update",
    };
    match agents < failed {
        true => format!("{} failed, of which {agents} {what}", count(failed)),
        false => format!("{} {what}", count(failed)),
    }
}

fn completed(agents: &u64, total: &u64) -> String {
    match total {
        0 => "No agent needed".to_owned(),
        _ if agents < total => format!("{agents} of {}", count_verb(total, "runs", "run")),
        1 => "1 agent runs".to_owned(),
        _ => format!("All {} run", count(total)),
    }
}

fn rollback_finished(agents: &u64, unreachable: &u64, failed: &u64) -> String {
    let are = |agents| count_verb(agents, "is", "are");
    let mut sentences = vec![
        clause(
            agents,
            format!("{} on the previous config again", are(agents)),
        ),
        clause(
            unreachable,
            format!(
                "{} offline and will be rolled back on reconnecting",
                are(unreachable)
            ),
        ),
        clause(failed, format!("{} failed to roll back", count(failed))),
    ];
    sentences.retain(|sentence| !sentence.is_empty());
    match sentences.is_empty() {
        true => "No agent is left to roll back".to_owned(),
        false => sentences.join(". "),
    }
}
