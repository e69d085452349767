//! One tenant's live pipeline: the rates and errors of its steps, over all agents of its family.

use std::collections::BTreeMap;

use fleet::usage::components::{Kind, Signal};
use fleet::usage::tenants::balances;
use node::usage::errors::Logged;
use node::usage::queries::Scope;
use otelconfig::add::tenant::team_of;
use otelconfig::read::model;
use partition::Partition;
use partition::client::Query;
use partition::control::Documents;
use partition::control::tenants::version_of;
use partition::ledger::now_ms;
use primitives::wording::plural;
use proto::store::Link;
use proto::{api, store};
use serde::{Deserialize, Serialize};

use crate::Api;

#[derive(Serialize, Deserialize)]
struct TenantRates {
    scope: Scope,
    team: String,
}

#[derive(Default, Serialize, Deserialize)]
struct Rates {
    agents: u64,
    /// In the order of [`Signal::ALL`]: received, dropped, kept and failed.
    signals: [[f64; 4]; 3],
    /// By ID: incoming, outgoing, failed, and the agents on which it is stalled.
    components: BTreeMap<String, [f64; 4]>,
    /// The number of agents by their revision of the family, and their role.
    #[serde(default)]
    revisions: Vec<(u64, String, u64)>,
}

fn add(sums: &mut [f64; 4], values: [f64; 4]) {
    sums.iter_mut().zip(values).for_each(|(sum, it)| *sum += it);
}

partition::client::register!(TenantRates, "tenant_rates");

impl Query for TenantRates {
    type Reply = Rates;

    fn run(&self, partition: &Partition) -> Rates {
        let (mut uids, mut revisions) = (Vec::new(), BTreeMap::new());
        self.scope.visit(partition, |row| {
            uids.push(row.uid);
            if let Some(it) = row
                .delivery
                .as_ref()
                .filter(|_| row.link == Link::Connected)
            {
                *revisions.entry((it.revision, it.role.clone())).or_default() += 1;
            }
        });

        let (mut all, now_ms, usages) = (Rates::default(), now_ms(), partition.usages());
        let counted = revisions.into_iter();
        all.revisions = Vec::from_iter(
            counted.map(|((number, role), agents)| (number, role.to_string(), agents)),
        );

        let is_own = |id: &str| team_of(id) == Some(&self.team);
        for series in uids
            .into_iter()
            .filter_map(|it| usages.series(it))
            .filter(|it| it.current(now_ms).is_some())
        {
            let own = Vec::from_iter(
                series
                    .tenants()
                    .iter()
                    .filter(|it| is_own(&it.key.id))
                    .cloned(),
            );
            if own.is_empty() {
                continue;
            }
            all.agents += 1;

            for ((_, signal), it) in balances(&own) {
                add(
                    &mut all.signals[signal as usize],
                    [it.received, it.dropped, it.kept(), it.failed],
                );
            }
            for steps in own.chunk_by(|a, b| a.key.id == b.key.id) {
                let sums = all.components.entry(steps[0].key.id.clone()).or_default();
                sums[3] += f64::from(steps.iter().any(|it| it.is_stalled()));
                for step in steps {
                    let [passed, other, _] = step.rates.map(f64::from);
                    add(
                        sums,
                        match step.key.kind {
                            Kind::Exporter => [passed + other, passed, other, 0.0],
                            _ => [other, passed, 0.0, 0.0],
                        },
                    );
                }
            }
            for source in series
                .components()
                .0
                .into_iter()
                .filter(|it| is_own(&it.key.id))
            {
                add(
                    all.components.entry(source.key.id).or_default(),
                    [source.incoming, source.outgoing, source.failed, 0.0],
                );
            }
        }
        all
    }
}

/// The agents of a role with tenants that have another version of this one than `live`.
fn behind(
    documents: &Documents,
    tenant: &store::Tenant,
    live: Option<&store::TenantVersion>,
    revisions: &[(u64, String, u64)],
) -> u64 {
    let stable = documents.stable_revision(&tenant.family);
    let grants = |name: &str| {
        let mut roles = stable
            .iter()
            .flat_map(|it| &it.roles)
            .filter(|it| it.name == name);
        roles.any(|it| {
            it.tenants
                .as_ref()
                .is_some_and(|it| it.grants.contains_key(&tenant.team))
        })
    };
    let differs = |number| {
        let revision = documents.numbered(&tenant.family, number);
        revision.is_some_and(|it| version_of(it, &tenant.team) != live)
    };

    let others = revisions
        .iter()
        .filter(|(number, role, _)| grants(role) && differs(*number));
    others.map(|it| it.2).sum()
}

impl Api {
    /// Blocks while it reads the partitions.
    pub(super) fn add_tenant_rates(
        &self,
        tenant: &store::Tenant,
        live: Option<&store::TenantVersion>,
        detail: &mut api::TenantDetail,
    ) {
        let scope = Scope {
            selector: None,
            family: tenant.family.clone(),
        };
        let mut all = Rates::default();
        for part in self.node.gather(&TenantRates {
            scope: scope.clone(),
            team: tenant.team.clone(),
        }) {
            all.agents += part.agents;
            all.revisions.extend(part.revisions);
            all.signals
                .iter_mut()
                .zip(part.signals)
                .for_each(|(sums, it)| add(sums, it));
            part.components
                .into_iter()
                .for_each(|(id, it)| add(all.components.entry(id).or_default(), it));
        }

        detail.agents = all.agents;
        let behind = behind(&self.node.control.read(), tenant, live, &all.revisions);
        let settled = detail
            .tenant
            .as_mut()
            .filter(|it| it.state() == api::TenantState::Live);
        if let Some(shown) = settled.filter(|_| behind > 0) {
            shown.summary += &format!(
                ", except on {} that the platform has pinned or not updated",
                plural(behind, "agent")
            );
        }

        let active = Signal::ALL
            .into_iter()
            .zip(all.signals)
            .filter(|(_, it)| *it != [0.0; 4]);
        detail.balances =
            Vec::from_iter(active.map(|(signal, [received, dropped, kept, failed])| {
                api::TenantBalance {
                    signal: signal.name().to_owned(),
                    received,
                    dropped,
                    kept,
                    failed,
                }
            }));

        let logged = self.node.logged(&Logged {
            scope,
            uids: None,
            during_ms: None,
        });
        for stored in live.iter().flat_map(|it| &it.steps) {
            let Some(shown) = detail
                .steps
                .iter_mut()
                .find(|it| it.live && it.name == stored.name)
            else {
                continue;
            };
            let step = proto::tenant_step(stored);
            let Some(id) = model::Kind::STAGES
                .into_iter()
                .find_map(|kind| step.ids(&tenant.team, kind).next())
            else {
                continue;
            };

            let [incoming, outgoing, failed, stalled] =
                all.components.get(&id).copied().unwrap_or_default();
            (shown.incoming, shown.outgoing, shown.failed, shown.stalled) =
                (incoming, outgoing, failed, stalled as u64);
            let newest = logged
                .iter()
                .filter(|it| it.component == id)
                .max_by_key(|it| (!it.cause.is_empty(), it.last_ms));
            shown.error = newest
                .map(|it| {
                    if it.cause.is_empty() {
                        &it.message
                    } else {
                        &it.cause
                    }
                })
                .cloned()
                .unwrap_or_default();
        }
    }
}
