//! Watches that outlast their connection or their token.

use system_tests::manifest::{config, family, role};
use system_tests::proxy::Proxy;
use system_tests::raw::{Http, Script};

use super::*;

/// A rollout of the family `logs` that waits for an approval, so that its watch is quiet.
async fn quiet_rollout() -> (Server, Cli) {
    let server = Server::start(&["--require-tokens"]);
    let admin = admin(&server);
    let token = admin.ok(&["tokens", "create", "agents"]);
    let mut http = Http::connect_with_token(server.opamp, token.trim()).await;
    let mut agent = Script::new("one").with("env", "test");
    http.ask(&agent.full()).await;
    let manifest = family("logs", 1, &[role("agent", "env = test", &config("one"))]);
    let manifest = manifest.replace("spec:\n", "spec:\n  approvals: 1\n");
    admin.apply(&server.write("logs.yaml", &manifest));
    admin.ok(&["rollout", "start", "logs", "--yes"]);
    (server, admin)
}

fn viewer(admin: &Cli, name: &str) -> String {
    admin.ok(&["tokens", "create", name, "--kind=operator", "--role=viewer"])
}

fn sees_the_end(watch: Running, admin: &Cli) -> Output {
    admin.ok(&["rollout", "halt", "logs", "--reason=test"]);
    let output = watch.ended();
    assert_eq!(output.code, 7, "{output:?}");
    assert!(output.stderr.contains("is aborted"), "{output:?}");
    output
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_that_is_cut_reconnects_and_prints_nothing_twice() {
    let (server, admin) = quiet_rollout().await;
    let proxy = Proxy::before(server.api, 1).await;
    let watch = Running::start(
        &format!("http://{}", proxy.address()),
        &[("MUSTER_TOKEN", &viewer(&admin, "ci"))],
        &["rollout", "watch", "logs", "-o", "json"],
    );
    watch.prints("stdout", "ROLLOUT_STATE_AWAITING_APPROVAL");
    // The second note shows that a new stream has sent the unchanged rollout again.
    eventually_blocking(SOON * 2, "two reconnections", || {
        let notes = watch.read("stderr").matches("retrying").count();
        if notes < 2 {
            proxy.breaks();
            std::thread::sleep(std::time::Duration::from_millis(1500));
        }
        holds(notes >= 2, notes)
    });
    let output = sees_the_end(watch, &admin);
    let lines: Vec<_> = output.stdout.lines().collect();
    assert!(lines.windows(2).all(|two| two[0] != two[1]), "{lines:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_continues_with_a_new_token_from_its_file_or_command() {
    for variable in ["MUSTER_TOKEN_FILE", "MUSTER_TOKEN_COMMAND"] {
        let (server, admin) = quiet_rollout().await;
        let file = server.write("token", &viewer(&admin, "first"));
        let value = match variable {
            "MUSTER_TOKEN_FILE" => file.display().to_string(),
            _ => format!("/bin/cat {}", file.display()),
        };
        let watch = |environment: (&str, &str)| {
            let args = ["rollout", "watch", "logs"];
            let watch = Running::start(&server.api_url(), &[environment], &args);
            watch.prints("stdout", "awaiting approval");
            watch
        };
        let renewing = watch((variable, &value));
        let unchanged = server.write("copy", &std::fs::read_to_string(&file).unwrap());
        let stale = watch(("MUSTER_TOKEN_FILE", unchanged.to_str().unwrap()));

        server.write("token", &viewer(&admin, "second"));
        admin.ok(&["tokens", "revoke", "first"]);
        let output = stale.ended();
        assert_eq!(output.code, 6, "{output:?}");
        assert!(output.stderr.contains("--token-command"), "{output:?}");
        sees_the_end(renewing, &admin);
    }
}
