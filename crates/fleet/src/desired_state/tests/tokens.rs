//! Which tokens a role serves.

use super::*;

/// Its role `agent` has accepted the token `own`.
fn guarded(name: &str, precedence: i64, selector: &str) -> SnapshotFamily {
    SnapshotFamily {
        tokens: AcceptedTokens {
            enforced: true,
            by_role: [("agent".to_owned(), ["own".to_owned()].into())].into(),
        },
        ..family(name, precedence, selector)
    }
}

#[test]
fn no_rule_gives_a_config_to_a_token_that_the_role_has_not_accepted() {
    let web = labels("app=web");
    let stable = snapshot(vec![guarded("web", 2, "app = web")]);
    let mut rolling = snapshot(vec![
        guarded("web", 2, "app = web"),
        family("old", 1, "app"),
    ]);
    rolling.families[0].rollout = Some(rollout());
    let mut passed = rolling.clone();
    passed.families[0].rollout.as_mut().unwrap().passed = true;
    let mut pinned = stable.clone();
    pinned.pins = vec![SnapshotPin {
        earlier_forms: vec![],
        family: "web".into(),
        target: PinTarget::Agent([1; 16]),
        revision: RevisionNumber(2),
    }];

    let (new, of_old) = (subject(&web, None), subject(&web, Some("old")));
    let member = |agent: &Subject<'_, Labels>| Assignment {
        taken_from: agent.owner.map(|_| ("old", "agent")),
        ..assignment(0).unwrap()
    };
    let cases = [
        ("joiner", &stable, &new, None, None),
        ("late joiner", &passed, &new, None, None),
        ("pin", &pinned, &new, None, None),
        ("member", &rolling, &new, Some(member(&new)), None),
        ("takeover", &rolling, &of_old, Some(member(&of_old)), None),
        ("override", &passed, &of_old, None, Some(("web", "agent"))),
    ];

    for (case, snapshot, agent, assignment, granted) in cases {
        let with = |token| {
            let agent = Subject {
                token,
                assignment,
                granted,
                ..*agent
            };
            desired(&agent, snapshot)
        };
        for served in ["own", ""] {
            let decided = with(served);
            assert!(decided.offerable && decided.delivery.is_some(), "{case}");
            assert_eq!(decided.owner.unwrap().0, "web", "{case}");
        }

        let refused = with("foreign");
        assert_eq!(
            (refused.delivery, refused.offerable),
            (None, false),
            "{case}"
        );
        assert_eq!(refused.conditions[0].name(), "token not accepted", "{case}");
    }
}

#[test]
fn a_credential_counts_as_its_enrolment_token() {
    assert_eq!(
        ["hosts", "hosts/000000000000000a"].map(token_name),
        ["hosts"; 2]
    );
}
