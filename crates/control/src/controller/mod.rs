//! The rollout controller. Its in-memory state can be rebuilt from the documents.
//!
//! A pass observes all open rollouts in one round trip, and starts a job for each family, which plans and commits. Most jobs have
//! nothing to do and end at once. The others run beside later passes, so opening or completing one rollout delays no other's gate.
//!
//! | Step | Module |
//! |---|---|
//! | Leave out the rollouts that only soak, and show no activity | `rest` |
//! | Read the others' members and evidence | `pass`, with [`crate::rollout`] |
//! | Choose what to do for one family | `job` |
//! | Build a planned rollout's member lists, and open it | `prepare` |
//! | Start the children of an overlay's rollout | `overlay` |
//! | Start a rollout with the tenants' pending changes, and take out those that fail | `trains` |
//! | Hand a child's result to the open rollout that has waited for it | `beside` |
//! | Plan the steps of any other rollout | `advance`, which calls [`fleet::rollout::plan()`] through `churn` |
//! | Turn those steps into one entry | `steps` |
//!
//! Member verdicts are cached until their inputs change. When a wave opens, the controller recomputes 125,000 per pass
//! and makes no decision until it has finished. Tests compare the caches with full scans.
//!
//! Elapsed times are saved every 5 s, or every minute if only a deadline is running. A stall of the process adds at
//! most 2 s, so a suspended machine does not soak. Manual check results are stored; PromQL and webhook results are
//! fetched again after failover.

mod advance;
mod beside;
mod churn;
pub mod inheritance;
mod job;
mod memory;
mod missed;
mod moves;
mod overlay;
mod pacing;
mod pass;
pub mod prepare;
mod quotas;
pub(crate) mod replaced;
mod rest;
mod roster;
mod steps;
pub(crate) mod succession;
mod tokens;
mod trains;
pub mod verbs;

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::StreamExt;
use futures::channel::mpsc::{self, UnboundedReceiver, UnboundedSender};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use partition::control::Doc;
use partition::ledger::{ProposeError, act, entry, put, table};
use partition::quota::Limits;
use partition::runtime::{Instant, beside, sleep};
use partition::{chain, millis};
use proto::store;
use tokio_util::sync::CancellationToken;

pub use roster::QUICK_FOR;
pub(crate) use steps::promote;
pub use steps::{restored, set_state};
pub use verbs::{Verb, VerbError};

use crate::context::{Context, status};
use crate::regions;
use job::Job;
use pass::Open;
use rest::LatestActivity;
use roster::{Pass, Roster};

/// The target time between the starts of two reconcile passes.
const PASS_INTERVAL: Duration = Duration::from_millis(500);
/// The pause between attempts to record the tokens of older families, which fail while a region is unavailable.
const TOKENS_INTERVAL: Duration = Duration::from_secs(5);
/// A timer that is later than this shows a stall of the process, such as a suspended machine.
const STALL: Duration = Duration::from_secs(2);

/// Reconciles open rollouts while this node leads the control group.
pub struct Controller {
    cx: Context,
    roster: Arc<Mutex<Roster>>,
    /// The term in which this node makes passes, or 0.
    term: AtomicU64,
    /// For how long this process has run.
    awake_ms: AtomicU64,
}

type Jobs = UnboundedSender<Job>;

impl Controller {
    pub fn new(cx: Context) -> Self {
        Controller {
            cx,
            roster: Arc::default(),
            term: AtomicU64::new(0),
            awake_ms: AtomicU64::new(0),
        }
    }

    /// Runs reconcile passes until `stop` is cancelled, and lets their jobs finish.
    pub async fn run(self, stop: CancellationToken) {
        let (jobs, queue) = mpsc::unbounded();
        let work = futures::future::join3(
            self.make_passes(jobs.clone(), &stop),
            self.make_quick_passes(jobs, &stop),
            run_jobs(queue, self.roster.clone()),
        );
        futures::future::select(pin!(count_awake_time(&self.awake_ms)), pin!(work)).await;
    }

    async fn make_passes(&self, jobs: Jobs, stop: &CancellationToken) {
        let (mut pause, mut divider, mut last_term) = (PASS_INTERVAL, quotas::Divider::new(), 0);
        let mut tokens_checked: Option<Instant> = None;
        while stop.run_until_cancelled(sleep(pause)).await.is_some() {
            let Some(term) = self.leading_term().await else {
                stop.run_until_cancelled(self.step_down()).await;
                pause = PASS_INTERVAL;
                continue;
            };
            divider.set_term(term);
            if std::mem::replace(&mut last_term, term) != term {
                missed::catch_up(&self.cx).await;
            }
            if tokens_checked.is_none_or(|at| at.elapsed() >= TOKENS_INTERVAL) {
                tokens::record_missing(&self.cx).await;
                tokens_checked = Some(Instant::now());
            }
            self.term.store(term, Ordering::Relaxed);
            let began = Instant::now();
            if let Err(error) = expire_pins(&self.cx).await {
                tracing::warn!(error = %chain(&error), "could not end an expired pin; retrying");
            }
            trains::reconcile(&self.cx).await;
            self.forget_ended();
            let gates = self.roster.lock().gates();
            let (unread, worked) = if self.is_idle() {
                *self.cx.waiting.quotas() = status::QuotaStatus::default();
                (self.cx.sync_outdated().await, Duration::ZERO)
            } else {
                let unread = self.sync().await;
                let (round_trip, synced) = (began.elapsed(), Instant::now());
                quotas::divide(&self.cx, &mut divider, &unread, began).await;
                self.start_jobs(&jobs, Pass::Regular, unread.clone()).await;
                (unread, synced.elapsed().saturating_sub(round_trip))
            };
            self.cx.tally.record_pass(began.elapsed(), &unread, gates);
            pause = PASS_INTERVAL
                .saturating_sub(began.elapsed())
                .max(rest_after(worked));
        }
    }

    /// Returns the partitions that cannot be read. With many open rollouts, it also gives the roster their activity.
    async fn sync(&self) -> Vec<String> {
        let has_few = self
            .cx
            .control
            .read()
            .rollouts
            .open()
            .nth(rest::FEW)
            .is_none();
        if has_few {
            self.roster.lock().activity = LatestActivity::default();
            return self.cx.sync_all().await;
        }

        let (asked, query) = (Instant::now(), self.roster.lock().activity.query());
        let (unread, activity) = rest::sync_with_activity(&self.cx, &query).await;
        self.roster.lock().activity.add(asked, activity);
        unread
    }

    /// They run beside the regular passes, for the rollouts that the [`Roster`] chooses.
    async fn make_quick_passes(&self, jobs: Jobs, stop: &CancellationToken) {
        let mut pause = PASS_INTERVAL;
        while stop.run_until_cancelled(sleep(pause)).await.is_some() {
            let (began, term) = (Instant::now(), self.term.load(Ordering::Relaxed));
            let is_due = term != 0 && self.roster.lock().choose_quick(&self.cx.control.read());
            let mut worked = Duration::ZERO;
            if is_due && self.leading_term().await == Some(term) {
                let unread = self.cx.sync_all().await;
                let (round_trip, synced) = (began.elapsed(), Instant::now());
                if self.term.load(Ordering::Relaxed) == term {
                    self.start_jobs(&jobs, Pass::Quick, unread).await;
                }
                worked = synced.elapsed().saturating_sub(round_trip);
            }
            pause = PASS_INTERVAL
                .saturating_sub(began.elapsed())
                .max(rest_after(worked));
        }
    }

    /// `None` unless this node leads. A newly elected leader may not have applied all earlier entries yet, hence the sync.
    async fn leading_term(&self) -> Option<u64> {
        let leadership = self.cx.control_ledger.leadership();
        (leadership.leads && self.cx.control_ledger.sync().await.is_ok()).then_some(leadership.term)
    }

    /// The next leader rebuilds the state from the documents, even if it is this node again.
    async fn step_down(&self) {
        self.term.store(0, Ordering::Relaxed);
        while self.roster.lock().is_busy() {
            sleep(PASS_INTERVAL / 10).await;
        }
        *self.roster.lock() = Roster::default();
        *self.cx.waiting.quotas() = status::QuotaStatus::default();
        self.cx.waiting.last_pass().clear();
        self.cx.evidence.keep(&[]);
        self.cx.tally.clear_gates();
    }

    /// With no open rollout and no budget, nothing is decided from the partitions' data.
    fn is_idle(&self) -> bool {
        let documents = self.cx.control.read();
        documents.rollouts.open().next().is_none() && Limits::of(&documents).is_empty()
    }

    /// Observes the rollouts of a pass, and starts their jobs. The `unread` partitions could not be synced.
    async fn start_jobs(&self, jobs: &Jobs, pass: Pass, unread: Vec<String>) {
        let unavailable = regions::of_partitions(&self.cx, &unread);
        let (taken, resting) = self.roster.lock().take(&self.cx.control.read(), pass);
        let count = taken.len() + resting.len();
        self.cx.waiting.confirm_counts(&resting);
        let open = Vec::from_iter(
            taken
                .into_iter()
                .map(|(doc, memory)| Open::new(&self.cx, doc, memory, &unavailable)),
        );
        let awake_ms = self.awake_ms.load(Ordering::Relaxed);
        let observed = run_blocking(move || pass::observe_all(open, count, unread, awake_ms)).await;
        for job in Job::by_family(observed.unwrap_or_default()) {
            let _ = jobs.unbounded_send(job); // the receiver outlives the passes
        }
    }

    /// Drops the in-memory state of rollouts that have ended.
    fn forget_ended(&self) {
        let open = Vec::from_iter(
            self.cx
                .control
                .read()
                .rollouts
                .open()
                .map(|it| it.value.id.clone()),
        );
        self.roster.lock().keep(&open);
        self.cx.waiting.keep(&open);
        self.cx.check_runner.keep(&open);
        self.cx.evidence.keep(&open);
    }
}

fn run_jobs(queue: UnboundedReceiver<Job>, roster: Arc<Mutex<Roster>>) -> BoxFuture<'static, ()> {
    let finished = queue
        .map(|job| beside(Box::pin(job.run())))
        .buffer_unordered(usize::MAX);
    Box::pin(finished.for_each(move |job| {
        job.into_iter().for_each(|it| roster.lock().finish(it));
        std::future::ready(())
    }))
}

/// Counts the time for which this process has run, so that a slow pass counts as soak time and a stall does not.
async fn count_awake_time(awake_ms: &AtomicU64) {
    loop {
        let began = Instant::now();
        sleep(PASS_INTERVAL).await;
        awake_ms.fetch_add(millis(began.elapsed().min(STALL)), Ordering::Relaxed);
    }
}

/// Runs a scan off the threads that serve agents. `None` if the node is stopping. A panic continues in the caller.
async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    partition::runtime::unblock(work).await.ok()
}

/// The pause after a pass grows with its work, so that a large fleet does not occupy a whole core. It is capped, because gates wait
/// meanwhile.
fn rest_after(worked: Duration) -> Duration {
    (3 * worked).min(2 * PASS_INTERVAL)
}

/// Marks expired pins as ended, which removes them from the desired state.
async fn expire_pins(cx: &Context) -> Result<(), ProposeError> {
    let now = partition::runtime::confirmed_ms();
    let (writes, acts): (Vec<_>, Vec<_>) = {
        let documents = cx.control.read();
        let pins = documents.pins.values();
        let expired = pins.filter(|pin| !pin.value.ended && pin.value.until_ms <= now);
        let end = |pin: &Doc<store::Pin>| {
            let ended = store::Pin {
                ended: true,
                ..store::Pin::clone(&pin.value)
            };
            let object = format!("pin/{}", ended.name);
            let write = put(table::PIN, ended.name.as_str(), pin.version, &ended);
            let event = act("controller", "pin.expire", object, String::new());
            (write, event)
        };
        expired.map(end).unzip()
    };
    if writes.is_empty() {
        return Ok(());
    }
    cx.control_ledger.propose(entry(writes, acts)).await?;
    Ok(())
}
