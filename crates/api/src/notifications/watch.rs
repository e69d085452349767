//! Streams the log of events, from now or from where an earlier watch stopped.

use std::time::Instant;

use fleet::governance::grants::Teams;
use futures::{StreamExt, TryStreamExt};
use node::notifications::log;
use partition::control::{Documents, IDENTITY_KEY};
use partition::ledger::{Fatal, View};
use proto::api::event::Data;
use proto::api::{Event, WatchEventsRequest};
use proto::operator::SUBSCRIBABLE;
use tonic::Status;

use crate::cursor::{Cursor, Position};
use crate::details::{bad_field, with_reason};
use crate::watch::{HEARTBEAT, Watch};
use crate::{Api, heavy, storage_error, teams, write_error};

/// The most events that a watch reads per poll.
const BATCH: u64 = 2_000;

struct Reader {
    /// Empty: all.
    types: Vec<i32>,
    teams: Option<Teams>,
    /// The last event that was sent or skipped.
    last: u64,
    cursor: Cursor,
}

impl Api {
    pub(super) async fn event_watch(
        &self,
        request: WatchEventsRequest,
        teams: Option<Teams>,
    ) -> Result<Watch<Event>, Status> {
        let is_known = |kind: &&i32| SUBSCRIBABLE.iter().any(|it| i32::from(*it) == **kind);
        if let Some(unknown) = request.types.iter().find(|it| !is_known(it)) {
            let message = format!("event type {unknown} cannot be watched: leave it out");
            return Err(bad_field("types", "INVALID_EVENT_TYPE", message));
        }
        let end = self.end_of_log().await?;

        // A restored cluster uses the numbers after its backup again.
        let identity = self
            .node
            .control
            .read()
            .identity
            .get(IDENTITY_KEY)
            .map(|it| format!("{:?}", it.value.id));
        let cursor = Cursor::new(&["events", &identity.unwrap_or_default()]);
        let last = match cursor
            .position(&request.position)
            .map(|it| it.map(|it| it.numbers))
        {
            Ok(None) => end,
            Ok(Some(numbers)) if numbers.len() == 1 && numbers[0] <= end => numbers[0],
            _ => {
                let message = "the position is from another server or from before a restore: watch without it";
                return Err(bad_field("position", "INVALID_POSITION", message));
            }
        };
        let types = request.types;
        let mut reader = Reader {
            types,
            teams,
            last,
            cursor,
        };

        let (first, mut quiet_since) = (reader.marked(Event::default()), Instant::now());
        let batches = self.ticks()?.map(move |api| {
            let mut events = heavy::run(|| reader.read(&api?))?;
            if events.is_empty() && quiet_since.elapsed() >= HEARTBEAT {
                events.push(reader.marked(Event::default()));
            }
            if !events.is_empty() {
                quiet_since = Instant::now();
            }
            Ok::<_, Status>(futures::stream::iter(events).map(Ok))
        });
        Ok(futures::stream::iter([Ok(first)])
            .chain(batches.try_flatten())
            .boxed())
    }

    /// The number of the newest event. The first call starts the log.
    async fn end_of_log(&self) -> Result<u64, Status> {
        if let Some((_, head)) = self.read_stored(log::head)? {
            return Ok(head.last);
        }
        // As the leader, an older node would pass events on to webhooks without logging them.
        if let Some(old) = self.node.control.read().node_before("0.7.0") {
            let message = format!(
                "node {} runs Muster {}, which logs no events: finish the upgrade first",
                old.id, old.version
            );
            return Err(Status::failed_precondition(message));
        }

        let audit_seq = self.node.control_ledger.audit_head();
        let audit_seq = audit_seq.map_err(|it| storage_error(&Fatal::storage(it)))?;
        log::start(&self.node, audit_seq)
            .await
            .map_err(|it| write_error(&it))?;
        Ok(0)
    }
}

impl Reader {
    /// The events after the position, which this advances.
    fn read(&mut self, api: &Api) -> Result<Vec<Event>, Status> {
        let read = |view: &View| {
            let end = log::head(view)?.map_or(0, |(_, it)| it.last);
            let numbers = self.last + 1..=end.min(self.last + BATCH);
            numbers
                .map(|it| log::event(view, it))
                .collect::<Result<Option<Vec<_>>, _>>()
        };
        let Some(found) = api.read_stored(read)? else {
            let message = format!(
                "only the newest {} events are kept, and some after this position are gone: watch without it",
                log::KEPT
            );
            return Err(with_reason(
                Status::out_of_range(message),
                "POSITION_EXPIRED",
                &[],
            ));
        };

        let (mut events, documents) = (Vec::new(), api.node.control.read());
        for event in found {
            self.last += 1;
            let is_wanted = self.types.is_empty() || self.types.contains(&event.r#type);
            if is_wanted && is_visible(&event, &documents, self.teams.as_ref()) {
                events.push(self.marked(event));
            }
        }
        Ok(events)
    }

    fn marked(&self, event: Event) -> Event {
        let position = Position {
            numbers: vec![self.last],
            ..Position::default()
        };
        Event {
            position: self.cursor.token(&position),
            ..event
        }
    }
}

/// A team gets the events of its own families, and of the rollouts that it can read.
fn is_visible(event: &Event, documents: &Documents, teams: Option<&Teams>) -> bool {
    let owns_family = |name: &str| teams::owns_family(documents, teams, name);
    let owns_rollout = |id: &str| {
        let rollout = documents.rollouts.get(id);
        rollout.is_some_and(|it| teams::owns_rollout(documents, teams, &it.value))
    };
    match &event.data {
        _ if teams.is_none() => true,
        Some(Data::Rollout(it)) => owns_rollout(&it.rollout),
        Some(Data::Approval(it)) => owns_rollout(&it.rollout),
        Some(Data::Violation(it)) => owns_family(&it.family),
        Some(Data::Delivery(it)) => owns_family(&it.family),
        Some(Data::Token(it)) => owns_family(&it.family),
        Some(Data::Outlier(_) | Data::Coverage(_) | Data::Incident(_) | Data::Cluster(_))
        | None => false,
    }
}
