//! A real Supervisor with the config of `muster enroll` and a client certificate.

use std::path::{Path, PathBuf};
use std::process::Command;

use system_tests::cli::Cli;
use system_tests::server::Server;
use system_tests::wait::{eventually_blocking, holds};

use crate::fleet::{ARRIVAL, arrives};
use crate::peers::{Home, Setup, Supervisor, programs};

/// A self-signed certificate, which is its own authority, and its key.
fn certificate(home: &Home, name: &str) -> [String; 2] {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let pems = [
        ("pem", made.cert.pem()),
        ("key", made.signing_key.serialize_pem()),
    ];
    pems.map(|(extension, pem)| {
        let path: PathBuf = home.path().join(format!("{name}.{extension}"));
        std::fs::write(&path, pem).unwrap();
        path.display().to_string()
    })
}

#[test]
fn an_enrolled_supervisor_connects_until_its_credential_is_revoked() {
    let home = Home::new();
    let [authority, key] = certificate(&home, "server");
    let [client, client_key] = certificate(&home, "client");
    let server = Server::start(&[
        "--require-tokens",
        "--tls-cert",
        &authority,
        "--tls-key",
        &key,
        &format!("--agent-client-ca={client}"),
    ]);
    let api = format!("https://{}", server.api);
    let secret = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let admin = Cli::new(&api).with_authority(Path::new(&authority));
    let admin = admin.with_token(secret.trim());
    let token = admin.ok(&["tokens", "create", "hosts", "--kind=enrolment"]);

    let status = |options: &[&str]| {
        let mut curl = Command::new("curl");
        curl.args([
            "-s",
            "--noproxy",
            "*",
            "-o",
            "/dev/null",
            "-w",
            "%{http_code}",
        ])
        .args([
            "--cacert",
            &authority,
            &format!("https://{}/v1/opamp", server.opamp),
        ]);
        String::from_utf8(curl.args(options).output().unwrap().stdout).unwrap()
    };
    assert_eq!(status(&[]), "000");
    assert_eq!(status(&["--cert", &authority, "--key", &key]), "000");
    assert_eq!(status(&["--cert", &client, "--key", &client_key]), "401");

    let setup = Setup {
        name: "enrolled",
        role: "agent",
        programs: programs(),
        endpoint: &format!("wss://{}/v1/opamp", server.opamp),
        token: Some(token.trim()),
        authority: Some(Path::new(&authority)),
        env: vec![],
        options: &["--client-cert", &client, "--client-key", &client_key],
    };
    let mut supervisor = Supervisor::enroll(setup, &home, &api);
    arrives(&admin, "enrolled");
    let detail = admin.json(&["agents", "get", "enrolled"]);
    assert!(detail["token"].as_str().unwrap().starts_with("hosts/"));
    supervisor.stop();
    supervisor.again();
    arrives(&admin, "enrolled");

    admin.ok(&["tokens", "revoke-credential", "--agent=enrolled"]);
    let log = home.path().join("enrolled/output.log");
    eventually_blocking(ARRIVAL, "the Supervisor to be refused", || {
        let log = std::fs::read_to_string(&log).unwrap();
        holds(log.contains("401 Unauthorized"), log)
    });
}
