//! Chooses the role under which a call runs, and limits a team's roles to that team's objects.
//!
//! Handlers check only the role. Team limits are checked here, before the handler, using the table in `rules`. A method
//! without a rule is refused to team roles, so a new RPC is denied by default.

mod rules;
mod scope;

use fleet::governance::actor::{self, Act, Role};
use fleet::governance::grants::Teams;
use tonic::Status;

use super::{Actor, Api, denied, details};
use rules::Rule;
pub(super) use scope::{
    check_apply, check_family, check_revision, covers_freeze, is_orphan, lists_rollout,
    owns_family, owns_rollout, reads_secrets_of, team_of,
};

pub struct Authorized {
    /// The caller, with the role and teams of this call.
    pub actor: Actor,
    /// A replacement for the request message, narrowed to the team's agents.
    pub message: Option<Vec<u8>>,
}

/// Whether [`Api::authorize`] needs the request message.
pub fn reads_message(actor: &Actor, method: &str) -> bool {
    rules::of(method).is_some_and(|(act, rule)| {
        rule.check().is_some() && actor.grants.team_roles(act).next().is_some()
    })
}

impl Api {
    /// Chooses the role and teams for this call, or refuses it. `message` may be empty unless [`reads_message`] is
    /// true.
    pub fn authorize(
        &self,
        caller: &Actor,
        method: &str,
        message: &[u8],
    ) -> Result<Authorized, Status> {
        let run = |role, teams, message| Authorized {
            actor: Actor {
                role,
                teams,
                ..caller.clone()
            },
            message,
        };
        let (act, rule) = rules::of(method).unwrap_or((Act::Read, Rule::FleetOnly));
        let fleet_role = caller.grants.fleet_role(act);
        let team_roles: Vec<_> = caller.grants.team_roles(act).collect();
        let mut refusal = None;
        match rule {
            Rule::Enrolment => return Ok(run(caller.role, Some(Teams::new()), None)),
            Rule::FleetOnly => {}
            // Try team roles that outrank the fleet-wide one first, so that a fleet viewer who edits a team's family
            // still sees its secrets.
            Rule::Object(check) => {
                let higher = team_roles.iter();
                for (role, team) in higher.filter(|(role, _)| Some(*role) > fleet_role) {
                    let teams = Teams::from([(*team).to_owned()]);
                    match check(&scope::Scope::new(self, caller, &teams), message) {
                        Ok(message) => return Ok(run(*role, Some(teams), Some(message))),
                        Err(status) => refusal = refusal.or(Some(status)),
                    }
                }
            }
            // These calls can span teams, so they run with the lowest of the caller's team roles.
            Rule::Shared | Rule::InHandler | Rule::Selection(_) => {
                let lowest = team_roles.iter().map(|(role, _)| *role).min();
                if let Some(role) = lowest.filter(|_| fleet_role.is_none()) {
                    let teams = team_roles.iter().map(|(_, team)| (*team).to_owned());
                    let teams: Teams = teams.collect();
                    let scope = scope::Scope::new(self, caller, &teams);
                    let message = rule.check().map(|check| check(&scope, message));
                    let message = message.transpose()?;
                    return Ok(run(role, Some(teams), message));
                }
            }
        }
        match (fleet_role, refusal) {
            (Some(role), _) => Ok(run(role, None, None)),
            (None, Some(refusal)) => Err(refusal),
            (None, None) => Err(no_role(caller, act)),
        }
    }
}

fn no_role(caller: &Actor, act: Act) -> Status {
    let Some(highest) = caller.grants.iter().map(|grant| grant.role).max() else {
        return Status::permission_denied(format!(
            "{} has no operator role: an enrolment token works only with `muster enroll`",
            caller.name
        ));
    };
    let allows = |role: Role| role.may(act);
    match actor::check(&caller.name, highest, act) {
        Err(refused) if !caller.grants.iter().any(|grant| allows(grant.role)) => denied(&refused),
        _ => outside(format!(
            "this call concerns the whole fleet, and {} has the roles {}: ask an operator whose role is not limited to a team",
            caller.name, caller.grants
        )),
    }
}

fn outside(message: String) -> Status {
    details::with_reason(Status::permission_denied(message), "OUTSIDE_TEAM", &[])
}
