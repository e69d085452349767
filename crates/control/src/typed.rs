//! Domain values as the enums and structured messages of the public API.

use fleet::drift::DriftKind;
use fleet::governance::actor::{Act, Role};
use fleet::offer::AgentState;
use fleet::reasons::{Located, Waiting};
use fleet::rollout::{Check, CheckSpec, OnStop, State, Verdict, WaveSpec};
use fleet::versions::Spread;
use fleet::waves::Size;
use otelconfig::judge::diff::{Change, Kind};
use otelconfig::read::redact::redact_text;
use proto::{api, store};

pub use effects::Effects;

mod effects;

/// Sizes and success rates are kept in thousandths of a percent.
const PER_PERCENT: f64 = 1000.0;

pub fn agent_state(state: AgentState) -> api::AgentState {
    match state {
        AgentState::Unassigned => api::AgentState::Unassigned,
        AgentState::ReportOnly => api::AgentState::ReportOnly,
        AgentState::PendingPickup => api::AgentState::PendingPickup,
        AgentState::NotReached => api::AgentState::NotReached,
        AgentState::Applying => api::AgentState::Applying,
        AgentState::Soaking => api::AgentState::Soaking,
        AgentState::Converged => api::AgentState::Converged,
        AgentState::Unchanged => api::AgentState::Unchanged,
        AgentState::Failed => api::AgentState::Failed,
        AgentState::RolledBack => api::AgentState::RolledBack,
        AgentState::Refused => api::AgentState::Refused,
        AgentState::NoAnswer => api::AgentState::NoAnswer,
        AgentState::Drifted => api::AgentState::Drifted,
        AgentState::Pinned => api::AgentState::Pinned,
        AgentState::Stopped => api::AgentState::Stopped,
        AgentState::Other(_) => api::AgentState::Unspecified,
    }
}

pub fn drift_kind(kind: DriftKind) -> api::DriftKind {
    match kind {
        DriftKind::Content => api::DriftKind::Content,
        DriftKind::Assignment => api::DriftKind::Assignment,
        DriftKind::Version => api::DriftKind::Version,
        DriftKind::Identity => api::DriftKind::Identity,
        DriftKind::Fallback => api::DriftKind::Fallback,
        DriftKind::Other(_) => api::DriftKind::Unspecified,
    }
}

pub fn rollout_state(state: State) -> api::RolloutState {
    match state {
        State::Planned => api::RolloutState::Planned,
        State::AwaitingApproval => api::RolloutState::AwaitingApproval,
        State::Running => api::RolloutState::Running,
        State::Paused => api::RolloutState::Paused,
        State::Halted => api::RolloutState::Halted,
        State::RollingBack => api::RolloutState::RollingBack,
        State::RolledBack => api::RolloutState::RolledBack,
        State::Completed => api::RolloutState::Completed,
        State::Aborted => api::RolloutState::Aborted,
        State::Superseded => api::RolloutState::Superseded,
    }
}

pub fn operator_role(role: Role) -> api::OperatorRole {
    match role {
        Role::Viewer => api::OperatorRole::Viewer,
        Role::Editor => api::OperatorRole::Editor,
        Role::Approver => api::OperatorRole::Approver,
        Role::Admin => api::OperatorRole::Admin,
    }
}

/// Converts an agent's presence.
pub fn connection(link: store::Link) -> api::Connection {
    match link {
        store::Link::Connected => api::Connection::Connected,
        store::Link::Lost | store::Link::Unspecified => api::Connection::Lost,
        store::Link::Left => api::Connection::Left,
    }
}

/// Every permission, with the action that it stands for.
pub const PERMISSIONS: [(api::Permission, Act); 12] = [
    (api::Permission::Read, Act::Read),
    (api::Permission::ReadSecrets, Act::ReadSecrets),
    (api::Permission::Edit, Act::Edit),
    (api::Permission::MoveRollout, Act::MoveRollout),
    (api::Permission::Approve, Act::Approve),
    (api::Permission::ManageAgents, Act::ManageAgents),
    (api::Permission::StopCollectors, Act::StopCollectors),
    (api::Permission::Pin, Act::Pin),
    (api::Permission::Freeze, Act::Freeze),
    (api::Permission::BreakGlass, Act::BreakGlass),
    (api::Permission::ManageTokens, Act::ManageTokens),
    (api::Permission::ManageCluster, Act::ManageCluster),
];

/// Converts a plan's reaction to a failed gate.
pub fn on_stop(on_stop: OnStop) -> api::OnStop {
    match on_stop {
        OnStop::Default => api::OnStop::Default,
        OnStop::Hold => api::OnStop::Hold,
        OnStop::RollBackWave => api::OnStop::RollBackWave,
        OnStop::RollBackAll => api::OnStop::RollBackAll,
    }
}

fn size(size: Size) -> api::Size {
    let size = match size {
        Size::Count(count) => api::size::Size::Count(count),
        Size::Percent(milli) => api::size::Size::Percent(f64::from(milli) / PER_PERCENT),
    };
    api::Size { size: Some(size) }
}

/// Converts a wave. The default failure limit depends on whether it is the `first`.
pub fn wave(wave: &WaveSpec, first: bool) -> api::WaveSpec {
    api::WaveSpec {
        size: Some(size(wave.size)),
        selector: wave
            .selector
            .as_ref()
            .map(ToString::to_string)
            .unwrap_or_default(),
        zone: wave.zone.clone().unwrap_or_default(),
        group_by: wave.group_by.clone().unwrap_or_default(),
        soak_ms: wave.soak_ms,
        max_in_flight: wave.max_in_flight,
        max_unreachable: wave.max_unreachable.map(size),
        deadline_ms: wave.deadline_ms.unwrap_or(0),
        gate: Some(api::Gate {
            success_percent: f64::from(wave.gate.success) / PER_PERCENT,
            max_failures: Some(size(wave.gate.failure_limit(first))),
            min_sample: wave.gate.min_sample,
            checks: wave.gate.checks.iter().map(check).collect(),
        }),
    }
}

/// Converts a check. Viewers see the result, so a webhook's URL is redacted.
pub fn check(spec: &CheckSpec) -> api::Check {
    use api::CheckKind;
    let (kind, argument) = match &spec.check {
        Check::Converged => (CheckKind::Converged, String::new()),
        Check::Healthy => (CheckKind::Healthy, String::new()),
        Check::NoRestartLoop => (CheckKind::NoRestartLoop, String::new()),
        Check::Flow => (CheckKind::Flow, String::new()),
        Check::Resources => (CheckKind::Resources, String::new()),
        Check::Leaks => (CheckKind::Leaks, String::new()),
        Check::PromQl(expression) => (CheckKind::Promql, expression.clone()),
        Check::Webhook(url) => (CheckKind::Webhook, redact_text(url)),
        Check::Promote => (CheckKind::Promote, String::new()),
        Check::Manual(who) => (CheckKind::Manual, who.clone()),
        Check::Unknown { kind, .. } => (CheckKind::Unspecified, kind.clone()),
    };
    api::Check {
        kind: kind.into(),
        argument,
        observe: spec.observe,
    }
}

/// Converts the result of a gate or a check.
pub fn verdict(verdict: &Verdict) -> api::Verdict {
    let (outcome, why) = match verdict {
        Verdict::Pass => (api::Outcome::Pass, None),
        Verdict::Fail(cause) => (api::Outcome::Fail, Some(api::Reason::new(cause))),
        Verdict::Inconclusive(why) => (api::Outcome::Inconclusive, Some(api::Reason::new(why))),
    };
    api::Verdict {
        outcome: outcome.into(),
        reason: why.iter().map(|why| why.message.as_str()).collect(),
        why,
    }
}

/// The released kind, which is coarser than the reason.
pub fn waiting_kind(waiting: &Waiting) -> api::WaitingKind {
    use api::WaitingKind as Kind;
    match waiting {
        Waiting::EarlierRole { .. } | Waiting::Canary { .. } => Kind::Role,
        Waiting::EarlierWave { .. } => Kind::Wave,
        Waiting::Freeze { .. } => Kind::Freeze,
        Waiting::Converging { .. }
        | Waiting::Families { .. }
        | Waiting::Masking { .. }
        | Waiting::OpenRollout { .. } => Kind::Members,
        Waiting::Quota { .. } | Waiting::Backlog { .. } => Kind::Quota,
        Waiting::Unreachable { .. } => Kind::Unreachable,
        Waiting::Soak { .. } => Kind::Soak,
        Waiting::Remainder { .. } => Kind::Remainder,
        Waiting::Rollback { .. } => Kind::Rollback,
        Waiting::FailuresRemain { .. }
        | Waiting::ManualApproval { .. }
        | Waiting::Promotion
        | Waiting::Difference { .. }
        | Waiting::Approvals { .. }
        | Waiting::LacksOverlay { .. }
        | Waiting::Decision
        | Waiting::RollbackHalted
        | Waiting::TooLarge
        | Waiting::NotStarted => Kind::Operator,
        _ => Kind::Evidence,
    }
}

/// Converts the reason for which a rollout waits.
pub fn waiting(waiting: &Located<Waiting>) -> api::WaitingReason {
    use api::WaitingKind as Kind;
    let (kind, why) = (
        waiting_kind(&waiting.reason),
        api::Reason::from(waiting.clone()),
    );
    api::WaitingReason {
        kind: kind.into(),
        message: waiting.to_string(),
        role: why.role.clone(),
        wave: why.wave.max(why.earlier_wave),
        agents: match kind {
            Kind::Members => why.needed.saturating_sub(why.done),
            _ => why.agents + why.failed,
        },
        left_ms: if kind == Kind::Evidence {
            0
        } else {
            why.duration_ms
        },
        why: Some(why),
    }
}

/// Converts one change of a diff. The caller redacts it first, where that is needed.
pub fn change(change: &Change) -> api::ConfigChange {
    let kind = match change.kind {
        Kind::Added => api::ChangeKind::Added,
        Kind::Removed => api::ChangeKind::Removed,
        Kind::Changed => api::ChangeKind::Changed,
        Kind::NotComparable => api::ChangeKind::NotComparable,
    };
    // As in the text form, values that cannot be compared are not shown.
    let text = |value: &Option<otelconfig::value::Value>| {
        let shown = value
            .as_ref()
            .filter(|_| change.kind != Kind::NotComparable);
        shown.map(ToString::to_string).unwrap_or_default()
    };
    api::ConfigChange {
        kind: kind.into(),
        path: change.path.to_string(),
        before: text(&change.before),
        after: text(&change.after),
    }
}

/// Newest first, then the agents without a readable version.
pub fn versions(spread: &Spread) -> Vec<api::VersionCount> {
    let known = spread.versions().iter().rev();
    known
        .map(|(version, agents)| (version.to_string(), *agents))
        .chain([(String::new(), spread.unknown())])
        .filter(|(_, agents)| *agents > 0)
        .map(|(version, agents)| api::VersionCount { version, agents })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_has_the_same_name_in_the_enum_and_as_text() {
        let constant = |name: &str| name.replace(' ', "_").to_uppercase();
        for state in State::ALL {
            assert!(
                rollout_state(state)
                    .as_str_name()
                    .ends_with(&constant(state.name()))
            );
        }
        for state in AgentState::ALL {
            assert!(
                agent_state(state)
                    .as_str_name()
                    .ends_with(&constant(state.name()))
            );
        }
    }

    #[test]
    fn a_webhook_loses_its_secret() {
        let url = "https://gate.example/check?token=0123456789abcdef";
        let shown = check(&CheckSpec::gate(Check::Webhook(url.to_owned())));
        assert_eq!(shown.kind(), api::CheckKind::Webhook);
        assert!(shown.argument.starts_with("https://gate.example/check"));
        assert!(!shown.argument.contains("0123456789abcdef"));
    }
}
