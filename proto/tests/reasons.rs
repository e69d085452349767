//! Renders every reason into `reasons.txt`, so that all wording can be read on one page. `MUSTER_BLESS=1` rewrites it.
#![allow(clippy::unwrap_used, reason = "the helpers of a test may fail it, too")]

use std::collections::BTreeSet;
use std::fmt::Display;

use fleet::bucket::Bucket;
use fleet::offer::Failure;
use fleet::reasons::{AgentCondition, Cause, Located, Waiting};
use proto::api::{MemberStatus, Reason, ReasonKind};
use proto::store;
use serde::Serialize;

/// Converts examples of an enum. It does not compile unless every variant has one.
macro_rules! examples {
    ($enum:ident: $($variant:ident $({ $($field:ident: $value:expr),* })?;)*) => {{
        #[allow(unreachable_patterns, reason = "a variant may have several examples")]
        let _ = |reason: $enum| match reason { $($enum::$variant { .. } => {})* };
        vec![$(convert($enum::$variant $({ $($field: $value.try_into().unwrap()),* })?)),*]
    }};
}

/// Fails if the API lacks one of the variant's fields.
fn convert(reason: impl Display + Serialize) -> Reason {
    let converted = Reason::new(&reason);
    let (from, to) = (
        serde_json::to_value(reason).unwrap(),
        serde_json::to_value(&converted).unwrap(),
    );
    let fields = from.as_object().into_iter().flat_map(|it| it.values());
    for (name, value) in fields.flat_map(|fields| fields.as_object().unwrap()) {
        match name.as_str() {
            "status" => assert_ne!(converted.status(), MemberStatus::Unspecified, "{from}"),
            _ => assert_eq!(&to[name], value, "{name} of {from}"),
        }
    }
    converted
}

fn waiting() -> Vec<Reason> {
    examples! { Waiting:
        EarlierRole { name: "gateway" };
        EarlierWave { name: "gateway", earlier_wave: 2 };
        RoleBehind { name: "gateway", agents: 1, status: Bucket::NotReached };
        RoleBehind { name: "gateway", agents: 2, status: Bucket::Excluded };
        Freeze { name: "sale", detail: "peak traffic", family: "", until_ms: 1_798_652_400_000_u64 };
        Freeze { name: "sale", detail: "peak traffic", family: "web", until_ms: 1_798_652_400_000_u64 };
        Soak { duration_ms: 89_500 };
        Converging { agents: 49, done: 50, needed: 99 };
        Quota { agents: 12 };
        Stalled { agents: 12 };
        TooFewConverged { done: 1, needed: 2 };
        TooFewHealthy { done: 8, needed: 10 };
        Unreachable { agents: 3, duration_ms: 120_000 };
        TooManyUnreachable { agents: 2, limit: 1 };
        Untestable { agents: 1, status: Bucket::NotReached };
        Untestable { agents: 2, status: Bucket::Pinned };
        Untestable { agents: 1, status: Bucket::Refused };
        Untestable { agents: 1, status: Bucket::Drifted };
        Untestable { agents: 1, status: Bucket::Unverifiable };
        Untestable { agents: 1, status: Bucket::WasUnhealthy };
        Untestable { agents: 2, status: Bucket::Left };
        Untestable { agents: 2, status: Bucket::Deleted };
        Untestable { agents: 1, status: Bucket::Returned };
        Refill { agents: 1 };
        LeftUntested { agents: 1 };
        NoAgents;
        LacksOverlay { name: "mask-emails", family: "payments" };
        Masking { name: "personal-data" };
        OpenRollout { name: "ro-7" };
        Replacement;
        Remainder { agents: 2, failed: 0 };
        Remainder { agents: 2, failed: 1 };
        FailuresRemain { failed: 1 };
        Rollback { agents: 4 };
        Outage { agents: 5, peers: 12, total: 15 };
        Overloaded;
        StatusUnavailable;
        RegionUnavailable { name: "ap" };
        RegionSkipped;
        Metrics { agents: 1 };
        TelemetryOff { name: "flow" };
        SharedRegression { agents: 1, peers: 20, total: 27 };
        Backlog { agents: 2, duration_ms: 240_000 };
        Undelivered { agents: 1 };
        Difference { detail: "Source file_log/app fell from 24 to 3.0 logs/s on 1 of 1 updated agent" };
        CheckPending { name: "promql `up == 1`", duration_ms: 0 };
        CheckPending { name: "promql `up == 1`", duration_ms: 600_000 };
        CheckInconclusive { name: "promql `up == 1`", detail: "no response within 5 s" };
        Unsupported { name: "check `slo`" };
        ManualApproval { name: "sre-on-call" };
        Canary { name: "agent" };
        Promotion {};
        Approvals { done: 0, needed: 1, voided: 0 };
        Approvals { done: 1, needed: 2, voided: 1 };
        Families { done: 3, needed: 20 };
        Decision;
        RollbackHalted;
        NotStarted;
        TooLarge;
    }
}

fn causes() -> Vec<Reason> {
    let flow = "Data is lost on 1 of 1 updated agent: exporter otlp (logs) drops 100% of its data. \
                The same happens on 0 of 27 agents not yet updated";
    let memory = "Memory use has grown on 2 of 3 updated agents (e.g. 80 MiB before, 240 MiB now)";
    examples! { Cause:
        Failures { status: Failure::Rejected, agents: 1, failed: 1 };
        Failures { status: Failure::Crashed, agents: 2, failed: 5 };
        Failures { status: Failure::RolledBackByAgent, agents: 1, failed: 1 };
        Failures { status: Failure::Unhealthy, agents: 1, failed: 1 };
        Failures { status: Failure::NoAnswer, agents: 1, failed: 1 };
        Failures { status: Failure::Vanished, agents: 1, failed: 1 };
        Failures { status: Failure::FlowLost, agents: 1, failed: 1 };
        InstallFailed { agents: 1, detail: "download" };
        RestartLoop { agents: 1 };
        FlowRegression { agents: 1, total: 1, detail: flow };
        ResourceRegression { agents: 2, total: 3, detail: memory };
        CheckFailed { name: "webhook `https://gate.example/check`", detail: "error budget is spent" };
        ApprovalRefused { name: "security", actor: "ana", detail: "not on a Friday" };
        RepeatedDepartures { agents: 3 };
        ExcessDepartures { agents: 8 };
        NotReplaced { agents: 10 };
        RefillsExhausted { limit: 5 };
        Started { agents: 30 };
        NoProgress { duration_ms: 900_000 };
        DeadlineMissed { duration_ms: 7_200_000 };
        Unexplained { detail: "Source file_log/app fell from 24 to 3.0 logs/s on 1 of 1 updated agent" };
        Completed { agents: 30, total: 30, revision: 2 };
        Completed { agents: 28, total: 30, revision: 2 };
        Completed { agents: 1, total: 1, revision: 2 };
        Completed { agents: 0, total: 0, revision: 2 };
        LeftOutByKey { agents: 2 };
        RollbackFinished { agents: 1, unreachable: 0, failed: 0 };
        RollbackFinished { agents: 27, unreachable: 2, failed: 1 };
        RollbackFinished { agents: 0, unreachable: 0, failed: 0 };
        Restored;
        CanariesLost;
        Requested { actor: "ci" };
        Paused { actor: "ana", detail: "" };
        Resumed { actor: "ana", detail: "the disk was full" };
        Halted { actor: "ana", detail: "INC-4711" };
        RolledBack { actor: "ci", detail: "typo" };
        Aborted { actor: "ana", detail: "wrong plan" };
        Superseded { name: "ro-2", revision: 3, actor: "ci" };
        FamilyStopped { family: "web", detail: "agent wave 1: 1 agent rejected the new config" };
        OverlayStarted { total: 20 };
        OverlayCompleted { done: 19, total: 20 };
        OverlayRolledBack { done: 1 };
    }
}

fn conditions() -> Vec<Reason> {
    examples! { AgentCondition:
        Shadowed { family: "web" };
        OwnerChanging { family: "web" };
        OwnerChanging { family: "" };
        AmbiguousRole { family: "web", name: "agent and gateway" };
        Late { name: "ro-1" };
        Relabelled { name: "ro-1" };
        LeftBehind { family: "web", revision: 2 };
        LeftBehind { family: "web", revision: 0 };
        LacksComponents { family: "web", detail: "processor redaction" };
        DuplicateUid;
        Unverifiable;
        ManyCollectors;
        Restarting;
        AwaitingReport;
        Conflict { name: "0123456789ab" };
        Excluded { name: "ro-1", detail: "another family or role owns it now" };
        ConfigWithheld { detail: "it would delete a collector" };
        LocalConfig { detail: "receivers.filelog" };
        TooManyAttributes { limit: 128, dropped: 2 };
        UnvalidatedVersion { revision: 2 };
        Upgrading { name: "0.160.0", detail: "downloading (40%)" };
        NotUpgraded { name: "0.160.0", detail: "it reports 0.158.0 and does not accept packages" };
        LosingData { name: "exporter otlp (logs)", detail: "", summary: "exporter otlp (logs) dropped 11,250 records in 7m" };
        Backlogged { name: "exporter otlp (logs)", detail: "exporter otlp (logs) is behind, with about 20,050 records in its queue" };
        SourceStopped { name: "receiver file_log (logs)", detail: "receiver file_log (logs) has been silent for 5m, and is about 5,400 records short" };
        NoCounts { name: "personal-data" };
        TokenNotAccepted { family: "web", name: "prod-2", detail: "agent" };
        Tied { name: "db and web" };
    }
}

#[test]
fn every_reason_has_a_kind_and_its_sentence_is_on_the_page() {
    let (mut page, mut kinds) = (String::new(), BTreeSet::new());
    for (title, reasons) in [
        ("Waiting", waiting()),
        ("Causes", causes()),
        ("Agent conditions", conditions()),
    ] {
        page += &format!("# {title}\n\n");
        for reason in reasons {
            let kind = reason
                .kind()
                .as_str_name()
                .trim_start_matches("REASON_KIND_");
            page += &format!("{kind:<21}{}\n", reason.message);
            kinds.insert(reason.kind);
        }
        page.push('\n');
    }
    let in_api = (1..1000).filter(|kind| ReasonKind::try_from(*kind).is_ok());
    assert_eq!(kinds, in_api.collect());
    if std::env::var_os("MUSTER_BLESS").is_some() {
        std::fs::write("tests/reasons.txt", &page).unwrap();
    }
    let snapshot = std::fs::read_to_string("tests/reasons.txt").unwrap();
    assert_eq!(
        page.lines().collect::<Vec<_>>(),
        snapshot.lines().collect::<Vec<_>>()
    );
}

#[test]
fn a_rollout_of_an_older_release_keeps_its_text_when_a_cause_is_added() {
    let mut rollout = store::Rollout {
        cause: "agent wave 1: 1 rejected".into(),
        ..Default::default()
    };
    let mut reasons = rollout.reasons();
    assert_eq!(reasons[0].kind(), ReasonKind::Unspecified);
    reasons.push(Located::wave("agent", 1, Cause::RestartLoop { agents: 2 }).into());
    rollout.set_reasons(reasons.clone());
    assert_eq!(rollout.reasons(), reasons);
    assert_eq!(
        rollout.cause,
        "agent wave 1: 1 rejected. agent wave 2: 2 agents kept restarting with the new config"
    );
}
