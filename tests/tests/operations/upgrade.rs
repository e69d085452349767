//! What an older version has made is taken over by this one: a cluster process by process, while agents poll and a rollout
//! runs, and the data of one process. `make upgrade` builds the older program (scripts/upgrade).

mod evidence;
mod fixtures;
mod outdated;
mod storage;

use std::path::{Path, PathBuf};

use muster_loadtest::pod::Pods;
use system_tests::by_hand::{ByHand, node};
use system_tests::crowd::{Crowd, NODE, PATIENCE};
use system_tests::manifest::plan;
use system_tests::metrics::Exposed;
use system_tests::server::{Server, binary};
use system_tests::states::StateName;
use system_tests::wait::{eventually, holds};

/// The older program.
const OLDER: &str = "MUSTER_OLD_BIN";

const KEEP_FORMAT: &str = "MUSTER_KEEP_STORAGE_FORMAT";

const NODES: u64 = 3;
const GATEWAYS: usize = 2;

fn older() -> PathBuf {
    let older = std::env::var_os(OLDER);
    older
        .expect("MUSTER_OLD_BIN is not set: run `make upgrade`")
        .into()
}

fn keeping_format_1(name: &str) -> ByHand {
    let mut cluster = ByHand::new(name);
    for id in 1..=NODES {
        cluster.with(&node(id), &[(KEEP_FORMAT, "true".as_ref())]);
    }
    cluster
}

/// Goes on for as long as it takes to restart everything.
fn slowly() -> String {
    let waves = [
        "size: 1",
        "size: 25%, soak: 10s",
        "size: 50%, soak: 10s",
        "size: 75%, soak: 10s",
        "size: 100%",
    ];
    plan("slowly", &waves, "")
}

/// A restart sends twelve messages, and a gateway of 0.5.0 refuses those beyond eight waiting ones.
/// It therefore gets the limit that the changelog recommends for an upgrade.
fn start_gateways(cluster: &mut ByHand, program: &Path) {
    let mut options = Vec::new();
    if program != binary() {
        options.push("--limit=waiting_per_agent=64".to_owned());
    }

    let nodes = cluster.founders.clone();
    for number in 1..=GATEWAYS {
        cluster.start_gateway(&format!("gateway-{number}"), program, &nodes, &options);
    }
}

/// A cluster of this program becomes one of the program under test, process by process, while agents poll and a rollout
/// runs; the first goes back once, as if somebody had thought better of it. Answers how many messages were lost so that a
/// client would not have said them again by itself, with the cluster, whose logs are kept if that fails a test.
async fn walk(mut cluster: ByHand, program: &Path) -> (u64, ByHand) {
    cluster.found(program, NODES);
    start_gateways(&mut cluster, program);
    cluster.is_ready_as_a_whole();
    let crowd = Crowd::of_pods(Pods::Varied, 24, cluster.urls(), cluster.api()).await;
    let file = cluster.path("slowly.yaml");
    std::fs::write(&file, slowly()).unwrap();
    crowd.cli.apply(&file);
    crowd.store(&cluster.path("edge.yaml"), "zero").await;
    let first = crowd.api.start("edge", "quick").await.unwrap().id;
    crowd.completes(&first).await;
    let one = crowd.store(&cluster.path("edge.yaml"), "one").await;
    let id = crowd.api.start("edge", "slowly").await.unwrap().id;
    crowd.converge(&id, 2).await;

    let new = binary();
    let others = (2..=NODES).map(|number| (number, &*new));
    for (number, program) in [(1, &*new), (1, program), (1, &*new)]
        .into_iter()
        .chain(others)
    {
        let name = node(number);
        cluster.stop(&name);
        cluster.again(&name, program);
        cluster.is_ready(&name);
        crowd.cluster_is_whole().await;
        crowd.assert_own_configs().await;
        // Leaders move to it before the next one goes, so that old and new ones follow each other.
        eventually(
            PATIENCE,
            &format!("{name} to lead some group"),
            async || {
                let view = crowd.api.cluster().await;
                let view = view.map_err(|status| status.to_string())?;
                let leads = view.groups.iter().any(|group| group.leader == number);
                holds(leads, &view.groups)
            },
        )
        .await;
    }
    for number in 1..=GATEWAYS {
        let name = format!("gateway-{number}");
        // Its log does not say why it refused a message, and the restart resets the counters.
        let metrics = Exposed::at(cluster.address(&name));
        for reason in ["queue", "unavailable", "overloaded", "malformed"] {
            let series = format!("muster_gateway_refused_total{{reason=\"{reason}\"}}");
            println!("{name}: {series} {:?}", metrics.value(&series));
        }
        cluster.stop(&name);
        cluster.again(&name, &new);
        cluster.is_ready(&name);
    }
    crowd.completes(&id).await;
    let two = crowd.store(&cluster.path("edge.yaml"), "two").await;
    let id = crowd.api.start("edge", "quick").await.unwrap().id;
    crowd.completes(&id).await;
    for hash in [&one, &two] {
        crowd.assert_offered_once_to_everybody(hash);
    }
    crowd.cluster_is_whole().await;
    crowd.assert_nobody_was_lost().await;
    for id in [&first, &id] {
        // The command verifies what it exports.
        crowd.cli.ok(&["rollout", "certificate", id]);
    }
    crowd.assert_audit_verifies();
    let not_retried = crowd.not_retried();
    crowd.fleet.stop().await;
    (not_retried, cluster)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_of_an_older_version_is_upgraded_process_by_process_while_a_rollout_runs() {
    let older = older();
    let (not_retried, _cluster) = walk(ByHand::new("upgraded"), &older).await;
    assert_eq!(not_retried, 0, "messages that are not said again");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_process_is_restarted_while_a_rollout_runs_and_no_agent_has_to_know() {
    let (not_retried, _cluster) = walk(ByHand::new("restarted"), &binary()).await;
    assert_eq!(not_retried, 0, "messages that are not said again");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_cluster_that_keeps_format_1_is_upgraded_process_by_process() {
    let (not_retried, cluster) = walk(keeping_format_1("kept"), &older()).await;
    assert_eq!(not_retried, 0, "messages that are not said again");
    assert!((1..=NODES).all(|id| !cluster.log(&node(id)).contains(storage::CONVERTED)));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_data_of_an_older_server_are_opened_and_everything_goes_on() {
    let older = older();
    let mut server = Server::start_as(&older, &NODE);
    let crowd = Crowd::of_pods(Pods::Varied, 8, vec![server.http_url()], server.api).await;
    let file = server.write("edge.yaml", "");
    let one = crowd.store(&file, "one").await;
    let id = crowd.api.start("edge", "quick").await.unwrap().id;
    crowd.completes(&id).await;
    let two = crowd.store(&file, "two").await;
    let open = crowd.api.start("edge", "pausing").await.unwrap().id;
    crowd.converge(&open, 1).await;
    server.stop();

    server.again_as(&binary());
    crowd.completes(&open).await;
    let before = crowd.api.rollout(&id).await;
    assert_eq!(before.state_name(), "completed");
    let three = crowd.store(&file, "three").await;
    let id = crowd.api.start("edge", "quick").await.unwrap().id;
    crowd.completes(&id).await;
    for hash in [&one, &two, &three] {
        crowd.assert_offered_once_to_everybody(hash);
    }
    crowd.assert_nobody_was_lost().await;
    crowd.assert_audit_verifies();
    crowd.fleet.stop().await;
}
