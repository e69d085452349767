//! Whose an agent is, in the checker's own words: nobody changes hands without a person, a takeover or a policy, and who
//! was taken over goes back to what it had.

use std::collections::BTreeMap;

use fleet::digest::Digest;
use fleet::family::stop_delivery;
use fleet::program::{Desired, OwnerChange, Reason};
use fleet::rollout::State;

use super::Total;
use super::invariants::{Result, hold};
use crate::world::{Id, Owner, World, delivery};

#[derive(Default)]
pub struct Ownership {
    /// Whom a person has said it stays with, or goes to.
    granted: BTreeMap<Id, Owner>,
    /// What a person has said last about it, and by which program.
    said: BTreeMap<Id, (Owner, u64)>,
    /// By agent and family that took it: whose it was.
    had: BTreeMap<(Id, String), Owner>,
    /// By agent and family that it went to by a person's word or a policy: whose it was. A list that was made before that
    /// still gives it back there.
    left: BTreeMap<(Id, String), Owner>,
    /// What `had` and `left` said of who is kept by its owner, until a person takes that back.
    aside: BTreeMap<Id, Aside>,
}

#[derive(Default)]
struct Aside {
    /// By whom it is kept.
    family: String,
    had: Option<Owner>,
    left: Option<Owner>,
}

/// What an agent was, before it was sent something or changed hands.
pub type Before = (Option<Owner>, Option<(Digest, String)>);

impl Ownership {
    pub fn resolved(
        &mut self,
        world: &World,
        id: Id,
        from: &Owner,
        to: Option<Owner>,
        total: &mut Total,
    ) {
        let Some(to) = to else {
            self.taken_back(world, id, total);
            return;
        };
        if *from == to {
            // Whoever had it before, it is here to stay.
            let here = (id, to.0.clone());
            let (had, left) = (self.had.remove(&here), self.left.remove(&here));
            if had.is_some() || left.is_some() {
                let family = to.0.clone();
                self.aside.insert(id, Aside { family, had, left });
            }
            let places = world.places(id, &world.program());
            let from = Some((from.0.as_str(), from.1.as_str()));
            let waits = places.iter().any(|place| place.taken_from == from);
            total.kept_from_a_list += u64::from(waits);
        }
        // A rollout may have been started since, in the same tick.
        let at = world.agents[&id].resolved.unwrap_or(world.epoch);
        self.said.insert(id, (to.clone(), at));
        self.granted.insert(id, to);
    }

    /// As if nobody had said anything.
    fn taken_back(&mut self, world: &World, id: Id, total: &mut Total) {
        total.words_taken_back += 1;
        self.said.remove(&id);
        self.granted.remove(&id);
        let Some(Aside { family, had, left }) = self.aside.remove(&id) else {
            return;
        };
        // A list that was made while that held owes it no way back.
        let newest = world.families[&family].rollout.as_ref();
        let listed = newest.and_then(|rollout| world.rollouts[rollout].members.get(&id));
        let owes = listed.is_none_or(|member| member.taken_from.is_some());
        let here = (id, family);
        if let Some(had) = had.filter(|_| owes) {
            self.had.insert(here.clone(), had);
        }
        if let Some(left) = left {
            self.left.insert(here, left);
        }
    }

    /// What a person has said about it since this rollout was opened.
    pub fn said_since(&self, world: &World, id: Id, rollout: &str) -> Option<&Owner> {
        let (to, at) = self.said.get(&id)?;
        let opened = world.rollouts.get(rollout).map(|doc| doc.opened);
        (Some(*at) >= opened).then_some(to)
    }

    /// Has a person let it go to who claims it, and it has not gone yet, for want of room, say? It does so by itself, outside
    /// of any list.
    pub fn is_let_go(&self, world: &World, id: Id) -> bool {
        let to = self.granted.get(&id);
        to.is_some_and(|to| {
            world.agents[&id].owner.as_ref() != Some(to) && claim(world, id).as_ref() == Some(to)
        })
    }

    /// What a family has completed it has for good.
    pub fn completed(&mut self, family: &str) {
        self.had.retain(|(_, taker), _| taker != family);
        self.aside.retain(|_, aside| aside.family != family);
    }

    /// It was sent something, or is somebody else's without being sent anything.
    pub fn sent(
        &mut self,
        world: &World,
        id: Id,
        desired: &Desired,
        before: &Before,
        total: &mut Total,
    ) -> Result {
        let Some(to) = &desired.owner else {
            return Ok(());
        };
        match &before.0 {
            None => Ok(()),
            Some(from) if from == to => self.stays(world, id, to, desired, before, total),
            Some(from) if is_moved_by_revision(world, id, (from, to), desired, before) => {
                self.had.remove(&(id, from.0.clone()));
                self.aside.remove(&id);
                self.granted.remove(&id);
                total.renamed += 1;
                Ok(())
            }
            Some(from) => {
                let moved = self.moves(world, id, (from, to), desired, before, total);
                moved.map_err(|why| format!("it went from {from:?} to {to:?}, {why}"))
            }
        }
    }

    /// Its owner sends it something: who was relabelled is pushed nothing.
    fn stays(
        &mut self,
        world: &World,
        id: Id,
        owner: &Owner,
        desired: &Desired,
        (_, last): &Before,
        total: &mut Total,
    ) -> Result {
        let kept = self.granted.get(&id) == Some(owner);
        match &desired.reason {
            Reason::Stable => {
                let stopped = last.as_ref().is_some_and(|(h, _)| *h == stop_delivery());
                let claimed = claim(world, id).as_ref() == Some(owner);
                if claimed || kept {
                    self.had.remove(&(id, owner.0.clone()));
                    self.aside.remove(&id);
                }
                hold(claimed || kept || stopped, || {
                    "it was relabelled, and pushed what its owner has now".into()
                })
            }
            Reason::Wave { rollout } => {
                let touched = last.as_ref().is_some_and(|(_, within)| within == rollout);
                // A person has it try again what it was sent before.
                let again = last.as_ref().map(|(hash, _)| *hash) == desired.delivery;
                let to = world.rollouts[rollout].to;
                hold(touched || again || matches(world, id, owner, to), || {
                    "it was relabelled, and pushed what a wave brings".into()
                })
            }
            Reason::RolledBack { rollout } => {
                let listed = world.rollouts.get(rollout);
                let member = listed.and_then(|doc| doc.members.get(&id));
                let taken = member.is_some_and(|member| member.taken_from.is_some());
                let said = self.said_since(world, id, rollout) == Some(owner);
                total.left_where_put += u64::from(taken && said);
                let had = self.had.get(&(id, owner.0.clone()));
                let had = had.filter(|had| by_now(world, id, had) != *owner);
                // Which role of its family it had before an earlier rollout is told by a list only.
                let newest = world.families[&owner.0].rollout.as_ref() == Some(rollout);
                let had = had.filter(|had| newest || had.0 != owner.0);
                // Of a role that went long ago there is nothing left to give back.
                let had = had.filter(|(family, role)| {
                    let program = world.program();
                    let family = program.family(family).expect("it is there");
                    let mut revisions = family.revisions.keys();
                    revisions.any(|revision| family.role(*revision, role).is_some())
                });
                hold(had.is_none(), || {
                    format!("it was {had:?}'s, and was not given back")
                })
            }
            Reason::Pinned => {
                // When the pin is gone, the list may bring it back to where the pin took it from.
                let taken = (id, owner.0.clone());
                if let Some(from) = self.had.remove(&taken) {
                    self.left.insert(taken, from);
                }
                if let Some(aside) = self.aside.get_mut(&id) {
                    aside.left = aside.had.take().or(aside.left.take());
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn moves(
        &mut self,
        world: &World,
        id: Id,
        (from, to): (&Owner, &Owner),
        desired: &Desired,
        (_, last): &Before,
        total: &mut Total,
    ) -> Result {
        let taken = (id, from.0.clone());
        self.aside.remove(&id);
        match &desired.reason {
            Reason::Wave { rollout } => {
                let doc = &world.rollouts[rollout];
                let listed = doc.members.get(&id).and_then(|m| m.taken_from.as_ref());
                // It has come to the family's stable revision since.
                let joined = from.0 == to.0
                    && listed != Some(from)
                    && world.agents[&id]
                        .owned_since
                        .is_some_and(|since| since >= doc.opened);
                // The other family has renamed its role since, or is about to.
                let is_there =
                    |owner: &Owner| has_role(world, owner, world.families[&from.0].stable);
                let is_listed = |owner: &Owner| {
                    let is_renamed = || !is_there(from) || !is_there(owner);
                    owner == from
                        || owner.0 == from.0 && (is_renamed() || by_now(world, id, owner) == *from)
                };
                // Its own family's list has it, whatever role it has there now.
                let is_listed = from.0 == to.0 || listed.is_some_and(is_listed);
                hold(is_listed && doc.family == to.0, || {
                    "and no list takes it over".into()
                })?;
                let of = |owner: &Owner| world.families[&owner.0].precedence;
                hold(of(to) >= of(from), || "down".into())?;
                let said = self.said_since(world, id, rollout);
                hold(said.is_none_or(|said| said == to), || {
                    format!("and a person has said {said:?} since its list was made")
                })?;
                // What the revision has renamed is in no other hands.
                let had = doc.from.or(Some(doc.to));
                let renamed = from.0 == to.0 && !has_role(world, from, had);
                if renamed || joined {
                    self.had.remove(&(id, to.0.clone()));
                } else if said.is_none() {
                    self.had.entry((id, to.0.clone())).or_insert(from.clone());
                }
                self.granted.remove(&id);
                total.taken += 1;
                let lists = world.families.values().filter_map(|f| f.rollout.as_ref());
                let lists = lists.map(|rollout| &world.rollouts[rollout]);
                let open = lists.filter(|d| !d.kept.state.is_final());
                total.on_two_lists +=
                    u64::from(open.filter(|d| d.members.contains_key(&id)).count() > 1);
                Ok(())
            }
            Reason::RolledBack { rollout } => {
                hold(self.said_since(world, id, rollout) != Some(from), || {
                    "and a person has said since the list was made that it stays".into()
                })?;
                let had = self.had.remove(&taken);
                let had = had.or_else(|| self.left.remove(&taken));
                let had = had.map(|had| by_now(world, id, &had));
                // Whom nobody had before goes to who claims it now.
                let had = had.or_else(|| claim(world, id));
                total.given_back += 1;
                // The family may have another role for it by now.
                let same = had.as_ref().is_some_and(|had| had.0 == to.0);
                let revision = desired.revision.map(|revision| revision.0);
                let fits = |revision| only_role(world, id, &to.0, revision).as_ref() == Some(to);
                let is_split = same && revision.is_some_and(fits);
                hold(had.as_ref() == Some(to) || is_split, || {
                    format!("and had been {had:?}'s")
                })?;
                let way_back = world.rollouts.get(rollout).and_then(|doc| {
                    let kept = doc.way_backs.get(&to.1).map(|kept| kept.0);
                    kept.or(doc.way_back)
                });
                let way_back = way_back.filter(|_| from.0 == to.0);
                let stable = way_back.or(world.families[&to.0].stable);
                // Of a role that is gone, and that no other has taken the place of, it gets the last.
                let last = desired.revision.map(|revision| revision.0);
                let stable = match has_role(world, to, stable) {
                    true => stable,
                    false => last.filter(|last| has_role(world, to, Some(*last))),
                };
                // Only its own family takes it from a role that has nothing to go back to yet.
                let gives = delivery(&to.0, &to.1, stable.unwrap_or(0));
                let has_some = stable.is_some() || from.0 == to.0;
                let others = given_beside(world, id, to);
                let is_given =
                    |revision| desired.delivery == Some(delivery(&to.0, &to.1, revision));
                let beside = from.0 != to.0 && others.into_iter().any(is_given);
                hold(
                    has_some && desired.delivery == Some(gives) || beside,
                    || "and not to what that gives everybody".into(),
                )
            }
            _ if self.granted.get(&id) == Some(to) => {
                self.had.remove(&taken);
                self.left.insert((id, to.0.clone()), from.clone());
                self.granted.remove(&id);
                total.granted += 1;
                Ok(())
            }
            _ => {
                let auto = |owner: &Owner| world.families[&owner.0].owner_change;
                let both = [from, to].map(auto) == [OwnerChange::Auto; 2];
                let within = last.as_ref().map(|(_, within)| within.as_str());
                let undone = came_late_to_what_is_taken_back(world, from, within);
                let claimed = claim(world, id).as_ref() == Some(to);
                hold(claimed && (both || undone), || {
                    format!("{:?}, and nobody has said so", desired.reason)
                })?;
                self.had.remove(&taken);
                self.left.insert((id, to.0.clone()), from.clone());
                if both {
                    total.by_policy += 1;
                } else {
                    total.late_given_back += 1;
                }
                Ok(())
            }
        }
    }

    /// When all is quiet, whoever was taken over in a rollout that was taken back is its owner's again.
    pub fn settled(&self, world: &World) -> Result {
        for ((id, taker), owner) in &self.had {
            let agent = &world.agents[id];
            let rollout = world.families[taker].rollout.as_ref();
            let rollout = rollout.map(|rollout| &world.rollouts[rollout].kept);
            let back = rollout.is_some_and(|r| r.state == State::RolledBack);
            let there = !(agent.deleted || agent.left || agent.duplicate || agent.stopped);
            let has = agent.owner.as_ref().map(|(family, _)| family) == Some(taker);
            let stable = world.families[&owner.0].stable;
            let gives = stable.map(|revision| delivery(&owner.0, &owner.1, revision));
            let refused = gives.is_some_and(|hash| agent.refused.contains(&hash));
            let in_it = agent.delivery.as_ref().is_some_and(|d| {
                let newest = world.families[taker].rollout.as_ref();
                let listed =
                    newest.is_some_and(|newest| world.rollouts[newest].members.contains_key(id));
                Some(&d.rollout) == newest || d.hash == stop_delivery() && listed
            });
            hold(!(back && there && has && in_it) || refused, || {
                format!("agent {id} was taken from {owner:?} and is still {taker}'s")
            })?;
        }
        for (id, to) in &self.granted {
            let agent = &world.agents[id];
            let there = !(agent.deleted || agent.left || agent.duplicate);
            let sound = agent.told_healthy && agent.refused.is_empty() && !agent.is_in_flight();
            let waits = agent.owner.as_ref() != Some(to) && claim(world, *id).as_ref() == Some(to);
            // Where an agent is sick there may never be room.
            let crowded = world.rooms.sick.contains_key(&world.domain_of(agent));
            hold(!(there && sound && waits) || crowded, || {
                format!("agent {id} was to go to {to:?}, which claims it, and is not there")
            })?;
        }
        Ok(())
    }
}

/// What a family gives an agent of this role that another one gives back, where that is not what is stable: what its rollout has
/// brought to the rest of the role, or leads it back to; or, where the role is not for it any more, an older one that was.
fn given_beside(world: &World, id: Id, (family, role): &Owner) -> Vec<u64> {
    let record = &world.families[family];
    let newest = record.rollout.as_ref().map(|id| &world.rollouts[id]);
    let newest = newest.filter(|doc| !matches!(doc.kept.state, State::Completed));
    let led = newest.into_iter().flat_map(|doc| {
        let kept = doc.way_backs.get(role).map(|kept| kept.0);
        [Some(doc.to), kept, doc.way_back].into_iter().flatten()
    });
    let fits = |revision: &u64| {
        let mut roles = record.roles_at(*revision).iter();
        roles.any(|(name, selector, _)| name == role && selector.matches(&world.agents[&id].labels))
    };
    let is_left_out = record.stable.is_some_and(|stable| !fits(&stable));
    let older = (1..=record.latest).filter(|revision| is_left_out && fits(revision));
    led.chain(older).collect()
}

/// Does the revision that it is given have no such role as it had, or gives that something else than it runs, and is it in
/// the only one that matches it there? Who runs what its role gets is pushed nothing, however it is labelled.
fn is_moved_by_revision(
    world: &World,
    id: Id,
    (from, to): (&Owner, &Owner),
    desired: &Desired,
    (_, last): &Before,
) -> bool {
    let Some(revision) = desired.revision.map(|revision| revision.0) else {
        // There is nothing to go back to but the baseline of the role that it would have now.
        let newest = world.families[&to.0].rollout.as_ref();
        let newest = newest.map(|rollout| world.rollouts[rollout].to);
        return from.0 == to.0 && !has_role(world, from, newest) && has_role(world, to, newest);
    };
    let gives = delivery(&from.0, &from.1, revision);
    let has_it = last.as_ref().is_some_and(|(hash, _)| *hash == gives);
    let by_wave = matches!(desired.reason, Reason::Wave { .. });
    from.0 == to.0
        && !by_wave
        && !(has_it && has_role(world, from, Some(revision)))
        && only_role(world, id, &to.0, revision).as_ref() == Some(to)
}

fn has_role(world: &World, (family, role): &Owner, revision: Option<u64>) -> bool {
    let roles = revision.map_or(&[][..], |revision| {
        world.families[family].roles_at(revision)
    });
    roles.iter().any(|(name, ..)| name == role)
}

/// The one role of the revision that matches it.
fn only_role(world: &World, id: Id, family: &str, revision: u64) -> Option<Owner> {
    let roles = world.families[family].roles_at(revision).iter();
    let roles = roles.map(|(role, ..)| (family.to_owned(), role.clone()));
    let owners: Vec<Owner> = roles
        .filter(|owner| matches(world, id, owner, revision))
        .collect();
    <[Owner; 1]>::try_from(owners).ok().map(|[owner]| owner)
}

/// Whose it would be by now: where the family has renamed or split that role since, the one that matches it there.
fn by_now(world: &World, id: Id, owner: &Owner) -> Owner {
    let now = joins_at(world, &owner.0).filter(|now| !has_role(world, owner, Some(*now)));
    let other = now.and_then(|now| only_role(world, id, &owner.0, now));
    other.unwrap_or_else(|| owner.clone())
}

/// The revision that new agents get.
fn joins_at(world: &World, family: &str) -> Option<u64> {
    let family = &world.families[family];
    let rollout = family.rollout.as_ref().map(|id| &world.rollouts[id]);
    let passed = rollout.filter(|doc| doc.kept.state == State::Running && doc.kept.has_passed());
    passed.map(|doc| doc.to).or(family.stable)
}

/// Does this role of the revision match it?
fn matches(world: &World, id: Id, (family, role): &Owner, revision: u64) -> bool {
    let roles = world.families[family].roles_at(revision);
    let found = roles.iter().find(|(name, ..)| name == role);
    found.is_some_and(|(_, selector, _)| selector.matches(&world.agents[&id].labels))
}

/// Is it its family's by a first rollout only, which is taken back and has sent it nothing itself: it came after the last
/// wave, of this one or of the one that this has replaced?
fn came_late_to_what_is_taken_back(
    world: &World,
    (family, _): &Owner,
    sent_within: Option<&str>,
) -> bool {
    let family = &world.families[family];
    let Some(rollout) = &family.rollout else {
        return false;
    };
    let state = world.rollouts[rollout].kept.state;
    let is_taken_back = matches!(state, State::RollingBack | State::RolledBack);
    is_taken_back && sent_within != Some(rollout) && family.stable.is_none()
}

/// Who claims it: the one role of the highest family that matches it and lets new agents in.
fn claim(world: &World, id: Id) -> Option<Owner> {
    let at = world.families.iter();
    let at = at.filter_map(|(name, family)| Some((name, family, joins_at(world, name)?)));
    let claims = at.map(|(name, family, revision)| {
        let roles = family.roles_at(revision).iter();
        let roles = roles.map(|(role, ..)| (name.clone(), role.clone()));
        let owners = roles.filter(|owner| matches(world, id, owner, revision));
        (family.precedence, owners.collect::<Vec<Owner>>())
    });
    let claims = claims.filter(|(_, owners)| !owners.is_empty());
    let (_, owners) = claims.max_by_key(|(precedence, _)| *precedence)?;
    match owners.as_slice() {
        [owner] => Some(owner.clone()),
        _ => None,
    }
}
