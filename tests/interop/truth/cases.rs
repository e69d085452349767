//! Fixed schedules. Each passes the checker, and then has a stronger claim of its own.

use std::time::Duration;

use serde_json::json;
use system_tests::wait::{eventually_blocking, holds};

use super::backend::Fault::{SpansRefused, Unavailable};
use super::configs::{Mistake, Shape, Tail};
use super::engines;
use super::operator::{call, lists_losing_data};
use super::schedule::{Action, Step, Until};
use super::sources::Traffic;
use super::world::{World, run};
use crate::fleet::ARRIVAL;
use crate::peers::programs;

const ROLL_OUT: Step = Step::new(Action::RollOut);

/// One request in every second or third export interval.
const RARE: Traffic = Traffic {
    pause: Duration::from_secs(5),
    requests: 1,
    records: 5,
    padding: 0,
};

#[test]
fn short_schedule_masks_a_chain_during_an_outage() {
    let shape = Shape {
        direct: &[],
        chain: Some(Tail::End),
        drain_timeout: Some(2),
        ..Shape::ONE_POD
    };
    let report = run(
        shape,
        &[Step::new(Action::Mask).during(Unavailable, Until::Restart)],
    );
    assert!(report.last().completed() && report.total().lost > 0 && report.total().exposed > 0);
}

#[test]
fn short_both_engines_mask_every_field_on_the_pinned_collector() {
    engines::check(&programs().join("otelcol-test"));
}

#[test]
fn both_engines_mask_every_field_on_the_newest_collector() {
    let collector = std::env::var("MUSTER_COLLECTOR").expect("`make truth` sets MUSTER_COLLECTOR");
    engines::check(collector.as_ref());
}

fn waits_and_loses_nothing(shape: Shape, lead: u64, rest: u64) {
    let report = run(
        shape,
        &[Step {
            lead,
            ..ROLL_OUT.during(Unavailable, Until::Seconds(rest))
        }],
    );
    let change = report.last();
    assert!(change.said.backlog && change.said.waited && change.completed());
    assert_eq!((report.total().lost, report.total().repeated), (0, 0));
}

#[test]
fn a_rollout_during_20_s_of_503_loses_nothing() {
    waits_and_loses_nothing(
        Shape {
            logs: Some(Traffic::steady(500)),
            ..Shape::ONE_POD
        },
        12,
        8,
    );
}

#[test]
fn a_rollout_waits_for_requests_that_still_back_off() {
    let shape = Shape {
        default_retries: true,
        ..Shape::ONE_POD
    };
    waits_and_loses_nothing(shape, 12, 13);
}

#[test]
fn a_visible_outage_loses_nothing_at_the_default_interval() {
    // The outage covers one whole interval, and does not fill the queue.
    waits_and_loses_nothing(
        Shape {
            interval: None,
            ..Shape::ONE_POD
        },
        125,
        15,
    );
}

/// Starts an outage, and waits until the calls behind the overview's "Is data flowing?" show it.
fn shows_an_outage(world: &World, backlogs: &str, health: &str) {
    world.backend.set(Some(Unavailable));
    eventually_blocking(ARRIVAL, "the outage in the overview", || {
        let map = call(&world.site, "UsageService/GetFlows", &json!({"limit": 1}));
        let in_memory = call(&world.site, "UsageService/ListBacklogs", &json!({}));
        let mut nodes = map["nodes"].as_array().unwrap().iter();
        let is_red =
            nodes.any(|it| it["kind"] == "FLOW_NODE_KIND_ROLE" && it["traffic"]["losing"] == "1");
        holds(
            is_red && in_memory["agents"] == backlogs,
            format!("{map:#}\n{in_memory:#}"),
        )
    });
    let list = world
        .site
        .cli
        .ok(&["agents", "list", "--state", "losing data"]);
    assert!(list.contains(health), "{list}");
}

#[test]
fn an_outage_with_durability_is_an_alarm_but_no_loss() {
    let mut world = World::start(Shape {
        durable: true,
        ..Shape::ONE_POD
    });
    shows_an_outage(&world, "0", "queuing on disk");
    world.take(ROLL_OUT.during(Unavailable, Until::Restart));
    assert_eq!(world.check().total().lost, 0);
}

#[test]
fn an_outage_beyond_the_drain_timeout_is_reported_with_the_exact_loss() {
    let mut world = World::start(Shape {
        drain_timeout: Some(5),
        ..Shape::ONE_POD
    });
    shows_an_outage(&world, "1", "backlog");
    world.take(ROLL_OUT.during(Unavailable, Until::Restart));
    let report = world.check();
    let (change, lost) = (report.last(), report.total().lost);
    assert!(change.said.waited && change.completed() && lost > 0);
    assert_eq!(change.said.rollout.records, lost);
}

#[test]
fn a_first_rollout_that_gets_only_401_does_not_complete() {
    let shape = Shape {
        direct: &["direct-0", "direct-1"],
        local: true,
        ..Shape::ONE_POD
    };
    let report = run(
        shape,
        &[Step::new(Action::RollOutWith(Mistake::EmptyHeader))],
    );
    assert!(report.total().misaddressed > 0);
}

#[test]
fn a_wrong_key_after_an_outage_is_rolled_back_and_counted_with_durability() {
    let shape = Shape {
        durable: true,
        soak: 10,
        ..Shape::ONE_POD
    };
    let step = Step::new(Action::RollOutWith(Mistake::EmptyHeader));
    let report = run(shape, &[step.during(Unavailable, Until::Restart)]);
    let change = report.last();
    assert!(!change.completed() && report.total().misaddressed > 0);
    assert!(change.said.rollout.records > 0);
}

#[test]
fn ten_changes_under_outages_lose_nothing_with_durability() {
    let shape = Shape {
        direct: &[],
        chain: Some(Tail::End),
        logs: Some(Traffic::steady(250)),
        durable: true,
        ..Shape::ONE_POD
    };
    let actions = [Action::RollOut, Action::GoBack, Action::RollOutAndUndo]
        .into_iter()
        .cycle();
    let step = |action| Step {
        lead: 5,
        ..Step::new(action).during(Unavailable, Until::Restart)
    };
    let total = run(shape, &actions.take(10).map(step).collect::<Vec<_>>()).total();
    assert!(total.accepted >= 100_000);
    assert_eq!(total.lost + total.refused, 0);
}

fn raises_no_alarm(traffic: Option<Traffic>) {
    let shape = Shape {
        logs: traffic,
        spans: traffic,
        ..Shape::ONE_POD
    };
    let report = run(shape, &[ROLL_OUT, Step::new(Action::GoBack)]);
    for said in report.outcomes.iter().map(|it| &it.change.said) {
        assert!(!said.backlog && !said.waited && !said.losing_data);
    }
    let total = report.total();
    assert_eq!((total.lost, total.repeated), (0, 0));
}

#[test]
fn healthy_pipelines_raise_no_alarm() {
    raises_no_alarm(Some(Traffic::steady(100)));
}

#[test]
fn idle_pipelines_raise_no_alarm() {
    raises_no_alarm(None);
}

#[test]
fn bursty_pipelines_raise_no_alarm() {
    raises_no_alarm(Some(Traffic {
        requests: 20,
        records: 50,
        ..RARE
    }));
}

#[test]
fn a_rarely_used_exporter_that_loses_everything_fails_its_rollout() {
    let shape = Shape {
        spans: Some(RARE),
        soak: 20,
        ..Shape::ONE_POD
    };
    let report = run(
        shape,
        &[Step::new(Action::RollOutWith(Mistake::WrongPathForSpans))],
    );
    assert!(report.total().misaddressed > 0);
}

#[test]
fn a_rarely_used_exporter_that_loses_everything_stays_listed() {
    let world = World::start(Shape {
        spans: Some(RARE),
        ..Shape::ONE_POD
    });
    world.backend.set(Some(SpansRefused));
    let reading = || {
        std::thread::sleep(Duration::from_secs(1));
        lists_losing_data(&world.site)
    };
    eventually_blocking(ARRIVAL, "losing data", || holds(reading(), "not listed"));
    let listed = (0..20).filter(|_| reading()).count();
    println!("| losing data in {listed} of 20 readings");
    assert_eq!(listed, 20);
    world.backend.set(None);
    eventually_blocking(ARRIVAL, "the recovery", || {
        let listed = call(&world.site, "AgentService/ListAgents", &json!({})).to_string();
        holds(listed.contains(", and none for "), listed)
    });
    assert!(reading(), "a recent loss is not flowing");
}

#[test]
fn a_collector_that_refuses_all_input_is_losing_data() {
    // This collector also turns unhealthy, which fails the config after the apply timeout. The samples must come first.
    let shape = Shape {
        hold: true,
        apply_timeout: 20,
        ..Shape::ONE_POD
    };
    let report = run(
        shape,
        &[Step::new(Action::RollOutWith(Mistake::TinyMemoryLimit))],
    );
    assert!(report.last().said.losing_data);
}
