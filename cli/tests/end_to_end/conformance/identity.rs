//! Uids: given, taken back, and two agents with one.

use proto::opamp::{AgentToServer, AgentToServerFlags};
use system_tests::manifest::{config, role};
use system_tests::raw::{Http, Script};
use system_tests::wait::{SOON, eventually};

use super::bench::{Bench, new_uid};

#[tokio::test]
async fn an_agent_that_asks_for_a_uid_gets_one_of_version_7_and_the_same_one_on_a_retry() {
    let bench = Bench::start();
    let mut agent = Script::new("a");
    let ask = AgentToServer {
        flags: AgentToServerFlags::RequestInstanceUid as u64,
        ..agent.full()
    };
    let reply = bench.http().await.ask(&ask).await;
    assert_eq!(
        reply.instance_uid, agent.uid,
        "the reply answers the old uid"
    );
    let given = new_uid(&reply).unwrap();
    assert_eq!((given.len(), given[6] >> 4), (16, 7));
    assert_ne!(given, agent.uid);
    let again = bench.http().await.ask(&ask).await;
    assert_eq!(
        new_uid(&again),
        Some(given.clone()),
        "a retry mints no second identity"
    );
    let next = AgentToServer {
        flags: AgentToServerFlags::RequestInstanceUid as u64,
        ..agent.full()
    };
    assert_eq!(
        new_uid(&bench.http().await.ask(&next).await),
        Some(given.clone()),
        "nor does asking again"
    );

    agent.uid = given.as_slice().try_into().unwrap();
    agent.number = 0;
    let reply = bench.http().await.ask(&agent.full()).await;
    assert_eq!(
        (reply.instance_uid, reply.agent_identification),
        (given, None)
    );
    let agents = bench.api.list("").await;
    assert_eq!(
        agents.iter().map(|a| a.uid.as_str()).collect::<Vec<_>>(),
        [agent.uid()]
    );
}

#[tokio::test]
async fn messages_under_the_old_uid_are_still_answered_after_a_reassignment() {
    let bench = Bench::start();
    let mut agent = Script::new("a");
    let mut http = bench.http().await;
    let ask = AgentToServer {
        flags: AgentToServerFlags::RequestInstanceUid as u64,
        ..agent.full()
    };
    let given = new_uid(&http.ask(&ask).await).unwrap();
    let mut renamed = Script {
        uid: given.as_slice().try_into().unwrap(),
        number: 0,
        ..agent.clone()
    };
    http.ask(&renamed.full()).await;
    for _ in 0..3 {
        let reply = http.ask(&agent.bare()).await;
        assert_eq!(reply.instance_uid, agent.uid);
        assert_eq!(reply.error_response, None);
        assert_eq!(reply.remote_config, None);
    }
    assert_eq!(
        bench.api.list("").await.len(),
        1,
        "the old uid is no second agent"
    );
}

#[tokio::test]
async fn two_agents_with_one_uid_are_marked_and_offered_a_new_uid_once() {
    let bench = Bench::start();
    let mut original = Script::new("original");
    let (mut here, mut there) = (bench.http().await, bench.http().await);
    original.number = 40;
    here.ask(&original.full()).await;
    bench.stable("one", &mut here, &mut original).await;
    let mut clone = Script {
        number: 0,
        ..original.clone()
    };
    clone
        .attributes
        .insert("host.name".to_owned(), "clone".to_owned());
    let mut offers = vec![new_uid(&there.ask(&clone.full()).await)];
    for _ in 0..10 {
        for reply in [
            here.ask(&original.bare()).await,
            there.ask(&clone.bare()).await,
        ] {
            assert_eq!(reply.instance_uid, original.uid);
            assert_eq!(reply.remote_config, None);
            offers.push(new_uid(&reply));
        }
    }
    let offers: Vec<_> = offers.into_iter().flatten().collect();
    assert_eq!(
        offers.len(),
        1,
        "a new uid is offered once, also to clients that never take it"
    );
    assert_eq!(offers[0][6] >> 4, 7);
    let shown = bench.api.agent(&original.uid()).await.agent.unwrap();
    assert!(
        shown.conditions.iter().any(|c| c.contains("duplicate uid")),
        "{:?}",
        shown.conditions
    );
    bench.store(&[role("raw", "role = raw", &config("two"))]);
    let refused = bench.api.start("raw", "all").await.unwrap_err();
    assert!(
        refused
            .message()
            .contains("another agent uses the same uid"),
        "{refused}"
    );
}

#[tokio::test]
async fn a_clone_that_takes_its_new_uid_is_an_agent_of_its_own() {
    let bench = Bench::start();
    let (mut here, mut there) = (bench.http().await, bench.http().await);
    let mut original = Script::new("original");
    original.number = 60;
    here.ask(&original.full()).await;
    let mut clone = Script {
        number: 0,
        ..original.clone()
    }
    .with("host.name", "clone");
    there.ask(&clone.full()).await;
    let given = eventually(SOON, "a new uid", async || {
        let first = new_uid(&here.ask(&original.bare()).await);
        let second = new_uid(&there.ask(&clone.bare()).await);
        assert_eq!(first, None, "the later stream is the one to move");
        second.ok_or_else(|| "none".to_owned())
    })
    .await;
    clone.uid = given.as_slice().try_into().unwrap();
    clone.number = 0;
    assert_eq!(new_uid(&there.ask(&clone.full()).await), None);
    assert_eq!(
        bench.api.agent(&clone.uid()).await.agent.unwrap().name,
        "clone"
    );
    assert_eq!(bench.api.list("").await.len(), 2);
}

#[tokio::test]
async fn each_clone_of_a_disk_gets_a_uid_of_its_own() {
    let bench = Bench::start();
    let mut here = bench.http().await;
    let mut original = Script::new("original");
    original.number = 1_000;
    here.ask(&original.full()).await;
    let mut clones = Vec::new();
    for clone in 1..=4u8 {
        let host = [127, 0, 0, 10 + clone].into();
        let http = Http::connect_from(host, bench.server.opamp).await;
        let script = Script {
            number: 0,
            ..original.clone()
        };
        let script = script.with("host.name", &format!("clone-{clone}"));
        clones.push((http, script));
    }
    for _ in 0..20 {
        assert_eq!(new_uid(&here.ask(&original.bare()).await), None);
        for (http, clone) in clones.iter_mut().filter(|(_, c)| c.uid == original.uid) {
            if let Some(given) = new_uid(&http.ask(&clone.bare()).await) {
                clone.uid = given.as_slice().try_into().unwrap();
                clone.number = 0;
                http.ask(&clone.full()).await;
            }
        }
    }
    let mut names: Vec<String> = bench
        .api
        .list("")
        .await
        .into_iter()
        .map(|a| a.name)
        .collect();
    names.sort_unstable();
    assert_eq!(
        names,
        ["clone-1", "clone-2", "clone-3", "clone-4", "original"]
    );
}
