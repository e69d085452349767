//! Optimistic transactions on the control documents.

use partition::control::{BUDGET_KEY, Documents, revision_key};
use partition::ledger::{self, ProposeError, table};
use partition::runtime::{Conflicts, block_in_place};
use proto::store::{self, Entry};

use super::error::{Error, Result};
use crate::context::Context;
use crate::documents::lookup::is_overlay;

/// Writes and audit events that were decided on one snapshot. Each write expects the version that its document has in
/// the snapshot, so the log refuses them all if one of those documents has changed.
pub(super) struct Transaction<'a> {
    pub documents: &'a Documents,
    pub actor: &'a str,
    pub writes: Vec<store::Write>,
    pub events: Vec<store::Act>,
}

impl<'a> Transaction<'a> {
    pub fn new(documents: &'a Documents, actor: &'a str) -> Self {
        Transaction {
            documents,
            actor,
            writes: vec![],
            events: vec![],
        }
    }

    pub fn put(&mut self, document: &impl Document) {
        document.write(self.documents, &mut self.writes);
    }

    pub fn delete(&mut self, document: &impl Document) {
        let (table, key, version) = document.locate(self.documents);
        self.writes.push(ledger::delete(table, key, version));
    }

    pub fn audit(&mut self, action: &str, object: String, detail: impl Into<String>) {
        self.events
            .push(ledger::act(self.actor, action, object, detail.into()));
    }

    /// Stores a document together with the audit event about it.
    pub fn save(&mut self, document: &impl Document, action: &str, detail: impl Into<String>) {
        self.put(document);
        self.audit(action, document.audit_object(), detail);
    }

    /// `None` if nothing was written.
    pub fn into_entry(self) -> Option<Entry> {
        (!self.writes.is_empty()).then(|| ledger::entry(self.writes, self.events))
    }
}

/// Runs `decide` and commits what it stages, at most once for an idempotency `key` that is not empty. `decide` gets a
/// snapshot of the documents, so it may be slow and may query partitions.
pub(super) async fn commit<T>(
    cx: &Context,
    actor: &str,
    key: &str,
    decide: impl Fn(&mut Transaction<'_>) -> Result<T>,
) -> Result<T> {
    let attempt = || {
        let documents = cx.control.shared();
        let mut tx = Transaction::new(&documents, actor);
        let output = block_in_place(|| decide(&mut tx))?;
        Ok((tx.into_entry(), output))
    };
    propose(cx, key, attempt, Error::Store).await
}

/// Proposes the entry that `attempt` returns, if any, and calls it again after a conflict.
pub async fn propose<T, E>(
    cx: &Context,
    key: &str,
    attempt: impl Fn() -> Result<(Option<Entry>, T), E>,
    not_stored: fn(ProposeError) -> E,
) -> Result<T, E> {
    let mut conflicts = Conflicts::none();
    loop {
        let (entry, output) = attempt()?;
        let Some(mut entry) = entry else {
            return Ok(output);
        };
        entry.idempotency_key = key.to_owned();
        match cx.control_ledger.propose(entry).await {
            Ok(_) => return Ok(output),
            Err(ProposeError::Conflict(_)) if conflicts.retry().await => {}
            Err(error) => return Err(not_stored(error)),
        }
    }
}

/// Appends an operator's reason, if there is one, to the detail of an audit event.
pub fn with_reason(detail: String, reason: &str) -> String {
    match reason {
        "" => detail,
        reason => format!("{detail}: {reason}"),
    }
}

pub(super) trait Document: prost::Message + Sized {
    /// Its table, its key, and the version stored there. Version 0 means that it does not exist.
    fn locate(&self, documents: &Documents) -> (u8, Vec<u8>, u64);

    fn write(&self, documents: &Documents, writes: &mut Vec<store::Write>) {
        let (table, key, version) = self.locate(documents);
        writes.push(ledger::put(table, key, version, self));
    }

    /// Such as `family/web`.
    fn audit_object(&self) -> String;
}

macro_rules! documents {
    ($($type:ident: $kind:literal, $table:ident, $map:ident, |$it:pat_param| $name:expr;)*) => {$(
        impl Document for store::$type {
            fn locate(&self, documents: &Documents) -> (u8, Vec<u8>, u64) {
                let $it = self;
                let name: &str = $name;
                (table::$table, name.into(), documents.$map.get(name).map_or(0, |doc| doc.version))
            }

            fn audit_object(&self) -> String {
                let $it = self;
                format!("{}/{}", $kind, $name)
            }
        }
    )*};
}

documents! {
    FleetPolicy: "policy", POLICY, policies, |policy| &policy.name;
    Tenant: "tenant", TENANT, tenants, |tenant| &tenant.name;
    Plan: "plan", PLAN, plans, |plan| &plan.name;
    Budget: "budget", BUDGET, budgets, |_| BUDGET_KEY;
    Source: "source", SOURCE, sources, |source| &source.name;
    Rollout: "rollout", ROLLOUT, rollouts, |rollout| &rollout.id;
    Freeze: "freeze", FREEZE, freezes, |freeze| &freeze.name;
    Pin: "pin", PIN, pins, |pin| &pin.name;
}

/// Also the head of an overlay, whose name has the prefix `overlay/`.
impl Document for store::Family {
    fn locate(&self, documents: &Documents) -> (u8, Vec<u8>, u64) {
        let table = if is_overlay(&self.name) {
            table::OVERLAY
        } else {
            table::FAMILY
        };
        let version = documents.head(&self.name).map_or(0, |doc| doc.version);
        (table, self.name.as_str().into(), version)
    }

    fn audit_object(&self) -> String {
        audit_object(&self.name)
    }
}

fn audit_object(family: &str) -> String {
    match is_overlay(family) {
        true => family.to_owned(),
        false => format!("family/{family}"),
    }
}

impl Document for store::Revision {
    fn write(&self, documents: &Documents, writes: &mut Vec<store::Write>) {
        documents.put_revision(self.clone(), writes);
    }

    fn locate(&self, documents: &Documents) -> (u8, Vec<u8>, u64) {
        let stored = documents.revision(&self.family, self.number);
        let key = revision_key(&self.family, self.number);
        (table::REVISION, key, stored.map_or(0, |doc| doc.version))
    }

    fn audit_object(&self) -> String {
        audit_object(&self.family)
    }
}
