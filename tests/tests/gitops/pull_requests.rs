//! Plays a repository by running the commands of the CI examples. Stubs of `gh` and `curl` receive the comments.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use muster_loadtest::script::Rule;
use muster_loadtest::{Fleet, FleetConfig};
use otelconfig::value::Value;
use system_tests::api::Api;
use system_tests::cli::Cli;
use system_tests::manifest::{config, plan};
use system_tests::scene::{BROKEN, Scene, rejects};
use system_tests::server::{Server, binary};
use system_tests::wait::{SOON, eventually, holds};

/// Saves the file that the real program would post.
const POST: &str = r#"#!/bin/sh
for word; do
    case $word in *comment.md) cp "${word#body@}" "$POSTED" ;; esac
done
"#;

struct Step {
    script: String,
    /// Before the CI system expands its values.
    env: Vec<(String, String)>,
    /// It also runs after a failure.
    always: bool,
}

fn example(name: &str) -> Value {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/ci");
    proto::yaml::parse(&std::fs::read_to_string(path.join(name)).unwrap()).unwrap()
}

fn pairs(map: Option<&Value>) -> Vec<(String, String)> {
    let entries = map.and_then(Value::as_map).into_iter().flatten();
    let pair = |(key, value): (&String, &Value)| (key.clone(), value.as_str().unwrap().to_owned());
    entries.map(pair).collect()
}

fn github(job: &str) -> Vec<Step> {
    let workflow = example("github-actions.yaml");
    let steps = workflow.at(&["jobs", job, "steps"]).unwrap();
    let step = |step: &Value| {
        Some(Step {
            script: step.at(&["run"])?.as_str()?.to_owned(),
            env: [pairs(workflow.at(&["env"])), pairs(step.at(&["env"]))].concat(),
            always: step.at(&["if"]).and_then(Value::as_str) == Some("${{ !cancelled() }}"),
        })
    };
    steps.as_list().unwrap().iter().filter_map(step).collect()
}

fn gitlab(job: &str) -> Vec<Step> {
    let pipeline = example("gitlab-ci.yaml");
    // GitLab gives every job the project's variables.
    let server = ("MUSTER_SERVER".to_owned(), "$MUSTER_SERVER".to_owned());
    let env = [vec![server], pairs(pipeline.at(&[job, "variables"]))].concat();
    let mut steps = Vec::new();
    for (key, always) in [("script", false), ("after_script", true)] {
        let lines = pipeline.at(&[job, key]).and_then(Value::as_list);
        steps.extend(lines.unwrap_or_default().iter().map(|line| Step {
            script: line.as_str().unwrap().to_owned(),
            env: env.clone(),
            always,
        }));
    }
    steps
}

#[derive(Debug)]
struct Job {
    /// Of the first step that failed.
    code: i32,
    log: String,
    comment: String,
}

struct Repository {
    checkout: tempfile::TempDir,
    steps: fn(&str) -> Vec<Step>,
    /// The project's variables and secrets.
    settings: BTreeMap<&'static str, String>,
}

impl Repository {
    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.checkout.path().join("fleet").join(name), text).unwrap();
    }

    fn git(&self, line: &str) {
        let mut git = Command::new("git");
        git.args(["-c", "user.name=ci", "-c", "user.email=ci@example.com"])
            .args(line.split(' '));
        let output = git
            .env_clear()
            .current_dir(self.checkout.path())
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    }

    /// Resolves `$NAME` and `${{ context.NAME }}`.
    fn expand(&self, value: &str) -> &str {
        let name = value.rsplit(['.', '$']).next().unwrap();
        &self.settings[name.trim_end_matches([' ', '}'])]
    }

    fn run(&self, job: &str, commit: &str) -> Job {
        let (checkout, temp) = (self.checkout.path(), tempfile::tempdir().unwrap());
        let _ = std::fs::remove_file(checkout.join("comment.md"));
        let posted = temp.path().join("posted");
        let (mut code, mut log) = (0, String::new());
        let mut steps = (self.steps)(job);
        steps.extend(if job == "deploy" {
            (self.steps)("verify")
        } else {
            vec![]
        });
        for step in steps {
            if code != 0 && !step.always {
                continue;
            }
            let output = Command::new("/bin/sh")
                .args(["-ec", &step.script])
                .current_dir(checkout)
                .env_clear()
                .env("PATH", format!("{}/bin:/usr/bin:/bin", checkout.display()))
                .envs([
                    ("HOME", temp.path()),
                    ("RUNNER_TEMP", temp.path()),
                    ("POSTED", &posted),
                ])
                .envs([
                    ("GITHUB_SHA", commit),
                    ("CI_COMMIT_SHA", commit),
                    ("CI_DEFAULT_BRANCH", "main"),
                ])
                .envs(
                    step.env
                        .iter()
                        .map(|(key, value)| (key, self.expand(value))),
                )
                .output()
                .unwrap();
            log += &String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            if code == 0 {
                code = output.status.code().unwrap();
            }
        }
        let comment = std::fs::read_to_string(posted).unwrap_or_default();
        Job { code, log, comment }
    }

    /// Runs a job, and checks its exit code and that its log or comment has each of `texts`.
    #[track_caller]
    fn expect(&self, job: &str, commit: &str, code: i32, texts: &[&str]) -> Job {
        let job = self.run(job, commit);
        assert_eq!(job.code, code, "{}\n{}", job.log, job.comment);
        for text in texts {
            let found = job.log.contains(text) || job.comment.contains(text);
            assert!(found, "no `{text}` in {}\n{}", job.log, job.comment);
        }
        job
    }
}

fn family(name: &str, precedence: u32) -> String {
    format!(
        "apiVersion: muster/v1\nkind: Family\nmetadata: {{name: {name}}}\nspec:\n  precedence: {precedence}\n  telemetry: false\n  \
         roles: [{{name: agent, selector: role = agent, configFile: agent.yaml}}]\n"
    )
}

fn token(admin: &Cli, options: &str) -> String {
    let create: Vec<&str> = ["tokens", "create"]
        .into_iter()
        .chain(options.split(' '))
        .collect();
    admin.json(&create)["secret"].as_str().unwrap().to_owned()
}

/// A server that requires tokens, since roles do not apply otherwise, and agents that reject a broken config.
async fn scene(agents: usize) -> Scene {
    let server = Server::start(&[
        "--require-tokens",
        "--agent-interval",
        "200ms",
        "--lost-after",
        "100",
    ]);
    let admin = std::fs::read_to_string(server.data.join("admin.token")).unwrap();
    let cli = server.cli().with_token(admin.trim());
    let mut config = FleetConfig::fast(server.http_url(), 0);
    config.roles = vec![("agent".to_owned(), agents)];
    config.token = Some(token(&cli, "agents --kind agent --label team=web"));
    config.options.interval = Duration::from_millis(150);
    config.scripts.agents.push(Rule {
        does: vec![rejects()],
        bad_when: Some(BROKEN.to_owned()),
        ..Rule::default()
    });
    let fleet = Fleet::start(config).unwrap();
    eventually(SOON, "all agents to be healthy", async || {
        let listed = cli.json(&["agents", "list"]);
        let all = listed["agents"].as_array().into_iter().flatten();
        holds(
            all.filter(|it| it["healthy"] == true).count() == agents,
            &listed,
        )
    })
    .await;
    let api = Api::new(server.api);
    Scene {
        server,
        api,
        cli,
        fleet,
    }
}

/// A repository whose first commit is rolled out.
fn repository(scene: &Scene, steps: fn(&str) -> Vec<Step>) -> Repository {
    let token = |name, role| token(&scene.cli, &format!("{name} --kind operator --role {role}"));
    let repository = Repository {
        checkout: tempfile::tempdir().unwrap(),
        steps,
        settings: BTreeMap::from([
            ("MUSTER_SERVER", scene.server.api_url()),
            ("MUSTER_VIEWER_TOKEN", token("review", "viewer")),
            ("MUSTER_DEPLOY_TOKEN", token("deploy", "editor")),
            ("token", String::new()),
            ("number", "7".to_owned()),
        ]),
    };
    let bin = repository.checkout.path().join("bin");
    std::fs::create_dir(&bin).unwrap();
    std::fs::create_dir(bin.with_file_name("fleet")).unwrap();
    std::os::unix::fs::symlink(binary().canonicalize().unwrap(), bin.join("muster")).unwrap();
    for stub in ["gh", "curl"].map(|name| bin.join(name)) {
        std::fs::write(&stub, POST).unwrap();
        std::fs::set_permissions(&stub, PermissionsExt::from_mode(0o755)).unwrap();
    }
    scene.apply(&plan("quick", &["size: 1", "size: 100%"], "roll back all"));
    for option in [["--plan", "quick"], ["--by", "deploy"]] {
        scene
            .cli
            .ok(&[&["sources", "set", "platform-git"], &option[..]].concat());
    }
    repository.write("logs.yaml", &family("logs", 10));
    repository.write("agent.yaml", &config("one"));
    for line in [
        "init --initial-branch=main",
        "remote add origin .",
        "add fleet",
        "commit -m first",
    ] {
        repository.git(line);
    }
    repository.expect("deploy", "c1", 0, &["family/logs r1 created"]);
    repository
}

#[tokio::test(flavor = "multi_thread")]
async fn github_actions_review_a_change_and_fail_with_its_rollout() {
    play(github, "::error file=fleet/agent.yaml,line=4,").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gitlab_ci_reviews_a_change_and_fails_with_its_rollout() {
    play(
        gitlab,
        "fleet/agent.yaml:4: error: family/logs, role agent:",
    )
    .await;
}

async fn play(steps: fn(&str) -> Vec<Step>, lint_error: &str) {
    let scene = scene(4).await;
    let repository = repository(&scene, steps);
    assert!(scene.cli.ok(&["sources", "list"]).contains("synced"));

    repository.write("agent.yaml", &config("one").replace("[batch]", "[bacth]"));
    assert_eq!(
        repository.expect("review", "", 1, &[lint_error]).comment,
        ""
    );

    let exporting = config("one")
        .replace("debug/one: {}", "otlp: {endpoint: 'logs.example.com:4317'}")
        .replace("debug/one", "otlp");
    repository.write("agent.yaml", &exporting);
    let comment = repository.expect("review", "", 0, &[]).comment;
    let order = [
        "4 agents would send logs to a new destination",
        "4 agents of role agent get this diff",
        "4 members, 4 changed",
        "wave 2: 3 agents",
    ];
    let places = order.map(|text| {
        comment
            .find(text)
            .unwrap_or_else(|| panic!("no `{text}` in {comment}"))
    });
    assert!(places.is_sorted(), "{comment}");
    let viewer = scene
        .cli
        .with_token(&repository.settings["MUSTER_VIEWER_TOKEN"]);
    assert_eq!(viewer.run(&["rollout", "start", "logs", "--yes"]).code, 6);

    repository.write("agent.yaml", &config("one"));
    repository.write("other.yaml", &family("other", 20));
    let takeover = repository.expect("review", "", 4, &["4 agents from family logs"]);
    assert!(takeover.comment.contains("**Refusals**"), "{takeover:#?}");
    assert!(
        takeover.comment.contains("reach: {upTo: 4, from: [logs]}"),
        "{takeover:#?}"
    );
    for (reach, code) in [
        ("upTo: 10", 4),
        ("upTo: 3, from: [logs]", 4),
        ("upTo: 10, from: [logs]", 0),
    ] {
        repository.write("other.yaml", &with_reach(reach));
        repository.expect("review", "", code, &["4 agents from family logs"]);
    }
    std::fs::remove_file(repository.checkout.path().join("fleet/other.yaml")).unwrap();
    let families = scene.cli.json(&["families", "list"]);
    assert_eq!(families["families"].as_array().unwrap().len(), 1);
    assert_eq!(families["families"][0]["latest"], 1);

    repository.write("agent.yaml", &config(BROKEN));
    repository.expect("deploy", "c2", 7, &["r2 new revision", "rolled back"]);
    repository.expect("deploy", "c2", 7, &["r2 unchanged", "rolled back"]);
    let sources = scene.cli.ok(&["sources", "list"]);
    for text in ["out of sync", "logs has stable r1, latest r2"] {
        assert!(sources.contains(text), "{sources}");
    }

    repository.write("agent.yaml", &config("one"));
    repository.expect("deploy", "c3", 0, &["r3 new revision"]);
    repository.expect("deploy", "c3", 0, &["r3 unchanged"]);

    // A rerun of the second job fails although its files are the branch's, as after a force push.
    repository.write("agent.yaml", &config(BROKEN));
    repository.expect("deploy", "c2", 4, &["has moved on from commit c2 to c3"]);
    // So does a job that was overtaken before it ever ran.
    repository.git("commit --all -m later");
    repository.git("checkout --detach HEAD~");
    repository.expect("deploy", "c4", 1, &["A later commit has changed fleet/"]);
    repository.git("checkout -B main");
    let logs = scene.cli.json(&["families", "list"])["families"][0].take();
    assert_eq!([&logs["stable"], &logs["latest"]], [3, 3]);

    repository.write("other.yaml", &with_reach("upTo: 10, from: [logs]"));
    repository.expect("deploy", "c5", 0, &["family/other r1 created"]);
    let agents = scene.cli.json(&["agents", "list"])["agents"].take();
    let is_taken = |agent: &serde_json::Value| agent["family"] == "other";
    assert!(agents.as_array().unwrap().iter().all(is_taken), "{agents}");
    let fleet = repository.checkout.path().join("fleet");
    let again = "apply --source platform-git --commit c3 --allow-earlier-commit -f".split(' ');
    let deploy = scene
        .cli
        .with_token(&repository.settings["MUSTER_DEPLOY_TOKEN"]);
    deploy.ok(&Vec::from_iter(again.chain(fleet.to_str())));
}

/// A family that takes over every agent.
fn with_reach(reach: &str) -> String {
    family("other", 20).replace("name: other", &format!("name: other, reach: {{{reach}}}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rerun_waits_for_the_rollout_that_an_earlier_run_started() {
    let scene = scene(2).await;
    scene.apply(&plan("canary", &["size: 1, soak: 1h", "size: 100%"], ""));
    scene.server.write("agent.yaml", &config("one"));
    let owned = family("logs", 10)
        .replace("name: logs", "name: logs, owner: web")
        .replace("role = agent", "label:team = web");
    let file = scene.server.write("logs.yaml", &owned);
    scene.cli.ok(&["sources", "set", "git", "--plan", "canary"]);
    let team = token(&scene.cli, "web --kind operator --role editor --team web");
    let team = scene.cli.with_token(&team);
    let apply = "apply --source git --activate --wait --timeout 300ms -f";
    let apply: Vec<&str> = apply.split(' ').chain(file.to_str()).collect();
    for (cli, change) in [
        (&scene.cli, "created"),
        (&scene.cli, "unchanged"),
        (&team, "unchanged"),
    ] {
        let output = cli.run(&apply);
        assert_eq!(output.code, 7, "{output:#?}");
        assert!(output.stdout.contains(change), "{output:#?}");
        assert!(
            output.stderr.contains("did not end before the timeout"),
            "{output:#?}"
        );
    }
}
