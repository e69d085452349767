//! Resolves uids, names and selectors to agents.

use std::collections::{BTreeMap, BTreeSet};

use control::survey::drift::Norms;
use itertools::Itertools;
use partition::Partition;
use partition::client::agents::GetRow;
use partition::client::{Located, Query, Unreadable, track};
use proto::store::Link;
use proto::uid::Uid;
use tonic::Status;

use super::filter::Filter;
use crate::Api;
use crate::errors::not_found;

/// Ranks the agents that share a name. The derived order compares the fields from top to bottom.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
struct Fit {
    by_name: bool,
    connected: bool,
    /// Separates a live pod from its killed predecessor, which counts as connected until it times out.
    reporting: bool,
}

/// Finds the agents with this name or uid prefix.
#[derive(serde::Serialize, serde::Deserialize)]
struct Named(String);

partition::client::register!(Named, "named");

impl Query for Named {
    type Reply = Vec<(Fit, Uid)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let mut found = Vec::new();
        let catalog = partition.catalog();
        let is_connected = catalog.by_class(|cohort| cohort.status.link == Link::Connected);
        let is_uid_byte = |byte: u8| byte.is_ascii_hexdigit() || byte == b'-';
        let may_be_uid = self.0.bytes().all(is_uid_byte);
        for (table, slots) in catalog.select(|_| true).tables() {
            let names = table.names();
            for &slot in slots {
                let by_name = names.is_some_and(|names| names.value(slot) == self.0);
                if by_name || may_be_uid && table.uid(slot).text().starts_with(self.0.as_bytes()) {
                    let connected = by_name && is_connected[table.class(slot).index()];
                    found.push((table.uid(slot), by_name, connected));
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

/// Lists the matching agents' uids in order, each with the version of its stored record.
#[derive(serde::Serialize, serde::Deserialize)]
struct Matching(Filter, Norms);

partition::client::register!(Matching, "matching");

impl Query for Matching {
    type Reply = Vec<(Uid, u64)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let catalog = partition.catalog();
        let selection = self.0.select(&catalog, &self.1);
        let tables = selection.tables();
        let found = tables.flat_map(|(table, slots)| {
            slots
                .iter()
                .map(|slot| (table.uid(*slot), table.version(*slot)))
        });
        found.sorted_unstable().collect()
    }
}

impl Api {
    /// Resolves a uid, uid prefix or name to one agent. Among agents of the same name, a connected one wins.
    pub(crate) fn find(&self, text: &str) -> Result<Located, Status> {
        self.find_each(&[text.to_owned()]).remove(0)
    }

    /// As [`Api::find`], but tolerates unreachable partitions if a reporting agent has that name.
    pub(crate) fn find_to_read(&self, text: &str) -> Result<Located, Status> {
        self.search(&[text.to_owned()], true).remove(0)
    }

    /// As [`Api::find`] for each text, in one round trip for the names and one for the uids.
    pub(super) fn find_each(&self, texts: &[String]) -> Vec<Result<Located, Status>> {
        let found = self.search(texts, false);
        if self.node.layout().regions().len() <= 1 {
            return found;
        }
        let layout = self.node.layout();
        let records = |(_, uid): &Located| {
            let uid = *uid;
            layout.candidates(uid).map(move |at| (at, GetRow(uid)))
        };
        let queries: Vec<_> = found.iter().flatten().flat_map(records).collect();
        let (rows, _) = track(|| self.node.scatter(&queries));
        let mut tokens: BTreeMap<Uid, BTreeSet<String>> = BTreeMap::new();
        for row in rows.into_iter().flatten().flatten() {
            if row.link == Link::Connected {
                let of_agent = tokens.entry(row.uid).or_default();
                of_agent.insert(row.token.to_string());
            }
        }
        // Within a region a uid is bound to one token, but two hosts could use the same uid in different regions.
        let unambiguous = |agent: Located| match tokens.get(&agent.1) {
            Some(tokens) if tokens.len() > 1 => Err(Status::failed_precondition(format!(
                "agent {} is connected in several regions, with the tokens {tokens:?}: revoke the wrong one, or use a selector with `label:muster.region`",
                agent.1
            ))),
            _ => Ok(agent),
        };
        found
            .into_iter()
            .map(|agent| agent.and_then(unambiguous))
            .collect()
    }

    fn search(&self, texts: &[String], allow_partial: bool) -> Vec<Result<Located, Status>> {
        let uids: Vec<Uid> = texts.iter().filter_map(|text| text.parse().ok()).collect();
        let mut located = self.node.locate(&uids).into_iter();
        let partitions = self.node.layout().partitions();
        let names = texts
            .iter()
            .filter(|text| !text.is_empty() && text.parse::<Uid>().is_err());
        let queries: Vec<_> = names
            .flat_map(|name| partitions.clone().map(|at| (at, Named(name.clone()))))
            .collect();
        let (replies, missed) = track(|| self.node.scatter(&queries));
        let mut replies = replies.into_iter();
        let find = |text: &String| {
            if let Some(agent) = text.parse::<Uid>().ok().and_then(|_| located.next()) {
                return Ok(agent);
            }
            if text.is_empty() {
                return Err(Status::invalid_argument(
                    "no agent specified: provide a UID, UID prefix or host name",
                ));
            }
            let mut ranked = Vec::new();
            for (at, reply) in partitions.clone().zip(replies.by_ref()) {
                let matches = reply.into_iter().flatten();
                ranked.extend(matches.map(|(fit, uid)| (fit, (at, uid))));
            }
            // A partition that does not respond may have another agent of that name.
            let is_good_enough = allow_partial && ranked.iter().any(|(fit, _)| fit.reporting);
            if !missed.missing.is_empty() && !is_good_enough {
                return Err(Unreadable::of(&self.node, missed.missing.clone()).into());
            }
            self.best(text, ranked)
        };
        texts.iter().map(find).collect()
    }

    fn best(&self, text: &str, ranked: Vec<(Fit, Located)>) -> Result<Located, Status> {
        let best = ranked.iter().map(|(fit, _)| *fit).max();
        let best = ranked.into_iter().filter(|(fit, _)| Some(*fit) == best);
        match best.map(|(_, agent)| agent).collect::<Vec<_>>().as_slice() {
            [] => Err(not_found("agent", text, "agents list")),
            [agent] => Ok(*agent),
            // All matches are the same agent, which has connected in several regions.
            [(_, uid), rest @ ..] if rest.iter().all(|(_, other)| other == uid) => {
                Ok((self.node.client_of(*uid).index, *uid))
            }
            several => {
                let examples = several.iter().take(3).map(|(_, uid)| uid).join(", ");
                Err(Status::failed_precondition(format!(
                    "`{text}` matches several agents, e.g. {examples}: use a UID"
                )))
            }
        }
    }

    pub(super) fn matching_versions(
        &self,
        filter: Filter,
    ) -> Result<Vec<(Located, u64)>, Unreadable> {
        let replies = self.node.complete(|| {
            self.node
                .gather_each(&Matching(filter, control::survey::drift::norms(&self.node)))
        })?;
        let agents = replies.into_iter().enumerate().flat_map(|(at, reply)| {
            let agents = reply.into_iter().flatten();
            agents.map(move |(uid, version)| ((at, uid), version))
        });
        Ok(agents.collect())
    }

    /// Resolves the targets of a command: the named agents or, if there are none, those that match the selector.
    pub(crate) fn resolve_targets(
        &self,
        uids: &[String],
        selector_text: &str,
    ) -> Result<Vec<Located>, Status> {
        if uids.is_empty() && selector_text.trim().is_empty() {
            return Err(Status::invalid_argument(
                "no agents specified: provide UIDs or a selector (`*` for all)",
            ));
        }
        if !uids.is_empty() {
            return self.find_each(uids).into_iter().collect();
        }
        let matching = self.matching_versions(Filter::new(selector_text, "", "")?)?;
        Ok(matching.into_iter().map(|(uid, _)| uid).collect())
    }
}
