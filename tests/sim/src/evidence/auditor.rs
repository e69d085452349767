//! Checks rule 7: a match that was shown stays, and a statement about a period has every match in it, or a gap.

use std::collections::BTreeMap;

use control::leaks::{self, Leaks, Request};
use proto::api::LeakGapCause;
use proto::uid::Uid;

use super::{OVERLAY, SETTLE_MS, Story, TROUBLE_MS, World};
use crate::families::uid;
use crate::time::{now_ms, sleep_ms, wall_ms};
use crate::types::CONTROL;

/// The leaks of one world, by what the statement for their second has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    pub matches: u64,
    pub only_gaps: u64,
}

/// As the control leader answers. 0 is the default for either time.
fn read(world: &World, since_ms: u64, until_ms: u64) -> Result<Leaks, String> {
    let cx = &world
        .cluster
        .leader(CONTROL)
        .ok_or("there is no leader")?
        .context;
    let documents = cx.control.shared();
    let request = Request {
        since_ms,
        until_ms,
        limit: usize::MAX,
        ..Request::default()
    };
    Ok(leaks::of(cx, &documents, OVERLAY, &request).ok_or("the overlay does not count")?)
}

fn matched(leaks: &Leaks, uid: Uid) -> u64 {
    leaks
        .report
        .agents
        .iter()
        .filter(|it| it.uid == uid)
        .map(|it| it.matched)
        .sum()
}

fn causes(leaks: &Leaks) -> Vec<LeakGapCause> {
    leaks.period.causes.iter().map(|it| it.cause()).collect()
}

pub(super) async fn audit(
    world: &World,
    story: Story,
    trouble: impl Future,
) -> Result<Tally, String> {
    let mut shown: BTreeMap<Uid, u64> = BTreeMap::new();
    while now_ms() < TROUBLE_MS {
        sleep_ms(2_300).await;
        for agent in read(world, 0, 0).iter().flat_map(|it| &it.report.agents) {
            let most = shown.entry(agent.uid).or_default();
            *most = agent.matched.max(*most);
        }
    }
    // A fault that begins just before `TROUBLE_MS` lasts beyond it.
    trouble.await;
    sleep_ms(SETTLE_MS).await;
    let whole = read(world, 0, 0)?;
    check_totals(world, &whole, &shown)?;
    if story == Story::CutRegion && causes(&whole).contains(&LeakGapCause::Outage) {
        return Err("the region stopped recording while it was cut off".to_owned());
    }
    let calm = read(world, wall_ms() - 20_000, 0)?;
    if !causes(&calm).is_empty() || calm.report.total().examined() == 0 {
        return Err(format!("a calm time was not watched: {:?}", calm.period));
    }
    check_each_leak(world)
}

fn check_totals(world: &World, whole: &Leaks, shown: &BTreeMap<Uid, u64>) -> Result<(), String> {
    let (pods, total) = (world.exported(), whole.report.total());
    for (id, pod) in (1..).zip(pods.iter()) {
        // A collector that still runs has reported all of its matches by now.
        let least = pod
            .running_leaks
            .max(shown.get(&uid(id)).copied().unwrap_or(0));
        let (stored, most) = (matched(whole, uid(id)), pod.leaks_ms.len() as u64);
        if !(least..=most).contains(&stored) {
            return Err(format!(
                "pod {id} has {stored} stored matches instead of {least} to {most}"
            ));
        }
    }
    let (examined, of_agents) = (
        pods.iter().map(|it| it.examined).sum(),
        whole.report.agents.iter().map(|it| it.matched).sum::<u64>(),
    );
    match total.examined() <= examined && total.matched() == of_agents {
        true => Ok(()),
        false => Err(format!(
            "the totals say {} of {}, and the agents {of_agents} of {examined}",
            total.matched(),
            total.examined()
        )),
    }
}

fn check_each_leak(world: &World) -> Result<Tally, String> {
    let mut tally = Tally::default();
    for (id, pod) in (1..).zip(world.exported().iter()) {
        for at_ms in &pod.leaks_ms {
            let second = read(world, *at_ms, at_ms + 1)?;
            match (matched(&second, uid(id)), causes(&second).len()) {
                (1.., _) => tally.matches += 1,
                (0, 1..) => tally.only_gaps += 1,
                (0, 0) => {
                    return Err(format!(
                        "pod {id} leaked at {at_ms}, with neither a match nor a gap"
                    ));
                }
            }
        }
    }
    Ok(tally)
}
