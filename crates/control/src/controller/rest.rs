//! Lets a rollout that only soaks sit out passes, until its agents show activity or its time is up.
//!
//! Activity is a changed record, an export or a log of one of the family's agents. It ends the rest in the next pass. What
//! only the passing of time changes, such as the age of a silence, is noticed within [`REST_MAX`]. A rollout never takes
//! a step without being observed.

use std::collections::BTreeMap;
use std::time::Duration;

use fleet::bucket::Bucket;
use fleet::reasons::Waiting;
use fleet::rollout::{Check, Observed, Plan, Rollout, State, Verdict};
use futures::future::{join, join_all};
use partition::client::PartitionClient;
use partition::client::rollouts::ReadActivity;
use partition::runtime::Instant;
use partition::{RecentActivity, millis};

use crate::context::Context;

/// It is below the time that may pass unobserved and still count as soak.
const REST_MAX: Duration = Duration::from_secs(10);

/// No rest depends on older activity.
const ACTIVITY_KEPT: Duration = Duration::from_secs(20);

/// With up to this many open rollouts, none rests, because observing them all costs little.
pub(super) const FEW: usize = 8;

#[derive(Clone, Copy)]
pub(super) struct Rest {
    /// Its plan has taken all earlier activity into account.
    since: Instant,
    until: Instant,
}

impl Rest {
    /// `None` unless this plan only waits for soak time. All that it depends on was read at `since` or later.
    pub fn after(
        plan: &Plan,
        rollout: &Rollout,
        observed: &Observed,
        since: Instant,
    ) -> Option<Rest> {
        let is_passing = rollout.state == State::Running
            && plan.steps.is_empty()
            && plan.verdicts.iter().all(|it| *it == Verdict::Pass)
            && plan.soaked_ms.values().all(|it| *it > 0);
        if !is_passing || !observed.is_fresh() || has_offers_open(observed) || asks_others(rollout)
        {
            return None;
        }

        let left_ms = plan.waiting.iter().map(|it| match it.reason {
            Waiting::Soak { duration_ms } => Some(duration_ms),
            _ => None,
        });
        // `None` is the least, so any other reason to wait rules out a rest.
        let left = Duration::from_millis(left_ms.min()??);
        Some(Rest {
            since,
            until: since + left.min(REST_MAX),
        })
    }
}

/// An offer can time out without any activity.
fn has_offers_open(observed: &Observed) -> bool {
    let mut waves = observed.roles.values().flatten();
    waves.any(|it| it.of(Bucket::PendingPickup) + it.of(Bucket::Applying) > 0)
}

/// Whether a gate polls another system, which no partition knows of.
fn asks_others(rollout: &Rollout) -> bool {
    let is_polled = |check: &Check| matches!(check, Check::PromQl(_) | Check::Webhook(_));
    rollout.roles.iter().any(|role| {
        let mut gates = (0..role.open_waves).map(|wave| rollout.wave(role, wave).gate);
        gates.any(|gate| gate.checks.iter().any(|it| is_polled(&it.check)))
    })
}

/// When the partitions last had activity.
#[derive(Default)]
pub(super) struct LatestActivity {
    asked: Option<Instant>,
    families: BTreeMap<String, Instant>,
    general: Option<Instant>,
}

impl LatestActivity {
    pub fn allows(&self, rest: Rest, family: &str) -> bool {
        let latest = self.general.max(self.families.get(family).copied());
        self.asked.is_some()
            && Instant::now() < rest.until
            && latest.is_none_or(|it| it < rest.since)
    }

    /// The query for all activity since the last one.
    pub fn query(&self) -> ReadActivity {
        // The query takes some time to arrive.
        let within = self
            .asked
            .map_or(ACTIVITY_KEPT, |it| it.elapsed() + REST_MAX / 5);
        ReadActivity(millis(within))
    }

    /// `replies` is `None` if some activity may be missing.
    pub fn add(&mut self, asked: Instant, replies: Option<Vec<RecentActivity>>) {
        // Ages count from now, so a slow reply makes its activity look later, and no rest is allowed wrongly.
        let now = Instant::now();
        let time_of = |age_ms| now.saturating_sub(Duration::from_millis(age_ms));
        if replies.is_none() || now.duration_since(asked) > REST_MAX / 5 {
            self.general = Some(now);
        }
        self.asked = Some(asked);

        for activity in replies.into_iter().flatten() {
            self.general = self.general.max(activity.general.map(time_of));
            for (family, age_ms) in activity.families {
                let at = time_of(age_ms);
                let latest = self.families.entry(family).or_insert(at);
                *latest = at.max(*latest);
            }
        }
        self.families.retain(|_, at| at.elapsed() < ACTIVITY_KEPT);
    }
}

/// Syncs the partitions, and reads their activity in the same round trip. Returns the unreadable ones, and the activity unless
/// some is missing.
pub(super) async fn sync_with_activity(
    cx: &Context,
    query: &ReadActivity,
) -> (Vec<String>, Option<Vec<RecentActivity>>) {
    let clients = cx.live_clients().into_iter();
    let (local, remote): (Vec<_>, Vec<_>) = clients.partition(PartitionClient::is_local);

    let remote = join_all(remote.iter().map(|it| it.fetch(query)));
    let (unread, mut replies) = join(cx.sync_all(), remote).await;
    // A replica on this node has the latest records only once it is synced.
    replies.extend(join_all(local.iter().map(|it| it.fetch(query))).await);

    let activity = replies.into_iter().map(Result::ok).collect::<Option<_>>();
    let activity = activity.filter(|_| unread.is_empty());
    (unread, activity)
}
