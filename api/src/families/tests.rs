//! Applies against documents in memory.

mod approvals;
mod drafts;
mod ends;
mod git;

use std::collections::BTreeMap;

use fleet::program::OwnerChange;
use manifest::{Manifest, parse};
use partition::control::{BUDGET_KEY, Control, Documents, build_program, revision_key};
use partition::ledger::{Mirror, table};
use prost::Message;
use proto::api;
use proto::store::{self, RolloutState};
use proto::uid::Uid;
use tonic::{Code, Status};

use super::apply::{Change, Order, Seen, change};
use super::lent::Lent;
use super::show;
use super::sources::{self, Due};

/// Control documents, and versions as a log would count them.
#[derive(Default)]
struct Fleet {
    control: Control,
    version: u64,
    owned: BTreeMap<String, u64>,
    lent: BTreeMap<String, Lent>,
    /// What agents and collectors say, by family.
    findings: BTreeMap<String, Vec<api::Finding>>,
}

fn family_of(name: &str, precedence: i64, marker: &str) -> String {
    format!(
        "apiVersion: muster/v1
kind: Family
metadata: {{name: {name}, owner: ops}}
spec:
  precedence: {precedence}
  roles:
    - name: agent
      selector: \"*\"
      config: |
        receivers: {{otlp: {{protocols: {{http: {{}}}}}}}}
        exporters: {{debug/{marker}: {{}}}}
        service: {{pipelines: {{logs: {{receivers: [otlp], exporters: [debug/{marker}]}}}}}}
"
    )
}

fn family(name: &str, marker: &str) -> String {
    let precedence = name.bytes().map(i64::from).sum();
    family_of(name, precedence, marker)
}

fn plan(name: &str, soak: &str) -> String {
    format!(
        "apiVersion: muster/v1\nkind: Plan\nmetadata: {{name: {name}}}\nspec: {{waves: [{{size: 1, soak: {soak}}}, {{size: 100%}}]}}\n"
    )
}

fn budget(size: &str) -> String {
    format!(
        "apiVersion: muster/v1\nkind: Budget\nmetadata: {{name: fleet}}\nspec: {{size: {size}}}\n"
    )
}

fn read(yamls: &[String]) -> Vec<Manifest> {
    parse("f.yaml", &yamls.join("---\n"), &BTreeMap::new()).unwrap()
}

fn api_order() -> Order<'static> {
    Order {
        actor: "ann",
        ..Order::default()
    }
}

fn git(commit: &'static str) -> Order<'static> {
    Order {
        actor: "ci",
        source: Some("git"),
        commit,
        ..Order::default()
    }
}

fn words(change: &Change) -> Vec<String> {
    let word = |r: &api::apply_response::Result| format!("{} {} {}", r.kind, r.name, r.change);
    change.results.iter().map(word).collect()
}

fn acts(change: &Change) -> Vec<String> {
    let text = |act: &store::Act| format!("{} {} {}", act.action, act.object, act.detail);
    change.acts.iter().map(text).collect()
}

fn uid(number: u8) -> Uid {
    Uid::from_wire(&[number; 16]).unwrap()
}

fn lent(agents: u8) -> Lent {
    Lent {
        agents: u64::from(agents),
        named: (1..=agents).map(uid).collect(),
    }
}

// === impl Fleet ===

/// Source `git` activates with this plan.
fn with_plan(plan: &str) -> api::SetSourceRequest {
    api::SetSourceRequest {
        name: "git".to_owned(),
        plan: plan.to_owned(),
        ..api::SetSourceRequest::default()
    }
}

impl Fleet {
    fn plan(&self, yamls: &[String], order: Order<'_>) -> Result<Change, Status> {
        let manifests = read(yamls);
        let families = manifests.iter().filter_map(|manifest| match manifest {
            Manifest::Family(family) => Some(family.name.clone()),
            _ => None,
        });
        let mut seen = Seen {
            owned: self.owned.clone(),
            lent: self.lent.clone(),
            findings: families.map(|name| (name, vec![])).collect(),
        };
        for (family, found) in &self.findings {
            seen.findings.insert(family.clone(), found.clone());
        }
        change(&self.control.read(), &manifests, &order, &seen)
    }

    fn store(&mut self, change: &Change) {
        self.version += 1;
        let mut mirror = self.control.mirror();
        for write in &change.writes {
            let table = u8::try_from(write.table).unwrap();
            match write.delete {
                true => mirror.delete(table, &write.key),
                false => mirror.put(table, &write.key, self.version, &write.value),
            }
        }
        mirror.publish();
    }

    fn apply(&mut self, yamls: &[String], order: Order<'_>) -> Change {
        let change = self.plan(yamls, order).unwrap();
        self.store(&change);
        change
    }

    fn refused(&self, yamls: &[String], order: Order<'_>) -> (Code, String) {
        let status = self.plan(yamls, order).err().unwrap();
        (status.code(), status.message().to_owned())
    }

    fn put(&mut self, table: u8, key: &str, value: &impl Message) {
        let change = Change {
            writes: vec![partition::ledger::put_any(table, key, value)],
            ..Change::default()
        };
        self.store(&change);
    }

    fn rollout(&mut self, id: &str, family: &str, to: u64, state: RolloutState) {
        let rollout = store::Rollout {
            id: id.to_owned(),
            family: family.to_owned(),
            to,
            state: state.into(),
            plan: Some(store::Plan {
                name: "careful".to_owned(),
                ..store::Plan::default()
            }),
            ..store::Rollout::default()
        };
        self.put(table::ROLLOUT, id, &rollout);
        let mut stored = self.family(family);
        stored.rollout = id.to_owned();
        self.put(table::FAMILY, family, &stored);
    }

    fn family(&self, name: &str) -> store::Family {
        store::Family::clone(&self.control.read().families[name].value)
    }

    fn adopt(&mut self, request: &api::AdoptRequest) -> Result<Change, Status> {
        let change = sources::adoption(&self.control.read(), request, "ann")?;
        self.store(&change);
        Ok(change)
    }

    fn leave(&mut self, plan: &str) {
        let set = sources::leave(&self.control.read(), &with_plan(plan), "root").unwrap();
        let (write, act) = set.unwrap();
        let change = Change {
            writes: vec![write],
            acts: vec![act],
            ..Change::default()
        };
        self.store(&change);
    }
}

fn everything() -> [String; 3] {
    [family("web", "a"), plan("careful", "1m"), budget("10%")]
}

#[test]
fn an_apply_creates_changes_and_leaves_alone() {
    let mut fleet = Fleet::default();
    let first = fleet.apply(&everything(), api_order());
    let expected = [
        "Family web created",
        "Plan careful created",
        "Budget fleet created",
    ];
    assert_eq!(words(&first), expected);
    let again = fleet.apply(&everything(), api_order());
    assert!(again.writes.is_empty() && again.acts.is_empty());
    let edited = [family("web", "b"), plan("careful", "2m"), budget("20%")];
    let edited = fleet.apply(&edited, api_order());
    let expected = [
        "Family web new revision",
        "Plan careful changed",
        "Budget fleet changed",
    ];
    assert_eq!(words(&edited), expected);
    assert_eq!(edited.results[0].revision, 2);
}

#[test]
fn settings_are_part_of_a_revision_and_not_in_force_before_it_is_stable() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a")], api_order());
    let set = family("web", "a") + "  ownerChange: auto\n  versions: {from: 0.150.0, behind: 2}\n";
    let change = fleet.apply(std::slice::from_ref(&set), api_order());
    assert_eq!(words(&change), ["Family web new revision"]);
    let said = acts(&change);
    assert!(
        said[0].ends_with(
            r#"; ownerChange: ask → auto; versions added: {behind: 2, from: "0.150.0"}"#
        ),
        "{said:?}"
    );
    assert_eq!(fleet.family("web").settings, None);
    let program = partition::control::build_program(&fleet.control.read());
    let ask = fleet::program::OwnerChange::Ask;
    assert_eq!(program.families[0].owner_change, ask);
    {
        let documents = fleet.control.read();
        let revision = &documents.revision("web", 2).unwrap().value;
        assert!(revision.settings.as_ref().unwrap().owner_change_auto);
    }
    let again = fleet.apply(std::slice::from_ref(&set), api_order());
    assert_eq!(words(&again), ["Family web unchanged"]);
    // A team is the family's, whatever it runs.
    let renamed = set.replace("owner: ops", "owner: sre");
    assert_eq!(
        words(&fleet.apply(&[renamed], api_order())),
        ["Family web changed"]
    );
    assert_eq!(fleet.family("web").latest, 2);
}

#[test]
fn a_family_from_before_revisions_had_settings_keeps_its_own_until_a_revision_says_otherwise() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a")], api_order());
    let mut revision = {
        let documents = fleet.control.read();
        store::Revision::clone(&documents.revision("web", 1).unwrap().value)
    };
    revision.settings = None;
    let key = revision_key("web", 1);
    let write = partition::ledger::put_any(table::REVISION, key, &revision);
    fleet.store(&Change {
        writes: vec![write],
        ..Change::default()
    });
    let mut stored = fleet.family("web");
    stored.settings = Some(store::FamilySettings {
        drift_re_offer: true,
        ..store::FamilySettings::default()
    });
    fleet.put(table::FAMILY, "web", &stored);
    let set = family("web", "a") + "  drift: re-offer\n";
    for yaml in [set, family("web", "a")] {
        let change = fleet.plan(&[yaml], api_order()).unwrap();
        assert_eq!(words(&change), ["Family web new revision"]);
    }
    assert!(fleet.family("web").settings.unwrap().drift_re_offer);
}

#[test]
fn approvals_are_kept_with_the_revision() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a")], api_order());
    let asking = family("web", "a") + "  approvals: 2\n";
    let change = fleet.apply(&[asking], api_order());
    assert_eq!(words(&change), ["Family web new revision"]);
    let documents = fleet.control.read();
    assert_eq!(documents.revision("web", 2).unwrap().value.approvals, 2);
    assert_eq!(documents.revision("web", 1).unwrap().value.approvals, 0);
}

#[test]
fn a_revision_that_was_rejected_stays_and_is_shown_as_such() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a")], api_order());
    let stored = fleet
        .control
        .read()
        .revision("web", 1)
        .unwrap()
        .value
        .clone();
    let rejected = store::Revision {
        rejected: "bob: breaks prod".to_owned(),
        ..store::Revision::clone(&stored)
    };
    assert_eq!(show::summary(&stored).state, "validated");
    assert_eq!(show::summary(&rejected).state, "rejected");
    assert_eq!(show::summary(&rejected).rejected, "bob: breaks prod");
}

#[test]
fn two_families_with_one_precedence_are_refused() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family_of("web", 10, "a")], api_order());
    let same = |precedence: i64| fleet.refused(&[family_of("db", precedence, "a")], api_order());
    let (code, text) = same(10);
    assert_eq!(code, Code::InvalidArgument);
    assert!(text.contains("family `db` has precedence 10, which family `web` has already"));
    let both = [family_of("db", 5, "a"), family_of("kv", 5, "a")];
    assert!(fleet.refused(&both, api_order()).1.contains("precedence 5"));
    // A draft will have it once it is active.
    fleet.apply(&[family_of("web", 20, "a")], api_order());
    let (_, text) = fleet.refused(&[family_of("db", 20, "a")], api_order());
    assert!(text.contains("which family `web` has already"), "{text}");
}

#[test]
fn a_name_that_stands_twice_is_refused() {
    let fleet = Fleet::default();
    let (code, text) = fleet.refused(&[plan("p", "1m"), plan("p", "2m")], api_order());
    assert_eq!(code, Code::InvalidArgument);
    assert!(text.contains("plan `p` appears 2 times"), "{text}");
}

#[test]
fn mistakes_of_a_manifest_are_told_before_who_owns_what() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a")], git("c1"));
    let bad = family("web", "b").replace("receivers: [otlp]", "nope: [otlp]");
    let (code, text) = fleet.refused(&[bad], api_order());
    assert_eq!(code, Code::InvalidArgument);
    assert!(text.contains("family web, role agent:"), "{text}");
}

#[test]
fn an_apply_starts_what_is_new_or_was_never_tried_and_repeats_nothing() {
    let mut fleet = Fleet::default();
    fleet.apply(&[family("web", "a")], git("c1"));
    let due = |fleet: &Fleet, is_new| sources::due(&fleet.control.read(), "web", is_new);
    assert_eq!(due(&fleet, true), Due::Start);
    assert_eq!(
        due(&fleet, false),
        Due::Start,
        "its start was refused before"
    );
    fleet.rollout("ro-1", "web", 1, RolloutState::Running);
    assert_eq!(due(&fleet, false), Due::No);
    fleet.rollout("ro-1", "web", 1, RolloutState::RolledBack);
    let Due::Not(why) = due(&fleet, false) else {
        panic!()
    };
    assert!(
        why.contains(
            "rollout ro-1 of it is rolled back: start it again with `muster rollout start web`"
        ),
        "{why}"
    );
    let mut stable = fleet.family("web");
    stable.stable = 1;
    fleet.put(table::FAMILY, "web", &stable);
    assert_eq!(due(&fleet, false), Due::No);
    // The start of revision 2 was refused while revision 1 went back: trying again says so again.
    fleet.apply(&[family("web", "b")], git("c2"));
    fleet.rollout("ro-2", "web", 1, RolloutState::RollingBack);
    assert_eq!(due(&fleet, false), Due::Start);
    fleet.rollout("ro-3", "web", 2, RolloutState::AwaitingApproval);
    assert_eq!(due(&fleet, false), Due::No, "it waits for its approvals");
    assert_eq!(due(&fleet, true), Due::Start, "its place is taken");
    let open = store::Rollout::clone(&fleet.control.read().rollouts["ro-3"].value);
    let held = |back, held_by_person| store::Rollout {
        state: RolloutState::Halted.into(),
        back,
        held_by_person,
        ..open.clone()
    };
    let whys = [
        (
            held(false, true),
            "rollout ro-3 of family web was halted by a person: check the cause",
        ),
        (
            held(true, false),
            "rollout ro-3 of family web goes back to an earlier revision",
        ),
    ];
    for (rollout, why) in whys {
        fleet.put(table::ROLLOUT, "ro-3", &rollout);
        let Due::Not(said) = due(&fleet, true) else {
            panic!("{why}")
        };
        assert!(said.starts_with(why), "{said}");
    }
    // Also while a newer one waits for its approvals.
    fleet.put(table::ROLLOUT, "ro-3", &held(false, true));
    fleet.rollout("ro-4", "web", 2, RolloutState::AwaitingApproval);
    assert!(matches!(due(&fleet, true), Due::Not(why) if why.starts_with("rollout ro-3")));
    assert_eq!(sources::due(&Documents::default(), "web", false), Due::No);
}

#[test]
fn plans_that_are_built_in_are_listed_first() {
    let mut fleet = Fleet::default();
    fleet.apply(&[plan("careful", "1m")], git("c1"));
    let plans = show::plans(&fleet.control.read());
    let names: Vec<&str> = plans.iter().map(|plan| plan.name.as_str()).collect();
    assert_eq!(names, ["default", "urgent", "rollback", "careful"]);
    assert!(plans[1].urgent && !plans[2].urgent);
    assert_eq!(
        (plans[0].source.as_str(), plans[3].source.as_str()),
        ("", "git")
    );
    assert!(plans.iter().all(|plan| plan.hash.len() == 64));
}
