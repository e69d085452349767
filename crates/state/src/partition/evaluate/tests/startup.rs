//! A Supervisor that has connected, but has not composed its initial config yet.

use super::super::startup::STARTUP_TIMEOUT_MS;
use super::*;

fn starting() -> AgentToServer {
    AgentToServer {
        capabilities: full().capabilities
            | AgentCapabilities::ReportsHeartbeat as u64
            | AgentCapabilities::AcceptsRestartCommand as u64,
        health: Some(Default::default()),
        effective_config: runs("").effective_config,
        ..full()
    }
}

#[test]
fn the_offer_waits_for_a_report_on_the_collector() {
    let crashed = AgentToServer {
        health: Some(opamp::ComponentHealth {
            last_error: "exit code 1".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    for effective_config in [runs("").effective_config, None] {
        for report in [runs(EDITED), healthy(true), crashed.clone()] {
            let mut world = World::new();
            let first = world.send(AgentToServer {
                effective_config: effective_config.clone(),
                ..starting()
            });
            assert!(first.pending && !first.offers);
            assert!(!world.poll(1).offers);
            assert!(!world.send(starting()).offers, "a full-state report");
            assert!(world.send(report).offers);
        }
    }
}

#[test]
fn a_heartbeat_ends_the_wait_after_the_timeout() {
    for (elapsed_ms, offers) in [(STARTUP_TIMEOUT_MS - 1, false), (STARTUP_TIMEOUT_MS, true)] {
        let mut world = World::new();
        world.send(starting());
        // Each message advances the clock by a second.
        world.now_ms += elapsed_ms - 1000;
        assert_eq!(world.send(AgentToServer::default()).offers, offers);
    }
}

#[test]
fn an_agent_with_a_config_or_without_heartbeats_does_not_wait() {
    let composed = AgentToServer {
        effective_config: runs(EDITED).effective_config,
        ..starting()
    };
    let quiet = AgentToServer {
        capabilities: full().capabilities,
        ..starting()
    };
    for first in [composed, quiet] {
        assert!(World::new().send(first).offers);
    }
}

#[test]
fn lost_storage_brings_one_offer_after_the_wait() {
    for before_restart in [applied(), healthy(true)] {
        let mut world = World::offered(false);
        world.send(before_restart);
        world.number = 0;
        let first = world.send(starting());
        assert!(first.pending && !first.offers);
        assert!(world.send(runs(EDITED)).offers);
        assert!(!world.send(healthy(true)).offers);
        assert_eq!(world.delivery().restarted_ms.len(), 1);
    }
}

#[test]
fn a_restart_command_waits_too() {
    let restarts = |it: &Evaluation| it.replies.iter().any(|reply| reply.command.is_some());
    let mut world = World::offered(false);
    world.send(applied());
    world.stored.as_mut().unwrap().1.restart_pending = true;
    world.number = 0;
    let first = world.send(AgentToServer {
        remote_config_status: applied().remote_config_status,
        ..starting()
    });
    assert!(first.pending && !restarts(&first));
    assert!(restarts(&world.send(healthy(true))));
}

#[test]
fn a_duplicate_uid_does_not_hold_a_restart_command_forever() {
    let mut world = World::new();
    world.send(starting());
    let agent = &mut world.stored.as_mut().unwrap().1;
    (agent.duplicate, agent.restart_pending) = (true, true);
    let evaluation = world.send(healthy(true));
    assert!(evaluation.replies.iter().any(|it| it.command.is_some()));
    assert!(!evaluation.offers);
}
