//! Sizes and places, case by case.

use super::*;
use primitives::selector::Selector;
use proptest::prelude::*;

/// For members without groups.
fn assign<C>(
    ordered: &[C],
    plan: &[WaveSpec],
    may: impl Fn(&C, usize) -> bool,
) -> Result<Assigned, Error> {
    super::assign(ordered, plan, may, |_| None)
}

#[test]
fn the_default_sizes_of_a_large_fleet_are_exact() {
    let sizes = [
        Size::Count(1),
        Size::Percent(1000),
        Size::Percent(10_000),
        Size::Percent(50_000),
    ];
    assert_eq!(
        ends(1_000_000, &sizes).unwrap(),
        [1, 10_000, 100_000, 500_000, 1_000_000]
    );
    assert_eq!(ends(250, &sizes).unwrap(), [1, 3, 25, 125, 250]);
    assert_eq!(ends(3, &sizes).unwrap(), [1, 2, 3]);
    assert_eq!(ends(1, &sizes).unwrap(), [1]);
    assert_eq!(ends(0, &sizes).unwrap(), [0u64; 0]);
}

#[test]
fn a_canary_of_everybody_is_refused() {
    assert_eq!(
        ends(10, &[Size::Percent(WHOLE)]),
        Err(Error::CanaryIsEverybody { members: 10 })
    );
    assert_eq!(ends(1, &[Size::Percent(WHOLE)]).unwrap(), [1]);
}

#[test]
fn shrinking_sizes_and_percent_of_nothing_are_refused() {
    assert!(matches!(
        ends(100, &[Size::Count(10), Size::Count(5)]),
        Err(Error::NotGrowing { wave: 2, .. })
    ));
    assert!(matches!(
        ends(100, &[Size::Percent(0)]),
        Err(Error::Percent { .. })
    ));
    assert!(matches!(
        ends(100, &[Size::Count(0)]),
        Err(Error::Zero { wave: 1 })
    ));
}

fn facts(zone: &str) -> BTreeMap<String, String> {
    BTreeMap::from([("zone".to_owned(), zone.to_owned())])
}

#[test]
fn a_wave_for_a_zone_takes_its_members_and_leaves_the_others_to_later_ones() {
    let zones: Vec<_> = ["a", "b", "a", "b", "b", "a"].map(facts).into();
    let in_zone = WaveSpec {
        zone: Some("b".into()),
        ..WaveSpec::of(Size::Percent(WHOLE), 0)
    };
    let plan = [
        WaveSpec::of(Size::Count(1), 0),
        in_zone,
        WaveSpec::of(Size::Percent(WHOLE), 0),
    ];
    let may = |facts: &BTreeMap<String, String>, at: usize| takes(&plan[at], facts);
    let assigned = assign(&zones, &plan, may).unwrap();
    assert_eq!(assigned.ends, [1, 4, 6]);
    assert_eq!(assigned.waves, [0, 1, 2, 1, 1, 2]);
    assert_eq!(assigned.specs, [0, 1, 2]);
    let error = check_everybody(&plan, &[true, false, true]).unwrap_err();
    assert_eq!(
        error.to_string(),
        "wave 2 selects zone b, which matches no agent of the rollout: correct or remove the wave"
    );
    assert_eq!(check_everybody(&plan, &[true, true, true]), Ok(()));
}

#[test]
fn the_last_wave_of_a_role_is_the_one_of_the_plan_that_took_its_last_member() {
    let zone = |zone: &str| WaveSpec {
        zone: Some(zone.into()),
        ..WaveSpec::of(Size::Percent(WHOLE), 3_600_000)
    };
    let plan = [
        WaveSpec::of(Size::Count(1), 60_000),
        zone("a"),
        zone("b"),
        WaveSpec::of(Size::Percent(WHOLE), 0),
    ];
    let zones: Vec<_> = ["a", "a", "b", "b"].map(facts).into();
    let assigned = assign(&zones, &plan, |facts, at| takes(&plan[at], facts)).unwrap();
    assert_eq!(assigned.specs, [0, 1, 2], "zone b keeps its soak");
    // A lone gateway is its role's canary.
    let alone = assign(&zones[..1], &plan, |facts, at| takes(&plan[at], facts)).unwrap();
    assert_eq!(alone.specs, [0]);
}

#[test]
fn a_role_that_no_wave_takes_does_not_go_all_at_once_behind_them() {
    let canary = |size| WaveSpec {
        selector: Some(Selector::parse("canary = true").unwrap()),
        ..WaveSpec::of(size, 60_000)
    };
    let plan = [canary(Size::Count(1)), canary(Size::Percent(WHOLE))];
    let nobody = |_: &(), _| false;
    assert_eq!(
        assign(&[(); 50], &plan, nobody),
        Err(Error::NoCanary { members: 50 })
    );
    assert_eq!(assign(&[()], &plan, nobody).unwrap().ends, [1]);
}

#[test]
fn a_small_role_skips_waves_and_keeps_their_specs() {
    let sizes = [Size::Count(1), Size::Percent(10_000), Size::Percent(50_000)];
    let plan = sizes.map(|size| WaveSpec::of(size, 0));
    let assigned = assign(&[(); 4], &plan, |(), _| true).unwrap();
    assert_eq!(assigned.ends, [1, 2, 4]);
    assert_eq!(assigned.specs, [0, 2, 3]);
    let everybody = [WaveSpec::of(Size::Percent(WHOLE), 0)];
    assert_eq!(
        assign(&[(); 4], &everybody, |(), _| true),
        Err(Error::CanaryIsEverybody { members: 4 })
    );
    assert_eq!(
        assign(&[(); 1], &everybody, |(), _| true).unwrap().ends,
        [1]
    );
    assert_eq!(
        assign(&[(); 0], &plan, |(), _| true).unwrap().ends,
        [0u64; 0]
    );
}

#[test]
fn continuing_opens_together_the_waves_in_which_all_have_passed() {
    let opens = |ahead: &[bool]| {
        let candidate = |ahead: &bool| Candidate {
            ahead: *ahead,
            ..Candidate::default()
        };
        let ordered: Vec<_> = ahead.iter().map(candidate).collect();
        continued(&ordered, &[0, 1, 1, 2, 2])
    };
    assert_eq!(opens(&[true, true, true, true, false]), 2);
    assert_eq!(opens(&[true; 5]), 3);
    assert_eq!(opens(&[false; 5]), 0);
    assert_eq!(
        opens(&[false, true, true, true, true]),
        0,
        "others go first now"
    );
}

#[test]
fn canaries_cover_distinct_strata_first() {
    let candidate = |n: u8, stratum: &str| Candidate {
        uid: [n; 16],
        stratum: stratum.into(),
        reachable: true,
        sound: true,
        ahead: false,
    };
    let all = vec![
        candidate(1, "a"),
        candidate(2, "a"),
        candidate(3, "a"),
        candidate(4, "b"),
        candidate(5, "c"),
    ];
    let mut first: Vec<_> = order(all, "seed")
        .into_iter()
        .take(3)
        .map(|c| c.stratum)
        .collect();
    first.sort();
    assert_eq!(first, ["a", "b", "c"]);
}

#[test]
fn who_is_away_sick_or_refuses_is_no_canary_while_there_is_somebody_else() {
    let candidate = |n: u8, reachable, sound| Candidate {
        uid: [n; 16],
        stratum: "a".into(),
        reachable,
        sound,
        ahead: false,
    };
    let all = vec![
        candidate(1, false, true),
        candidate(2, true, false),
        candidate(3, true, true),
    ];
    let ordered: Vec<u8> = order(all, "seed").iter().map(|c| c.uid[0]).collect();
    assert_eq!(ordered, [3, 2, 1]);
}

proptest! {
    #[test]
    fn wave_sizes_add_up(members in 0u64..100_000, percents in proptest::collection::vec(1u32..=WHOLE, 0..6)) {
        let mut percents = percents;
        percents.sort_unstable();
        let sizes: Vec<_> = percents.into_iter().map(Size::Percent).collect();
        match ends(members, &sizes) {
            Ok(ends) => {
                prop_assert_eq!(ends.last().copied().unwrap_or(0), members);
                prop_assert!(ends.windows(2).all(|w| w[0] < w[1]));
            }
            Err(error) => prop_assert_eq!(error, Error::CanaryIsEverybody { members }),
        }
    }

    #[test]
    fn assigned_waves_are_the_ends(members in 0usize..500, percents in proptest::collection::vec(1u32..WHOLE, 1..6)) {
        let mut percents = percents;
        percents.sort_unstable();
        let plan: Vec<_> = percents.into_iter().map(|p| WaveSpec::of(Size::Percent(p), 0)).collect();
        let sizes: Vec<_> = plan.iter().map(|w| w.size).collect();
        let all = vec![(); members];
        match (assign(&all, &plan, |(), _| true), ends(members as u64, &sizes)) {
            (Ok(assigned), Ok(ends)) => {
                prop_assert_eq!(&assigned.ends, &ends);
                for (position, wave) in assigned.waves.iter().enumerate() {
                    let before = ends.iter().filter(|end| **end <= position as u64);
                    prop_assert_eq!(*wave as usize, before.count());
                }
            }
            (assigned, ends) => prop_assert_eq!(assigned.unwrap_err(), ends.unwrap_err()),
        }
    }

    #[test]
    fn order_keeps_every_member_once(n in 0usize..200, seed in "[a-z]{1,6}") {
        let all: Vec<_> = (0..n).map(|i| Candidate {
            uid: (i as u128 + 1).to_be_bytes(), stratum: format!("s{}", i % 5), reachable: i % 3 != 0, sound: i % 2 != 0, ahead: i % 7 == 0,
        }).collect();
        let mut uids: Vec<_> = order(all, &seed).into_iter().map(|c| c.uid).collect();
        uids.sort_unstable();
        uids.dedup();
        prop_assert_eq!(uids.len(), n);
    }
}

#[test]
fn every_refusal_of_sizes_names_the_wave_and_the_way_out() {
    let said = |members, sizes: &[Size]| ends(members, sizes).unwrap_err().to_string();
    assert_eq!(
        said(100, &[Size::Count(10), Size::Count(5)]),
        "wave 2 ends at 5 of 100 members, where wave 1 ended already: sizes are cumulative and must grow"
    );
    assert_eq!(
        said(100, &[Size::Percent(100_001)]),
        "wave 1: 100.001 % is out of range: use more than 0 % and at most 100 %"
    );
    assert_eq!(
        said(100, &[Size::Count(0)]),
        "wave 1 has size 0: use a count of at least 1, or a percentage"
    );
    assert_eq!(
        said(10, &[Size::Count(10)]),
        "the first wave takes all 10 members of the role: a canary must leave at least one; give a smaller first size"
    );
    assert_eq!(
        Error::NoCanary { members: 50 }.to_string(),
        "no wave selects any of the role's 50 agents, so all would be updated at once: begin the plan with a small wave that has no selector or zone"
    );
    let wave = WaveSpec {
        selector: Some("env = lab".parse().unwrap()),
        ..WaveSpec::default()
    };
    let zoned = WaveSpec {
        zone: Some("a".into()),
        ..wave.clone()
    };
    let nobody = |wave| check_everybody(&[wave], &[false]).unwrap_err().to_string();
    assert!(nobody(wave).starts_with("wave 1 selects `env = lab`, which matches no agent"));
    assert!(nobody(zoned).starts_with("wave 1 selects `env = lab` in zone a"));
}

fn by_site(size: Size) -> WaveSpec {
    WaveSpec {
        group_by: Some("site".into()),
        ..WaveSpec::of(size, 0)
    }
}

fn grouped(members: &[Option<Group>], plan: &[WaveSpec]) -> Result<Assigned, Error> {
    super::assign(members, plan, |_, _| true, |group| *group)
}

#[test]
fn waves_take_one_group_then_a_tenth_then_the_rest_with_the_ungrouped() {
    let members: Vec<_> = [None]
        .into_iter()
        .chain((0..120).map(|n| Some(n % 40)))
        .collect();
    let plan = [Size::Count(1), Size::Percent(10_000), Size::Percent(WHOLE)].map(by_site);
    for plan in [&plan[..], &plan[..2]] {
        let assigned = grouped(&members, plan).unwrap();
        assert_eq!(assigned.ends, [3, 12, 121]);
        assert_eq!(assigned.groups[..2], [vec![0], vec![1, 2, 3]]);
        assert_eq!(assigned.waves[0], 2);
    }
}

#[test]
fn the_group_of_a_single_canary_is_finished_first() {
    let plan = [WaveSpec::of(Size::Count(1), 0), by_site(Size::Count(1))];
    let assigned = grouped(&[1, 0, 1, 0, 1].map(Some), &plan).unwrap();
    assert_eq!(assigned.waves, [0, 2, 1, 2, 1]);
}

#[test]
fn grouping_never_leaves_a_role_without_a_canary() {
    for members in [[Some(7); 4], [None; 4]] {
        let assigned = grouped(&members, &[by_site(Size::Count(1))]).unwrap();
        assert_eq!((assigned.ends, assigned.groups), (vec![1, 4], vec![]));
    }
    let both = grouped(&[Some(0), Some(1)], &[by_site(Size::Count(2))]);
    assert_eq!(both, Err(Error::CanaryIsEverybody { members: 2 }));
}

#[test]
fn healthy_groups_that_all_roles_share_go_first() {
    let member = |number: u8, sound| Candidate {
        uid: [number; 16],
        reachable: true,
        sound,
        ..Candidate::default()
    };
    let roles = [
        vec![member(1, false), member(2, true), member(3, true)],
        vec![member(4, true)],
    ];
    for seed in ["web/1", "web/2", "web/3"] {
        let mut groups = Groups::new(BTreeMap::from([
            ("broken".into(), vec![[1; 16]]),
            ("partial".into(), vec![[2; 16]]),
            ("shared".into(), vec![[3; 16], [4; 16]]),
        ]));
        groups.order(&roles, seed);
        assert_eq!(
            [0, 1, 2].map(|it| groups.name(it)),
            ["shared", "partial", "broken"]
        );
        assert_eq!(groups.of(&[4; 16]), Some(0));
    }
}
