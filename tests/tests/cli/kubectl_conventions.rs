//! What kubectl users expect: contexts, `edit`, `export`, `-o name`, `--watch`, `version` and an undo without a number.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use system_tests::cli::{Cli, Output};
use system_tests::manifest::{config, family, plan, role};
use system_tests::scene::{BROKEN, Scene, rejects};
use system_tests::server::{Server, binary};
use system_tests::wait::{SOON, eventually_blocking, holds};

const OTHER_KINDS: &str = "\
apiVersion: muster/v1
kind: Budget
metadata: {name: fleet}
spec: {label: zone-one, size: 25%}
---
apiVersion: muster/v1
kind: Policy
metadata: {name: safe}
spec: {mode: warn, destinations: ['*.one.example']}
---
apiVersion: muster/v1
kind: Overlay
metadata: {name: mask}
spec:
  config: 'processors: {redaction/mask: {allow_all_keys: true, blocked_values: [one]}}'
  insert: [{processor: redaction/mask, pipelines: [logs]}]
";

fn words(command: &str) -> Vec<&str> {
    command.split(' ').collect()
}

#[track_caller]
fn ok(cli: &Cli, command: &str) -> String {
    cli.ok(&words(command))
}

#[track_caller]
fn refused(cli: &Cli, command: &str, code: i32, reason: &str) -> Output {
    let output = cli.run(&words(command));
    let is_expected = output.code == code && output.stderr.contains(reason);
    assert!(is_expected, "{command}: {output:#?}");
    output
}

/// A server that requires tokens, and its admin token.
fn secured() -> (Server, String) {
    let server = Server::start(&["--require-tokens"]);
    let token = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    (server, token.trim().to_owned())
}

/// Stores one object of each kind. The family has a secret.
fn store_every_kind(server: &Server, admin: &Cli) {
    let secret = uuid::Uuid::now_v7().simple();
    let exporter = format!("debug/one: {{headers: {{authorization: Bearer {secret}}}}}");
    let config = config("one").replace("debug/one: {}", &exporter);
    let manifests = [
        family("web", 1, &[role("agent", "role = web", &config)]),
        plan("careful", &["size: 1, soak: 1m", "size: 100%"], ""),
        OTHER_KINDS.to_owned(),
    ];
    admin.apply(&server.write("all.yaml", &manifests.join("---\n")));
}

fn viewer(admin: &Cli) -> Cli {
    admin.with_token(ok(admin, "tokens create v --kind operator --role viewer").trim())
}

#[test]
fn a_context_supplies_its_credentials_only_to_its_own_server() {
    let (server, token) = secured();
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("contexts.yaml");
    let cli = server.cli().with_env("MUSTER_SERVER", "");
    let cli = cli.with_env("MUSTER_CONTEXTS_FILE", &file);
    let (url, token_file) = (server.api_url(), server.data.join("admin.token"));
    let set = format!("context set prod --server {url}");

    refused(&cli, &format!("{set} --token {token}"), 2, "does not store");
    let from_environment = cli.with_env("MUSTER_SERVER", &url);
    refused(&from_environment, "context set prod", 2, "needs --server");
    let with_file = format!("{set} --token-file {}", token_file.display());
    ok(&cli.with_token(&token), &with_file);
    ok(&cli, &format!("context set bare --server {url}"));
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert!(!std::fs::read_to_string(&file).unwrap().contains(&token));
    assert_eq!(ok(&cli, "context list -o name"), "bare\nprod\n");

    ok(&cli, "context use prod");
    assert_eq!(ok(&cli, "context current"), "prod\n");
    let versions = cli.json(&["version"]);
    assert_eq!(versions["server"], env!("CARGO_PKG_VERSION"));
    let bare = cli.with_env("MUSTER_CONTEXT", "bare");
    let output = refused(&bare, "version", 6, "token");
    assert!(output.stdout.starts_with("client  "), "{output:#?}");
    ok(&bare, "--context prod whoami");
    refused(&cli.with_token("wrong"), "whoami", 6, "token");
    refused(&from_environment, "whoami", 6, "token");
    refused(&cli, "--context absent whoami", 3, "no context `absent`");

    // The same server under another address would accept the token, if it were sent.
    let alias = url.replace("127.0.0.1", "localhost");
    let elsewhere = format!("--context prod --server {alias} whoami");
    refused(&cli, &elsewhere, 6, "without context prod");
    let exported = cli.with_env("MUSTER_SERVER", &alias);
    refused(&exported, "--context prod whoami", 2, "MUSTER_SERVER is");

    let (muster, token_file) = (binary().display().to_string(), token_file.display());
    let command = format!("{muster} whoami >&2; cat {token_file}");
    cli.ok(&[&words(&set)[..], &["--token-command", &command]].concat());
    assert!(ok(&cli, "whoami").contains("admin"));

    ok(&cli, "context delete prod");
    refused(&cli, "context current", 3, "no current context");
    std::fs::set_permissions(&file, PermissionsExt::from_mode(0o666)).unwrap();
    refused(&cli, "--context bare whoami", 2, "other users can write");
}

/// The path in the advice after a failed edit.
fn kept(output: &Output) -> &Path {
    let (_, rest) = output.stderr.split_once("kept in ").unwrap();
    Path::new(rest.split_once(". To ").unwrap().0)
}

#[test]
fn an_edit_is_stored_or_kept_and_never_overwrites_another() {
    let (server, token) = secured();
    let drafts = tempfile::tempdir().unwrap();
    let admin = server.cli().with_token(&token);
    let admin = admin.with_env("TMPDIR", drafts.path());
    store_every_kind(&server, &admin);
    let editing = |script: &str| admin.with_env("VISUAL", script);
    let muster = binary().display().to_string();

    for (object, old, theirs, mine) in [
        ("family/web", "debug/one", "debug/two", "debug/six"),
        ("overlay/mask", "one", "two", "six"),
        ("plan/careful", "1m", "2m", "6m"),
        ("policy/safe", "one.ex", "two.ex", "six.ex"),
        ("budget", "zone-one", "zone-two", "zone-six"),
    ] {
        let [edit, export] = ["edit", "export"].map(|verb| format!("{verb} {object}"));
        // A second operator stores an edit while the first one's editor is open.
        let racing = format!(
            "VISUAL='sed -i s,{old},{theirs},g' {muster} {edit} && sed -i s,{old},{mine},g"
        );
        let output = refused(&editing(&racing), &edit, 4, "while you were editing");
        let path = kept(&output);
        assert!(std::fs::read_to_string(path).unwrap().contains(mine));
        let stored = ok(&admin, &export);
        assert!(
            stored.contains(theirs) && !stored.contains(mine),
            "{stored}"
        );
        std::fs::remove_dir_all(path.parent().unwrap()).unwrap();
    }
    assert_eq!(ok(&editing("true"), "edit web"), "");
    assert_eq!(drafts.path().read_dir().unwrap().count(), 0);

    for (script, code, reason) in [
        ("sed -i s/precedence/typo/", 1, "typo"),
        ("sed -i s/web/typo/", 2, "only family/web"),
        ("f() { echo '# typo' >>$1; false; }; f", 1, "editor failed"),
    ] {
        let output = refused(&editing(script), "edit web", code, reason);
        let text = std::fs::read_to_string(kept(&output)).unwrap();
        assert!(text.contains("typo"), "{text}");
    }

    let admin = editing("false");
    refused(&viewer(&admin), "edit web", 6, "secrets");
    refused(&admin, "edit plan/default", 4, "built in");
    ok(&admin, "adopt web --source git");
    refused(&admin, "edit web", 4, "muster adopt web --to-api");
}

#[test]
fn an_export_applies_unchanged_and_every_list_prints_names() {
    let (server, token) = secured();
    let admin = server.cli().with_token(&token);
    store_every_kind(&server, &admin);
    ok(&admin, "adopt web --source git");
    let assert_unchanged = |path: &Path, objects: usize| {
        let applied = admin.apply(path);
        let results = applied["results"].as_array().unwrap();
        let unchanged = results.iter().filter(|it| it["change"] == "unchanged");
        assert_eq!(unchanged.count(), objects, "{applied}");
    };
    assert_unchanged(&server.write("export.yaml", &ok(&admin, "export")), 5);
    for command in ["plans export careful", "budget export"] {
        assert_unchanged(&server.write("export.yaml", &ok(&admin, command)), 1);
    }
    let directory = tempfile::tempdir().unwrap();
    let to_directory = format!("export --dir {}", directory.path().display());
    ok(&admin, &to_directory);
    assert_unchanged(directory.path(), 5);
    refused(&admin, &to_directory, 4, "not empty");
    refused(&viewer(&admin), "export", 10, "family/web has redacted");

    ok(&admin, "freeze set sale --for 1h --reason sale");
    ok(&admin, "coverage set hosts --count 1");
    for (list, names) in [
        ("families ls", "web\n"),
        ("overlays list", "mask\n"),
        ("policies list", "safe\n"),
        ("sources list", "git\n"),
        ("freeze list", "sale\n"),
        ("coverage list", "hosts\n"),
        ("pin list", ""),
        ("notifications list", ""),
        ("notifications deliveries", ""),
    ] {
        assert_eq!(ok(&admin, &format!("{list} -o name")), names, "{list}");
    }
    for (list, name) in [
        ("plans", "careful"),
        ("tokens", "v"),
        ("audit", "control/1"),
    ] {
        let names = ok(&admin, &format!("{list} list -o name"));
        assert!(names.lines().any(|line| line == name), "{names}");
    }
    for format in ["name", "markdown", "github"] {
        let delete = format!("plans delete careful --yes -o {format}");
        refused(&admin, &delete, 2, "does not support");
    }
    ok(&admin, "plans get careful");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_shows_a_failure_edit_warns_of_it_and_back_finds_the_previous_revision() {
    let scene = Scene::disliking(2, &[rejects()]).await;
    let cli = &scene.cli;
    scene.stable("one").await;
    refused(cli, "rollout back edge 1 --yes", 4, "already");
    let uids = ok(cli, "agents list -o name");
    assert_eq!(uids.lines().count(), 2);
    ok(cli, &format!("agents get {}", uids.lines().next().unwrap()));

    let watch = cli.spawn(&words("agents list --watch -o json"));
    let prints = |text: &str, times: usize| {
        eventually_blocking(SOON, text, || {
            let printed = watch.stdout();
            holds(printed.matches(text).count() >= times, printed)
        })
    };
    prints(r#"{"type":"ADDED""#, 2);
    scene.store(BROKEN).await;
    let id = scene.start("holding").await;
    scene.state(&id, "halted").await;
    prints(r#"{"type":"MODIFIED""#, 1);
    prints("redactoin", 1);
    drop(watch);

    let undo = format!("rollout undo {id}");
    refused(cli, "rollout back edge --yes", 4, &undo);
    ok(cli, "rollout rollback edge");
    scene.state(&id, "rolled back").await;
    assert!(ok(cli, "rollout list -o name").starts_with(&format!("{id}\n")));
    let shown = ok(&cli.with_env("VISUAL", "cat"), "edit edge");
    let is_stable = shown.contains("r1, which the agents run") && !shown.contains(BROKEN);
    assert!(is_stable && shown.contains("--revision 2"), "{shown}");
    let shown = ok(&cli.with_env("VISUAL", "cat"), "edit edge --revision 2");
    let has_warning = shown.contains("r2, which was rolled back");
    assert!(
        has_warning && shown.contains("The agents run r1"),
        "{shown}"
    );

    scene.stable("three").await;
    let back = cli.json(&words("rollout back edge --plan quick --yes"));
    assert_eq!(back["to"], 1, "{back}");
}
