//! A family with variables by `site`. Revision 2 changes the row `a`, keeps `b` and adds `c`.

use super::*;
use crate::desired_state::{Deliveries, Rows};

fn revision(number: u64, rows: &[(&str, &str)]) -> (RevisionNumber, Vec<SnapshotRole>) {
    let hashes = rows
        .iter()
        .map(|(key, text)| ((*key).to_owned(), hash(text)));
    let role = SnapshotRole {
        delivery: Deliveries::ByRow(Arc::new(Rows::new("site", hashes.collect()))),
        ..role("agent", "*", "")
    };
    (RevisionNumber(number), vec![role])
}

fn sites(rollout: Option<SnapshotRollout>) -> Snapshot {
    let revisions = [
        revision(1, &[("a", "a1"), ("b", "b1")]),
        revision(2, &[("a", "a2"), ("b", "b1"), ("c", "c2")]),
    ];
    snapshot(vec![SnapshotFamily {
        revisions: revisions.into(),
        rollout,
        ..family("web", 1, "*")
    }])
}

/// Revision 3 is stable, and the snapshot has dropped the earlier ones.
fn third(rows: &[(&str, &str)]) -> Snapshot {
    snapshot(vec![SnapshotFamily {
        revisions: [revision(3, rows)].into(),
        stable: Some(RevisionNumber(3)),
        ..family("web", 1, "*")
    }])
}

fn rolling_back() -> Snapshot {
    let rollback = Rollback {
        scope: Scope::All,
        open_roles: vec!["agent".into()],
        halted: false,
    };
    sites(Some(SnapshotRollout {
        running: false,
        rolls_back: true,
        rollback: Some(rollback),
        ..rollout()
    }))
}

fn running<'a>(facts: &'a Labels, config: &str) -> Subject<'a, Labels> {
    Subject {
        delivery: Some(hash(config)),
        ..subject(facts, Some("web"))
    }
}

fn member<'a>(facts: &'a Labels, config: &str) -> Subject<'a, Labels> {
    Subject {
        assignment: assignment(0),
        ..running(facts, config)
    }
}

fn updated<'a>(facts: &'a Labels, config: &str) -> Subject<'a, Labels> {
    Subject {
        offered_by: "ro-1",
        revision: Some(RevisionNumber(2)),
        ..member(facts, config)
    }
}

/// The agent, whose config was chosen for another site.
fn was<'a>(site: &'a str, agent: Subject<'a, Labels>) -> Subject<'a, Labels> {
    Subject {
        old_key: Some(("site", site)),
        ..agent
    }
}

/// What it would be sent, and its conditions.
fn sent(agent: &Subject<'_, Labels>, snapshot: &Snapshot) -> (Option<Digest>, Vec<&'static str>) {
    let found = desired(agent, snapshot);
    let delivery = found
        .delivery
        .filter(|it| found.offerable && Some(*it) != agent.delivery);
    (
        delivery,
        found.conditions.iter().map(Condition::name).collect(),
    )
}

#[test]
fn an_agent_gets_its_row_or_nothing() {
    let snapshot = sites(None);
    assert_eq!(
        sent(&subject(&labels("site=b"), None), &snapshot),
        (Some(hash("b1")), vec![])
    );
    for facts in [labels("site=c"), labels("")] {
        for agent in [subject(&facts, None), running(&facts, "a1")] {
            assert_eq!(sent(&agent, &snapshot), (None, vec!["config withheld"]));
        }
    }
}

#[test]
fn a_changed_key_sends_nothing_until_it_is_accepted() {
    let (b, mut snapshot) = (labels("site=b"), sites(None));
    let accepted = running(&b, "a1");
    let moved = was("a", accepted.clone());
    assert_eq!(sent(&moved, &snapshot), (None, vec!["owner changing"]));
    let by_another_attribute = Subject {
        old_key: Some(("region", "a")),
        ..moved.clone()
    };
    assert_eq!(sent(&by_another_attribute, &snapshot).0, Some(hash("b1")));
    assert_eq!(sent(&accepted, &snapshot), (Some(hash("b1")), vec![]));
    snapshot.families[0].owner_change = OwnerChange::Auto;
    assert_eq!(sent(&moved, &snapshot), (Some(hash("b1")), vec![]));
}

#[test]
fn a_wave_updates_only_changed_rows_and_follows_no_changed_key() {
    let (a, b, snapshot) = (labels("site=a"), labels("site=b"), sites(Some(rollout())));
    assert_eq!(
        sent(&member(&a, "a1"), &snapshot),
        (Some(hash("a2")), vec![])
    );
    assert_eq!(sent(&member(&b, "b1"), &snapshot), (None, vec![]));
    for moved in [
        was("a", member(&b, "a1")),
        was("b", member(&a, "b1")),
        was("a", updated(&b, "a2")),
    ] {
        assert_eq!(sent(&moved, &snapshot), (None, vec!["owner changing"]));
    }
}

#[test]
fn a_rollback_restores_the_row_that_the_agent_had() {
    let snapshot = rolling_back();
    for facts in ["site=b", "site=unknown"].map(labels) {
        let moved = was("a", updated(&facts, "a2"));
        let late = Subject {
            assignment: None,
            offered_by: "",
            owned_since: Some(Epoch(11)),
            ..moved.clone()
        };
        for agent in [moved, late] {
            assert_eq!(sent(&agent, &snapshot).0, Some(hash("a1")));
        }
        let back = Subject {
            revision: Some(RevisionNumber(1)),
            ..was("a", updated(&facts, "a1"))
        };
        assert_eq!(sent(&back, &snapshot).0, None);
    }
}

#[test]
fn a_rollback_gives_the_baseline_to_the_agents_of_a_new_row() {
    let (c, snapshot) = (labels("site=c"), rolling_back());
    let late = Subject {
        assignment: None,
        offered_by: "",
        owned_since: Some(Epoch(11)),
        ..updated(&c, "c2")
    };
    for agent in [updated(&c, "c2"), late] {
        assert_eq!(sent(&agent, &snapshot).0, Some(hash("baseline")));
    }
}

#[test]
fn a_pin_holds_the_row_of_its_revision() {
    let mut snapshot = sites(None);
    snapshot.pins.push(SnapshotPin {
        earlier_forms: vec![],
        family: "web".into(),
        target: PinTarget::Agent([1; 16]),
        revision: RevisionNumber(2),
    });
    let (a, b) = (labels("site=a"), labels("site=b"));
    for agent in [running(&a, "a1"), was("a", running(&b, "a1"))] {
        assert_eq!(sent(&agent, &snapshot).0, Some(hash("a2")));
    }
}

#[test]
fn rows_with_the_same_config_are_told_apart() {
    let (c, mut snapshot) = (labels("site=c"), rolling_back());
    let equal = revision(2, &[("a", "both"), ("b", "both"), ("c", "c2")]);
    snapshot.families[0].revisions.extend([equal]);
    let restores_each_row = |snapshot: &Snapshot| {
        for (site, config) in [("a", "a1"), ("b", "b1")] {
            let agent = was(site, updated(&c, "both"));
            assert_eq!(sent(&agent, snapshot).0, Some(hash(config)));
        }
    };
    restores_each_row(&snapshot);

    snapshot.families[0].rollout = None;
    snapshot.pins.push(SnapshotPin {
        earlier_forms: vec![],
        family: "web".into(),
        target: PinTarget::Agent([1; 16]),
        revision: RevisionNumber(1),
    });
    restores_each_row(&snapshot);
}

#[test]
fn an_agent_on_the_default_row_gets_the_row_that_was_added_while_it_slept() {
    let (g, snapshot) = (labels("site=g"), third(&[("", "default"), ("g", "g2")]));
    assert_eq!(
        sent(&running(&g, "default"), &snapshot),
        (Some(hash("g2")), vec![])
    );
}

#[test]
fn a_changed_key_stays_undecided_after_its_revision_is_dropped() {
    let (b, snapshot) = (labels("site=b"), third(&[("a", "a3"), ("b", "b1")]));
    let moved = was("a", running(&b, "a1"));
    assert_eq!(sent(&moved, &snapshot), (None, vec!["owner changing"]));
    let started = Subject {
        delivery: Some(otelconfig::family::stop_delivery()),
        ..moved
    };
    assert_eq!(sent(&started, &snapshot).0, Some(hash("a3")));
}

#[test]
fn a_key_that_changes_within_the_default_row_needs_no_decision() {
    let (y, snapshot) = (labels("site=y"), third(&[("", "new"), ("a", "new")]));
    let moved = was("x", running(&y, "old"));
    assert_eq!(sent(&moved, &snapshot), (Some(hash("new")), vec![]));
    assert!(snapshot.families[0].is_same_row("site", "x", "y"));
    assert!(!snapshot.families[0].is_same_row("site", "x", "a"));
}
