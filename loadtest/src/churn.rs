//! What Kubernetes does to a fleet: it replaces pods, restarts dead ones, scales, and drains nodes.

use std::convert::Infallible;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde::Serialize;
use tokio::time::Instant;

use crate::fleet::{AgentHandle, Fleet};

const TICK: Duration = Duration::from_millis(100);

/// How much churn there is. The default only restarts pods that died.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// Fraction of the pods that is replaced each minute. A replacement keeps the host name.
    pub replace_per_minute: f64,
    /// Fraction of the ending pods that are killed. The others stop cleanly, which is a goodbye over WebSocket only.
    pub without_goodbye: f64,
    /// The fleet grows by this fraction and shrinks back, one step in each period.
    pub autoscale: Option<(f64, Duration)>,
    /// So many pods move to new host names at once, in each period.
    pub drain: Option<(usize, Duration)>,
    /// Decides which pods are hit.
    pub seed: u64,
}

/// Pods by what happened to them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Totals {
    pub replaced: usize,
    /// Died by themselves and were restarted.
    pub died: usize,
    pub drained: usize,
    pub scaled_up: usize,
    pub scaled_down: usize,
}

/// The scheduler of a fleet's pods.
pub struct Churn<'a> {
    fleet: &'a Fleet,
    settings: Settings,
    rng: StdRng,
    pods: Vec<Pod>,
    /// Pods without autoscaling.
    size: usize,
    totals: Totals,
}

struct Pod {
    agent: AgentHandle,
    /// Index of the agent whose attributes it has.
    host: usize,
}

impl<'a> Churn<'a> {
    /// Takes charge of the fleet's agents.
    pub fn new(fleet: &'a Fleet, settings: Settings) -> Self {
        let pods: Vec<Pod> = fleet
            .agents()
            .into_iter()
            .map(|agent| Pod {
                host: agent.index(),
                agent,
            })
            .collect();
        Churn {
            fleet,
            rng: StdRng::seed_from_u64(settings.seed),
            settings,
            size: pods.len(),
            pods,
            totals: Totals::default(),
        }
    }

    /// What has happened so far.
    pub fn totals(&self) -> Totals {
        self.totals
    }

    /// Churns until `work` is done.
    pub async fn during<T>(&mut self, work: impl Future<Output = T>) -> T {
        tokio::select! {
            done = work => done,
            never = self.run() => match never {},
        }
    }

    async fn run(&mut self) -> Infallible {
        let (start, mut before) = (Instant::now(), Duration::ZERO);
        loop {
            tokio::time::sleep(TICK).await;
            let now = start.elapsed();
            self.advance(before, now);
            before = now;
        }
    }

    /// Does what falls due between these two times since the start.
    fn advance(&mut self, before: Duration, now: Duration) {
        for at in 0..self.pods.len() {
            if self.pods[at].agent.has_ended() {
                self.replace(at, Some(self.pods[at].host));
                self.totals.died += 1;
            }
        }
        let per_second = self.settings.replace_per_minute * self.size as f64 / 60.0;
        let due = |time: Duration| (time.as_secs_f64() * per_second) as usize;
        for at in self.pick(due(now) - due(before)) {
            self.replace(at, Some(self.pods[at].host));
            self.totals.replaced += 1;
        }
        let is_due = |period: Duration| {
            now.div_duration_f64(period).floor() > before.div_duration_f64(period).floor()
        };
        if let Some((pods, period)) = self.settings.drain
            && is_due(period)
        {
            for at in self.pick(pods) {
                self.replace(at, None);
                self.totals.drained += 1;
            }
        }
        if let Some((fraction, period)) = self.settings.autoscale
            && is_due(period)
        {
            self.scale(fraction);
        }
    }

    fn scale(&mut self, fraction: f64) {
        if self.pods.len() == self.size {
            for at in self.pick((fraction * self.size as f64).ceil() as usize) {
                self.pods.push(self.start(at, None));
                self.totals.scaled_up += 1;
            }
            return;
        }
        for pod in self.pods.split_off(self.size) {
            self.end(&pod);
            self.totals.scaled_down += 1;
        }
    }

    fn pick(&mut self, pods: usize) -> Vec<usize> {
        rand::seq::index::sample(&mut self.rng, self.pods.len(), pods.min(self.pods.len()))
            .into_vec()
    }

    fn replace(&mut self, at: usize, host: Option<usize>) {
        let new = self.start(at, host);
        let old = std::mem::replace(&mut self.pods[at], new);
        self.end(&old);
    }

    /// A new pod in the role of pod `like`.
    fn start(&self, like: usize, host: Option<usize>) -> Pod {
        let index = self.fleet.spawn_pod(self.pods[like].agent.role(), host);
        Pod {
            agent: self.fleet.agent(index),
            host: host.unwrap_or(index),
        }
    }

    fn end(&mut self, pod: &Pod) {
        match self.rng.random::<f64>() < self.settings.without_goodbye {
            true => pod.agent.abort(),
            false => pod.agent.ask_to_stop(),
        }
    }
}
