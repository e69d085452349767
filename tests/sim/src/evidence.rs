//! A world for rule 7: pods leak, restart, vanish and are forgotten while the cluster is in trouble.
//!
//! An auditor reads reports all along. At the end, it compares the stored evidence with what the pods really exported.

mod auditor;
mod pod;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use control::documents::lookup;
use control::ops;
use openraft::async_runtime::AsyncRuntime;
use partition::control::config_map;

use crate::cluster::{Cluster, Duty};
use crate::disk::End;
use crate::gateway::Gateway;
use crate::runtime::SimRuntime;
use crate::time::{now_ms, sleep_ms, spawn};
use crate::types::CONTROL;
use crate::world::{Plan, Watch};
use crate::{families, operator, trouble};

pub use auditor::Tally;

const OVERLAY: &str = "overlay/pii";
const MANIFEST: &str = "apiVersion: muster/v1
kind: Overlay
metadata: {name: pii}
spec: {sensitive: {action: mask, native: ['*'], patterns: [phone]}}
---
apiVersion: muster/v1
kind: Plan
metadata: {name: sim}
spec: {waves: [{size: 1}, {size: 100%}]}
";

const PODS: u32 = 3;
const TROUBLE_MS: u64 = 100_000;
/// Long enough for every vanished pod to be lost, and its gap to be stored.
const SETTLE_MS: u64 = 90_000;

/// What happens to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Story {
    /// That of the plan's theme.
    Trouble,
    RollingRestart,
    /// The nodes with the partitions lose every link to those of the control group.
    CutRegion,
}

/// What one pod has really exported.
#[derive(Clone, Default)]
struct Exported {
    examined: u64,
    /// The wall time of each record with a match.
    leaks_ms: Vec<u64>,
    /// Those of the collector that runs now.
    running_leaks: u64,
}

struct World {
    cluster: Arc<Cluster>,
    /// The effective config of every pod, and its counter.
    config: String,
    counter: u32,
    /// By the pod's number, less one.
    exported: Mutex<Vec<Exported>>,
}

impl World {
    fn exported(&self) -> MutexGuard<'_, Vec<Exported>> {
        self.exported.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The error says how the evidence contradicts what happened.
pub fn run(plan: Plan) -> Result<Tally, String> {
    let story = match plan.seed % 7 {
        0 => Story::RollingRestart,
        1 => Story::CutRegion,
        _ => Story::Trouble,
    };
    let mut runtime = SimRuntime::with_seed(plan.seed);
    crate::time::simulate(plan.seed, 4);
    let nodes = match plan.dedicated || story == Story::CutRegion {
        true => [[Duty::Control; 3], [Duty::Partitions; 3]].concat(),
        false => vec![Duty::All; 3],
    };
    let cluster = Cluster::new(Watch::for_evidence(&plan), &nodes);
    let result = runtime.block_on(Box::pin(live(plan, story, cluster.clone())));
    cluster.forget();
    result
}

async fn live(plan: Plan, story: Story, cluster: Arc<Cluster>) -> Result<Tally, String> {
    cluster.initialize().await;
    sleep_ms(5_000).await;
    let world = Arc::new(
        Box::pin(set_up(&cluster))
            .await
            .map_err(|error| error.to_string())?,
    );
    for _ in 0..PODS {
        let _pod = spawn(pod::live(world.clone()));
    }
    let trouble = spawn(async move {
        sleep_ms(10_000).await;
        match story {
            Story::Trouble => {
                trouble::run(
                    cluster.clone(),
                    vec![Gateway::start(0, &cluster)],
                    plan.theme,
                    TROUBLE_MS,
                )
                .await
            }
            Story::RollingRestart => restart_each(&cluster).await,
            Story::CutRegion => cut_region(&cluster).await,
        }
    });
    auditor::audit(&world, story, trouble).await
}

/// Makes the overlay stable, and has it composed into a config.
async fn set_up(cluster: &Arc<Cluster>) -> ops::Result<World> {
    let cx = &cluster
        .leader(CONTROL)
        .expect("there was no trouble yet")
        .context;
    operator::apply(cx, MANIFEST.to_owned(), None, "overlay").await?;
    operator::start(cx, OVERLAY, "", "start".to_owned()).await?;
    sleep_ms(5_000).await;
    let family = families::manifests("base", 1, fleet::desired_state::OwnerChange::Ask, 0);
    operator::apply(cx, family, None, "family").await?;
    let documents = cx.control.read();
    let revision = lookup::revision(&documents, "base", 1)?;
    let merged = partition::merged_config(&config_map(&revision.roles[0].config));
    Ok(World {
        cluster: cluster.clone(),
        config: proto::yaml::to_yaml(&merged.expect("it is valid")),
        counter: documents.masking(revision)[0].1,
        exported: Mutex::default(),
    })
}

async fn restart_each(cluster: &Arc<Cluster>) {
    for node in cluster.node_ids() {
        sleep_ms(10_000).await;
        cluster.end(node, End::Kill);
        sleep_ms(2_000).await;
        cluster.start(node).await;
    }
}

async fn cut_region(cluster: &Cluster) {
    trouble::regions::cut(cluster);
    sleep_ms(TROUBLE_MS - now_ms()).await;
    cluster.network.heal();
}
