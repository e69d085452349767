//! An idempotency key belongs to one request.

use proto::api::{ApplyRequest, LabelAgentsRequest, Manifest};
use system_tests::api::Api;
use system_tests::manifest::{config, family, role};
use tonic::Code;

use super::*;

#[tokio::test]
async fn a_key_is_refused_for_a_different_request_also_after_a_restart() {
    let mut server = Server::start(&[]);
    let address = server.api;
    let apply = async |name: &str, dry_run| {
        let yaml = family(
            name,
            name.len().try_into().unwrap(),
            &[role("raw", "role = raw", &config("one"))],
        );
        let request = ApplyRequest {
            manifests: vec![Manifest {
                yaml,
                ..Default::default()
            }],
            idempotency_key: "k".into(),
            dry_run,
            ..Default::default()
        };
        Api::new(address)
            .families
            .apply(request)
            .await
            .map_or_else(|status| status.code(), |_| Code::Ok)
    };
    // Neither a refused request nor a dry run uses the key up.
    assert_eq!(apply("not a name", false).await, Code::InvalidArgument);
    assert_eq!(apply("first", true).await, Code::Ok);
    assert_eq!(apply("first", false).await, Code::Ok);
    server.kill_and_restart();
    assert_eq!(apply("second", false).await, Code::FailedPrecondition);
    assert_eq!(apply("first", false).await, Code::Ok);

    let agent = enrol(&server, Script::new("host")).await;
    let label = async |value: &str| {
        let request = LabelAgentsRequest {
            uids: vec![agent.uid()],
            set: [("env".into(), value.into())].into(),
            idempotency_key: "k".into(),
            ..Default::default()
        };
        Api::new(address).agents.label_agents(request).await.is_ok()
    };
    let (dev, prod) = tokio::join!(label("dev"), label("prod"));
    assert_ne!(dev, prod, "exactly one of two racing requests gets the key");
    assert_eq!(
        Api::new(address).agent("host").await.operator_labels["env"],
        if dev { "dev" } else { "prod" }
    );
}
