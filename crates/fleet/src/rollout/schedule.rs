//! The order of a rollout's waves and of its rollback, for display before it starts.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use primitives::duration::duration_text;
use primitives::wording::plural;

use super::{PlanSpec, Role, Rollout};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    pub entries: Vec<ScheduleEntry>,
    /// Roles in the order of a rollback.
    pub rollback_order: Vec<String>,
}

/// One wave, or several that open together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduleEntry {
    pub role: String,
    /// Wave indexes from 0. There are several only if the rollout continues another.
    pub opens: Range<u32>,
    /// The role's total number of waves.
    pub waves: u32,
    /// Members of the waves in `opens`.
    pub agents: u64,
    pub soak_ms: u64,
    /// The other roles, or their waves, that must pass first.
    pub after: Vec<String>,
}

/// Roles without waves are left out.
pub fn schedule(rollout: &Rollout) -> Schedule {
    let order: Vec<&Role> = rollout.in_order();
    let mut entries = match rollout.plan.interleave {
        true => interleaved(rollout, &order),
        false => order.iter().flat_map(|r| sequential(rollout, r)).collect(),
    };
    entries.sort_by_cached_key(|entry| {
        let role = order.iter().find(|role| role.name == entry.role);
        role.map(|role| rollout.canary_phase(role, entry.opens.start))
    });
    let rollback_order = order.iter().rev().filter(|role| !role.wave_ends.is_empty());
    Schedule {
        entries,
        rollback_order: rollback_order.map(|role| role.name.clone()).collect(),
    }
}

fn sequential<'a>(
    rollout: &'a Rollout,
    role: &'a Role,
) -> impl Iterator<Item = ScheduleEntry> + 'a {
    let next = |open: u32| (open < waves(role)).then(|| role.opens(open));
    let opens = std::iter::successors(next(0), move |opened| next(opened.end));
    opens.map(|opens| entry(rollout, role, opens))
}

/// Each round adds the next wave of every role that no longer waits for another.
fn interleaved(rollout: &Rollout, order: &[&Role]) -> Vec<ScheduleEntry> {
    let mut entries = Vec::new();
    let mut scheduled: BTreeMap<&str, u32> = BTreeMap::new();
    loop {
        let before = entries.len();
        for role in order {
            let of = |role: &Role| scheduled.get(role.name.as_str()).copied().unwrap_or(0);
            let opens = role.opens(of(role));
            let wave = opens.end - 1;
            let is_scheduled =
                |first: &&Role| of(first) as usize >= rollout.waves_before(role, wave, first);
            if wave < waves(role) && rollout.before(role).iter().all(is_scheduled) {
                scheduled.insert(&role.name, opens.end);
                entries.push(entry(rollout, role, opens));
            }
        }
        if entries.len() == before {
            return entries;
        }
    }
}

fn waves(role: &Role) -> u32 {
    u32::try_from(role.wave_ends.len()).unwrap_or(u32::MAX)
}

fn entry(rollout: &Rollout, role: &Role, opens: Range<u32>) -> ScheduleEntry {
    let wave = opens.end - 1;
    let spec = rollout.wave(role, wave);
    let before = rollout.before(role).into_iter();
    let PlanSpec { interleave, .. } = rollout.plan;
    let mut after: Vec<String> = before
        .filter_map(|before| match interleave {
            true => match rollout.waves_before(role, wave, before) {
                0 => None,
                waves => Some(format!("{} wave {waves}", before.name)),
            },
            false => (opens.start == 0).then(|| before.name.clone()),
        })
        .collect();
    let leaves_canary = opens.start == u32::from(rollout.is_canary(role, 0));
    if leaves_canary && !rollout.awaited_canaries(role).is_empty() {
        after.push("the canary".to_owned());
    }
    ScheduleEntry {
        role: role.name.clone(),
        waves: waves(role),
        agents: opens.clone().map(|wave| role.wave_size(wave)).sum(),
        opens,
        soak_ms: spec.soak_ms,
        after,
    }
}

impl fmt::Display for Schedule {
    /// One line for each entry, and one for the rollback.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, entry) in self.entries.iter().enumerate() {
            let ScheduleEntry {
                role,
                opens,
                waves,
                agents,
                soak_ms,
                after,
            } = entry;
            write!(f, "{}. {role} ", at + 1)?;
            match opens.len() {
                1 => write!(f, "wave {}/{waves}", opens.end)?,
                _ => write!(
                    f,
                    "waves {} to {}/{waves} together",
                    opens.start + 1,
                    opens.end
                )?,
            }
            write!(f, ": {}", plural(*agents, "agent"))?;
            if *soak_ms > 0 {
                write!(f, ", soak {}", duration_text(*soak_ms))?;
            }
            if !after.is_empty() {
                write!(f, ", after {}", after.join(" and "))?;
            }
            writeln!(f)?;
        }
        match self.rollback_order.as_slice() {
            [] => Ok(()),
            rollback_order => write!(f, "rollback order: {}", rollback_order.join(", then ")),
        }
    }
}
