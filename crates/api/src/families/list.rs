//! `ListFamilies`: filters and orders all families by their health and throughput, and builds one page of them.

use std::sync::Arc;

use control::survey::drift;
use fleet::flows::Subject;
use fleet::flows::history::Point;
use fleet::governance::grants::Teams;
use partition::client::agents::Tally;
use proto::api::{self, ClaimLevel, FamilyOrder};
use proto::store::{self, Link};
use tonic::Status;

use crate::cursor::Cursor;
use crate::status::answers::{EXPORTS_NOTHING, FamilyAgents, family_health};
use crate::teams::is_orphan;
use crate::{Api, details, teams, throughput};

/// A family with what its agents do now.
pub(super) struct LiveFamily {
    pub stored: Arc<store::Family>,
    pub tallies: Vec<Tally>,
    pub health: api::Claim,
    pub throughput: Option<api::Throughput>,
}

impl LiveFamily {
    fn is_troubled(&self) -> bool {
        self.health.level() <= ClaimLevel::Warning
    }

    /// Sorts as text, because a page token holds it. Names break ties.
    fn sort_key(&self, order: FamilyOrder) -> String {
        // Numbers that are not negative have the order of their bits. A family that is not measured comes last.
        let busiest_first = self
            .throughput
            .map_or(u64::MAX, |it| !it.sent.abs().to_bits() - 1);
        let name = &self.stored.name;

        match order {
            FamilyOrder::Unspecified => name.clone(),
            FamilyOrder::Health => {
                let level = self.health.level().min(ClaimLevel::Info) as i32;
                format!("{level} {busiest_first:020} {name}")
            }
            FamilyOrder::Throughput => format!("{busiest_first:020} {name}"),
            FamilyOrder::Agents => {
                let agents: u64 = self.tallies.iter().map(|it| it.agents).sum();
                format!("{:020} {name}", !agents)
            }
        }
    }
}

impl Api {
    /// Blocks while it reads the partitions.
    pub(super) fn family_page(
        &self,
        request: &api::ListFamiliesRequest,
        own: Option<&Teams>,
    ) -> Result<api::ListFamiliesResponse, Status> {
        let order = FamilyOrder::try_from(request.order).map_err(|_| {
            let message = format!("this server does not know the order {}", request.order);
            details::bad_field("order", "INVALID_ORDER", message)
        })?;

        let (mut tallies, unreadable) = self.node.partial(|| drift::tallies_by_family(&self.node));
        let mut listed = Vec::new();
        for stored in self.families_named(&request.text, own) {
            let tallies = tallies.remove(&stored.name).unwrap_or_default();
            let family = self.live_family(stored, tallies, &unreadable);
            if !request.troubled || family.is_troubled() {
                listed.push((family.sort_key(order), family));
            }
        }
        listed.sort_by(|a, b| a.0.cmp(&b.0));
        if request.reverse {
            listed.reverse();
        }

        let total = listed.len() as u64;
        let page = (request.page_size, request.page_token.as_str());
        let (listed, next_page_token) =
            cursor(request).page(listed, |it| it.0.clone(), request.reverse, page)?;
        let view = |(_, family)| self.family_view(family, &unreadable);
        Ok(api::ListFamiliesResponse {
            families: listed.into_iter().map(view).collect(),
            next_page_token,
            total,
        })
    }

    /// The caller's families that have `text` in their name or owner.
    fn families_named(&self, text: &str, own: Option<&Teams>) -> Vec<Arc<store::Family>> {
        let text = text.trim().to_lowercase();
        let has_text = |it: &str| it.to_lowercase().contains(&text);

        let documents = self.node.control.read();
        let all = documents.families.values().map(|it| &it.value);
        all.filter(|it| has_text(&it.name) || has_text(&it.owner))
            .filter(|it| teams::owns_family(&documents, own, &it.name))
            .cloned()
            .collect()
    }

    pub(super) fn live_family(
        &self,
        stored: Arc<store::Family>,
        mut tallies: Vec<Tally>,
        unreadable: &[api::UnreadablePartition],
    ) -> LiveFamily {
        tallies.retain(|it| !is_orphan(&self.node.control.read(), &it.status));

        let history = self.node.throughput_history();
        let sample = throughput::latest_sample_of(&history, &stored);
        let totals = sample.and_then(|it| it.totals.get(&Subject::new(Some(&stored.name), None)));
        let point = totals.and_then(|it| Point::of(it, sample?.is_incomplete));

        LiveFamily {
            health: family_health(count_agents(&tallies), totals, unreadable),
            throughput: point.map(throughput::to_api),
            stored,
            tallies,
        }
    }
}

fn cursor(request: &api::ListFamiliesRequest) -> Cursor {
    let api::ListFamiliesRequest {
        text,
        troubled,
        order,
        reverse,
        ..
    } = request;
    // The plain list keeps the tokens of earlier releases, so that paging survives an upgrade.
    if text.is_empty() && !troubled && *order == 0 && !reverse {
        return Cursor::new(&["families"]);
    }
    Cursor::new(&["families", text, &format!("{troubled} {order} {reverse}")])
}

fn count_agents(tallies: &[Tally]) -> FamilyAgents {
    let mut counts = FamilyAgents::default();
    for Tally {
        status,
        state,
        agents,
    } in tallies
    {
        let when = |holds: bool| if holds { *agents } else { 0 };
        counts.lost += when(status.link == Link::Lost);

        if status.link == Link::Connected {
            counts.connected += agents;
            counts.unhealthy += when(status.counts_as_unhealthy());
            counts.failed += when(state.is_failing());
            counts.exporting_nothing += when(status.conditions.contains(&EXPORTS_NOTHING));
        }
    }
    counts
}
