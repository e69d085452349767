//! What the partitions see of a rollout's members.

use std::collections::BTreeMap;

use fleet::bucket::Counts;
use fleet::churn::Turnover;
use fleet::rollout::{Observed, Signs};
use proto::store;
use state::partition::stand::verdicts::Pace;

use crate::Context;
use partition::client::rollouts::Observe;
use partition::client::track;
use partition::runtime::Instant;

/// Members of whom one look finds anew where they stand, once what all of them rest on has changed: a million after the
/// opening of a wave are eight looks, and none of them holds up the other rollouts for long.
const RECOUNT_MAX: usize = 125_000;

/// What the partitions see of the members, by role name and wave.
pub fn observe(cx: &Context, stored: &store::Rollout) -> Observed {
    counted(cx, stored, Pace::whole())
}

/// As [`observe`], with the work of a large rollout spread over several looks. Before the last of them there is no
/// evidence, so that nothing is decided.
pub fn observe_paced(cx: &Context, stored: &store::Rollout) -> Observed {
    counted(cx, stored, Pace::of(partition::runtime::batch(RECOUNT_MAX)))
}

fn counted(cx: &Context, stored: &store::Rollout, pace: Pace) -> Observed {
    let revision = cx
        .control
        .read()
        .revision(&stored.family, stored.to)
        .map(|r| r.value.clone());
    let names: Vec<String> = revision
        .map(|r| r.roles.iter().map(|role| role.name.clone()).collect())
        .unwrap_or_default();
    let mut roles: BTreeMap<String, Vec<Counts>> = BTreeMap::new();
    let mut all_signs: BTreeMap<String, Vec<Signs>> = BTreeMap::new();
    let mut turnover: BTreeMap<(String, u32), Turnover> = BTreeMap::new();
    // A wave can have given all its members to earlier ones.
    for role in stored
        .roles
        .iter()
        .filter(|role| !role.wave_ends.is_empty())
    {
        roles.insert(
            role.role.clone(),
            vec![Counts::default(); role.wave_ends.len()],
        );
        all_signs.insert(
            role.role.clone(),
            vec![Signs::default(); role.wave_ends.len()],
        );
    }
    let (asked, query) = (Instant::now(), Observe(stored.clone(), pace.into()));
    let (replies, missed) = track(|| cx.gather_each(&query));
    let took_ms = partition::millis(asked.elapsed());
    let mut evidence_age_ms = missed.is_empty().then_some(0);
    let (mut offer_open_ms, mut members) = (0, 0);
    for (client, reply) in cx.clients().into_iter().zip(replies) {
        let Some((info, counted, is_whole)) = reply else {
            continue;
        };
        let age_ms = info.evidence_age_ms + if client.is_local() { 0 } else { took_ms };
        evidence_age_ms = evidence_age_ms
            .filter(|_| is_whole && !info.stopped && !info.unconfirmed)
            .map(|oldest: u64| oldest.max(age_ms));
        offer_open_ms = offer_open_ms.max(info.offer_open_ms);
        members += counted.listed;
        for ((role, wave), (counts, seen)) in counted.waves {
            let Some(name) = names.get(role as usize) else {
                continue;
            };
            let waves = roles.entry(name.clone()).or_default();
            if waves.len() <= wave as usize {
                waves.resize(wave as usize + 1, Counts::default());
            }
            waves[wave as usize].merge(&counts);
            turnover
                .entry((name.clone(), wave))
                .or_default()
                .merge(counted.turnover[&(role, wave)]);
            let signs = all_signs.entry(name.clone()).or_default();
            if signs.len() <= wave as usize {
                signs.resize(wave as usize + 1, Signs::default());
            }
            signs[wave as usize].unhealthy += seen.unhealthy;
            signs[wave as usize].restart_loops += seen.restart_loops;
        }
    }
    for (name, counts) in &mut roles {
        let waves = turnover.iter().filter(|((role, _), _)| role == name);
        if waves.clone().any(|(_, turnover)| turnover.departed > 0) {
            waves.for_each(|((_, wave), turnover)| turnover.write_off(&mut counts[*wave as usize]));
        }
    }
    // A replica that was read a moment ago may not have the list yet: what it lacks is no member that is gone.
    let listed: u64 = stored.roles.iter().map(|role| role.members).sum();
    Observed {
        roles,
        signs: all_signs,
        turnover,
        evidence_age_ms: evidence_age_ms.filter(|_| members >= listed),
        offer_open_ms,
        ..Observed::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn members_whose_list_has_not_come_yet_are_no_evidence() {
        let cx = Context::in_memory().await;
        let rollout = |members| store::Rollout {
            id: "ro-1".into(),
            roles: vec![store::RoleProgress {
                members,
                ..store::RoleProgress::default()
            }],
            ..store::Rollout::default()
        };
        let evidence = |members| observe(&cx, &rollout(members)).evidence_age_ms;
        assert!(evidence(0).is_some());
        assert_eq!(evidence(2), None);
    }
}
