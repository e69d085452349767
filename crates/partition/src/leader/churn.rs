//! Supplies [`fleet::churn`] with a partition's agents, and amends stored member lists.

use fleet::bucket::Bucket;
use fleet::churn::{Agent, Identity};
use fleet::desired_state::Combination;
use fleet::desired_state::{Desired, Earlier, SnapshotFamily};
use fleet::offer::State;
use otelconfig::add::addon::Set;
use otelconfig::family::ability::Abilities;
use primitives::digest::Digest;
use primitives::selector::Facts;
use proto::edge::{Notice, notice};
use proto::store::{self, Link, MemberChunk};
use proto::uid::Uid;
use state::inheritance::Newcomer;

use super::members::CHUNK;
use super::{Partition, is_quiet, millis};
use crate::ledger::{ProposeError, entry, now_ms, put, table};
use state::inventory::{Columns, Member, Row, chunk};

/// What a churn pass needs to know about a rollout's target revision.
pub struct Target<'a> {
    pub revision: &'a store::Revision,
    /// The precedence that it gives its family.
    pub precedence: i64,
    /// Attributes that identify a workload.
    pub identity: Vec<String>,
    /// Delivery hashes by role index.
    pub deliveries: Vec<Digest>,
}

/// A member or newcomer, with the parts of a list entry that churn does not change.
#[derive(serde::Serialize, serde::Deserialize)]
pub struct ChurnAgent {
    pub agent: Agent,
    /// Index into the revision's roles.
    pub role: u32,
    /// The owner that the rollout takes it from.
    pub taken_from: Option<store::Owner>,
}

impl Partition {
    /// How long an agent is silent before it is lost.
    pub fn lost_after_ms(&self) -> u64 {
        millis(self.config.agent_interval) * u64::from(self.config.lost_after_intervals)
    }

    /// The longest that a first offer waits for an inheritance: for the predecessor to be lost, and for the writes.
    pub fn hold_ms(&self) -> u64 {
        self.lost_after_ms() + 30_000
    }

    /// Whether this offer must wait until the agent's inheritance is decided. `record` is `None` during registration.
    pub(super) fn awaits_inheritance(
        &self,
        record: Option<&store::Agent>,
        token: &str,
        facts: &dyn Facts,
        desired: &Desired,
    ) -> bool {
        if record.is_some_and(|agent| agent.delivery.is_some() || !agent.predecessor.is_empty()) {
            return false;
        }
        let now_ms = now_ms();
        let (token, arrived_ms) =
            record.map_or((token, now_ms), |agent| (&agent.token, agent.first_seen_ms));
        let new = Newcomer {
            token,
            facts,
            arrived_ms,
        };
        now_ms.abs_diff(arrived_ms) < self.hold_ms()
            && self
                .predecessors
                .load()
                .holds_back(&new, desired, &self.snapshot())
    }

    /// When each agent was last seen, by the wall clock. `uids` must be sorted. An open connection without heartbeats
    /// counts as seen now.
    pub fn seen_ms(&self, uids: &[Uid]) -> Vec<u64> {
        let presence = self.core().last_seen_at(uids);
        let (wall, monotonic) = (now_ms(), self.monotonic_ms());
        let columns = self.index.read();
        let seen = uids
            .iter()
            .zip(presence)
            .map(|(uid, (at, open))| match columns.row(uid) {
                Some(row) if open && row.link == Link::Connected && is_quiet(row) => wall,
                row => wall
                    .saturating_sub(monotonic.saturating_sub(at))
                    .max(row.map_or(0, |row| past(row.last_seen_ms, wall))),
            });
        seen.collect()
    }

    /// Whether a member has left, is lost or does not answer its offer.
    pub fn has_departures(&self, rollout: &store::Rollout) -> bool {
        let columns = self.index.read();
        let mut rows = columns.rising();
        let mut members = columns.members(&rollout.id);
        let is_silent = |row: &Row| {
            let offer = row.delivery.as_deref();
            row.link != Link::Connected || offer.is_some_and(|it| it.state == State::NoAnswer)
        };
        members.any(|(uid, _)| rows.find(uid).is_none_or(is_silent))
    }

    /// The members whose config changes, and the connected agents that could become members.
    pub fn churn_agents(&self, rollout: &store::Rollout, target: &Target<'_>) -> Vec<ChurnAgent> {
        let mut found = Vec::new();
        let owner = |family: &str, role: &str| store::Owner {
            family: family.to_owned(),
            role: role.to_owned(),
        };
        self.each_entry(rollout, |uid, member, row, bucket| {
            if !member.unchanged {
                let agent = Agent {
                    entry: Some(entry_of(member)),
                    bucket,
                    ..target.agent(uid, row, member.role)
                };
                let taken_from = member
                    .taken_from
                    .as_ref()
                    .map(|from| owner(&from.0, &from.1));
                let agent = ChurnAgent {
                    agent,
                    role: member.role,
                    taken_from,
                };
                found.push((uid, agent));
            }
        });
        let snapshot = self.snapshot();
        let family = snapshot.family(&rollout.family);
        // A child must not draw on the members of the rollouts beside it, which run another revision.
        let others = family.filter(|_| !rollout.beside.is_empty());
        let others = others.into_iter().flat_map(SnapshotFamily::rollouts);
        let ids = Vec::from_iter(others.map(|it| &it.id).chain([&rollout.id]));
        let is_newcomer = |columns: &Columns, row: &Row| {
            let mut lists = ids.iter().flat_map(|id| columns.lists_with_absent(id));
            row.link == Link::Connected && lists.all(|list| list.get(&row.uid).is_none())
        };
        let checks_tokens = family.is_some_and(|it| it.tokens.enforced);
        for new in self.candidates(
            &rollout.family,
            target.precedence,
            target.revision,
            is_newcomer,
        ) {
            let is_served = !checks_tokens || new.new_token.is_none();
            let Some(role) = new.role.filter(|_| is_served) else {
                continue;
            };
            let mut agent = target.agent(new.uid, self.index.read().row(&new.uid), role);
            agent.eligible &= !new.pinned;
            let taken_from = new.taken_from.map(|from| owner(&from.0, &from.1));
            let agent = ChurnAgent {
                agent,
                role,
                taken_from,
            };
            found.push((new.uid, agent));
        }
        self.with_presence(found)
    }

    /// Sorts the agents by uid, and fills in when each was last seen and last returned.
    fn with_presence(&self, mut found: Vec<(Uid, ChurnAgent)>) -> Vec<ChurnAgent> {
        found.sort_by_key(|(uid, _)| *uid);
        let (uids, mut found): (Vec<Uid>, Vec<ChurnAgent>) = found.into_iter().unzip();
        for (found, seen_ms) in found.iter_mut().zip(self.seen_ms(&uids)) {
            found.agent.seen_ms = seen_ms.max(found.agent.arrived_ms);
        }
        let (wall, monotonic) = (now_ms(), self.monotonic_ms());
        let returned = self.core().returned_at(&uids);
        for (found, at) in found.iter_mut().zip(returned) {
            let returned_ms = at.map_or(0, |at| wall.saturating_sub(monotonic.saturating_sub(at)));
            found.agent.returned_ms = found.agent.returned_ms.max(returned_ms);
        }
        found
    }

    /// How many chunks a rollout's list has here.
    pub fn chunks(&self, rollout: &str) -> u32 {
        self.index.read().chunks.get(rollout).copied().unwrap_or(0)
    }

    /// Adds or replaces entries of a list that had `chunks` chunks when they were decided. If another controller has
    /// amended the list since, this is a conflict.
    pub async fn amend_members(
        &self,
        rollout: &str,
        chunks: &mut u32,
        members: &[store::Member],
    ) -> Result<(), ProposeError> {
        for part in members.chunks(CHUNK) {
            let list = MemberChunk {
                members: part.to_vec(),
            };
            let write = put(table::MEMBERS, chunk(rollout, *chunks), 0, &list);
            let stored = self.ledger.propose(entry(vec![write], vec![])).await;
            // Also after an error, since the entry may have been stored.
            self.notify(
                part.iter()
                    .map(|member| Notice {
                        instance_uid: member.uid.clone().into(),
                        kind: notice::Kind::Pending.into(),
                        ..Default::default()
                    })
                    .collect(),
            );
            stored?;
            *chunks += 1;
        }
        Ok(())
    }
}

impl Target<'_> {
    /// An agent without a list entry.
    fn agent(&self, uid: Uid, row: Option<&Row>, role: u32) -> Agent {
        let now_ms = now_ms();
        let stored = self.revision.roles.get(role as usize);
        let rendered = stored.and_then(|it| crate::control::variables::rendered(self.revision, it));
        let addons = stored.and_then(|it| crate::control::addons::combinations(self.revision, it));
        let combined = addons.zip(row).and_then(|(all, row)| {
            let offered = row.delivery.as_deref().and_then(|it| all.find(it.hash));
            let build = row.build.as_ref().and_then(|it| it.available());
            let present = || Abilities::of(row, row.get("service.version"), build);
            Some(all.delivery(Combination {
                row: all.row_of(row)?,
                addons: Set::selecting(&all.addons, &Earlier(row.old_facts(), row)),
                abilities: offered.map_or_else(present, |it| it.abilities),
            }))
        });
        let hash = match rendered.as_ref().map(|it| &it.rows) {
            _ if combined.is_some() => combined.as_ref(),
            Some(rows) => row
                .and_then(|row| rows.position(row))
                .map(|at| &rows.all()[at].1),
            None => self.deliveries.get(role as usize),
        };
        let offer = row
            .and_then(|row| row.delivery.as_deref())
            .filter(|offer| Some(&offer.hash) == hash);
        Agent {
            uid: *uid.as_bytes(),
            identity: row.and_then(|row| Identity::of(&self.identity, &row.token, row)),
            entry: None,
            bucket: Bucket::Waiting,
            eligible: row
                .zip(hash)
                .is_some_and(|(row, hash)| row.healthy && !row.refused.contains(hash)),
            arrived_ms: row.map_or(0, |row| past(row.first_seen_ms, now_ms)),
            seen_ms: 0,
            offered_ms: offer.map(|offer| past(offer.offered_ms, now_ms)),
            converged: offer.is_some() && row.is_some_and(Row::has_converged),
            gone_ms: row.map_or(Some(0), |row| {
                (row.link != Link::Connected).then(|| past(row.link_since_ms, now_ms))
            }),
            lost: row.is_some_and(|row| row.link == Link::Lost && !row.has_stopped_cleanly()),
            // Only the record remembers a return from before this process started.
            returned_ms: row
                .filter(|row| row.link == Link::Connected && row.link_since_ms > row.first_seen_ms)
                .map_or(0, |row| past(row.link_since_ms, now_ms)),
            region: 0,
            group: None,
        }
    }
}

/// A timestamp in the future counts as equally far in the past, so that nothing waits for a node whose clock is ahead.
fn past(stamp_ms: u64, now_ms: u64) -> u64 {
    now_ms.saturating_sub(now_ms.abs_diff(stamp_ms))
}

fn entry_of(member: &Member) -> fleet::churn::Entry {
    let store::Succession {
        replaces,
        proven,
        departures_ms,
        vacated,
        retired,
    } = member.succession.as_deref().cloned().unwrap_or_default();
    fleet::churn::Entry {
        wave: member.wave,
        replaces: replaces.try_into().ok(),
        proven,
        departures_ms,
        vacated,
        retired,
    }
}
