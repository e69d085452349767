use super::stages::{self, Family, Status::*};
use super::*;

#[test]
fn families_are_selected_by_glob_and_excluded_by_name() {
    let overlay = Overlay {
        families: vec!["pay-*".into(), "w?b".into()],
        exclude: vec!["pay-test".into()],
        ..Overlay::default()
    };
    let names = [
        "pay-", "pay-eu", "pay-test", "repay-eu", "web", "webs", "wb",
    ];
    let selected: Vec<_> = names
        .into_iter()
        .filter(|it| overlay.selects(it, ""))
        .collect();
    assert_eq!(selected, ["pay-", "pay-eu", "web"]);
    let of_team = Overlay {
        owners: vec!["payments".into()],
        ..overlay.clone()
    };
    assert!(of_team.selects("pay-eu", "payments"));
    assert!(!of_team.selects("pay-eu", "web") && !of_team.selects("db", "payments"));
    assert!(overlay.selects_by_name() && !of_team.selects_by_name());
    assert_ne!(of_team.hash(), overlay.hash());
}

fn changing(count: usize) -> Vec<Family> {
    let family = Family {
        status: Pending,
        changes: true,
        has_passed_canary: false,
    };
    vec![family; count]
}

#[test]
fn stages_are_one_family_then_a_tenth_then_the_rest() {
    let sizes = |count, urgent| stages::sizes(&changing(count), urgent);
    assert_eq!(sizes(200, false), [1, 19, 180]);
    assert_eq!(sizes(200, true), [1, 199]);
    assert_eq!(sizes(3, false), [1, 2]);
    assert_eq!(sizes(1, false), [1]);
}

#[test]
fn a_stage_opens_only_when_the_one_before_has_completed() {
    let mut families = changing(30);
    let mut started = vec![];
    while families.iter().any(|it| it.status == Pending) {
        let next = stages::next(&families, false);
        for status in [Open, Failed] {
            next.start
                .iter()
                .for_each(|at| families[*at].status = status);
            assert_eq!(stages::next(&families, false).start, [0; 0]);
        }
        next.start.iter().for_each(|at| families[*at].status = Done);
        started.push((next.stage, next.start.len()));
    }
    assert_eq!(started, [(1, 1), (2, 2), (3, 27)]);
}

#[test]
fn only_an_urgent_rollout_goes_on_after_the_first_canary() {
    let mut families = changing(3);
    families[0].status = Open;
    assert_eq!(stages::next(&families, true).start, [0; 0]);

    families[0].has_passed_canary = true;
    assert_eq!(stages::next(&families, true).start, [1, 2]);
    assert_eq!(stages::next(&families, false).start, [0; 0]);

    families[0].status = Failed;
    assert_eq!(stages::next(&families, true).start, [0; 0]);
}

#[test]
fn the_canary_is_neither_busy_nor_unchanged() {
    let mut families = changing(4);
    families[0].status = Busy;
    families[1].changes = false;
    assert_eq!(stages::next(&families, false).start, [2]);
    families[1].status = Done;
    assert_eq!(stages::next(&families, false).stage, 1);
}
