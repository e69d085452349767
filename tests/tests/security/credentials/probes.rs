//! What an orchestrator needs from a secured process: open probes, and an admin token that it chose.

use std::process::{Child, Command};

use system_tests::server::{binary, free_address, get, serve_that_refuses};
use system_tests::wait::{SOON, eventually_blocking, holds};

use super::*;

struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

fn spawn(command: &str) -> Process {
    let child = Command::new(binary()).args(command.split(' ')).spawn();
    Process(child.unwrap())
}

fn wait_for_status(address: std::net::SocketAddr, path: &str, status: u16) {
    eventually_blocking(SOON, path, || {
        let seen = get(address, path);
        holds(matches!(seen, Ok((found, _)) if found == status), &seen)
    });
}

fn write_secret(path: &str) -> String {
    let secret = uuid::Uuid::new_v4().to_string();
    std::fs::write(path, format!("{secret}\n")).unwrap();
    secret
}

#[test]
fn a_secured_cluster_serves_open_probes_and_takes_its_admin_token_from_a_file() {
    let directory = tempfile::tempdir().unwrap();
    let dir = directory.path().display();
    let [peer, opamp, api, node_probes, gateway_probes] = [(); 5].map(|()| free_address());
    let cli = Cli::new(format!("http://{api}"));
    let secret = write_secret(&format!("{dir}/secret"));
    let authority = format!("--cluster prod --dir {dir}/ca");
    ok(&cli, &format!("certs init {authority}"));
    // A certificate is valid from an hour ago, so the gateway's is in the last fifth of its life.
    for holder in ["--node 1", "--gateway --expires-in 10m"] {
        ok(
            &cli,
            &format!("certs issue {authority} {holder} --out {dir}"),
        );
    }
    let secured = |name: &str| {
        format!(
            "--cluster prod --require-tokens --peer-cert {dir}/{name}.pem --peer-key {dir}/{name}.key --peer-ca {dir}/ca.pem"
        )
    };

    let _gateway = spawn(&format!(
        "gateway {} --nodes {peer} --opamp-listen {opamp} --api-listen {api} --probe-listen {gateway_probes}",
        secured("gateway")
    ));
    wait_for_status(gateway_probes, "/healthz", 200);
    assert_eq!(get(gateway_probes, "/readyz").unwrap().0, 503);

    let _node = spawn(&format!(
        "node {} --id 1 --founders 1={peer} --listen {peer} --data-dir {dir}/data --admin-token-file {dir}/secret \
         --probe-listen {node_probes}",
        secured("node-1")
    ));
    for (probes, is_expiring) in [(node_probes, 0), (gateway_probes, 1)] {
        wait_for_status(probes, "/readyz", 200);
        let (status, metrics) = get(probes, "/metrics").unwrap();
        assert!(status == 200 && metrics.contains("muster_"), "{metrics}");
        let sample = format!("muster_certificate_expiring{{flag=\"peer-cert\"}} {is_expiring}");
        assert!(metrics.contains(&sample), "{metrics}");
        assert_eq!(get(probes, "/").unwrap().0, 401);
    }
    assert_eq!(get(api, "/metrics").unwrap().0, 401);

    eventually_blocking(SOON, "the first admin token", || {
        let output = cli.with_token(&secret).run(&["tokens", "list"]);
        holds(output.code == 0, &output)
    });
    eventually_blocking(SOON, "a warning of the expiry", || {
        let output = cli.with_token(&secret).run(&["cluster", "status"]);
        holds(output.stdout.contains("--peer-cert of gateway-"), &output)
    });
    assert!(!directory.path().join("data/admin.token").exists());
    let on_probe_port = Cli::new(format!("http://{node_probes}")).with_token(&secret);
    assert_eq!(on_probe_port.run(&["tokens", "list"]).code, 6);
}

#[test]
fn a_restart_does_not_revive_a_revoked_admin_token_from_a_file() {
    let directory = tempfile::tempdir().unwrap();
    let file = format!("{}/secret", directory.path().display());
    let secret = write_secret(&file);
    let mut server = Server::start(&["--require-tokens", "--admin-token-file", &file]);
    let admin = server.cli().with_token(&secret);
    ok(&admin, "tokens revoke first-admin");

    server.kill_and_restart();
    assert_eq!(admin.run(&["tokens", "list"]).code, 6);
    let recovery = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    ok(&server.cli().with_token(recovery.trim()), "tokens list");
}

#[test]
fn an_unusable_admin_token_file_is_refused_before_data_is_created() {
    let directory = tempfile::tempdir().unwrap();
    let dir = directory.path().display();
    std::fs::write(format!("{dir}/short"), "password").unwrap();
    for (options, reason) in [
        ("short --require-tokens", "32 to 256 ASCII characters"),
        ("missing --require-tokens", "cannot read --admin-token-file"),
        ("short", "--require-tokens"),
    ] {
        let command = format!("--data-dir {dir}/data --admin-token-file {dir}/{options}");
        let ended = serve_that_refuses(&command.split(' ').collect::<Vec<_>>());
        assert!(ended.log.contains(reason), "{ended:?}");
        assert!(!directory.path().join("data").exists());
    }
}
