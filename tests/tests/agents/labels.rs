//! Labels that operators set on agents.

use system_tests::scene::Scene;

#[tokio::test(flavor = "multi_thread")]
async fn operators_who_label_one_agent_at_once_all_succeed() {
    let scene = Scene::of(1).await;
    let uid = scene.fleet.agent(0).uid().to_string();
    let label = async |number: usize| {
        let request = proto::api::LabelAgentsRequest {
            uids: vec![uid.clone()],
            set: [(format!("key{number}"), "set".to_owned())].into(),
            ..Default::default()
        };
        scene.api.agents.clone().label_agents(request).await
    };
    futures::future::try_join_all((0..24).map(label))
        .await
        .unwrap();

    let selector = Vec::from_iter((0..24).map(|it| format!("label:key{it} = set")));
    for part in selector.chunks(8) {
        assert_eq!(scene.api.list(&part.join(", ")).await.len(), 1);
    }
}
