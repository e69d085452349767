//! Narrows a selection of agents by their effective configs.

use std::collections::HashMap;
use std::sync::Arc;

use otelconfig::read::search::{Search, Topology};
use partition::Partition;
use partition::client::configs;
use primitives::memo::Memo;
use proto::api;
use proto::uid::Uid;
use state::catalog::{Catalog, Selection};
use tonic::Status;

/// Agents can report new configs while the known ones are parsed.
const ROUNDS_MAX: usize = 3;

/// Topologies by the addresses of their contents, so all partitions of a process can share them.
///
/// A survey reads them all in turn, so it would find none of them if they did not all fit. Each is therefore weighted by
/// its own size: stock masking makes a config 200 KB long, but adds little to its topology.
static TOPOLOGIES: Memo<Option<Arc<Topology>>> = Memo::new(256 << 20);

/// What a small topology counts as, so that the number of entries is limited too.
const TOPOLOGY_BYTES_MIN: usize = 8 << 10;

#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct ConfigFilter {
    search: Search,
    /// Keeps the agents for which the search has no answer, instead of those that match.
    unknown: bool,
}

/// The agents that a search had no answer for. `None` without a search.
pub(super) type Unknown = Option<u64>;

impl ConfigFilter {
    pub(super) fn parse(request: Option<&api::ConfigSearch>) -> Result<Option<Self>, Status> {
        let Some(request) = request.filter(|it| **it != api::ConfigSearch::default()) else {
            return Ok(None);
        };
        let search = Search::parse(
            &request.has,
            &request.lacks,
            &request.pipeline,
            &request.sends_to,
        );
        let search = search.map_err(|error| Status::invalid_argument(error.to_string()))?;
        Ok(Some(ConfigFilter {
            search,
            unknown: request.unknown,
        }))
    }
}

/// A search's answer for each config of one partition.
pub(super) struct Answers {
    by_config: HashMap<Arc<str>, Option<bool>>,
    wanted: Option<bool>,
}

impl ConfigFilter {
    /// Judges the configs of the agents that `select` chooses. Call it before locking the catalog: it may parse them.
    pub(super) fn answers(
        &self,
        partition: &Partition,
        select: impl for<'c> Fn(&'c Catalog) -> Selection<'c>,
    ) -> Answers {
        let mut by_config = HashMap::new();
        for _ in 0..ROUNDS_MAX {
            let mut unread = Vec::new();
            let note = |key: &Arc<str>, example| {
                unread.extend((!by_config.contains_key(key)).then(|| (key.clone(), example)));
                None
            };
            select(&partition.catalog()).with_config(note, None);
            let mut has_parsed = false;
            for (key, example) in unread {
                let cached = TOPOLOGIES.get(&configs::digest(&key));
                has_parsed |= cached.is_none();
                if let Some(topology) = cached.or_else(|| topology(partition, &key, example)) {
                    by_config.insert(key, topology.and_then(|it| self.search.matches(&it)));
                }
            }
            if !has_parsed {
                break;
            }
        }
        Answers {
            by_config,
            wanted: (!self.unknown).then_some(true),
        }
    }
}

/// An agent that has reported a new config since `answers` were found counts as unknown.
pub(super) fn narrow(
    answers: Option<Answers>,
    selection: Selection<'_>,
) -> (Selection<'_>, Unknown) {
    let Some(Answers { by_config, wanted }) = answers else {
        return (selection, None);
    };
    let (selection, unjudged) = selection.with_config(|key, _| *by_config.get(key)?, wanted);
    (selection, Some(unjudged))
}

/// Adds up the partitions' replies.
pub(super) fn result(
    filter: Option<&ConfigFilter>,
    replies: impl IntoIterator<Item = Unknown>,
) -> Option<api::ConfigSearchResult> {
    let unknown = replies.into_iter().flatten().sum();
    filter.map(|_| api::ConfigSearchResult { unknown })
}

/// `None` if the config is unknown. Hold no lock, since this can parse it.
pub(super) fn cached_topology(
    partition: &Partition,
    key: &Arc<str>,
    example: Uid,
) -> Option<Arc<Topology>> {
    topology(partition, key, example)?
}

/// `None` if `example` no longer has the config with this `key`. The inner `None`: the config has no topology.
fn topology(partition: &Partition, key: &Arc<str>, example: Uid) -> Option<Option<Arc<Topology>>> {
    TOPOLOGIES.try_get_or(configs::digest(key), || {
        let config = configs::parsed(partition, key, example)?.config;
        let topology = config.and_then(|it| Topology::of(&it));
        let bytes = topology.as_ref().map_or(0, Topology::bytes);
        Some((topology.map(Arc::new), bytes.max(TOPOLOGY_BYTES_MIN)))
    })
}
