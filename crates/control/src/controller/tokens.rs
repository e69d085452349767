//! Records the tokens of the agents of families that were rolled out before roles had tokens. Until then, such a family
//! serves every token.

use std::collections::BTreeSet;

use fleet::desired_state::{PreviousOwner, desired_borrowed, token_name};
use partition::client::Query;
use partition::control::{Documents, tokens};
use partition::ledger::{act, entry};
use partition::{Partition, chain};
use primitives::selector::Selector;
use proto::store;
use state::partition::subject_of;

use crate::context::Context;
use crate::documents::accepted_tokens::{self, FIRST_RELEASE};

/// Does nothing while a node runs an older release or a partition cannot be read, since that could lock agents out.
pub(super) async fn record_missing(cx: &Context) {
    let (families, query) = {
        let documents = cx.control.read();
        let families = unrecorded(&documents);
        let query = TokensInUse::of(&documents, &families);
        (families, query)
    };
    if families.is_empty() || !cx.sync_all().await.is_empty() {
        return;
    }

    let scanning = cx.clone();
    let scan = move || scanning.current(|| BTreeSet::from_iter(scanning.gather(&query).flatten()));
    let Ok(Ok(in_use)) = partition::runtime::unblock(scan).await else {
        return;
    };

    let change = record(&cx.control.read(), &families, &in_use);
    if let Err(error) = cx.control_ledger.propose(change).await {
        tracing::warn!(error = %chain(&error), "could not record the tokens of the families' agents; retrying");
    }
}

fn unrecorded(documents: &Documents) -> Vec<String> {
    let is_unrecorded = |family: &&store::Family| {
        let accepted = documents.accepted_tokens.get(&family.name);
        accepted.is_none_or(|it| !it.value.enforced)
            && accepted_tokens::may_have_agents(documents, family)
    };
    if documents.node_before(FIRST_RELEASE).is_some() {
        return vec![];
    }
    let families = documents.families.values().map(|it| &*it.value);
    families
        .filter(is_unrecorded)
        .map(|it| it.name.clone())
        .collect()
}

fn record(documents: &Documents, families: &[String], in_use: &BTreeSet<InUse>) -> store::Entry {
    let (mut writes, mut events) = (Vec::new(), Vec::new());
    for family in families {
        let mut accepted = tokens::accepted(documents, family);
        accepted.enforced = true;

        let mut names = BTreeSet::new();
        for (_, role, token) in in_use.iter().filter(|it| it.0 == *family) {
            accepted.insert(role, token);
            names.insert(token);
        }
        writes.extend(accepted_tokens::write(documents, family, &accepted));

        if !names.is_empty() {
            let detail = format!("tokens of its registered agents: {}", names.len());
            events.push(act(
                "controller",
                "token.accept",
                format!("family/{family}"),
                detail,
            ));
        }
    }
    entry(writes, events)
}

/// Family, role and token.
type InUse = (String, String, String);

/// The tokens of all agents, present or absent, by the roles that own them, claim them or are about to.
#[derive(serde::Serialize, serde::Deserialize)]
struct TokensInUse {
    /// Family, role and selector of each role that an open rollout delivers.
    targets: Vec<(String, String, Selector)>,
}

partition::client::register!(TokensInUse, "tokens_in_use");

impl TokensInUse {
    fn of(documents: &Documents, families: &[String]) -> Self {
        let open = documents.rollouts.open().map(|it| &it.value);
        let open = open.filter(|it| families.contains(&it.family));

        let mut targets = Vec::new();
        for revision in open.filter_map(|it| documents.revision(&it.family, it.to)) {
            for role in &revision.value.roles {
                let selector = Selector::from_stored(&role.selector);
                targets.push((revision.value.family.clone(), role.name.clone(), selector));
            }
        }
        TokensInUse { targets }
    }
}

impl Query for TokensInUse {
    type Reply = Vec<InUse>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let snapshot = partition.snapshot();
        let columns = partition.index().read();

        let mut in_use = BTreeSet::new();
        for row in columns.agents().filter(|it| !it.token.is_empty()) {
            let ownership = row.ownership();
            let desired = desired_borrowed(&subject_of(row, None), &snapshot).owner;
            let claimed = snapshot.claims(row).first().and_then(|it| it.only());
            let previous = match row.previous_owner() {
                PreviousOwner::Some(owner) => Some(owner),
                PreviousOwner::None | PreviousOwner::Unknown => None,
            };
            let roles = [
                ownership.owner,
                ownership.granted,
                desired,
                claimed,
                previous,
            ];

            let targets = self.targets.iter().filter(|it| it.2.matches(row));
            let targets = targets.map(|(family, role, _)| (family.as_str(), role.as_str()));
            for (family, role) in roles.into_iter().flatten().chain(targets) {
                in_use.insert((family, role, token_name(&row.token)));
            }
        }

        let owned = |(family, role, token): (&str, &str, &str)| {
            (family.to_owned(), role.to_owned(), token.to_owned())
        };
        in_use.into_iter().map(owned).collect()
    }
}
