//! The partition's writer: one task that evaluates queued reports back to back and commits them as one batch.
//!
//! A batch is one log append, one message to each follower and one state write. Its entries succeed or fail separately.
//! Callers hold their agent's lock, so a batch has at most one report for each agent.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use parking_lot::Mutex;
use proto::store::Entry;
use tokio::sync::{Semaphore, SemaphorePermit, mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tracing::Span;

use super::evaluation::{Attempt, Evaluated, Request};
use super::{Error, Partition, TRIES};
use crate::ledger::{LogError, ProposeError};
use crate::runtime::{Instant, sleep, timeout};

/// A busy writer starts its next batch once the previous one is durable and this many reports wait. Each batch has a fixed
/// cost on every replica, which fewer reports would not make up for.
const WORTHWHILE: usize = 16;

/// Otherwise it starts at the next multiple of this, so that the partitions of a node share their fsyncs.
const TICK: Duration = Duration::from_millis(20);

/// Evaluation blocks a thread that also serves sockets, so a batch ends after this long and the writer yields.
const EVALUATION_MAX: Duration = Duration::from_millis(10);
const YIELD: Duration = Duration::from_millis(1);

/// Reports between evaluation and commit. An offer expires if it is not sent soon after its evaluation, so under overload
/// reports must wait before that point and not after it.
const SLOTS: usize = 256;

/// Reports in the queue. Further callers wait in order.
const QUEUED_MAX: usize = 4096;

pub(super) struct Writer {
    queue: mpsc::Sender<Job>,
    /// Taken by the task, which closes the queue when it ends.
    receiver: Mutex<Option<mpsc::Receiver<Job>>>,
    slots: Semaphore,
}

impl Default for Writer {
    fn default() -> Self {
        let (queue, receiver) = mpsc::channel(QUEUED_MAX);
        Writer {
            queue,
            receiver: Mutex::new(Some(receiver)),
            slots: Semaphore::new(SLOTS),
        }
    }
}

struct Job {
    request: Request,
    span: Span,
    reply: oneshot::Sender<Result<Evaluated, Error>>,
}

/// The channel of jobs, and the first few, which were taken from it to count them.
struct Queue {
    receiver: mpsc::Receiver<Job>,
    first: VecDeque<Job>,
}

impl Queue {
    /// Waits until it has so many jobs. `None` if the channel closes first.
    async fn fill(&mut self, jobs: usize) -> Option<()> {
        while self.first.len() < jobs {
            self.first.push_back(self.receiver.recv().await?);
        }
        Some(())
    }

    fn pop(&mut self) -> Option<Job> {
        let first = self.first.pop_front();
        first.or_else(|| self.receiver.try_recv().ok())
    }
}

/// Entries to commit, and at the same positions the reports that wait for them.
#[derive(Default)]
struct Batch<'a> {
    entries: Vec<Entry>,
    waiting: Vec<(Job, Attempt<'a>, SemaphorePermit<'a>)>,
}

impl Partition {
    /// Evaluates a report and commits what it changes. The caller holds the agent's lock.
    pub(super) async fn submit(&self, request: Request) -> Result<Evaluated, Error> {
        let (uid, (reply, replied)) = (request.uid, oneshot::channel());
        let job = Job {
            request,
            span: Span::current(),
            reply,
        };
        if self.writer.queue.send(job).await.is_err() {
            return Err(Error::NotLeader { uid });
        }
        replied.await.unwrap_or_else(|_| {
            let source = ProposeError::Group {
                group: self.ledger.name().to_owned(),
                source: LogError::Unknown,
            };
            Err(Error::Store { uid, source })
        })
    }

    /// Runs until `stop`, and then until the proposed batches have ended. A commit that hangs holds only its slots.
    /// A partition has one writer, so a second call returns at once.
    pub async fn run_writer(self: Arc<Self>, stop: CancellationToken) {
        let receiver = &self.writer.receiver;
        let Some(queue) = receiver.lock().take() else {
            return;
        };
        let (partition, stop) = (&*self, &stop);
        let queue = Queue {
            receiver: queue,
            first: VecDeque::new(),
        };
        let batches = stream::unfold((queue, Load::Idle), move |(mut queue, load)| async move {
            let next = partition.next_batch(&mut queue, load);
            let (batch, load) = stop.run_until_cancelled(next).await??;
            Some((partition.commit(batch), (queue, load)))
        });
        batches.boxed().buffer_unordered(SLOTS).collect().await
    }

    async fn next_batch(&self, queue: &mut Queue, load: Load) -> Option<(Batch<'_>, Load)> {
        let slots = &self.writer.slots;
        queue.fill(1).await?;
        match load {
            Load::Idle if slots.available_permits() == SLOTS => {}
            Load::Idle | Load::Busy => {
                let is_due = pin!(async {
                    queue.fill(WORTHWHILE).await?;
                    slots.acquire_many(SLOTS as u32).await.map(drop).ok()
                });
                timeout(Instant::now().until_multiple_of(TICK), is_due).await;
            }
            Load::Behind => sleep(YIELD).await,
        }
        let slot = slots.acquire().await.ok()?;
        let (began, mut batch, mut load) = (Instant::now(), Batch::default(), Load::Idle);
        self.add_to(&mut batch, queue.pop()?, slot);
        while began.elapsed() < EVALUATION_MAX
            && let Ok(slot) = slots.try_acquire()
        {
            let Some(job) = queue.pop() else {
                return Some((batch, load));
            };
            self.add_to(&mut batch, job, slot);
            load = Load::Busy;
        }
        Some((batch, Load::Behind))
    }

    /// Evaluates a job, and responds at once if there is nothing to commit.
    fn add_to<'a>(&'a self, batch: &mut Batch<'a>, mut job: Job, slot: SemaphorePermit<'a>) {
        if job.reply.is_closed() {
            return;
        }
        // A panic fails one report. Ending the writer would fail all later reports of the partition.
        let Ok(attempt) = catch_unwind(AssertUnwindSafe(|| self.evaluate(&mut job.request))) else {
            return;
        };
        match attempt {
            Ok((attempt, Some(entry))) => {
                batch.entries.push(entry);
                batch.waiting.push((job, attempt, slot));
            }
            Ok((attempt, None)) => _ = job.reply.send(Ok(attempt.unchanged())),
            Err(error) => _ = job.reply.send(Err(error)),
        }
    }

    /// Commits a batch. Reports whose entries were based on outdated state are evaluated again.
    async fn commit<'a>(&'a self, mut batch: Batch<'a>) {
        let (group, mut tries) = (self.ledger.name(), 0);
        while !batch.entries.is_empty() {
            tries += 1;
            let Batch { entries, waiting } = std::mem::take(&mut batch);
            let span = |job: &Job| tracing::info_span!(parent: &job.span, "commit", group);
            let spans: Vec<Span> = waiting.iter().map(|(job, ..)| span(job)).collect();
            let results = self.ledger.propose_batch(entries).await;
            drop(spans);
            self.try_read_components();
            for ((job, attempt, slot), result) in waiting.into_iter().zip(results) {
                let uid = job.request.uid;
                match self.conclude(uid, attempt, result) {
                    Err(ProposeError::Conflict(found)) if tries < TRIES => {
                        self.bodies.follow(&found)
                    }
                    Err(ProposeError::StaleEpoch(_)) if tries < TRIES => self.sync_desired_state(),
                    result => {
                        _ = job
                            .reply
                            .send(result.map_err(|source| Error::Store { uid, source }));
                        continue;
                    }
                }
                self.add_to(&mut batch, job, slot);
            }
        }
    }
}

/// The writer's load, judged by its last batch.
#[derive(Clone, Copy)]
enum Load {
    /// It had a single report.
    Idle,
    /// It had several, and emptied the queue.
    Busy,
    /// It ran out of time or slots.
    Behind,
}

#[cfg(test)]
mod tests;
