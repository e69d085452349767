//! Sources: what they own, prune, hand over and activate.

use super::*;

#[test]
fn a_source_owns_what_it_writes_and_drafts_have_its_commit() {
    let mut fleet = Fleet::default();
    let change = fleet.apply(&everything(), git("c1"));
    let source = "source.apply source/git 3 created, commit c1";
    assert_eq!(acts(&change).last().unwrap(), source);
    let documents = fleet.control.read();
    assert_eq!(documents.families["web"].value.source, "git");
    assert_eq!(documents.plans["careful"].value.source, "git");
    assert_eq!(documents.budgets[BUDGET_KEY].value.source, "git");
    let revision = &documents.revision("web", 1).unwrap().value;
    assert_eq!(
        (revision.commit.as_str(), revision.author.as_str()),
        ("c1", "ci")
    );
    assert_eq!(show::summary(revision).state, "validated");
    let view = sources::view(&documents, &documents.sources["git"].value);
    assert_eq!((view.plan.as_str(), view.commit.as_str()), ("", "c1"));
    assert_eq!(
        (view.families, view.plans, view.budget),
        (vec!["web".to_owned()], vec!["careful".to_owned()], true)
    );
}

#[test]
fn a_sync_without_a_change_notes_only_another_commit() {
    let mut fleet = Fleet::default();
    fleet.apply(&everything(), git("c1"));
    let again = fleet.apply(&everything(), git("c1"));
    assert!(again.writes.is_empty() && again.acts.is_empty());
    assert!(
        fleet
            .plan(&everything(), git(""))
            .unwrap()
            .writes
            .is_empty()
    );
    let next = fleet.apply(&everything(), git("c2"));
    assert_eq!(
        acts(&next),
        ["source.apply source/git 3 unchanged, commit c2"]
    );
    assert_eq!(next.writes.len(), 1);
    let documents = fleet.control.read();
    assert_eq!(documents.sources["git"].value.commit, "c2");
    assert_eq!(documents.revision("web", 0).unwrap().value.commit, "c1");
}

#[test]
fn what_a_source_no_longer_has_goes_with_its_revisions_unless_it_is_kept() {
    let mut fleet = Fleet::default();
    let db = family("db", "a");
    fleet.apply(
        &[&everything()[..], std::slice::from_ref(&db)].concat(),
        git("c1"),
    );
    fleet.apply(
        &[&everything()[..], &[family("db", "b")]].concat(),
        git("c2"),
    );
    let keeping = Order {
        keep_gone: true,
        ..git("c3")
    };
    let kept = fleet.plan(&[family("web", "a")], keeping).unwrap();
    assert_eq!(words(&kept), ["Family web unchanged"]);
    let before = fleet.control.read().epoch();
    let change = fleet.apply(&[family("web", "a")], git("c3"));
    let expected = [
        "Family web unchanged",
        "Budget fleet pruned",
        "Family db pruned",
        "Plan careful pruned",
    ];
    assert_eq!(words(&change), expected);
    assert_eq!(
        acts(&change)[1],
        "family.prune family/db gone from source git, commit c3"
    );
    let documents = fleet.control.read();
    assert!(!documents.families.contains_key("db"));
    assert!(documents.revisions.keys().all(|(name, _)| name == "web"));
    assert!(documents.plans.is_empty() && documents.budget().is_none());
    assert!(documents.epoch() > before, "partitions have to hear of it");
}

#[test]
fn what_is_in_use_is_not_pruned_and_then_nothing_changes() {
    let mut fleet = Fleet::default();
    let db = family("db", "a");
    fleet.apply(
        &[family("web", "a"), db.clone(), plan("careful", "1m")],
        git("c1"),
    );
    fleet.owned.insert("db".to_owned(), 12);
    let (code, text) = fleet.refused(&[family("web", "b")], git("c2"));
    assert_eq!(code, Code::FailedPrecondition);
    assert_eq!(
        text,
        "family db is gone from source git but 12 agents run it or may go back to it: end that first, or apply with --keep-gone"
    );
    fleet.owned.clear();
    fleet.lent.insert("db".to_owned(), lent(1));
    let (_, text) = fleet.refused(&[family("web", "b")], git("c2"));
    assert_eq!(
        text,
        format!(
            "family db is gone from source git but another family's rollout takes 1 of its agents ({}) and may have to give them back: end that first, or apply with --keep-gone",
            uid(1)
        )
    );
    fleet.lent.clear();
    fleet.rollout("ro-1", "db", 1, RolloutState::Paused);
    let (_, text) = fleet.refused(&[family("web", "a")], git("c2"));
    assert!(
        text.contains("family db is gone from source git but rollout ro-1 is paused"),
        "{text}"
    );
    assert!(
        text.contains("plan careful is gone from source git but rollout ro-1 uses it"),
        "{text}"
    );
    fleet.rollout("ro-1", "db", 1, RolloutState::RolledBack);
    fleet.leave("careful");
    let (_, text) = fleet.refused(&[family("web", "a"), db], git("c2"));
    assert!(
        text.contains("plan careful is gone from source git but source git activates with it"),
        "{text}"
    );
}

#[test]
fn a_family_that_comes_back_goes_on_counting() {
    let mut fleet = Fleet::default();
    let web = family("web", "a");
    fleet.apply(&[web.clone(), family("db", "a")], git("c1"));
    fleet.rollout("ro-1", "db", 1, RolloutState::Completed);
    fleet.apply(std::slice::from_ref(&web), git("c2"));
    let change = fleet.apply(&[web, family("db", "b")], git("c3"));
    assert_eq!(change.results[1].change, "created");
    assert_eq!(
        (change.results[1].revision, fleet.family("db").latest),
        (2, 2)
    );
    let documents = fleet.control.read();
    let request = api::DiffRevisionsRequest {
        family: "db".to_owned(),
        ..Default::default()
    };
    let diff = super::super::diff::revision_diff(&documents, &request, false).unwrap();
    assert_eq!((diff.from, diff.to), (0, 2));
}

#[test]
fn a_precedence_is_free_once_its_family_is_pruned_in_the_same_sync() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family_of("old", 10, "a")], git("c1"));
    let change = fleet.apply(&[family_of("new", 10, "a")], git("c2"));
    assert_eq!(words(&change), ["Family new created", "Family old pruned"]);
}

#[test]
fn objects_of_others_are_refused_by_name_all_at_once() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a")], api_order());
    let other = Order {
        source: Some("other"),
        ..git("c1")
    };
    fleet.apply(&[plan("careful", "1m")], other);
    let (code, text) = fleet.refused(&everything(), git("c1"));
    assert_eq!(code, Code::FailedPrecondition);
    assert!(text.contains("family web is owned by the API and console: hand it over with `muster adopt web --source git`"), "{text}");
    assert!(
        text.contains("plan careful is owned by source other"),
        "{text}"
    );
}

#[test]
fn an_edit_of_what_git_has_is_refused_with_the_patch_to_commit() {
    let mut fleet = Fleet::default();
    fleet.apply(&everything(), git("c1"));
    assert!(
        fleet
            .plan(&everything(), api_order())
            .unwrap()
            .writes
            .is_empty()
    );
    let edited = [family("web", "b"), plan("careful", "2m"), budget("20%")];
    let (code, text) = fleet.refused(&edited, api_order());
    assert_eq!(code, Code::FailedPrecondition);
    for expected in [
        "family web is owned by source git: commit the change there",
        "+++ b/family/web/agent/config.yaml",
        "-exporters: {debug/a: {}}\n",
        "+exporters: {debug/b: {}}\n",
        "plan careful is owned by source git",
        "+++ b/plan/careful.yaml",
        "budget fleet is owned by source git",
    ] {
        assert!(text.contains(expected), "{text}\nlacks: {expected}");
    }
}

#[test]
fn what_is_handed_over_is_the_other_ones() {
    let mut fleet = Fleet::default();
    fleet.apply(&everything(), api_order());
    let to_git = api::AdoptRequest {
        families: vec!["web".to_owned(), "web".to_owned()],
        plans: vec!["careful".to_owned()],
        budget: true,
        source: "git".to_owned(),
        ..Default::default()
    };
    let change = fleet.adopt(&to_git).unwrap();
    let expected = [
        "Family web adopted",
        "Plan careful adopted",
        "Budget fleet adopted",
    ];
    assert_eq!(words(&change), expected);
    assert_eq!(
        acts(&change)[0],
        "family.adopt family/web from API and console to source git"
    );
    assert!(fleet.control.read().sources.contains_key("git"));
    let sync = fleet.apply(&everything(), git("c1"));
    assert!(words(&sync).iter().all(|word| word.ends_with("unchanged")));
    let back = api::AdoptRequest {
        source: String::new(),
        ..to_git.clone()
    };
    fleet.adopt(&back).unwrap();
    assert_eq!(fleet.family("web").source, "");
    let again = fleet.adopt(&back).unwrap();
    assert!(again.writes.is_empty());
    assert!(words(&again).contains(&"Family web unchanged".to_owned()));
}

#[test]
fn handing_over_names_what_there_is_not() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a")], api_order());
    let request = api::AdoptRequest {
        families: vec!["web".to_owned(), "wep".to_owned()],
        plans: vec!["carefull".to_owned()],
        budget: true,
        source: "git".to_owned(),
        ..Default::default()
    };
    let refused = fleet.adopt(&request).err().unwrap();
    assert_eq!(refused.code(), Code::NotFound);
    assert!(
        refused
            .message()
            .starts_with("there is no family `wep`, no plan `carefull`, no budget:")
    );
    assert_eq!(fleet.family("web").source, "");
    let nothing = fleet.adopt(&api::AdoptRequest::default()).err().unwrap();
    assert!(nothing.message().starts_with("no objects specified"));
    let bad = api::AdoptRequest {
        source: "Git Hub".to_owned(),
        ..request
    };
    assert_eq!(
        fleet.adopt(&bad).err().unwrap().code(),
        Code::InvalidArgument
    );
}

#[test]
fn a_source_activates_with_a_plan_that_there_is() {
    let mut fleet = Fleet::default();
    let set = |fleet: &Fleet, plan: &str| {
        let set = sources::leave(&fleet.control.read(), &with_plan(plan), "root");
        set.map(|set| set.map(|(_, act)| act.detail))
    };
    let refused = set(&fleet, "careful").err().unwrap();
    assert!(
        refused
            .message()
            .contains("there is no plan `careful` for source git")
    );
    assert_eq!(
        set(&fleet, "default").unwrap().unwrap(),
        "activates with plan default"
    );
    fleet.leave("default");
    assert_eq!(set(&fleet, "default").unwrap(), None);
    assert_eq!(set(&fleet, "").unwrap().unwrap(), "writes drafts only");
    // An apply leaves the plan as it is.
    fleet.apply(&[family("web", "a")], git("c1"));
    assert_eq!(fleet.control.read().sources["git"].value.plan, "default");
}

#[test]
fn a_call_that_makes_no_sense_for_a_source_is_refused() {
    let manifest = api::Manifest::default();
    let sound = api::ApplyRequest {
        manifests: vec![manifest],
        source: "git".to_owned(),
        commit: "c1".to_owned(),
        ..Default::default()
    };
    assert!(sources::check_request(&sound).is_ok());
    assert!(sources::check_request(&api::ApplyRequest::default()).is_ok());
    let with = |change: fn(&mut api::ApplyRequest), expected: &str| {
        let mut request = sound.clone();
        change(&mut request);
        let refused = sources::check_request(&request).unwrap_err();
        assert!(refused.message().contains(expected), "{refused}");
    };
    with(
        |r| r.manifests.clear(),
        "which would remove everything it owns",
    );
    with(|r| r.source.clear(), "commit c1 was given without a source");
    with(
        |r| r.source = "Git".to_owned(),
        "source `Git` is not a name",
    );
    with(
        |r| r.commit = "a\nb".to_owned(),
        "the commit of source git is invalid",
    );
    with(
        |r| r.commit = "a".repeat(201),
        "the commit of source git is invalid",
    );
    with(
        |r| {
            r.source.clear();
            r.keep_gone = true;
        },
        "--keep-gone applies only to a source",
    );
}

#[test]
fn a_pruned_revision_is_deleted_at_the_version_that_was_read() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a"), family("db", "a")], git("c1"));
    let change = fleet.plan(&[family("web", "a")], git("c2")).unwrap();
    let write = change
        .writes
        .iter()
        .find(|write| write.key == revision_key("db", 1))
        .unwrap();
    assert!(write.delete && !write.any_version);
    assert_eq!(write.expect, fleet.version);
}

#[test]
fn a_source_goes_when_it_owns_nothing_or_what_it_owns_is_handed_over() {
    let mut fleet = Fleet::default();
    fleet.apply(&everything(), git("c1"));
    let request = |orphan| api::DeleteSourceRequest {
        name: "git".to_owned(),
        orphan,
        ..api::DeleteSourceRequest::default()
    };
    let deletion = |fleet: &Fleet, orphan| {
        sources::source_deletion(&fleet.control.read(), &request(orphan), "root")
    };
    let refused = deletion(&fleet, false).err().unwrap();
    assert_eq!(refused.code(), Code::FailedPrecondition);
    assert!(
        refused
            .message()
            .contains("while it owns budget/fleet, web, plan/careful"),
        "{refused}"
    );
    let change = deletion(&fleet, true).unwrap();
    fleet.store(&change);
    assert_eq!(words(&change).last().unwrap(), "Source git deleted");
    assert_eq!(
        acts(&change).last().unwrap(),
        "source.delete source/git 3 of its objects are those of API and console now"
    );
    assert_eq!(fleet.family("web").source, "");
    assert!(fleet.control.read().sources.is_empty());
    let gone = deletion(&fleet, true).err().unwrap();
    assert_eq!(gone.code(), Code::NotFound);
}

#[test]
fn a_source_that_is_bound_to_a_token_is_applied_by_nobody_else() {
    let mut fleet = Fleet::default();
    fleet.leave("default");
    let set = |fleet: &Fleet, request: api::SetSourceRequest| {
        let set = sources::leave(&fleet.control.read(), &request, "root");
        set.unwrap().unwrap()
    };
    let bind = api::SetSourceRequest {
        name: "git".to_owned(),
        keep_plan: true,
        appliers: vec!["ci".to_owned()],
        ..api::SetSourceRequest::default()
    };
    let (write, act) = set(&fleet, bind);
    assert_eq!(act.detail, "activates with plan default; applied by ci");
    fleet.store(&Change {
        writes: vec![write],
        ..Change::default()
    });
    let check = |source, actor| {
        let checked = sources::check_applier(&fleet.control.read(), source, actor);
        checked.map_err(|refused| refused.message().to_owned())
    };
    assert_eq!(check("git", "ci"), Ok(()));
    assert_eq!(check("", "anna"), Ok(()));
    let refused = check("git", "anna").unwrap_err();
    assert!(
        refused.starts_with("source git is applied by ci, not by anna: commit"),
        "{refused}"
    );
}
