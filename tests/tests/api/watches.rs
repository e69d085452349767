//! Watches and previews: each caller's share, and heartbeats.

use std::io::Read;
use std::time::Duration;

use proto::api::{
    AuditEntry, GetPreviewRequest, ListRolloutsRequest, PreviewRequest, WatchAuditRequest,
    WatchFleetRequest, WatchRolloutRequest,
};
use system_tests::api::Api;
use system_tests::manifest::{config, family, role};
use system_tests::wait::{SOON, eventually, holds};
use tonic::{Code, Request};

use super::*;

fn from<T>(user: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request
        .metadata_mut()
        .insert("muster-user", user.parse().unwrap());
    request
}

fn logs() -> String {
    family("logs", 1, &[role("agent", "role = raw", &config("a"))])
}

#[tokio::test(flavor = "multi_thread")]
async fn one_caller_cannot_use_up_the_watches() {
    let server = Server::start(&[]);
    let rollouts = Api::new(server.api).rollouts;
    let watch = async |user| {
        let request = from(user, ListRolloutsRequest::default());
        rollouts.clone().watch_rollouts(request).await
    };
    let mut open = Vec::new();
    for _ in 0..100 {
        open.push(watch("greedy").await.unwrap());
    }
    let refused = watch("greedy").await.unwrap_err();
    assert_eq!(refused.code(), Code::ResourceExhausted, "{refused}");
    watch("other").await.unwrap();
    open.pop();
    eventually(SOON, "a closed watch to free its place", async || {
        let again = watch("greedy").await.map(drop);
        holds(again.is_ok(), again)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_previews_replace_only_those_of_their_caller() {
    let server = Server::start(&[]);
    Client::of(&server).apply(&logs());
    let families = Api::new(server.api).families;
    let mut ids = Vec::new();
    for user in ["other"].into_iter().chain(["greedy"; 101]) {
        let request = PreviewRequest {
            family: "logs".to_owned(),
            ..PreviewRequest::default()
        };
        let made = families.clone().preview(from(user, request)).await;
        ids.push(made.unwrap().into_inner().id);
    }
    let mut kept = Vec::new();
    for id in ids.into_iter().take(3) {
        kept.push(
            families
                .clone()
                .get_preview(GetPreviewRequest { id })
                .await
                .is_ok(),
        );
    }
    assert_eq!(kept, [true, false, true]);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_quiet_watch_sends_something_within_20_seconds() {
    let server = Server::start(&[]);
    let (client, mut api) = (Client::of(&server), Api::new(server.api));
    enrol(&server, Script::new("web-1")).await;
    client.apply(&(logs() + "  approvals: 1\n"));
    let id = api.start("logs", "").await.unwrap().id;
    let nothing = WatchAuditRequest {
        action: "token.".to_owned(),
        ..WatchAuditRequest::default()
    };
    let unasked = api.admin.watch_audit(nothing.clone()).await;
    let mut unasked = unasked.unwrap().into_inner();
    let asked = WatchAuditRequest {
        heartbeats: true,
        ..nothing
    };
    let mut audit = api.admin.watch_audit(asked).await.unwrap().into_inner();
    let mut curl = client.curl(
        "AdminService/WatchAudit",
        "application/json",
        r#"{"action": "token.", "heartbeats": true}"#,
    );
    let mut curl = curl.stdout(Stdio::piped()).spawn().unwrap();
    let fleet = api.agents.watch_fleet(WatchFleetRequest::default()).await;
    let list = api
        .rollouts
        .watch_rollouts(ListRolloutsRequest::default())
        .await;
    let one = api.rollouts.watch_rollout(WatchRolloutRequest { id }).await;
    let heartbeats = async {
        repeats(fleet.unwrap().into_inner()).await;
        repeats(list.unwrap().into_inner()).await;
        repeats(one.unwrap().into_inner()).await;
        assert_eq!(audit.message().await.unwrap(), Some(AuditEntry::default()));
    };
    let in_time = tokio::time::timeout(Duration::from_secs(35), heartbeats).await;
    let mut byte = [0];
    let read = curl.stdout.take().unwrap().read_exact(&mut byte);
    curl.kill().and_then(|()| curl.wait()).unwrap();
    assert!(
        in_time.is_ok() && read.is_ok() && byte == *b" ",
        "{in_time:?} {read:?} {byte:?}"
    );
    // A client that does not know of heartbeats would take one for an event.
    let event = tokio::time::timeout(Duration::from_secs(2), unasked.message()).await;
    assert!(event.is_err(), "{event:?}");
}

/// Waits for a message that equals the one before it.
async fn repeats<T: PartialEq>(mut stream: tonic::Streaming<T>) {
    let mut last = None;
    loop {
        let next = Some(stream.message().await.unwrap().unwrap());
        if std::mem::replace(&mut last, next) == last {
            return;
        }
    }
}

#[test]
fn an_audit_watch_resumes_after_a_restart_without_a_gap_or_a_repeat() {
    const WATCH: &str = "AdminService/WatchAudit";
    let mut server = Server::start(&[]);
    let client = Client::of(&server);
    let mut last = client
        .watch(WATCH, &json!({"action": "token.", "resumable": true}))
        .next();
    assert_eq!(last["result"]["seq"], "0");
    client.with_role("viewer");
    client.with_role("editor");
    server.kill_and_restart();
    client.with_role("approver");
    for expected in ["token/viewer", "token/editor", "token/approver"] {
        let mut watch = client.watch(
            WATCH,
            &json!({"action": "token.", "position": last["result"]["position"]}),
        );
        assert_eq!(watch.next()["result"]["seq"], "0");
        last = watch.next();
        assert_eq!(last["result"]["object"], expected);
    }
    let other_filter = json!({"position": last["result"]["position"]});
    assert_eq!(
        client.refusal(WATCH, &other_filter),
        (400, "INVALID_POSITION".into())
    );
}
