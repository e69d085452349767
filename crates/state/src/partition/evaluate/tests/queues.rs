//! Offers that wait for a backlog, and the account of what restarts drop.

use fleet::desired_state::{Rollback, Scope, SnapshotRollout};
use fleet::usage::account::{Before, Cause, Exit, Loss};
use fleet::usage::components::{Key, Kind, Signal};

use super::*;
use crate::inventory::accounts::Accounting;

const TIMEOUT_MS: u64 = 60_000;

/// What a collector's own metrics show.
#[derive(Default)]
pub(super) struct Collector {
    has_backlog: bool,
    exposure: Exposure,
    losses: Vec<Loss>,
    exit: Option<Exit>,
    on_disk: u64,
}

impl Queues for Collector {
    fn hold(&self, _: Uid, _: &store::Agent, _: &Desired) -> Option<Hold> {
        self.has_backlog.then(|| Hold {
            rollout: "ro-1".into(),
            timeout_ms: TIMEOUT_MS,
            until_ms: None,
        })
    }

    fn exposure(&self, _: Uid, _: &store::Agent, _: Option<&Desired>) -> Exposure {
        self.exposure.clone()
    }

    fn losses(&self, _: Uid) -> Vec<Loss> {
        self.losses.clone()
    }

    fn left_on_disk(&self, _: Uid, _: &store::Agent) -> Vec<(Key, u64)> {
        Vec::from_iter((self.on_disk > 0).then(|| (otlp(), self.on_disk)))
    }

    fn exit(&self, _: Uid, _: u64) -> Option<Exit> {
        self.exit.clone()
    }
}

fn otlp() -> Key {
    Key {
        kind: Kind::Exporter,
        id: "otlp".into(),
        signal: Signal::Logs,
    }
}

/// Raises the failures of a process to `end`.
fn fail(world: &mut World, counter: u64, cause: Cause, end: u64) {
    let at_ms = world.now_ms;
    world.collector.losses.push(Loss {
        cause,
        key: Some(otlp()),
        counter,
        start: 0,
        end,
        from_ms: at_ms,
        seen_ms: at_ms,
        to_ms: at_ms,
    });
}

fn measured(is_persistent: bool, is_abandoned: bool) -> Exposure {
    let [persistent, abandoned] =
        [is_persistent, is_abandoned].map(|it| Vec::from_iter(it.then(|| otlp().id)));
    Exposure {
        is_unmeasured: false,
        stop: Some(store::Stop {
            persistent,
            abandoned,
            ..Default::default()
        }),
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
        restarts: false,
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
        masks: false,
    };
    let mut world = World {
        rollout: Some(rollout),
        collector: Collector {
            has_backlog,
            exposure,
            ..Collector::default()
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

fn restart(world: &mut World, process: u64, has_exported: bool) {
    world.collector.exit = has_exported.then(|| Exit {
        unsent: vec![(otlp(), 4_475)],
        ..Exit::default()
    });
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
    (
        crate::account::balance(world.agent()).records,
        Accounting::of(world.agent()),
    )
}

fn entries(world: &World) -> Vec<String> {
    crate::account::losses(world.agent())
        .into_iter()
        .map(|it| it.summary)
        .collect()
}

#[test]
fn an_offer_waits_without_further_writes_until_the_backlog_has_drained() {
    let mut world = member(true, Exposure::default());
    let again = world.poll(1);
    assert!(!again.offers && again.entry.is_none());
    world.collector.has_backlog = false;
    assert!(world.poll(2).offers);
    assert_eq!(account(&world), (0, Accounting::Known));
}

#[test]
fn the_timeout_survives_a_failover_and_starts_again_after_a_pause() {
    for is_paused in [false, true] {
        let mut world = member(true, Exposure::default());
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
    let mut world = member(true, measured(false, false));
    fail(&mut world, 1, Cause::Dropped, 500);
    world.collector.has_backlog = false;
    assert!(world.poll(1).offers);
    assert_eq!(account(&world), (0, Accounting::Open));
    fail(&mut world, 1, Cause::Stopped(Before::Waiting), 12_600);
    restart(&mut world, 2, true);
    assert_eq!(account(&world), (12_100, Accounting::Known));
    roll_back(&mut world);
    world.collector.exposure = measured(true, false);
    fail(&mut world, 2, Cause::Dropped, 30);
    assert!(world.poll(2).offers);
    fail(&mut world, 2, Cause::Stopped(Before::Dropping), 35);
    restart(&mut world, 3, true);
    assert_eq!(account(&world), (12_135, Accounting::Known));
    assert_eq!(
        entries(&world)[..2],
        [
            "otlp dropped 500 logs",
            "otlp dropped 12,100 logs in a restart"
        ]
    );
}

#[test]
fn a_server_that_has_lost_its_memory_enters_no_loss_twice() {
    let mut world = member(false, Exposure::default());
    for (poll, failed) in [(1, 30), (2, 30), (3, 45)] {
        world.collector.losses.clear();
        fail(&mut world, 1, Cause::Dropped, failed);
        world.poll(poll);
        assert_eq!(account(&world).0, failed);
    }
}

#[test]
fn a_crashed_collectors_disk_queue_is_unknown_once_it_is_abandoned() {
    for (is_abandoned, accounting) in [(false, Accounting::Known), (true, Accounting::Unknown)] {
        let mut world = member(true, measured(true, is_abandoned));
        world.collector.has_backlog = false;

        let health = Some(opamp::ComponentHealth {
            last_error: "Agent process exited unexpectedly".into(),
            ..Default::default()
        });
        assert!(world.send(AgentToServer { health, ..full() }).offers);

        restart(&mut world, 2, false);
        assert_eq!(account(&world), (0, accounting));
    }
}

#[test]
fn what_a_disk_queue_fails_in_a_stop_is_kept_stranded_or_unknown() {
    for (before, is_abandoned, accounting, entry) in [
        (Before::Waiting, false, Accounting::MayRepeat, ""),
        (
            Before::Waiting,
            true,
            Accounting::Unknown,
            "otlp left about 4,475 logs in a disk queue that the next config does not open",
        ),
        (
            Before::Neither,
            false,
            Accounting::Unknown,
            "otlp stopped with 50 logs that were either dropped or kept on disk",
        ),
    ] {
        let mut world = member(false, measured(true, is_abandoned));
        fail(&mut world, 1, Cause::Stopped(before), 50);
        restart(&mut world, 2, true);
        assert_eq!(
            (account(&world), &*entries(&world).concat()),
            ((0, accounting), entry)
        );
    }
}

#[test]
fn a_loss_that_release_0_4_0_stored_moves_into_the_account() {
    let loss = Some(store::RestartLoss {
        records: 830,
        ..Default::default()
    });
    let mut agent = store::Agent {
        delivery: Some(store::Delivery {
            loss,
            ..Default::default()
        }),
        ..Default::default()
    };
    for _ in 0..2 {
        assert_eq!(
            (
                crate::account::balance(&agent).records,
                Accounting::of(&agent)
            ),
            (830, Accounting::Known)
        );
        crate::account::of(&mut agent);
    }
}

#[test]
fn an_offer_that_never_reached_the_agent_records_no_stop() {
    let unmeasured = Exposure {
        is_unmeasured: true,
        stop: None,
    };
    let mut agent = member(false, unmeasured).agent().clone();
    assert_eq!(crate::account::losses(&agent).len(), 1);

    let connection = agent.delivery.as_ref().unwrap().connection;
    crate::partition::withdraw::withdraw(&mut agent, connection, |_| true, "", 0).unwrap();
    assert_eq!(crate::account::losses(&agent), []);
    assert!(!crate::account::balance(&agent).unknown);
}

#[test]
fn without_a_last_export_the_loss_is_unknown_unless_the_collector_still_runs() {
    assert_eq!(
        account(&member(
            false,
            Exposure {
                is_unmeasured: true,
                stop: None
            }
        )),
        (0, Accounting::Unknown)
    );
    for (process, expected) in [(2, Accounting::Unknown), (1, Accounting::Known)] {
        let mut world = member(false, measured(false, false));
        restart(&mut world, process, false);
        assert_eq!(account(&world), (0, Accounting::Due));
        world.now_ms += 5_000;
        world.poll(1);
        assert_eq!(account(&world), (0, expected));
    }
}

#[test]
fn a_rollback_adds_what_a_target_dropped_while_it_was_still_applying() {
    let mut world = member(false, measured(false, false));
    world.collector.exit = Some(Exit::default());
    world.send(reports(
        &world.delivery().hash,
        RemoteConfigStatuses::Applying,
    ));
    world.collector.exit = None;
    fail(&mut world, 2, Cause::Dropped, 30);
    roll_back(&mut world);
    assert!(world.poll(1).offers);
    fail(&mut world, 2, Cause::Stopped(Before::Dropping), 35);
    restart(&mut world, 3, true);
    assert_eq!(account(&world), (35, Accounting::Known));
}

#[test]
fn a_rollback_takes_back_what_its_rollout_had_stranded() {
    let mut world = member(false, measured(true, true));
    fail(&mut world, 1, Cause::Stopped(Before::Waiting), 50);
    restart(&mut world, 2, true);
    roll_back(&mut world);
    assert!(world.poll(1).offers);
    restart(&mut world, 3, true);
    assert_eq!(
        (account(&world), entries(&world)),
        ((0, Accounting::Known), vec![])
    );
}

#[test]
fn a_periodic_export_within_a_stop_is_part_of_that_restart() {
    let mut world = member(false, measured(false, false));
    fail(&mut world, 1, Cause::Dropped, 300);
    fail(&mut world, 1, Cause::Stopped(Before::Dropping), 310);
    restart(&mut world, 2, true);
    assert_eq!(entries(&world), ["otlp dropped 310 logs in a restart"]);
}

#[test]
fn a_backlog_on_disk_is_stranded_while_its_agent_is_absent() {
    let mut world = member(false, Exposure::default());
    let stranded = |world: &World| crate::account::balance(world.agent()).stranded;
    world.collector.on_disk = 2_520;
    world.send(AgentToServer::default());
    assert_eq!((entries(&world), stranded(&world)), (vec![], 0));

    world.send(AgentToServer {
        agent_disconnect: Some(opamp::AgentDisconnect {}),
        ..AgentToServer::default()
    });
    let summary =
        "otlp left about 2,520 logs in a disk queue, which are lost unless the agent returns";
    assert_eq!(entries(&world), [summary]);
    assert_eq!(stranded(&world), 2_520);

    // Its last export arrives late.
    world.collector.on_disk = 2_600;
    world.poll(1);
    assert_eq!((entries(&world).len(), stranded(&world)), (1, 2_600));

    world.send(full());
    assert_eq!((entries(&world), stranded(&world)), (vec![], 0));
}
