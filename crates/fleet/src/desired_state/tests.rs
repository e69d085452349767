//! What an agent should run, case by case.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::*;
use proptest::prelude::*;

use otelconfig::family::stop_delivery;
use otelconfig::judge::components::{Available, Used};
use primitives::digest::Digest;
use primitives::selector::Selector;

mod moves;
mod overrides;
mod returns;
mod tokens;
mod variables;

type Labels = BTreeMap<String, String>;

fn hash(text: &str) -> Digest {
    Digest::of("test", &[text.as_bytes()])
}

fn role(name: &str, selector: &str, delivery: &str) -> SnapshotRole {
    SnapshotRole {
        name: name.into(),
        selector: Selector::parse(selector).unwrap(),
        delivery: hash(delivery).into(),
        baseline: hash("baseline"),
        needs: Arc::default(),
        collector: None,
    }
}

/// Revision 1 is stable, and revision 2 is the target of [`rollout`].
fn family(name: &str, precedence: i64, selector: &str) -> SnapshotFamily {
    let delivery = |revision: u64| format!("{name} {revision}");
    let revisions = [1, 2].map(|n| {
        (
            RevisionNumber(n),
            vec![role("agent", selector, &delivery(n))],
        )
    });
    SnapshotFamily {
        beside: vec![],
        name: name.into(),
        precedence,
        approvals: Default::default(),
        stable: Some(RevisionNumber(1)),
        revisions: revisions.into(),
        owner_change: OwnerChange::Ask,
        rollout: None,
        returns: Default::default(),
        tokens: Default::default(),
        rolled_back: vec![],
        unfinished: vec![],
    }
}

fn rollout() -> SnapshotRollout {
    SnapshotRollout {
        restarts: false,
        id: "ro-1".into(),
        from: Some(RevisionNumber(1)),
        rollback_target: None,
        to: RevisionNumber(2),
        running: true,
        open_waves: BTreeMap::from([("agent".to_owned(), 1)]),
        rollback: None,
        passed: false,
        done: [].into(),
        in_use: [].into(),
        kept: [].into(),
        opened: Epoch(10),
        since: Epoch(10),
        back: false,
        replaced: vec![],
        rolls_back: false,
        ended: false,
        masks: false,
    }
}

fn snapshot(families: Vec<SnapshotFamily>) -> Snapshot {
    Snapshot {
        epoch: Epoch(11),
        families: families.into(),
        pins: vec![],
        lapsed: vec![],
        resources: Default::default(),
    }
}

fn labels(text: &str) -> Labels {
    let pairs = text.split(',').filter_map(|pair| pair.split_once('='));
    pairs.map(|(k, v)| (k.to_owned(), v.to_owned())).collect()
}

fn subject<'a>(facts: &'a Labels, owner: Option<&'a str>) -> Subject<'a, Labels> {
    Subject {
        uid: [1; 16],
        facts,
        token: "",
        owner: owner.map(|family| (family, "agent")),
        delivery: owner.map(|family| hash(&format!("{family} 1"))),
        revision: owner.map(|_| RevisionNumber(1)),
        offered_by: "",
        previous_owner: Default::default(),
        owned_since: owner.map(|_| Epoch(1)),
        granted: None,
        resolved: None,
        kept_from: &[],
        old_key: None,
        old_facts: &[],
        refused: &[],
        stopped: false,
        components: None,
        assignment: None,
        accepts_packages: false,
        installed: None,
    }
}

fn assignment(wave: u32) -> Option<Assignment<'static>> {
    Some(Assignment {
        rollout: "ro-1",
        role: "agent",
        wave,
        taken_from: None,
    })
}

#[test]
fn an_unowned_agent_joins_at_stable_and_an_unclaimed_one_is_unassigned() {
    let snapshot = snapshot(vec![family("web", 1, "app = web")]);
    let web = labels("app=web");
    let joins = desired(&subject(&web, None), &snapshot);
    assert_eq!(
        (joins.delivery, joins.offerable),
        (Some(hash("web 1")), true)
    );
    let db = labels("app=db");
    let unclaimed = desired(&subject(&db, None), &snapshot);
    assert_eq!(
        (unclaimed.reason, unclaimed.delivery),
        (Reason::Unassigned, None)
    );
}

#[test]
fn the_higher_precedence_wins_and_the_other_is_shadowed() {
    let snapshot = snapshot(vec![family("web", 2, "app = web"), family("all", 1, "app")]);
    let web = labels("app=web");
    let joins = desired(&subject(&web, None), &snapshot);
    assert_eq!(joins.owner, Some(("web".into(), "agent".into())));
    let family = "all".to_owned();
    assert_eq!(joins.conditions, [Condition::Shadowed { family }]);
}

#[test]
fn on_a_tie_an_agent_keeps_its_owner_or_stays_unassigned() {
    let mut snapshot = snapshot(vec![family("all", 0, "app"), family("web", 0, "app = web")]);
    let web = labels("app=web");
    let families = vec!["all".to_owned(), "web".to_owned()];
    let tied = [Condition::Tied { families }];

    for owner in [None, Some("all"), Some("web")] {
        let decided = desired(&subject(&web, owner), &snapshot);
        assert_eq!(decided.delivery, owner.map(|it| hash(&format!("{it} 1"))));
        assert_eq!(decided.conditions, tied);
    }

    // A family without approvals cannot keep new agents from one that requires them.
    for guarded in [0, 1] {
        for (at, family) in snapshot.families.iter_mut().enumerate() {
            let count = u32::from(at == guarded);
            (family.approvals.required, family.approvals.given) = (count, count);
        }
        let (owner, _) = desired(&subject(&web, None), &snapshot).owner.unwrap();
        assert_eq!(owner, snapshot.families[guarded].name);
    }
}

#[test]
fn relabelling_moves_an_agent_only_with_an_override_or_two_auto_policies() {
    let mut families = vec![family("web", 2, "app = web"), family("db", 1, "app = db")];
    let db = labels("app=db");
    let moved = subject(&db, Some("web"));
    let asks = desired(&moved, &snapshot(families.clone()));
    assert_eq!((asks.delivery, asks.reason), (None, Reason::Kept));
    let claimed_by = Some("db/agent".to_owned());
    assert_eq!(asks.conditions, [Condition::OwnerChanging { claimed_by }]);
    let granted = Subject {
        granted: Some(("db", "agent")),
        ..moved
    };
    let goes = desired(&granted, &snapshot(families.clone()));
    assert_eq!(goes.delivery, Some(hash("db 1")));
    let stays = Subject {
        granted: Some(("web", "agent")),
        kept_from: &["db".to_owned()],
        ..moved
    };
    let kept = desired(&stays, &snapshot(families.clone()));
    assert_eq!(
        (kept.delivery, kept.conditions.len()),
        (Some(hash("web 1")), 0)
    );
    // The override does not cover a claim by a third family.
    let mut three = families.clone();
    three.insert(0, family("ops", 3, "app = db"));
    let asked = desired(&stays, &snapshot(three));
    let claimed_by = Some("ops/agent".to_owned());
    // An override from an older version names no families, and still applies.
    let legacy = Subject {
        kept_from: &[],
        ..stays
    };
    assert_eq!(desired(&legacy, &snapshot(families.clone())), kept);
    assert_eq!(asked.delivery, None);
    assert!(
        asked
            .conditions
            .contains(&Condition::OwnerChanging { claimed_by })
    );
    families[1].owner_change = OwnerChange::Auto;
    assert_eq!(desired(&moved, &snapshot(families.clone())).delivery, None);
    families[0].owner_change = OwnerChange::Auto;
    assert_eq!(
        desired(&moved, &snapshot(families)).delivery,
        Some(hash("db 1"))
    );
}

#[test]
fn losing_its_owner_leaves_the_last_config_running() {
    let web = labels("app=web");
    let orphan = desired(&subject(&web, Some("gone")), &snapshot(vec![]));
    assert_eq!((orphan.reason, orphan.delivery), (Reason::Kept, None));
    assert_eq!(orphan.owner, Some(("gone".into(), "agent".into())));
}

#[test]
fn a_family_without_a_stable_revision_claims_no_agents() {
    let inactive = || SnapshotFamily {
        stable: None,
        owner_change: OwnerChange::Auto,
        ..family("web", 2, "app = web")
    };
    let facts = labels("app=web");
    let new = desired(&subject(&facts, None), &snapshot(vec![inactive()]));
    assert_eq!((new.reason, new.delivery), (Reason::Unassigned, None));
    let gone = desired(&subject(&facts, Some("web")), &snapshot(vec![]));
    let left = desired(&subject(&facts, Some("web")), &snapshot(vec![inactive()]));
    assert_eq!(left, gone, "as if it were deleted");
    let other = family("other", 1, "app = web");
    let claimed = desired(
        &subject(&facts, Some("web")),
        &snapshot(vec![inactive(), other]),
    );
    assert!(
        matches!(&claimed.conditions[..], [Condition::OwnerChanging { claimed_by: Some(by) }] if by == "other/agent"),
        "{claimed:?}"
    );
    assert_eq!(claimed.delivery, None, "an operator decides");
}

#[test]
fn an_agent_that_comes_to_match_two_roles_keeps_what_it_runs() {
    let mut web = family("web", 1, "app = web");
    let roles = web.revisions.get_mut(&RevisionNumber(1)).unwrap();
    roles.push(role("gateway", "gw", "web gw"));
    let both = labels("app=web,gw=yes");
    let ambiguous = desired(&subject(&both, Some("web")), &snapshot(vec![web]));
    assert_eq!(ambiguous.delivery, None);
    assert!(matches!(
        &ambiguous.conditions[0],
        Condition::AmbiguousRole { roles, .. } if roles.len() == 2
    ));
}

#[test]
fn a_member_that_comes_to_match_two_roles_before_its_wave_keeps_what_it_runs() {
    let mut web = family("web", 1, "app = web");
    web.rollout = Some(rollout());
    let target = web.revisions.get_mut(&RevisionNumber(2)).unwrap();
    target.push(role("gateway", "gw", "web gw"));
    let both = labels("app=web,gw=yes");
    let member = Subject {
        assignment: assignment(0),
        ..subject(&both, Some("web"))
    };
    let snapshot = snapshot(vec![web]);
    let kept = desired(&member, &snapshot);
    assert_eq!((kept.delivery, kept.reason), (None, Reason::Kept));
    assert!(
        matches!(&kept.conditions[..], [Condition::AmbiguousRole { roles, .. }] if roles.len() == 2),
        "{:?}",
        kept.conditions
    );
    // Relabelling does not withdraw an offer.
    let offered = Subject {
        offered_by: "ro-1",
        ..member
    };
    assert_eq!(desired(&offered, &snapshot).delivery, Some(hash("web 2")));
}

#[test]
fn only_an_order_to_stop_delivers_the_empty_config() {
    let web = labels("app=web");
    let stopped = Subject {
        stopped: true,
        ..subject(&web, Some("web"))
    };
    let desired = desired(&stopped, &snapshot(vec![family("web", 1, "app = web")]));
    assert_eq!(desired.delivery, Some(stop_delivery()));
    assert_eq!((desired.reason, desired.offerable), (Reason::Stopped, true));
}

#[test]
fn a_member_of_an_open_wave_gets_the_target_and_one_behind_it_waits() {
    let mut web = family("web", 1, "app = web");
    web.rollout = Some(rollout());
    let facts = labels("app=web");
    let member = |wave| Subject {
        assignment: assignment(wave),
        ..subject(&facts, Some("web"))
    };
    let snapshot = snapshot(vec![web]);
    let open = desired(&member(0), &snapshot);
    assert_eq!((open.delivery, open.offerable), (Some(hash("web 2")), true));
    let waits = desired(&member(1), &snapshot);
    assert_eq!(
        (waits.delivery, waits.offerable),
        (Some(hash("web 1")), false)
    );
    let other = labels("app=other");
    let relabelled = Subject {
        facts: &other,
        ..member(0)
    };
    let rollout = "ro-1".to_owned();
    assert_eq!(
        desired(&relabelled, &snapshot).conditions,
        [Condition::Relabelled { rollout }]
    );
}

#[test]
fn late_joiners_get_stable_until_the_last_wave_has_passed() {
    let mut web = family("web", 1, "app = web");
    web.rollout = Some(rollout());
    let facts = labels("app=web");
    let late = desired(&subject(&facts, None), &snapshot(vec![web.clone()]));
    assert_eq!(late.delivery, Some(hash("web 1")));
    let id = "ro-1".to_owned();
    assert_eq!(late.conditions, [Condition::Late { rollout: id }]);
    web.rollout.as_mut().unwrap().passed = true;
    let joined = Subject {
        owned_since: Some(Epoch(12)),
        ..subject(&facts, Some("web"))
    };
    let now = desired(&joined, &snapshot(vec![web.clone()]));
    assert_eq!(now.delivery, Some(hash("web 2")));
    // An older agent that is not a member, for example because it was stopped, gets the target too but is not late.
    let left_out = subject(&facts, Some("web"));
    let follows = desired(&left_out, &snapshot(vec![web]));
    assert_eq!(
        (follows.delivery, follows.conditions.len()),
        (Some(hash("web 2")), 0)
    );
}

#[test]
fn a_first_rollout_claims_late_joiners_only_when_it_has_passed() {
    let mut web = family("web", 1, "app = web");
    web.stable = None;
    web.rollout = Some(SnapshotRollout {
        from: None,
        rollback_target: None,
        ..rollout()
    });
    let facts = labels("app=web");
    let early = desired(&subject(&facts, None), &snapshot(vec![web.clone()]));
    assert_eq!(early.reason, Reason::Unassigned);
    web.rollout.as_mut().unwrap().passed = true;
    let late = desired(&subject(&facts, None), &snapshot(vec![web]));
    assert_eq!(late.delivery, Some(hash("web 2")));
}

#[test]
fn an_agent_that_joins_while_masking_rolls_out_is_masked_from_its_first_offer() {
    let facts = labels("app=web");
    let decide = |agent: &Subject<'_, Labels>, rollout: SnapshotRollout| {
        let mut web = family("web", 1, "app = web");
        web.rollout = Some(rollout);
        let decision = desired(agent, &snapshot(vec![web]));
        (decision.delivery, decision.offerable)
    };
    let masking = || SnapshotRollout {
        masks: true,
        ..rollout()
    };
    let (unmasked, masked) = ((Some(hash("web 1")), true), (Some(hash("web 2")), true));

    let new = subject(&facts, None);
    assert_eq!(decide(&new, masking()), masked);
    assert_eq!(decide(&new, rollout()), unmasked);
    let successor = Subject {
        assignment: assignment(3),
        ..subject(&facts, None)
    };
    assert_eq!(decide(&successor, masking()), masked);
    let returned = subject(&facts, Some("web"));
    assert_eq!(
        decide(&returned, masking()),
        unmasked,
        "only a wave updates it"
    );

    let joined = Subject {
        delivery: Some(hash("web 2")),
        revision: Some(RevisionNumber(2)),
        owned_since: Some(Epoch(11)),
        ..subject(&facts, Some("web"))
    };
    assert_eq!(decide(&joined, masking()), masked);
    let rolled_back = SnapshotRollout {
        running: false,
        rolls_back: true,
        ended: true,
        ..masking()
    };
    assert_eq!(decide(&joined, rolled_back), unmasked);
}

#[test]
fn a_rollback_gives_a_taken_agent_back_to_its_family() {
    let (mut web, db) = (family("web", 2, "app = web"), family("db", 1, "app"));
    web.rollout = Some(SnapshotRollout {
        running: false,
        rolls_back: true,
        rollback: Some(Rollback {
            scope: Scope::All,
            open_roles: vec!["agent".into()],
            halted: false,
        }),
        ..rollout()
    });
    let facts = labels("app=web");
    let taken = Subject {
        assignment: Some(Assignment {
            taken_from: Some(("db", "agent")),
            ..assignment(0).unwrap()
        }),
        offered_by: "ro-1",
        delivery: Some(hash("web 2")),
        ..subject(&facts, Some("web"))
    };
    let back = desired(&taken, &snapshot(vec![web.clone(), db]));
    assert_eq!(back.owner, Some(("db".into(), "agent".into())));
    assert_eq!(back.delivery, Some(hash("db 1")));
    // Its family is gone: there is nothing to go back to but the baseline.
    let nowhere = desired(&taken, &snapshot(vec![web]));
    assert_eq!(nowhere.delivery, Some(hash("baseline")));
}

#[test]
fn a_rollout_takes_an_agent_from_another_family_only_if_listed_as_a_takeover() {
    let (mut web, db) = (family("web", 2, "app = web"), family("db", 1, "app"));
    web.rollout = Some(rollout());
    let snapshot = snapshot(vec![web, db]);
    let facts = labels("app=web");
    let foreign = Subject {
        assignment: assignment(0),
        ..subject(&facts, Some("db"))
    };
    assert_eq!(desired(&foreign, &snapshot).reason, Reason::Kept);
    let taken = Subject {
        assignment: Some(Assignment {
            taken_from: Some(("db", "agent")),
            ..assignment(0).unwrap()
        }),
        ..foreign
    };
    assert_eq!(desired(&taken, &snapshot).delivery, Some(hash("web 2")));
}

/// Pins every agent of family web that has an `app` label.
fn selecting(revision: u64) -> SnapshotPin {
    SnapshotPin {
        earlier_forms: vec![],
        family: "web".into(),
        target: PinTarget::Selected(Selector::parse("app").unwrap()),
        revision: RevisionNumber(revision),
    }
}

#[test]
fn only_a_pin_on_one_agent_offers_its_revision() {
    let mut web = family("web", 1, "app = web");
    web.rollout = Some(rollout());
    let mut snapshot = snapshot(vec![web]);
    let facts = labels("app=web");
    let member = Subject {
        assignment: assignment(0),
        ..subject(&facts, Some("web"))
    };
    snapshot.pins = vec![selecting(1)];
    let held = desired(&member, &snapshot);
    assert_eq!((held.reason, held.offerable), (Reason::Pinned, false));
    assert_eq!(held.delivery, Some(hash("web 1")));
    // A member that was updated before the pin stays in its wave.
    let offered = Subject {
        delivery: Some(hash("web 2")),
        offered_by: "ro-1",
        ..member
    };
    assert!(matches!(
        desired(&offered, &snapshot).reason,
        Reason::Wave { .. }
    ));
    snapshot.pins.push(SnapshotPin {
        target: PinTarget::Agent([1; 16]),
        ..selecting(1)
    });
    assert!(desired(&member, &snapshot).offerable);
}

#[test]
fn a_wave_may_deliver_the_revision_of_a_selector_pin() {
    let mut web = family("web", 1, "app = web");
    web.rollout = Some(rollout());
    let mut snapshot = snapshot(vec![web]);
    let facts = labels("app=web");
    let member = Subject {
        assignment: assignment(0),
        ..subject(&facts, Some("web"))
    };
    snapshot.pins = vec![selecting(2)];
    let wants = desired(&member, &snapshot);
    assert!(wants.offerable && matches!(wants.reason, Reason::Wave { .. }));
}

#[test]
fn a_new_agent_that_matches_a_pin_joins_at_the_pinned_revision() {
    let mut web = family("web", 1, "app = web");
    web.stable = Some(RevisionNumber(2));
    let mut snapshot = snapshot(vec![web]);
    let facts = labels("app=web");
    let new = subject(&facts, None);
    assert_eq!(desired(&new, &snapshot).delivery, Some(hash("web 2")));
    snapshot.pins = vec![selecting(1)];
    let joins = desired(&new, &snapshot);
    assert_eq!(
        (joins.delivery, joins.offerable),
        (Some(hash("web 1")), true)
    );
}

#[test]
fn an_agent_whose_pin_ends_during_a_rollout_waits_for_the_next_one() {
    let mut web = family("web", 1, "app = web");
    web.rollout = Some(rollout());
    let mut snapshot = snapshot(vec![web]);
    snapshot.lapsed = vec![ExpiredPin {
        pin: selecting(1),
        ended: Epoch(11),
    }];
    let facts = labels("app=web");
    let member = Subject {
        assignment: assignment(0),
        revision: Some(RevisionNumber(1)),
        ..subject(&facts, Some("web"))
    };
    let waits = desired(&member, &snapshot);
    assert_eq!((waits.reason, waits.offerable), (Reason::Pinned, false));
    let rollout = snapshot.families[0].rollout.as_mut().unwrap();
    rollout.opened = Epoch(12);
    assert!(
        desired(&member, &snapshot).offerable,
        "a later rollout updates it"
    );
}

fn rolled_back() -> SnapshotFamily {
    SnapshotFamily {
        rollout: Some(SnapshotRollout {
            running: false,
            rolls_back: true,
            rollback: Some(Rollback {
                scope: Scope::All,
                open_roles: vec!["agent".into()],
                halted: false,
            }),
            ..rollout()
        }),
        ..family("web", 1, "role = web")
    }
}

#[test]
fn a_rollback_releases_members_that_were_offered_nothing() {
    let snapshot = snapshot(vec![rolled_back()]);
    let facts = labels("role=web");
    let stopped_once = Subject {
        delivery: Some(stop_delivery()),
        assignment: assignment(3),
        ..subject(&facts, Some("web"))
    };
    let wants = desired(&stopped_once, &snapshot);
    assert_eq!(
        (wants.delivery, wants.offerable),
        (Some(hash("web 1")), true)
    );
    let moved = labels("role=db");
    let relabelled = Subject {
        offered_by: "ro-0",
        assignment: assignment(3),
        ..subject(&moved, Some("web"))
    };
    let conditions = desired(&relabelled, &snapshot).conditions;
    assert!(matches!(conditions[..], [Condition::OwnerChanging { .. }]));
    let left_by_another = Subject {
        delivery: Some(hash("web 7")),
        offered_by: "ro-0",
        assignment: assignment(3),
        ..subject(&facts, Some("web"))
    };
    let left = desired(&left_by_another, &snapshot);
    assert!(!left.offerable);
    assert!(matches!(
        left.conditions[..],
        [Condition::LeftBehind { .. }]
    ));
    // It is left behind even if the superseded rollout delivered the same config as the target.
    let with_target = Subject {
        delivery: Some(hash("web 2")),
        ..left_by_another
    };
    let left = desired(&with_target, &snapshot);
    assert!(!left.offerable);
    assert!(matches!(
        left.conditions[..],
        [Condition::LeftBehind { .. }]
    ));
    // A member that the rollout would have moved from another role is not left behind.
    let of_another_role = Subject {
        owner: Some(("web", "gateway")),
        assignment: Some(Assignment {
            taken_from: Some(("web", "gateway")),
            ..assignment(3).unwrap()
        }),
        ..left_by_another
    };
    assert_eq!(desired(&of_another_role, &snapshot).conditions, []);
}

#[test]
fn a_member_is_started_again_before_its_wave_opens() {
    let mut web = family("web", 1, "role = web");
    web.rollout = Some(SnapshotRollout {
        running: false,
        ..rollout()
    });
    let snapshot = snapshot(vec![web]);
    let facts = labels("role=web");
    let started = Subject {
        delivery: Some(stop_delivery()),
        assignment: assignment(3),
        ..subject(&facts, Some("web"))
    };
    let wants = desired(&started, &snapshot);
    assert_eq!(
        (wants.delivery, wants.offerable),
        (Some(hash("web 1")), true)
    );
    let settled = Subject {
        delivery: Some(hash("web 1")),
        ..started
    };
    assert!(!desired(&settled, &snapshot).offerable);
}

#[test]
fn a_rollback_overrules_a_selector_pin_but_not_a_pin_on_one_agent() {
    let pin = |target| SnapshotPin {
        earlier_forms: vec![],
        family: "web".into(),
        target,
        revision: RevisionNumber(1),
    };
    let facts = labels("role=web");
    let offered = Subject {
        delivery: Some(hash("web 2")),
        offered_by: "ro-1",
        assignment: assignment(0),
        ..subject(&facts, Some("web"))
    };
    let mut snapshot = snapshot(vec![rolled_back()]);
    snapshot.pins = vec![pin(PinTarget::Selected(
        Selector::parse("role = web").unwrap(),
    ))];
    let wants = desired(&offered, &snapshot);
    assert!(matches!(wants.reason, Reason::RolledBack { .. }) && wants.offerable);
    snapshot.pins = vec![pin(PinTarget::Agent([1; 16]))];
    assert_eq!(desired(&offered, &snapshot).reason, Reason::Pinned);
}

/// Its config uses the processor `redaction`.
fn redacting(role: &mut SnapshotRole) {
    let needs = Used {
        processors: ["redaction".to_owned()].into(),
        ..Used::default()
    };
    role.needs = Arc::new(needs);
}

#[test]
fn an_agent_that_lacks_a_component_keeps_its_config() {
    let lacks = Available::from_report([("processors", "batch")]);
    let has = Available::from_report([("processors", "batch"), ("processors", "redaction")]);
    let silent = Available::from_report([("receivers", "otlp")]);
    let mut web = family("web", 1, "app = web");
    let stable = web.revisions.get_mut(&RevisionNumber(1)).unwrap();
    redacting(&mut stable[0]);
    let snapshot = snapshot(vec![web]);
    let facts = labels("app=web");
    let with = |components, owner: Option<&str>, delivery: &str| {
        let subject = Subject {
            components,
            delivery: owner.map(|_| hash(delivery)),
            ..subject(&facts, owner)
        };
        desired(&subject, &snapshot)
    };
    let kept = [Condition::LacksComponents {
        family: "web".into(),
        components: "processor redaction".into(),
    }];
    for owner in [None, Some("web")] {
        let wants = with(Some(&lacks), owner, "web 0");
        assert_eq!(
            (wants.delivery, wants.offerable, &wants.reason),
            (None, false, &Reason::Kept),
            "{owner:?}"
        );
        assert_eq!(wants.conditions, kept);
        // An agent that does not report its processors is assumed to have them.
        for unknown in [None, Some(&silent), Some(&has)] {
            let wants = with(unknown, owner, "web 0");
            assert_eq!(
                (wants.delivery, wants.offerable, wants.conditions),
                (Some(hash("web 1")), true, vec![])
            );
        }
    }
    let runs_it = with(Some(&lacks), Some("web"), "web 1");
    assert_eq!(
        (runs_it.delivery, runs_it.conditions),
        (Some(hash("web 1")), vec![])
    );
}

#[test]
fn missing_components_block_the_target_but_not_a_rollback() {
    let lacks = Available::from_report([("processors", "batch")]);
    let facts = labels("app=web");
    let mut web = family("web", 1, "app = web");
    let target = web.revisions.get_mut(&RevisionNumber(2)).unwrap();
    redacting(&mut target[0]);
    web.rollout = Some(SnapshotRollout {
        passed: true,
        ..rollout()
    });
    let snapshot = snapshot(vec![web]);
    let with = |owner, assignment| {
        let subject = Subject {
            components: Some(&lacks),
            assignment,
            ..subject(&facts, owner)
        };
        desired(&subject, &snapshot)
    };
    for (owner, assignment) in [
        (Some("web"), assignment(0)),
        (None, assignment(0)),
        (None, None),
    ] {
        let wants = with(owner, assignment);
        assert_eq!((wants.delivery, wants.offerable), (None, false));
        let lacks = |c: &Condition| matches!(c, Condition::LacksComponents { .. });
        // An agent that is offered nothing is not a late joiner.
        assert!(matches!(&wants.conditions[..], [one] if lacks(one)));
    }
    // Components are not checked before the member's wave opens.
    let waits = with(Some("web"), assignment(3));
    assert!(matches!(waits.reason, Reason::Waiting { .. }));
    let mut back = snapshot;
    back.families[0] = rolled_back().into();
    let target = back.families[0].revisions.get_mut(&RevisionNumber(1));
    redacting(&mut target.unwrap()[0]);
    let offered = Subject {
        components: Some(&lacks),
        delivery: Some(hash("web 2")),
        offered_by: "ro-1",
        assignment: assignment(0),
        ..subject(&facts, Some("web"))
    };
    let wants = desired(&offered, &back);
    assert!(matches!(wants.reason, Reason::RolledBack { .. }) && wants.offerable);
}

#[test]
fn a_claim_names_its_family_and_every_role_that_matches() {
    let snapshot = snapshot(vec![family("web", 1, "app = web")]);
    let claims = snapshot.claims(&labels("app=web"));
    assert_eq!(claims[0].only(), Some(("web", "agent")));
    assert!(snapshot.rollout("ro-1").is_none());
    assert_eq!(snapshot.claims(&labels("app=db")), []);
}

/// Any family, rollout state, owner, delivery, label and place.
#[derive(Debug, Clone)]
struct Case {
    rollout: Option<SnapshotRollout>,
    owner: Option<&'static str>,
    delivery: Option<&'static str>,
    offered_by: &'static str,
    label: &'static str,
    wave: Option<u32>,
}

fn any_rollout() -> impl Strategy<Value = SnapshotRollout> {
    let scope = prop_oneof![
        Just(None),
        Just(Some(Scope::All)),
        (0u32..3).prop_map(|wave| Some(Scope::Wave {
            role: "agent".into(),
            wave
        })),
    ];
    (any::<[bool; 4]>(), 0u32..3, scope).prop_map(|(flags, open, scope)| {
        let [running, rolls_back, passed, turn] = flags;
        SnapshotRollout {
            running: running && !rolls_back,
            rolls_back,
            passed,
            open_waves: BTreeMap::from([("agent".to_owned(), open)]),
            rollback: scope.map(|scope| Rollback {
                scope,
                open_roles: if turn { vec!["agent".into()] } else { vec![] },
                halted: false,
            }),
            ..rollout()
        }
    })
}

fn any_case() -> impl Strategy<Value = Case> {
    let owners = [None, Some("web"), Some("base"), Some("gone")];
    let deliveries = [
        None,
        Some("web 1"),
        Some("web 2"),
        Some("base 1"),
        Some("x"),
    ];
    (
        proptest::option::of(any_rollout()),
        proptest::sample::select(owners.to_vec()),
        proptest::sample::select(deliveries.to_vec()),
        proptest::sample::select(&["", "ro-1"][..]),
        proptest::sample::select(&["app=web", "app=base", "app=other", "app=web,tier=x"][..]),
        proptest::option::of(0u32..3),
    )
        .prop_map(|(rollout, owner, delivery, offered_by, label, wave)| Case {
            rollout,
            owner,
            delivery,
            offered_by,
            label,
            wave,
        })
}

proptest! {
    #[test]
    fn no_agent_is_offered_a_config_early_or_from_another_family(case in any_case()) {
        let mut web = family("web", 2, "app = web");
        web.rollout.clone_from(&case.rollout);
        let snapshot = snapshot(vec![web, family("base", 1, "app in (base, web)")]);
        let facts = labels(case.label);
        let subject = Subject {
            delivery: case.delivery.map(hash),
            offered_by: case.offered_by,
            assignment: case.wave.and_then(assignment),
            ..subject(&facts, case.owner)
        };
        let wanted = desired(&subject, &snapshot);
        prop_assert_eq!(&wanted, &desired(&subject, &snapshot));
        prop_assert_ne!(wanted.delivery, Some(stop_delivery()), "no stop was ordered");
        let offered = wanted.delivery.filter(|_| wanted.offerable);
        let at = subject.assignment.as_ref().zip(case.rollout.as_ref());
        if offered == Some(hash("web 2")) {
            let (assignment, rollout) = at.map_or((None, case.rollout.as_ref()), |(p, r)| (Some(p), Some(r)));
            let moves = rollout.is_some_and(|r| r.running);
            prop_assert!(moves, "a paused rollout offers its target");
            let open = assignment.is_none_or(|p| rollout.is_some_and(|r| r.is_open(p)));
            prop_assert!(open || rollout.is_some_and(|r| r.passed), "before its wave");
        }
        if let (Some((assignment, rollout)), Some("web") | None) = (at, case.owner)
            && case.offered_by == rollout.id
            && rollout.is_rollback_due(assignment)
        {
            prop_assert_eq!(wanted.delivery, Some(hash("web 1")), "what it had before");
        }
        if let Some(owner @ ("base" | "gone")) = case.owner {
            let foreign = [hash("web 1"), hash("web 2")];
            prop_assert!(!offered.is_some_and(|hash| foreign.contains(&hash)), "taken from {}", owner);
        }
    }
}

#[test]
fn a_restored_cluster_is_ahead_of_everything_in_its_own_past() {
    let past = Epoch::new(0, (1 << 48) - 1);
    let restored = Epoch::new(1, 7);
    assert!(past < restored);
    assert_eq!((past.incarnation(), restored.incarnation()), (0, 1));
    assert_eq!(Epoch::new(0, 7), Epoch(7));
    assert_eq!(Epoch::new(u16::MAX, 7).incarnation(), u16::MAX);
}

#[test]
fn the_index_finds_the_same_claims_as_a_scan_of_all_families() {
    let selectors = [
        "*",
        "team = a",
        "role = agent, team in (a, b)",
        "role = agent, team = c",
        "team != a",
        "team = b*",
        "label:team = a",
        "role",
    ];
    let families = (0..)
        .zip(selectors)
        .map(|(at, it)| family(&format!("f{at}"), -at, it));
    let mut snapshot = snapshot(families.collect());
    for _ in 0..2 {
        for text in [
            "",
            "team=a",
            "team=b,role=agent",
            "team=c,role=agent",
            "team=c,role=gateway",
            "team=bb",
        ] {
            let facts = labels(text);
            let scanned: Vec<_> = snapshot
                .families
                .iter()
                .filter_map(|it| it.claim(&facts))
                .collect();
            assert_eq!(snapshot.claims(&facts), scanned, "{text}");
        }
        // A change must not leave the index behind.
        snapshot
            .families
            .insert(0, family("new", 1, "team = c").into());
    }
}
