//! A calm world whose rollouts all soak, under a control leader that stores no partition.

use std::sync::{Arc, mpsc};

use fleet::desired_state::OwnerChange;
use fleet::reasons::Waiting;
use fleet::rollout::State;
use openraft::async_runtime::AsyncRuntime;
use proto::edge::Sample;

use crate::agent::{Agent, family_of};
use crate::cluster::{Cluster, Duty};
use crate::gateway::{Gateway, partition_of};
use crate::runtime::SimRuntime;
use crate::server::{LOST_AFTER_MS, Server};
use crate::time::{now_ms, sleep_ms, spawn};
use crate::types::CONTROL;
use crate::world::{Plan, Watch};
use crate::{families, operator};

const SEED: u64 = 1;
/// Long enough for every rollout to save its progress twice.
const MEASURED_MS: u64 = 12_000;

/// When the agents register.
#[derive(Clone, Copy, Debug)]
pub enum Arrival {
    LongBefore,
    /// So shortly before the rollouts that it counts as churn, which each job reads for itself.
    Recent,
}

/// The sequential round trips to the partitions in each reconcile pass, with those of its jobs.
pub fn round_trips_by_pass(rollouts: u32) -> Vec<u64> {
    let totals = while_soaking(rollouts, Arrival::LongBefore, async |_, leader| {
        let ((send, totals), trips) = (mpsc::channel(), leader.process.round_trips.clone());
        leader.context.tally.on_pass(move |_| {
            let _ = send.send(trips.count()); // fails after the measurement
        });
        sleep_ms(MEASURED_MS).await;
        Vec::from_iter(totals.try_iter())
    });
    totals.windows(2).map(|it| it[1] - it[0]).collect()
}

/// When the controller observes the first team's rollout.
#[derive(Debug)]
pub struct Observations {
    /// The time between two observations, while nothing happens.
    pub quiet_ms: u64,
    /// How much soak time the second of those has counted.
    pub soaked_ms: u64,
    /// The time from an export of one of its agents to the next observation.
    pub after_export_ms: u64,
    /// The same for a change of that agent's record.
    pub after_label_ms: u64,
}

pub fn observations(rollouts: u32, arrival: Arrival) -> Observations {
    while_soaking(rollouts, arrival, async |cluster, leader| {
        let (cx, family) = (&leader.context, families::team(0));
        let id = leader
            .process
            .control()
            .family(family)
            .rollout
            .expect("it is open");
        let mut agents = families::agents_of_teams(rollouts);
        let agent = agents
            .find(|it| family_of(*it) == family)
            .expect("it has agents");
        let (uid, group) = (families::uid(agent), partition_of(agent));

        // Each observation lowers the soak time that the rollout still waits for.
        let left_ms = || match cx.waiting.of(&id)[0].reason {
            Waiting::Soak { duration_ms } => duration_ms,
            ref other => panic!("it waits for {other}"),
        };
        let next_observation = async || {
            let (began_ms, before_ms) = (now_ms(), left_ms());
            while left_ms() == before_ms {
                sleep_ms(10).await;
            }
            (now_ms() - began_ms, before_ms - left_ms())
        };
        let next_rest = async || loop {
            let observation = next_observation().await;
            if observation.0 > 3_000 {
                break observation;
            }
        };

        // The first may have begun already.
        next_rest().await;
        let (quiet_ms, soaked_ms) = next_rest().await;

        let partition = cluster.leader(group).and_then(|it| it.partition(group));
        partition
            .expect("there is no trouble")
            .record_samples(vec![(uid, Sample::default(), true)]);
        let (after_export_ms, _) = next_observation().await;

        next_rest().await;
        let request = proto::api::LabelAgentsRequest {
            set: [("rack".to_owned(), "7".to_owned())].into(),
            ..Default::default()
        };
        let located = [(group.partition(), uid)];
        let labelled =
            control::ops::agents::label(cx, &located, &request, &operator::Author, |_, _| None);
        labelled.await.expect("there is no trouble");
        let (after_label_ms, _) = next_observation().await;

        Observations {
            quiet_ms,
            soaked_ms,
            after_export_ms,
            after_label_ms,
        }
    })
}

/// Runs `measure` with the control leader, once all rollouts soak.
fn while_soaking<T: Send>(
    rollouts: u32,
    arrival: Arrival,
    measure: impl AsyncFnOnce(&Arc<Cluster>, &Server) -> T,
) -> T {
    let mut runtime = SimRuntime::with_seed(SEED);
    crate::time::simulate(SEED, 4);
    let nodes = [[Duty::Control; 3], [Duty::Partitions; 3]].concat();
    let cluster = Cluster::new(Watch::new(&Plan::with_teams(SEED, rollouts), false), &nodes);

    let measured = runtime.block_on(Box::pin(async {
        let leader = start(&cluster, rollouts, arrival).await;
        let measured = measure(&cluster, &leader).await;
        assert_eq!(soaking(&leader), rollouts);
        measured
    }));
    cluster.forget();
    measured
}

/// Returns the control leader.
async fn start(cluster: &Arc<Cluster>, rollouts: u32, arrival: Arrival) -> Arc<Server> {
    cluster.initialize().await;
    let gateways = vec![Gateway::start(0, cluster)];
    for id in families::agents_of_teams(rollouts) {
        let agent = Agent::new(id, cluster.watch.clone(), gateways.clone());
        let _beside = spawn(agent.faultless().live());
    }
    let age_ms = match arrival {
        Arrival::LongBefore => 10_000 + LOST_AFTER_MS,
        Arrival::Recent => LOST_AFTER_MS / 2,
    };
    sleep_ms(age_ms).await;
    let leader = cluster.leader(CONTROL).expect("there is no trouble");
    let cx = &leader.context;
    for family in (0..rollouts).map(families::team) {
        let yaml =
            families::manifests(family, 1, OwnerChange::Ask, 0).replace("soak: 1s", "soak: 5m");
        operator::apply(cx, yaml, None, family)
            .await
            .expect("it is valid");
        operator::start(cx, family, "", family.to_owned())
            .await
            .expect("it has agents");
    }
    while soaking(&leader) < rollouts {
        assert!(
            now_ms() < 90_000,
            "{} of {rollouts} rollouts soak",
            soaking(&leader)
        );
        sleep_ms(500).await;
    }
    // The count is for the whole process, so it would include the quick passes that run beside these.
    sleep_ms(partition::millis(control::controller::QUICK_FOR) + 1_000).await;
    leader
}

fn soaking(leader: &Server) -> u32 {
    let control = leader.process.control();
    let running = control
        .rollouts()
        .filter(|it| it.moves.state == State::Running);
    running
        .filter(|it| it.moves.roles.iter().any(|role| role.soaked_ms > 0))
        .count() as u32
}
