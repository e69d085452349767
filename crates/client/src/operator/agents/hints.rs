//! Hints for a selector that may not mean what its author thinks.

use std::collections::BTreeSet;

use itertools::Itertools;
use primitives::selector::{Selector, Term, Test};
use proto::api::ListAttributeKeysRequest;

use crate::operator::client::{Agents, Client};
use crate::output::notice;
use crate::render::text::{clean, plural};

/// Each key takes one request.
const KEYS_CHECKED_MAX: usize = 8;

/// Without `telemetry.errors`, such agents have no error to show.
pub async fn losing_data(selector: &str, client: &Client) {
    let request = proto::api::ListAgentsRequest {
        selector: selector.to_owned(),
        state: "losing data".to_owned(),
        page_size: 1,
        ..Default::default()
    };
    let listed = client.call("list agents", Agents::list_agents, &request);
    if let Some(total) = listed.await.ok().map(|it| it.total).filter(|it| *it > 0) {
        notice(format_args!(
            "failing to deliver: {}; `muster flows` shows where, and the collectors' logs show why",
            plural(total, "agent")
        ));
    }
}

/// Such agents look healthy and converged in a list.
pub async fn exporting_nothing(client: &Client) {
    let request = proto::api::ListAgentsRequest {
        state: "exports nothing".to_owned(),
        page_size: 3,
        ..Default::default()
    };
    let listed = client.call("list agents", Agents::list_agents, &request);
    if let Some(found) = listed.await.ok().filter(|it| it.total > 0) {
        notice(format_args!(
            "warning: nothing is exported by {}, such as {}; list them with `muster agents list --state 'exports nothing'`",
            plural(found.total, "managed agent"),
            found.agents.iter().map(|it| clean(&it.name)).join(", ")
        ));
    }
}

/// A misspelled key silently matches no agent or, with `!=`, every agent.
pub async fn unknown_keys(selector: &str, client: &Client) {
    let Ok(selector) = Selector::parse(selector) else {
        return;
    };
    let keys: BTreeSet<&str> = selector.terms().iter().map(Term::key).collect();
    for key in keys.into_iter().take(KEYS_CHECKED_MAX) {
        let request = ListAttributeKeysRequest {
            prefix: key.to_owned(),
            ..Default::default()
        };
        let known = client
            .call("list keys", Agents::list_attribute_keys, &request)
            .await;
        if known.is_ok_and(|known| {
            known.unreadable.is_empty() && known.keys.iter().all(|it| it.key != key)
        }) {
            notice(format_args!(
                "warning: no agent has the key `{key}`; `muster agents get AGENT -o wide` shows the keys that one has"
            ));
        }
    }
}

/// Explains two common mistakes: using a table column as a key, and quoting a wildcard.
pub fn no_match(selector: &str) {
    let Ok(selector) = Selector::parse(selector) else {
        return;
    };
    for term in selector.terms() {
        let key = term.key();
        let instead = match (key, term.test()) {
            ("link" | "state" | "status" | "health", _) => "--state, as in `--state connected`",
            ("version", _) => "`service.version`",
            ("name", _) => "`host.name` or --text",
            ("family" | "revision", _) => "`muster agents list --rollout FAMILY`",
            (_, Test::Equal(value)) if value.contains('*') => {
                notice(format_args!(
                    "hint: a quoted value of `{key}` is literal; remove the quotes to use * as a wildcard"
                ));
                continue;
            }
            _ => continue,
        };
        notice(format_args!(
            "hint: selectors match attributes and labels, not columns; instead of `{key}`, use {instead}"
        ));
    }
}
