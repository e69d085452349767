//! The log of events that `WatchEvents` reads. It exists from the first watch on, and keeps the newest [`KEPT`].

use partition::ledger::{Fatal, ProposeError, View, delete_any, entry, put, put_any, table};
use proto::api::Event;
use proto::store::{EventLog, Write};

use crate::local::Node;

pub const KEPT: u64 = 20_000;

const HEAD_KEY: &str = "log";

/// The log's end, with its version. `None` before the first watch.
pub fn head(view: &View) -> Result<Option<(u64, EventLog)>, Fatal> {
    view.get(table::NOTIFIER, HEAD_KEY.as_bytes())
}

/// Starts the log, unless it exists. Rollout events up to `audit_seq` stay out of it.
pub async fn start(node: &Node, audit_seq: u64) -> Result<(), ProposeError> {
    let write = put(
        table::NOTIFIER,
        HEAD_KEY,
        0,
        &EventLog { last: 0, audit_seq },
    );
    match node
        .control_ledger
        .propose(entry(vec![write], vec![]))
        .await
    {
        Ok(_) | Err(ProposeError::Conflict(_)) => Ok(()),
        Err(error) => Err(error),
    }
}

/// `None` if it has not happened yet, or is no longer kept.
pub fn event(view: &View, number: u64) -> Result<Option<Event>, Fatal> {
    Ok(view
        .get(table::EVENT, &number.to_be_bytes())?
        .map(|(_, it)| it))
}

/// The writes that append events, if the log exists. Two sources that append at once conflict, and one tries again.
pub(super) fn append<'a>(
    view: &View,
    events: impl IntoIterator<Item = &'a Event>,
) -> Result<Vec<Write>, Fatal> {
    let Some((version, mut log)) = head(view)? else {
        return Ok(vec![]);
    };

    let mut writes = Vec::new();
    for event in events {
        log.last += 1;
        writes.push(put_any(table::EVENT, log.last.to_be_bytes(), event));
        writes.extend(
            (log.last.checked_sub(KEPT)).map(|old| delete_any(table::EVENT, old.to_be_bytes())),
        );
    }
    if !writes.is_empty() {
        writes.push(put(table::NOTIFIER, HEAD_KEY, version, &log));
    }
    Ok(writes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn the_log_begins_with_the_first_watch_and_keeps_the_newest_events() {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::standalone(directory.path()).await.unwrap();
        let view = || node.control_ledger.view().unwrap();
        let events = Vec::from_iter((1..=KEPT + 2).map(|at_ms| Event {
            at_ms,
            ..Event::default()
        }));
        assert_eq!(append(&view(), &events).unwrap(), []);

        start(&node, 0).await.unwrap();
        let writes = append(&view(), &events).unwrap();
        node.control_ledger
            .propose(entry(writes, vec![]))
            .await
            .unwrap();
        start(&node, 0).await.unwrap();

        let kept =
            [2, 3, KEPT + 2, KEPT + 3].map(|it| event(&view(), it).unwrap().map(|it| it.at_ms));
        assert_eq!(kept, [None, Some(3), Some(KEPT + 2), None]);
        assert_eq!(head(&view()).unwrap().unwrap().1.last, KEPT + 2);
        node.stop().await;
    }
}
