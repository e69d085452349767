//! Which member goes in which wave: decided once, over all partitions' lists together, exactly.
//!
//! A wave may be for a selector or a zone only: it then takes members that match, in their order, until its cumulative
//! size is reached or no more match. Who is left over goes in a later wave, at last in one that is added for them.
//!
//! A wave with `groupBy` counts and takes whole groups instead of members.

use std::collections::BTreeMap;

use crate::rollout::WaveSpec;
pub use cover::cover;
pub use follow_up::follow_up;
use groups::Dealer;
use primitives::digest::Digest;
use primitives::selector::Facts;
use primitives::share::WHOLE;

pub use groups::{Group, Groups, group_of, is_key};

mod cover;
mod follow_up;
mod groups;

/// How far a wave reaches: so much of the role's members has been in a wave when it ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Size {
    /// So many members.
    Count(u64),
    /// Thousandths of a percent: 10 % is 10 000. Rounds up, at least one member.
    Percent(u32),
}

/// A member before waves are assigned.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Candidate {
    /// Instance uid.
    pub uid: [u8; 16],
    /// What makes agents alike for a canary: version, OS, architecture.
    pub stratum: String,
    /// Connected when the list was made; canaries are taken from these while there are any.
    pub reachable: bool,
    /// Healthy then, and it had not failed with what it is to get: who is not has no outcome that tells anything.
    pub sound: bool,
    /// An open wave of the rollout that this one continues has it already: it goes first again.
    pub ahead: bool,
}

/// A role's members by wave.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assigned {
    /// Where each wave ends, cumulative; waves without members are left out.
    pub ends: Vec<u64>,
    /// Which wave of the plan each of them is, from 0. An implicit last one comes after the plan's last.
    pub specs: Vec<u32>,
    /// Wave of each candidate, in the order in which they were given.
    pub waves: Vec<u32>,
    /// For each wave, the groups of its members, in order. Empty if the role's sizes count only agents.
    pub groups: Vec<Vec<Group>>,
}

/// Labels and attributes that name an agent's zone, the first that is there counts.
pub const ZONE_KEYS: [&str; 3] = [
    "zone",
    "topology.kubernetes.io/zone",
    "cloud.availability_zone",
];

/// Why wave sizes are refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A wave that ends where or before the one before it ends.
    #[error("wave {wave} ends at {end} of {members} members, where wave {} ended already: sizes are cumulative and must grow", wave - 1)]
    NotGrowing {
        /// Number from 1.
        wave: usize,
        /// Its end.
        end: u64,
        /// Members of the role.
        members: u64,
    },
    /// A percentage of zero or above 100.
    #[error("wave {wave}: {} % is out of range: use more than 0 % and at most 100 %", f64::from(*percent) / 1000.0)]
    Percent {
        /// Number from 1.
        wave: usize,
        /// As given.
        percent: u32,
    },
    /// Smaller than the one before it, as written.
    #[error("wave {wave} is smaller than wave {}: sizes are cumulative and must grow", wave - 1)]
    Shrinks {
        /// Number from 1.
        wave: usize,
    },
    /// A count of zero.
    #[error("wave {wave} has size 0: use a count of at least 1, or a percentage")]
    Zero {
        /// Number from 1.
        wave: usize,
    },
    /// A selector or zone that nobody is in.
    #[error(
        "wave {wave} selects {what}, which matches no agent of the rollout: correct or remove the wave"
    )]
    Nobody {
        /// Number from 1.
        wave: usize,
        /// The selector or zone.
        what: String,
    },
    /// Probably a typing error.
    #[error(
        "the plan groups by `{0}`, which no agent of the rollout has: correct or remove `groupBy`"
    )]
    NoGroups(String),
    /// A first wave that is everybody.
    #[error(
        "the first wave takes all {members} members of the role: a canary must leave at least one; give a smaller first size"
    )]
    CanaryIsEverybody {
        /// Members of the role.
        members: u64,
    },
    /// No wave takes anybody of the role, so that its first one would be everybody.
    #[error(
        "no wave selects any of the role's {members} agents, so all would be updated at once: begin the plan with a small wave that has no selector or zone"
    )]
    NoCanary {
        /// Members of the role.
        members: u64,
    },
}

/// Checks what can be checked without a fleet.
pub fn check(sizes: &[Size]) -> Result<(), Error> {
    for (i, size) in sizes.iter().enumerate() {
        match size {
            Size::Count(0) => return Err(Error::Zero { wave: i + 1 }),
            Size::Percent(p) if *p == 0 || *p > WHOLE => {
                return Err(Error::Percent {
                    wave: i + 1,
                    percent: *p,
                });
            }
            _ => {}
        }
    }
    Ok(())
}

/// Do sizes of one kind grow as they are written? Others compare in a fleet only: see [`ends`].
pub fn check_growing(plan: &[WaveSpec]) -> Result<(), Error> {
    let smaller = |pair: &[WaveSpec]| match (pair[0].size, pair[1].size) {
        _ if pair[0].group_by != pair[1].group_by => false,
        (Size::Count(before), Size::Count(after)) => after < before,
        (Size::Percent(before), Size::Percent(after)) => after < before,
        _ => false,
    };
    match plan.windows(2).position(smaller) {
        Some(before) => Err(Error::Shrinks { wave: before + 2 }),
        None => Ok(()),
    }
}

/// Where each wave ends, cumulative, for a role with so many members. The last end is `members`; an implicit last wave
/// is added when the sizes do not reach it. Waves that a small role leaves empty are merged into the one before: with
/// three members, "1, 10 %, 50 %" ends at 1, 1, 2 and becomes 1, 2, 3.
///
/// Empty when there are no members.
pub fn ends(members: u64, sizes: &[Size]) -> Result<Vec<u64>, Error> {
    check(sizes)?;
    if members == 0 {
        return Ok(vec![]);
    }
    let mut ends: Vec<u64> = Vec::with_capacity(sizes.len() + 1);
    for (i, size) in sizes.iter().enumerate() {
        let end = match size {
            Size::Count(count) => (*count).min(members),
            Size::Percent(p) => share(members, *p).max(1),
        };
        if i == 0 && end == members && members > 1 {
            return Err(Error::CanaryIsEverybody { members });
        }
        match ends.last() {
            Some(last) if end < *last && !both_small(sizes, i) => {
                return Err(Error::NotGrowing {
                    wave: i + 1,
                    end,
                    members,
                });
            }
            Some(last) if end <= *last => {}
            _ => ends.push(end),
        }
    }
    if ends.last() != Some(&members) {
        ends.push(members);
    }
    Ok(ends)
}

/// Puts the ordered members of a role into waves. `may(candidate, wave)`: does the wave's selector and zone take it?
///
/// Members without a `group` wait for a wave that counts agents, or for one of 100 %.
///
/// # Errors
///
/// As [`ends`]; that a wave takes nobody is no error of one role: see [`check_everybody`].
pub fn assign<C>(
    ordered: &[C],
    plan: &[WaveSpec],
    may: impl Fn(&C, usize) -> bool,
    group: impl Fn(&C) -> Option<Group>,
) -> Result<Assigned, Error> {
    assign_covering(ordered, plan, 0, may, group)
}

/// As [`assign`], with a first wave of at least `canaries` members if it counts agents: see [`cover()`]. One member is
/// still left for a later wave.
///
/// # Errors
///
/// As [`assign`].
pub fn assign_covering<C>(
    ordered: &[C],
    plan: &[WaveSpec],
    canaries: u64,
    may: impl Fn(&C, usize) -> bool,
    group: impl Fn(&C) -> Option<Group>,
) -> Result<Assigned, Error> {
    let members = ordered.len() as u64;
    let sizes: Vec<Size> = plan.iter().map(|wave| wave.size).collect();
    let open = |wave: &WaveSpec| wave.selector.is_none() && wave.zone.is_none();
    if plan
        .iter()
        .all(|wave| open(wave) && wave.group_by.is_none())
    {
        ends(members, &sizes)?;
    } else {
        check(&sizes)?;
    }
    let mut dealer = Dealer::new(ordered.iter().map(group).collect());
    let mut left: Vec<usize> = (0..ordered.len()).collect();
    let mut assigned = Assigned {
        waves: vec![u32::MAX; ordered.len()],
        ..Assigned::default()
    };
    for (at, wave) in plan.iter().enumerate() {
        let eligible = left
            .iter()
            .copied()
            .filter(|index| open(wave) || may(&ordered[*index], at));
        let taken: Vec<usize> = match dealer.as_mut().filter(|_| wave.group_by.is_some()) {
            Some(dealer) => {
                let mut eligible = eligible.collect();
                dealer.choose(wave, &mut eligible);
                eligible
            }
            None => {
                let end = match wave.size {
                    Size::Count(count) => count.min(members),
                    Size::Percent(percent) => share(members, percent).max(1),
                };
                let end = end.max(canaries.min(members.saturating_sub(1)));
                let room = end.saturating_sub(assigned.placed());
                eligible
                    .take(usize::try_from(room).unwrap_or(usize::MAX))
                    .collect()
            }
        };
        if taken.len() == ordered.len() && members > 1 {
            return Err(Error::CanaryIsEverybody { members });
        }
        assigned.push(at, &taken, dealer.as_mut());
        left.retain(|index| assigned.waves[*index] == u32::MAX);
    }
    if assigned.ends.is_empty() && members > 1 {
        return Err(Error::NoCanary { members });
    }
    assigned.push(plan.len(), &left, dealer.as_mut());
    Ok(assigned)
}

impl Assigned {
    fn placed(&self) -> u64 {
        self.ends.last().copied().unwrap_or(0)
    }

    /// Adds the plan's wave `spec` with these members, unless there are none.
    fn push(&mut self, spec: usize, members: &[usize], dealer: Option<&mut Dealer>) {
        if members.is_empty() {
            return;
        }
        for index in members {
            self.waves[*index] = u32::try_from(self.ends.len()).unwrap_or(u32::MAX);
        }
        self.ends.push(self.placed() + members.len() as u64);
        self.specs.push(u32::try_from(spec).unwrap_or(u32::MAX));
        self.groups
            .extend(dealer.map(|dealer| dealer.place(members)));
    }
}

/// Does the wave's selector and zone take an agent with these facts?
pub fn takes(wave: &WaveSpec, facts: &impl Facts) -> bool {
    let zone = ZONE_KEYS.iter().find_map(|key| facts.get(key));
    wave.selector.as_ref().is_none_or(|s| s.matches(facts))
        && wave
            .zone
            .as_deref()
            .is_none_or(|wanted| zone == Some(wanted))
}

/// Refuses a selector or zone that takes no member of any role: a typo there would skip the canaries.
/// `found[wave]`: does it take anybody?
pub fn check_everybody(plan: &[WaveSpec], found: &[bool]) -> Result<(), Error> {
    for (at, wave) in plan.iter().enumerate() {
        let what = match (&wave.selector, &wave.zone) {
            (None, None) => continue,
            (Some(selector), None) => format!("`{selector}`"),
            (None, Some(zone)) => format!("zone {zone}"),
            (Some(selector), Some(zone)) => format!("`{selector}` in zone {zone}"),
        };
        if !found.get(at).is_some_and(|found| *found) {
            return Err(Error::Nobody { wave: at + 1, what });
        }
    }
    Ok(())
}

/// Waves that are open, once the first has passed, in a role of a rollout that continues another one: those in which all
/// have passed there, and are [`Candidate::ahead`]. A wave that was only open proves nothing, and neither does one of
/// others. `waves` are those of the candidates.
///
/// They are judged anew, nothing counts as passed, and roles still wait for those before them.
pub fn continued(ordered: &[Candidate], waves: &[u32]) -> u32 {
    let all = ordered.iter().zip(waves);
    let behind = all.filter(|(candidate, _)| !candidate.ahead);
    let first = behind.map(|(_, wave)| *wave).min();
    first.unwrap_or_else(|| waves.iter().max().map_or(0, |last| last + 1))
}

/// A count before a percentage may exceed it in a small role; that is rounding, not a mistake.
fn both_small(sizes: &[Size], i: usize) -> bool {
    matches!(
        (sizes[i - 1], sizes[i]),
        (Size::Count(_), Size::Percent(_)) | (Size::Percent(_), Size::Count(_))
    )
}

pub(crate) fn share(members: u64, percent_milli: u32) -> u64 {
    let whole = u128::from(members) * u128::from(percent_milli);
    u64::try_from(whole.div_ceil(u128::from(WHOLE))).unwrap_or(u64::MAX)
}

/// Orders the members of one role: the first of them are the canaries. Those that are there and well first, one of each
/// stratum in turn (largest stratum first), and within a stratum by a hash of rollout and uid, so that no agent is always
/// first.
pub fn order(mut candidates: Vec<Candidate>, seed: &str) -> Vec<Candidate> {
    candidates.sort_by_cached_key(|c| Digest::of("wave", &[seed.as_bytes(), &c.uid]));
    let mut turns: [Vec<Candidate>; 4] = Default::default();
    for candidate in candidates {
        let turn = match candidate {
            Candidate { ahead: true, .. } => 0,
            Candidate {
                reachable: true,
                sound: true,
                ..
            } => 1,
            Candidate {
                reachable: true, ..
            } => 2,
            Candidate { .. } => 3,
        };
        turns[turn].push(candidate);
    }
    turns.into_iter().flat_map(in_turns).collect()
}

fn in_turns(candidates: Vec<Candidate>) -> Vec<Candidate> {
    let mut strata: BTreeMap<String, Vec<Candidate>> = BTreeMap::new();
    let total = candidates.len();
    for candidate in candidates {
        strata
            .entry(candidate.stratum.clone())
            .or_default()
            .push(candidate);
    }
    let mut strata: Vec<_> = strata.into_values().map(Vec::into_iter).collect();
    strata.sort_by_key(|stratum| std::cmp::Reverse(stratum.len()));
    let mut ordered = Vec::with_capacity(total);
    while ordered.len() < total {
        ordered.extend(strata.iter_mut().filter_map(Iterator::next));
        strata.retain(|stratum| stratum.len() > 0);
    }
    ordered
}

#[cfg(test)]
mod tests;
