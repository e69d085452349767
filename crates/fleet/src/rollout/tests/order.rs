//! Role order, rollbacks, and rollouts that continue a superseded one.

use super::*;

#[test]
fn interleaved_roles_advance_wave_by_wave_and_a_rollback_reverses_them() {
    let mut r = rollout(vec![
        role("gateway", &[], &[1, 2], 2),
        role("agent", &["gateway"], &[1, 10], 0),
    ]);
    let observed = seen(
        "gateway",
        vec![
            counts(&[(Bucket::Converged, 1)]),
            counts(&[(Bucket::Applying, 1)]),
        ],
    );
    assert_eq!(plan(&r, &observed, 0).steps, []);
    r.plan.interleave = true;
    let first = Step::OpenWave {
        role: "agent".into(),
        wave: 0,
    };
    assert_eq!(plan(&r, &observed, 0).steps, [first]);
    r.plan.interleave = false;
    r.direction = Direction::Back;
    let order: Vec<_> = r.in_order().into_iter().map(|r| r.name.clone()).collect();
    assert_eq!(order, ["agent", "gateway"]);
}

/// The relays between gateways and agents do not change, so they have no waves.
fn relayed(gateways: u32, agents: u32) -> Rollout {
    rollout(vec![
        role("gateway", &[], &[2], gateways),
        role("relay", &["gateway"], &[], 0),
        role("agent", &["relay"], &[2], agents),
    ])
}

#[test]
fn a_role_waits_for_its_predecessors_through_an_unchanged_role() {
    let mut r = relayed(1, 0);
    let observed = seen("gateway", vec![counts(&[(Bucket::Applying, 2)])]);
    let next = plan(&r, &observed, 500);
    assert_eq!(next.steps, []);
    let waits = waits_for_gateways();
    assert!(next.waiting.contains(&waits), "{:?}", next.waiting);
    let shown = schedule(&r).to_string();
    assert!(
        shown.contains("agent wave 1/1: 2 agents") && shown.contains(", after gateway\n"),
        "{shown}"
    );
    r.direction = Direction::Back;
    let last = r.roles.iter().find(|role| role.name == "gateway").unwrap();
    assert!(r.before(last).iter().any(|before| before.name == "agent"));
}

#[test]
fn gateways_roll_back_only_after_failed_agents_have() {
    let mut r = relayed(1, 1);
    r.state = State::RollingBack;
    let open = |roles: &[&str]| Rollback {
        scope: Scope::All,
        open_roles: roles.iter().map(|role| (*role).to_owned()).collect(),
        halted: false,
    };
    let opens = |role: &str| Step::OpenRollback { role: role.into() };
    let gateways = counts(&[(Bucket::Converged, 2)]);
    let agents = |bucket| {
        let agents = counts(&[(bucket, 2)]);
        seen("gateway", vec![gateways]).with("agent", vec![agents])
    };
    r.rollback = Some(open(&[]));
    let failed = agents(Bucket::Failed(Failure::Crashed));
    assert_eq!(
        plan(&r, &failed, 500).steps,
        [opens("agent"), opens("relay")]
    );
    r.rollback = Some(open(&["agent", "relay"]));
    let in_flight = agents(Bucket::PendingPickup);
    assert_eq!(plan(&r, &in_flight, 500).steps, []);
    let back = agents(Bucket::Returned);
    assert_eq!(plan(&r, &back, 500).steps, [opens("gateway")]);
}

#[test]
fn the_rollback_of_a_wave_opens_only_its_role() {
    let mut r = relayed(1, 1);
    r.state = State::RollingBack;
    let back = |open_roles: Vec<String>| Rollback {
        scope: Scope::Wave {
            role: "agent".into(),
            wave: 0,
        },
        open_roles,
        halted: false,
    };
    let returned = counts(&[(Bucket::Returned, 2)]);
    let observed = seen("gateway", vec![counts(&[(Bucket::Converged, 2)])]);
    let observed = observed.with("agent", vec![returned]);
    r.rollback = Some(back(vec![]));
    let role = "agent".to_owned();
    assert_eq!(
        plan(&r, &observed, 500).steps,
        [Step::OpenRollback { role }]
    );
    r.rollback = Some(back(vec!["agent".into()]));
    assert_eq!(
        plan(&r, &observed, 500).steps,
        [Step::FinishRollback(RollbackCounts {
            returned: 2,
            ..RollbackCounts::default()
        })]
    );
    // A member that fails to roll back does not block the rollback, and is not reported as rolled back.
    let failed = counts(&[
        (Bucket::Returned, 1),
        (Bucket::Failed(Failure::NoAnswer), 1),
    ]);
    let observed = observed.with("agent", vec![failed]);
    let finished = plan(&r, &observed, 500);
    let cause = "1 agent is on the previous config again. 1 agent failed to roll back";
    assert_eq!(r.apply(&finished)[0].cause, cause);
}

#[test]
fn resuming_a_halted_rollback_continues_it_and_accepts_no_failures() {
    let observed = seen(
        "agent",
        vec![counts(&[(Bucket::Failed(Failure::Crashed), 2)])],
    );
    for halt in [
        |r: &mut Rollout| r.set(State::Halted, "by anna"),
        |r: &mut Rollout| r.hold(r.state.restored()?, "restored"),
    ] {
        let mut r = rollout(vec![role("agent", &[], &[2, 9], 2)]);
        let wave = Scope::Wave {
            role: "agent".into(),
            wave: 1,
        };
        r.rollback(wave, "crashed").unwrap();
        halt(&mut r).unwrap();
        let resumed = r.resume(Some(&observed), "by anna").unwrap();
        assert_eq!(resumed.to, State::RollingBack);
        assert_eq!(r.roles[0].accepted, []);
        // Once the wave is rolled back, resuming continues the rollout.
        let finished = Plan {
            steps: vec![Step::FinishRollback(RollbackCounts::default())],
            ..Plan::default()
        };
        assert_eq!(r.apply(&finished)[0].to, State::Halted);
        assert_eq!(
            r.resume(Some(&observed), "by anna").unwrap().to,
            State::Running
        );
        assert_eq!(r.rollback, None);
    }
}

/// Gateways in zones a, b and c, one wave each; agents in a and c only.
fn zoned() -> Rollout {
    let mut r = rollout(vec![
        role("gateway", &[], &[2, 4, 6], 2),
        role("agent", &["gateway"], &[5, 10], 1),
    ]);
    let zone = |zone: &str| WaveSpec {
        zone: Some(zone.into()),
        ..WaveSpec::default()
    };
    r.plan = PlanSpec::of(vec![zone("a"), zone("b"), zone("c"), WaveSpec::default()]);
    r.plan.interleave = true;
    r.roles[0].wave_specs = vec![0, 1, 2];
    r.roles[1].wave_specs = vec![0, 2];
    r
}

#[test]
fn a_role_that_leaves_a_zone_out_does_not_overtake_the_gateways_of_the_next() {
    let mut r = zoned();
    let converged = |role: &str, waves: &[u64]| {
        let waves = waves.iter().map(|n| counts(&[(Bucket::Converged, *n)]));
        (role.to_owned(), waves.collect::<Vec<_>>())
    };
    let mut observed = seen("gateway", converged("gateway", &[2, 2, 0]).1);
    observed = observed.with("agent", converged("agent", &[5, 0]).1);
    r.plan.waves[1].soak_ms = 60_000;
    let next = plan(&r, &observed, 0);
    assert_eq!(next.steps, [], "gateways of c have not gone");
    let reason = Waiting::EarlierWave {
        name: "gateway".into(),
        earlier_wave: 3,
    };
    assert!(next.waiting.contains(&Located::role("agent", reason)));
    let shown = schedule(&r).to_string();
    assert!(
        shown.contains("agent wave 2/2: 5 agents, after gateway wave 3"),
        "{shown}"
    );
    assert!(
        shown.find("gateway wave 3/3") < shown.find("agent wave 2/2"),
        "{shown}"
    );
}

#[test]
fn interleaving_is_refused_where_a_wave_would_go_before_gateways_that_it_may_use() {
    let late = |before: &Role, from: usize, spec: &WaveSpec, _: (&Role, u32)| {
        let zones = ["a", "b", "c"].iter().skip(from);
        let taken = zones.filter(|zone| spec.zone.as_deref().is_none_or(|z| z == **zone));
        before.wave_size(0) * taken.count() as u64
    };
    let mut r = zoned();
    assert_eq!(r.check_interleaving(late), Ok(()));
    r.plan.waves[0].zone = None;
    assert_eq!(
        r.check_interleaving(late).unwrap_err().to_string(),
        "the plan interleaves roles, but wave 1 of role agent would go before 4 members of role gateway in its part of the fleet: give each wave a zone or selector that covers both its agents and their gateways, or remove `interleave`"
    );
    r.plan.interleave = false;
    assert_eq!(r.check_interleaving(late), Ok(()));
}

#[test]
fn the_schedule_shows_the_order_before_anything_starts() {
    let mut r = rollout(vec![
        role("gateway", &[], &[1, 4], 0),
        role("agent", &["gateway"], &[1, 10, 100], 0),
    ]);
    r.plan = PlanSpec::of(vec![
        WaveSpec::of(Size::Count(1), 60_000),
        WaveSpec::of(Size::Percent(10_000), 120_000),
        WaveSpec::of(Size::Percent(WHOLE), 0),
    ]);
    assert_eq!(
        schedule(&r).to_string(),
        "1. gateway wave 1/2: 1 agent, soak 1m\n\
         2. gateway wave 2/2: 3 agents\n\
         3. agent wave 1/3: 1 agent, soak 1m, after gateway\n\
         4. agent wave 2/3: 9 agents, soak 2m\n\
         5. agent wave 3/3: 90 agents\n\
         rollback order: agent, then gateway"
    );
    r.plan.interleave = true;
    let lines = schedule(&r).to_string();
    assert!(lines.contains("2. agent wave 1/3: 1 agent, soak 1m, after gateway wave 1"));
    assert!(lines.contains("5. agent wave 3/3: 90 agents, after gateway wave 2"));
}

#[test]
fn a_rollback_has_its_own_status() {
    let mut r = rollout(vec![role("agent", &[], &[10], 1)]);
    assert_eq!(
        RollbackCounts::of(&r, &Observed::default()),
        RollbackCounts::default()
    );
    assert!(r.rollback(Scope::All, "no good").is_some());
    assert!(r.rollback(Scope::All, "again").is_none());
    let observed = seen(
        "agent",
        vec![counts(&[
            (Bucket::Returned, 4),
            (Bucket::Applying, 1),
            (Bucket::Failed(Failure::Rejected), 1),
            (Bucket::Deleted, 1),
            (Bucket::Waiting, 3),
        ])],
    );
    assert_eq!(
        RollbackCounts::of(&r, &observed),
        RollbackCounts {
            returned: 4,
            in_flight: 1,
            failed: 1,
            unreachable: 0,
            exceptions: 1,
            untouched: 3
        }
    );
}

#[test]
fn a_million_agents_are_planned_by_their_counts() {
    let mut million = role("agent", &[], &[1, 10_000, 100_000, 500_000, 1_000_000], 5);
    million.done = true;
    let waves = million
        .wave_ends
        .clone()
        .into_iter()
        .scan(0, |before, end| {
            let members = end - std::mem::replace(before, end);
            let mut of = [0; crate::bucket::ALL.len()];
            of[4] = members;
            Some(Counts::from_members(&of))
        });
    let observed = seen("agent", waves.collect());
    assert_eq!(
        observed.roles["agent"]
            .iter()
            .map(Counts::members)
            .sum::<u64>(),
        1_000_000
    );
    let r = rollout(vec![million]);
    assert_eq!(plan(&r, &observed, 500).steps, [Step::Complete]);
}

#[test]
fn a_continuing_rollout_opens_and_judges_the_reached_waves_together_after_its_canary() {
    let mut r = rollout(vec![role("agent", &[], &[1, 10, 50, 100], 0)]);
    r.roles[0].continue_at = 3;
    let shown = schedule(&r).to_string();
    assert!(shown.starts_with("1. agent wave 1/4: 1 agent"), "{shown}");
    assert!(
        shown.contains("2. agent waves 2 to 3/4 together: 49 agents"),
        "{shown}"
    );
    assert!(shown.contains("3. agent wave 4/4: 50 agents"), "{shown}");

    let opens = |wave| Step::OpenWave {
        role: "agent".into(),
        wave,
    };
    let of = |bucket, members| counts(&[(bucket, members)]);
    let empty = Counts::default();
    let canary = of(Bucket::Applying, 1);
    let observed = seen("agent", vec![canary, empty, empty, empty]);
    let next = plan(&r, &observed, 0);
    assert_eq!(next.steps, [opens(0)]);
    r.apply(&next);
    r.roles[0].soaked_ms = 600_000;
    assert_eq!(plan(&r, &observed, 0).steps, []);

    let canary = of(Bucket::Converged, 1);
    let observed = seen("agent", vec![canary, empty, empty, empty]);
    let next = plan(&r, &observed, 0);
    assert_eq!(next.steps, [opens(2)]);
    r.apply(&next);
    r.roles[0].soaked_ms = 600_000;
    let behind = seen(
        "agent",
        vec![
            canary,
            of(Bucket::Applying, 9),
            of(Bucket::Converged, 40),
            empty,
        ],
    );
    assert_eq!(plan(&r, &behind, 0).steps, []);
    let there = seen(
        "agent",
        vec![
            canary,
            of(Bucket::Converged, 9),
            of(Bucket::Converged, 40),
            empty,
        ],
    );
    assert_eq!(plan(&r, &there, 0).steps, [opens(3)]);
}

#[test]
fn a_restored_rollout_is_halted_and_one_that_has_ended_stays_so() {
    for state in [
        State::Planned,
        State::AwaitingApproval,
        State::Running,
        State::Paused,
        State::RollingBack,
    ] {
        assert_eq!(state.restored(), Some(State::Halted));
        assert!(state.can_move_to(State::Halted));
    }
    assert_eq!(State::Completed.restored(), None);
}

#[test]
fn a_rollout_blocked_by_pins_is_refused_with_the_pinned_count() {
    let with = |agents: Vec<u64>| {
        rollout(vec![
            role("gateway", &[], &[], 0),
            role("agent", &["gateway"], &agents, 0),
        ])
    };
    let held = |r: &Rollout, role: &str, n| {
        let held = r.check_pins(|of| if of.name == role { n } else { 0 });
        held.unwrap_err().to_string()
    };
    assert_eq!(
        held(&with(vec![]), "agent", 3),
        "every agent that would change is pinned (3 agents): end the pins first (`muster pin list`)"
    );
    let dependent = with(vec![1, 10]);
    assert_eq!(
        held(&dependent, "gateway", 1),
        "pins hold all of role gateway that would change (1 agent), and role agent relies on it: end them first (`muster \
         pin list`), or leave role gateway as it is"
    );
    assert_eq!(dependent.check_pins(|_| 0), Ok(()));
}
