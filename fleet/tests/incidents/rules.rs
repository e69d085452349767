//! What holds, whatever has been done.

use fleet::digest::Digest;
use fleet::program::{Condition, Desired, ExpiredPin, PinTarget, Reason};
use fleet::rollout::{Direction, State};

use super::Incident;
use super::acts::{AGENTS, GATEWAYS, Kind};
use crate::world::{Event, Id, Owner, uid};

/// So often an agent may be sent something after each act: it goes there, and maybe back.
const SENT_MAX: u32 = 3;

impl Incident {
    pub fn check(&mut self, event: &Event) -> Result<(), String> {
        match event {
            Event::Offered {
                agent,
                desired,
                before: (owner, last),
                ..
            } => {
                self.tell(&format!(
                    "{agent} gets {:?} of {:?} by {:?}",
                    desired.revision, desired.owner, desired.reason
                ));
                let at = self.world.now_ms / 1000;
                let what = format!("{at} s: {agent} gets {desired:?} after {last:?} of {owner:?}");
                let times = self.sent.entry(*agent).or_default();
                *times += 1;
                if *times > SENT_MAX {
                    return Err(format!("sent something again and again: {what}"));
                }
                if self.was_let_go_meanwhile(*agent, desired, last.as_ref()) {
                    return Err(format!("let go by a pin, and moved at once: {what}"));
                }
                let broken = self
                    .is_moved_by_nothing(*agent, owner.as_ref(), desired)
                    .map(|()| "moved by nothing".to_owned())
                    .or_else(|| self.is_out_of_step(*agent, desired))
                    .or_else(|| self.was_taken_back(desired));
                broken.map_or(Ok(()), |why| Err(format!("{why}: {what}")))
            }
            Event::Moved { rollout, to, cause } => {
                self.tell(&format!("{rollout} is {}: {cause}", to.name()));
                self.learn(rollout, *to);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// A rollout has cut its waves without those that the pin of a selector held: it does not take them along when that ends.
    fn was_let_go_meanwhile(
        &self,
        agent: Id,
        desired: &Desired,
        last: Option<&(Digest, String)>,
    ) -> bool {
        let Reason::Wave { rollout } = &desired.reason else {
            return false;
        };
        let (doc, agent) = (&self.world.rollouts[rollout], &self.world.agents[&agent]);
        let has_it = last.is_some_and(|(_, before)| before == rollout);
        let mut lapsed = self.world.lapsed.iter();
        !has_it
            && lapsed.any(|ExpiredPin { pin, ended }| {
                let selects = match &pin.target {
                    PinTarget::Selected(selector) => selector.matches(&agent.labels),
                    PinTarget::Agent(_) => false,
                };
                let since = agent.owned_since.is_none_or(|since| since < ended.0);
                // It may also lead to where the pin had them.
                let is_there = desired.revision == Some(pin.revision);
                let meanwhile = ended.0 > doc.opened && pin.family == doc.family;
                selects && since && meanwhile && !is_there
            })
    }

    fn is_moved_by_nothing(
        &mut self,
        agent: Id,
        owner: Option<&Owner>,
        desired: &Desired,
    ) -> Option<()> {
        let is_owed = self.owed.remove(&agent);
        if is_owed {
            self.apart.remove(&agent);
        }
        let in_turn = is_in_turn(desired);
        // Who came late gets the target once the last wave has passed, which may be the end of it.
        if owner.is_none() && in_turn {
            self.owed.insert(agent);
        }
        let by_order = match desired.reason {
            Reason::Stopped => self.world.agents[&agent].stopped,
            Reason::Pinned => {
                let mut pins = self.world.pins.iter();
                pins.any(|pin| pin.target == PinTarget::Agent(uid(agent)))
            }
            _ => false,
        };
        // It has gone from one role to another, or back there.
        if owner.is_some_and(|owner| desired.owner.as_ref() != Some(owner)) {
            self.apart.insert(agent);
        }
        let moves = owner.is_some() && !is_owed && !in_turn && !by_order;
        (moves && !self.goes_back_late(agent) && !self.is_unlisted(agent, desired)).then_some(())
    }

    /// Is it on no list of the rollout whose last wave has passed for its role, since it had another label or was stopped when that was
    /// made? It is as if late.
    fn is_unlisted(&self, agent: Id, desired: &Desired) -> bool {
        let Some((family, own)) = &desired.owner else {
            return false;
        };
        self.world.families[family]
            .rollout
            .as_ref()
            .is_some_and(|id| {
                let doc = &self.world.rollouts[id];
                let is_its = desired.revision.map(|revision| revision.0) == Some(doc.to);
                let mut done = doc.kept.roles.iter().filter(|role| role.done);
                let has_passed = done.any(|role| role.name == *own);
                is_its && has_passed && !doc.members.contains_key(&agent)
            })
    }

    /// Has it come late to a rollout that is taken back? It has no wave, and goes with its role.
    fn goes_back_late(&self, agent: Id) -> bool {
        let newest = self.world.families.values();
        let mut newest = newest.filter_map(|family| family.rollout.as_ref());
        newest.any(|id| {
            let doc = &self.world.rollouts[id];
            let goes_back = matches!(doc.kept.state, State::RollingBack | State::RolledBack);
            let is_late = self.world.agents[&agent].owned_since >= Some(doc.first);
            goes_back && (is_late || !doc.members.contains_key(&agent))
        })
    }

    /// No agent sends what a gateway does not take.
    fn is_out_of_step(&self, agent: Id, desired: &Desired) -> Option<String> {
        let (family, role) = desired.owner.as_ref()?;
        let revision = desired.revision?.0;
        if self.is_apart(agent) {
            return None;
        }
        let other = if GATEWAYS.contains(&role.as_str()) {
            self.anybody(family, &AGENTS, |has| takes(has) > takes(revision))
        } else if AGENTS.contains(&role.as_str()) {
            self.anybody(family, &GATEWAYS, |has| takes(has) < takes(revision))
        } else {
            None
        };
        other.map(|other| format!("out of step with {other}"))
    }

    /// One in this role that is there, and has such a revision.
    fn anybody(&self, family: &str, roles: &Kind, has: impl Fn(u64) -> bool) -> Option<Id> {
        let agents = self.world.agents.iter();
        let mut there = agents.filter(|(id, agent)| {
            let owner = agent.owner.as_ref();
            let owned = owner.is_some_and(|o| o.0 == family && roles.contains(&o.1.as_str()));
            let there = owned && !agent.asleep && !self.owed.contains(id);
            there && !self.is_apart(**id) && self.is_claimed(**id, family, roles)
        });
        let found = there.find(|(_, agent)| {
            let revision = agent.delivery.as_ref().and_then(|d| d.revision);
            revision.is_some_and(|revision| has(revision.0))
        });
        found.map(|(id, _)| *id)
    }

    /// Does its role match it, in the revision that the family goes to? The others keep what they run: the preview says so.
    fn is_claimed(&self, agent: Id, family: &str, kind: &Kind) -> bool {
        let family = &self.world.families[family];
        let to = family.rollout.as_ref().map(|id| self.world.rollouts[id].to);
        let mut roles = family.roles_at(to.unwrap_or_default()).iter();
        let labels = &self.world.agents[&agent].labels;
        roles.any(|(name, selector, _)| kind.contains(&name.as_str()) && selector.matches(labels))
    }

    /// Has a person set it apart from its role: by a pin, another label, or an order to stop?
    fn is_apart(&self, agent: Id) -> bool {
        let lapsed = self.world.lapsed.iter().map(|lapsed| &lapsed.pin);
        let mut pins = self.world.pins.iter().chain(lapsed);
        let is_held = pins.any(|pin| match &pin.target {
            PinTarget::Agent(held) => *held == uid(agent),
            PinTarget::Selected(selector) => selector.matches(&self.world.agents[&agent].labels),
        });
        is_held || self.apart.contains(&agent)
    }

    /// What was taken back is given to nobody, but to gateways that others still rely on, and where a pin has it.
    fn was_taken_back(&self, desired: &Desired) -> Option<String> {
        let (family, role) = desired.owner.as_ref()?;
        let revision = desired.revision?;
        let is_held = self.world.pins.iter().any(|pin| pin.revision == revision);
        let is_bad = self.bad.contains(&(family.clone(), revision.0));
        (is_bad && !is_held && !GATEWAYS.contains(&role.as_str()))
            .then(|| "it was taken back".to_owned())
    }

    /// What is bad, and what a person or a gate has changed their mind about.
    fn learn(&mut self, rollout: &str, state: State) {
        let doc = &self.world.rollouts[rollout];
        let of = |revision| (doc.family.clone(), revision);
        let is_back = doc.kept.direction == Direction::Back;
        match state {
            State::RollingBack if is_back => {
                self.bad.remove(&of(doc.from.unwrap_or_default()));
            }
            State::RollingBack => {
                self.bad.insert(of(doc.to));
            }
            // A wave that has gone back by itself, which a person has seen.
            State::Running | State::Completed => {
                self.bad.remove(&of(doc.to));
            }
            _ => {}
        }
    }
}

/// What agents of this revision send, or gateways of it take, as a number that grows: gateways change with every other one.
fn takes(revision: u64) -> u64 {
    revision / 2
}

/// By a wave, by a way back, or late to a rollout whose last wave has passed.
fn is_in_turn(desired: &Desired) -> bool {
    let late = |condition: &Condition| matches!(condition, Condition::Late { .. });
    let by_rollout = matches!(
        desired.reason,
        Reason::Wave { .. } | Reason::RolledBack { .. }
    );
    by_rollout || desired.conditions.iter().any(late)
}
