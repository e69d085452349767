//! Moves rollouts: observe, plan, propose. All it holds in memory can be lost and is rebuilt from the documents.

pub mod ask;
mod board;
mod churn;
pub mod evidence;
pub mod inheritance;
mod memory;
mod missed;
mod moves;
mod observe;
pub mod prepare;
mod quotas;
mod steps;
pub mod tally;
pub mod verbs;
pub mod window;

use std::collections::BTreeMap;
use std::time::Duration;

use fleet::desired_state::Epoch;
use fleet::reasons::{Located, Waiting};
use fleet::rollout::{Observed, Plan, State, Step};
use proto::store::{self, RolloutState};
use tokio_util::sync::CancellationToken;

pub use board::Board;
pub use observe::{observe, observe_paced};
pub(crate) use steps::promote;
pub use steps::{restored, set_state};
pub use verbs::{Verb, VerbError};

use crate::approvals::still_missing;
use crate::overlays::{progress, reconcile};
use crate::{Context, regions};
use memory::Memory;
use partition::client::track;
use partition::control::{Doc, rollout_state};
use partition::ledger::{ProposeError, act, entry, now_ms, put, table};
use partition::room::Limits;
use partition::runtime::Instant;
use partition::{chain, millis};
use state::layout::Region;
use steps::apply;

/// How often it looks.
const PASS_INTERVAL: Duration = Duration::from_millis(500);

/// The controller.
pub struct Controller {
    cx: Context,
    memory: BTreeMap<String, Memory>,
    divider: quotas::Divider,
    /// In which it led last.
    term: u64,
    /// Judged in the look that is under way.
    gates: tally::Gates,
}

// === impl Controller ===

impl Controller {
    /// Over this node's groups.
    pub fn new(cx: Context) -> Self {
        Controller {
            cx,
            memory: BTreeMap::new(),
            divider: quotas::Divider::new(),
            term: 0,
            gates: tally::Gates::default(),
        }
    }

    /// Looks and moves until told to stop.
    pub async fn run(mut self, stop: CancellationToken) {
        let mut pause = PASS_INTERVAL;
        while stop
            .run_until_cancelled(partition::runtime::sleep(pause))
            .await
            .is_some()
        {
            let leadership = self.cx.control_ledger.leadership();
            // Also who has just been elected: it may not have everything yet that was decided before.
            if !leadership.leads || self.cx.control_ledger.sync().await.is_err() {
                // Whoever moves them next has it from the documents, and so has this node when it is its turn again.
                self.memory = BTreeMap::new();
                *self.cx.waiting.rooms() = board::Rooms::default();
                self.cx.evidence.keep(&[]);
                self.cx.tally.rests();
                pause = PASS_INTERVAL;
                continue;
            }
            self.divider.leads_in(leadership.term);
            if std::mem::replace(&mut self.term, leadership.term) != leadership.term {
                missed::let_go_of_all(&self.cx).await;
            }
            let began = Instant::now();
            if let Err(error) = expire_pins(&self.cx).await {
                tracing::warn!(error = %chain(&error), "could not end an expired pin; retrying");
            }
            self.gates = tally::Gates::default();
            let unread = if self.is_idle() {
                *self.cx.waiting.rooms() = board::Rooms::default();
                self.cx.sync_unsummarized().await
            } else {
                self.reconcile(began).await
            };
            let took = began.elapsed();
            self.cx.tally.looked(took, &unread, self.gates);
            pause = rest(took);
        }
    }

    /// With no open rollout and no budget, nothing is decided from the partitions' data.
    fn is_idle(&mut self) -> bool {
        self.open().is_empty() && Limits::of(&self.cx.control.read()).is_empty()
    }

    /// Divides the quotas and advances each open rollout. Returns the partitions that could not be read.
    async fn reconcile(&mut self, began: Instant) -> Vec<String> {
        let unread = self.cx.sync_all().await;
        quotas::divide(&self.cx, &mut self.divider, &unread, began).await;
        let unavailable = regions::of_partitions(&self.cx, &unread);
        for id in self.open() {
            if let Err(error) = self.step(&id, &unavailable).await {
                self.cx.tally.failed();
                tracing::warn!(rollout = id, error = %chain(&error), "could not advance the rollout; retrying");
            }
        }
        unread
    }

    fn open(&mut self) -> Vec<String> {
        let documents = self.cx.control.read();
        let open: Vec<_> = documents
            .rollouts
            .iter()
            .filter(|(_, rollout)| !rollout_state(rollout.value.state()).is_final())
            .map(|(id, _)| id.clone())
            .collect();
        drop(documents);
        self.memory.retain(|id, _| open.contains(id));
        self.cx.waiting.keep(&open);
        self.cx.asker.keep(&open);
        self.cx.evidence.keep(&open);
        open
    }

    async fn step(&mut self, id: &str, unavailable: &[Region]) -> Result<(), ProposeError> {
        let found = self.cx.control.read().rollouts.get(id).cloned();
        let Some((version, stored)) = found.map(|r| (r.version, store::Rollout::clone(&r.value)))
        else {
            return Ok(());
        };
        let cx = regions::scope(&self.cx, &stored, unavailable);
        if stored.overlay.is_some() {
            return reconcile::step(&cx, version, stored).await;
        }
        if stored.roll_back.as_ref().is_none_or(|it| !it.all)
            && progress::is_unwanted(&cx.control.read(), &stored)
        {
            return verbs::undo_child(&cx, version, stored).await;
        }
        let awaited = awaited_regions(&cx, &stored, unavailable);
        match stored.state() {
            RolloutState::Planned if awaited.is_some() => {
                cx.waiting.write(id, awaited.into_iter().collect());
                return Ok(());
            }
            RolloutState::Planned => return prepare::prepare(&cx, version, stored).await,
            RolloutState::AwaitingApproval => return await_approval(&cx, version, stored).await,
            // As a restore leaves it. There are no lists to be looked at.
            RolloutState::Halted if !stored.prepared => {
                self.cx.waiting.write(id, vec![Waiting::NotStarted.into()]);
                return Ok(());
            }
            _ => {}
        }
        let now = Instant::now();
        let (elapsed_ms, mut rollout) = {
            let memory = self
                .memory
                .entry(id.to_owned())
                .or_insert_with(|| Memory::of(&stored, version, now));
            memory.follow(&stored, version, now);
            let elapsed = memory.looks(now);
            let mut rollout = self.cx.control.read().domain(&stored);
            memory.count_in(&mut rollout);
            // A pause of our own, e.g. a suspended machine, is no soak.
            (millis(elapsed.min(4 * PASS_INTERVAL)), rollout)
        };
        // One that a person has stand still decides nothing: its members need not be looked at.
        let moves = matches!(rollout.state, State::Running | State::RollingBack);
        let stored_in = Epoch::new(cx.control.read().incarnation(), version);
        let (mut observed, incomplete) = match moves || rollout.is_watched() {
            true => {
                let (cx, stored) = (cx.clone(), stored.clone());
                let seen = aside(move || observe_paced(&cx, &stored, stored_in)).await;
                seen.unwrap_or_default()
            }
            false => Default::default(),
        };
        cx.asker.look(&stored, &rollout, &observed);
        observed.findings = cx.asker.findings(&stored);
        let measured = {
            let (cx, stored, rollout) = (cx.clone(), stored.clone(), rollout.clone());
            aside(move || track(|| cx.evidence.pass(&cx, &stored, &rollout))).await
        };
        let Some((measured, missed)) = measured else {
            return Ok(()); // the node stops
        };
        evidence::add_findings(&measured, &mut observed.findings);
        // A part of a sample can fail a check, but not pass it.
        if !missed.is_empty() {
            cx.evidence.measure_again(id);
            observed.evidence_age_ms = None;
        }
        observed.freeze =
            self.cx
                .control
                .read()
                .freeze(&stored.family, &stored.takes_from, &rollout, now_ms());
        // Put back only with a plan: after a refill, or an error in one, the remembered soak is void.
        let Some(mut memory) = self.memory.remove(id) else {
            return Ok(());
        };
        let complete_regions = regions::without(&cx, |region| incomplete.contains(&region.name));
        let next = memory.churn.plan(
            &complete_regions,
            (version, &stored),
            &rollout,
            &mut observed,
            elapsed_ms,
        );
        let churn::Next::Plan(next) = next.await? else {
            return Ok(());
        };
        self.memory.insert(id.to_owned(), memory);
        self.gates.add(&next.verdicts);
        rollout.inconclusive_ms = next.inconclusive_ms;
        let awaited = awaited.filter(|_| moves);
        let waiting = awaited.into_iter().chain(next.waiting.iter().cloned());
        cx.waiting.write(id, waiting.collect());
        cx.waiting.write_churn(id, observed.churn.clone());
        self.remember(&cx, version, stored, next, observed, now)
            .await
    }

    async fn remember(
        &mut self,
        cx: &Context,
        version: u64,
        stored: store::Rollout,
        next: Plan,
        observed: Observed,
        now: Instant,
    ) -> Result<(), ProposeError> {
        let id = &stored.id.clone();
        let Some(memory) = self.memory.get_mut(id) else {
            return Ok(());
        };
        memory.learn(&next);
        if next.steps.is_empty() {
            if let Some(mut kept) = memory.to_keep(&stored, now) {
                cx.evidence.record(&mut kept);
                memory.writes(&kept, now);
                let change = entry(
                    vec![put(table::ROLLOUT, id.as_str(), version, &kept)],
                    vec![],
                );
                let version = cx.control_ledger.propose(change).await?;
                memory.wrote(&kept, version);
            }
            return Ok(());
        }
        let mut stored = stored;
        memory.write_to(&mut stored);
        let fences = next
            .steps
            .iter()
            .any(|step| matches!(step, Step::Stop { .. } | Step::Pause { .. }));
        let completes = next.steps.contains(&Step::Complete);
        let stop = next.steps.iter().find_map(|step| match step {
            Step::Stop {
                role, wave, cause, ..
            } => Some(Located::wave(role, *wave, cause).to_string()),
            _ => None,
        });
        let ended = stored.clone();
        let steps: Vec<_> = next.steps.iter().map(tally::step_name).collect();
        let shared = cx.clone();
        let change =
            aside(move || track(|| apply(&shared, stored, version, &next.steps, &observed)));
        let Some((mut change, missed)) = change.await else {
            return Ok(()); // the node stops
        };
        // Only a stop or a pause may go ahead without some partition.
        if !fences && !missed.is_empty() {
            return Ok(());
        }
        if completes {
            let certificate = crate::certificate::record(cx, &ended, version).await?;
            change.writes.extend(certificate);
        }
        // One entry and one fence stop every family of an overlay.
        if let Some(cause) = stop {
            let halt = reconcile::halt(&cx.control.read(), &ended.parent, (&ended.family, &cause));
            change.writes.extend(halt.writes);
            change.acts.extend(halt.acts);
        }
        cx.control_ledger.propose(change).await?;
        cx.tally.stepped(&steps);
        self.memory.remove(id);
        // The child of an overlay's rollout changes no agent's family or role.
        if completes && ended.parent.is_empty() {
            missed::let_go(cx, &ended).await;
            missed::let_follow(cx, &ended).await;
        }
        if fences {
            cx.fence().await?;
        }
        Ok(())
    }
}

/// Starts the rollout once it has its approvals.
async fn await_approval(
    cx: &Context,
    version: u64,
    stored: store::Rollout,
) -> Result<(), ProposeError> {
    let (rejected, missing) = {
        let documents = cx.control.read();
        let revision = documents.revision(&stored.family, stored.to);
        let rejected =
            revision.is_some_and(|it| !documents.original(&it.value).rejected.is_empty());
        (rejected, still_missing(&documents, &stored))
    };
    match missing {
        // A rejected revision goes on to `prepare`, which aborts its rollout.
        Some(missing) if !rejected => {
            let waiting = missing.waiting().map(Located::from);
            cx.waiting.write(&stored.id, waiting.into_iter().collect());
            Ok(())
        }
        _ => prepare::prepare(cx, version, stored).await,
    }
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

/// How long to rest after a pass that took so long: a large fleet must not keep a processor busy. The rest is capped,
/// because a pass that took seconds has been waiting for a leader, and rollouts are already late.
fn rest(looked: Duration) -> Duration {
    PASS_INTERVAL
        .saturating_sub(looked)
        .max(3 * looked.min(PASS_INTERVAL))
}

/// Looks at every agent, off the threads that answer them; none: the node stops.
async fn aside<T: Send + 'static>(look: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    partition::runtime::unblock(look).await.ok()
}

/// Ends the pins whose time is over: the program names them no more.
async fn expire_pins(cx: &Context) -> Result<(), ProposeError> {
    let now = now_ms();
    let (writes, acts): (Vec<_>, Vec<_>) = {
        let documents = cx.control.read();
        let pins = documents.pins.values();
        let over = pins.filter(|pin| !pin.value.ended && pin.value.until_ms <= now);
        let end = |pin: &Doc<store::Pin>| {
            let ended = store::Pin {
                ended: true,
                ..store::Pin::clone(&pin.value)
            };
            let object = format!("pin/{}", ended.name);
            let write = put(table::PIN, ended.name.as_str(), pin.version, &ended);
            (
                write,
                act("controller", "pin.expire", object, String::new()),
            )
        };
        over.map(end).unzip()
    };
    if writes.is_empty() {
        return Ok(());
    }
    cx.control_ledger
        .propose(entry(writes, acts))
        .await
        .map(|_| ())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_that_waited_for_a_leader_is_not_followed_by_a_long_rest() {
        let rest_ms = |pass_ms| rest(Duration::from_millis(pass_ms)).as_millis();
        assert_eq!([10, 200, 5_000].map(rest_ms), [490, 600, 1_500]);
    }
}
