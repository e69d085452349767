//! Lists one page of agents. Each partition returns its first agents after the page token, and the results are merged.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;

use control::survey::drift::Norms;
use control::typed;
use otelconfig::read::redact::redact_text;
use partition::Partition;
use partition::client::agents::GetRow;
use partition::client::{Located, Query};
use primitives::selector::Facts;
use proto::uid::Uid;
use proto::{api, store};
use state::catalog::{Cohort, Selection};
use tonic::Status;

use super::filter::Filter;
use super::search::{self, ConfigFilter, Unknown};
use super::show::{Describe, Described, link_name};
use super::top::Top;
use crate::Api;
use crate::cursor::{self, Cursor, Position};
use crate::rollouts::ABSENT;

const ATTRIBUTES_MAX: usize = 32;

/// The most agents that a partition describes before it knows whether they are on the page.
const DESCRIBED_MAX: usize = 64;

/// The built-in sort keys. Any other key is an attribute or label.
const COLUMNS: [&str; 8] = [
    "", "name", "version", "state", "link", "family", "health", "seen",
];

/// A sort key, compared by its number and then by its text.
type Key<'a> = (u64, Cow<'a, str>);

/// An agent's position in the sorted list. The uid breaks ties.
type Rank<'a> = (Key<'a>, Uid);

/// How to compute a sort key that is the same for all agents with the same status. `None` for other keys.
fn class_key(by: &str) -> Option<fn(Cohort<'_>) -> (u64, String)> {
    Some(match by {
        "version" => |cohort| (0, cohort.status.version.to_string()),
        "state" => |cohort| (0, cohort.state.name().to_owned()),
        "link" => |cohort| (0, link_name(cohort.status.link).to_owned()),
        "family" => |cohort| {
            let owner = cohort.status.owner.as_ref();
            let text = owner.map(|o| format!("{}\0{}\0{:020}", o.family, o.role, o.revision));
            (0, text.unwrap_or_default())
        },
        // Sorting by the exact time would skip and repeat agents between pages, because it changes with every
        // heartbeat.
        "seen" => |cohort| (cohort.silent.into(), String::new()),
        "health" => |cohort| (cohort.status.counts_as_healthy().into(), String::new()),
        _ => return None,
    })
}

/// Asks for the first `size` matching agents after a position.
#[derive(serde::Serialize, serde::Deserialize)]
struct Scan {
    filter: Filter,
    norms: Norms,
    /// Limits the scan to a rollout's members with this status, or to all its members if the status is empty.
    members: Option<(store::Rollout, String)>,
    by: String,
    descending: bool,
    after: Option<Rank<'static>>,
    size: usize,
    config: Option<ConfigFilter>,
    /// How many of the first agents to describe as well, which saves a second round trip.
    #[serde(default)]
    described: usize,
}

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Scanned {
    first: Vec<Rank<'static>>,
    total: u64,
    /// The number of matching agents after the position.
    remaining: usize,
    /// Whether any matching agent has the attribute to sort by.
    has_key: bool,
    unknown_configs: Unknown,
    /// `None` for an agent without a record.
    #[serde(default)]
    described: Vec<(Uid, Option<Described>)>,
}

partition::client::register!(Scan, "scan");

impl Query for Scan {
    type Reply = Scanned;

    fn run(&self, partition: &Partition) -> Scanned {
        let mut found = self.select(partition);
        let first = found.first.iter().take(self.described);
        found.described =
            Vec::from_iter(first.map(|(_, uid)| (*uid, Describe(*uid).run(partition))));
        found
    }
}

impl Scan {
    fn select(&self, partition: &Partition) -> Scanned {
        let members = self
            .members
            .as_ref()
            .map(|(rollout, bucket)| match bucket.as_str() {
                ABSENT => partition.absent(&rollout.id),
                _ => partition
                    .members_in(rollout, |other| bucket.is_empty() || other.name() == bucket),
            });
        let answers = (self.config.as_ref()).map(|it| {
            it.answers(partition, |catalog| {
                self.filter.select(catalog, &self.norms)
            })
        });
        let catalog = partition.catalog();
        let selection = self.filter.select(&catalog, &self.norms);
        let (selection, unknown) = match members {
            Some(members) => selection.among(&members),
            None => (selection, vec![]),
        };
        let (selection, unknown_configs) = search::narrow(answers, selection);
        let class_keys = class_key(&self.by).map(|key| catalog.by_class(key));
        let (mut total, mut remaining) = (0, 0);
        let mut top = Top::new(self.size, |a: &Rank<'_>, b: &Rank<'_>| {
            compare(a, b, self.descending)
        });
        let mut offer = |rank| {
            total += 1;
            if self
                .after
                .as_ref()
                .is_none_or(|after| compare(&rank, after, self.descending).is_gt())
            {
                remaining += 1;
                top.offer(rank);
            }
        };
        // A rollout still counts members that were forgotten or got a new uid, so list them too.
        for uid in unknown
            .into_iter()
            .filter(|_| self.filter.matches_all() && self.config.is_none())
        {
            offer((Key::default(), uid));
        }
        self.rank(&selection, class_keys.as_deref(), offer);
        let owned = |((number, text), uid): Rank<'_>| ((number, text.into_owned().into()), uid);
        Scanned {
            first: top.into_sorted().into_iter().map(owned).collect(),
            total,
            remaining,
            unknown_configs,
            has_key: selection
                .tables()
                .any(|(table, _)| table.column(&self.by).is_some()),
            described: vec![],
        }
    }

    /// Merges the partitions' replies. Also returns the partition of each agent in `first`.
    fn merge(&self, replies: Vec<Option<Scanned>>) -> (Scanned, Vec<usize>) {
        let (mut all, mut first) = (Scanned::default(), Vec::new());
        for (at, part) in replies.into_iter().enumerate() {
            let part = part.unwrap_or_default();
            first.extend(part.first.into_iter().map(|rank| (rank, at)));
            all.total += part.total;
            all.remaining += part.remaining;
            all.has_key |= part.has_key;
        }
        first.sort_by(|a, b| compare(&a.0, &b.0, self.descending));
        let (first, partitions) = first.into_iter().take(self.size).unzip();
        (Scanned { first, ..all }, partitions)
    }

    fn rank<'a>(
        &self,
        selection: &Selection<'a>,
        class_keys: Option<&'a [(u64, String)]>,
        mut offer: impl FnMut(Rank<'a>),
    ) {
        let (by_name, by_seen) = (matches!(self.by.as_str(), "" | "name"), self.by == "seen");
        for (table, slots) in selection.tables() {
            let column = if by_name {
                table.names()
            } else {
                table.column(&self.by)
            };
            for &slot in slots {
                let uid = table.uid(slot);
                let key = if by_seen && table.absent_since_ms(slot) != u64::MAX {
                    (u64::MAX - table.absent_since_ms(slot), Cow::default())
                } else if let Some(keys) = class_keys {
                    let (number, text) = &keys[table.class(slot).index()];
                    (*number, text.into())
                } else if let Some(column) = column {
                    (0, column.value(slot).into())
                } else if by_name {
                    (0, uid.to_string().into())
                } else {
                    Key::default()
                };
                offer((key, uid));
            }
        }
    }
}

#[inline]
fn compare(a: &Rank<'_>, b: &Rank<'_>, descending: bool) -> Ordering {
    let (first, second) = if descending {
        (&b.0, &a.0)
    } else {
        (&a.0, &b.0)
    };
    // Agents with the same key usually share its text, and `memcmp` is slow on empty strings.
    let texts = || match std::ptr::eq::<str>(&*first.1, &*second.1) {
        true => Ordering::Equal,
        false if first.1.is_empty() || second.1.is_empty() => first.1.len().cmp(&second.1.len()),
        false => first.1.cmp(&second.1),
    };
    first
        .0
        .cmp(&second.0)
        .then_with(texts)
        .then_with(|| a.1.cmp(&b.1))
}

type Descriptions = BTreeMap<Located, Option<Described>>;

fn take_described(replies: &mut [Option<Scanned>]) -> Descriptions {
    let mut all = Descriptions::new();
    for (at, reply) in replies.iter_mut().enumerate() {
        let described = reply.iter_mut().flat_map(|it| it.described.drain(..));
        all.extend(described.map(|(uid, it)| ((at, uid), it)));
    }
    all
}

/// A placeholder for a rollout member whose record has been deleted.
fn deleted(uid: Uid) -> api::Agent {
    api::Agent {
        uid: uid.to_string(),
        name: uid.to_string(),
        agent_state: api::AgentState::Deleted.into(),
        ..api::Agent::default()
    }
}

impl Api {
    pub(super) fn page(
        &self,
        request: &api::ListAgentsRequest,
    ) -> Result<api::ListAgentsResponse, Status> {
        if request.attributes.len() > ATTRIBUTES_MAX {
            return Err(Status::invalid_argument(format!(
                "{} attributes were asked for: name at most {ATTRIBUTES_MAX}",
                request.attributes.len()
            )));
        }
        if request.state == super::archive::ARCHIVED {
            return self.archived(request);
        }

        let (scan, cursor) = self.scan_query(request)?;
        let by = scan.by.as_str();
        let mut replies = self.node.gather_each(&scan);
        let described = take_described(&mut replies);
        let config = search::result(
            scan.config.as_ref(),
            replies.iter().flatten().map(|it| it.unknown_configs),
        );
        let (found, partitions) = scan.merge(replies);
        if !found.has_key && !COLUMNS.contains(&by) && found.total > 0 {
            return Err(Status::invalid_argument(format!(
                "no agent has `{by}` to sort by: use name, version, state, link, family, health, seen, or an attribute or \
                 label that they have"
            )));
        }
        let ranks = found.first.iter().zip(partitions);
        let queries: Vec<_> = ranks.map(|((_, uid), at)| (at, Describe(*uid))).collect();
        let replies = self.describe_all(&queries, described);
        let gone = (replies.iter().zip(&queries)).filter(|(reply, _)| matches!(reply, Some(None)));
        let archived = self.archived_rows(gone.map(|(_, (at, query))| (*at, query.0)));
        let former = |uid| {
            archived
                .get(&uid)
                .map_or_else(|| deleted(uid), super::archive::view)
        };
        let line =
            |(reply, (_, query)): (Option<Option<Described>>, &(usize, Describe))| match reply? {
                Some(described) => Some(self.line(described, &scan.norms, &request.attributes)),
                None => scan.members.is_some().then(|| former(query.0)),
            };
        let mut agents: Vec<_> = replies.into_iter().zip(&queries).filter_map(line).collect();
        if by == "seen" {
            agents.sort_by_key(|agent| match scan.descending {
                true => u64::MAX - agent.last_seen_ms_ago,
                false => agent.last_seen_ms_ago,
            });
        }
        let last = found.first.last().filter(|_| found.remaining > scan.size);
        Ok(api::ListAgentsResponse {
            agents,
            next_page_token: last
                .map(|last| cursor.token(&position(last, by)))
                .unwrap_or_default(),
            total: found.total,
            config,
            ..api::ListAgentsResponse::default()
        })
    }

    /// The replies to these queries. It sends only those that the scan has not answered.
    fn describe_all(
        &self,
        queries: &[(usize, Describe)],
        mut known: Descriptions,
    ) -> Vec<Option<Option<Described>>> {
        let missing = queries
            .iter()
            .filter(|(at, it)| !known.contains_key(&(*at, it.0)));
        let missing = Vec::from_iter(missing.map(|(at, it)| (*at, Describe(it.0))));
        let mut replies = self.node.scatter(&missing).into_iter();

        let reply = |(at, it): &(usize, Describe)| {
            let described = known.remove(&(*at, it.0));
            described.or_else(|| replies.next().flatten())
        };
        queries.iter().map(reply).collect()
    }

    /// Enough for nearly every page: a region's agents are spread evenly over its partitions, but may all sort first.
    fn described_ahead(&self, size: usize) -> usize {
        if self.node.live_clients().iter().all(|it| it.is_local()) {
            return 0;
        }

        let layout = self.node.layout();
        let fewest = layout.regions().iter().map(|it| it.partitions.len()).min();
        let likely = size.min(2 * size.div_ceil(fewest.unwrap_or(1)) + 4);
        if likely <= DESCRIBED_MAX { likely } else { 0 }
    }

    fn scan_query(&self, request: &api::ListAgentsRequest) -> Result<(Scan, Cursor), Status> {
        let api::ListAgentsRequest {
            selector,
            text,
            sort,
            state,
            rollout,
            bucket,
            error,
            family,
            ..
        } = request;
        let filter = self
            .filter(selector, text, state)?
            .with_error(error)
            .with_family(family);
        let in_bucket = bucket.replace('_', " ");
        let listed = (!rollout.is_empty())
            .then(|| self.listable(rollout, &in_bucket))
            .transpose()?;
        let by = sort.strip_prefix('-').unwrap_or(sort);
        let search = request.config.as_ref().map(|search| format!("{search:?}"));
        let filters = [selector, text, sort, state, rollout, bucket, error, family];
        let filters = filters.into_iter().chain(&search).map(String::as_str);
        let cursor = Cursor::new(&["agents"].into_iter().chain(filters).collect::<Vec<_>>());
        let after = cursor.position(&request.page_token)?.map(|position| {
            self.rank_at(position, by)
                .ok_or_else(|| cursor::invalid(&request.page_token))
        });
        let size = cursor::page_size(request.page_size);
        let scan = Scan {
            filter,
            norms: control::survey::drift::norms(&self.node),
            members: listed.map(|rollout| (rollout, in_bucket)),
            by: by.to_owned(),
            descending: by != sort,
            after: after.transpose()?,
            size,
            config: ConfigFilter::parse(request.config.as_ref())?,
            described: self.described_ahead(size),
        };
        Ok((scan, cursor))
    }

    fn rank_at(&self, position: Position, by: &str) -> Option<Rank<'static>> {
        let uid = Uid::from_wire(&position.uid).ok()?;
        let text = position.text.or_else(|| {
            let row = self.node.client_of(uid).query(&GetRow(uid)).ok()??;
            row.get(by).map(str::to_owned)
        })?;
        Some(((*position.numbers.first()?, text.into()), uid))
    }

    fn line(&self, described: Described, norms: &Norms, attributes: &[String]) -> api::Agent {
        let Described {
            row, desired, line, ..
        } = described;
        let drift = norms.drift(&row, &desired);
        let attributes = attributes
            .iter()
            .filter_map(|key| Some((key.clone(), row.get(key)?.to_owned())));
        self.with_version_warning(api::Agent {
            drift_kinds: drift
                .iter()
                .map(|drift| typed::drift_kind(drift.kind()).into())
                .collect(),
            attributes: attributes.collect(),
            ..line
        })
    }
}

/// Anyone can decode a page token, so a sort value that holds a secret is left out. `rank_at` reads it from the agent.
fn position(((number, text), uid): &Rank<'_>, by: &str) -> Position {
    Position {
        numbers: vec![*number],
        text: (COLUMNS.contains(&by) || redact_text(text) == *text).then(|| text.to_string()),
        uid: uid.as_bytes().to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_does_not_carry_a_secret_attribute() {
        let at = |text: &str| {
            position(
                &((0, text.into()), Uid::from_wire(&[1; 16]).unwrap()),
                "db.url",
            )
            .text
        };
        assert_eq!(at("postgres://app:hunter2hunter2@db/app"), None);
        assert_eq!(at("postgres://db/app").unwrap(), "postgres://db/app");
    }
}
