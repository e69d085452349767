//! Which objects belong to a team.
//!
//! An agent belongs to the team in its `team` label, which agents cannot set themselves. A family belongs to the team
//! in `metadata.owner`, as long as its stable revision and open rollouts select only that team's agents. A refusal does
//! not reveal whether the object exists.

use control::revisions::packages;
use control::revisions::secrets::is_shared;
use fleet::governance::actor::Act;
use fleet::governance::grants::{TEAM_LABEL, Teams, is_confined, team_term};
use fleet::rollout::State;
use itertools::Itertools;
use manifest::Manifest;
use otelconfig::family::split_owner;
use partition::client::agents::GetRow;
use partition::control::overlays::version_in;
use partition::control::{Documents, rollout_state};
use primitives::selector::{Facts, Selector};
use proto::{api, store};
use state::control::history::RolloutSummary;
use tonic::{Code, Status};

use super::outside;
use crate::{Actor, Api, selector};

type Checked = Result<(), Status>;

/// Checks a request against the teams to which the call is limited.
pub(super) struct Scope<'a> {
    api: &'a Api,
    caller: &'a Actor,
    teams: &'a Teams,
}

fn refusal(caller: &Actor, teams: &Teams, what: &str) -> Status {
    outside(format!(
        "{what} does not belong to team {}, to which this role of {} is limited",
        teams.iter().join(" or "),
        caller.name
    ))
}

fn changes_packages(family: &str) -> Status {
    outside(format!(
        "this changes the collector packages of family {family}: ask an operator whose role is not limited to a team"
    ))
}

fn check_overlay_secrets(documents: &Documents, family: &str, owner: &str) -> Checked {
    match control::revisions::compose::secret_by_name(documents, family, owner) {
        None => Ok(()),
        Some(overlay) => Err(outside(format!(
            "overlay {overlay} has secrets, and would select family {family} by its name alone: choose another name, or \
             ask an operator whose role is not limited to a team to roll the family out or to list `{owner}` in the \
             overlay's spec.owners"
        ))),
    }
}

/// Whether a revision selects only agents of the family's team. True for 0 and for a missing revision, which select
/// none.
fn is_confined_revision(documents: &Documents, family: &store::Family, number: u64) -> bool {
    let confined =
        |role: &store::Role| is_confined(&Selector::from_stored(&role.selector), &family.owner);
    let revision = || documents.revision(&family.name, number);
    number == 0 || revision().is_none_or(|revision| revision.value.roles.iter().all(confined))
}

fn owned<'d>(documents: &'d Documents, teams: &Teams, name: &str) -> Option<&'d store::Family> {
    if let Some(head) = documents.secrets.get(name).map(|it| &*it.value) {
        // Its rollout changes every family that uses it.
        let mut users = documents
            .revisions_with_secrets()
            .filter(|it| version_in(it, name) != 0);
        let is_own = teams.contains(&head.owner)
            && !is_shared(head)
            && users.all(|it| owned(documents, teams, &it.family).is_some());
        return is_own.then_some(head);
    }

    let family = &*documents.families.get(name)?.value;
    let delivers_inside = || {
        let open = control::documents::lookup::open_rollouts(documents, name);
        let delivered = open.flat_map(|rollout| [rollout.from, rollout.to]);
        let mut delivered = delivered.chain([family.stable]);
        delivered.all(|number| is_confined_revision(documents, family, number))
    };
    (teams.contains(&family.owner) && delivers_inside()).then_some(family)
}

/// Whether the family belongs to one of these teams. `None` stands for a fleet-wide role, which covers every family.
pub(crate) fn owns_family(documents: &Documents, teams: Option<&Teams>, name: &str) -> bool {
    teams.is_none_or(|teams| owned(documents, teams, name).is_some())
}

/// Refuses a family that does not belong to the caller's teams.
pub(crate) fn check_family(documents: &Documents, caller: &Actor, name: &str) -> Checked {
    match &caller.teams {
        Some(teams) if owned(documents, teams, name).is_none() => {
            Err(refusal(caller, teams, &format!("family `{name}`")))
        }
        _ => Ok(()),
    }
}

/// Whether the agent runs a deleted family's config. Another family of that name, maybe of another team, must not count it.
pub(crate) fn is_orphan(documents: &Documents, status: &state::catalog::Status) -> bool {
    let owner = status.owner.as_ref();
    owner.is_some_and(|it| documents.is_of_predecessor(&it.family, it.revision))
}

/// The team that a family belongs to, or `None` if it is fleet-wide.
pub(crate) fn team_of(documents: &Documents, name: &str) -> Option<String> {
    let owner = &documents.families.get(name)?.value.owner;
    owned(documents, &Teams::from([owner.clone()]), name).map(|_| owner.clone())
}

fn owns_revision(documents: &Documents, teams: &Teams, name: &str, number: u64) -> bool {
    owned(documents, teams, name).is_some_and(|family| {
        let number = if number == 0 { family.latest } else { number };
        is_confined_revision(documents, family, number)
    })
}

/// Refuses the call if it is limited to teams that may not roll out this revision. Revision 0 means the latest.
pub(crate) fn check_revision(
    documents: &Documents,
    caller: &Actor,
    name: &str,
    number: u64,
) -> Checked {
    match &caller.teams {
        Some(teams) if !owns_revision(documents, teams, name, number) => Err(refusal(
            caller,
            teams,
            &format!("this revision of family `{name}`"),
        )),
        Some(_) if documents.secrets.contains_key(name) => Ok(()),
        Some(_) if packages::differ_from_stable(documents, name, number) => {
            Err(changes_packages(name))
        }
        Some(_) => check_overlay_secrets(
            documents,
            name,
            &team_of(documents, name).unwrap_or_default(),
        ),
        None => Ok(()),
    }
}

/// Whether any of the caller's roles may read this revision's secrets. Access to an agent is not enough, because it may
/// run another team's config.
pub(crate) fn reads_secrets_of(
    documents: &Documents,
    caller: &Actor,
    name: &str,
    number: u64,
) -> bool {
    let teams = caller.grants.team_roles(Act::ReadSecrets);
    let teams = teams.map(|(_, team)| team.to_owned()).collect();
    caller.grants.fleet_role(Act::ReadSecrets).is_some()
        || owns_revision(documents, &teams, name, number)
}

/// As [`owns_family`]. Excludes rollouts from before the family was limited to the team, and those of a deleted family
/// of the same name.
pub(crate) fn owns_rollout(
    documents: &Documents,
    teams: Option<&Teams>,
    rollout: &store::Rollout,
) -> bool {
    teams.is_none_or(|teams| {
        owned(documents, teams, &rollout.family).is_some_and(|family| {
            let mut revisions = [rollout.from, rollout.to].into_iter();
            documents.revision(&family.name, rollout.to).is_some()
                && revisions.all(|number| is_confined_revision(documents, family, number))
        })
    })
}

/// Whether a caller's list of rollouts has this one. `family` is empty for a list of all.
pub(crate) fn lists_rollout(
    documents: &Documents,
    rollout: &RolloutSummary,
    family: &str,
    own: Option<&Teams>,
) -> bool {
    let is_wanted = match family {
        // A team's role cannot see the rollout of an overlay or a shared secret, so it gets the children.
        "" => own.is_some() || !rollout.is_child,
        family => *rollout.family == *family,
    };
    let is_own = || {
        let stored = || documents.rollouts.get(&rollout.id);
        owns_family(documents, own, &rollout.family)
            && stored().is_some_and(|it| owns_rollout(documents, own, &it.value))
    };
    is_wanted && (own.is_none() || is_own())
}

/// Whether the freeze applies to any family of these teams.
pub(crate) fn covers_freeze(
    documents: &Documents,
    teams: Option<&Teams>,
    freeze: &store::Freeze,
) -> bool {
    let owns = |family: &String| owns_family(documents, teams, family);
    // A takeover waits for the freezes of the families that lose agents to it.
    let blocks_takeover = |family: &String| {
        let mut rollouts = documents.rollouts.open().map(|doc| &doc.value);
        rollouts.any(|it| it.takes_from.contains(family) && owns(&it.family))
    };
    freeze.families.is_empty()
        || freeze
            .families
            .iter()
            .any(|it| owns(it) || blocks_takeover(it))
}

/// A team's role may apply only that team's families and tenants. The source must hold nothing else, because an apply can prune it.
pub(crate) fn check_apply(
    documents: &Documents,
    caller: &Actor,
    source: &str,
    manifests: &[Manifest],
) -> Checked {
    let Some(teams) = &caller.teams else {
        return Ok(());
    };
    let refuse = |what: String| Err(refusal(caller, teams, &what));
    let is_foreign = |name: &str| owned(documents, teams, name).is_none();
    if !source.is_empty() {
        let mut families = documents.families.values().map(|family| &family.value);
        let has_others = families.any(|f| f.source == source && is_foreign(&f.name))
            || documents
                .tenants
                .values()
                .any(|it| it.value.source == source && !teams.contains(&it.value.team))
            || documents.plans.values().any(|p| p.value.source == source)
            || documents.budgets.values().any(|b| b.value.source == source)
            || documents
                .overlays
                .values()
                .any(|it| it.value.source == source)
            || documents
                .policies
                .values()
                .any(|it| it.value.source == source);
        if has_others || !documents.sources.contains_key(source) {
            return refuse(format!("source `{source}`"));
        }
    }
    for manifest in manifests {
        let family = match manifest {
            Manifest::Family(family) => family,
            Manifest::Plan { name, .. } => return refuse(format!("plan `{name}`")),
            Manifest::Overlay { spec, .. } => return refuse(format!("overlay `{}`", spec.name)),
            Manifest::Policy(policy) => return refuse(format!("policy `{}`", policy.name)),
            Manifest::Tenant(tenant) => {
                let stored = documents.tenants.get(&tenant.name).map(|it| &it.value.team);
                match stored
                    .into_iter()
                    .chain([&tenant.team])
                    .all(|it| teams.contains(it))
                {
                    true => continue,
                    false => return refuse(format!("tenant `{}`", tenant.name)),
                }
            }
            Manifest::Budget(_) => return refuse("the budget".to_owned()),
        };
        let (name, owner) = (&family.name, &family.owner);
        if !teams.contains(owner) {
            return refuse(format!("family `{name}` with metadata.owner `{owner}`"));
        }
        let stored = documents.families.get(name);
        if stored.is_some_and(|stored| stored.value.owner != *owner || is_foreign(name)) {
            return refuse(format!("the existing family `{name}`"));
        }
        let mut roles = family.roles.iter();
        if let Some(role) = roles.find(|role| !is_confined(&role.selector, owner)) {
            return Err(outside(format!(
                "role {} of family {name} could claim another team's agents: add `{}` to its selector",
                role.name,
                team_term([owner.as_str()])
            )));
        }
        if packages::differ_in_manifest(documents, family) {
            return Err(changes_packages(name));
        }
        check_overlay_secrets(documents, name, owner)?;
    }
    Ok(())
}

impl<'a> Scope<'a> {
    pub fn new(api: &'a Api, caller: &'a Actor, teams: &'a Teams) -> Self {
        Scope { api, caller, teams }
    }

    pub fn refuse(&self, what: &str) -> Status {
        refusal(self.caller, self.teams, what)
    }

    fn require(&self, kind: &str, name: &str, holds: impl FnOnce(&Documents) -> bool) -> Checked {
        match holds(&self.api.node.control.read()) {
            true => Ok(()),
            false => Err(self.refuse(&format!("{kind} `{name}`"))),
        }
    }

    pub fn family(&self, name: &str) -> Checked {
        self.require("family", name, |documents| {
            owned(documents, self.teams, name).is_some()
        })
    }

    pub fn tenant(&self, name: &str) -> Checked {
        self.require("tenant", name, |documents| {
            documents
                .tenant(name)
                .is_some_and(|it| self.teams.contains(&it.team))
        })
    }

    /// Deleting or deactivating a family frees its agents for a family of another name, which an overlay may not select.
    pub fn removal(&self, name: &str) -> Checked {
        self.family(name)?;
        let documents = self.api.node.control.shared();
        control::ops::check_removal(&self.api.node, &documents, name)
            .map_err(|it| outside(it.to_string()))?;
        let overlays = documents
            .stable_revision(name)
            .map(|it| documents.overlays_of(it));
        let mut overlays = overlays.into_iter().flatten().map(|(_, overlay)| overlay);
        match overlays
            .find(|it| !it.exclude.is_empty() || !it.families.iter().any(|glob| glob == "*"))
        {
            None => Ok(()),
            Some(overlay) => Err(outside(format!(
                "family {name} has overlay {}, which does not select every family: ask an operator whose role is not limited to a team",
                overlay.name
            ))),
        }
    }

    /// Revision 0 is the latest.
    pub fn revision(&self, name: &str, number: u64) -> Checked {
        self.family(name)?;
        self.require("this revision of family", name, |documents| {
            owns_revision(documents, self.teams, name, number)
        })
    }

    /// As [`Self::revision`], for a call in which 0 does not mean the latest. `owner` may name a role too.
    pub fn revision_or(
        &self,
        owner: &str,
        number: u64,
        default: fn(&Documents, &store::Family) -> u64,
    ) -> Checked {
        let (name, _) = split_owner(owner);
        self.family(name)?;
        self.require("this revision of family", name, |documents| {
            let number = match (number, documents.head(name)) {
                (0, Some(head)) => default(documents, &head.value),
                (named, _) => named,
            };
            owns_revision(documents, self.teams, name, number)
        })
    }

    pub fn preview(&self, id: &str) -> Checked {
        self.require("preview", id, |documents| {
            documents.previews.get(id).is_some_and(|preview| {
                let (name, number) = (&preview.value.family, preview.value.revision);
                let confined = |family| is_confined_revision(documents, family, number);
                documents.revision(name, number).is_some()
                    && owned(documents, self.teams, name).is_some_and(confined)
            })
        })
    }

    pub fn rollout(&self, id: &str) -> Checked {
        self.require("rollout", id, |documents| {
            match documents.find_rollout(id) {
                Some(rollout) => owns_rollout(documents, Some(self.teams), &rollout.value),
                // The ID may name the team's family, which has no rollout yet. The handler reports that.
                None => owned(documents, self.teams, id).is_some(),
            }
        })
    }

    /// Replaces a family's name with the ID of its newest completed rollout.
    pub fn completed_rollout(&self, id: &mut String) -> Checked {
        let found = {
            let documents = self.api.node.control.read();
            let mut of_family = documents.of_family(id);
            let newest = of_family.find(|it| rollout_state(it.value.state()) == State::Completed);
            let found = documents.rollouts.get(id.as_str()).or(newest);
            found
                .filter(|rollout| owns_rollout(&documents, Some(self.teams), &rollout.value))
                .map(|rollout| rollout.value.id.clone())
        };
        *id = found.ok_or_else(|| self.refuse(&format!("a completed rollout `{id}`")))?;
        Ok(())
    }

    pub fn freeze(&self, name: &str) -> Checked {
        self.require("freeze", name, |documents| {
            documents.freezes.get(name).is_some_and(|freeze| {
                let families = &freeze.value.families;
                let is_own = |family: &String| owned(documents, self.teams, family).is_some();
                !families.is_empty() && families.iter().all(is_own)
            })
        })
    }

    pub fn new_freeze(&self, request: &api::SetFreezeRequest) -> Checked {
        if request.families.is_empty() {
            return Err(self.refuse("a freeze of all families"));
        }
        request.families.iter().try_for_each(|f| self.family(f))?;
        let name = &request.name;
        let replaces = self.api.node.control.read().freezes.contains_key(name);
        if replaces { self.freeze(name) } else { Ok(()) }
    }

    pub fn pin(&self, name: &str) -> Checked {
        self.require("pin", name, |documents| {
            let pin = documents.pins.get(name);
            pin.is_some_and(|pin| owned(documents, self.teams, &pin.value.family).is_some())
        })
    }

    pub fn new_pin(&self, request: &mut api::SetPinRequest) -> Checked {
        match request.revision {
            0 => self.family(&request.family)?,
            number => {
                self.revision(&request.family, number)?;
                let documents = self.api.node.control.read();
                if packages::differ_from_stable(&documents, &request.family, number) {
                    return Err(changes_packages(&request.family));
                }
            }
        }
        let name = &request.name;
        let replaces = self.api.node.control.read().pins.contains_key(name);
        if replaces {
            self.pin(name)?;
        }
        if !request.agent.is_empty() {
            self.agent(&mut request.agent)?;
        }
        self.narrow_given(&mut request.selector)
    }

    /// Restricts a selector to the teams' agents. An empty selector becomes all of those agents.
    pub fn narrow(&self, text: &mut String) -> Checked {
        let term = team_term(self.teams.iter().map(String::as_str));
        // Append to the parsed selector, so that an unclosed quote in the input cannot swallow the restriction.
        *text = match selector(text)?.filter(|parsed| !parsed.is_all()) {
            Some(parsed) => format!("{parsed}, {term}"),
            None => term,
        };
        Ok(())
    }

    /// As [`Scope::narrow`], but an empty selector stays empty, for requests in which it selects nothing.
    fn narrow_given(&self, text: &mut String) -> Checked {
        match text.trim().is_empty() {
            true => Ok(()),
            false => self.narrow(text),
        }
    }

    /// Checks that the agents belong to the teams. Replaces their names with uids, so that the handler acts on exactly
    /// the agents that were checked.
    pub fn agents(&self, names: &mut [String]) -> Checked {
        if names.is_empty() {
            return Ok(());
        }
        let refuse = |names: &[String]| match names {
            [name] => self.refuse(&format!("agent `{name}`")),
            _ => self.refuse("one of these agents"),
        };
        let found = self.api.resolve_targets(names, "");
        let found = found.map_err(|status| match status.code() {
            Code::NotFound => refuse(names),
            // The usual message lists uids, which may belong to another team.
            Code::FailedPrecondition => {
                Status::failed_precondition("a name matches several agents: use a UID")
            }
            _ => status,
        })?;
        let queries: Vec<_> = found.iter().map(|(at, uid)| (*at, GetRow(*uid))).collect();
        let rows = self.api.node.scatter(&queries);
        let gone = (rows.iter().zip(&found)).filter(|(row, _)| matches!(row, Some(None)));
        let archived = self.api.archived_rows(gone.map(|(_, agent)| *agent));
        for (row, (_, uid)) in rows.iter().zip(&found) {
            let unreadable = || Status::unavailable("cannot read an agent's team: try again");
            let row = row.as_ref().ok_or_else(unreadable)?;
            let row = row.as_ref().or(archived.get(uid));
            let team = row.and_then(|row| Facts::label(row, TEAM_LABEL));
            if !team.is_some_and(|team| self.teams.contains(team)) {
                return Err(refuse(names));
            }
        }
        for (name, (_, uid)) in names.iter_mut().zip(found) {
            *name = uid.to_string();
        }
        Ok(())
    }

    pub fn agent(&self, name: &mut String) -> Checked {
        self.agents(std::slice::from_mut(name))
    }

    pub fn resolve_targets(&self, names: &mut [String], selector: &mut String) -> Checked {
        self.agents(names)?;
        self.narrow_given(selector)
    }

    pub fn explained_agent(&self, request: &mut api::GetAgentRequest) -> Checked {
        if !request.why.is_empty() {
            self.family(&request.why)?;
        }
        self.agent(&mut request.uid)
    }

    /// An import also reads other agents that its selector matches.
    pub fn imported_agent(&self, request: &mut api::ImportFamilyRequest) -> Checked {
        if !request.agent.is_empty() || request.files.is_empty() {
            self.agent(&mut request.agent)?;
        }
        self.narrow_given(&mut request.selector)
    }

    pub fn listed_agents(&self, request: &mut api::ListAgentsRequest) -> Checked {
        if !request.rollout.is_empty() {
            self.rollout(&request.rollout)?;
        }
        self.narrow(&mut request.selector)
    }

    pub fn labels(&self, request: &mut api::LabelAgentsRequest) -> Checked {
        let mut keys = request.set.keys().chain(&request.remove);
        if keys.any(|key| key == TEAM_LABEL) {
            return Err(outside(format!(
                "the label `{TEAM_LABEL}` moves agents between teams: ask an operator whose role is not limited to a team"
            )));
        }
        self.resolve_targets(&mut request.uids, &mut request.selector)
    }

    pub fn forgotten(&self, request: &mut api::ForgetAgentsRequest) -> Checked {
        match request.state.is_empty() {
            true => self.narrow_given(&mut request.selector),
            false => self.narrow(&mut request.selector),
        }
    }
}

#[cfg(test)]
mod tests {
    use partition::ledger::table;
    use prost::Message;

    use super::*;

    #[test]
    fn a_team_sees_the_freeze_that_blocks_its_takeover() {
        let family = store::Family {
            name: "shop".into(),
            owner: "web".into(),
            ..Default::default()
        };
        let freeze = store::Freeze {
            families: vec!["base".into()],
            ..Default::default()
        };
        let is_visible = |state: store::RolloutState| {
            let rollout = store::Rollout {
                family: "shop".into(),
                takes_from: vec!["base".into()],
                state: state.into(),
                ..Default::default()
            };
            let mut documents = Documents::default();
            documents.take(table::FAMILY, b"shop", Some((1, family.encode_to_vec())));
            documents.take(table::ROLLOUT, b"ro-1", Some((2, rollout.encode_to_vec())));
            ["web", "db"].map(|team| {
                covers_freeze(&documents, Some(&Teams::from([team.to_owned()])), &freeze)
            })
        };
        assert_eq!(is_visible(store::RolloutState::Running), [true, false]);
        assert_eq!(is_visible(store::RolloutState::Completed), [false, false]);
    }
}
