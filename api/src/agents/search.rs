//! Narrows a selection of agents by their effective configs.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};

use fleet::search::{Search, Topology};
use partition::Partition;
use partition::client::Query;
use partition::client::agents::{GetRecord, searchable_config};
use proto::api;
use proto::uid::Uid;
use state::catalog::Selection;
use state::inventory::effective_key;
use tonic::Status;

/// The cache starts again when the configs behind it, as they were reported, exceed this.
const CACHED_BYTES_MAX: u64 = 256 << 20;

/// What a small config counts as, so that the number of entries is limited too.
const ENTRY_BYTES_MIN: u64 = 8 << 10;

/// Parsed configs by the addresses of their contents, so all partitions of a process can share them.
static CACHE: LazyLock<Mutex<Cache>> = LazyLock::new(Mutex::default);

#[derive(Default)]
struct Cache {
    topologies: HashMap<Arc<str>, Option<Arc<Topology>>>,
    bytes: u64,
}

#[derive(serde::Serialize, serde::Deserialize)]
pub(super) struct ConfigFilter {
    search: Search,
    /// Keeps the agents for which the search has no answer, instead of those that match.
    unknown: bool,
}

/// The agents that a search had no answer for. `None` from a node whose release ignores the search.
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

pub(super) fn narrow<'a>(
    filter: Option<&ConfigFilter>,
    partition: &Partition,
    selection: Selection<'a>,
) -> (Selection<'a>, Unknown) {
    let Some(ConfigFilter { search, unknown }) = filter else {
        return (selection, None);
    };
    let judge = |key: &Arc<str>, example| search.matches(&*topology(partition, key, example)?);
    let (selection, unjudged) = selection.with_config(judge, (!unknown).then_some(true));
    (selection, Some(unjudged))
}

/// Adds up the partitions' replies. An older node has replied with all of its agents, so the search must fail.
pub(super) fn result(
    filter: Option<&ConfigFilter>,
    replies: impl IntoIterator<Item = Unknown>,
) -> Result<Option<api::ConfigSearchResult>, Status> {
    match (filter, replies.into_iter().sum::<Unknown>()) {
        (None, _) => Ok(None),
        (Some(_), Some(unknown)) => Ok(Some(api::ConfigSearchResult { unknown })),
        (Some(_), None) => Err(Status::failed_precondition(
            "a node runs a release without config search: finish the upgrade, which `muster cluster status` shows",
        )),
    }
}

/// `example` is an agent that has the config with this `key`.
fn topology(partition: &Partition, key: &Arc<str>, example: Uid) -> Option<Arc<Topology>> {
    if let Some(cached) = cache().topologies.get(key) {
        return cached.clone();
    }
    let (_, agent) = GetRecord(example).run(partition).ok()??;
    // The agent may have reported another config since the catalog was read.
    let config = agent.effective.as_ref();
    let config = config.filter(|_| *effective_key(&agent) == **key)?;
    let topology = Topology::of(&searchable_config(partition, &agent)?).map(Arc::new);
    let bytes = config
        .files
        .iter()
        .map(|file| file.size)
        .sum::<u64>()
        .max(ENTRY_BYTES_MIN);
    let mut cache = cache();
    if cache.bytes + bytes > CACHED_BYTES_MAX {
        *cache = Cache::default();
    }
    cache.bytes += bytes;
    cache.topologies.insert(key.clone(), topology.clone());
    topology
}

fn cache() -> MutexGuard<'static, Cache> {
    CACHE.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_fails_if_a_node_has_ignored_it() {
        let request = api::ConfigSearch {
            pipeline: "logs".into(),
            ..Default::default()
        };
        let filter = ConfigFilter::parse(Some(&request)).unwrap();
        assert_eq!(
            result(filter.as_ref(), [Some(1), Some(2)])
                .unwrap()
                .unwrap()
                .unknown,
            3
        );
        assert_eq!(
            result(filter.as_ref(), [Some(1), None]).unwrap_err().code(),
            tonic::Code::FailedPrecondition
        );
        assert_eq!(result(None, [None]).unwrap(), None);
    }
}
