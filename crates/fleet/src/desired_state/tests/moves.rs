//! Takeovers, role changes and rollbacks.

use super::*;

fn taken(from: (&'static str, &'static str)) -> Option<Assignment<'static>> {
    Some(Assignment {
        taken_from: Some(from),
        ..assignment(0).unwrap()
    })
}

fn rolls_back(stable: Option<u64>) -> SnapshotFamily {
    SnapshotFamily {
        stable: stable.map(RevisionNumber),
        rollout: Some(SnapshotRollout {
            from: stable.map(RevisionNumber),
            running: false,
            rolls_back: true,
            rollback: Some(Rollback {
                scope: Scope::All,
                open_roles: vec!["agent".into()],
                halted: false,
            }),
            ..rollout()
        }),
        ..family("web", 2, "app = web")
    }
}

#[test]
fn the_owners_rollout_applies_until_the_takeover_wave_opens() {
    let (mut web, mut db) = (family("web", 2, "app = web"), family("db", 1, "app"));
    let assignments = |snapshot: &Snapshot, owner| {
        let of_db = Assignment {
            rollout: "ro-2",
            ..assignment(0).unwrap()
        };
        let assignments = [taken(("db", "agent")).unwrap(), of_db];
        let ownership = Ownership {
            owner,
            ..Ownership::default()
        };
        let assignment = snapshot.effective_assignment(ownership, &assignments);
        assignment.map(|assignment| assignment.rollout)
    };
    db.rollout = Some(SnapshotRollout {
        id: "ro-2".into(),
        ..rollout()
    });
    web.rollout = Some(rollout());
    let of_db = Some(("db", "agent"));
    let both = snapshot(vec![web.clone(), db.clone()]);
    assert_eq!(assignments(&both, of_db), Some("ro-1"));
    assert_eq!(assignments(&both, Some(("web", "agent"))), Some("ro-1"));
    assert_eq!(assignments(&both, Some(("gone", "agent"))), None);
    web.rollout.as_mut().unwrap().open_waves.clear();
    let waits = snapshot(vec![web.clone(), db.clone()]);
    assert_eq!(assignments(&waits, of_db), Some("ro-2"));
    // If the owner has no rollout, no assignment applies until then.
    db.rollout = None;
    assert_eq!(assignments(&snapshot(vec![web, db]), of_db), None);
}

#[test]
fn an_override_moves_an_agent_without_waiting_for_its_old_familys_rollout() {
    let (mut web, db) = (family("web", 2, "app = web"), family("db", 1, "app = db"));
    web.rollout = Some(rollout());
    let snapshot = snapshot(vec![web, db]);
    let facts = labels("app=db");
    let member = Subject {
        assignment: assignment(0),
        ..subject(&facts, Some("web"))
    };
    assert_eq!(desired(&member, &snapshot).reason, Reason::Kept);
    let granted = Subject {
        granted: Some(("db", "agent")),
        ..member
    };
    assert_eq!(desired(&granted, &snapshot).delivery, Some(hash("db 1")));
    // The override has no effect once the other family stops claiming the agent.
    let facts = labels("app=web");
    let back = Subject {
        facts: &facts,
        ..granted
    };
    assert_eq!(desired(&back, &snapshot).delivery, Some(hash("web 2")));
}

#[test]
fn a_rollout_does_not_change_a_role_that_a_newer_override_chose() {
    let mut web = family("web", 2, "app = web");
    web.rollout = Some(rollout());
    for roles in web.revisions.values_mut() {
        roles.push(role("gateway", "app = gw", "web gw"));
    }
    let snapshot = snapshot(vec![web]);
    let facts = labels("app=web");
    let moved = Subject {
        owner: Some(("web", "gateway")),
        resolved: Some(rollout().opened),
        assignment: assignment(0),
        ..subject(&facts, Some("web"))
    };
    let found = desired(&moved, &snapshot);
    assert_eq!((found.reason, found.delivery), (Reason::Kept, None));
    // Without an override, the member list decides the role.
    let listed = Subject {
        resolved: None,
        ..moved
    };
    assert_eq!(desired(&listed, &snapshot).delivery, Some(hash("web 2")));
}

#[test]
fn late_joiners_keep_the_target_of_a_paused_rollout() {
    let mut web = family("web", 1, "app = web");
    web.rollout = Some(SnapshotRollout {
        passed: true,
        ..rollout()
    });
    let facts = labels("app=web");
    let late = Subject {
        owned_since: Some(Epoch(12)),
        delivery: Some(hash("web 2")),
        ..subject(&facts, Some("web"))
    };
    let runs = desired(&late, &snapshot(vec![web.clone()]));
    assert_eq!((runs.delivery, runs.offerable), (Some(hash("web 2")), true));
    web.rollout.as_mut().unwrap().running = false;
    let paused = desired(&late, &snapshot(vec![web.clone()]));
    assert_eq!(
        (paused.delivery, paused.offerable),
        (Some(hash("web 2")), false)
    );
    // Other roles may depend on the target until the rollback reaches this one.
    let rollout = web.rollout.as_mut().unwrap();
    rollout.rolls_back = true;
    rollout.rollback = Some(Rollback {
        scope: Scope::All,
        open_roles: vec![],
        halted: false,
    });
    let waits = desired(&late, &snapshot(vec![web.clone()]));
    assert_eq!((waits.delivery, waits.offerable), (paused.delivery, false));
    let rollout = web.rollout.as_mut().unwrap();
    rollout.rollback.as_mut().unwrap().open_roles = vec!["agent".into()];
    let back = desired(&late, &snapshot(vec![web]));
    assert_eq!((back.delivery, back.offerable), (Some(hash("web 1")), true));
}

#[test]
fn a_rollback_gives_an_agent_back_to_the_role_that_it_had() {
    let facts = labels("app=web");
    let moved = Subject {
        assignment: taken(("web", "gateway")),
        offered_by: "ro-1",
        delivery: Some(hash("web 2")),
        ..subject(&facts, Some("web"))
    };
    let gateway = |mut family: SnapshotFamily| {
        for roles in family.revisions.values_mut() {
            roles.push(role("gateway", "app = gw", "web gw"));
        }
        snapshot(vec![family])
    };
    let back = desired(&moved, &gateway(rolls_back(Some(1))));
    assert_eq!(back.owner, Some(("web".into(), "gateway".into())));
    assert_eq!(back.delivery, Some(hash("web gw")));
    let first = desired(&moved, &gateway(rolls_back(None)));
    assert_eq!(first.owner, Some(("web".into(), "gateway".into())));
    assert_eq!(first.delivery, Some(hash("baseline")));
}

/// Revision 1 selects `env = prod`, and revision 2 selects `app = web`.
fn widened(stable: Option<u64>) -> Snapshot {
    let mut web = rolls_back(stable);
    web.revisions.insert(
        RevisionNumber(1),
        vec![role("agent", "env = prod", "web 1")],
    );
    snapshot(vec![web])
}

#[test]
fn an_agent_that_only_the_new_selector_matches_is_rolled_back_to_the_baseline() {
    let back = |facts: &str, owned_since| {
        let facts = labels(facts);
        let offered = Subject {
            assignment: assignment(0),
            offered_by: "ro-1",
            delivery: Some(hash("web 2")),
            owned_since: Some(Epoch(owned_since)),
            ..subject(&facts, Some("web"))
        };
        let back = desired(&offered, &widened(Some(1)));
        assert!(back.offerable);
        (back.revision.map(|r| r.0), back.delivery.unwrap())
    };
    assert_eq!(back("app=web", 12), (None, hash("baseline")));
    // The same applies if it joined during a superseded rollout.
    let replaced = |since| {
        let mut snapshot = widened(Some(1));
        snapshot.families[0].rollout.as_mut().unwrap().since = Epoch(since);
        let facts = labels("app=web");
        let offered = Subject {
            assignment: assignment(0),
            offered_by: "ro-1",
            delivery: Some(hash("web 2")),
            owned_since: Some(Epoch(8)),
            ..subject(&facts, Some("web"))
        };
        desired(&offered, &snapshot).delivery
    };
    assert_eq!(replaced(7), Some(hash("baseline")));
    assert_eq!(replaced(9), Some(hash("web 1")));
    // It had revision 1 before, or would have it now.
    assert_eq!(back("app=web", 3), (Some(1), hash("web 1")));
    assert_eq!(back("app=web,env=prod", 12), (Some(1), hash("web 1")));
}

#[test]
fn a_late_joiner_is_rolled_back() {
    let facts = labels("app=web");
    let late = Subject {
        owned_since: Some(Epoch(12)),
        delivery: Some(hash("web 2")),
        ..subject(&facts, Some("web"))
    };
    for stable in [None, Some(1)] {
        let back = desired(&late, &widened(stable));
        assert_eq!(
            (back.delivery, back.offerable),
            (Some(hash("baseline")), true)
        );
        let returned = Subject {
            delivery: Some(hash("baseline")),
            offered_by: "ro-1",
            ..late
        };
        // The decision stays the same after the offer, which may not have been sent yet.
        let stays = desired(&returned, &widened(stable));
        assert_eq!(stays.delivery, Some(hash("baseline")));
    }
    // Without the rollout it would have joined family db.
    let mut others = widened(Some(1));
    others.families.push(family("db", 1, "app").into());
    let back = desired(&late, &others);
    assert_eq!(back.owner, Some(("db".into(), "agent".into())));
    assert_eq!(back.delivery, Some(hash("db 1")));
    // An override keeps it where it is.
    let settled = Subject {
        resolved: Some(Epoch(13)),
        ..late
    };
    assert_eq!(desired(&settled, &others).delivery, None);
}

#[test]
fn a_relabelled_late_joiner_is_rolled_back_within_its_family() {
    let back = |facts: &str, web: SnapshotFamily| {
        let facts = labels(facts);
        let late = Subject {
            owned_since: Some(Epoch(12)),
            delivery: Some(hash("web 2")),
            ..subject(&facts, Some("web"))
        };
        let desired = desired(&late, &snapshot(vec![web, family("db", 1, "app")]));
        assert_eq!(desired.owner, Some(("web".into(), "agent".into())));
        desired.delivery
    };
    // The selector is unchanged, so the agent would have joined at revision 1.
    assert_eq!(back("app=db", rolls_back(Some(1))), Some(hash("web 1")));
    // It joined through the new selector, which no longer matches it.
    let mut narrowed = rolls_back(Some(1));
    let prod = role("agent", "env = prod", "web 1");
    narrowed.revisions.insert(RevisionNumber(1), vec![prod]);
    assert_eq!(back("app=db", narrowed), Some(hash("baseline")));
}

#[test]
fn an_agent_follows_a_role_split_that_it_missed_but_not_a_relabelling() {
    // Revision 1 has agents only, revision 2 has gateways, too: it is stable now.
    let mut web = family("web", 1, "app");
    let narrow = role("agent", "app = web", "web 2");
    let gateway = role("gateway", "app = gw", "web gw");
    web.revisions
        .insert(RevisionNumber(2), vec![narrow, gateway]);
    web.stable = Some(RevisionNumber(2));
    let snapshot = snapshot(vec![web]);
    let next = |ran: &str| {
        let facts = labels("app=gw");
        let agent = Subject {
            delivery: Some(hash(ran)),
            ..subject(&facts, Some("web"))
        };
        let desired = desired(&agent, &snapshot);
        (desired.owner.unwrap().1, desired.delivery)
    };
    assert_eq!(next("web 1"), ("gateway".into(), Some(hash("web gw"))));
    assert_eq!(next("web 2"), ("agent".into(), None), "an operator decides");
}

#[test]
fn a_pin_finds_a_role_that_had_another_name() {
    let mut web = family("web", 1, "app");
    web.revisions
        .insert(RevisionNumber(2), vec![role("node", "app", "web 2")]);
    web.stable = Some(RevisionNumber(2));
    let facts = labels("app=web");
    let agent = Subject {
        owner: Some(("web", "node")),
        delivery: Some(hash("web 2")),
        ..subject(&facts, Some("web"))
    };
    let mut snapshot = snapshot(vec![web]);
    snapshot.pins = vec![SnapshotPin {
        earlier_forms: vec![],
        family: "web".into(),
        target: PinTarget::Agent([1; 16]),
        revision: RevisionNumber(1),
    }];
    let pinned = desired(&agent, &snapshot);
    assert_eq!(pinned.owner, Some(("web".into(), "agent".into())));
    assert_eq!(
        (pinned.delivery, pinned.offerable),
        (Some(hash("web 1")), true)
    );
}

#[test]
fn an_agent_that_joins_after_a_rollback_keeps_a_config_that_the_rollout_did_not_change() {
    let mut snapshot = widened(Some(1));
    let web = &mut snapshot.families[0];
    let roles = web.revisions.get_mut(&RevisionNumber(1)).unwrap();
    roles[0].delivery = hash("web 2").into();
    // It joined at stable revision 1, and was then relabelled.
    let facts = labels("app=web");
    let joined = Subject {
        owned_since: Some(Epoch(12)),
        delivery: Some(hash("web 2")),
        ..subject(&facts, Some("web"))
    };
    let desired = desired(&joined, &snapshot);
    assert_eq!((desired.delivery, desired.reason), (None, Reason::Kept));
}

#[test]
fn a_late_joiner_of_a_superseded_rollout_is_offered_nothing_before_its_wave() {
    let mut snapshot = widened(Some(1));
    let rollout = snapshot.families[0].rollout.as_mut().unwrap();
    (rollout.since, rollout.running, rollout.rolls_back) = (Epoch(7), true, false);
    (rollout.rollback, rollout.open_waves) = (None, BTreeMap::new());
    let offered = |facts: &str| {
        let facts = labels(facts);
        let late = Subject {
            assignment: assignment(0),
            owned_since: Some(Epoch(8)),
            delivery: Some(hash("what was replaced")),
            ..subject(&facts, Some("web"))
        };
        let desired = desired(&late, &snapshot);
        desired.delivery.filter(|_| desired.offerable)
    };
    assert_eq!(offered("app=web"), None);
    assert_eq!(offered("app=web,env=prod"), None);
}

#[test]
fn a_finished_rollback_releases_the_members_that_it_has_restored() {
    let facts = labels("app=db");
    let after = |ended, delivery, policy| {
        let (mut web, mut db) = (rolls_back(Some(1)), family("db", 1, "app"));
        web.rollout.as_mut().unwrap().ended = ended;
        (web.owner_change, db.owner_change) = (policy, policy);
        let back = Subject {
            assignment: assignment(0),
            offered_by: "ro-1",
            delivery: Some(hash(delivery)),
            owned_since: Some(Epoch(3)),
            ..subject(&facts, Some("web"))
        };
        desired(&back, &snapshot(vec![web, db]))
    };
    let there = after(true, "web 1", OwnerChange::Ask);
    let claimed_by = Some("db/agent".to_owned());
    assert_eq!(there.conditions, [Condition::OwnerChanging { claimed_by }]);
    let goes = after(true, "web 1", OwnerChange::Auto);
    assert_eq!(goes.delivery, Some(hash("db 1")));
    for (ended, delivery) in [(false, "web 1"), (true, "web 2")] {
        let governed = after(ended, delivery, OwnerChange::Auto);
        assert_eq!(governed.delivery, Some(hash("web 1")));
    }
}

#[test]
fn other_claims_on_a_member_are_reported() {
    let snapshot = snapshot(vec![
        family("top", 3, "app = top"),
        family("web", 2, "app"),
        family("db", 1, "app"),
    ]);
    let beside = |facts: &str| {
        let facts = labels(facts);
        let found = other_claims(&subject(&facts, Some("web")), &snapshot);
        found.len()
    };
    assert_eq!((beside("app=web"), beside("app=top")), (1, 2));
    let shadowed = Condition::Shadowed {
        family: "db".into(),
    };
    let facts = labels("app=web");
    let found = other_claims(&subject(&facts, Some("web")), &snapshot);
    assert_eq!(found, [shadowed]);
}

#[test]
fn a_stopped_takeover_returns_to_its_family_when_it_is_started() {
    let snapshot = snapshot(vec![rolls_back(None), family("db", 1, "app")]);
    let facts = labels("app=web");
    let started = Subject {
        assignment: taken(("db", "agent")),
        delivery: Some(stop_delivery()),
        ..subject(&facts, Some("web"))
    };
    let back = desired(&started, &snapshot);
    assert_eq!(back.owner, Some(("db".into(), "agent".into())));
    assert_eq!((back.delivery, back.offerable), (Some(hash("db 1")), true));
}

/// Taken over from family db by rollout `ro-1`, which opened at epoch 10, and overridden at epoch `resolved`.
fn overridden(facts: &Labels, resolved: u64) -> Subject<'_, Labels> {
    Subject {
        assignment: taken(("db", "agent")),
        offered_by: "ro-1",
        delivery: Some(hash("web 2")),
        resolved: Some(Epoch(resolved)),
        ..subject(facts, Some("web"))
    }
}

#[test]
fn a_rollback_respects_a_newer_override() {
    let facts = labels("app=web");
    let back = |subject: &Subject<'_, Labels>, stable| {
        let snapshot = snapshot(vec![rolls_back(stable), family("db", 1, "app")]);
        let found = desired(subject, &snapshot);
        (found.owner.unwrap().0, found.delivery.unwrap())
    };
    let before = overridden(&facts, 9);
    assert_eq!(back(&before, Some(1)), ("db".into(), hash("db 1")));
    // Whether the override moved it here or kept it here, it is rolled back within this family.
    let moved = overridden(&facts, 10);
    let kept = Subject {
        granted: Some(("web", "agent")),
        ..moved
    };
    for stays in [&moved, &kept] {
        assert_eq!(back(stays, Some(1)), ("web".into(), hash("web 1")));
        assert_eq!(back(stays, None), ("web".into(), hash("baseline")));
    }
    // An override for a third family does not keep it here.
    let leaves = Subject {
        granted: Some(("other", "agent")),
        ..moved
    };
    assert_eq!(back(&leaves, Some(1)), ("db".into(), hash("db 1")));
}

#[test]
fn a_newer_override_blocks_a_takeover() {
    let (mut web, mut db) = (family("web", 2, "app = web"), family("db", 1, "app"));
    web.rollout = Some(rollout());
    db.rollout = Some(SnapshotRollout {
        id: "ro-2".into(),
        ..rollout()
    });
    let snapshot = snapshot(vec![web, db]);
    let facts = labels("app=web");
    let of_db = Assignment {
        rollout: "ro-2",
        ..assignment(0).unwrap()
    };
    let wanted = |resolved, granted| {
        let agent = Subject {
            granted,
            ..subject(&facts, Some("db"))
        };
        let agent = Subject {
            resolved: Some(Epoch(resolved)),
            ..agent
        };
        let assignments = [taken(("db", "agent")).unwrap(), of_db];
        let assignment = snapshot.effective_assignment(agent.ownership(), &assignments);
        desired(
            &Subject {
                assignment,
                ..agent
            },
            &snapshot,
        )
        .delivery
    };
    let stays = Some(("db", "agent"));
    assert_eq!(wanted(9, stays), Some(hash("web 2")));
    assert_eq!(wanted(10, stays), Some(hash("db 2")));
    assert_eq!(wanted(10, None), Some(hash("db 2")));
    // An override that agrees with the takeover does not block it.
    let goes = Some(("web", "agent"));
    assert_eq!(wanted(9, goes), wanted(10, goes));
}

#[test]
fn a_member_that_missed_a_rollback_is_rolled_back_before_its_next_wave() {
    let mut web = family("web", 1, "app = web");
    web.rollout = Some(SnapshotRollout {
        id: "ro-2".into(),
        open_waves: BTreeMap::new(),
        ..rollout()
    });
    web.rolled_back = vec![RolledBackRollout {
        rollout: "ro-1".into(),
        to: RevisionNumber(3),
        since: Epoch(5),
    }];
    let facts = labels("app=web");
    let offline = Subject {
        delivery: Some(hash("web 3")),
        revision: Some(RevisionNumber(3)),
        offered_by: "ro-1",
        assignment: Some(Assignment {
            rollout: "ro-2",
            ..assignment(0).unwrap()
        }),
        ..subject(&facts, Some("web"))
    };
    let back = desired(&offline, &snapshot(vec![web.clone()]));
    assert_eq!((back.delivery, back.offerable), (Some(hash("web 1")), true));
    // If that rollout was superseded instead, the member keeps its config until its wave.
    web.rolled_back.clear();
    web.unfinished = vec!["ro-1".into()];
    let waits = desired(&offline, &snapshot(vec![web]));
    assert_eq!(
        (waits.delivery, waits.offerable),
        (Some(hash("web 1")), false)
    );
}

#[test]
fn a_missed_rollback_does_not_move_a_relabelled_agent_to_another_family() {
    let mut web = family("web", 1, "app = web");
    web.rolled_back = vec![RolledBackRollout {
        rollout: "ro-1".into(),
        to: RevisionNumber(2),
        since: Epoch(5),
    }];
    let snapshot = snapshot(vec![family("db", 2, "app = db"), web]);
    for (label, joined) in [("app=db", 4), ("app=db", 6), ("app=none", 6)] {
        let facts = labels(label);
        let offline = Subject {
            delivery: Some(hash("web 2")),
            revision: Some(RevisionNumber(2)),
            offered_by: "ro-1",
            owned_since: Some(Epoch(joined)),
            ..subject(&facts, Some("web"))
        };
        let back = desired(&offline, &snapshot);
        assert_eq!(back.delivery, Some(hash("web 1")), "{label}, {joined}");
        assert!(back.offerable);
    }
}

/// Revision 1 has been replaced by one in which the role is called `node`.
fn renamed(name: &str, precedence: i64, selector: &str) -> SnapshotFamily {
    let mut family = family(name, precedence, selector);
    let node = vec![role("node", selector, "as node")];
    family.revisions.insert(RevisionNumber(2), node);
    family.stable = Some(RevisionNumber(2));
    family
}

#[test]
fn an_agent_goes_back_to_the_role_that_matches_it_now_where_its_own_is_gone() {
    let rollback_due = |facts: &str| {
        let facts = labels(facts);
        let taken = Subject {
            assignment: taken(("db", "agent")),
            offered_by: "ro-1",
            delivery: Some(hash("web 2")),
            ..subject(&facts, Some("web"))
        };
        let snapshot = snapshot(vec![rolls_back(Some(1)), renamed("db", 1, "disk")]);
        let back = desired(&taken, &snapshot);
        (back.owner.unwrap().1, back.delivery.unwrap())
    };
    assert_eq!(
        rollback_due("app=web,disk=1"),
        ("node".into(), hash("as node"))
    );
    // If no role matches, it gets the last config of its old role instead of a baseline.
    assert_eq!(rollback_due("app=web"), ("agent".into(), hash("db 1")));
}

#[test]
fn a_takeover_goes_on_where_the_other_family_has_renamed_the_role() {
    let mut web = family("web", 2, "app = web");
    web.rollout = Some(rollout());
    let facts = labels("app=web,disk=1");
    let member = |role| Subject {
        owner: Some(("db", role)),
        assignment: taken(("db", "agent")),
        ..subject(&facts, Some("db"))
    };
    let both = snapshot(vec![web.clone(), renamed("db", 1, "disk")]);
    assert_eq!(
        desired(&member("node"), &both).delivery,
        Some(hash("web 2"))
    );
    // The rollout that renames the role is still open, but has updated this agent.
    let mut soaking = renamed("db", 1, "disk");
    soaking.stable = Some(RevisionNumber(1));
    let both = snapshot(vec![web.clone(), soaking]);
    assert_eq!(
        desired(&member("node"), &both).delivery,
        Some(hash("web 2"))
    );
    // The old role still exists, so the agent was moved out of it and the takeover is void.
    let mut db = family("db", 1, "disk");
    for roles in db.revisions.values_mut() {
        roles.push(role("other", "tape", "db other"));
    }
    let both = snapshot(vec![web, db]);
    assert_eq!(desired(&member("other"), &both).delivery, None);
}

#[test]
fn an_unowned_member_gets_the_stable_revision_until_its_wave() {
    let mut web = family("web", 1, "app = web");
    web.rollout = Some(SnapshotRollout {
        open_waves: BTreeMap::new(),
        ..rollout()
    });
    let facts = labels("app=web");
    let listed = Subject {
        assignment: assignment(0),
        ..subject(&facts, None)
    };
    let joins = desired(&listed, &snapshot(vec![web]));
    assert_eq!(
        (joins.delivery, joins.offerable),
        (Some(hash("web 1")), true)
    );
    assert_eq!(joins.conditions, [], "a member is not late");
}

#[test]
fn a_new_host_waits_for_the_family_that_lists_it_and_goes_back_to_the_role_that_it_joined_in() {
    let mut web = family("web", 2, "app = web");
    web.rollout = Some(SnapshotRollout {
        open_waves: BTreeMap::new(),
        ..rollout()
    });
    (web.stable, web.rollout.as_mut().unwrap().from) = (None, None);
    let facts = labels("app=web");
    let listed = Subject {
        assignment: assignment(0),
        ..subject(&facts, None)
    };
    let both = snapshot(vec![web, family("db", 1, "app")]);
    assert_eq!(
        desired(&listed, &both).delivery,
        None,
        "it does not join db meanwhile"
    );
    // It joined as `misc`, and its wave has made it an `agent`.
    let mut split = rolls_back(Some(1));
    let before = vec![
        role("agent", "app = none", "web 1"),
        role("misc", "app", "misc 1"),
    ];
    split.revisions.insert(RevisionNumber(1), before);
    let offered = Subject {
        assignment: assignment(0),
        offered_by: "ro-1",
        delivery: Some(hash("web 2")),
        owned_since: Some(Epoch(12)),
        ..subject(&facts, Some("web"))
    };
    let back = desired(&offered, &snapshot(vec![split]));
    assert_eq!(back.owner, Some(("web".into(), "misc".into())));
    assert_eq!(back.delivery, Some(hash("misc 1")));
}
