//! The verdict on long periods, and on agents that Muster cannot see. `make bench STEPS=quarter` runs the full size.

use control::leaks::{Leaks, Request};
use proto::api::Protection;
use sim::quarter::{Company, Host, LOCAL_PIPELINE, MANIFESTS, MINUTE_MS, PLANTED, Plan, live, run};
use sim::time::{sleep_ms, wall_ms};

const SMALL: Plan = Plan {
    seed: 1,
    agents: 200,
    days: 10,
    plants_exposures: false,
};

/// Oldest first, as `Exposed pinned: host-1`, with `…` if it goes on.
fn incidents(leaks: &Leaks) -> Vec<String> {
    let mut all = leaks.verdict.incidents.clone();
    all.sort_by_key(|it| (it.from_ms, it.to_ms));
    Vec::from_iter(all.iter().map(|it| {
        let names = Vec::from_iter(it.agents.iter().map(|it| it.name.as_str())).join(" ");
        format!(
            "{:?} {}: {names}{}",
            it.protection(),
            it.cause,
            if it.ongoing { " …" } else { "" }
        )
    }))
}

/// Masks the fleet, and returns a time at which a period can begin.
async fn masked(company: &mut Company) -> u64 {
    company.mask().await;
    company.pass(5 * MINUTE_MS).await;
    company.pass(MINUTE_MS).await;
    wall_ms()
}

async fn restart_muster(company: &mut Company) {
    company.stop_recording().await;
    company.start_recording().await;
}

#[test]
fn everyday_faults_leave_a_period_protected_without_a_tolerance() {
    run(SMALL.seed, 0, async |company| {
        let since_ms = Box::pin(live(company, SMALL)).await;
        let leaks = company.leaks(since_ms);

        assert_eq!(incidents(&leaks), [""; 0]);
        assert_eq!(
            (leaks.verdict.protection(), &*leaks.verdict.incomplete),
            (Protection::Protected, "")
        );
        assert_eq!(leaks.verdict.protected_share, Some(1.0));
        assert!(
            (0.99..1.0).contains(&leaks.period.watched),
            "{:?}",
            leaks.period
        );
    });
}

#[test]
fn a_certificate_lists_exactly_the_planted_exposures_and_each_host_once() {
    run(2, 0, async |company| {
        let since_ms = Box::pin(live(
            company,
            Plan {
                plants_exposures: true,
                ..SMALL
            },
        ))
        .await;
        let documents = company.cx.control.shared();
        let request = Request {
            since_ms,
            ..Request::default()
        };
        let statement =
            control::certificate::of_period(&company.cx, &documents, "pii", request, "auditor");
        let mut audit = statement.unwrap().audit.unwrap();

        audit.incidents.sort_by_key(|it| it.from.clone());
        let found = Vec::from_iter(
            audit
                .incidents
                .iter()
                .map(|it| (&*it.cause, &*it.protection, it.agent_count, it.records)),
        );
        assert_eq!(
            found,
            PLANTED.map(|it| (it, "exposed", 1, (it == "leaking").then_some(30)))
        );

        // A hundred hosts, a hundred nodes and their DaemonSets, however many pods there were.
        assert_eq!((audit.covered.len(), &*audit.covered_incomplete), (219, ""));
        for (name, incidents) in [
            ("host-3", 2),
            ("host-50", 0),
            ("node-199", 1),
            ("node-150", 0),
        ] {
            let [entry] = audit.find(name)[..] else {
                panic!("{name}")
            };
            assert_eq!(
                (entry.times.len(), entry.incidents.len()),
                (1, incidents),
                "{entry:?}"
            );
        }
        assert!(audit.find("host-150").is_empty());
    });
}

#[test]
fn a_host_that_was_lost_before_masking_is_unknown_until_it_is_replaced() {
    run(3, 0, async |company| {
        company
            .hosts
            .extend([20, 21, 22].map(|it| Host::new(it, false)));
        company.settle(&[20, 21, 22]).await;
        company.lose(20).await;
        company.lose(21).await;
        company.stop(22).await;
        company.hosts[21] = Host::new(21, false);
        company.settle(&[21]).await;
        company.stop(21).await;

        let since_ms = masked(company).await;
        restart_muster(company).await;
        company.pass(MINUTE_MS).await;
        let leaks = company.leaks(since_ms);
        assert_eq!(
            leaks.verdict.headline,
            "Unknown: 1 lost collector may still run without this masking"
        );
        assert_eq!(incidents(&leaks), ["Unknown silent: host-20 …"]);

        company.hosts[20] = Host::new(20, false);
        company.settle(&[20]).await;
        sleep_ms(15_000).await;
        let replaced_ms = wall_ms();
        company.pass(MINUTE_MS).await;
        assert_eq!(
            incidents(&company.leaks(since_ms)),
            ["Unknown silent: host-20"]
        );
        assert_eq!(
            company.leaks(replaced_ms).verdict.protection(),
            Protection::Protected
        );
    });
}

#[test]
fn a_silence_is_unknown_once_the_host_returns_unmasked_also_across_a_restart() {
    run(4, 0, async |company| {
        let since_ms = masked(company).await;
        company.lose(5).await;
        company.pass(20 * MINUTE_MS).await;
        company.hosts[5].edit_local_file(LOCAL_PIPELINE);
        restart_muster(company).await;
        company.pass(10 * MINUTE_MS).await;
        assert_eq!(
            company.leaks(since_ms).verdict.protection(),
            Protection::Protected
        );

        company.hosts[5].is_reachable = true;
        company.settle(&[5]).await;
        let leaks = company.leaks(since_ms);
        assert_eq!(
            incidents(&leaks),
            [
                "Unknown returned unmasked: host-5",
                "Exposed local pipeline: host-5 …"
            ]
        );
        let minutes = Vec::from_iter(
            leaks
                .verdict
                .incidents
                .iter()
                .map(|it| it.agent_ms / MINUTE_MS),
        );
        assert!(matches!(minutes[..], [10, 20 | 21]), "{minutes:?}");
    });
}

#[test]
fn a_lost_host_keeps_its_verdict_unless_a_new_version_finds_more() {
    run(5, 0, async |company| {
        let since_ms = masked(company).await;
        company.hosts.push(Host::new(20, false));
        company.settle(&[20]).await;
        company.lose(20).await;

        for (patterns, expected) in [
            ("[email], allow: {keys: [sender]}", &[][..]),
            ("[email, card]", &["Unknown silent: host-20 …"]),
        ] {
            company.apply(&MANIFESTS.replace("[email]", patterns)).await;
            masked(company).await;
            assert_eq!(incidents(&company.leaks(since_ms)), expected);
        }
    });
}

#[test]
fn a_source_that_the_engine_cannot_read_is_named_beside_the_verdict() {
    run(6, 0, async |company| {
        let family = sim::quarter::family(1, "endpoint: 'https://logs.example.com'");
        let family = family
            .replace("receivers: {", "receivers: {journald: {}, ")
            .replace("[otlp]", "[otlp, journald]");
        company.apply(&family).await;
        company.start_rollout("app-1").await;
        company.finish_rollouts().await;

        let since_ms = masked(company).await;
        let notes = format!("{:?}", company.leaks(since_ms).verdict.notes);
        assert!(
            notes.contains("on 1 collector") && notes.contains("convert_message_bytes: true"),
            "{notes}"
        );
    });
}

#[test]
fn a_host_that_is_restored_to_weaker_rules_is_unknown_since_it_was_last_heard() {
    for departure in ["goodbye", "lost", "not yet lost"] {
        run(7, 0, async |company| {
            company
                .apply(&MANIFESTS.replace("[email]", "[email], allow: {keys: [sender]}"))
                .await;
            company.mask().await;
            let snapshot = company.hosts[4].storage.clone();
            company.apply(MANIFESTS).await;
            let since_ms = masked(company).await;

            match departure {
                "goodbye" => company.stop(4).await,
                "lost" => company.lose(4).await,
                _ => company.hosts[4].is_reachable = false,
            }
            company.pass(MINUTE_MS).await;
            company.hosts[4].storage = snapshot;
            company.hosts[4].boot();
            company.settle(&[4]).await;
            company.pass(MINUTE_MS).await;

            let expected = [
                "Unknown returned unmasked: host-4",
                "Exposed restored host: host-4",
            ];
            assert_eq!(incidents(&company.leaks(since_ms)), expected, "{departure}");
        });
    }
}

#[test]
fn time_that_turns_out_exposed_leaves_the_protected_share() {
    run(8, 0, async |company| {
        let since_ms = masked(company).await + 1_000;
        company.hosts[5].is_reachable = false;
        company.hosts[5].edit_local_file(LOCAL_PIPELINE);
        company.pass(MINUTE_MS).await;
        company.lose(5).await;
        company.pass(MINUTE_MS).await;
        company.hosts[5].is_reachable = true;
        company.settle(&[5]).await;

        let request = Request {
            since_ms,
            family: "app-5".into(),
            ..Request::default()
        };
        let documents = company.cx.control.shared();
        let verdict = control::leaks::of(&company.cx, &documents, "pii", &request)
            .unwrap()
            .verdict;
        assert!(verdict.protected_share.unwrap() < 0.02, "{verdict:?}");
    });
}
