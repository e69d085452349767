//! Names the members that cannot run one of the defaults, in the first rollout that could give it to them.

use std::collections::BTreeSet;

use otelconfig::add::durability::{self, STORAGE};
use otelconfig::add::telemetry::{FIRST_WITH_VIEWS, READY_ATTRIBUTE};
use otelconfig::family::ability::Abilities;
use partition::client::Query;
use partition::control::files;
use partition::{Candidate, Partition};
use primitives::selector::Facts;
use primitives::wording::plural;
use proto::api::{Finding, FindingKind};
use proto::store;
use proto::uid::Uid;

use super::{EXAMPLES, Inputs};
use crate::revisions::checks::warning;
use crate::revisions::defaults;

/// Each agent's name, and whether its Supervisor sets Muster's variables.
#[derive(serde::Serialize, serde::Deserialize)]
struct SupervisorVariables(BTreeSet<Uid>);

partition::client::register!(SupervisorVariables, "supervisor_variables");

impl Query for SupervisorVariables {
    type Reply = Vec<(String, bool)>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let columns = partition.index().read();
        let rows = self.0.iter().filter_map(|uid| columns.row(uid));
        rows.map(|row| (row.name(), row.get(READY_ATTRIBUTE).is_some()))
            .collect()
    }
}

impl Inputs<'_> {
    /// One warning for each set of defaults that some members go without.
    pub(super) fn missed_defaults(&self) -> Vec<Finding> {
        let stable = self.documents.stable_revision(&self.request.family);
        let had = |name: &str| {
            stable.is_some_and(|it| {
                it.roles
                    .iter()
                    .any(|it| it.name == name && defaults::has(it))
            })
        };
        let roles = Vec::from_iter(
            self.revision
                .roles
                .iter()
                .map(|it| (effective_defaults(it), had(&it.name))),
        );

        let missed = |member: &Candidate| {
            let (effective, had) = roles.get(member.role? as usize)?;
            // No preview has had an agent that joined at the stable revision.
            let has_joined = member
                .delivery
                .as_ref()
                .is_some_and(|it| it.rollout.is_empty());
            let was_named = member.owned && *had && !has_joined;
            let is_first = !member.unchanged && !was_named;
            is_first.then(|| effective.without(member.abilities))
        };
        let all = Abilities::OWN_METRICS | Abilities::DURABILITY;
        let warnings = all.subsets().skip(1).filter_map(|lacked| {
            let members = self
                .all_candidates()
                .filter(|it| missed(it) == Some(lacked));
            self.warning_for(lacked, &Vec::from_iter(members.map(|it| it.uid)))
        });
        warnings.collect()
    }

    fn warning_for(&self, lacked: Abilities, agents: &[Uid]) -> Option<Finding> {
        agents.first()?;
        let query = SupervisorVariables(agents.iter().take(EXAMPLES).copied().collect());
        let mut examples = Vec::from_iter(self.cx.gather(&query).flatten());
        examples.sort();

        let (what, (major, minor)) = match lacked {
            Abilities::OWN_METRICS => ("own metrics, so no gate sees their data", FIRST_WITH_VIEWS),
            Abilities::DURABILITY => (
                "durability, so a restart can lose records",
                durability::FIRST_RELEASE,
            ),
            _ => ("own metrics and durability", durability::FIRST_RELEASE),
        };
        let remedy = match examples.iter().all(|(_, has_variables)| *has_variables) {
            true if lacked == Abilities::OWN_METRICS => {
                format!("use collector {major}.{minor} or newer")
            }
            true => {
                format!("use collector {major}.{minor} or newer, with the extension file_storage")
            }
            false => "generate the Supervisor's config with `muster supervisor-config`".to_owned(),
        };

        let names = Vec::from_iter(examples.iter().map(|(name, _)| name.as_str())).join(", ");
        let more = if agents.len() > examples.len() {
            ", …"
        } else {
            ""
        };
        let agents = plural(agents.len() as u64, "agent");
        let message = format!("{agents} ({names}{more}) will run without {what}: {remedy}");
        Some(warning(FindingKind::Agents, "", message))
    }
}

/// The defaults that protect something in this role.
fn effective_defaults(role: &store::Role) -> Abilities {
    let files_of = |it: Abilities| {
        role.extras
            .get(&it.bits())
            .into_iter()
            .flat_map(|it| &it.files)
    };
    let adds_reader = !role.config.contains_key(otelconfig::add::telemetry::FILE)
        && files_of(Abilities::OWN_METRICS)
            .any(|(name, _)| name == otelconfig::add::telemetry::FILE);

    let uses_storage = format!("storage: {STORAGE}");
    let mut durable = files_of(Abilities::DURABILITY).filter(|(name, _)| durability::is_file(name));
    let stores = durable.any(|(_, file)| files::text(file).contains(&uses_storage));

    Abilities::OWN_METRICS.when(adds_reader) | Abilities::DURABILITY.when(stores)
}
