//! Lists the pods whose records have moved to disk. Each page reads the whole archive.

use std::collections::BTreeMap;

use partition::Partition;
use partition::client::{Query, StoreError};
use partition::ledger::table;
use primitives::selector::{Facts, Selector};
use proto::uid::Uid;
use proto::wire::Encoded;
use proto::{api, store};
use state::inventory::{Interner, Row};
use tonic::Status;

use super::show::record_view;
use crate::Api;
use crate::cursor::{self, Cursor};

/// The value of `ListAgentsRequest.state`.
pub(super) const ARCHIVED: &str = "archived";

/// Asks for the first `size` matching pods after a uid, and the number of all that match.
#[derive(serde::Serialize, serde::Deserialize)]
struct ListArchived {
    selector: Option<Selector>,
    attributes: Vec<String>,
    after: String,
    size: usize,
}

partition::client::register!(ListArchived, "list_archived");

impl Query for ListArchived {
    type Reply = Result<(Vec<Encoded<api::Agent>>, u64), StoreError>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let (mut first, mut total, ledger) = (Vec::new(), 0, partition.ledger.view()?);
        let mut interner = Interner::default();
        for stored in ledger.scan::<store::Agent>(table::ARCHIVE, &[]) {
            let (key, version, agent) = stored?;
            let Ok(uid) = Uid::from_wire(&key) else {
                continue;
            };
            let row = Row::new(uid, version, &agent, &mut interner);
            if self.selector.as_ref().is_some_and(|it| !it.matches(&row)) {
                continue;
            }

            total += 1;
            if first.len() < self.size && uid.to_string() > self.after {
                let attribute = |key: &String| Some((key.clone(), row.get(key)?.to_owned()));
                first.push(Encoded(api::Agent {
                    attributes: self.attributes.iter().filter_map(attribute).collect(),
                    ..view(&row)
                }));
            }
        }
        Ok((first, total))
    }
}

/// The row of an archived pod.
#[derive(serde::Serialize, serde::Deserialize)]
struct GetArchived(Uid);

partition::client::register!(GetArchived, "get_archived");

impl Query for GetArchived {
    type Reply = Option<Row>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let stored = partition
            .ledger
            .get::<store::Agent>(table::ARCHIVE, self.0.as_bytes());
        let (version, agent) = stored.ok()??;
        Some(Row::new(self.0, version, &agent, &mut Interner::default()))
    }
}

pub(super) fn view(row: &Row) -> api::Agent {
    api::Agent {
        agent_state: api::AgentState::NotReached.into(),
        ..record_view(row)
    }
}

impl Api {
    /// The rows of those agents that are archived. Each is given with its partition.
    pub(crate) fn archived_rows(
        &self,
        agents: impl Iterator<Item = (usize, Uid)>,
    ) -> BTreeMap<Uid, Row> {
        let queries = Vec::from_iter(agents.map(|(at, uid)| (at, GetArchived(uid))));
        let rows = self.node.scatter(&queries).into_iter().flatten().flatten();
        rows.map(|it| (it.uid, it)).collect()
    }

    pub(super) fn archived(
        &self,
        request: &api::ListAgentsRequest,
    ) -> Result<api::ListAgentsResponse, Status> {
        let others = [
            &request.text,
            &request.rollout,
            &request.error,
            &request.family,
        ];
        if others.iter().any(|it| !it.is_empty()) || request.config.is_some() {
            return Err(Status::invalid_argument(
                "archived pods can be found only by a selector: leave out the other filters",
            ));
        }
        let (cursor, size) = (
            Cursor::new(&[ARCHIVED, &request.selector]),
            cursor::page_size(request.page_size),
        );
        let after = cursor.position(&request.page_token)?.and_then(|it| it.text);
        let query = ListArchived {
            selector: crate::selector(&request.selector)?,
            attributes: request.attributes.clone(),
            after: after.unwrap_or_default(),
            // One more shows whether there is a next page.
            size: size + 1,
        };

        let (mut agents, mut total) = (Vec::new(), 0);
        for reply in self.node.gather(&query) {
            let (first, matching) = reply?;
            agents.extend(first.into_iter().map(|it| it.0));
            total += matching;
        }
        agents.sort_by(|a, b| a.uid.cmp(&b.uid));

        let (agents, next_page_token) =
            cursor.take(agents, |it| it.uid.clone(), false, (size, ""))?;
        Ok(api::ListAgentsResponse {
            agents,
            next_page_token,
            total,
            ..api::ListAgentsResponse::default()
        })
    }
}
