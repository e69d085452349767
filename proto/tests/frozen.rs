//! The bytes of everything that `muster.store.v1` puts on disk: one value of each form, every field set, as hexadecimal
//! text in `frozen/`.
//!
//! Never edit a line of those files: such bytes stand in databases and snapshots, and have to be read for ever. A field
//! that is added is left empty here; it gets a value, and a file, of its own beside the old one. Where a form has to
//! change otherwise, it gets a new number in `Entry.format`, or the state machine a new `FORMAT`, and a new file; the old
//! file stays for the code that reads it.
#![allow(clippy::unwrap_used, reason = "the helpers of a test may fail it, too")]

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::path::Path;

use prost::Message;
use proto::store::{self, outcome, policy, size};

/// Bytes in a line of a file.
const LINE: usize = 32;

/// Encodes to what stands in the file, which decodes to the same.
#[track_caller]
fn frozen<M: Message + Default + PartialEq + Debug>(name: &str, message: &M) {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/frozen");
    let file = dir.join(format!("{name}.hex"));
    let text = std::fs::read_to_string(&file).unwrap_or_default();
    let bytes = hex::decode(text.split_whitespace().collect::<String>()).unwrap();
    let lines: Vec<String> = message
        .encode_to_vec()
        .chunks(LINE)
        .map(hex::encode)
        .collect();
    let encoded = lines.join("\n");
    assert_eq!(
        encoded,
        text.trim_end(),
        "{} differs; encoded is\n{encoded}\n",
        file.display()
    );
    assert_eq!(M::decode(bytes.as_slice()).unwrap(), *message);
}

fn text(text: &str) -> String {
    text.to_owned()
}

fn texts(texts: &[&str]) -> Vec<String> {
    texts.iter().copied().map(text).collect()
}

fn map<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
    BTreeMap::from(pairs.map(|(key, value)| (text(key), text(value))))
}

fn owner(family: &str, role: &str) -> store::Owner {
    store::Owner {
        family: text(family),
        role: text(role),
    }
}

fn count(count: u64) -> store::Size {
    store::Size {
        size: Some(size::Size::Count(count)),
    }
}

fn percent(milli: u32) -> store::Size {
    store::Size {
        size: Some(size::Size::PercentMilli(milli)),
    }
}

// === entries ===

fn act() -> store::Act {
    store::Act {
        actor: text("ana"),
        action: text("rollout.halt"),
        object: text("rollout/r1"),
        detail: text("latency"),
        at_ms: 1_700_000_000_000,
    }
}

#[test]
fn entries_of_format_1_are_frozen() {
    let write = store::Write {
        table: 20,
        key: b"edge".to_vec(),
        expect: 300,
        any_version: false,
        value: vec![1, 2, 3],
        delete: false,
        only_compare: false,
        if_absent: false,
    };
    let flags = |any_version, delete, only_compare, if_absent| store::Write {
        any_version,
        delete,
        only_compare,
        if_absent,
        ..store::Write::default()
    };
    let entry = store::Entry {
        zstd: vec![],
        format: 1,
        idempotency_key: text("apply k1"),
        epoch: 1_000,
        writes: vec![
            write,
            flags(true, false, false, false),
            flags(false, true, false, false),
            flags(false, false, true, false),
            flags(false, false, false, true),
        ],
        acts: vec![act()],
        raise_floor: 1_001,
    };
    frozen("entry", &entry);
}

#[test]
fn outcomes_are_frozen() {
    let of = |outcome| store::Outcome {
        outcome: Some(outcome),
    };
    let stored = store::Stored { version: 300 };
    frozen("outcome-stored", &of(outcome::Outcome::Stored(stored)));
    let conflict = store::Conflict {
        table: 20,
        key: b"edge".to_vec(),
        expected: 300,
        found: 301,
    };
    frozen(
        "outcome-conflict",
        &of(outcome::Outcome::Conflict(conflict)),
    );
    let stale = store::StaleEpoch {
        epoch: 7,
        floor: 1_001,
    };
    frozen("outcome-stale", &of(outcome::Outcome::StaleEpoch(stale)));
}

#[test]
fn audit_entries_are_frozen() {
    let record = store::ActRecord {
        seq: 300,
        prev: vec![1; 32],
        hash: vec![2; 32],
        act: Some(act()),
    };
    frozen("audit-entry", &record);
}

// === inventory ===

fn delivery() -> store::Delivery {
    store::Delivery {
        awaits_restart: false,
        hash: vec![3; 32],
        state: store::DeliveryState::RolledBackByAgent.into(),
        family: text("edge"),
        role: text("agent"),
        revision: 4,
        rollout: text("r1"),
        epoch: 1_000,
        offered_ms: 11,
        answered_ms: 12,
        offers: 2,
        was_healthy: true,
        error: text("unknown processor"),
        effective: store::Match::No.into(),
        converged_ms: 13,
        previous: vec![4; 32],
        number: 14,
        owned_since: 900,
        restarts: 1,
        restarted_ms: vec![],
        reoffered: true,
        key: None,
        earlier: vec![vec![5; 32], vec![6; 32]],
        asking: vec![],
        unanswered_epoch: 0,
        connection: 0,
        repeats: 0,
        repeated_elsewhere: false,
        collector_version: String::new(),
        package: None,
        previous_owner: None,
        crashed_epoch: 0,
        overlap: 0,
        removal_check: None,
        old_facts: vec![],
        loss: None,
    }
}

fn agent() -> store::Agent {
    let file = store::EffectiveFile {
        name: text("main.yaml"),
        body: vec![7; 32],
        dropped: text("too large to keep"),
        size: 2_000_000,
        substitutions: texts(&["host-17"]),
    };
    store::Agent {
        archived_ms: 0,
        account: None,
        first_config: None,
        lost_config: None,
        replaced_since_ms: 0,
        vanished_since_ms: 0,
        needs_trust: false,
        exports_nothing: false,
        uid: (1..=16).collect(),
        first_seen_ms: 1_700_000_000_000,
        attributes: vec![store::Attribute {
            key: text("host.name"),
            value: text("host-17"),
            identifying: true,
        }],
        operator_labels: map([("env", "prod"), ("zone", "a")]),
        token_labels: map([("team", "pay")]),
        token: text("fleet"),
        capabilities: 0x1867,
        health: Some(store::HealthState {
            healthy: true,
            status: text("StatusOK"),
            last_error: text("none"),
            started_unix_nano: 1_700_000_000_000_000_000,
            tree: vec![8; 32],
            since_ms: 21,
        }),
        status: Some(store::ConfigStatus {
            hash: vec![3; 32],
            state: store::ConfigState::Failed.into(),
            error: text("unknown processor"),
            since_ms: 22,
        }),
        delivery: Some(delivery()),
        refused: vec![store::Refusal {
            hash: vec![3; 32],
            why: text("it failed"),
            at_ms: 23,
            epoch: 0,
        }],
        effective: Some(store::EffectiveConfig {
            files: vec![file],
            at_ms: 24,
        }),
        components: Some(store::ComponentList {
            hash: vec![9; 32],
            body: vec![10; 32],
        }),
        number: 25,
        digest: vec![11; 16],
        link: store::Link::Lost.into(),
        link_since_ms: 26,
        duplicate: true,
        alias_of: vec![12; 16],
        custom_capabilities: texts(&["org.example"]),
        restart_pending: true,
        restart_sent_ms: 27,
        transport: text("websocket"),
        peer: text("10.0.0.1:4000"),
        last_seen_ms: 28,
        started_ms: 29,
        restarts: 3,
        full_asked: true,
        reassigned_to: vec![vec![13; 16]],
        granted: Some(owner("edge", "agent")),
        stopped: true,
        heard_in: 0,
        conflict: vec![],
        resolved_epoch: 0,
        kept_from: vec![],
        reassigned_hosts: vec![],
        reassigned_ms: 0,
        starting_since_ms: 0,
        drain: None,
        predecessor: vec![],
        successor: vec![],
        bridge: None,
        attributes_dropped: 0,
        package: None,
    }
}

#[test]
fn agents_are_frozen() {
    frozen("agent", &agent());
}

#[test]
fn what_a_restore_leaves_open_about_an_agent_is_frozen() {
    let in_doubt = store::Agent {
        uid: vec![1; 16],
        heard_in: 2,
        conflict: vec![14; 32],
        ..store::Agent::default()
    };
    frozen("agent-in-doubt", &in_doubt);
}

#[test]
fn askings_without_a_word_of_the_agent_are_frozen() {
    let delivery = store::Delivery {
        hash: vec![3; 32],
        asking: vec![15; 16],
        ..store::Delivery::default()
    };
    frozen("delivery-asked-for", &delivery);
}

#[test]
fn restart_loops_that_were_resumed_in_spite_of_are_frozen() {
    let progress = store::RoleProgress {
        role: text("agent"),
        forgiven: vec![0, 1],
        forgiven_loops: vec![0, 3],
        ..store::RoleProgress::default()
    };
    frozen("role-progress-loops", &progress);
}

#[test]
fn drifted_members_and_the_way_back_of_a_role_are_frozen() {
    let progress = store::RoleProgress {
        role: text("gateway"),
        way_back: 3,
        forgiven_drifted: vec![1, 0],
        ..store::RoleProgress::default()
    };
    frozen("role-progress-way-back", &progress);
}

#[test]
fn crashes_that_were_resumed_in_spite_of_are_frozen() {
    let progress = store::RoleProgress {
        role: text("agent"),
        forgiven: vec![0, 2],
        forgiven_spreading: vec![0, 1],
        ..store::RoleProgress::default()
    };
    frozen("role-progress-spreading", &progress);
}

#[test]
fn a_starting_agent_is_frozen() {
    let agent = store::Agent {
        starting_since_ms: 7,
        ..store::Agent::default()
    };
    frozen("agent-starting", &agent);
}

#[test]
fn restarts_of_a_collector_are_frozen() {
    let delivery = store::Delivery {
        hash: vec![3; 32],
        restarted_ms: vec![100_000, 160_000],
        ..store::Delivery::default()
    };
    frozen("delivery-restarted", &delivery);
}

#[test]
fn that_a_person_has_a_rollout_stand_still_is_frozen() {
    let rollout = store::Rollout {
        id: text("ro-1"),
        held_by_person: true,
        ..store::Rollout::default()
    };
    frozen("rollout-paused", &rollout);
}

#[test]
fn by_which_program_the_time_of_an_offer_ran_out_is_frozen() {
    let delivery = store::Delivery {
        hash: vec![3; 32],
        state: store::DeliveryState::NoAnswer.into(),
        unanswered_epoch: 1_002,
        ..store::Delivery::default()
    };
    frozen("delivery-unanswered", &delivery);
}

#[test]
fn for_which_connections_an_offer_was_granted_is_frozen() {
    let delivery = store::Delivery {
        connection: 7,
        repeats: 2,
        repeated_elsewhere: true,
        ..store::Delivery::default()
    };
    frozen("delivery-repeated", &delivery);
}

#[test]
fn by_which_program_an_agent_was_resolved_and_failed_is_frozen() {
    let agent = store::Agent {
        uid: vec![1; 16],
        refused: vec![store::Refusal {
            hash: vec![3; 32],
            epoch: 1_000,
            ..store::Refusal::default()
        }],
        resolved_epoch: 1_001,
        ..store::Agent::default()
    };
    frozen("agent-by-program", &agent);
}

#[test]
fn whom_an_agent_was_kept_from_is_frozen() {
    let agent = store::Agent {
        uid: vec![1; 16],
        granted: Some(owner("edge", "agent")),
        kept_from: texts(&["db", "web"]),
        ..store::Agent::default()
    };
    frozen("agent-kept-from", &agent);
}

#[test]
fn which_hosts_were_told_a_uid_of_their_own_is_frozen() {
    let agent = store::Agent {
        uid: vec![1; 16],
        reassigned_hosts: texts(&["10.0.0.7"]),
        reassigned_ms: 5,
        ..store::Agent::default()
    };
    frozen("agent-reassigned-hosts", &agent);
}

#[test]
fn the_count_of_dropped_attributes_is_frozen() {
    let agent = store::Agent {
        attributes_dropped: 74,
        ..store::Agent::default()
    };
    frozen("agent-attributes-dropped", &agent);
}

#[test]
fn bodies_of_format_1_are_frozen() {
    let body = store::Body {
        format: 1,
        zstd: vec![0x28, 0xb5, 0x2f, 0xfd],
        size: 1_000,
    };
    frozen("body", &body);
}

#[test]
fn transitions_are_frozen() {
    let transition = store::Transition {
        hash: vec![],
        at_ms: 1_700_000_000_000,
        kind: text("healthy"),
        from: text("unhealthy"),
        to: text("healthy"),
        detail: text("after a restart"),
    };
    frozen("transition", &transition);
}

#[test]
fn member_lists_are_frozen() {
    let member = store::Member {
        uid: vec![1; 16],
        role: 1,
        wave: 2,
        unchanged: true,
        unreachable: true,
        taken_from: Some(owner("web", "agent")),
        absent: false,
        succession: None,
    };
    let plain = store::Member {
        uid: vec![2; 16],
        ..store::Member::default()
    };
    let chunk = store::MemberChunk {
        members: vec![member, plain],
    };
    frozen("member-chunk", &chunk);
}

#[test]
fn churn_fields_are_frozen() {
    let succession = store::Succession {
        replaces: vec![1],
        proven: true,
        departures_ms: vec![2, 3],
        vacated: true,
        retired: true,
    };
    let member = store::Member {
        absent: true,
        succession: Some(succession),
        ..store::Member::default()
    };
    frozen("member-churn", &member);
    let agent = store::Agent {
        predecessor: vec![1],
        successor: vec![2],
        ..store::Agent::default()
    };
    frozen("agent-churn", &agent);
    let rollout = store::Rollout {
        absent: 1,
        departures_since_ms: 2,
        ..store::Rollout::default()
    };
    frozen("rollout-churn", &rollout);
    let settings = store::FamilySettings {
        identity: texts(&["a", "b"]),
        ..store::FamilySettings::default()
    };
    frozen("family-settings-identity", &settings);
}

#[test]
fn the_numbers_of_a_clean_stop_are_frozen() {
    let number = store::Number {
        uid: vec![1; 16],
        number: 300,
        digest: vec![2; 16],
        seen_ms: 1_700_000_000_000,
    };
    let numbers = store::Numbers {
        numbers: vec![number],
    };
    frozen("numbers", &numbers);
}

// === control ===

fn settings() -> store::FamilySettings {
    store::FamilySettings {
        owner_change_auto: true,
        drift_re_offer: true,
        versions: Some(store::VersionPolicy {
            from: text("0.149.0"),
            below: text("0.156.0"),
            behind_max: 2,
            limits_behind: true,
        }),
        missing_blocks: true,
        identity: vec![],
        telemetry: None,
        durability_directory: String::new(),
        may_drop: [].into(),
        declined: None,
    }
}

#[test]
fn families_are_frozen() {
    let family = store::Family {
        secret_scope: None,
        name: text("edge"),
        owner: text("team"),
        precedence: -10,
        stable: 3,
        target: 4,
        latest: 5,
        rollout: text("r1"),
        created_ms: 1_700_000_000_000,
        settings: Some(settings()),
        source: text("git"),
        deletion_approvals: vec![],
    };
    frozen("family", &family);
    let gone = store::GoneFamily {
        latest: 5,
        gone_ms: 1_700_000_000_000,
        by: text("ana"),
        approvals: 2,
    };
    frozen("gone-family", &gone);
}

fn role() -> store::Role {
    let file = |body: &str| store::ConfigFile {
        parts: vec![],
        body: text(body),
        content_type: text("text/yaml"),
    };
    store::Role {
        tenants: Default::default(),
        name: text("agent"),
        selector: text("role = agent"),
        after: texts(&["gateway"]),
        config: BTreeMap::from([
            (text("a.yaml"), file("receivers: {}")),
            (text("b.yaml"), file("exporters: {}")),
        ]),
        baseline: BTreeMap::from([(text(""), file("service: {}"))]),
        collector: None,
        feature_gates: vec![],
        addons: vec![],
        extras: [].into(),
    }
}

#[test]
fn revisions_are_frozen() {
    let require = store::RequireProcessor {
        pipeline: text("logs"),
        processor: text("redaction"),
    };
    let forbid = store::ForbidComponent {
        kind: text("exporter"),
        component: text("debug"),
    };
    let policy = |only: &str, rule| store::Policy {
        only: text(only),
        rule: Some(rule),
    };
    let revision = store::Revision {
        tests: vec![],
        composition: None,
        baseline_of: 0,
        returns_to: vec![],
        overlay: None,
        variables: None,
        family: text("edge"),
        number: 4,
        hash: vec![1; 32],
        roles: vec![role()],
        author: text("ana"),
        created_ms: 1_700_000_000_000,
        note: text("mask mails"),
        state: store::RevisionState::Rejected.into(),
        policies: vec![
            policy("env = prod", policy::Rule::Require(require)),
            policy("", policy::Rule::Forbid(forbid)),
        ],
        precedence: 10,
        owner: text("team"),
        approvals: 2,
        given: vec![store::Approval {
            by: text("ben"),
            revision: vec![1; 32],
            plan: vec![2; 32],
            plan_name: text("careful"),
            at_ms: 31,
            reason: text("looked at it"),
            caveat: String::new(),
        }],
        rejected: text("by cleo: no"),
        versions: texts(&["0.155.0"]),
        commit: text("abc123"),
        findings: vec![store::Finding {
            note: false,
            kind: 0,
            severity: text("error"),
            path: text("roles.agent"),
            message: text("unknown processor"),
            role: text("agent"),
        }],
        settings: Some(settings()),
    };
    frozen("revision", &revision);
}

fn plan() -> store::Plan {
    let check = store::Check {
        kind: text("promql"),
        text: text("up == 1"),
        observe: true,
    };
    let wave = store::Wave {
        size: Some(percent(10_000)),
        soak_ms: 60_000,
        gate: Some(store::Gate {
            success_percent_milli: 99_000,
            max_failures: Some(count(0)),
            min_sample: 5,
            checks: vec![check],
        }),
        max_in_flight: 20,
        selector: text("env = prod"),
        zone: text("a"),
        group_by: String::new(),
        max_unreachable: Some(count(3)),
        unreachable_ms: 120_000,
        deadline_ms: 3_600_000,
    };
    store::Plan {
        name: text("careful"),
        waves: vec![wave],
        on_stop: text("roll-back-wave"),
        interleave: true,
        drain_timeout_ms: None,
        urgent: true,
        source: text("git"),
    }
}

#[test]
fn plans_are_frozen() {
    frozen("plan", &plan());
}

#[test]
#[expect(clippy::too_many_lines, reason = "it sets every field")]
fn rollouts_are_frozen() {
    let progress = store::RoleProgress {
        role: text("agent"),
        wave_ends: vec![1, 300],
        open_waves: 2,
        soaked_ms: 41,
        done: true,
        members: 300,
        open_ms: 42,
        forgiven: vec![0, 2],
        wave_specs: vec![0, 1],
        continue_at: 1,
        quiet_ms: 43,
        outcomes: 299,
        forgiven_loops: vec![],
        forgiven_spreading: vec![],
        way_back: 0,
        forgiven_drifted: vec![],
        accepted_untested: false,
        lost: vec![],
    };
    let rollout = store::Rollout {
        train: None,
        restart: None,
        beside: String::new(),
        updates_target: false,
        replaced: vec![],
        parent: String::new(),
        overlay: None,
        id: text("r1"),
        family: text("edge"),
        from: 3,
        to: 4,
        plan: Some(plan()),
        state: store::RolloutState::RollingBack.into(),
        cause: text("the gate did not pass"),
        actor: text("ana"),
        roles: vec![progress],
        preview: text("p1"),
        created_ms: 44,
        started_ms: 45,
        ended_ms: 46,
        prepared: true,
        opening_epoch: 1_000,
        roll_back: Some(store::RollBack {
            all: true,
            role: text("agent"),
            wave: 1,
            open_roles: texts(&["gateway"]),
            halted: false,
        }),
        stopped_by: text("rejected"),
        waiting: texts(&["approvals"]),
        inconclusive_ms: 47,
        ended_counts: vec![store::WaveCounts {
            role: text("agent"),
            wave: 1,
            members: vec![0, 1, 300],
        }],
        back: true,
        stopped_errors: vec![store::ErrorGroup {
            kind: text("rejected"),
            error: text("unknown processor"),
            agents: 2,
            examples: vec![vec![1; 16], vec![2; 16]],
        }],
        supersedes: text("r0"),
        continues: true,
        debt: Some(store::Debt {
            actor: text("ana"),
            reason: text("outage"),
            missing: text("1 approval"),
            reviewed_by: text("ben"),
            reviewed_ms: 48,
            note: text("fine"),
        }),
        answers: vec![store::PersonAnswer {
            role: text("agent"),
            wave: 1,
            who: text("oncall"),
            by: text("cleo"),
            pass: true,
            at_ms: 49,
            reason: text("looks good"),
        }],
        reach: 300,
        window: Some(store::Window {
            p50_ms: 51,
            p99_ms: 52,
            last_ms: 53,
            converged: 298,
            open: 2,
            last: vec![3; 16],
        }),
        approvals: 2,
        start_key: text("k1"),
        takes_from: vec![],
        failures_since: 0,
        held_by_person: false,
        first_epoch: 0,
        way_back: 0,
        late: 0,
        absent: 0,
        departures_since_ms: 0,
        queue_loss: None,
        flow_by_default: false,
        restart_risks: vec![],
        checks_leaks: false,
        samples: vec![],
        members_by_partition: vec![],
        skipped_regions: vec![],
        overrides: vec![],
        causes: vec![],
    };
    frozen("rollout", &rollout);
}

#[test]
fn the_causes_of_a_rollout_are_frozen() {
    let cause = proto::api::Reason {
        kind: proto::api::ReasonKind::Failures.into(),
        message: text("m"),
        role: text("a"),
        wave: 1,
        agents: 2,
        ..Default::default()
    };
    let rollout = store::Rollout {
        causes: vec![cause.encode_to_vec()],
        ..store::Rollout::default()
    };
    frozen("rollout-causes", &rollout);
}

#[test]
fn since_when_failures_count_in_a_rollout_is_frozen() {
    let rollout = store::Rollout {
        id: text("r1"),
        failures_since: 900,
        ..store::Rollout::default()
    };
    frozen("rollout-failures-since", &rollout);
}

#[test]
fn the_first_of_rollouts_that_replace_each_other_is_frozen() {
    let rollout = store::Rollout {
        id: text("r1"),
        first_epoch: 800,
        ..store::Rollout::default()
    };
    frozen("rollout-first-epoch", &rollout);
}

#[test]
fn a_way_back_that_was_halted_is_frozen() {
    let rollout = store::Rollout {
        id: text("r1"),
        roll_back: Some(store::RollBack {
            halted: true,
            ..store::RollBack::default()
        }),
        ..store::Rollout::default()
    };
    frozen("rollout-halted-way-back", &rollout);
}

#[test]
fn where_a_replaced_way_back_was_leading_and_who_came_late_are_frozen() {
    let rollout = store::Rollout {
        id: text("r1"),
        way_back: 3,
        late: 12,
        ..store::Rollout::default()
    };
    frozen("rollout-way-back", &rollout);
}

#[test]
fn telemetry_settings_and_wave_samples_are_frozen() {
    let telemetry = store::Telemetry {
        interval_ms: 1,
        endpoint: text("e"),
        token_env: text("t"),
        ca_file: text("a"),
        cert_file: text("c"),
        key_file: text("k"),
        may_drop: [(text("r"), 2)].into(),
        errors: false,
        bytes: false,
        no_bytes: false,
    };
    let settings = store::FamilySettings {
        telemetry: Some(telemetry),
        ..store::FamilySettings::default()
    };
    frozen("family-settings-telemetry", &settings);
    let baseline = store::Baseline {
        started_ms: 1,
        cpu_cores: 2.0,
        rss_bytes: 3.0,
        accepted: 4.0,
        sent: 5.0,
        failed: 6.0,
        queue_fill: 7.0,
        items: 8.0,
        lag: 9,
        steady: true,
        stalled: 0,
    };
    let agent = |uid, baseline| {
        vec![store::SampledAgent {
            balance: None,
            norms: vec![],
            exporters: vec![],
            addresses: vec![],
            host: String::new(),
            receives_otlp: false,
            known_losses: Default::default(),
            uid: vec![uid],
            baseline,
        }]
    };
    let sample = store::WaveSample {
        opened_ms: 0,
        drops_accepted: false,
        accepted_differences: vec![],
        role: text("r"),
        wave: 1,
        members: agent(1, Some(baseline)),
        control: agent(2, None),
        control_updated: true,
        evidence: vec![3],
        flow_accepted: true,
        resources_accepted: true,
        leaks_accepted: false,
        passed: false,
    };
    let rollout = store::Rollout {
        flow_by_default: true,
        samples: vec![sample],
        ..store::Rollout::default()
    };
    frozen("rollout-samples", &rollout);
}

#[test]
fn previews_are_frozen() {
    let preview = store::Preview {
        id: text("p1"),
        family: text("edge"),
        revision: 4,
        revision_hash: vec![1; 32],
        created_ms: 61,
        diff_groups: vec![vec![2; 32]],
        members: vec![vec![1; 16], vec![2; 16]],
        takeovers: texts(&["12 agents from family web"]),
        conflicts: texts(&["host-17"]),
        plan_hash: vec![3; 32],
        parts: 2,
        shown: vec![],
    };
    frozen("preview", &preview);
    let shown = store::Preview {
        shown: vec![0x0a, 2, b'p', b'1'],
        ..store::Preview::default()
    };
    frozen("preview-shown", &shown);
}

#[test]
fn tokens_are_frozen() {
    let token = store::Token {
        name: text("fleet"),
        secret_hash: vec![1; 32],
        labels: map([("env", "prod"), ("team", "pay")]),
        kind: text("operator"),
        role: text("approver"),
        created_ms: 71,
        expires_ms: 72,
        revoked_ms: 73,
        created_by: text("ana"),
        ..store::Token::default()
    };
    frozen("token", &token);
}

#[test]
fn rotations_bindings_and_deletion_approvals_are_frozen() {
    let token = store::Token {
        retired: vec![store::RetiredSecret {
            hash: vec![7],
            expires_ms: 2,
        }],
        rotated_ms: 3,
        rotated_once: text("k"),
        ..store::Token::default()
    };
    frozen("token-rotated", &token);
    frozen(
        "request-binding",
        &store::RequestBinding {
            fingerprint: vec![7],
        },
    );
    let family = store::Family {
        deletion_approvals: vec![store::DeletionApproval {
            by: text("a"),
            revision: 2,
            expires_ms: 3,
        }],
        ..store::Family::default()
    };
    frozen("family-deletion-approvals", &family);
    let node = store::ClusterNode {
        requires_tokens: true,
        ..store::ClusterNode::default()
    };
    frozen("cluster-node-requires-tokens", &node);
}

#[test]
fn by_which_call_a_token_was_made_is_frozen() {
    let token = store::Token {
        name: text("fleet"),
        created_once: text("0196"),
        ..store::Token::default()
    };
    frozen("token-created-once", &token);
}

#[test]
fn caveats_rotators_takeovers_and_inherited_pins_are_frozen() {
    let approval = store::Approval {
        caveat: text("a"),
        ..store::Approval::default()
    };
    frozen("approval-caveat", &approval);
    let token = store::Token {
        rotations: vec![store::Rotation {
            by: text("a"),
            at_ms: 2,
        }],
        ..store::Token::default()
    };
    frozen("token-rotations", &token);
    let rollout = store::Rollout {
        takes_from: texts(&["a"]),
        ..store::Rollout::default()
    };
    frozen("rollout-takes-from", &rollout);
    let pin = store::Pin {
        predecessors: vec![vec![7]],
        ..store::Pin::default()
    };
    frozen("pin-predecessors", &pin);
}

#[test]
fn freezes_pins_budgets_and_sources_are_frozen() {
    let freeze = store::Freeze {
        name: text("xmas"),
        reason: text("shop"),
        from_ms: 81,
        until_ms: 82,
        families: texts(&["edge", "web"]),
        created_by: text("ana"),
        created_ms: 83,
        weekly: None,
    };
    frozen("freeze", &freeze);
    let pin = store::Pin {
        earlier_forms: vec![],
        name: text("old-kernel"),
        family: text("edge"),
        uid: vec![1; 16],
        selector: text("kernel = 4"),
        revision: 3,
        reason: text("crashes"),
        owner: text("ben"),
        until_ms: 84,
        created_by: text("ana"),
        created_ms: 85,
        ended: true,
        predecessors: vec![],
    };
    frozen("pin", &pin);
    let budget = store::Budget {
        label: text("zone"),
        size: Some(percent(25_000)),
        urgent: Some(count(50)),
        source: text("git"),
    };
    frozen("budget", &budget);
    let source = store::Source {
        name: text("git"),
        plan: text("careful"),
        commit: text("abc123"),
        applied_ms: 86,
        applied_by: text("ci"),
        appliers: vec![],
        commits: vec![],
    };
    frozen("source", &source);
    let bound = store::Source {
        name: text("git"),
        appliers: texts(&["ci", "release"]),
        ..store::Source::default()
    };
    frozen("source-bound", &bound);
}

#[test]
fn what_a_cluster_is_is_frozen() {
    let identity = store::Identity {
        id: (1..=16).collect(),
        incarnation: 2,
        restored_from: vec![2; 16],
        backup_ms: 92,
        restored_ms: 93,
        explicit_layout: false,
    };
    frozen("identity", &identity);
}

#[test]
fn nodes_of_a_cluster_are_frozen() {
    let node = store::ClusterNode {
        replaced_by: 0,
        id: 3,
        address: text("10.0.0.3:4322"),
        disk: (1..=16).collect(),
        joined_ms: 91,
        version: text("0.1.0"),
        removed: true,
        gone: false,
        differs: vec![],
        disputed: vec![],
        requires_tokens: false,
        placement: None,
        settings: Default::default(),
    };
    frozen("cluster-node", &node);
    let gone = store::ClusterNode { gone: true, ..node };
    frozen("cluster-node-gone", &gone);
    let differs = store::ClusterNode {
        differs: vec![0, 3],
        ..store::ClusterNode::default()
    };
    frozen("cluster-node-differs", &differs);
    let disputed = store::ClusterNode {
        disputed: vec![0, 3],
        ..store::ClusterNode::default()
    };
    frozen("cluster-node-disputed", &disputed);
}

#[test]
fn regions_and_placement_are_frozen() {
    let identity = store::Identity {
        explicit_layout: true,
        ..store::Identity::default()
    };
    frozen("identity-explicit-layout", &identity);
    let placement = store::Placement {
        region: text("eu"),
        zone: text("a"),
        control_only: true,
        partitions: 16,
        replication_factor: 5,
    };
    let node = store::ClusterNode {
        placement: Some(placement),
        ..store::ClusterNode::default()
    };
    frozen("cluster-node-placement", &node);
    let region = store::Region {
        name: text("eu"),
        first_partition: 8,
        partitions: 1,
        replication_factor: 3,
        initial_voters: vec![store::InitialVoters {
            nodes: vec![4, 5, 6],
        }],
        abandoned_ms: 0,
    };
    frozen("region", &region);
}

/// Each word of this enum behind its number.
fn numbered<E: TryFrom<i32>>(word: impl Fn(&E) -> &'static str) -> Vec<String> {
    let words = (0..100).filter_map(|number| Some((number, E::try_from(number).ok()?)));
    words
        .map(|(number, value)| format!("{number} {}", word(&value)))
        .collect()
}

/// Lines are added to that file, and never changed.
#[test]
fn the_numbers_of_stored_words_are_frozen() {
    let all = [
        numbered(store::Link::as_str_name),
        numbered(store::ConfigState::as_str_name),
        numbered(store::DeliveryState::as_str_name),
        numbered(store::Match::as_str_name),
        numbered(store::BodyKind::as_str_name),
        numbered(store::RevisionState::as_str_name),
        numbered(store::RolloutState::as_str_name),
    ]
    .concat()
    .join("\n");
    assert_eq!(all, include_str!("frozen/words.txt").trim_end(), "{all}");
}
