//! A server that can answer only half of its check-ins.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use muster_loadtest::{Fleet, FleetConfig};
use system_tests::api::Api;
use system_tests::manifest::{config, family, plan, role};
use system_tests::process::{Signal, signal};
use system_tests::server::Server;
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};

const AGENTS: usize = 4_000;
const INTERVAL: Duration = Duration::from_secs(3);
const OVERLOAD: Duration = Duration::from_secs(300);
/// Long enough that a busy machine does not overshoot it many times over.
const SLICE: Duration = Duration::from_millis(5);

/// Stops a process after each slice of time, as a container's CPU limit does, until `stopped_us` is dropped.
fn throttle(process: u32, stopped_us: &Arc<AtomicU64>) {
    let stopped_us = Arc::downgrade(stopped_us);
    std::thread::spawn(move || {
        while let Some(us) = stopped_us.upgrade().map(|us| us.load(Ordering::Relaxed)) {
            std::thread::sleep(SLICE);
            signal(process, Signal::STOP);
            std::thread::sleep(Duration::from_micros(us));
            signal(process, Signal::CONT);
        }
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_twice_the_check_ins_for_five_minutes_lose_no_agent_and_halt_no_rollout() {
    // As by default, an agent is lost after three intervals and an offer has six.
    let server = Server::start(&["--agent-interval=3s", "--offer-timeout=18s"]);
    let api = Api::new(server.api);
    let mut fleet = FleetConfig::fast(server.http_url(), 0);
    fleet.roles = vec![("agent".to_owned(), AGENTS)];
    fleet.options.interval = INTERVAL;
    fleet.ramp = 4 * INTERVAL;
    let fleet = Fleet::start(fleet).unwrap();
    fleet.connected(2 * SOON).await.unwrap();
    let manifests = [
        family("edge", 10, &[role("agent", "role = agent", &config("one"))]),
        plan(
            "half",
            &["size: 1", "size: 50%, soak: 20s", "size: 100%"],
            "",
        ),
    ];
    let cli = server.cli();
    cli.apply(&server.write("edge.yaml", &manifests.join("---\n")));
    let id = api.start("edge", "half").await.unwrap().id;
    eventually(SOON, "the second wave to be under way", async || {
        let total = api.rollout(&id).await.total.unwrap();
        holds(total.converged > 1, total)
    })
    .await;

    // The limit follows the load, so that the server answers half of what the agents would send.
    let demand = AGENTS as f64 / INTERVAL.as_secs_f64();
    let stopped_us = Arc::new(AtomicU64::new(100_000));
    throttle(server.pid(), &stopped_us);
    let (began, first) = (Instant::now(), fleet.stats().check_ins);
    while began.elapsed() < OVERLOAD {
        let before = fleet.stats().check_ins;
        tokio::time::sleep(INTERVAL).await;
        let share = (fleet.stats().check_ins - before) as f64 / AGENTS as f64;
        let next = stopped_us.load(Ordering::Relaxed) as f64 * (share / 0.5).clamp(0.8, 1.25);
        stopped_us.store((next as u64).clamp(1_000, 1_000_000), Ordering::Relaxed);
    }
    let answered = (fleet.stats().check_ins - first) as f64 / began.elapsed().as_secs_f64();
    drop(stopped_us);
    println!("answered {answered:.0} of {demand:.0} check-ins a second");
    assert!(answered < 0.55 * demand, "the server was not overloaded");

    eventually(8 * SOON, "the rollout to complete", async || {
        let rollout = api.rollout(&id).await;
        let state = &*rollout.state_name();
        assert!(["running", "completed"].contains(&state), "{rollout:#?}");
        holds(
            state == "completed",
            (rollout.total, rollout.waiting_reasons),
        )
    })
    .await;
    for uid in fleet.uids() {
        let history = api.agent(&uid.to_string()).await.history;
        assert!(history.iter().all(|was| was.kind != "lost"), "{history:#?}");
    }
}
