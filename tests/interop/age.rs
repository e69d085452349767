//! Encrypted backups and the standard `age` tool.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use system_tests::server::Server;

/// Runs a command in this directory and returns its output.
fn run(directory: &Path, program: &str, args: &[&str], input: &str) -> String {
    let mut child = Command::new(program)
        .args(args)
        .current_dir(directory)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap_or_else(|error| panic!("cannot run {program}: {error}"));
    let stdin = child.stdin.as_mut().unwrap();
    stdin.write_all(input.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{program} {args:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

#[test]
fn backups_to_recipients_open_with_age_and_with_each_identity() {
    let server = Server::start(&[]);
    let (cli, directory) = (server.cli(), server.data.parent().unwrap());
    let path = |name: &str| directory.join(name).display().to_string();
    let [first, second, _] = ["first", "second", "stranger"].map(|name| {
        run(directory, "age-keygen", &["-o", name], "");
        run(directory, "age-keygen", &["-y", name], "")
    });
    let file = path("encrypted");
    let made = cli.json(&[
        "backup",
        &file,
        "--recipient",
        &first,
        "--recipient",
        &second,
    ]);
    assert_eq!(made["encrypted"], true, "{made}");

    let decrypt = ["-d", "-i", "first", "-o", "plain", "encrypted"];
    run(directory, "age", &decrypt, "");
    let plain = cli.json(&["backup", "verify", &path("plain")]);
    assert_eq!(plain["groups"], made["groups"]);
    run(
        directory,
        "age",
        &["-r", &first, "-o", "again", "plain"],
        "",
    );
    cli.ok(&[
        "backup",
        "verify",
        &path("again"),
        "--identity",
        &path("first"),
    ]);

    let restore = |identity: &str| {
        let (data, identity) = (path("restored"), path(identity));
        cli.run(&[
            "restore",
            &file,
            "--data-dir",
            &data,
            "--identity",
            &identity,
        ])
    };
    for (identity, expected) in [("stranger", "different"), ("plain", "age-keygen")] {
        let refused = restore(identity);
        assert!(
            refused.code == 1 && refused.stderr.contains(expected),
            "{refused:?}"
        );
    }
    assert_eq!(restore("second").code, 0);
}

#[test]
fn the_key_file_of_a_backup_is_its_age_passphrase() {
    let server = Server::start(&[]);
    let (cli, directory) = (server.cli(), server.data.parent().unwrap());
    let path = |name: &str| directory.join(name).display().to_string();
    let key = hex::encode(uuid::Uuid::new_v4().as_bytes()).repeat(2) + "\n";
    server.write("key", &key);
    let made = cli.json(&["backup", &path("encrypted"), "--key-file", &path("key")]);
    // age reads a passphrase only from a terminal.
    let on_terminal = ["-qec", "age -d -o plain encrypted", "/dev/null"];
    run(directory, "script", &on_terminal, &key);
    let plain = cli.json(&["backup", "verify", &path("plain")]);
    assert_eq!(plain["groups"], made["groups"]);
}
