//! Family `web` took agents from `hosts`, and goes back to its baseline, revision 2.

use super::*;

/// Without a rollout, the baseline is stable.
fn going_back(rollout: Option<SnapshotRollout>) -> Snapshot {
    let web = SnapshotFamily {
        stable: Some(RevisionNumber(if rollout.is_some() { 1 } else { 2 })),
        returns: [(RevisionNumber(2), vec!["hosts".to_owned()])].into(),
        rollout: rollout.map(|it| SnapshotRollout { back: true, ..it }),
        ..family("web", 2, "app = web")
    };
    snapshot(vec![web, family("hosts", 1, "os = linux")])
}

fn offered(agent: &Subject<'_, Labels>, snapshot: &Snapshot) -> Option<Digest> {
    let decision = desired(agent, snapshot);
    decision.delivery.filter(|_| decision.offerable)
}

#[test]
fn a_member_returns_in_its_wave_and_only_one_without_an_earlier_family_gets_the_baseline() {
    let snapshot = going_back(Some(rollout()));
    for (facts, wave, expected) in [
        ("app=web,os=linux", 0, Some("hosts 1")),
        ("app=web,os=linux", 1, None),
        ("app=web", 0, Some("web 2")),
    ] {
        let facts = labels(facts);
        let member = Subject {
            assignment: assignment(wave),
            ..subject(&facts, Some("web"))
        };
        assert_eq!(offered(&member, &snapshot), expected.map(hash));
    }
}

#[test]
fn new_returned_and_absent_agents_end_in_the_earlier_family() {
    let facts = labels("app=web,os=linux");
    for owner in [None, Some("hosts"), Some("web")] {
        assert_eq!(
            offered(&subject(&facts, owner), &going_back(None)),
            Some(hash("hosts 1"))
        );
    }
}

#[test]
fn relabelling_does_not_move_an_agent_from_the_baseline() {
    let facts = labels("app=web,os=linux");
    let agent = Subject {
        revision: Some(RevisionNumber(2)),
        delivery: Some(hash("web 2")),
        ..subject(&facts, Some("web"))
    };
    assert_eq!(offered(&agent, &going_back(None)), None);
}

#[test]
fn rolling_the_return_back_takes_the_agent_again() {
    let snapshot = going_back(Some(SnapshotRollout {
        running: false,
        rolls_back: true,
        rollback: Some(Rollback {
            scope: Scope::All,
            open_roles: vec!["agent".into()],
            halted: false,
        }),
        ..rollout()
    }));
    let facts = labels("app=web,os=linux");
    let mut agent = subject(&facts, Some("hosts"));
    agent.offered_by = "ro-1";
    agent.assignment = snapshot.effective_assignment(agent.ownership(), assignment(0).as_slice());
    assert_eq!(offered(&agent, &snapshot), Some(hash("web 1")));
}
