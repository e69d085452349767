use partition::control::{BUDGET_KEY, revision_key};

use super::*;
use crate::ops::sources::{
    check_applier, check_request, stage_adoption, stage_deletion, stage_set,
};

fn set_plan(fleet: &mut Fleet, plan: &str) -> Result<store::Source> {
    let request = api::SetSourceRequest {
        name: "git".to_owned(),
        plan: plan.to_owned(),
        ..Default::default()
    };
    fleet.run(|tx, _| stage_set(tx, &request))
}

fn adopt(fleet: &mut Fleet, families: &[&str], plan: &str, source: &str) -> Result<Vec<Outcome>> {
    let request = api::AdoptRequest {
        families: families.iter().map(ToString::to_string).collect(),
        plans: vec![plan.to_owned()],
        budget: true,
        source: source.to_owned(),
        ..Default::default()
    };
    fleet.run(|tx, _| stage_adoption(tx, &request))
}

#[test]
fn a_source_owns_what_it_writes_and_revisions_record_its_commit() {
    let mut fleet = Fleet::default();
    fleet.sync(&one_of_each(), "c1");
    assert_eq!(
        fleet.events.last().unwrap(),
        "source.apply source/git 3 created, commit c1"
    );
    assert_eq!(fleet.family("web").source, "git");
    assert_eq!(fleet.documents.plans["careful"].value.source, "git");
    assert_eq!(fleet.documents.budgets[BUDGET_KEY].value.source, "git");
    let revision = fleet.revision("web", 1);
    assert_eq!([&revision.commit, &revision.author], ["c1", "ann"]);
    assert_eq!(revision.state(), RevisionState::Validated);
    let source = &fleet.documents.sources["git"].value;
    assert_eq!([&source.plan, &source.commit], ["", "c1"]);
}

#[test]
fn a_sync_without_changes_records_only_a_new_commit() {
    let mut fleet = Fleet::default();
    fleet.sync(&one_of_each(), "c1");
    for commit in ["c1", ""] {
        fleet.sync(&one_of_each(), commit);
        assert!(fleet.writes.is_empty() && fleet.events.is_empty());
    }
    fleet.sync(&one_of_each(), "c2");
    assert_eq!(
        fleet.events,
        ["source.apply source/git 3 unchanged, commit c2"]
    );
    assert_eq!(fleet.writes.len(), 1);
    assert_eq!(fleet.documents.sources["git"].value.commit, "c2");
    assert_eq!(fleet.revision("web", 0).commit, "c1");
}

#[test]
fn objects_missing_from_a_source_are_pruned_unless_kept() {
    let (mut fleet, web) = (Fleet::default(), [family("web", "a")]);
    for marker in ["a", "b"] {
        fleet.sync(
            &[&one_of_each()[..], &[family("db", marker)]].concat(),
            marker,
        );
    }
    let version = fleet.version;
    let kept = fleet.try_apply(
        &web,
        &ApplyRequest {
            keep_gone: true,
            ..git("c3")
        },
    );
    assert_eq!(summary(&kept.unwrap()), "Family web unchanged");
    let before = fleet.documents.epoch();
    assert_eq!(
        summary(&fleet.sync(&web, "c3")),
        "Family web unchanged, Budget fleet pruned, Family db pruned, Plan careful pruned"
    );
    assert_eq!(
        fleet.events[1],
        "family.prune family/db gone from source git, commit c3"
    );
    let documents = &fleet.documents;
    assert!(!documents.families.contains_key("db"));
    assert!(documents.revisions.names().all(|name| name == "web"));
    assert!(documents.plans.is_empty() && documents.budget().is_none());
    assert!(documents.epoch() > before, "partitions must notice");
    let write = fleet
        .writes
        .iter()
        .find(|it| it.key == revision_key("db", 2))
        .unwrap();
    assert!(write.delete && !write.any_version && write.expect == version);
}

#[test]
fn an_object_in_use_is_not_pruned() {
    let (mut fleet, web) = (Fleet::default(), [family("web", "b")]);
    fleet.sync(
        &[family("web", "a"), family("db", "a"), plan("careful", "1m")],
        "c1",
    );
    let refusal = |fleet: &mut Fleet| failure!(Refused, fleet.try_apply(&web, &git("c2")));
    let gone = |why: &str| {
        format!(
            "family db is gone from source git but {why}: end that first, or apply with --keep-gone"
        )
    };
    fleet.set_usage("db", 12, 0);
    assert_eq!(
        refusal(&mut fleet),
        gone("12 agents run it or may go back to it")
    );
    fleet.set_usage("db", 0, 1);
    let takeover = format!(
        "another family's rollout takes 1 of its agents ({}) and may have to give them back",
        uid(1)
    );
    assert_eq!(refusal(&mut fleet), gone(&takeover));
    fleet.usage.clear();
    fleet.rollout("ro-1", "db", 1, RolloutState::Paused);
    let plan_in_use = "plan careful is gone from source git but rollout ro-1 uses it";
    assert_contains(
        refusal(&mut fleet),
        &[&gone("rollout ro-1 is paused"), plan_in_use],
    );
    fleet.rollout("ro-1", "db", 1, RolloutState::RolledBack);
    set_plan(&mut fleet, "careful").unwrap();
    assert_contains(
        refusal(&mut fleet),
        &["plan careful is gone from source git but source git activates with it"],
    );
}

#[test]
fn a_pruned_family_that_returns_continues_its_revision_numbers() {
    let mut fleet = Fleet::default();
    fleet.sync(&[family("web", "a"), family("db", "a")], "c1");
    fleet.rollout("ro-1", "db", 1, RolloutState::Completed);
    fleet.sync(&[family("web", "a")], "c2");
    let db = &fleet.sync(&[family("web", "a"), family("db", "b")], "c3")[1];
    assert_eq!((db.change.as_str(), db.revision), ("created", 2));
    assert_eq!(fleet.family("db").latest, 2);
}

#[test]
fn all_objects_of_other_owners_are_refused_at_once() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a")]);
    let other = ApplyRequest {
        source: "other".to_owned(),
        ..git("c1")
    };
    fleet.try_apply(&[plan("careful", "1m")], &other).unwrap();
    let web = "family web is owned by the API and console: hand it over with `muster adopt web --source git`";
    let refusal = failure!(Refused, fleet.try_apply(&one_of_each(), &git("c1")));
    assert_contains(refusal, &[web, "plan careful is owned by source other"]);
}

#[test]
fn a_direct_edit_of_a_sources_object_is_refused_with_the_patch_to_commit() {
    let mut fleet = Fleet::default();
    fleet.sync(&one_of_each(), "c1");
    fleet.apply(&one_of_each());
    assert!(fleet.writes.is_empty());
    let expected = [
        "family web is owned by source git: commit the change there",
        "+++ b/family/web/agent/config.yaml",
        "-exporters: {debug/a: {}}\n",
        "+exporters: {debug/b: {}}\n",
        "plan careful is owned by source git",
        "+++ b/plan/careful.yaml",
        "budget fleet is owned by source git",
    ];
    assert_contains(
        failure!(Refused, fleet.try_apply(&each_edited(), &direct())),
        &expected,
    );
}

#[test]
fn adoption_transfers_objects_in_both_directions() {
    let mut fleet = Fleet::default();
    fleet.apply(&one_of_each());
    let adopted = adopt(&mut fleet, &["web", "web"], "careful", "git").unwrap();
    assert_eq!(
        summary(&adopted),
        "Family web adopted, Plan careful adopted, Budget fleet adopted"
    );
    assert_eq!(
        fleet.events[0],
        "family.adopt family/web from API and console to source git"
    );
    assert!(fleet.documents.sources.contains_key("git"));
    let unchanged = "Family web unchanged, Plan careful unchanged, Budget fleet unchanged";
    assert_eq!(summary(&fleet.sync(&one_of_each(), "c1")), unchanged);
    adopt(&mut fleet, &["web"], "careful", "").unwrap();
    assert_eq!(fleet.family("web").source, "");
    let again = adopt(&mut fleet, &["web"], "careful", "").unwrap();
    assert_eq!(summary(&again), unchanged);
    assert!(fleet.writes.is_empty());
}

#[test]
fn adoption_names_every_unknown_object() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a")]);
    let unknown = failure!(
        NotFound,
        adopt(&mut fleet, &["web", "wep"], "carefull", "git")
    );
    assert_contains(
        unknown,
        &["there is no family `wep`, no plan `carefull`, no budget:"],
    );
    failure!(Invalid, adopt(&mut fleet, &["web"], "careful", "Git Hub"));
    let empty = fleet.run(|tx, _| stage_adoption(tx, &Default::default()));
    assert_contains(failure!(Invalid, empty), &["no objects specified"]);
}

#[test]
fn a_source_activates_only_with_a_plan_that_exists() {
    let mut fleet = Fleet::default();
    let unknown = failure!(NotFound, set_plan(&mut fleet, "careful"));
    assert_contains(unknown, &["there is no plan `careful` for source git"]);
    set_plan(&mut fleet, "default").unwrap();
    assert_eq!(
        fleet.events,
        ["source.set source/git activates with plan default"]
    );
    set_plan(&mut fleet, "default").unwrap();
    assert!(fleet.writes.is_empty());
    fleet.sync(&[family("web", "a")], "c1");
    assert_eq!(fleet.documents.sources["git"].value.plan, "default");
    set_plan(&mut fleet, "").unwrap();
    assert_eq!(fleet.events, ["source.set source/git writes drafts only"]);
}

#[test]
fn contradictory_options_are_refused() {
    assert!(check_request(&git("c1")).is_ok() && check_request(&direct()).is_ok());
    let refuses = |edit: fn(&mut ApplyRequest), expected: &str| {
        let mut request = git("c1");
        edit(&mut request);
        assert_contains(check_request(&request).unwrap_err(), &[expected]);
    };
    refuses(
        |it| it.manifests.clear(),
        "which would remove everything it owns",
    );
    refuses(
        |it| it.source.clear(),
        "commit c1 was given without a source",
    );
    refuses(|it| it.source = "Git".into(), "source `Git` is not a name");
    refuses(|it| it.commit = "a\nb".into(), "of source git is invalid");
    refuses(|it| it.commit = "a".repeat(201), "of source git is invalid");
    refuses(
        |it| (it.draft, it.activate) = (true, true),
        "drafts cannot be activated",
    );
    refuses(
        |it| (it.source, it.keep_gone) = (String::new(), true),
        "--keep-gone applies only to a source",
    );
}

#[test]
fn a_source_that_owns_objects_is_deleted_only_with_orphan() {
    let mut fleet = Fleet::default();
    fleet.sync(&one_of_each(), "c1");
    let delete = |fleet: &mut Fleet, orphan| {
        let request = api::DeleteSourceRequest {
            name: "git".to_owned(),
            orphan,
            ..Default::default()
        };
        fleet.run(|tx, _| stage_deletion(tx, &request))
    };
    assert_contains(
        failure!(Refused, delete(&mut fleet, false)),
        &["while it owns budget/fleet, web, plan/careful"],
    );
    let orphaned = delete(&mut fleet, true).unwrap();
    assert_eq!(
        summary(&orphaned),
        "Family web adopted, Plan careful adopted, Budget fleet adopted"
    );
    assert_eq!(
        fleet.events.last().unwrap(),
        "source.delete source/git 3 objects transferred to the API and console"
    );
    assert_eq!(fleet.family("web").source, "");
    assert!(fleet.documents.sources.is_empty());
    failure!(NotFound, delete(&mut fleet, true));
}

#[test]
fn only_its_appliers_may_apply_a_source() {
    let mut fleet = Fleet::default();
    set_plan(&mut fleet, "default").unwrap();
    let request = api::SetSourceRequest {
        name: "git".to_owned(),
        keep_plan: true,
        appliers: vec!["ci".to_owned()],
        ..Default::default()
    };
    fleet.run(|tx, _| stage_set(tx, &request)).unwrap();
    assert_eq!(
        fleet.events,
        ["source.set source/git activates with plan default; applied by ci"]
    );
    let check = |source, actor| check_applier(&fleet.documents, source, actor);
    assert!(check("git", "ci").is_ok() && check("", "anna").is_ok());
    assert_contains(
        check("git", "anna").unwrap_err(),
        &["source git is applied by ci, not by anna: commit"],
    );
}

#[test]
fn an_abbreviated_hash_is_the_same_commit() {
    let mut fleet = Fleet::default();
    fleet.sync(&[family("web", "a")], "aaaaaaa1111");
    fleet.sync(&[family("web", "b")], "bbbbbbb");
    let is_refused =
        |commit| crate::ops::sources::check_commit(&fleet.documents, &git(commit)).is_err();
    assert_eq!(
        ["aaaaaaa", "aaaaaaa11112222", "bbbbbbb2222", "aaaaaa"].map(is_refused),
        [true, true, false, false]
    );
}
