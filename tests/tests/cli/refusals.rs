//! What is refused says which object, what is wrong, and the way out. One line for each refusal.

use proto::api::{
    AgentsAtRequest, CreateTokenRequest, GroupAgentsRequest, LabelAgentsRequest, ListAgentsRequest,
    PreviewRequest, SetFreezeRequest, StartRolloutRequest,
};
use system_tests::manifest::{Role, config, family, plan, role};
use system_tests::raw::{Http, Script};
use system_tests::scene::Scene;
use system_tests::wait::{SOON, eventually, holds};
use tonic::{Response, Status};

/// What is tried, and what the refusal has to say.
struct Refusal {
    args: &'static [&'static str],
    says: &'static [&'static str],
}

const COMMANDS: &[Refusal] = &[
    // names
    Refusal {
        args: &["preview", "nosuch"],
        says: &["there is no family `nosuch`", "muster families list"],
    },
    Refusal {
        args: &["preview", "edge", "--revision", "9"],
        says: &["family edge has no revision 9", "its latest is 1"],
    },
    Refusal {
        args: &["preview", "edge", "--plan", "nosuch"],
        says: &["there is no plan `nosuch`", "leave --plan out"],
    },
    Refusal {
        args: &["rollout", "start", "edge", "--plan", "nosuch", "--yes"],
        says: &["there is no plan `nosuch`"],
    },
    Refusal {
        args: &["rollout", "start", "edge", "--preview", "pv-nosuch"],
        says: &[
            "preview `pv-nosuch` has expired or does not exist",
            "muster preview edge",
        ],
    },
    Refusal {
        args: &["rollout", "get", "ro-nosuch"],
        says: &["there is no rollout `ro-nosuch`", "muster rollout list"],
    },
    Refusal {
        args: &["rollout", "halt", "ro-nosuch"],
        says: &["there is no rollout `ro-nosuch`"],
    },
    Refusal {
        args: &["agents", "get", "nosuch"],
        says: &["there is no agent `nosuch`", "muster agents list"],
    },
    Refusal {
        args: &["freeze", "end", "nosuch"],
        says: &["there is no freeze `nosuch`", "muster freeze list"],
    },
    Refusal {
        args: &["pin", "remove", "nosuch"],
        says: &["there is no pin `nosuch`", "muster pin list"],
    },
    Refusal {
        args: &["families", "get", "nosuch"],
        says: &["there is no family `nosuch`"],
    },
    Refusal {
        args: &["tokens", "revoke", "nosuch"],
        says: &["there is no token `nosuch`"],
    },
    Refusal {
        args: &[
            "pin", "set", "p", "--family", "edge", "--reason", "x", "--for", "1h",
        ],
        says: &[
            "required arguments were not provided",
            "<--agent <AGENT>|--selector <SELECTOR>>",
        ],
    },
    Refusal {
        args: &["rollout", "review", "edge", "--note", ""],
        says: &["a review needs a note", "--note"],
    },
    Refusal {
        args: &["rollout", "rollback", "edge"],
        says: &[
            "is completed: it cannot be rolled back",
            "undo it with `muster rollout undo ro-",
        ],
    },
    // selectors
    Refusal {
        args: &["agents", "list", "-l", "role =="],
        says: &["selector `role ==`"],
    },
    Refusal {
        args: &["agents", "label", "-l", "role in (", "a=b"],
        says: &["selector `role in (`"],
    },
    Refusal {
        args: &["agents", "list", "--state", "sleepy"],
        says: &["sleepy", "converged"],
    },
    Refusal {
        args: &["agents", "list", "--rollout", "edge", "--bucket", "nosuch"],
        says: &["there is no bucket `nosuch`", "not reached"],
    },
    // rollouts, in the states that they are in
    Refusal {
        args: &["rollout", "resume", "edge"],
        says: &[
            "is completed",
            "cannot be resumed",
            "muster rollout start edge",
        ],
    },
    Refusal {
        args: &["rollout", "rollback", "edge"],
        says: &["is completed", "cannot be rolled back"],
    },
    Refusal {
        args: &["rollout", "pass", "edge"],
        says: &["is completed"],
    },
    Refusal {
        args: &["rollout", "review", "edge", "--note", "fine"],
        says: &["has no pending review", "--unreviewed"],
    },
    Refusal {
        args: &["rollout", "back", "edge", "1", "--yes"],
        says: &[
            "family edge is at revision 1 already",
            "name an earlier one",
        ],
    },
    Refusal {
        args: &["rollout", "back", "edge", "7", "--yes"],
        says: &["family edge has no revision 7"],
    },
    Refusal {
        args: &["rollout", "back", "other", "1", "--yes"],
        says: &[
            "family other has no stable revision",
            "revision 1 never ran",
            "muster rollout start",
        ],
    },
    Refusal {
        args: &["families", "deactivate", "other", "--yes"],
        says: &["family other is not active", "muster rollout start other"],
    },
    Refusal {
        args: &["families", "deactivate", "nosuch", "--yes"],
        says: &["there is no family `nosuch`", "muster families list"],
    },
    Refusal {
        args: &["rollout", "start", "other", "--yes", "--plan", "quick"],
        says: &[
            "revision 1 of family other has no agents to roll out to",
            "no agent matches its selectors",
            "muster preview other",
            "--without-agents",
        ],
    },
    Refusal {
        args: &["rollout", "start", "twice", "--yes", "--plan", "quick"],
        says: &[
            "twice revision 1 is a draft",
            "roles agent and also of family `twice` match the same agents",
            "make their selectors exclude each other",
            "muster families validate twice --revision 1",
        ],
    },
    Refusal {
        args: &["families", "validate", "twice"],
        says: &[
            "twice revision 1 is a draft",
            "match the same agents",
            "apply it again",
        ],
    },
    Refusal {
        args: &["families", "validate", "nosuch"],
        says: &["there is no family `nosuch`"],
    },
    Refusal {
        args: &["families", "validate", "edge", "--revision", "9"],
        says: &["family edge has no revision 9"],
    },
    Refusal {
        args: &[
            "rollout", "start", "edge", "--yes", "--plan", "quick", "--reach", "77",
        ],
        says: &[
            "the preview of family edge reaches 4 agents, not 77",
            "pass --reach 4",
        ],
    },
    Refusal {
        args: &["preview", "step", "--plan", "in-step"],
        says: &[
            "wave 1 of role agent would go before 1 member of role gateway",
            "give each wave a zone or selector",
            "remove `interleave`",
        ],
    },
    // governance
    Refusal {
        args: &["approve", "edge"],
        says: &[
            "edge revision 1 needs no approval",
            "start it with `muster rollout start`",
        ],
    },
    Refusal {
        args: &["approve", "nosuch"],
        says: &["there is no family `nosuch`"],
    },
    Refusal {
        args: &["approve", "edge", "--plan", "nosuch"],
        says: &["there is no plan `nosuch`"],
    },
    Refusal {
        args: &["reject", "edge", "--reason", "late"],
        says: &[
            "edge revision 1 is or was active",
            "muster rollout back edge",
        ],
    },
    Refusal {
        args: &["reject", "edge", "--reason", ""],
        says: &["a rejection needs a reason"],
    },
    Refusal {
        args: &["freeze", "set", "f", "--reason", "", "--for", "1h"],
        says: &["freeze f has no reason"],
    },
    Refusal {
        args: &[
            "freeze",
            "set",
            "f",
            "--reason",
            "x",
            "--until",
            "2020-01-01T00:00:00Z",
        ],
        says: &["freeze f"],
    },
    Refusal {
        args: &[
            "freeze", "set", "f", "--reason", "x", "--for", "1h", "--family", "nosuch",
        ],
        says: &["there is no family `nosuch`"],
    },
    Refusal {
        args: &[
            "pin",
            "set",
            "p",
            "--family",
            "edge",
            "-l",
            "role = agent",
            "--reason",
            "",
            "--for",
            "1h",
        ],
        says: &["pin p has no reason"],
    },
    Refusal {
        args: &[
            "pin",
            "set",
            "p",
            "--family",
            "edge",
            "-l",
            "role = agent",
            "--reason",
            "x",
            "--for",
            "99d",
        ],
        says: &["pin p must expire within the next 90 days"],
    },
    Refusal {
        args: &[
            "pin",
            "set",
            "p",
            "--family",
            "edge",
            "-l",
            "role = agent",
            "--revision",
            "5",
            "--reason",
            "x",
            "--for",
            "1h",
        ],
        says: &["family edge has no revision 5"],
    },
    Refusal {
        args: &[
            "pin",
            "set",
            "p",
            "--family",
            "nosuch",
            "-l",
            "role = agent",
            "--reason",
            "x",
            "--for",
            "1h",
        ],
        says: &["there is no family `nosuch`"],
    },
    Refusal {
        args: &[
            "approve",
            "edge",
            "--plan",
            "quick",
            "--hash",
            "0123456789ab",
        ],
        says: &[
            "edge revision 1 has hash",
            "not 0123456789ab: review it again before approving",
        ],
    },
    Refusal {
        args: &["agents", "owner", "-l", "role = agent", "--accept", "--yes"],
        says: &["there is nothing to resolve"],
    },
    Refusal {
        args: &[
            "agents",
            "stop",
            "-l",
            "role = agent",
            "--yes",
            "--reason",
            "",
        ],
        says: &["needs a reason"],
    },
    Refusal {
        args: &[
            "tokens", "create", "t", "--kind", "operator", "--role", "king",
        ],
        says: &["king"],
    },
    Refusal {
        args: &["sources", "set", "repo", "--plan", "nosuch"],
        says: &["there is no plan `nosuch`"],
    },
    Refusal {
        args: &["agents", "label", "-l", "role = agent", "a b=c", "--yes"],
        says: &["`a b` is not a valid label key", "use letters, digits"],
    },
    Refusal {
        args: &[
            "pin",
            "set",
            "p",
            "--family",
            "other",
            "-l",
            "role = agent",
            "--reason",
            "x",
            "--for",
            "1h",
        ],
        says: &[
            "family other has no stable revision to pin agents to",
            "complete a rollout first",
        ],
    },
    Refusal {
        args: &["plans", "delete", "nosuch", "--yes"],
        says: &["there is no plan `nosuch`", "muster plans list"],
    },
    Refusal {
        args: &["plans", "delete", "default", "--yes"],
        says: &["plan `default` is built in"],
    },
    Refusal {
        args: &["budget", "delete", "--yes"],
        says: &["there is no budget"],
    },
    Refusal {
        args: &["sources", "delete", "nosuch", "--yes"],
        says: &["there is no source `nosuch`", "muster sources list"],
    },
    Refusal {
        args: &["adopt", "nosuch", "--source", "repo"],
        says: &["nosuch"],
    },
];

/// Two roles for the same agents.
fn overlapping() -> String {
    let body = config("x");
    let agent = role("agent", "role = agent", &body);
    let also = role("also", "role in (agent, other)", &body);
    family("new", 77, &[agent, also])
}

/// A manifest, and what its refusal has to say.
fn manifests() -> Vec<(String, &'static [&'static str])> {
    let edge = |selector: &str| family("new", 77, &[role("agent", selector, &config("x"))]);
    let good = || edge("role = nobody");
    let spec = |more: &str| {
        good().replace(
            "  precedence: 77\n",
            &format!("  precedence: 77\n  {more}\n"),
        )
    };
    // A section more, and something else instead of the whole config.
    let with = |more: &str| {
        good().replace(
            "      config: |\n",
            &format!("      config: |\n        {more}\n"),
        )
    };
    let whole = |config: &str| {
        let text = good();
        let (head, _) = text.split_once("      config: |\n").unwrap_or_default();
        format!("{head}      config: {config}\n")
    };
    let after = |after: &str| good().replace("after: []", &format!("after: [{after}]"));
    vec![
        (edge("role =="), &["spec.roles[0].selector: invalid selector `role ==`"]),
        (good().replace("precedence: 77", "presedence: 77"), &["unknown key `presedence`"]),
        (overlapping(), &["roles agent and also of family `new` match the same agents", "make their selectors exclude each other"]),
        (spec("policies: [{forbid: {kind: exporter, component: debug}, where: 'role =='}]"), &["spec.policies[0].where: invalid selector `role ==`"]),
        (edge("role = agent").replace("  precedence: 77\n", "  precedence: 77\n  policies: [{forbid: {kind: exporter, component: debug}, where: role = agent}]\n"), &["no debug exporter where role = agent", "is such an agent"]),
        (spec("policies: [{require: {pipeline: logs, processor: batch}, forbid: {kind: exporter, component: debug}}]"), &["spec.policies[0] has both `require` and `forbid`", "split it into two rules"]),
        (spec("policies: [{require: {pipeline: log, processor: batch}}]"), &["pipeline is `log`, which is not a valid pipeline", "logs, metrics, traces"]),
        (after("gateway"), &["role `agent` goes after `gateway`, which is no role of family `new`", "define it"]),
        (after("agent"), &["the `after` order of family `new` goes in a circle through agent", "remove one"]),
        (spec("approvals: many"), &["spec.approvals must be a whole number from 0 to 10"]),
        (spec("approvals: 99"), &["spec.approvals must be a whole number from 0 to 10"]),
        (spec("ownerChange: sometimes"), &["ownerChange", "ask", "auto"]),
        (spec("drift: heal"), &["drift", "report", "re-offer"]),
        (spec("versions: {from: 0.160.0, below: 0.150.0}"), &["allows nothing", "0.160.0 is not below 0.150.0"]),
        (good().replace("batch]", "batch, nosuch]"), &["nosuch"]),
        (good().replace("    config: |", "    config: 1\n      ignored: |"), &["config"]),
        (good().replace("    config: |", "    configFile: other.yaml\n      config: |"), &["references `other.yaml`, which cannot be read"]),
        (with("extensions: {opamp: {}}"), &["connects the collector to its Supervisor", "remove it"]),
        (with("extensions:"), &["erases the Supervisor's opamp extension", "remove the key"]),
        (whole("''"), &["role `agent` of family `new` has an empty config, which would stop its collectors", "give it a body"]),
        (whole("'a: [1'"), &["is not valid YAML"]),
        (whole("'[1, 2]'"), &["cannot be merged", "each file has to be a map"]),
        (plan("p", &[], ""), &["0 waves", "1 to 32"]),
        (plan("p", &["size: 0%"], ""), &["wave 1: 0 % is out of range", "use more than 0 %"]),
        (plan("p", &["size: 120%"], ""), &["wave 1: 120 % is out of range", "at most 100 %"]),
        (plan("p", &["size: 50%", "size: 10%"], ""), &["wave 2 is smaller than wave 1"]),
        (plan("p", &["size: 1, soak: soon"], ""), &["`soon`", "30s"]),
        (plan("p", &["size: 1, soak: 10m, deadline: 5m"], ""), &["the deadline (300 s) must be longer than the soak (600 s)"]),
        (plan("p", &["size: 1, gate: {success: 0%}"], ""), &["is not a percentage above 0", "use one like 99%"]),
        (plan("p", &["size: 1, gate: {maxFailures: 0}"], ""), &["maxFailures is 0"]),
        (plan("p", &["size: 1, gate: {checks: [{check: converged, observe: true}]}"], ""), &["every check has `observe: true`"]),
        (plan("p", &["size: 1, gate: {checks: [shiny]}"], ""), &["`shiny`", "converged"]),
        (plan("p", &["size: 1, gate: {checks: []}"], ""), &["checks is empty", "omit it"]),
        (plan("p", &["size: 1, gate: {checks: [converged, {promql: ''}]}"], ""), &["check `promql` has no query", "write it"]),
        (plan("p", &["size: 1, gate: {checks: [converged, {webhook: 'ftp://x'}]}"], ""), &["checks[1].webhook is `ftp://x`", "use a URL that begins with http://"]),
        (plan("p", &["size: 1"], "explode"), &["`explode`", "hold"]),
        (plan("p", &["size: 1", "size: 10%", "size: 100%"], "").replace("spec:\n", "spec:\n  urgent: true\n"), &["an urgent plan needs exactly 2 waves, not 3"]),
        (plan("default", &["size: 1"], ""), &["default"]),
        ("apiVersion: muster/v1\nkind: Budget\nmetadata: {name: fleet}\nspec: {label: zone, size: 0%}\n".to_owned(), &["spec.size is not a valid share of a failure domain", "use a count"]),
        ("apiVersion: muster/v1\nkind: Budget\nmetadata: {name: other}\nspec: {label: zone}\n".to_owned(), &["fleet"]),
        ("apiVersion: muster/v1\nkind: Famly\nmetadata: {name: x}\nspec: {}\n".to_owned(), &["kind is `Famly`", "Family"]),
        ("apiVersion: muster/v9\nkind: Plan\n".to_owned(), &["apiVersion is `muster/v9`", "muster/v1"]),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn every_refusal_names_the_object_and_the_way_out() {
    let scene = Scene::of(4).await;
    scene.stable("one").await;
    let body = config("twice");
    let twice = [
        role("agent", "role = agent", &body),
        role("also", "role in (agent, other)", &body),
    ];
    let tiers = ["gateway", "gateway", "leaf", "leaf"].map(|tier| format!("tier={tier}"));
    for (agent, tier) in tiers.iter().enumerate() {
        let uid = scene.fleet.agent(agent).uid().to_string();
        scene.cli.ok(&["agents", "label", &uid, tier]);
    }
    let step = [
        role("gateway", "tier = gateway", &body),
        Role {
            after: &["gateway"],
            ..role("agent", "tier = leaf", &body)
        },
    ];
    let in_step = plan("in-step", &["size: 1", "size: 100%"], "")
        .replace("spec:\n", "spec:\n  interleave: true\n");
    let elsewhere = config("other");
    let other = role("agent", "role = nobody", &elsewhere);
    let others = [
        family("other", 3, &[other]),
        family("step", 40, &step),
        in_step,
    ];
    scene.apply(&others.join("---\n"));
    let file = scene
        .server
        .write("twice.yaml", &family("twice", 30, &twice));
    scene
        .cli
        .ok(&["apply", "-f", file.to_str().unwrap_or_default(), "--draft"]);
    let mut wrong = Vec::new();
    let mut check = |what: String, said: String, says: &[&str]| {
        let missing: Vec<_> = says.iter().filter(|part| !said.contains(**part)).collect();
        if !missing.is_empty() {
            wrong.push(format!("{what}\n  lacks {missing:?}\n  says: {said}"));
        }
    };
    for Refusal { args, says } in COMMANDS {
        let tried = scene.cli.run(args);
        let said = match tried.code {
            0 => format!("it was done: {}", tried.stdout),
            _ => tried
                .stderr
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" "),
        };
        check(args.join(" "), said, says);
    }
    for (text, says) in manifests() {
        let file = scene.server.write("refused.yaml", &text);
        let tried = scene
            .cli
            .run(&["apply", "-f", file.to_str().unwrap_or_default()]);
        let said = match tried.code {
            0 => "it was taken".to_owned(),
            _ => tried
                .stderr
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" "),
        };
        check(text, said, says);
    }
    assert!(
        wrong.is_empty(),
        "{} of them:\n{}",
        wrong.len(),
        wrong.join("\n")
    );
    scene.nobody_is_offered_anything().await;
}

/// What a call was refused with; empty: it was done.
fn refusal<T>(answer: Result<Response<T>, Status>) -> String {
    answer.map_or_else(|status| status.message().to_owned(), |_| String::new())
}

#[tokio::test(flavor = "multi_thread")]
#[expect(clippy::too_many_lines, reason = "a list of refusals")]
async fn what_only_a_client_of_the_api_can_get_wrong_is_refused_as_clearly() {
    let scene = Scene::of(2).await;
    scene.stable("one").await;
    let other = config("other");
    scene.apply(&family(
        "other",
        3,
        &[role("agent", "role = nobody", &other)],
    ));
    let (mut agents, mut families) = (scene.api.agents.clone(), scene.api.families.clone());
    let (mut rollouts, mut admin) = (scene.api.rollouts.clone(), scene.api.admin.clone());
    let preview = PreviewRequest {
        family: "other".into(),
        ..PreviewRequest::default()
    };
    let preview = families.preview(preview).await.map(Response::into_inner);
    let start = |supersede: &str, preview: &str| StartRolloutRequest {
        family: "edge".into(),
        supersede: supersede.into(),
        preview: preview.into(),
        ..StartRolloutRequest::default()
    };
    let of_other = preview.map_or_else(|_| String::new(), |preview| preview.id);
    let token = || CreateTokenRequest {
        name: "twice".into(),
        kind: "agent".into(),
        ..CreateTokenRequest::default()
    };
    let first = refusal(admin.create_token(token()).await);
    let label = |key: String| LabelAgentsRequest {
        selector: "*".into(),
        set: [(key, "x".to_owned())].into(),
        ..LabelAgentsRequest::default()
    };
    let unlabelled = LabelAgentsRequest {
        selector: "*".into(),
        ..LabelAgentsRequest::default()
    };
    let freeze = SetFreezeRequest {
        name: "f".into(),
        reason: "x".repeat(1_001),
        ..SetFreezeRequest::default()
    };
    let sorted = ListAgentsRequest {
        sort: "nosuch".into(),
        ..ListAgentsRequest::default()
    };
    let ranked = CreateTokenRequest {
        name: "ranked".into(),
        role: "viewer".into(),
        ..token()
    };
    let page = ListAgentsRequest {
        page_token: "next".into(),
        ..ListAgentsRequest::default()
    };
    for _ in 0..2 {
        let mut twin = Script::new("twin");
        let mut http = Http::connect(scene.server.opamp).await;
        http.ask(&twin.full()).await;
    }
    // The second twin is the better match for as long as only the first has fallen silent.
    let twins = eventually(SOON, "the twins' refusal", async || {
        let tried = scene.cli.run(&["agents", "get", "twin"]);
        holds(tried.code != 0, &tried.stdout).map(|()| tried)
    })
    .await;
    let labels: Vec<String> = (0..65).map(|label| format!("l{label}=x")).collect();
    let labels = labels.iter().map(String::as_str);
    let uid = scene.fleet.agent(0).uid().to_string();
    let labelled: Vec<&str> = ["agents", "label", &uid]
        .into_iter()
        .chain(labels)
        .collect();
    let labelled = scene.cli.run(&labelled);
    let said = [
        (twins.stderr, "`twin` matches several agents, e.g. "),
        (
            labelled.stdout + &labelled.stderr,
            "it would have more than 64 labels",
        ),
        (
            refusal(rollouts.start_rollout(start("now", "")).await),
            "supersede is `now`: use `restart` or `continue`",
        ),
        (
            refusal(rollouts.start_rollout(start("", &of_other)).await),
            "is for family other, not edge",
        ),
        (
            refusal(admin.create_token(token()).await),
            "token `twice` already exists: revoke it first, or choose another name",
        ),
        (
            refusal(agents.label_agents(unlabelled).await),
            "no label changes specified: use KEY=VALUE to set a label and KEY- to remove one",
        ),
        (
            refusal(agents.label_agents(label("k".repeat(129))).await),
            "is too long: keys have 1 to 128 bytes, values up to 256",
        ),
        (
            refusal(
                agents
                    .label_agents(LabelAgentsRequest {
                        selector: String::new(),
                        ..label("k".into())
                    })
                    .await,
            ),
            "no agents specified: provide UIDs or a selector (`*` for all)",
        ),
        (
            refusal(agents.list_agents(page).await),
            "page_token `next` is not valid for this server: omit it to get the first page",
        ),
        (
            refusal(agents.list_agents(sorted).await),
            "no agent has `nosuch` to sort by: use name, version",
        ),
        (
            refusal(admin.create_token(ranked).await),
            "agent tokens cannot have a role: omit it",
        ),
        (
            refusal(agents.group_agents(GroupAgentsRequest::default()).await),
            "no key to group by: give an attribute, a label",
        ),
        (
            refusal(agents.agents_at(AgentsAtRequest::default()).await),
            "no time specified: set at_ms",
        ),
        (
            refusal(scene.api.governance.clone().set_freeze(freeze).await),
            "the reason has 1001 bytes, but the limit is 1000: shorten it and link to the details",
        ),
    ];
    assert_eq!(first, "");
    for (said, expected) in said {
        assert!(said.contains(expected), "`{said}` lacks `{expected}`");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn who_has_not_got_the_secret_of_a_token_gets_another_one_by_the_same_call_and_by_no_other() {
    let scene = Scene::of(1).await;
    let mut admin = scene.api.admin.clone();
    let call = |key: &str, role: &str| CreateTokenRequest {
        name: "anna".into(),
        kind: "operator".into(),
        role: role.into(),
        idempotency_key: key.into(),
        ..CreateTokenRequest::default()
    };
    let first = admin.create_token(call("one", "editor")).await.unwrap();
    let again = admin.create_token(call("one", "editor")).await.unwrap();
    assert_ne!(first.get_ref().secret, again.get_ref().secret);
    for other in [
        call("two", "editor"),
        call("one", "admin"),
        call("", "editor"),
    ] {
        let said = refusal(admin.create_token(other).await);
        assert!(said.contains("token `anna` already exists"), "{said}");
    }
}
