//! A masked fleet over months, with the faults that a company meets every day.
//!
//! The partitions, the controller and the recorder are the server's own, on logs in memory. The clock skips the time between
//! faults, so one export stands for all that a collector would have sent meanwhile.

mod company;
mod host;

use openraft::async_runtime::AsyncRuntime;

pub use self::company::{Company, MANIFESTS, OVERLAY, family};
pub use self::host::{Host, Storage, TYPO};
use crate::chance::Chance;
use crate::runtime::SimRuntime;
use crate::time::{skip_ms, wall_ms};

pub const MINUTE_MS: u64 = 60_000;
pub const DAY_MS: u64 = 1_440 * MINUTE_MS;

/// A local file with a pipeline of its own.
pub const LOCAL_PIPELINE: &str = "{receivers: {otlp: {}}, exporters: {otlphttp: {endpoint: 'https://logs.example.com'}}, \
    service: {pipelines: {logs/local: {receivers: [otlp], exporters: [otlphttp]}}}}";
const DEBUG_LOG: &str = "service: {telemetry: {logs: {level: debug}}}";

/// The causes of the planted exposures, in their order.
pub const PLANTED: [&str; 5] = [
    "local pipeline",
    "leaking",
    "debug log",
    "restored host",
    "starting",
];

#[derive(Clone, Copy)]
pub struct Plan {
    pub seed: u64,
    /// Half of them are pods.
    pub agents: usize,
    pub days: u64,
    pub plants_exposures: bool,
}

/// Runs a story on this thread, with families that are not masked yet. The clock begins at `from_ms`, if that is not in its past.
pub fn run<T: Send>(seed: u64, from_ms: u64, story: impl AsyncFnOnce(&mut Company) -> T) -> T {
    run_with(company::FAMILIES, seed, from_ms, story)
}

/// As [`run`], with up to that many families.
pub fn run_with<T: Send>(
    families: usize,
    seed: u64,
    from_ms: u64,
    story: impl AsyncFnOnce(&mut Company) -> T,
) -> T {
    let mut runtime = SimRuntime::with_seed(seed);
    crate::time::simulate(seed, 1_000);
    runtime.block_on(Box::pin(async {
        skip_ms(from_ms.saturating_sub(wall_ms()));
        story(&mut Box::pin(Company::start(families)).await).await
    }))
}

/// Masks the fleet, and lives through the plan's days. Returns when the first of them began.
pub async fn live(company: &mut Company, plan: Plan) -> u64 {
    let snapshot = company.hosts[1].storage.clone();
    company.mask().await;
    let first = company.hosts.len();
    for number in first..plan.agents {
        company
            .hosts
            .push(Host::new(number, number >= plan.agents / 2));
    }
    company.settle(&Vec::from_iter(first..plan.agents)).await;
    company.pass(DAY_MS - wall_ms() % DAY_MS).await;

    let began_ms = wall_ms() - wall_ms() % DAY_MS;
    let mut chance = Chance::new(plan.seed);
    for day in 0..plan.days {
        let mut draw = |from: usize, to: usize, one_in: usize| {
            let drawn = (0..(to - from).div_ceil(one_in))
                .map(|_| from + chance.below((to - from) as u64) as usize);
            Vec::from_iter(drawn)
        };
        let pods_from = plan.agents / 2;
        replace_pods(company, &draw(pods_from, plan.agents, 5)).await;
        interrupt_hosts(company, &draw(first, pods_from, 100), day).await;
        company.reject_a_revision(day).await;
        take_muster_down(company, &draw(pods_from, plan.agents, 200)).await;

        let planted = (0..PLANTED.len()).find(|at| *at as u64 * plan.days / 5 == day);
        if let Some(at) = planted.filter(|_| plan.plants_exposures) {
            plant(company, PLANTED[at], &snapshot).await;
        }
        company.expire().await;
        company.pass(DAY_MS - wall_ms() % DAY_MS).await;
    }
    began_ms
}

/// One in ten is killed, and one in seven has a successor with a wrong clock.
async fn replace_pods(company: &mut Company, pods: &[usize]) {
    for (count, &at) in pods.iter().enumerate() {
        match count % 10 {
            0 => company.lose(at).await,
            _ => company.stop(at).await,
        }

        let mut pod = Host::new(at, true);
        if count % 7 == 0 {
            pod.clock_error_ms = if count % 2 == 0 { -900_000 } else { 900_000 };
            pod.restart();
        }
        company.hosts[at] = pod;
    }
    company.settle(pods).await;
}

/// For twelve minutes, some have no power and the others no link to Muster.
async fn interrupt_hosts(company: &mut Company, hosts: &[usize], day: u64) {
    for &at in hosts {
        company.lose(at).await;
    }
    company.pass(12 * MINUTE_MS).await;

    for (count, &at) in (day..).zip(hosts) {
        let host = &mut company.hosts[at];
        host.is_reachable = true;
        if count % 2 == 0 {
            host.boot();
        }
    }
    company.settle(hosts).await;
}

/// For eleven minutes, in which these pods are replaced.
async fn take_muster_down(company: &mut Company, pods: &[usize]) {
    company.stop_recording().await;
    skip_ms(11 * MINUTE_MS);
    company.start_recording().await;

    for &at in pods {
        company.lose(at).await;
        company.hosts[at] = Host::new(at, true);
    }
    company.settle(pods).await;
}

/// `snapshot` is the storage of host 1 from before masking.
async fn plant(company: &mut Company, cause: &str, snapshot: &Storage) {
    // A match is dated by the interval of its export.
    company.pass(5 * MINUTE_MS).await;
    company.pass(MINUTE_MS).await;

    match cause {
        "leaking" => {
            company.hosts[2].matched += 30;
            company.pass(MINUTE_MS).await;
            company.pass(MINUTE_MS).await;
        }
        "restored host" => {
            // A longer absence would also be listed, as unknown.
            company.stop(1).await;
            company.hosts[1].storage = snapshot.clone();
            company.hosts[1].boot();
            company.settle(&[1]).await;
        }
        "starting" => {
            let at = company.hosts.len() - 1;
            company.stop(at).await;
            company.hosts[at] = Host::new(at, true);
            company.hosts[at].edit_local_file(&LOCAL_PIPELINE.replace("logs/local", "logs"));
            company.settle(&[at]).await;
        }
        _ => {
            let file = if cause == "debug log" {
                DEBUG_LOG
            } else {
                LOCAL_PIPELINE
            };
            for file in [file, "{}"] {
                company.hosts[3].edit_local_file(file);
                company.settle(&[3]).await;
                company.pass(60 * MINUTE_MS).await;
            }
        }
    }
}
