//! Looks up agent names by UID for display. This is best effort: if a lookup fails, the UID is shown.

use futures::StreamExt;
use itertools::Itertools;
use proto::api;

use crate::operator::client::{Agents, Client};
use crate::output::Output;
use crate::render::names::Names;

/// Limits the requests for one screen. Further agents are shown by UID.
const NAMES_MAX: usize = 100;
const CONCURRENCY: usize = 16;

/// Sends no request for JSON and YAML output, which show only UIDs.
pub async fn lookup<'a>(
    uids: impl IntoIterator<Item = &'a str>,
    client: &Client,
    out: Output,
) -> Names {
    let mut names = Names::default();
    if !out.is_machine_readable() {
        lookup_into(&mut names, uids, client).await;
    }
    names
}

/// Looks up the UIDs that are not in `names` yet.
pub async fn lookup_into<'a>(
    names: &mut Names,
    uids: impl IntoIterator<Item = &'a str>,
    client: &Client,
) {
    let unknown = uids.into_iter().filter(|uid| !names.contains(uid));
    let unknown = unknown.sorted_unstable().dedup().take(NAMES_MAX);
    let mut results = futures::stream::iter(unknown)
        .map(async |uid| (uid, name(uid, client).await))
        .buffer_unordered(CONCURRENCY);
    while let Some((uid, name)) = results.next().await {
        // A failed lookup is cached as an empty name, so that a watch does not repeat it.
        names.insert(uid.to_owned(), name.unwrap_or_default());
    }
}

async fn name(uid: &str, client: &Client) -> Option<String> {
    let request = api::GetAgentRequest {
        uid: uid.to_owned(),
        only_agent: true,
        ..api::GetAgentRequest::default()
    };
    let response = client.service::<Agents>().get_agent(request).await.ok()?;
    Some(response.into_inner().agent?.name)
}
