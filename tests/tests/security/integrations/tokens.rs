//! Tokens that are empty, too large or out of date.

use super::*;

#[test]
fn an_empty_token_is_named_once_the_server_asks_for_one() {
    let server = Server::start(&["--require-tokens"]);
    let path = server.write("token", " \n");
    let file = format!("--token-file={}", path.display());
    for (option, why) in [
        (&*file, &*format!("token file {} is empty", path.display())),
        ("--token=", "--token or MUSTER_TOKEN is empty"),
        ("--token-command=true", "token command printed nothing"),
    ] {
        let output = server.cli().run(&["agents", "list", option]);
        assert_eq!(output.code, 6, "{output:?}");
        assert!(output.stderr.contains(why), "{output:?}");
    }
    Server::start(&[]).cli().ok(&["agents", "list", &file]);
}

#[test]
fn a_token_above_the_header_limit_names_the_limit() {
    let server = Server::start(&["--require-tokens"]);
    for bytes in [19_000, 40_000, 100_000] {
        let file = server.write("token", &"x".repeat(bytes));
        let file = format!("--token-file={}", file.display());
        let output = server.cli().run(&["whoami", &file]);
        assert_ne!(output.code, 0, "{output:?}");
        assert!(
            output.stderr.contains("header_bytes"),
            "{bytes}: {output:?}"
        );
    }
}

#[test]
fn a_refused_call_is_repeated_once_with_a_new_token() {
    let server = Server::start(&["--require-tokens"]);
    let runs = server.write("runs", "");
    let (runs, valid) = (runs.display(), server.data.join("admin.token"));
    let stale_first = format!(
        "if [ -s {runs} ]; then cat {}; else echo stale | tee {runs}; fi",
        valid.display()
    );
    let name = server
        .cli()
        .ok(&["whoami", "--token-command", &stale_first]);
    assert!(name.contains("first-admin"), "{name}");

    let runs = server.write("runs", "");
    let never_valid = format!("echo wrong-$$ | tee -a {}", runs.display());
    let output = server
        .cli()
        .run(&["whoami", "--token-command", &never_valid]);
    assert_eq!(output.code, 6, "{output:?}");
    assert_eq!(std::fs::read_to_string(runs).unwrap().lines().count(), 2);
}
