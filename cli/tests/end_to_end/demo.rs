//! What `make run` shows: an audit finding is masked across teams, a typo rolls back, and the certificate verifies.

use std::process::Command;

use system_tests::server::binary;

#[test]
fn the_demo_stops_the_typo_ignores_the_users_settings_and_leaves_nothing_behind() {
    let directory = tempfile::tempdir().unwrap();
    let demo = Command::new(binary())
        .args(["demo", "--exit"])
        .current_dir(directory.path())
        .env("TMPDIR", directory.path())
        .env("MUSTER_DATA_DIR", directory.path().join("production"))
        .env("MUSTER_TOKEN_FILE", directory.path().join("missing"))
        .output()
        .unwrap();
    let printed = String::from_utf8([demo.stdout, demo.stderr].concat()).unwrap();
    assert!(demo.status.success(), "{printed}");
    for expected in [
        "simulated agents",
        "1 agent is on the previous config again",
        "× the memory of",
        "ip-10-30-0-118 ",
        "has invalid keys: blocked_valuse",
        "family checkout done",
        "email in logs",
        "Requested by local/demo",
        "Found: ",
        "Protected: ",
        "Z. In all, ",
        "verified: the signature and ",
        "Console: http://127.0.0.1:",
        "checkout.log: permission denied",
        "data refused due to high memory usage",
    ] {
        assert!(printed.contains(expected), "no `{expected}` in {printed}");
    }
    assert_eq!(directory.path().read_dir().unwrap().count(), 0);
}
