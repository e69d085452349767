use api::fleet_summary::{ConditionCount, DeliveryCount};
use api::group_agents_response::Group;

use super::*;

/// The level of the first claim, and where it leads.
fn lead(claims: &[Claim]) -> String {
    let first = &claims[0];
    let place = format!(
        "{:?} {:?} {}{}",
        first.level(),
        first.subject(),
        first.state,
        first.rollout
    );
    place.trim_end().to_owned()
}

fn summary(condition: &str, delivery: &[DeliveryState]) -> api::FleetSummary {
    let count = |state: &DeliveryState| DeliveryCount {
        state: (*state).into(),
        agents: 2,
    };
    api::FleetSummary {
        conditions: vec![ConditionCount {
            filter: condition.into(),
            agents: 1,
        }],
        delivery: delivery.iter().map(count).collect(),
        ..Default::default()
    }
}

#[test]
fn what_runs_is_good_unless_an_agent_needs_an_operator_or_cannot_be_read() {
    let well = Group {
        value: "connected".into(),
        agents: 3,
        connected: 3,
        healthy: 3,
        ..Group::default()
    };
    let absent = |value: &str| Group {
        value: value.into(),
        agents: 1,
        ..Group::default()
    };

    for (groups, condition, missing, expected) in [
        (
            vec![well.clone(), absent("left")],
            "local config",
            0,
            "Ok Agents healthy",
        ),
        (
            vec![well.clone(), absent("lost")],
            "late",
            0,
            "Warning Agents lost",
        ),
        (
            vec![Group {
                healthy: 2,
                ..well.clone()
            }],
            "late",
            0,
            "Error Agents unhealthy",
        ),
        (
            vec![Group {
                failed: 1,
                ..well.clone()
            }],
            "late",
            0,
            "Error Agents failing",
        ),
        (
            vec![Group {
                drifted: 1,
                ..well.clone()
            }],
            "late",
            0,
            "Warning Agents drifted",
        ),
        (
            vec![well.clone()],
            "restart loop",
            0,
            "Warning Agents restart loop",
        ),
        (vec![well.clone()], "backlog", 0, "Ok Agents healthy"),
        (vec![well.clone()], "late", 1, "Warning Coverage"),
        (vec![absent("lost")], "late", 0, "Error Agents lost"),
        (vec![], "late", 0, "Info Connect"),
    ] {
        let links = api::GroupAgentsResponse {
            groups,
            ..Default::default()
        };
        assert_eq!(
            lead(&what_runs(&links, &summary(condition, &[]), missing)),
            expected
        );
    }

    let partial = api::GroupAgentsResponse {
        groups: vec![well],
        unreadable: vec![Default::default()],
        ..Default::default()
    };
    assert_eq!(
        lead(&what_runs(&partial, &summary("late", &[]), 0)),
        "Warning Agents"
    );
}

fn map(measured: u64) -> api::FlowMap {
    let node = |kind: FlowNodeKind| api::FlowNode {
        kind: kind.into(),
        traffic: Some(api::FlowTraffic {
            agents: 2,
            measured,
            rates: vec![api::SignalRate {
                signal: "logs".into(),
                per_second: Some(5.0),
            }],
            ..Default::default()
        }),
        ..Default::default()
    };
    api::FlowMap {
        nodes: vec![node(FlowNodeKind::Source), node(FlowNodeKind::Destination)],
        ..Default::default()
    }
}

#[test]
fn data_flows_only_if_no_agent_has_a_problem_or_lacks_metrics() {
    use DeliveryState::{Backlog, Flowing, Idle, Unknown};
    for (condition, delivery, measured, expected) in [
        ("late", &[Flowing, Idle][..], 2, "Ok Flows"),
        (
            "exports nothing",
            &[Flowing],
            2,
            "Error Agents exports nothing",
        ),
        ("losing data", &[Flowing], 2, "Error Agents losing data"),
        ("backlog", &[Flowing], 2, "Warning Agents backlog"),
        (
            "source stopped",
            &[Flowing],
            2,
            "Warning Agents source stopped",
        ),
        ("late", &[Flowing, Unknown], 1, "Info Usage"),
        ("late", &[Idle], 2, "Info Flows"),
    ] {
        assert_eq!(
            lead(&is_flowing(&summary(condition, delivery), &map(measured))),
            expected
        );
    }

    let partial = api::FlowMap {
        unreadable: vec![Default::default()],
        ..map(2)
    };
    assert_eq!(
        lead(&is_flowing(&summary("late", &[Flowing]), &partial)),
        "Warning Agents"
    );

    // A rate alone is no good news.
    assert_eq!(
        is_flowing(&summary("backlog", &[Backlog]), &map(2)).len(),
        1
    );
}

#[test]
fn a_trouble_names_a_family_only_if_no_other_agent_has_it() {
    let totals = |family, troubled| {
        (
            Subject::new(family, None),
            Totals {
                troubled,
                ..Totals::default()
            },
        )
    };
    let all = BTreeMap::from([
        totals(None, [2, 3, 0]),
        totals(Some("a"), [0, 2, 0]),
        totals(Some("b"), [2, 0, 0]),
    ]);

    let found = DeliveryFilter::ALL.map(|it| only_family(&all, it.name()));
    assert_eq!(found, [Some("b"), None, None]);
}

#[test]
fn the_worst_verdict_or_violation_says_whether_it_is_protected() {
    use Protection::{Counted, Exempt, Exposed, Protected, Unknown};
    for (verdicts, removed, violating, unknown, expected) in [
        (&[Protected][..], false, 0, 0, "Ok Leaks"),
        (&[Protected, Exposed], false, 0, 0, "Error Leaks"),
        (&[Protected, Unknown], false, 0, 0, "Warning Leaks"),
        (&[], false, 0, 0, "Info Leaks"),
        (&[Counted], false, 0, 0, "Info Leaks"),
        (&[Exempt], false, 0, 0, "Info Leaks"),
        (&[Protected], true, 0, 0, "Info Leaks"),
        (&[Exposed], true, 0, 0, "Error Leaks"),
        (&[Protected], false, 1, 0, "Error Compliance"),
        (&[Protected], false, 0, 1, "Warning Compliance"),
    ] {
        let overlay = |protection: &Protection| api::OverlayLeaks {
            removed,
            verdict: Some(api::LeakVerdict {
                protection: (*protection).into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let leaks = api::Leaks {
            overlays: verdicts.iter().map(overlay).collect(),
            unreadable: vec![],
        };
        let compliance = api::Compliance {
            rules: vec!["mask".into()],
            agents: 2,
            compliant: 2 - violating - unknown,
            violating,
            unknown,
            ..Default::default()
        };
        assert_eq!(
            lead(&is_protected(&leaks, &compliance)),
            expected,
            "{verdicts:?}"
        );
    }
}

#[test]
fn a_replaced_pod_is_absent_from_compliance() {
    let compliance = api::Compliance {
        rules: vec!["mask".into()],
        agents: 115,
        compliant: 115,
        absent: 1,
        ..Default::default()
    };
    assert_eq!(rules(&compliance)[0].summary, "115 compliant now, 1 absent");
}

#[test]
fn the_rollout_that_needs_an_operator_leads_what_is_changing() {
    use RolloutState::{Halted, Paused, RollingBack, Running};
    for (states, failed, expected) in [
        (&[][..], 0, "Ok Rollouts"),
        (&[Running], 0, "Ok Rollouts 0"),
        (&[Running], 1, "Warning Rollouts 0"),
        (&[Running, RollingBack], 0, "Info Rollouts 1"),
        (&[Running, Paused], 0, "Warning Rollouts 1"),
        (&[Running, Paused, Halted], 0, "Error Rollouts 2"),
    ] {
        let rollout = |(id, state): (usize, &RolloutState)| api::Rollout {
            id: id.to_string(),
            rollout_state: (*state).into(),
            failed,
            ..Default::default()
        };
        let open = Vec::from_iter(states.iter().enumerate().map(rollout));
        assert_eq!(lead(&what_changes(&open)), expected);
    }
}

#[test]
fn a_family_is_healthy_only_if_all_of_its_agents_were_read() {
    let agents = FamilyAgents {
        connected: 3,
        ..Default::default()
    };
    let stopped = Totals {
        troubled: [0, 0, 1],
        ..Totals::default()
    };
    let unhealthy = FamilyAgents {
        unhealthy: 2,
        ..agents
    };

    let health = |agents, totals, unreadable| family_health(agents, totals, unreadable).summary;
    let partial = [Default::default()];
    assert_eq!(health(agents, None, &[]), "Healthy");
    assert_eq!(health(agents, None, &partial), "Not known");
    assert_eq!(
        health(agents, Some(&stopped), &partial),
        "1 agent with a stopped source"
    );
    assert_eq!(health(unhealthy, Some(&stopped), &[]), "2 agents unhealthy");
    assert_eq!(health(FamilyAgents::default(), None, &[]), "No agents");
}
