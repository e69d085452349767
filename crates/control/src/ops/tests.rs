//! Operator actions on documents in memory.

/// The message of an error, which must be of this group.
macro_rules! failure {
    ($group:ident, $result:expr) => {
        match $result.map(drop) {
            Err(Error::$group(error)) => error.to_string(),
            other => panic!("expected {}, got {other:?}", stringify!($group)),
        }
    };
}

mod apply;
mod approvals;
mod deletion;
mod drafts;
mod ownership;
mod sources;
mod start;

use std::collections::BTreeMap;
use std::fmt::Display;

use manifest::Manifest;
use partition::control::Documents;
use proto::api::{self, ApplyRequest};
use proto::store::{self, RevisionState, RolloutState};
use proto::uid::Uid;

use super::outcome::Findings;
use super::transaction::{Document, Transaction};
use super::usage::{TakenOver, Usage};
use super::{Error, Outcome, Result, objects};
use crate::documents::lookup;

#[derive(Default)]
struct Fleet {
    documents: Documents,
    version: u64,
    /// What the partitions would report.
    usage: BTreeMap<String, Usage>,
    findings: Findings,
    /// Of the last transaction.
    writes: Vec<store::Write>,
    events: Vec<String>,
}

impl Fleet {
    /// Runs a transaction as `ann`, and stores its writes.
    fn run<T>(
        &mut self,
        decide: impl FnOnce(&mut Transaction<'_>, &Fleet) -> Result<T>,
    ) -> Result<T> {
        let mut tx = Transaction::new(&self.documents, "ann");
        let output = decide(&mut tx, self)?;
        let Transaction { writes, events, .. } = tx;
        self.version += 1;
        for write in &writes {
            let document = (!write.delete).then(|| (self.version, write.value.clone()));
            self.documents.take(write.table as u8, &write.key, document);
        }
        let text = |it: store::Act| format!("{} {} {}", it.action, it.object, it.detail);
        (self.writes, self.events) = (writes, events.into_iter().map(text).collect());
        Ok(output)
    }

    fn try_apply(&mut self, yamls: &[String], request: &ApplyRequest) -> Result<Vec<Outcome>> {
        let manifests = parse(yamls);
        let mut findings = self.findings.clone();
        for family in objects::families(&manifests) {
            findings.entry(family.name.clone()).or_default();
        }
        self.run(|tx, fleet| super::apply::stage(tx, request, &manifests, &findings, &fleet.usage))
    }

    fn apply(&mut self, yamls: &[String]) -> Vec<Outcome> {
        self.try_apply(yamls, &direct()).unwrap()
    }

    fn sync(&mut self, yamls: &[String], commit: &str) -> Vec<Outcome> {
        self.try_apply(yamls, &git(commit)).unwrap()
    }

    fn put(&mut self, document: &impl Document) {
        let put = self.run(|tx, _| {
            tx.put(document);
            Ok(())
        });
        put.unwrap();
    }

    fn family(&self, name: &str) -> &store::Family {
        lookup::family(&self.documents, name).unwrap()
    }

    fn revision(&self, family: &str, number: u64) -> &store::Revision {
        lookup::revision(&self.documents, family, number).unwrap()
    }

    fn edit_family(&mut self, name: &str, edit: impl FnOnce(&mut store::Family)) {
        let mut family = self.family(name).clone();
        edit(&mut family);
        self.put(&family);
    }

    fn edit_revision(
        &mut self,
        family: &str,
        number: u64,
        edit: impl FnOnce(&mut store::Revision),
    ) {
        let mut revision = self.revision(family, number).clone();
        edit(&mut revision);
        self.put(&revision);
    }

    fn edit_rollout(&mut self, id: &str, edit: impl FnOnce(&mut store::Rollout)) {
        let mut rollout = lookup::rollout(&self.documents, id).unwrap().clone();
        edit(&mut rollout);
        self.put(&rollout);
    }

    /// Makes it the family's current rollout, with plan `careful`.
    fn rollout(&mut self, id: &str, family: &str, to: u64, state: RolloutState) {
        self.put(&store::Rollout {
            id: id.to_owned(),
            family: family.to_owned(),
            to,
            state: state.into(),
            plan: Some(store::Plan {
                name: "careful".to_owned(),
                ..store::Plan::default()
            }),
            ..store::Rollout::default()
        });
        self.edit_family(family, |stored| stored.rollout = id.to_owned());
    }

    /// As a completed rollout would.
    fn make_stable(&mut self, family: &str, number: u64) {
        if let previous @ 1.. = self.family(family).stable {
            self.edit_revision(family, previous, |it| {
                it.set_state(RevisionState::Superseded)
            });
        }
        self.edit_revision(family, number, |it| it.set_state(RevisionState::Active));
        let store::Revision {
            settings,
            precedence,
            ..
        } = self.revision(family, number).clone();
        self.edit_family(family, |it| {
            (it.stable, it.target) = (number, number);
            (it.settings, it.precedence) = (settings, precedence);
        });
    }

    fn set_usage(&mut self, family: &str, owned: u64, taken_over: u8) {
        let taken_over = TakenOver {
            agents: taken_over.into(),
            examples: (1..=taken_over.min(3)).map(uid).collect(),
        };
        self.usage
            .insert(family.to_owned(), Usage { owned, taken_over });
    }
}

fn family_at(name: &str, precedence: i64, marker: &str) -> String {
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
    family_at(name, name.bytes().map(i64::from).sum(), marker)
}

/// Family `web` with an unknown key in its pipeline.
fn misspelled() -> String {
    family("web", "a").replace("receivers: [otlp]", "nope: [otlp]")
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

fn one_of_each() -> [String; 3] {
    [family("web", "a"), plan("careful", "1m"), budget("10%")]
}

fn each_edited() -> [String; 3] {
    [family("web", "b"), plan("careful", "2m"), budget("20%")]
}

fn parse(yamls: &[String]) -> Vec<Manifest> {
    manifest::parse("f.yaml", &yamls.join("---\n"), &BTreeMap::new()).unwrap()
}

fn direct() -> ApplyRequest {
    ApplyRequest::default()
}

fn git(commit: &str) -> ApplyRequest {
    ApplyRequest {
        source: "git".to_owned(),
        commit: commit.to_owned(),
        manifests: vec![api::Manifest::default()],
        ..direct()
    }
}

fn summary(outcomes: &[Outcome]) -> String {
    let lines = outcomes
        .iter()
        .map(|it| format!("{} {} {}", it.kind, it.name, it.change));
    lines.collect::<Vec<_>>().join(", ")
}

fn uid(number: u8) -> Uid {
    Uid::from_wire(&[number; 16]).unwrap()
}

#[track_caller]
fn assert_contains(text: impl Display, parts: &[&str]) {
    let text = text.to_string();
    for part in parts {
        assert!(text.contains(part), "{text}\nlacks: {part}");
    }
}
