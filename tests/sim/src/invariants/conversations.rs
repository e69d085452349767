//! Conversations: a lost message is asked for, and nothing else (5); nobody is declared lost who is not.

use std::collections::{BTreeMap, BTreeSet};

use state::partition::evaluate::FULL_STATE_PAUSE_MS;

use super::{Fact, Invariant, Verdict, hold};
use crate::server::LOST_AFTER_MS;

/// What a gateway has answered from memory the nodes know so much later, also where a line to them has to be made anew.
const UNTOLD_MS: u64 = 2_500;

/// An agent restarts at another gateway. For so long after its last message, a node that does not lead takes the low
/// sequence numbers for delayed ones, by design.
const DELAYED_MS: u64 = 5_000;

#[derive(Debug)]
struct Answered {
    by: u32,
    asked_ms: u64,
    at_ms: u64,
}

#[derive(Debug, Default)]
pub struct Conversations {
    /// The messages of each agent that were answered last.
    answered: BTreeMap<u32, Vec<Answered>>,
    /// The gateway and time of each agent's last message. A gateway's restart removes its recent messages from `answered`,
    /// but the nodes may have learned of them already.
    last: BTreeMap<u32, (u32, u64)>,
    /// Since when a loss was not asked for.
    lost_ms: BTreeMap<u32, u64>,
    /// Who has not answered an offer in time.
    overdue: BTreeSet<u32>,
    /// Until when an agent may be asked that has lost nothing, since the leader may not know where its conversation stands.
    unsure_ms: BTreeMap<u32, u64>,
    /// Until when presence cannot tell a new leader where an agent stands: see [`DELAYED_MS`].
    ambiguous_ms: BTreeMap<u32, u64>,
    /// When each agent was asked last: it is not asked again before it has rested.
    asked_ms: BTreeMap<u32, u64>,
    /// When each gateway began anew last.
    forgot_ms: BTreeMap<u32, u64>,
    /// Gateways that not every node hears: until when they were not heard.
    unheard_ms: BTreeMap<u32, u64>,
}

impl Conversations {
    /// Agents that have lost a message so long ago and were not asked.
    pub fn unasked(&self, now_ms: u64, ms: u64) -> Vec<u32> {
        let lost = self.lost_ms.iter().filter(|(_, at)| now_ms - **at > ms);
        lost.map(|(agent, _)| *agent).collect()
    }

    /// Was it answered twice within the time in which it would be lost, long enough ago for everybody to know?
    pub fn is_there(&self, now_ms: u64, agent: u32) -> bool {
        let answered = self.answered.get(&agent).into_iter().flatten();
        let counts = |one: &&Answered| {
            now_ms - one.at_ms > UNTOLD_MS && now_ms - one.asked_ms < LOST_AFTER_MS
        };
        answered.filter(counts).count() >= 2
    }

    pub fn check(&mut self, now_ms: u64, fact: &Fact) -> Verdict {
        match fact {
            Fact::Ended { .. } | Fact::Opened { .. } | Fact::Leads { .. } => {
                let everybody = self.answered.keys();
                self.unsure_ms = everybody.map(|agent| (*agent, u64::MAX)).collect();
                Ok(())
            }
            Fact::Forgot { gateway } => {
                self.forgot_ms.insert(*gateway, now_ms);
                self.is_untold(*gateway, now_ms);
                for answered in self.answered.values_mut() {
                    answered.retain(|one| one.by != *gateway || now_ms - one.at_ms > UNTOLD_MS);
                }
                Ok(())
            }
            Fact::Unheard { gateway, until_ms } => {
                let unheard_ms = self.unheard_ms.entry(*gateway).or_default();
                *unheard_ms = (*unheard_ms).max(*until_ms);
                self.is_untold(*gateway, now_ms);
                Ok(())
            }
            Fact::Broke { gateway } => {
                self.is_untold(*gateway, now_ms);
                Ok(())
            }
            Fact::Mended => {
                for until_ms in self.unheard_ms.values_mut() {
                    *until_ms = now_ms.min(*until_ms);
                }
                Ok(())
            }
            Fact::Answered {
                agent,
                gateway,
                asked_ms,
                full,
                restarted,
                ..
            } => {
                let last = self.last.insert(*agent, (*gateway, now_ms));
                // If the last message never reached the nodes, they go by an earlier one.
                let known = self.answered.get(agent).and_then(|all| all.last());
                let mut either = last.into_iter().chain(known.map(|one| (one.by, one.at_ms)));
                if let Some((_, at_ms)) = either.find(|(by, _)| *restarted && by != gateway) {
                    self.ambiguous_ms.insert(*agent, at_ms + DELAYED_MS);
                }
                self.answered(*agent, *gateway, *asked_ms, now_ms);
                if *full {
                    self.lost_ms.remove(agent);
                }
                Ok(())
            }
            Fact::Lost { agent } => {
                self.lost_ms.entry(*agent).or_insert(now_ms);
                Ok(())
            }
            Fact::Overdue { agent } => {
                self.overdue.insert(*agent);
                Ok(())
            }
            Fact::Asked { agent } => {
                let has_lost = self.lost_ms.remove(agent).is_some() | self.overdue.remove(agent);
                let unsure = self.unsure_ms.get(agent);
                let excused = unsure.is_some_and(|until_ms| now_ms <= *until_ms);
                self.asked_ms.insert(*agent, now_ms);
                hold(has_lost || excused, Invariant::Asked, || {
                    format!("agent {agent} is asked for full state, and has lost nothing")
                })
            }
            Fact::Declared { agent, decided_ms } => {
                let answered = self.answered.get(agent).into_iter().flatten();
                // Who was not answered by then may have waited for a leader, and of what had just been nobody could know.
                let answered = answered.filter(|one| one.at_ms <= *decided_ms);
                let silent = answered.map(|one| decided_ms - one.asked_ms);
                let silent = silent.filter(|ms| *ms > UNTOLD_MS).min();
                let silent = silent.unwrap_or(u64::MAX);
                hold(silent >= LOST_AFTER_MS, Invariant::NobodyLost, || {
                    format!("agent {agent} is declared lost, and was heard {silent} ms before")
                })
            }
            _ => Ok(()),
        }
    }

    fn answered(&mut self, agent: u32, gateway: u32, asked_ms: u64, now_ms: u64) {
        let forgot_ms = self.forgot_ms.get(&gateway);
        let forgot = forgot_ms.is_some_and(|at| *at >= asked_ms);
        let unheard_ms = self.unheard_ms.get(&gateway);
        let unheard =
            unheard_ms.is_some_and(|until_ms| asked_ms < until_ms.saturating_add(UNTOLD_MS));
        let last = self.asked_ms.get(&agent);
        let rests = last.is_some_and(|at| now_ms < at + FULL_STATE_PAUSE_MS);
        let is_ambiguous = self
            .ambiguous_ms
            .get(&agent)
            .is_some_and(|until| asked_ms < *until);
        let until_ms = self.unsure_ms.entry(agent).or_default();
        *until_ms = match forgot || unheard {
            true => u64::MAX,
            // What its leader was not sure of is asked for when it has rested.
            false if rests || is_ambiguous => *until_ms,
            // It may be asked in this very answer.
            false => now_ms.min(*until_ms),
        };
        let answered = self.answered.entry(agent).or_default();
        answered.retain(|one| now_ms - one.at_ms < 2 * LOST_AFTER_MS);
        if !forgot {
            answered.push(Answered {
                by: gateway,
                asked_ms,
                at_ms: now_ms,
            });
        }
    }

    /// What this gateway has answered from memory just now no node knows of, whenever it was asked.
    fn is_untold(&mut self, gateway: u32, now_ms: u64) {
        for (agent, answered) in &self.answered {
            let mut untold = answered.iter();
            if untold.any(|one| one.by == gateway && now_ms - one.at_ms <= UNTOLD_MS) {
                self.unsure_ms.insert(*agent, u64::MAX);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::GroupId;

    /// An agent's last message is at 10 s. Its gateway restarts, it restarts at another one, and the leader changes.
    fn may_be_asked_after_a_poll_at(poll_ms: u64) -> bool {
        let answered = |at_ms, gateway, restarted| {
            let fact = Fact::Answered {
                agent: 7,
                gateway,
                asked_ms: at_ms,
                full: restarted,
                restarted,
                status: None,
            };
            (at_ms, fact)
        };
        let new_leader = Fact::Leads {
            node: 4,
            group: GroupId(2),
            term: 2,
        };
        let mut conversations = Conversations::default();
        for (at_ms, fact) in [
            answered(10_000, 1, false),
            (10_500, Fact::Forgot { gateway: 1 }),
            answered(11_000, 0, true),
            (12_000, new_leader),
            answered(poll_ms, 0, false),
        ] {
            assert!(conversations.check(at_ms, &fact).is_ok());
        }
        conversations
            .check(poll_ms + 500, &Fact::Asked { agent: 7 })
            .is_ok()
    }

    #[test]
    fn a_gateways_restart_does_not_change_how_long_an_agents_restart_is_ambiguous() {
        assert!(may_be_asked_after_a_poll_at(14_999));
        assert!(!may_be_asked_after_a_poll_at(15_000));
    }
}
