//! Observes all open rollouts in one round trip.

use std::collections::BTreeSet;

use fleet::desired_state::Epoch;
use fleet::reasons::{Located, Waiting};
use fleet::rollout::{Observed, Rollout, State};
use partition::client::rollouts::HasChurn;
use partition::client::{Batch, track};
use partition::control::Doc;
use partition::runtime::Instant;
use proto::store;
use state::layout::Region;

use super::memory::Memory;
use crate::context::Context;
use crate::regions;
use crate::revisions::authority;
use crate::revisions::beside::awaited_masking;
use crate::rollout::members::observe_paced;
use crate::rollout::{account, counts, evidence};

/// The rollouts whose samples and churn one pass reads. With more, they take turns. Members are counted in every pass.
const SAMPLED_MAX: usize = 128;

/// An open rollout on its way through a pass.
pub(super) struct Open {
    /// Without the unavailable regions that it does not need.
    pub cx: Context,
    pub doc: Doc<store::Rollout>,
    pub awaited: Option<Located<Waiting>>,
    /// Both are `None` unless it has member lists.
    pub memory: Option<Memory>,
    pub seen: Option<(Rollout, Seen)>,
}

/// What a plan depends on.
pub(super) struct Seen {
    pub observed: Observed,
    pub at: Instant,
    /// The regions that lack evidence.
    pub incomplete: BTreeSet<String>,
    pub account: account::RolloutAccount,
    /// It had its turn, so its checks are current.
    pub is_sampled: bool,
    /// `None` if that was not asked.
    pub has_churn: Option<bool>,
    /// That churn includes members, and not only the arrival of some agent in the fleet.
    pub has_departures: bool,
}

impl Open {
    pub fn new(
        cx: &Context,
        doc: Doc<store::Rollout>,
        memory: Option<Memory>,
        unavailable: &[Region],
    ) -> Self {
        let cx = regions::scope(cx, &doc.value, unavailable);
        Open {
            awaited: awaited_regions(&cx, &doc.value, unavailable),
            cx,
            doc,
            memory,
            seen: None,
        }
    }

    /// The rollout with its unsaved progress.
    fn begin(&mut self, awake_ms: u64, others: usize) -> Rollout {
        let (stored, version, now) = (&*self.doc.value, self.doc.version, Instant::now());
        let memory = self
            .memory
            .get_or_insert_with(|| Memory::of(stored, version, now));
        memory.sync_with(stored, version, now);
        let mut rollout = self.cx.control.read().domain(stored);
        memory.apply_to(&mut rollout);
        memory.start_pass(&rollout, now, awake_ms, others);
        rollout
    }

    fn ask<'a>(
        &'a self,
        batch: &'a Batch,
        rollout: &'a Rollout,
        is_sampled: bool,
    ) -> impl FnOnce() -> Seen {
        let (cx, stored) = (&self.cx, &*self.doc.value);
        let stored_in = Epoch::new(cx.control.read().incarnation(), self.doc.version);
        // A rollout that an operator has paused or halted decides nothing, so its members are not counted.
        let counts = (is_active(rollout) || rollout.is_watched())
            .then(|| observe_paced(cx, batch, stored, stored_in));
        let account = account::RolloutAccount::ask(cx, batch, stored);
        let samples = evidence::ask(cx, batch, stored, rollout, is_sampled);
        let checks_churn = is_sampled
            && rollout.state == State::Running
            && self
                .memory
                .as_ref()
                .is_some_and(|it| it.has_step || it.churn.is_due());
        let [arrivals, departures] = [HasChurn::arrivals, HasChurn::departures]
            .map(|query| checks_churn.then(|| batch.of_members(cx, stored, query(stored))));
        move || {
            let (mut observed, incomplete) = counts.map(|it| it()).unwrap_or_default();
            let account = account();
            let counted = (observed.is_fresh() && incomplete.is_empty())
                .then(|| counts::new(stored, observed.clone(), Some(&account)));
            match counted {
                Some(counted) => cx.waiting.last_pass().insert(stored.id.clone(), counted),
                None => cx.waiting.last_pass().remove(&stored.id),
            };
            cx.check_runner.start_due(stored, rollout, &observed);
            observed.findings = cx.check_runner.findings(stored);
            observed.draining = account.draining.clone();
            let (measured, missed) = track(|| samples(&account.senders));
            evidence::add_findings(&measured, &mut observed.findings);
            // An incomplete sample can fail a check, but not pass it.
            if !missed.is_empty() {
                cx.evidence.measure_again(&stored.id);
                observed.evidence_age_ms = None;
            }
            let [has_arrivals, has_departures] = [arrivals, departures].map(|replies| {
                replies.map(|it| cx.current(|| it().contains(&true)).unwrap_or(true))
            });
            let has_departures = has_departures.unwrap_or(false);
            let documents = cx.control.read();
            observed.unauthorised =
                authority::missing(&documents, &authority::Change::of_wave(&documents, stored))
                    .pop();
            Seen {
                at: Instant::now(),
                observed,
                incomplete,
                account,
                is_sampled,
                has_churn: has_arrivals.map(|it| it || has_departures),
                has_departures,
            }
        }
    }
}

pub(super) fn is_active(rollout: &Rollout) -> bool {
    matches!(rollout.state, State::Running | State::RollingBack)
}

/// `count` includes the rollouts that rest. The `unread` partitions could not be synced. `awake_ms` is for how long this process has run.
pub(super) fn observe_all(
    mut open: Vec<Open>,
    count: usize,
    unread: Vec<String>,
    awake_ms: u64,
) -> Vec<Open> {
    let batch = Batch::missing(unread);
    let is_judged = |it: &Open| {
        let stored = &*it.doc.value;
        stored.prepared
            && stored.overlay.is_none()
            && awaited_masking(&it.cx.control.read(), stored).is_none()
    };
    let listed = open.iter_mut().filter(|it| is_judged(it));
    let mut listed = Vec::from_iter(listed.map(|it| (it.begin(awake_ms, count), it)));
    // Those that wait to take a step go first, but leave turns for the others. Waves go before completions, which change no agent.
    listed.sort_by_key(|(_, it)| {
        it.memory
            .as_ref()
            .map(|it| (!it.has_step, it.completes, it.sampled))
    });
    let stepping = listed
        .iter()
        .take_while(|(_, it)| it.memory.as_ref().is_some_and(|it| it.has_step))
        .count();
    let has_turn = |at: usize| at.checked_sub(stepping).unwrap_or(at) < SAMPLED_MAX;
    let asked = Vec::from_iter(
        listed
            .iter()
            .enumerate()
            .map(|(at, (rollout, it))| it.ask(&batch, rollout, has_turn(at))),
    );
    let seen = Vec::from_iter(asked.into_iter().map(|it| it()));
    for ((rollout, it), seen) in listed.into_iter().zip(seen) {
        if let Some(memory) = it.memory.as_mut().filter(|_| seen.is_sampled) {
            memory.sampled = Some(Instant::now());
        }
        it.seen = Some((rollout, seen));
    }
    open
}

/// The unavailable regions that a rollout needs.
fn awaited_regions(
    cx: &Context,
    stored: &store::Rollout,
    unavailable: &[Region],
) -> Option<Located<Waiting>> {
    let needed = unavailable
        .iter()
        .filter(|it| regions::needs(cx, stored, it));
    let name = needed.map(|it| &*it.name).collect::<Vec<_>>().join(",");
    (!name.is_empty()).then(|| Waiting::RegionUnavailable { name }.into())
}
