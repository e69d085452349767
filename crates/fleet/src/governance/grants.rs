//! The roles of one caller, each for the whole fleet or for one team, and the person behind a credential.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use super::actor::{Act, Role};
use itertools::Itertools;
use otelconfig::family::check_name;
use primitives::selector::Selector;

/// The trusted label that names an agent's team.
pub const TEAM_LABEL: &str = "team";

/// Joins a person and their token in an actor's name. Neither contains a space.
const VIA: &str = " via ";

/// A role, written `editor` or `editor@payments`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Grant {
    /// What the caller may do.
    pub role: Role,
    /// None: in the whole fleet.
    pub team: Option<String>,
}

/// All roles of a caller, written with commas.
#[derive(Clone, Debug, Default, PartialEq, Eq, derive_more::Display)]
#[display("{}", _0.iter().join(","))]
pub struct Grants(BTreeSet<Grant>);

/// Teams by name.
pub type Teams = BTreeSet<String>;

impl Grant {
    /// Checks both names.
    pub fn new(role: &str, team: Option<&str>) -> Result<Self, String> {
        let role = Role::parse(role).ok_or_else(|| {
            format!("there is no role `{role}`: use viewer, editor, approver or admin")
        })?;
        if let Some(team) = team {
            check_name("team", team).map_err(|error| error.to_string())?;
        }
        let team = team.map(str::to_owned);
        Ok(Grant { role, team })
    }

    /// Tokens and the cluster belong to no team, so a team's admin cannot manage them.
    pub fn may(&self, act: Act) -> bool {
        let is_fleet_wide = matches!(act, Act::ManageTokens | Act::ManageCluster);
        self.role.may(act) && (self.team.is_none() || !is_fleet_wide)
    }
}

impl FromStr for Grant {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('@') {
            Some((role, team)) => Grant::new(role, Some(team)),
            None => Grant::new(text, None),
        }
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.team {
            Some(team) => write!(f, "{}@{team}", self.role),
            None => write!(f, "{}", self.role),
        }
    }
}

impl Grants {
    /// Leaves out what only a newer release understands, which can only take permissions away.
    pub fn parse(text: &str) -> Self {
        text.split(',').flat_map(str::parse::<Grant>).collect()
    }

    /// In ascending order of roles.
    pub fn iter(&self) -> impl Iterator<Item = &Grant> {
        self.0.iter()
    }

    /// The highest role for the whole fleet that allows this.
    pub fn fleet_role(&self, act: Act) -> Option<Role> {
        let allowing = self.iter().filter(|g| g.team.is_none() && g.may(act));
        allowing.map(|grant| grant.role).max()
    }

    /// The team roles that allow this, highest first.
    pub fn team_roles(&self, act: Act) -> impl Iterator<Item = (Role, &str)> {
        let allowing = self.0.iter().rev().filter(move |grant| grant.may(act));
        allowing.filter_map(|grant| Some((grant.role, grant.team.as_deref()?)))
    }
}

impl FromIterator<Grant> for Grants {
    fn from_iter<I: IntoIterator<Item = Grant>>(grants: I) -> Self {
        Grants(grants.into_iter().collect())
    }
}

/// The selector term for the agents of these teams.
pub fn team_term<'a>(teams: impl IntoIterator<Item = &'a str>) -> String {
    match teams.into_iter().collect::<Vec<_>>().as_slice() {
        [team] => format!("label:{TEAM_LABEL} = {team}"),
        teams => format!("label:{TEAM_LABEL} in ({})", teams.join(", ")),
    }
}

/// Whether the selector can only match this team's agents, whatever agents report about themselves.
pub fn is_confined(selector: &Selector, team: &str) -> bool {
    Selector::parse(&team_term([team])).is_ok_and(|own| selector.implies(&own))
}

/// Whether the name comes from an identity provider: `ISSUER:NAME`. No token's name has a colon.
pub fn is_signed_in(actor: &str) -> bool {
    actor.contains(':')
}

/// The person behind an actor. A token that no signed-in person created counts as a person of its own.
pub fn person(actor: &str) -> &str {
    actor.split_once(VIA).map_or(actor, |(person, _)| person)
}

/// The name of the token that an actor uses; none: it is signed in without one.
pub fn token_of(actor: &str) -> Option<&str> {
    match actor.split_once(VIA) {
        Some((_, token)) => Some(token),
        None => (!is_signed_in(actor)).then_some(actor),
    }
}

/// Whether two actors are the same person, with whichever credentials.
pub fn is_same_person(one: &str, other: &str) -> bool {
    person(one) == person(other)
}

/// The actor of a token that belongs to its creator.
pub fn via_token(created_by: &str, token: &str) -> String {
    match is_signed_in(created_by) {
        true => format!("{}{VIA}{token}", person(created_by)),
        false => token.to_owned(),
    }
}

/// Whether `name` is this actor, its person or its token.
pub fn is_named(actor: &str, name: &str) -> bool {
    actor == name || actor.split(VIA).any(|part| part == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grants_round_trip_and_unknown_ones_grant_nothing() {
        let grants = Grants::parse("editor@web,owner,viewer,admin@,admin@a@b,approver@db");
        assert_eq!(grants.to_string(), "viewer,editor@web,approver@db");
        assert_eq!(grants.fleet_role(Act::Read), Some(Role::Viewer));
        assert_eq!(grants.fleet_role(Act::Edit), None);
        let editors: Vec<_> = grants.team_roles(Act::Edit).collect();
        assert_eq!(editors, [(Role::Editor, "web")]);
        let admin = Grants::parse("admin@web");
        assert_eq!(admin.team_roles(Act::ManageTokens).count(), 0);
    }

    #[test]
    fn only_the_trusted_label_confines_a_selector() {
        for (text, confined) in [
            ("label:team = web", true),
            ("role = agent, label:team in (web)", true),
            ("team = web", false),
            ("label:team in (web, db)", false),
            ("label:team != db", false),
            ("label:team = web*", false),
            ("label:team", false),
            ("!label:team", false),
            ("*", false),
        ] {
            let selector = Selector::parse(text).unwrap();
            assert_eq!(is_confined(&selector, "web"), confined, "{text}");
        }
    }

    #[test]
    fn a_token_belongs_to_the_person_at_the_start_of_its_chain() {
        let first = via_token("corp:ann@example.com", "laptop");
        let second = via_token(&first, "ci");
        assert_eq!(second, "corp:ann@example.com via ci");
        assert!(is_same_person(&first, &second));
        assert!(is_named(&second, "ci") && !is_named(&second, "laptop"));
        assert_eq!(via_token("first-admin", "bob"), "bob");
    }
}
