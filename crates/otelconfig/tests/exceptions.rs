//! Tests of an exception's scope and expiry.

use std::collections::BTreeMap;

use otelconfig::judge::exception::{self, Exception};
use otelconfig::judge::policy::FleetPolicy;
use primitives::selector::Selector;

const JUNE_MS: u64 = 1_811_808_000_000;

fn until_june(family: &str, selector: Option<Selector>) -> Exception {
    Exception {
        family: family.into(),
        selector,
        reason: "retired in May".into(),
        until_ms: JUNE_MS,
    }
}

#[test]
fn an_exception_covers_agents_that_match_both_its_family_and_its_selector() {
    let agents = [("legacy", "lab"), ("legacy", "prod"), ("web", "lab")];
    for (family, selector, expected) in [
        ("legacy", None, [true, true, false]),
        ("", Some("env=lab"), [true, false, true]),
        ("legacy", Some("env=lab"), [true, false, false]),
    ] {
        let exception = until_june(family, selector.map(|it| it.parse().unwrap()));
        let covered = agents.map(|(family, env)| {
            let facts = BTreeMap::from([("env".to_owned(), env.to_owned())]);
            exception.covers(family, &facts)
        });
        assert_eq!(covered, expected, "{exception:?}");
    }
}

#[test]
fn a_policy_only_warns_a_wholly_excepted_family_until_the_day_begins() {
    let whole = until_june("legacy", None);
    assert_eq!(whole.terms(), "retired in May, until 2027-06-01");
    assert_eq!(exception::parse_day("2027-06-01"), Some(JUNE_MS));
    let policy = FleetPolicy {
        name: "egress".into(),
        owner: "security".into(),
        enforced: true,
        rules: vec![],
        destinations: vec![],
        refuses_unknown: false,
        omitted: Default::default(),
        tests: vec![],
        exceptions: vec![whole, until_june("web", Some("env=lab".parse().unwrap()))],
    };
    let is_enforced = |family, now_ms| policy.clone().for_family(family, now_ms).enforced;
    assert!(!is_enforced("legacy", JUNE_MS - 1));
    assert!(is_enforced("legacy", JUNE_MS));
    assert!(is_enforced("web", JUNE_MS - 1));
}
