use super::*;

fn at(at_ms: u64, kind: &str, from: &str, detail: &str) -> Transition {
    Transition {
        hash: vec![],
        at_ms,
        kind: kind.to_owned(),
        from: from.to_owned(),
        to: kind.to_owned(),
        detail: detail.to_owned(),
    }
}

/// Registers at 100, applies revision 1 at 130, fails revision 2 at 230, reverts at 240 and is lost at 300.
fn sample_history() -> Vec<Transition> {
    vec![
        at(100, "healthy", "", ""),
        at(100, "connected", "", "10.0.0.1:9"),
        at(110, "offered", "", "aaaaaaaaaaaa web/agent r1"),
        at(120, "applying", "offered", "aaaaaaaaaaaa "),
        at(130, "applied", "applying", "aaaaaaaaaaaa "),
        at(200, "labelled", "", "env=prod"),
        at(210, "offered", "", "bbbbbbbbbbbb web/agent r2"),
        at(220, "unhealthy", "healthy", "exit code 1"),
        at(230, "failed", "offered", "bbbbbbbbbbbb bad exporter"),
        at(240, "rolled back by the agent", "failed", "bbbbbbbbbbbb "),
        at(250, "healthy", "unhealthy", ""),
        at(300, "lost", "connected", "silent"),
    ]
}

fn now() -> Current {
    Current {
        first_seen_ms: 100,
        link: "lost".into(),
        health: "healthy".into(),
        offer: Offer {
            hash: "bbbbbbbbbbbb".into(),
            family: "web".into(),
            role: "agent".into(),
            revision: 2,
            state: "rolled back by the agent".into(),
            since_ms: 240,
        },
    }
}

fn line(agent: &AgentAt) -> String {
    let ran = match agent.ran.as_str() {
        "" => String::new(),
        ran => format!(", ran {ran}"),
    };
    format!(
        "{}, {}, {}/{} r{} {} since {}{ran}{}",
        agent.link,
        agent.health,
        agent.family,
        agent.role,
        agent.revision,
        agent.state,
        agent.since_ms,
        if agent.note.is_empty() {
            String::new()
        } else {
            format!(" ({})", agent.note)
        }
    )
}

fn line_at(history: &[Transition], kept_from_ms: u64, at_ms: u64) -> String {
    line(&replay(history, Some(&now()), kept_from_ms, at_ms))
}

#[test]
fn the_state_at_a_time_follows_from_the_earlier_transitions() {
    let expected = [
        (105, "connected, healthy, / r0  since 0"),
        (110, "connected, healthy, web/agent r1 offered since 110"),
        (205, "connected, healthy, web/agent r1 applied since 130"),
        (
            235,
            "connected, unhealthy, web/agent r2 failed since 230, ran web/agent r1",
        ),
        (
            299,
            "connected, healthy, web/agent r2 rolled back by the agent since 240, ran web/agent r1",
        ),
        (
            900,
            "lost, healthy, web/agent r2 rolled back by the agent since 240, ran web/agent r1",
        ),
    ];
    for (at_ms, line) in expected {
        assert_eq!(line_at(&sample_history(), 0, at_ms), line, "at {at_ms}");
    }
    let agent = replay(&sample_history(), Some(&now()), 0, 205);
    assert_eq!(agent.delivery_hash, "aaaaaaaaaaaa");
}

#[test]
fn a_stopped_collector_is_shown_as_stopped() {
    let stop = stop_delivery();
    let mut history = sample_history();
    history.push(at(400, "offered", "", &format!("{stop} web/agent r0")));
    history.push(at(410, "applied", "offered", &format!("{stop} ")));
    let then = replay(&history, None, 0, 500);
    assert_eq!((then.state.as_str(), then.since_ms), ("stopped", 410));
}

#[test]
fn before_it_registered_there_is_nothing() {
    assert_eq!(
        replay(&sample_history(), Some(&now()), 0, 99),
        with_note(NOT_REGISTERED)
    );
    assert_eq!(
        replay(&sample_history(), None, 0, 99),
        with_note(NOT_REGISTERED)
    );
}

#[test]
fn an_agent_that_did_not_change_is_known_though_its_history_is_pruned() {
    let line = "lost, healthy, web/agent r2 rolled back by the agent since 240";
    assert_eq!(line_at(&[], 1000, 1500), line);
}

#[test]
fn pruned_state_is_inferred_from_later_transitions() {
    let pruned = &sample_history()[8..];
    let expected = "connected, unhealthy, web/agent r2 offered since 0";
    assert_eq!(line_at(pruned, 225, 226), expected);
    let expected = "connected, unhealthy, web/agent r2 failed since 230";
    assert_eq!(line_at(pruned, 225, 235), expected);
}

#[test]
fn state_before_the_kept_history_is_not_guessed() {
    let pruned = &sample_history()[6..];
    assert_eq!(replay(pruned, Some(&now()), 500, 150), with_note(TOO_OLD));
    // All later transitions are kept, but none says which config it ran before them.
    let agent = replay(pruned, Some(&now()), 150, 150);
    assert_eq!(
        line(&agent),
        "connected, healthy, / r0  since 0 (older than what is kept)"
    );
    assert_eq!(replay(pruned, None, 500, 150), with_note(TOO_OLD));
}

#[test]
fn a_forgotten_agent_is_known_up_to_then() {
    let mut history = sample_history();
    history.push(at(400, "forgotten", "", "alice"));
    let was = line(&replay(&history, None, 0, 399));
    assert_eq!(
        was,
        "lost, healthy, web/agent r2 rolled back by the agent since 240, ran web/agent r1"
    );
    assert_eq!(replay(&history, None, 0, 400), with_note(FORGOTTEN));
    history.push(at(500, "healthy", "", ""));
    history.push(at(500, "connected", "", "10.0.0.1:9"));
    let back = Current {
        first_seen_ms: 500,
        ..now()
    };
    let again = line(&replay(&history, Some(&back), 0, 510));
    assert_eq!(again, "connected, healthy, / r0  since 0");
    assert_eq!(replay(&history, Some(&back), 0, 450), with_note(FORGOTTEN));
}

#[test]
fn adopted_repeated_and_retried_deliveries_are_understood() {
    let mut history = sample_history();
    history.push(at(310, "retry ordered", "", "alice"));
    assert_eq!(
        line_at(&history, 0, 310),
        "lost, healthy, web/agent r2 withdrawn since 310, ran web/agent r1"
    );
    history.push(at(320, "adopted", "", "cccccccccccc web/agent r3"));
    history.push(at(
        330,
        "offered",
        "",
        "cccccccccccc web/agent r3, once more, since it drifted",
    ));
    assert_eq!(
        line_at(&history, 0, 325),
        "lost, healthy, web/agent r3 applied since 320"
    );
    assert_eq!(
        line_at(&history, 0, 335),
        "lost, healthy, web/agent r3 offered since 330"
    );
}

#[test]
fn drift_is_shown_only_while_it_lasted() {
    let mut history = sample_history();
    history.push(at(320, "adopted", "", "cccccccccccc web/agent r3"));
    history.push(at(330, "drifted", "applied", "by its effective config"));
    history.push(at(340, "drift over", "drifted", "by its effective config"));
    let states = [325, 335, 345].map(|at| replay(&history, None, 0, at).state);
    assert_eq!(states, ["applied", "drifted", "applied"]);
}

#[test]
fn too_many_agents_are_refused_with_a_fix() {
    assert!(check_count(AGENTS_MAX).is_ok());
    let refused = check_count(AGENTS_MAX + 1).unwrap_err();
    assert!(refused.message().ends_with(": narrow the selector"));
}
