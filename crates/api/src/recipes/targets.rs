//! The one role whose agents a selector matches, and whether their builds can run a piece.

use std::collections::{BTreeMap, BTreeSet};

use formats::recipe::Piece;
use node::Node;
use node::usage::queries::Scope;
use otelconfig::judge::components::{Available, new_name};
use otelconfig::read::model::{Kind, is_same_type};
use partition::Partition;
use partition::client::Query;
use primitives::advice::{Advice, Remedy};
use primitives::wording::plural;
use proto::store::Link;

use super::held::Held;

/// Roles that an error lists.
const LISTED_MAX: usize = 8;

pub(super) struct Target {
    pub family: String,
    pub role: String,
    pub agents: u64,
    /// Matching agents without a family.
    pub unassigned: u64,
    pub held: Held,
    /// A warning for each optional processor that the piece goes without.
    pub left_out: Vec<Advice>,
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Survey {
    scope: Scope,
    types: BTreeSet<(Kind, String)>,
}

/// Of the agents that have not left.
#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Found {
    /// Agents by `family/role`.
    roles: BTreeMap<String, u64>,
    unassigned: u64,
    held: Held,
    /// Agents by the component that they lack, such as `receiver journald`.
    lacking: BTreeMap<String, u64>,
    /// Types that some builds know only by these older names.
    older: BTreeSet<(Kind, String)>,
}

partition::client::register!(Survey, "recipe_targets");

impl Query for Survey {
    type Reply = Found;

    fn run(&self, partition: &Partition) -> Found {
        partition.try_read_components();
        let mut found = Found::default();
        self.scope.visit(partition, |row| {
            if row.link == Link::Left {
                return;
            }
            let Some((family, role)) = row.owner().filter(|it| !it.0.is_empty()) else {
                found.unassigned += 1;
                return;
            };
            *found.roles.entry(format!("{family}/{role}")).or_default() += 1;
            if let Some(selector) = &self.scope.selector {
                found.held.check(row, selector);
            }
            if let Some(build) = row.build.as_ref().and_then(|it| it.available()) {
                for (kind, name) in &self.types {
                    found.check(build, *kind, name);
                }
            }
        });
        found
    }
}

impl Found {
    fn of(node: &Node, scope: Scope, types: BTreeSet<(Kind, String)>) -> Found {
        let mut all = Found::default();
        for part in node.gather(&Survey { scope, types }) {
            for (sums, counts) in [
                (&mut all.roles, part.roles),
                (&mut all.lacking, part.lacking),
            ] {
                for (key, agents) in counts {
                    *sums.entry(key).or_default() += agents;
                }
            }
            all.unassigned += part.unassigned;
            all.held.merge(part.held);
            all.older.extend(part.older);
        }
        all
    }

    fn check(&mut self, build: &Available, kind: Kind, name: &str) {
        let is_missing = |listed: &&BTreeSet<String>| {
            !listed.contains(name) && new_name(kind, name, build).is_none()
        };
        let Some(listed) = build.of(kind).filter(is_missing) else {
            return;
        };
        // Derived from the recipe, so that no text from an agent gets into a config.
        let older = [name.replace('_', ""), name.replace("_grpc", "")];
        match older
            .into_iter()
            .find(|it| listed.contains(it) && is_same_type(kind, it, name))
        {
            Some(older) => _ = self.older.insert((kind, older)),
            None => *self.lacking.entry(format!("{kind} {name}")).or_default() += 1,
        }
    }

    fn only_role(&self) -> Result<(&str, u64), Advice> {
        let roles = Vec::from_iter(
            self.roles
                .iter()
                .map(|(role, agents)| (role.as_str(), *agents)),
        );
        match roles[..] {
            [only] => Ok(only),
            [] if self.unassigned > 0 => {
                Err(Advice::new("no matching agent has a family: create one ")
                    .remedy(Remedy::Import)
                    .text(", and roll it out"))
            }
            [] => Err(Advice::new("no agent matches: ").remedy(Remedy::MatchingAgents)),
            _ => {
                let listed = roles.iter().take(LISTED_MAX);
                let choices = listed.map(|(role, agents)| {
                    (Remedy::Family((*role).to_owned()), plural(*agents, "agent"))
                });
                Err(
                    Advice::new(format!("the agents belong to {} roles: ", roles.len()))
                        .choices(choices),
                )
            }
        }
    }
}

pub(super) fn held(node: &Node, scope: &Scope) -> Held {
    Found::of(node, scope.clone(), BTreeSet::new()).held
}

/// Also gives the piece's components the names that all of those agents know.
pub(super) fn find(node: &Node, scope: &Scope, piece: &mut Piece) -> Result<Target, Advice> {
    let mut found = Found::of(node, scope.clone(), piece.types());
    let left_out = leave_out_optional(&mut found, piece);
    let (owner, agents) = found.only_role()?;
    if let Some((component, lacking)) = found.lacking.first_key_value() {
        let problem = format!(
            "the {component} is missing on {lacking} of {}: install a collector that has it, or ",
            plural(agents, "agent")
        );
        return Err(Advice::new(problem)
            .remedy(Remedy::Selector)
            .text(" that leaves them out"));
    }
    if piece.edits_role() && scope.selector.is_some() {
        let role = Scope {
            selector: None,
            family: owner.to_owned(),
        };
        let all = node.complete(|| Found::of(node, role, BTreeSet::new()));
        if !all.is_ok_and(|it| it.roles == found.roles) {
            let problem = format!(
                "this recipe changes every agent of {owner}, not only the {} selected: ",
                plural(agents, "agent")
            );
            return Err(Advice::new(problem).remedy(Remedy::WholeRole(owner.to_owned())));
        }
    }
    for (kind, older) in &found.older {
        piece.use_older_name(*kind, older);
    }
    let (family, role) = owner.split_once('/').unwrap_or_default();
    Ok(Target {
        family: family.to_owned(),
        role: role.to_owned(),
        agents,
        unassigned: found.unassigned,
        held: found.held,
        left_out,
    })
}

/// Takes the optional processors that some builds lack out of the piece, and returns a warning for each.
fn leave_out_optional(found: &mut Found, piece: &mut Piece) -> Vec<Advice> {
    let mut warnings = Vec::new();
    for processor in piece.optional_types().to_vec() {
        if let Some(agents) = found
            .lacking
            .remove(&format!("{} {processor}", Kind::Processor))
        {
            piece.leave_out(&processor);
            let problem = format!(
                "the processor {processor} is missing on {}, so the records go without what it adds: install a collector that has it, then add the recipe again and ",
                plural(agents, "agent")
            );
            warnings.push(Advice::new(problem).remedy(Remedy::Replace));
        }
    }
    warnings
}
