//! Drift, kind by kind.

use super::*;
use crate::testing::flow;
use otelconfig::judge::consistency::{Layer, content};
use primitives::selector::Version;

fn hash(text: &str) -> Digest {
    Digest::of("test", &[text.as_bytes()])
}

fn quiet() -> Subject<'static> {
    Subject {
        content: None,
        contradicts: false,
        should: Some((RevisionNumber(3), hash("r3"))),
        reported: Some((hash("r3"), Reported::Applied)),
        reported_revision: Some(RevisionNumber(3)),
        went_back_from: None,
        version: None,
        identity: None,
    }
}

fn said(subject: &Subject<'_>) -> Vec<String> {
    drift(subject).iter().map(Drift::to_string).collect()
}

fn lines(content: &Content) -> Vec<String> {
    content.all().iter().map(Difference::to_string).collect()
}

#[test]
fn what_the_supervisor_and_components_add_is_named_and_no_drift() {
    let delivered =
        flow("{receivers: {otlp: {}}, service: {pipelines: {logs: {receivers: [otlp]}}}}");
    let effective = flow(
        "{receivers: {otlp: {protocols: {grpc: {endpoint: here}}}}, extensions: {opamp: {server: x}}, \
         service: {extensions: [opamp], telemetry: {metrics: {level: none}}, pipelines: {logs: {receivers: [otlp]}}}}",
    );
    let content = content(&delivered, &effective, &[]);
    assert!(!content.is_drift());
    assert_eq!(
        lines(&content),
        [
            "extensions.opamp was not delivered, from the supervisor",
            "receivers.otlp.protocols was not delivered, from the component's defaults",
            "service.extensions was not delivered, from the supervisor",
            "service.telemetry was not delivered, from the supervisor",
        ]
    );
}

#[test]
fn each_differing_key_is_told_with_its_origin() {
    let delivered = flow(
        "{exporters: {otlp: {endpoint: a, timeout: 1m}}, processors: {redaction: {}}, \
         service: {extensions: [health], pipelines: {logs: {processors: [redaction, batch]}}}}",
    );
    let effective = flow(
        "{exporters: {otlp: {endpoint: b, timeout: 1m0s}, debug: {verbosity: basic}}, \
         service: {extensions: [pprof], pipelines: {logs: {processors: [batch]}, traces: {receivers: [x]}}}}",
    );
    let earlier = Layer {
        name: "revision 2".into(),
        document: flow("{exporters: {debug: {verbosity: basic}}, service: {extensions: [pprof]}}"),
    };
    let content = content(&delivered, &effective, &[earlier]);
    assert_eq!(
        lines(&content),
        [
            "exporters.debug was not delivered, from revision 2",
            "exporters.otlp.endpoint is b instead of a, from an unknown origin",
            "processors was delivered and is missing",
            "service.extensions was delivered and is missing",
            "service.extensions was not delivered, from revision 2",
            "service.pipelines.logs.processors is [batch] instead of [redaction, batch], from an unknown origin",
            "service.pipelines.traces was not delivered, from an unknown origin",
        ]
    );
    assert_eq!(content.differences().count(), 4);
    assert_eq!(content.additions().count(), 3);
}

#[test]
fn settings_in_a_list_are_compared_one_by_one_unless_the_component_writes_them_in_its_own_way() {
    let delivered = flow(
        "{processors: {attributes/pii: {actions: [{key: card, action: delete}, {key: name, action: hash}]}, \
         transform: {log_statements: [keep]}}}",
    );
    let effective = flow(
        "{processors: {attributes/pii: {actions: [{key: card, action: insert}, {key: name, action: HASH, value: null}]}, \
         transform: {log_statements: [{context: log, statements: [keep]}]}}}",
    );
    let content = content(&delivered, &effective, &[]);
    assert_eq!(
        lines(&content),
        [
            "processors.attributes/pii.actions[0].action is insert instead of delete, from an unknown origin",
            "processors.transform.log_statements cannot be compared",
        ]
    );
    assert_eq!(content.differences().count(), 1);
}

#[test]
fn a_section_that_is_gone_is_missing_and_an_empty_one_is_nothing() {
    let delivered =
        flow("{exporters: {otlp: {endpoint: a}}, receivers: {nop: {}}, service: {pipelines: {}}}");
    let effective = flow("{receivers: {nop: null}, service: {pipelines: text}}");
    assert_eq!(
        lines(&content(&delivered, &effective, &[])),
        [
            "exporters was delivered and is missing",
            "service.pipelines is text instead of {}, from an unknown origin",
        ]
    );
}

#[test]
fn redacted_and_resolved_values_cannot_be_compared() {
    let delivered = flow(
        "{exporters: {otlp: {headers: {api-key: secret}, endpoint: \"${env:HOST}\", url: \"http://a\"}}}",
    );
    let effective = flow(
        "{exporters: {otlp: {headers: {api-key: \"[REDACTED]\"}, endpoint: x, url: \"https://[REDACTED]\"}}}",
    );
    let content = content(&delivered, &effective, &[]);
    assert_eq!(
        lines(&content),
        [
            "exporters.otlp.endpoint cannot be compared",
            "exporters.otlp.headers.api-key cannot be compared",
            "exporters.otlp.url is \"https://[REDACTED]\" instead of \"http://a\", from an unknown origin",
        ]
    );
    assert_eq!(content.differences().count(), 1);
}

#[test]
fn an_agent_as_it_should_be_has_no_drift() {
    assert_eq!(said(&quiet()), [""; 0]);
}

#[test]
fn a_contradiction_is_drift_also_where_its_keys_are_not_known() {
    let contradicts = Subject {
        contradicts: true,
        ..quiet()
    };
    assert_eq!(
        said(&contradicts),
        ["content: the effective config differs from the delivered one; the keys are unknown"]
    );
    let sent = flow("{exporters: {otlp: {endpoint: a}}}");
    let content = content(&sent, &flow("{exporters: {otlp: {endpoint: b}}}"), &[]);
    let known = Subject {
        content: Some(&content),
        ..contradicts
    };
    assert_eq!(
        said(&known),
        ["content: exporters.otlp.endpoint is b instead of a, from an unknown origin"]
    );
}

#[test]
fn every_kind_of_drift_is_told_by_name() {
    let sent = flow("{exporters: {otlp: {endpoint: a}}}");
    let runs = flow("{exporters: {otlp: {endpoint: b}}}");
    let content = content(&sent, &runs, &[]);
    let subject = Subject {
        content: Some(&content),
        reported: Some((hash("r2"), Reported::Applied)),
        reported_revision: Some(RevisionNumber(2)),
        version: Some(Violation::TooLow(Version::parse("0.1").unwrap())),
        ..quiet()
    };
    assert_eq!(
        said(&subject),
        [
            "content: exporters.otlp.endpoint is b instead of a, from an unknown origin",
            "assignment: runs revision 2, should run 3",
            "version: 0.1.0 is below the family's range: upgrade it",
        ]
    );
    let stranger = Subject {
        reported_revision: None,
        content: None,
        version: None,
        ..subject.clone()
    };
    assert_eq!(
        said(&stranger),
        ["assignment: runs a config of no known revision, should run revision 3"]
    );
    let fallback = Subject {
        went_back_from: Some(hash("r3")),
        ..stranger.clone()
    };
    let expected = format!(
        "fallback: {} failed; the agent runs its last good config {}",
        hash("r3"),
        hash("r2")
    );
    assert_eq!(said(&fallback), [expected]);
    let put_back = Identity::Reverted {
        runs: hash("r2"),
        applied: hash("r3"),
    };
    let text = format!(
        "identity: the host was restored from an older snapshot: the agent runs {} again, which preceded {}",
        hash("r2"),
        hash("r3")
    );
    for (identity, text) in [
        (Identity::Duplicate, "identity: two agents use the same uid"),
        (put_back, text.as_str()),
    ] {
        let cloned = Subject {
            identity: Some(identity),
            ..subject.clone()
        };
        assert_eq!(said(&cloned), [text]);
    }
}

#[test]
fn a_re_offer_obeys_refusals_budget_and_goes_once() {
    let assignment = Drift::Assignment {
        runs: None,
        should: RevisionNumber(3),
    };
    let heal = |refused, tried, room| answer(&assignment, Policy::ReOffer, refused, tried, room);
    assert_eq!(heal(false, false, true), Answer::ReOffer);
    assert_eq!(
        heal(true, false, true).to_string(),
        "reported: the agent failed with that config; run `muster agents retry` to offer it again"
    );
    assert_eq!(heal(true, false, true), Answer::Report(Why::Refused));
    assert_eq!(heal(false, true, true), Answer::Report(Why::TriedBefore));
    assert_eq!(heal(false, false, false), Answer::Report(Why::NoQuota));
    let identity = Drift::Identity(Identity::Duplicate);
    assert_eq!(
        answer(&identity, Policy::ReOffer, false, false, true),
        Answer::Report(Why::NotByConfig)
    );
    assert_eq!(
        answer(&assignment, Policy::Report, false, false, true),
        Answer::Report(Why::Policy)
    );
    let put_back = Drift::Identity(Identity::Reverted {
        runs: hash("r2"),
        applied: hash("r3"),
    });
    let heal = |policy, refused| answer(&put_back, policy, refused, false, true);
    assert_eq!(heal(Policy::ReOffer, false), Answer::Restore);
    assert_eq!(heal(Policy::ReOffer, true), Answer::Report(Why::Refused));
    assert_eq!(heal(Policy::Report, false), Answer::Restore);
}

#[test]
fn an_agent_that_runs_an_earlier_delivery_again_without_an_offer_was_put_back() {
    let earlier = [hash("r2"), hash("r1")];
    let seen = |state, runs: &str, reported| {
        let reported = Some((hash(runs), reported));
        reverted(Some((hash("r3"), state)), &earlier, reported)
    };
    for runs in ["r2", "r1"] {
        let put_back = Identity::Reverted {
            runs: hash(runs),
            applied: hash("r3"),
        };
        assert_eq!(
            seen(State::Applied, runs, Reported::Applied),
            Some(put_back)
        );
    }
    let others = [
        (State::Applied, "r3", Reported::Applied, "it runs the last"),
        (State::Applied, "x", Reported::Applied, "it never got that"),
        (State::Applied, "r2", Reported::Failed, "it does not run it"),
        (State::Offered, "r2", Reported::Applied, "the last may come"),
        (State::Failed, "r2", Reported::Applied, "it fell back"),
        (
            State::RolledBackByAgent,
            "r2",
            Reported::Applied,
            "it went back by itself",
        ),
    ];
    for (state, runs, reported, why) in others {
        assert_eq!(seen(state, runs, reported), None, "{why}");
    }
    assert_eq!(reverted(None, &earlier, None), None);
}

#[test]
fn a_reference_is_not_drift_whatever_it_resolves_to() {
    let effective = flow(
        "{processors: {batch: {timeout: 3s}}, service: {extensions: [opamp, a], pipelines: {logs: {processors: [batch]}}}}",
    );
    for sent in [
        r#"{processors: "${file:p}"}"#,
        r#"{processors: {batch: "${file:p}"}}"#,
        r#"{service: {extensions: ["${env:E}"], pipelines: "${file:p}"}}"#,
        r#"{service: {pipelines: {logs: {processors: "${env:P}"}}}}"#,
    ] {
        assert!(!content(&flow(sent), &effective, &[]).is_drift(), "{sent}");
    }
    for sent in [
        r#"{processors: {gone: "${file:p}"}}"#,
        "{processors: {gone: null}}",
        "{service: {pipelines: {logs: {processors: null}}}}",
    ] {
        assert!(content(&flow(sent), &effective, &[]).is_drift(), "{sent}");
    }
}

#[test]
fn a_url_path_is_compared_without_its_query() {
    let config = |path: &str| {
        flow(&format!(
            r#"{{receivers: {{otlp: {{traces_url_path: "{path}"}}}}}}"#
        ))
    };
    for (sent, drifts) in [("/a/b?x=1", false), ("a/b#x", false), ("/a/c?x=1", true)] {
        assert_eq!(
            content(&config(sent), &config("/a/b"), &[]).is_drift(),
            drifts,
            "{sent}"
        );
    }
}
