//! Who would be in which wave, and what such a rollout would be.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use fleet::rollout::{Direction, HeldByPins, OutOfOrder, PlanSpec, Role, Rollout, State, WaveSpec};
use fleet::waves::{self, Assigned, Groups};
use otelconfig::add::addon::Set;
use otelconfig::collector::Need;
use otelconfig::family::order;
use otelconfig::read::redact::redact_text;
use proto::uid::Uid;
use proto::{api, store};

use super::EXAMPLES;
use super::traffic::{self, Carried};
use crate::context::Context;
use partition::client::Query;
use partition::client::rollouts::WaveMatcher;
use partition::control::{self, role};
use partition::{Candidate, Partition};

/// Who is in which wave.
pub struct Assignment {
    /// Wave of each changed member.
    pub placed: BTreeMap<Uid, u32>,
    /// By role of the revision: where its waves end, and which of the plan's they are.
    pub roles: Vec<Assigned>,
    /// What such a rollout would be.
    pub rollout: Rollout,
    groups: Groups,
}

impl Assignment {
    /// Adds the groups to the previewed waves of the revision's role at this index.
    pub(super) fn describe_groups(&self, role: usize, waves: &mut [api::WavePreview]) {
        for (at, wave) in waves.iter_mut().enumerate() {
            let Some(spec) = wave.spec.as_mut().filter(|it| !it.group_by.is_empty()) else {
                continue;
            };
            let Some(groups) = self.roles[role].groups.get(at) else {
                spec.group_by.clear(); // this role's sizes count agents
                continue;
            };
            let names = groups.iter().map(|it| redact_text(self.groups.name(*it)));
            wave.group_examples = names.take(EXAMPLES).collect();
            wave.groups = groups.len() as u64;
        }
    }
}

/// Why there is no assignment.
#[derive(Debug, thiserror::Error)]
pub enum Unassignable {
    /// A role has not the agents that its waves ask for.
    #[error("the plan does not fit role {role}")]
    Role {
        /// Which.
        role: String,
        /// Why.
        source: waves::Error,
    },
    /// A wave takes nobody of any role.
    #[error("the plan does not fit the fleet")]
    Nobody(#[source] waves::Error),
    /// Somebody would go before those that have to go first.
    #[error(transparent)]
    OutOfOrder(#[from] OutOfOrder),
    /// Too many are held.
    #[error(transparent)]
    HeldByPins(#[from] HeldByPins),
}

/// Puts the changed members of each role into waves. The order is drawn by family and revision, so that a preview names
/// the canaries that the rollout will have.
pub fn assign(
    cx: &Context,
    candidates: &[Vec<Candidate>],
    revision: &store::Revision,
    plan: &PlanSpec,
    back: bool,
) -> Result<Assignment, Unassignable> {
    let order = {
        let documents = cx.control.read();
        let family = documents.families.get(&revision.family).filter(|_| back);
        let left = family.map(|family| documents.last_stable(&family.value));
        let left = left.and_then(|left| documents.revision(&revision.family, left));
        control::order(revision, left.map(|left| &*left.value))
    };

    let documents = cx.control.shared();
    let stable = documents.stable_revision(&revision.family);
    let roles = revision.roles.iter().enumerate();
    let carried =
        roles.flat_map(|(at, role)| traffic::of_role(changed(candidates, at), role, stable));

    let matcher = WaveMatcher::new(cx);
    let takes = |uid: Uid, spec: &WaveSpec| matcher.takes(uid, spec);
    place(
        (candidates, &carried.collect()),
        revision,
        plan,
        (back, order),
        cx.groups(plan),
        takes,
    )
}

/// As [`assign`]. `takes` returns whether an agent matches a wave's selector and zone.
fn place(
    (candidates, carried): (&[Vec<Candidate>], &Carried),
    revision: &store::Revision,
    plan: &PlanSpec,
    (back, order): (bool, BTreeMap<String, Vec<String>>),
    mut groups: Groups,
    takes: impl Fn(Uid, &WaveSpec) -> bool,
) -> Result<Assignment, Unassignable> {
    let seed = format!("{}/{}", revision.family, revision.number);
    let may = |uid: &[u8; 16], wave: usize| {
        Uid::from_wire(uid).is_ok_and(|uid| takes(uid, &plan.waves[wave]))
    };
    let mut found = vec![false; plan.waves.len()];
    let mut placed = BTreeMap::new();
    let mut roles = Vec::new();
    let mut continue_at = Vec::new();
    let in_order = |role| in_wave_order((candidates, carried), role, &seed, plan, &takes);
    let (by_role, canaries): (Vec<_>, Vec<_>) = (0..revision.roles.len()).map(in_order).unzip();
    check_groups(candidates, plan, &groups).map_err(Unassignable::Nobody)?;
    groups.order(&by_role, &seed);
    for ((ordered, stored), canaries) in by_role.iter().zip(&revision.roles).zip(canaries) {
        let assigned = waves::assign_covering(
            ordered,
            &plan.waves,
            canaries,
            |c, wave| may(&c.uid, wave),
            |c| groups.of(&c.uid),
        );
        let mut assigned = assigned.map_err(|source| Unassignable::Role {
            role: stored.name.clone(),
            source,
        })?;
        if !plan.urgent {
            let parts = Vec::from_iter(ordered.iter().map(|it| carried_by(carried, it)));
            waves::follow_up(&mut assigned, &parts);
        }
        continue_at.push(waves::continued(ordered, &assigned.waves));
        for (candidate, wave) in ordered.iter().zip(&assigned.waves) {
            if let Ok(uid) = Uid::from_wire(&candidate.uid) {
                placed.insert(uid, *wave);
            }
        }
        for (wave, found) in found.iter_mut().enumerate() {
            *found = *found || ordered.iter().any(|c| may(&c.uid, wave));
        }
        roles.push(assigned);
    }
    // If no agent changes, there is no canary to skip.
    if !placed.is_empty() {
        waves::check_everybody(&plan.waves, &found).map_err(Unassignable::Nobody)?;
    }
    let rollout = planned(revision, plan, (back, order), (&roles, &continue_at));
    let assignment = Assignment {
        placed,
        roles,
        rollout,
        groups,
    };
    check_dependencies(&assignment, candidates, revision, takes)?;
    Ok(assignment)
}

/// The changing members of a role, in the order in which they fill its waves, and how many of the first it takes to try
/// each changed add-on.
fn in_wave_order(
    (candidates, carried): (&[Vec<Candidate>], &Carried),
    role: usize,
    seed: &str,
    plan: &PlanSpec,
    takes: &impl Fn(Uid, &WaveSpec) -> bool,
) -> (Vec<waves::Candidate>, u64) {
    // A canary that installs nothing would leave the package untested.
    let installs = |c: &Candidate| c.need == Some(Need::Package);
    let is_upgrade = changed(candidates, role).any(installs);
    let for_waves = |c: &Candidate| waves::Candidate {
        sound: c.sound && (installs(c) || !is_upgrade),
        ..c.for_waves()
    };
    let mut ordered = waves::order(changed(candidates, role).map(for_waves).collect(), seed);
    // In a role without a sound member, the others still differ in what they can test.
    let (continues, has_sound) = ordered
        .first()
        .map_or((false, true), |it| (it.ahead, it.sound));
    let is_fit =
        |c: &waves::Candidate| c.reachable && (c.sound || !has_sound) && c.ahead == continues;
    let may_go_first = |uid| plan.waves.first().is_some_and(|it| takes(uid, it));

    // An idle canary would pass whatever the change does to records.
    let parts = |c: &waves::Candidate| match carried_by(carried, c) {
        parts @ 1.. if is_fit(c) && Uid::from_wire(&c.uid).is_ok_and(may_go_first) => {
            parts.count_ones()
        }
        _ => 0,
    };
    if let Some(best) = (0..ordered.len()).min_by_key(|at| Reverse(parts(&ordered[*at]))) {
        ordered[..=best].rotate_right(1);
    }

    let may_lead = |c: &&Candidate| c.new_addons != Set::NONE && may_go_first(c.uid);
    let leading = changed(candidates, role).filter(may_lead);
    let tried = BTreeMap::from_iter(leading.map(|c| (*c.uid.as_bytes(), c.new_addons)));
    let canaries = waves::cover(&mut ordered, |c| {
        tried
            .get(&c.uid)
            .copied()
            .filter(|_| is_fit(c))
            .unwrap_or_default()
    });
    (ordered, canaries)
}

fn carried_by(carried: &Carried, candidate: &waves::Candidate) -> u32 {
    let uid = Uid::from_wire(&candidate.uid).ok();
    uid.and_then(|it| carried.get(&it).copied()).unwrap_or(0)
}

/// Refuses waves that would be updated before the agents that they send to, and a rollout that pins block.
fn check_dependencies(
    assignment: &Assignment,
    candidates: &[Vec<Candidate>],
    revision: &store::Revision,
    takes: impl Fn(Uid, &WaveSpec) -> bool,
) -> Result<(), Unassignable> {
    let (rollout, placed, groups) = (&assignment.rollout, &assignment.placed, &assignment.groups);
    let members = |role: &Role| {
        let index = revision.roles.iter().position(|r| r.name == role.name);
        changed(candidates, index.unwrap_or(usize::MAX))
    };
    rollout.check_interleaving(|before, from, spec, (role, wave)| {
        let group = |c: &Candidate| {
            groups
                .of(c.uid.as_bytes())
                .filter(|_| spec.group_by.is_some())
        };
        let in_wave = members(role).filter(|c| placed.get(&c.uid) == Some(&wave));
        let own: BTreeSet<_> = in_wave.map(group).collect();
        // An agent without a group may use any gateway, and a gateway without one may serve any agent.
        let serves =
            |c: &&Candidate| own.contains(&None) || group(c).is_none() || own.contains(&group(c));
        let later =
            members(before).filter(|c| placed.get(&c.uid).is_some_and(|w| *w as usize >= from));
        later.filter(serves).filter(|c| takes(c.uid, spec)).count() as u64
    })?;
    rollout.check_pins(|role| {
        let index = revision.roles.iter().position(|r| r.name == role.name);
        let members = || super::members(candidates, index.unwrap_or(usize::MAX));
        match members().any(|c| c.unchanged) {
            true => 0,
            false => members().filter(|c| c.pinned).count() as u64,
        }
    })?;
    Ok(())
}

/// Refuses a `groupBy` key that no member has. Unchanged members count, since only a role without the key may be changing.
fn check_groups(
    candidates: &[Vec<Candidate>],
    plan: &PlanSpec,
    groups: &Groups,
) -> Result<(), waves::Error> {
    let mut members = candidates
        .iter()
        .flatten()
        .filter(|c| c.role.is_some())
        .peekable();
    match plan.group_by().filter(|_| members.peek().is_some()) {
        Some(key) if members.all(|c| groups.of(c.uid.as_bytes()).is_none()) => {
            Err(waves::Error::NoGroups(key.to_owned()))
        }
        _ => Ok(()),
    }
}

/// The rollout for these numbers of changing agents by role, as if every wave could take any agent. It reads no partition.
pub(crate) fn from_counts(
    revision: &store::Revision,
    plan: &PlanSpec,
    changed: &BTreeMap<String, u64>,
    back: bool,
) -> Rollout {
    let assign = |role: &store::Role| {
        let agents = Vec::from_iter(0..changed.get(&role.name).copied().unwrap_or(0));
        waves::assign(&agents, &plan.waves, |_, _| true, |_| None).unwrap_or_default()
    };
    let assigned: Vec<Assigned> = revision.roles.iter().map(assign).collect();
    let order = control::order(revision, None);
    planned(revision, plan, (back, order), (assigned.as_slice(), &[]))
}

/// The rollout that would have these waves, its roles in their order.
fn planned(
    revision: &store::Revision,
    plan: &PlanSpec,
    (back, mut after): (bool, BTreeMap<String, Vec<String>>),
    (assigned, continue_at): (&[Assigned], &[u32]),
) -> Rollout {
    let mut roles: Vec<otelconfig::family::Role> = revision.roles.iter().filter_map(role).collect();
    for role in &mut roles {
        role.after = after.remove(&role.name).unwrap_or_default();
    }
    let ordered = order(&revision.family, &roles).unwrap_or_else(|_| roles.iter().collect());
    let entered = |role: &otelconfig::family::Role| {
        let index = revision.roles.iter().position(|r| r.name == role.name);
        let assigned = index.and_then(|index| assigned.get(index));
        let (wave_ends, wave_specs) = assigned
            .map(|assigned| (assigned.ends.clone(), assigned.specs.clone()))
            .unwrap_or_default();
        let continue_at = index.and_then(|index| continue_at.get(index));
        Role {
            name: role.name.clone(),
            after: role.after.clone(),
            continue_at: continue_at.copied().unwrap_or_default(),
            wave_ends,
            wave_specs,
            ..Role::default()
        }
    };
    Rollout {
        state: State::Planned,
        direction: match back {
            false => Direction::Forward,
            true => Direction::Back,
        },
        plan: plan.clone(),
        roles: ordered.into_iter().map(entered).collect(),
        rollback: None,
        inconclusive_ms: 0,
        held: false,
    }
}

/// Members of a role that get something, as far as no pin holds them.
fn changed(candidates: &[Vec<Candidate>], role: usize) -> impl Iterator<Item = &Candidate> {
    super::members(candidates, role).filter(|c| !c.unchanged && !c.pinned)
}

/// Role index and wave of those that the replaced rollout has passed.
fn passed(cx: &Context, replaced: &str) -> BTreeSet<(u32, u32)> {
    let documents = cx.control.read();
    let Some(old) = documents.rollouts.get(replaced) else {
        return BTreeSet::new();
    };
    let revision = documents.revision(&old.value.family, old.value.to);
    let roles = revision.map(|r| r.value.roles.as_slice());
    let roles = roles.unwrap_or_default();
    let waves = |r: &store::RoleProgress| {
        let passed = r.open_waves - u32::from(!r.done && r.open_waves > 0);
        let index = roles.iter().position(|role| role.name == r.role);
        let index = index.and_then(|index| u32::try_from(index).ok());
        let waves = index.map(|index| (0..passed).map(move |wave| (index, wave)));
        waves.into_iter().flatten()
    };
    old.value.roles.iter().flat_map(waves).collect()
}

/// Who has passed in the replaced rollout comes first, so that the same agents are judged first.
pub fn mark_ahead(cx: &Context, replaced: &str, candidates: &mut [Vec<Candidate>]) {
    let passed = passed(cx, replaced);
    let replies = cx.gather_each(&InWaves(replaced.to_owned(), passed));
    for (ahead, candidates) in replies
        .into_iter()
        .map(Option::unwrap_or_default)
        .zip(candidates)
    {
        for candidate in candidates {
            // Who is away has nothing to be judged by at once.
            candidate.ahead = candidate.reachable && ahead.binary_search(&candidate.uid).is_ok();
        }
    }
}

/// A rollout's members in these waves, by role index and wave. In uid order.
#[derive(serde::Serialize, serde::Deserialize)]
struct InWaves(String, BTreeSet<(u32, u32)>);

partition::client::register!(InWaves, "in_waves");

impl Query for InWaves {
    type Reply = Vec<Uid>;

    fn run(&self, partition: &Partition) -> Self::Reply {
        let columns = partition.index().read();
        let members = columns.members(&self.0);
        let members = members.filter(|(_, member)| self.1.contains(&(member.role, member.wave)));
        members.map(|(uid, _)| *uid).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use fleet::waves::Size;

    use super::*;

    fn candidate(role: u32, number: u8) -> Candidate {
        Candidate {
            uid: Uid::from_wire(&[number; 16]).unwrap(),
            role: Some(role),
            left_out: None,
            absent_from: None,
            joining: None,
            lacks: None,
            conflict: None,
            unchanged: false,
            reachable: true,
            sound: true,
            healthy: true,
            refuses: false,
            stratum: String::new(),
            delivery: None,
            applied: false,
            abilities: Default::default(),
            runs_foreign_config: false,
            drifted: false,
            extended: false,
            overlap: Default::default(),
            effective: Arc::default(),
            build: None,
            owned: true,
            ahead: false,
            pinned: false,
            is_in_conflict: false,
            taken_from: None,
            returns_to: None,
            row: None,
            addons: Set::NONE,
            new_addons: Set::NONE,
            need: None,
            has_earlier_package: false,
            installed_version: None,
            first_seen_ms: 0,
            lost_after_ms: None,
            new_token: None,
            inflows: vec![],
        }
    }

    /// Agents of the odd numbers are in zone a, the others in b; role "agent" goes after "gateway".
    fn tried(zones: &[Option<&str>], back: bool) -> Result<Assignment, String> {
        let stored = |name: &str, after: &[&str]| store::Role {
            name: name.into(),
            selector: "*".into(),
            after: after.iter().map(|role| (*role).to_owned()).collect(),
            ..store::Role::default()
        };
        let revision = store::Revision {
            family: "web".into(),
            number: 2,
            roles: vec![stored("agent", &["gateway"]), stored("gateway", &[])],
            ..store::Revision::default()
        };
        let wave = |(at, zone): (usize, &Option<&str>)| WaveSpec {
            size: match at + 1 == zones.len() {
                true => Size::Percent(primitives::share::WHOLE),
                false => Size::Percent(primitives::share::WHOLE / 2),
            },
            zone: zone.map(str::to_owned),
            ..WaveSpec::default()
        };
        let plan = PlanSpec {
            waves: zones.iter().enumerate().map(wave).collect(),
            interleave: true,
            ..fleet::rollout::default_plan()
        };
        let takes = |uid: Uid, spec: &WaveSpec| {
            let zone = if uid.as_bytes()[0] % 2 == 1 { "a" } else { "b" };
            spec.zone.as_deref().is_none_or(|wanted| wanted == zone)
        };
        let members = (1..=4).map(|n| candidate(0, n));
        let members = members.chain((5..=8).map(|n| candidate(1, n))).collect();
        let placed = place(
            (&[members], &Carried::new()),
            &revision,
            &plan,
            (back, control::order(&revision, None)),
            Groups::default(),
            takes,
        );
        placed.map_err(|error| error.to_string())
    }

    #[test]
    fn interleaved_waves_that_would_go_before_their_gateways_are_refused() {
        let refused = tried(&[None, None], false).err().unwrap();
        assert!(
            refused.contains(
                "wave 1 of role agent would go before 2 members of role gateway in its part of the fleet"
            ),
            "{refused}"
        );
        let back = tried(&[None, None], true).err().unwrap();
        assert!(
            back.contains("wave 1 of role gateway would go before 2 members of role agent"),
            "{back}"
        );
        assert!(tried(&[Some("a"), Some("b")], false).is_ok());
    }

    #[test]
    fn a_planned_rollout_has_its_roles_in_their_order_with_the_waves_that_they_got() {
        let Ok(assignment) = tried(&[Some("a"), Some("b")], true) else {
            panic!("it fits");
        };
        let rollout = assignment.rollout;
        let roles: Vec<_> = rollout
            .roles
            .iter()
            .map(|r| {
                (
                    r.name.as_str(),
                    r.after.len(),
                    &r.wave_ends[..],
                    &r.wave_specs[..],
                )
            })
            .collect();
        let (ends, specs) = (&[2, 4][..], &[0, 1][..]);
        assert_eq!(
            roles,
            [("gateway", 0, ends, specs), ("agent", 1, ends, specs)]
        );
        assert_eq!(rollout.direction, Direction::Back);
    }
}
