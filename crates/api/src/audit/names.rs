//! Translates between agents' names and uids, because audit entries identify agents by uid.

use std::collections::BTreeSet;

use node::Node;
use partition::Partition;
use partition::client::agents::GetRow;
use partition::client::{Query, StoreError};
use partition::ledger::table;
use proto::uid::Uid;
use proto::{api, store};
use state::inventory::{Interner, Row};
use tonic::Status;

/// The most agents that one name may resolve to.
const NAMESAKES_MAX: usize = 10_000;

/// The most agents of one page whose names are looked up.
const NAMES_MAX: usize = 1_000;

/// The uid and name of each agent that is the object of an entry. Forgotten and unreachable agents are left out.
pub(super) fn of_objects(
    node: &Node,
    entries: &[api::AuditEntry],
) -> impl Iterator<Item = (String, String)> + use<> {
    let uid = |entry: &api::AuditEntry| entry.object.strip_prefix("agent/")?.parse::<Uid>().ok();
    let uids: BTreeSet<Uid> = entries.iter().filter_map(uid).collect();
    let uids: Vec<Uid> = uids.into_iter().take(NAMES_MAX).collect();
    let located = node.locate(&uids).into_iter();
    let queries: Vec<_> = located.map(|(at, uid)| (at, GetRow(uid))).collect();
    let rows = node.scatter(&queries).into_iter().flatten().flatten();
    rows.map(|row| (row.uid.to_string(), row.name()))
}

/// Returns `agent/UID` for every agent that has the name, including disconnected and forgotten ones.
pub(super) fn resolve(node: &Node, object: &str) -> Result<BTreeSet<String>, Status> {
    let mut objects = BTreeSet::new();
    let name = object.strip_prefix("agent/").unwrap_or_default();
    if name.is_empty() || name.parse::<Uid>().is_ok() {
        return Ok(objects);
    }
    for uids in node.gather(&Namesakes(name.to_owned())) {
        objects.extend(uids?.iter().map(|uid| format!("agent/{uid}")));
    }
    if objects.len() > NAMESAKES_MAX {
        return Err(Status::failed_precondition(format!(
            "more than {NAMESAKES_MAX} agents have had the name in `{object}`: use a uid"
        )));
    }
    Ok(objects)
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Namesakes(String);

partition::client::register!(Namesakes, "audit_namesakes");

impl Query for Namesakes {
    type Reply = Result<Vec<Uid>, StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let mut found = Vec::new();
        let catalog = partition.catalog();
        for (table, slots) in catalog.select(|_| true).tables() {
            let Some(names) = table.names() else { continue };
            let named = slots.iter().filter(|slot| names.value(**slot) == self.0);
            found.extend(named.map(|slot| table.uid(*slot)));
        }
        drop(catalog);
        let (view, mut interner) = (partition.ledger.view()?, Interner::default());
        for tombstone in view.scan::<store::Agent>(table::TOMBSTONE, &[]) {
            let (_, version, agent) = tombstone?;
            if let Ok(uid) = Uid::from_wire(&agent.uid)
                && Row::new(uid, version, &agent, &mut interner).name_text() == self.0
            {
                found.push(uid);
            }
        }
        found.truncate(NAMESAKES_MAX + 1);
        Ok(found)
    }
}
