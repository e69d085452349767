//! What the partitions see of a rollout's members.

use std::collections::BTreeMap;

use fleet::bucket::{Bucket, Counts, Presence, Sighting, bucket};
use fleet::membership::{Circumstances, Exclusion, exclusion};
use fleet::program::{Epoch, Program, Reason, matching};
use fleet::reasons::Cause;
use fleet::rollout::{Check, Finding, Observed, Signs, State, Verdict};

use super::agent::POLL_MS;
use super::{Id, OFFER_TIMEOUT_MS, World};

impl World {
    /// Counts and signs, and where each member stands.
    pub fn observe(&self, rollout: &str, program: &Program) -> (Observed, BTreeMap<Id, Bucket>) {
        let doc = &self.rollouts[rollout];
        let mut observed = Observed {
            evidence_age_ms: Some(0),
            offer_open_ms: OFFER_TIMEOUT_MS,
            ..Observed::default()
        };
        for (wave, (who, pass)) in &doc.answers {
            let verdict = match pass {
                true => Verdict::Pass,
                false => Verdict::Fail(Cause::ApprovalRefused {
                    name: who.clone(),
                    actor: "ben".into(),
                    detail: String::new(),
                }),
            };
            let said = Finding {
                check: Check::Person(who.clone()),
                verdict,
                age_ms: 0,
            };
            observed.findings.insert(wave.clone(), vec![said]);
        }
        let mut stands = BTreeMap::new();
        for role in &doc.memory.roles {
            let waves = role.wave_ends.len().max(1);
            observed
                .roles
                .insert(role.name.clone(), vec![Counts::default(); waves]);
            observed
                .signs
                .insert(role.name.clone(), vec![Signs::default(); waves]);
        }
        for (id, member) in &doc.members {
            let found = self.stand(*id, rollout, program);
            stands.insert(*id, found);
            let wave = member.wave as usize;
            let counts = observed.roles.get_mut(&member.role).expect("a role");
            counts[wave].add(found);
            let agent = &self.agents[id];
            let signs = observed.signs.get_mut(&member.role).expect("a role");
            let delivery = agent.delivery.as_ref().filter(|d| d.rollout == rollout);
            let loops = !agent.deleted && delivery.is_some_and(|d| d.loops);
            signs[wave].add(found, agent.told_healthy, loops);
        }
        (observed, stands)
    }

    fn stand(&self, id: Id, rollout: &str, program: &Program) -> Bucket {
        let (doc, agent) = (&self.rollouts[rollout], &self.agents[&id]);
        let member = &doc.members[&id];
        let place = self.place_in(id, rollout).expect("it is listed");
        let named = program.rollout(rollout);
        let desired = self.desired_at(id, named.map(|_| place), program);
        let delivery = agent.delivery.as_ref();
        let touched = delivery.is_some_and(|d| d.rollout == rollout);
        let target = super::delivery(&doc.family, &member.role, doc.to);
        let covered = named.is_some_and(|(_, r)| r.covers(&place));
        let takes_back = named.is_some_and(|(_, r)| r.takes_back(&place));
        let went_back = covered && touched && delivery.is_some_and(|d| d.hash != target);
        let completed = doc.memory.state == State::Completed;
        let brought = delivery
            .map(|d| d.hash)
            .filter(|hash| completed && *hash == target);
        // A pin that only holds takes nothing from who has the target.
        let is_pinned = desired.reason == Reason::Pinned;
        let keeps_target = is_pinned && !desired.offerable && brought.is_some();
        let (goal, taken_back) = match delivery {
            Some(d) if went_back => (Some(d.hash), true),
            _ => {
                let goal = desired.delivery.filter(|_| !keeps_target);
                (goal.or(brought), takes_back)
            }
        };
        let is_held = desired.delivery != Some(target) && !keeps_target;
        let roles = program.family(&doc.family).map_or(0, |f| {
            let target = f.roles(fleet::program::RevisionNumber(doc.to));
            let matching = matching(target, &agent.labels);
            let listed = matching.contains(&member.role.as_str());
            if listed { matching.len() } else { 0 }
        });
        // What was taken from another family goes back to it.
        let held = matches!(desired.reason, Reason::Wave { .. } | Reason::Waiting { .. });
        let owner = agent.owner.as_ref().filter(|_| !touched && !held);
        let mut excluded = exclusion(&Circumstances {
            duplicate: agent.duplicate,
            re_owned: owner
                .is_some_and(|owner| *owner != (doc.family.clone(), member.role.clone())),
            touched,
            roles,
            accepts: true,
            ..Circumstances::default()
        });
        if excluded == Some(Exclusion::Relabelled) && delivery.is_some_and(|d| d.hash == target) {
            excluded = None;
        }
        if agent.stopped {
            excluded = excluded.or(Some(Exclusion::Conflict));
        }
        let presence = match (agent.deleted, agent.left, agent.is_lost(self.now_ms)) {
            (true, ..) => Presence::Deleted,
            (_, true, _) => Presence::Left,
            (_, _, true) => Presence::Lost,
            _ => Presence::Connected,
        };
        let refuses = if taken_back { goal } else { Some(target) };
        let is_open = named.is_some_and(|(_, r)| r.is_open(&place));
        bucket(&Sighting {
            presence,
            unchanged: member.unchanged,
            open: is_open || doc.memory.state == State::Completed,
            touched,
            covered,
            taken_back,
            fresh: self.now_ms - agent.seen_ms <= 2 * POLL_MS,
            excluded,
            pinned: is_pinned && (is_held || taken_back),
            since: Epoch(doc.since),
            refused: refuses
                .and_then(|hash| agent.refusals.get(&hash))
                .map(|(by, failure)| (Epoch(*by), *failure)),
            reports_status: true,
            target: Some(target),
            goal,
            offer: delivery.map(|d| (d.hash, d.state, d.error.as_str())),
            unanswered: Epoch(delivery.map_or(0, |d| d.unanswered)),
            reported: agent.reported,
            healthy: agent.told_healthy,
            health_age_ms: self.now_ms - agent.health_since_ms,
            stopping_for_ms: None,
            was_healthy: delivery.is_some_and(|d| d.was_healthy),
            contradicts: false,
            offer_age_ms: 0,
            proves: false,
            flow_lost: agent.flow_lost,
        })
    }
}
