//! A role serves only the tokens that it has been given, and a tie gives an agent to no family.

use std::path::PathBuf;

use proto::opamp::RemoteConfigStatuses;
use system_tests::manifest::{config, family, plan, role};
use system_tests::raw::offer;
use system_tests::states::StateName;
use system_tests::wait::{SOON, eventually, holds};

use super::*;
use crate::operations::notifications::Receiver;

/// An agent with the attribute `role = raw`, which applies whatever it is offered.
struct Host {
    script: Script,
    http: Http,
}

impl Host {
    async fn new(server: &Server, name: &str, secret: &str) -> Self {
        let http = Http::connect_with_token(server.opamp, secret).await;
        let script = Script::new(name);
        Host { script, http }
    }

    async fn is_offered(&mut self) -> bool {
        let Some((hash, _)) = offer(&self.http.ask(&self.script.full()).await) else {
            return false;
        };
        let applied = self.script.status(&hash, RemoteConfigStatuses::Applied, "");
        self.http.ask(&applied).await;
        true
    }

    async fn gets_a_config(&mut self) {
        let offered = async || holds(self.is_offered().await, "no offer");
        eventually(SOON, "an offer", offered).await;
    }

    /// The server names the condition in the same pass in which it would make an offer.
    async fn waits(&mut self, cli: &Cli, condition: &str) -> String {
        let command = format!("agents get {}", self.script.uid());
        eventually(SOON, condition, async || {
            assert!(!self.is_offered().await);
            let shown = ok(cli, &command);
            holds(shown.contains(condition), &shown).map(|()| shown)
        })
        .await
    }
}

/// Stores a family without a precedence, and the plan `all`.
fn store(server: &Server, cli: &Cli, name: &str, marker: &str) {
    let family = family(name, 0, &[role("agent", "role = raw", &config(marker))]);
    let family = family.replace("  precedence: 0\n", "");
    let manifests = format!("{family}---\n{}", plan("all", &["size: 100%"], ""));
    cli.apply(&server.write("family.yaml", &manifests));
}

async fn roll_out(cli: &Cli, options: &str, mut member: Option<&mut Host>) {
    let start = format!("rollout start {options} --plan all --yes");
    let rollout = cli.json(&Vec::from_iter(start.split(' ')));
    let id = rollout["id"].as_str().unwrap();

    eventually(SOON, "the rollout to complete", async || {
        if let Some(member) = member.as_mut() {
            member.is_offered().await;
        }
        let seen = cli.json(&["rollout", "get", id]);
        holds(seen.state_name() == "completed", seen)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_token_gets_nothing_until_an_operator_accepts_it() {
    let receiver = Receiver::start(200).await;
    let server = Server::start(&["--webhook-hosts", &receiver.host]);
    let cli = server.cli();
    receiver.add(&cli, "pager", &["--events", "token.waiting"]);
    let [own, other] = ["own", "other"].map(|it| ok(&cli, &format!("tokens create {it}")));

    let mut member = Host::new(&server, "member", &own).await;
    member.is_offered().await;
    store(&server, &cli, "pay", "one");
    assert!(ok(&cli, "preview pay").contains("own for role agent (1 agent)"));
    roll_out(&cli, "pay", Some(&mut member)).await;

    let mut stranger = Host::new(&server, "stranger", &other).await;
    let shown = stranger.waits(&cli, "token not accepted").await;
    assert!(
        shown.contains("muster tokens accept other pay/agent"),
        "{shown}"
    );
    let status = cli.run(&["status", "--check"]);
    assert!(
        status.code != 0 && status.stdout.contains("1 agent: token not accepted"),
        "{status:?}"
    );
    let event = receiver.until("pager", 200, 1).await[0].json();
    assert_eq!(event["data"]["items"][0]["token"], "other");

    // An edit does not accept the token as a side effect.
    store(&server, &cli, "pay", "two");
    assert!(ok(&cli, "preview pay").contains("its token other is not accepted"));
    roll_out(&cli, "pay", Some(&mut member)).await;
    stranger.waits(&cli, "token not accepted").await;

    let rotated = ok(&cli, "tokens rotate own");
    Host::new(&server, "scaled", &rotated)
        .await
        .gets_a_config()
        .await;

    let accepted = ok(&cli, "tokens accept other pay/agent");
    assert_eq!(accepted, "token other is accepted by pay/agent");
    stranger.gets_a_config().await;

    ok(&cli, "tokens withdraw other pay");
    let mut next = Host::new(&server, "next", &other).await;
    next.waits(&cli, "token not accepted").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_accepts_no_token_that_its_preview_did_not_show() {
    let (server, admin) = secured();
    let [own, other] = ["own", "other"].map(|it| ok(&admin, &format!("tokens create {it}")));
    let mut member = Host::new(&server, "member", &own).await;
    member.is_offered().await;
    store(&server, &admin, "pay", "one");
    let waves = plan("all", &["size: 1", "size: 100%"], "");
    admin.apply(&server.write("plan.yaml", &waves));
    let preview = admin.json(&["preview", "pay", "--plan", "all"]);

    let mut stranger = Host::new(&server, "stranger", &other).await;
    stranger.is_offered().await;
    let options = format!("--preview {}", preview["id"].as_str().unwrap());
    roll_out(&admin, &options, Some(&mut member)).await;
    stranger.waits(&admin, "token not accepted").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_can_be_named_before_any_agent_exists() {
    let (server, admin) = secured();
    let early = ok(&admin, "tokens create early --kind enrolment --accept pay");
    let [named, other] = ["named", "other"].map(|it| ok(&admin, &format!("tokens create {it}")));
    store(&server, &admin, "pay", "one");
    roll_out(&admin, "pay --without-agents --accept-token named", None).await;

    let mut api = system_tests::api::Api::new(server.api);
    let mut request = tonic::Request::new(proto::api::EnrollRequest::default());
    let bearer = format!("Bearer {early}").parse().unwrap();
    request.metadata_mut().insert("authorization", bearer);
    let credential = api.admin.enroll(request).await.unwrap().into_inner().secret;

    for (name, secret) in [("enrolled", &credential), ("named", &named)] {
        Host::new(&server, name, secret).await.gets_a_config().await;
    }
    let mut stranger = Host::new(&server, "stranger", &other).await;
    stranger.waits(&admin, "token not accepted").await;

    for (command, reason) in [
        ("tokens accept nosuch pay", "there is no token `nosuch`"),
        (
            "tokens accept other pay/agnet",
            "family pay has no role `agnet`",
        ),
        ("tokens accept other pay/", "role `` is not a name"),
        ("tokens accept first-admin pay", "belongs to an operator"),
        (
            "tokens withdraw named pay/agent",
            "every role of family pay accepts",
        ),
    ] {
        assert_refused(&admin, command, reason);
    }
    assert_refused(
        &operator(&admin, "viewer"),
        "tokens accept other pay",
        "may not",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn families_without_a_precedence_tie_and_both_say_so() {
    let (server, admin) = secured();
    let secret = ok(&admin, "tokens create hosts --accept one --accept two");
    for name in ["one", "two"] {
        store(&server, &admin, name, name);
        roll_out(&admin, &format!("{name} --without-agents"), None).await;
    }

    let mut host = Host::new(&server, "host", &secret).await;
    host.waits(&admin, "tied: families one and two").await;
    for name in ["one", "two"] {
        let shown = ok(&admin, &format!("families get {name}"));
        assert!(
            shown.contains("tied with another family for 1 agent"),
            "{shown}"
        );
    }

    ok(&admin, "families deactivate two --yes --reason overlap");
    host.gets_a_config().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upgrade_of_an_older_server_accepts_the_tokens_of_present_and_absent_agents() {
    let older = PathBuf::from(std::env::var_os("MUSTER_OLD_BIN").unwrap());
    let mut server = Server::start_as(&older, &[]);
    let cli = server.cli();
    let [present, absent, unused] =
        ["present", "absent", "unused"].map(|it| ok(&cli, &format!("tokens create {it}")));

    let mut member = Host::new(&server, "member", &present).await;
    member.is_offered().await;
    let family = family("pay", 1, &[role("agent", "role = raw", &config("one"))]);
    let manifests = format!("{family}---\n{}", plan("all", &["size: 100%"], ""));
    cli.apply(&server.write("family.yaml", &manifests));
    roll_out(&cli, "pay", Some(&mut member)).await;

    let mut gone = Host::new(&server, "gone", &absent).await;
    gone.gets_a_config().await;
    let mut goodbye = gone.script.full();
    goodbye.agent_disconnect = Some(AgentDisconnect {});
    gone.http.ask(&goodbye).await;

    server.stop();
    server.again_as(&system_tests::server::binary());
    eventually(SOON, "the tokens to be recorded", async || {
        let listed = ok(&cli, "tokens list");
        holds(listed.matches("pay/agent").count() == 2, listed)
    })
    .await;

    member.http = Http::connect_with_token(server.opamp, &present).await;
    assert!(!member.is_offered().await);
    Host::new(&server, "scaled", &absent)
        .await
        .gets_a_config()
        .await;
    let mut stranger = Host::new(&server, "stranger", &unused).await;
    stranger.waits(&cli, "token not accepted").await;
}
