//! Retention and encrypted backups across releases.

use std::ffi::OsStr;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_pruned_beside_an_older_node_and_it_runs_on_pruned_data() {
    let (older, new) = (older(), binary());
    let mut cluster = ByHand::new("pruned");
    for number in 1..=NODES {
        // It goes back to the older release at the end.
        cluster.with(
            &node(number),
            &[
                ("MUSTER_KEEP_AUDIT", OsStr::new("1s")),
                (super::KEEP_FORMAT, OsStr::new("true")),
            ],
        );
    }
    cluster.found(&older, NODES);
    cluster.start_gateways(&new, 1);
    cluster.is_ready_as_a_whole();
    let crowd = Crowd::of(4, cluster.urls(), cluster.api()).await;
    let restart = async |cluster: &mut ByHand, number, program: &Path| {
        cluster.stop(&node(number));
        cluster.again(&node(number), program);
        cluster.is_ready(&node(number));
        crowd.cluster_is_whole().await;
    };
    for number in [1, 2] {
        restart(&mut cluster, number, &new).await;
        cluster.has_logged(&node(number), PATIENCE, &["retention is paused"]);
    }
    assert_eq!(crowd.api.audit("audit/").await, []);

    restart(&mut cluster, 3, &new).await;
    eventually(PATIENCE, "the registrations to be pruned", async || {
        let events = crowd.api.audit("agent/").await;
        holds(events.is_empty(), events)
    })
    .await;

    restart(&mut cluster, 3, &older).await;
    crowd.store(&cluster.path("edge.yaml"), "one").await;
    let id = crowd.api.start("edge", "quick").await.unwrap().id;
    crowd.completes(&id).await;
    restart(&mut cluster, 3, &new).await;
    crowd.assert_audit_verifies();
    crowd.fleet.stop().await;
}

#[test]
fn a_backup_that_an_older_release_encrypted_is_restored() {
    let older = older();
    let mut server = Server::start_as(&older, &[]);
    let cli = server.cli();
    cli.ok(&["tokens", "create", "from-before", "--kind", "agent"]);
    let key = hex::encode(uuid::Uuid::new_v4().as_bytes()).repeat(2);
    let key = server.write("key", &key).display().to_string();
    let file = format!("{key}.bak");
    let made = std::process::Command::new(&older)
        .args(["backup", &file, "--key-file", &key])
        .env("MUSTER_SERVER", server.api_url())
        .output()
        .unwrap();
    assert!(made.status.success(), "{made:?}");
    assert!(std::fs::read(&file).unwrap().starts_with(b"MUSTBACK"));

    server.stop();
    std::fs::remove_dir_all(&server.data).unwrap();
    let data = server.data.display().to_string();
    cli.ok(&["restore", &file, "--data-dir", &data, "--key-file", &key]);
    server.again_as(&binary());
    assert!(cli.ok(&["tokens", "list"]).contains("from-before"));
}
