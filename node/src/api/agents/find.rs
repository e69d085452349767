//! Resolves uids, names and selectors to agents.

use proto::store::Link;
use proto::uid::Uid;
use tonic::Status;

use super::filter::Filter;
use crate::api::Api;
use crate::client::Query;
use crate::drift::Norms;
use crate::partition::Partition;

/// How well an agent fits a name. The fields are in order of importance.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Fit {
    by_name: bool,
    connected: bool,
    /// A pod that was replaced without a goodbye is silent for a while before it counts as lost.
    reporting: bool,
}

/// Agents with this name or uid prefix.
struct Named<'a>(&'a str);

impl Query for Named<'_> {
    type Reply = Vec<(Fit, Uid)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let mut found = Vec::new();
        let catalog = partition.catalog();
        let is_connected = catalog.by_class(|cohort| cohort.status.link == Link::Connected);
        let may_be_uid = self
            .0
            .bytes()
            .all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
        for (table, slots) in catalog.select(|_| true).tables() {
            let names = table.names();
            for &slot in slots {
                let by_name = names.is_some_and(|names| names.value(slot) == self.0);
                if by_name || may_be_uid && table.uid(slot).text().starts_with(self.0.as_bytes()) {
                    found.push((
                        table.uid(slot),
                        by_name,
                        by_name && is_connected[table.class(slot).index()],
                    ));
                }
            }
        }
        drop(catalog);
        let fit = |(uid, by_name, connected)| {
            let reporting = connected && partition.silent(&[uid]).is_empty();
            (
                Fit {
                    by_name,
                    connected,
                    reporting,
                },
                uid,
            )
        };
        found.into_iter().map(fit).collect()
    }
}

/// The matching agents with the versions of their records, in uid order.
struct Matching<'a>(&'a Filter, &'a Norms);

impl Query for Matching<'_> {
    type Reply = Vec<(Uid, u64)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let catalog = partition.catalog();
        let selection = self.0.select(&catalog, self.1);
        let tables = selection.tables();
        let found = tables.flat_map(|(table, slots)| {
            slots
                .iter()
                .map(|slot| (table.uid(*slot), table.version(*slot)))
        });
        let mut found: Vec<_> = found.collect();
        found.sort_unstable();
        found
    }
}

impl Api {
    /// A uid, or a prefix or name that names one agent only. A name shared with absent agents means the one present.
    pub(in crate::api) fn find(&self, text: &str) -> Result<Uid, Status> {
        if let Ok(uid) = text.parse::<Uid>() {
            return Ok(uid);
        }
        if text.is_empty() {
            return Err(Status::invalid_argument(
                "no agent specified: provide a UID, UID prefix or host name",
            ));
        }
        let ranked: Vec<_> = self.node.gather(&Named(text)).flatten().collect();
        let best = ranked.iter().map(|(fit, _)| *fit).max();
        let best = ranked.into_iter().filter(|(fit, _)| Some(*fit) == best);
        match best.map(|(_, uid)| uid).collect::<Vec<_>>().as_slice() {
            [] => Err(Status::not_found(format!(
                "there is no agent `{text}`: list them with `muster agents list`"
            ))),
            [uid] => Ok(*uid),
            several => {
                let several: Vec<String> =
                    several.iter().take(3).map(ToString::to_string).collect();
                Err(Status::failed_precondition(format!(
                    "`{text}` matches several agents, e.g. {}: use a UID",
                    several.join(", ")
                )))
            }
        }
    }

    /// The matching agents, with the versions of their records.
    pub(super) fn versions(&self, filter: &Filter) -> Vec<(Uid, u64)> {
        let norms = crate::drift::norms(&self.node);
        self.node
            .gather(&Matching(filter, &norms))
            .flatten()
            .collect()
    }

    /// The agents that an operator means: these uids, or those that match.
    pub(in crate::api) fn chosen(
        &self,
        uids: &[String],
        selector_text: &str,
    ) -> Result<Vec<Uid>, Status> {
        if uids.is_empty() && selector_text.trim().is_empty() {
            return Err(Status::invalid_argument(
                "no agents specified: provide UIDs or a selector (`*` for all)",
            ));
        }
        if !uids.is_empty() {
            return uids.iter().map(|uid| self.find(uid)).collect();
        }
        let matching = self.versions(&Filter::new(selector_text, "", "")?);
        Ok(matching.into_iter().map(|(uid, _)| uid).collect())
    }
}
