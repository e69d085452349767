//! Which ownership overrides are accepted, and what they do.

use super::*;
use crate::desired_state::overrides::{Override, OverrideError, PendingMove, decide};

const DB: (&str, &str) = ("db", "agent");
const WEB: (&str, &str) = ("web", "agent");

/// The first rollout of family web takes an agent over from family db, with this many waves open.
fn takeover(open: u32) -> Snapshot {
    let (mut web, db) = (family("web", 2, "app = web"), family("db", 1, "app"));
    web.stable = None;
    web.rollout = Some(SnapshotRollout {
        from: None,
        rollback_target: None,
        open_waves: BTreeMap::from([("agent".to_owned(), open)]),
        ..rollout()
    });
    snapshot(vec![web, db])
}

fn web(snapshot: &mut Snapshot) -> &mut SnapshotFamily {
    let mut families = snapshot.families.iter_mut();
    families.find(|family| family.name == "web").unwrap()
}

fn taken() -> Assignment<'static> {
    Assignment {
        taken_from: Some(DB),
        ..assignment(0).unwrap()
    }
}

/// The override in an agent's record.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Stored {
    granted: Option<(&'static str, &'static str)>,
    resolved: Option<Epoch>,
}

/// Returns the override to store, and its description.
fn resolve(
    snapshot: &Snapshot,
    owner: (&'static str, &'static str),
    before: Stored,
    facts: &str,
    assignments: &[Assignment<'static>],
    keep: bool,
) -> Result<(Stored, String), OverrideError> {
    let facts = labels(facts);
    let ownership = Ownership {
        owner: Some(owner),
        granted: before.granted,
        resolved: before.resolved,
    };
    let change = decide(
        keep,
        ownership,
        &snapshot.claims(&facts),
        assignments,
        snapshot,
    )?;
    let known = |granted| [DB, WEB].into_iter().find(|known| *known == granted);
    let granted = change.granted().and_then(known);
    let stored = Stored {
        granted,
        resolved: granted.map(|_| snapshot.epoch),
    };
    Ok((stored, change.to_string()))
}

/// What an agent of family db should run.
fn wanted(snapshot: &Snapshot, stored: Stored) -> Option<Digest> {
    let facts = labels("app=web");
    let agent = Subject {
        granted: stored.granted,
        resolved: stored.resolved,
        ..subject(&facts, Some("db"))
    };
    let assignment = snapshot.effective_assignment(agent.ownership(), &[taken()]);
    desired(
        &Subject {
            assignment,
            ..agent
        },
        snapshot,
    )
    .delivery
}

#[test]
fn keeping_an_agent_before_its_takeover_wave_blocks_the_takeover() {
    let (before, after) = (takeover(0), takeover(1));
    let nothing = Stored::default();
    assert_eq!(wanted(&after, nothing), Some(hash("web 2")));
    let (kept, text) = resolve(&before, DB, nothing, "app=web", &[taken()], true).unwrap();
    assert_eq!(
        text,
        "stays with db/agent; rollout ro-1 does not take it over to web/agent"
    );
    for snapshot in [&before, &after] {
        assert_eq!(wanted(snapshot, kept), Some(hash("db 1")));
    }
    // Removing the override restores the takeover, before or after the wave opens.
    for snapshot in [&before, &after] {
        let (back, text) = resolve(snapshot, DB, kept, "app=web", &[taken()], false).unwrap();
        assert_eq!(
            text,
            "ownership override for db/agent is removed; rollout ro-1 takes it over to web/agent with its wave"
        );
        assert_eq!(wanted(&after, back), Some(hash("web 2")));
        let again = resolve(snapshot, DB, back, "app=web", &[taken()], true).unwrap();
        assert_eq!(wanted(&after, again.0), Some(hash("db 1")));
    }
}

#[test]
fn removing_an_override_lets_a_rollback_return_the_agent() {
    let snapshot = takeover(1);
    let nothing = Stored::default();
    let (kept, text) = resolve(&snapshot, WEB, nothing, "app=web", &[taken()], true).unwrap();
    assert_eq!(
        text,
        "stays with web/agent; a rollback of ro-1 does not give it back to db/agent"
    );
    let ownership = |stored: Stored| Ownership {
        owner: Some(WEB),
        granted: stored.granted,
        resolved: stored.resolved,
    };
    let (_, rollout) = snapshot.rollout("ro-1").unwrap();
    assert!(ownership(kept).blocks_return(rollout, WEB));
    let (back, text) = resolve(&snapshot, WEB, kept, "app=web", &[taken()], false).unwrap();
    assert!(
        text.ends_with("; a rollback of ro-1 gives it back to db/agent"),
        "{text}"
    );
    assert!(!ownership(back).blocks_return(rollout, WEB));
}

#[test]
fn a_released_agent_outside_any_rollout_moves_at_once() {
    let snapshot = snapshot(vec![family("web", 2, "app = web"), family("db", 1, "app")]);
    let nothing = Stored::default();
    let (kept, text) = resolve(&snapshot, DB, nothing, "app=web", &[], true).unwrap();
    assert_eq!(
        (kept.granted, text.as_str()),
        (Some(DB), "stays with db/agent")
    );
    let (goes, text) = resolve(&snapshot, DB, kept, "app=web", &[], false).unwrap();
    assert_eq!(
        (goes.granted, text.as_str()),
        (Some(WEB), "goes to web/agent")
    );
    // It can be kept again until it has moved.
    let (kept, _) = resolve(&snapshot, DB, goes, "app=web", &[], true).unwrap();
    assert_eq!(kept.granted, Some(DB));
}

#[test]
fn an_obsolete_override_is_removed() {
    let snapshot = snapshot(vec![family("web", 2, "app = web"), family("db", 1, "app")]);
    let goes = Stored {
        granted: Some(WEB),
        resolved: Some(Epoch(3)),
    };
    let stays = Stored {
        granted: Some(DB),
        ..goes
    };
    for (before, keep, earlier) in [(goes, true, "web/agent"), (stays, false, "db/agent")] {
        let (after, text) = resolve(&snapshot, DB, before, "app=db", &[], keep).unwrap();
        assert_eq!((after.granted, after.resolved), (None, None));
        assert_eq!(text, format!("ownership override for {earlier} is removed"));
    }
}

#[test]
fn releasing_twice_does_not_move_an_agent_ahead_of_its_wave_or_rollback() {
    // Both families have a stable revision, so both claim the agent.
    let mut snapshot = takeover(0);
    web(&mut snapshot).stable = Some(RevisionNumber(1));
    let (kept, _) = resolve(
        &snapshot,
        DB,
        Stored::default(),
        "app=web",
        &[taken()],
        true,
    )
    .unwrap();
    let (back, _) = resolve(&snapshot, DB, kept, "app=web", &[taken()], false).unwrap();
    assert_eq!(back.granted, None);
    let refused = resolve(&snapshot, DB, back, "app=web", &[taken()], false);
    assert!(
        matches!(refused, Err(OverrideError::AlreadyPending { .. })),
        "{refused:?}"
    );
    // Only a rollback returns a canary to the family that still claims it.
    let canary = resolve(
        &takeover(1),
        WEB,
        Stored::default(),
        "app=web",
        &[taken()],
        false,
    );
    assert!(
        matches!(canary, Err(OverrideError::AlreadyPending { .. })),
        "{canary:?}"
    );
}

#[test]
fn a_rolled_back_takeover_does_not_delay_an_override() {
    let mut snapshot = takeover(1);
    web(&mut snapshot).stable = Some(RevisionNumber(1));
    web(&mut snapshot).rollout.as_mut().unwrap().rolls_back = true;
    let (kept, text) = resolve(
        &snapshot,
        DB,
        Stored::default(),
        "app=web",
        &[taken()],
        true,
    )
    .unwrap();
    assert_eq!(text, "stays with db/agent");
    let (goes, text) = resolve(&snapshot, DB, kept, "app=web", &[taken()], false).unwrap();
    assert_eq!(
        (goes.granted, text.as_str()),
        (Some(WEB), "goes to web/agent")
    );
}

#[test]
fn a_takeover_from_another_owner_is_not_a_pending_move() {
    let snapshot = takeover(0);
    let elsewhere = Assignment {
        taken_from: Some(("gone", "agent")),
        ..taken()
    };
    let nothing = resolve(
        &snapshot,
        DB,
        Stored::default(),
        "app=web",
        &[elsewhere],
        true,
    );
    assert_eq!(nothing, Err(OverrideError::Uncontested("db/agent".into())));
}

#[test]
fn refusals_give_the_cause_and_the_fix() {
    let snapshot = takeover(0);
    let why = |facts, assignments: &[Assignment<'static>], keep| {
        let stored = resolve(&snapshot, DB, Stored::default(), facts, assignments, keep);
        stored.err().unwrap().to_string()
    };
    assert_eq!(
        why("app=web", &[], true),
        "db/agent owns and still matches the agent, and no open rollout takes it over: there is nothing to resolve"
    );
    assert_eq!(
        why("app=web", &[taken()], false),
        "db/agent owns the agent, and rollout ro-1 takes it over to web/agent with its wave: there is nothing to resolve; pass --keep to keep the current owner"
    );
    assert_eq!(
        why("env=lab", &[], false),
        "no family matches the agent: change its labels, or pass --keep to keep the current owner"
    );
    let unowned = decide(true, Ownership::default(), &[], &[], &snapshot);
    assert_eq!(
        unowned.unwrap_err().to_string(),
        "agent has no owner; it joins a matching family automatically"
    );
    let two = [Claim {
        family: "web",
        roles: vec!["agent", "gateway"],
    }];
    let ownership = Ownership {
        owner: Some(DB),
        ..Ownership::default()
    };
    assert_eq!(
        decide(false, ownership, &two, &[], &snapshot)
            .unwrap_err()
            .to_string(),
        "agent matches roles agent and gateway of family web: make their selectors mutually exclusive"
    );
    assert_eq!(
        decide(true, ownership, &two, &[taken()], &snapshot).unwrap(),
        Override::Stays {
            with: DB,
            instead_of: Some(PendingMove::Takeover {
                rollout: "ro-1",
                to: WEB
            })
        }
    );
}
