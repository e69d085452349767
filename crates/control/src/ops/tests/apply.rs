use fleet::desired_state::OwnerChange;
use fleet::rollout::{PlanSpec, WaveSpec, default_plan};
use partition::control::{build_snapshot, plan_spec, plan_to_store};
use primitives::selector::Selector;

use super::*;
use crate::ops::{freezes, pins, releases, validation};

#[test]
fn an_apply_creates_then_keeps_then_changes() {
    let mut fleet = Fleet::default();
    let created = fleet.apply(&one_of_each());
    assert_eq!(
        summary(&created),
        "Family web created, Plan careful created, Budget fleet created"
    );
    fleet.apply(&one_of_each());
    assert!(fleet.writes.is_empty() && fleet.events.is_empty());
    let edited = fleet.apply(&each_edited());
    assert_eq!(
        summary(&edited),
        "Family web new revision, Plan careful changed, Budget fleet changed"
    );
    assert_eq!(edited[0].revision, 2);
}

#[test]
fn settings_belong_to_a_revision_and_take_effect_once_it_is_stable() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a")]);
    let yaml =
        [family("web", "a") + "  ownerChange: auto\n  versions: {from: 0.150.0, behind: 2}\n"];
    assert_eq!(summary(&fleet.apply(&yaml)), "Family web new revision");
    let changes = r#"; ownerChange: ask → auto; versions added: {behind: 2, from: "0.150.0"}"#;
    assert!(fleet.events[0].ends_with(changes), "{:?}", fleet.events);
    assert_eq!(fleet.family("web").settings, None);
    let snapshot = build_snapshot(&fleet.documents);
    assert_eq!(snapshot.families[0].owner_change, OwnerChange::Ask);
    let settings = fleet.revision("web", 2).settings.as_ref();
    assert!(settings.unwrap().owner_change_auto);
    assert_eq!(summary(&fleet.apply(&yaml)), "Family web unchanged");
    // The owning team is not part of a revision.
    let other_team = [yaml[0].replace("owner: ops", "owner: sre")];
    assert_eq!(summary(&fleet.apply(&other_team)), "Family web changed");
    assert_eq!(fleet.family("web").latest, 2);
}

#[test]
fn settings_that_an_older_release_stored_in_the_family_lead_to_a_new_revision() {
    for yaml in [
        family("web", "a") + "  drift: re-offer\n",
        family("web", "a"),
    ] {
        let mut fleet = Fleet::default();
        fleet.apply(&[family("web", "a")]);
        fleet.edit_revision("web", 1, |it| it.settings = None);
        fleet.edit_family("web", |it| {
            it.settings.get_or_insert_default().drift_re_offer = true
        });
        assert_eq!(summary(&fleet.apply(&[yaml])), "Family web new revision");
        let settings = fleet.family("web").settings.as_ref();
        assert!(settings.unwrap().drift_re_offer);
    }
}

#[test]
fn a_family_without_a_precedence_equals_one_with_zero_and_may_share_it() {
    let mut fleet = Fleet::default();
    let without = |name| family_at(name, 0, "a").replace("  precedence: 0\n", "");
    fleet.apply(&[family_at("web", 0, "a")]);

    let outcomes = fleet.apply(&[without("web"), without("db")]);
    assert_eq!(
        summary(&outcomes),
        "Family web unchanged, Family db created"
    );
}

#[test]
fn a_duplicate_name_is_refused() {
    let result = Fleet::default().try_apply(&[plan("p", "1m"), plan("p", "2m")], &direct());
    assert_contains(failure!(Invalid, result), &["plan `p` appears 2 times"]);
}

#[test]
fn mistakes_in_a_manifest_are_reported_before_its_ownership() {
    let mut fleet = Fleet::default();
    fleet.sync(&[family("web", "b")], "c1");
    let mistake = failure!(Invalid, fleet.try_apply(&[misspelled()], &direct()));
    assert_contains(mistake, &["family web, role agent:"]);
}

#[test]
fn a_stored_version_selector_is_not_rewritten() {
    let selector = Selector::parse("service.version != v0.150.0").ok();
    let spec = PlanSpec::of(vec![WaveSpec {
        selector,
        ..WaveSpec::default()
    }]);
    let mut fleet = Fleet::default();
    fleet.put(&plan_to_store("old", &spec));
    let mut manifests = ["old", "new"].map(|name| Manifest::Plan {
        name: name.into(),
        spec: spec.clone(),
    });
    validation::expand_versions(&fleet.documents, &mut manifests);
    let [old, new] = manifests.map(|mut it| validation::selectors(&mut it)[0].to_string());
    assert_eq!(old, "service.version != v0.150.0");
    assert_eq!(new, "service.version notin (0.150.0, v0.150.0)");
}

#[test]
fn a_plan_of_a_newer_release_is_kept_whole_and_reported() {
    let mut stored = plan_to_store("next", &default_plan());
    stored.waves[0].selector = "ip within 10/8".into();
    let check = store::Check {
        kind: "slo".into(),
        text: "checkout".into(),
        observe: false,
    };
    stored.waves[1].gate.as_mut().unwrap().checks.push(check);
    let plan = plan_spec(&stored);
    assert_eq!(plan_to_store("next", &plan), stored);
    let errors = validation::plan_errors("next", &plan, false);
    assert!(errors[0].starts_with("plan next, wave 1, selector `ip within 10/8`"));
    assert!(errors[1].starts_with("plan next, wave 2, check unknown `slo`"));
}

#[test]
fn at_most_a_thousand_pins_and_freezes_are_live() {
    let mut fleet = Fleet::default();
    let mut add = |number: u32| {
        let (name, until_ms) = (number.to_string(), 4_000_000_000_000);
        let pin = store::Pin {
            name: name.clone(),
            until_ms,
            ..store::Pin::default()
        };
        let freeze = store::Freeze {
            name,
            until_ms,
            ..store::Freeze::default()
        };
        let results = [
            fleet.run(|tx, _| pins::stage(tx, &pin)),
            fleet.run(|tx, _| freezes::stage(tx, &freeze)),
        ];
        results.map(|result| result.err().map(|error| error.to_string()))
    };
    assert!((0..1000).all(|number| add(number) == [None, None]));
    let [pin, freeze] = add(1000).map(Option::unwrap);
    assert_contains(
        pin,
        &["there are 1000 pins: end one with `muster pin remove`"],
    );
    assert_contains(
        freeze,
        &["there are 1000 freezes: end one with `muster freeze end`"],
    );
}

fn with_node_of(version: &str) -> Documents {
    let node = store::ClusterNode {
        id: 1,
        version: version.to_owned(),
        ..Default::default()
    };
    let document = Some((1, prost::Message::encode_to_vec(&node)));
    let mut documents = Documents::default();
    documents.take(
        partition::ledger::table::NODE,
        &1u64.to_be_bytes(),
        document,
    );
    documents
}

#[test]
fn a_feature_is_refused_until_the_last_node_has_it() {
    for (version, is_supported) in [("0.6.0", false), ("0.7.0", true)] {
        let checked = releases::check_release(&with_node_of(version), "0.7.0", "it");
        assert_eq!(checked.is_ok(), is_supported);
    }
}

#[test]
fn only_a_new_revision_with_a_field_that_an_older_node_would_drop_is_refused() {
    let mut fleet = Fleet::default();
    let mut is_accepted = |yaml: &str| {
        let yamls = [yaml.to_owned()];
        let outcomes = fleet.apply(&yamls);
        releases::check_revisions(&with_node_of("0.6.0"), &parse(&yamls), &outcomes).is_ok()
    };
    let declining = family("web", "a") + "  telemetry: false\n";

    assert!(is_accepted(&family("web", "a")));
    assert!(!is_accepted(&declining));
    assert!(is_accepted(&declining), "it is unchanged now");
}
