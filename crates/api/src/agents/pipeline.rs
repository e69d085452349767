//! `GetPipeline`: the rates and troubles of a family's components, by role and revision.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use control::documents::lookup;
use control::survey::drift::Norms;
use fleet::reasons::DeliveryFilter;
use fleet::usage::components::{Key, Kind, Rates, Sum};
use fleet::usage::status::Trouble;
use node::usage::describe::{component, component_kind};
use node::usage::errors::Logged;
use partition::client::Query;
use partition::{Measured, Partition};
use proto::api;
use proto::uid::Uid;
use serde::{Deserialize, Serialize};
use state::catalog::Groups;
use tonic::Status;

use super::filter::Filter;
use crate::operations::status;
use crate::{Api, usage};

/// Of one role and revision. Files on the hosts can give each agent other components.
const COMPONENTS_MAX: usize = 512;

#[derive(Serialize, Deserialize)]
struct MeasureRevisions(Filter);

partition::client::register!(MeasureRevisions, "measure_revisions");

/// The agents of one role that were last offered the same revision.
#[derive(Default, Serialize, Deserialize)]
struct RevisionTotals {
    role: String,
    revision: u64,
    agents: u64,
    unhealthy: u64,
    measured: u64,
    has_omitted: bool,
    /// The first two of [`Sum::rates`].
    rates: BTreeMap<Key, (f64, f64)>,
    troubles: BTreeMap<TroublePlace, Affected>,
    /// The error of one unhealthy agent.
    unhealthy_error: String,
}

/// Sorts the worst kind first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct TroublePlace {
    /// An index into [`DeliveryFilter::ALL`].
    filter: usize,
    component: Option<(Kind, String)>,
}

#[derive(Serialize, Deserialize)]
struct Affected {
    agents: u64,
    example: Uid,
    summary: String,
}

impl Query for MeasureRevisions {
    type Reply = Vec<RevisionTotals>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let Groups { groups, agents } =
            (self.0.select(&partition.catalog(), &Norms::default())).by_class_and_config();

        let mut all = Vec::new();
        let mut index_of_group = Vec::with_capacity(groups.len());
        for group in &groups {
            let owner = group.status.owner.as_ref();
            let (role, revision) = owner.map_or(("", 0), |it| (&it.role, it.revision));
            let index = index_of(&mut all, role, revision);

            all[index].agents += group.agents;
            if group.status.counts_as_unhealthy() {
                all[index].unhealthy += group.agents;
                all[index].note_error(&group.status.error);
            }
            index_of_group.push(index);
        }

        partition
            .usages()
            .measure(&agents, &index_of_group, &mut all);
        all
    }
}

/// Adds the totals if they are missing.
fn index_of(all: &mut Vec<RevisionTotals>, role: &str, revision: u64) -> usize {
    let found = all
        .iter()
        .position(|it| it.role == role && it.revision == revision);
    found.unwrap_or_else(|| {
        all.push(RevisionTotals {
            role: role.to_owned(),
            revision,
            ..RevisionTotals::default()
        });
        all.len() - 1
    })
}

impl Measured for RevisionTotals {
    fn add_rates(&mut self, sum: &Sum<'_>) {
        self.measured += sum.agents;
        self.has_omitted |= !sum.is_complete();

        for (key, [passed, other, _]) in sum.rates() {
            self.add_rate(key, (passed, other));
        }
    }

    fn add_troubles(&mut self, uid: Uid, troubles: &[Trouble]) {
        // An agent counts once, even if a component fails for several signals.
        let mut counted = BTreeSet::new();
        for trouble in troubles {
            let Some(filter) = DeliveryFilter::of(trouble) else {
                continue;
            };
            let place = TroublePlace {
                filter: filter as usize,
                component: trouble.key.as_ref().map(|it| (it.kind, it.id.clone())),
            };

            if counted.insert(place.clone()) {
                let affected = Affected {
                    agents: 1,
                    example: uid,
                    summary: trouble.to_string(),
                };
                self.add_affected(place, affected);
            }
        }
    }
}

impl RevisionTotals {
    /// Keeps the same example whatever the order of the agents, so that it does not change with each read.
    fn note_error(&mut self, error: &str) {
        if error > self.unhealthy_error.as_str() {
            error.clone_into(&mut self.unhealthy_error);
        }
    }

    fn add_rate(&mut self, key: &Key, (passed, other): (f64, f64)) {
        if let Some(total) = self.rates.get_mut(key) {
            total.0 += passed;
            total.1 += other;
        } else if self.rates.len() < COMPONENTS_MAX {
            self.rates.insert(key.clone(), (passed, other));
        } else {
            self.has_omitted = true;
        }
    }

    fn add_affected(&mut self, place: TroublePlace, affected: Affected) {
        if let Some(known) = self.troubles.get_mut(&place) {
            known.agents += affected.agents;
        } else if self.troubles.len() < COMPONENTS_MAX {
            self.troubles.insert(place, affected);
        }
    }

    /// Adds the same role and revision of another partition.
    fn merge(&mut self, other: RevisionTotals) {
        self.agents += other.agents;
        self.unhealthy += other.unhealthy;
        self.measured += other.measured;
        self.has_omitted |= other.has_omitted;
        self.note_error(&other.unhealthy_error);

        for (key, rate) in &other.rates {
            self.add_rate(key, *rate);
        }
        for (place, affected) in other.troubles {
            self.add_affected(place, affected);
        }
    }

    fn into_api(self) -> api::LiveRevision {
        let rates = |(key, (passed, other))| component(Rates::of(key, passed, other));
        api::LiveRevision {
            revision: self.revision,
            agents: self.agents,
            unhealthy: self.unhealthy,
            unhealthy_error: self.unhealthy_error,
            measured: self.measured,
            has_omitted: self.has_omitted,
            components: self.rates.into_iter().map(rates).collect(),
            troubles: self.troubles.into_iter().filter_map(trouble).collect(),
        }
    }
}

fn trouble((place, affected): (TroublePlace, Affected)) -> Option<api::ComponentTrouble> {
    let filter = *DeliveryFilter::ALL.get(place.filter)?;
    let (kind, id) = place.component.unzip();
    Some(api::ComponentTrouble {
        kind: kind.map(component_kind).unwrap_or_default().into(),
        id: id.unwrap_or_default(),
        state: filter.name().to_owned(),
        failing: filter == DeliveryFilter::LosingData,
        agents: affected.agents,
        example: affected.example.to_string(),
        summary: affected.summary,
    })
}

impl Api {
    /// Blocks while it reads the partitions.
    pub(crate) fn pipeline(
        &self,
        request: &api::GetPipelineRequest,
    ) -> Result<api::LivePipeline, Status> {
        let family = &request.family;
        lookup::family(&self.node.control.read(), family).map_err(status)?;
        let filter = Filter::new(&request.selector, "", "connected")?.with_family(family);

        let mut all = Vec::new();
        for part in self.node.gather(&MeasureRevisions(filter)).flatten() {
            let index = index_of(&mut all, &part.role, part.revision);
            all[index].merge(part);
        }
        all.retain(|it| {
            !self
                .node
                .control
                .read()
                .is_of_predecessor(family, it.revision)
        });
        all.sort_by_key(|it| Reverse(it.revision));

        let mut by_role: BTreeMap<String, Vec<api::LiveRevision>> = BTreeMap::new();
        for totals in all {
            by_role
                .entry(totals.role.clone())
                .or_default()
                .push(totals.into_api());
        }

        let mut roles = Vec::new();
        for (name, revisions) in by_role {
            let errors = self.node.logged(&Logged {
                scope: usage::scope(&request.selector, &format!("{family}/{name}"))?,
                ..Logged::default()
            });
            roles.push(api::LiveRole {
                name,
                revisions,
                errors,
            });
        }
        Ok(api::LivePipeline {
            roles,
            unreadable: vec![],
        })
    }
}
