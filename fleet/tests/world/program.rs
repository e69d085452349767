//! What the control group publishes of this world, and what follows from it for an agent.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};

use fleet::digest::Digest;
use fleet::program::{
    Desired, Epoch, Ownership, Place, Program, ProgramFamily, ProgramRole, ProgramRollout,
    RevisionNumber, RolledBackRollout, Subject, desired,
};
use fleet::rollout::{Role, State};

use super::{Doc, Family, FamilyRole, Id, Owner, World};

impl World {
    pub fn program(&self) -> Program {
        let mut families: Vec<ProgramFamily> = self
            .families
            .iter()
            .map(|(name, family)| self.program_family(name, family))
            .collect();
        families.sort_by_key(|family| std::cmp::Reverse(family.precedence));
        Program {
            epoch: Epoch(self.epoch),
            families,
            pins: self.pins.clone(),
            lapsed: self.lapsed.clone(),
            resources: Default::default(),
        }
    }

    fn program_family(&self, name: &str, family: &Family) -> ProgramFamily {
        let undone = |(id, doc): (&String, &Doc)| {
            let is_undone = doc.family == name && doc.kept.state == State::RolledBack;
            is_undone.then(|| RolledBackRollout {
                rollout: id.clone(),
                to: RevisionNumber(doc.to),
                since: Epoch(doc.first),
            })
        };
        let roles = |revision: u64| -> Vec<ProgramRole> {
            let role = |(role, selector, _): &FamilyRole| ProgramRole {
                name: role.clone(),
                selector: selector.clone(),
                delivery: delivery(name, role, revision),
                baseline: delivery(name, role, 0),
                needs: std::sync::Arc::default(),
            };
            family.roles_at(revision).iter().map(role).collect()
        };
        let rollout = family.rollout.as_ref().and_then(|id| {
            let doc = &self.rollouts[id];
            let rollout = &doc.kept;
            let gone = matches!(
                rollout.state,
                State::Completed | State::Aborted | State::Superseded
            );
            let those = |which: &dyn Fn(&Role) -> bool| -> BTreeSet<String> {
                let those = rollout.roles.iter().filter(|role| which(role));
                those.map(|role| role.name.clone()).collect()
            };
            let open = |role: &Role| {
                let waves = role.open_waves.max(u32::from(role.done));
                (role.name.clone(), waves)
            };
            (!gone).then(|| ProgramRollout {
                id: id.clone(),
                from: doc.from.map(RevisionNumber),
                way_back: doc.way_back.map(RevisionNumber),
                to: RevisionNumber(doc.to),
                running: rollout.state == State::Running,
                open_waves: rollout.roles.iter().map(open).collect(),
                roll_back: rollout.roll_back.clone(),
                passed: rollout.has_passed(),
                done: those(&|role| role.done && !role.wave_ends.is_empty()),
                in_use: those(&|role| rollout.is_in_use(role)),
                kept: doc.way_backs.clone(),
                opened: Epoch(doc.opened),
                since: Epoch(doc.first),
                returning: matches!(rollout.state, State::RollingBack | State::RolledBack),
                ended: rollout.state == State::RolledBack,
            })
        });
        ProgramFamily {
            name: name.to_owned(),
            precedence: family.precedence,
            approvals: Default::default(),
            stable: family.stable.map(RevisionNumber),
            revisions: self
                .needed(name, family)
                .into_iter()
                .map(|n| (RevisionNumber(n), roles(n)))
                .collect(),
            owner_change: family.owner_change,
            rollout,
            undone: self.rollouts.iter().filter_map(undone).collect(),
            unfinished: {
                let own = self.rollouts.iter().filter(|(_, doc)| doc.family == name);
                let completed = own
                    .clone()
                    .filter(|(_, doc)| doc.kept.state == State::Completed);
                let last = completed.map(|(_, doc)| doc.opened).max();
                let since = own.filter(|(_, doc)| Some(doc.opened) > last);
                since.map(|(id, _)| id.clone()).collect()
            },
        }
    }

    /// Revisions that decisions need.
    fn needed(&self, name: &str, family: &Family) -> BTreeSet<u64> {
        let doc = family.rollout.as_ref().map(|id| &self.rollouts[id]);
        let ends = doc
            .map(|doc| [doc.from, doc.way_back, Some(doc.to)])
            .unwrap_or_default();
        let kept = doc.into_iter().flat_map(|doc| doc.way_backs.values());
        let pins = self.pins.iter().filter(|pin| pin.family == name);
        let mut needed: BTreeSet<u64> = pins.map(|pin| pin.revision.0).collect();
        needed.extend(ends.into_iter().flatten().chain(family.stable));
        needed.extend(family.superseded);
        needed.extend(kept.map(|kept| kept.0));
        let undone = self.rollouts.values().filter(|doc| doc.family == name);
        let undone = undone.filter(|doc| doc.kept.state == State::RolledBack);
        needed.extend(undone.map(|doc| doc.to));
        needed
    }

    /// What this agent should run.
    pub fn desired(&self, id: Id, program: &Program) -> Desired {
        let places = self.places(id, program);
        let place = program.effective_assignment(self.whose(id), &places);
        self.desired_at(id, place, program)
    }

    /// Its places in all rollouts that the program names.
    pub fn places(&self, id: Id, program: &Program) -> Vec<Place<'_>> {
        let named = program.families.iter().filter_map(|f| f.rollout.as_ref());
        let places = named.filter_map(|named| self.place_in(id, &named.id));
        places.collect()
    }

    pub fn whose(&self, id: Id) -> Ownership<'_> {
        let agent = &self.agents[&id];
        Ownership {
            owner: borrowed(agent.owner.as_ref()),
            granted: borrowed(agent.granted.as_ref()),
            resolved: agent.resolved.map(Epoch),
        }
    }

    /// Its place on the list of this rollout.
    pub fn place_in(&self, id: Id, rollout: &str) -> Option<Place<'_>> {
        let (rollout, doc) = self.rollouts.get_key_value(rollout)?;
        let member = doc.members.get(&id)?;
        Some(Place {
            rollout,
            role: &member.role,
            wave: member.wave,
            taken_from: borrowed(member.taken_from.as_ref()),
        })
    }

    /// What it should run if this place decides.
    pub fn desired_at(&self, id: Id, place: Option<Place<'_>>, program: &Program) -> Desired {
        let agent = &self.agents[&id];
        let last = agent.delivery.as_ref();
        let whose = self.whose(id);
        desired(
            &Subject {
                uid: uid(id),
                facts: &agent.labels,
                owner: whose.owner,
                delivery: last.map(|d| d.hash),
                revision: last.and_then(|d| d.revision),
                offered_by: last.map_or("", |d| &d.rollout),
                owned_since: agent.owned_since.map(Epoch),
                granted: whose.granted,
                resolved: whose.resolved,
                kept_from: &agent.kept_from,
                stopped: agent.stopped,
                components: None,
                place,
            },
            program,
        )
    }
}

/// Family and role, as the domain takes them.
pub fn borrowed(owner: Option<&Owner>) -> Option<(&str, &str)> {
    owner.map(|(family, role)| (family.as_str(), role.as_str()))
}

/// What a role is sent in a revision. Gateways change with every other revision only.
pub fn delivery(family: &str, role: &str, revision: u64) -> Digest {
    let content = match role {
        "gateway" => revision / 2,
        _ => revision,
    };
    // It is asked for more often than anything else here, and need not be a good one.
    let mut hasher = DefaultHasher::new();
    (family, role, revision == 0, content).hash(&mut hasher);
    let mut hash = [0; 32];
    hash[..8].copy_from_slice(&hasher.finish().to_be_bytes());
    Digest::from_slice(&hash).expect("32 bytes")
}

pub fn uid(id: Id) -> [u8; 16] {
    u128::from(id).to_be_bytes()
}

pub fn name(id: Id) -> String {
    format!("host-{id:02}")
}
