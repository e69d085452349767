//! Offers that wait for a backlog, and the account of what restarts drop.

use fleet::desired_state::{Rollback, Scope, SnapshotRollout};
use fleet::usage::exits::Failed;

use super::*;
use crate::inventory::queue_loss::Accounting;

const TIMEOUT_MS: u64 = 60_000;

/// What a collector's own metrics show.
#[derive(Default)]
pub(super) struct Collector {
    has_backlog: bool,
    exposure: Exposure,
    exit: Option<Failed>,
}

impl Queues for Collector {
    fn hold(&self, _: Uid, _: &store::Agent, _: &Desired) -> Option<Hold> {
        self.has_backlog.then(|| Hold {
            rollout: "ro-1".into(),
            timeout_ms: TIMEOUT_MS,
            until_ms: None,
        })
    }

    fn exposure(&self, _: Uid, _: &store::Agent) -> Exposure {
        self.exposure.clone()
    }

    fn may_repeat(&self, _: Uid, _: &store::Agent) -> bool {
        matches!(&self.exposure, Exposure::Measured { persistent, .. } if !persistent.is_empty())
    }

    fn exit(&self, _: Uid, _: u64) -> Option<Failed> {
        self.exit.clone()
    }
}

fn failed(process: u64, total: u64) -> Failed {
    Failed {
        process,
        total,
        by_exporter: vec![("otlp".into(), total)],
    }
}

fn measured(process: u64, total: u64) -> Exposure {
    Exposure::Measured {
        so_far: failed(process, total),
        persistent: vec![],
    }
}

fn started(start_time_unix_nano: u64) -> Option<opamp::ComponentHealth> {
    Some(opamp::ComponentHealth {
        healthy: true,
        start_time_unix_nano,
        ..Default::default()
    })
}

/// An agent that has registered in an open wave.
fn member(has_backlog: bool, exposure: Exposure) -> World {
    let rollout = SnapshotRollout {
        id: "ro-1".into(),
        from: None,
        rollback_target: None,
        to: RevisionNumber(1),
        back: false,
        replaced: vec![],
        running: true,
        open_waves: [("agent".into(), 1)].into(),
        rollback: None,
        passed: false,
        done: Default::default(),
        in_use: Default::default(),
        kept: Default::default(),
        opened: Epoch(1),
        since: Epoch(1),
        rolls_back: false,
        ended: false,
    };
    let mut world = World {
        rollout: Some(rollout),
        collector: Collector {
            has_backlog,
            exposure,
            exit: None,
        },
        ..World::new()
    };
    let first = world.send(AgentToServer {
        health: started(1),
        ..full()
    });
    assert_eq!((first.offers, first.pending), (!has_backlog, has_backlog));
    world
}

fn restart(world: &mut World, process: u64, exit: Option<Failed>) {
    world.collector.exit = exit;
    let applied = reports(&world.delivery().hash, RemoteConfigStatuses::Applied);
    world.send(AgentToServer {
        health: started(process),
        ..applied
    });
    world.collector.exit = None;
}

fn roll_back(world: &mut World) {
    let rollout = world.rollout.as_mut().unwrap();
    (rollout.running, rollout.rolls_back) = (false, true);
    rollout.rollback = Some(Rollback {
        scope: Scope::All,
        open_roles: vec!["agent".into()],
        halted: false,
    });
}

fn account(world: &World) -> (u64, Accounting) {
    let delivery = world.delivery();
    (
        delivery.loss.as_ref().unwrap().records,
        Accounting::of(&delivery),
    )
}

#[test]
fn an_offer_waits_without_further_writes_until_the_backlog_has_drained() {
    let mut world = member(true, Exposure::Nothing);
    let again = world.poll(1);
    assert!(!again.offers && again.entry.is_none());
    world.collector.has_backlog = false;
    assert!(world.poll(2).offers);
    assert_eq!(account(&world), (0, Accounting::Known));
}

#[test]
fn the_timeout_survives_a_failover_and_starts_again_after_a_pause() {
    for is_paused in [false, true] {
        let mut world = member(true, Exposure::Nothing);
        world.rollout.as_mut().unwrap().running = !is_paused;
        // Each report advances the clock by a second.
        (world.now_ms, world.led_ms) = (world.now_ms + TIMEOUT_MS - 2_000, 0);
        assert!(!world.poll(1).offers);
        world.rollout.as_mut().unwrap().running = true;
        assert_eq!(world.poll(2).offers, !is_paused);
    }
}

#[test]
fn a_rollback_adds_all_that_the_target_dropped_also_from_a_persistent_queue() {
    let mut world = member(false, measured(1, 500));
    assert_eq!(account(&world), (0, Accounting::Open));
    restart(&mut world, 2, Some(failed(1, 12_600)));
    assert_eq!(account(&world), (12_100, Accounting::Known));

    roll_back(&mut world);
    world.collector.exposure = Exposure::Measured {
        so_far: failed(2, 30),
        persistent: vec!["otlp".into()],
    };
    assert!(world.poll(1).offers);
    restart(&mut world, 3, Some(failed(2, 35)));
    assert_eq!(account(&world), (12_135, Accounting::MayRepeat));
}

#[test]
fn without_a_last_export_the_loss_is_unknown_unless_the_collector_still_runs() {
    assert_eq!(
        account(&member(false, Exposure::Unmeasured)),
        (0, Accounting::Unknown)
    );
    for (process, expected) in [(2, Accounting::Unknown), (1, Accounting::Known)] {
        let mut world = member(false, measured(1, 0));
        restart(&mut world, process, None);
        assert_eq!(account(&world), (0, Accounting::Due));
        world.now_ms += 5_000;
        world.poll(1);
        assert_eq!(account(&world), (0, expected));
    }
}

#[test]
fn a_rollback_adds_what_a_target_dropped_while_it_was_still_applying() {
    let mut world = member(false, measured(1, 0));
    world.collector.exit = Some(failed(1, 0));
    world.send(reports(
        &world.delivery().hash,
        RemoteConfigStatuses::Applying,
    ));
    (world.collector.exit, world.collector.exposure) = (None, measured(2, 30));
    roll_back(&mut world);
    assert!(world.poll(1).offers);
    restart(&mut world, 3, Some(failed(2, 35)));
    assert_eq!(account(&world), (35, Accounting::Known));
}
