//! Whole rollouts over simulated collectors. `--nocapture` prints the figures.
//!
//! Rates span four orders of magnitude, with bursts, lulls, idle hosts, filters, a second exporter, backend hiccups and
//! outages of the whole backend.

use fleet::evidence::{
    Agent, Baseline, CONTROL_MAX, Progress, Wave, flow, known_losses, resources,
};
use fleet::rollout::CheckResult;
use fleet::usage::Usage;
use fleet::usage::loss::{Activity, Losses};

use super::MINUTE;
use crate::random::Random;
use crate::seeds::seeds;

const HARMLESS: u64 = 300;
const BROKEN: u64 = 40;

/// Between two judgements.
const STEP_MS: u64 = 30_000;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    None,
    Rejected,
    Unreachable,
    SecondExporterUnreachable,
    DropsAll,
    DropsMost,
    Memory,
    Cpu,
}

struct Collector {
    random: Random,
    /// Items per second.
    rate: f64,
    keeps: f64,
    /// The share of the data that a second exporter gets.
    second: f64,
    /// What the exporter can send, and the items that its queue holds.
    capacity: f64,
    queue_max: f64,
    /// The factor on its rate, and for how many more intervals.
    burst: (f64, u64),
    hiccup: u64,
    batched: f64,
    queues: [f64; 2],
    fault: Fault,
    started_ms: u64,
    last_ms: u64,
    usage: Vec<Usage>,
    exporters: [Activity; 2],
    losses: Losses,
}

fn between(random: &mut Random, low: f64, high: f64) -> f64 {
    low + (high - low) * random.below(1_000_000) as f64 / 1e6
}

impl Collector {
    fn new(mut random: Random, keeps: f64, second: f64) -> Self {
        let rate = 10f64.powf(between(&mut random, -0.5, 3.5));
        let started_ms = random.below(MINUTE);
        Collector {
            rate: if random.one_in(10) { 0.0 } else { rate },
            keeps,
            second,
            capacity: rate * between(&mut random, 3.0, 12.0),
            queue_max: rate * between(&mut random, 200.0, 3000.0),
            burst: (1.0, 0),
            hiccup: 0,
            batched: 0.0,
            queues: [0.0; 2],
            fault: Fault::None,
            started_ms,
            last_ms: started_ms,
            exporters: Default::default(),
            losses: Losses::default(),
            usage: vec![],
            random,
        }
    }

    fn restart(&mut self, now_ms: u64, fault: Fault) {
        (self.started_ms, self.last_ms, self.fault) = (now_ms, now_ms, fault);
        (self.batched, self.queues) = (0.0, [0.0; 2]);
        self.exporters = Default::default();
    }

    fn run_until(&mut self, now_ms: u64, outage: (u64, u64)) {
        while self.last_ms + MINUTE <= now_ms {
            let down_ms = (self.last_ms + MINUTE)
                .min(outage.1)
                .saturating_sub(self.last_ms.max(outage.0));
            self.minute(1.0 - down_ms as f64 / MINUTE as f64);
        }
    }

    /// `up`: the share of this minute in which the backend works.
    fn minute(&mut self, mut up: f64) {
        let random = &mut self.random;
        self.burst = match (self.burst, random.below(100)) {
            ((factor, left @ 1..), _) => (factor, left - 1),
            (_, 0..6) => (between(random, 2.0, 10.0), random.below(4)),
            (_, 6..10) => (0.0, random.below(4)),
            _ => (1.0, 0),
        };
        self.hiccup = if random.one_in(200) {
            1 + random.below(2)
        } else {
            self.hiccup.saturating_sub(1)
        };
        if self.hiccup > 0 {
            up *= between(random, 0.0, 0.8);
        }
        let accepted = (self.rate * 60.0 * self.burst.0 * between(random, 0.5, 1.5)).round();
        let keeps = match self.fault {
            Fault::DropsAll => 0.0,
            Fault::DropsMost => self.keeps / 10.0,
            _ if self.keeps < 1.0 => self.keeps * between(random, 0.6, 1.4),
            _ => 1.0,
        };
        let kept = (accepted * keeps).round();
        let held = (kept * between(random, 0.0, 0.15)).round();
        let leaving = kept - held + std::mem::replace(&mut self.batched, held);
        for (exporter, share) in [1.0, self.second].into_iter().enumerate() {
            let queue = &mut self.queues[exporter];
            let waiting = *queue + leaving * share;
            let out = match (self.fault, exporter) {
                (Fault::Unreachable, _) | (Fault::SecondExporterUnreachable, 1) => 0.0,
                _ => (waiting * up).min(self.capacity * 60.0),
            };
            *queue = (waiting - out).min(self.queue_max);
            let passed = if self.fault == Fault::Rejected {
                0.0
            } else {
                out
            };
            self.exporters[exporter] = Activity {
                is_receiver: false,
                passed: passed / 60.0,
                failed: (waiting - out - *queue + (out - passed)) / 60.0,
                queue_fill: *queue / self.queue_max,
                has_worked: self.exporters[exporter].has_worked || passed > 0.0,
            };
        }
        let factor = |fault| if self.fault == fault { 3.0 } else { 1.0 };
        let queued = self.queues[0].max(self.queues[1]);
        let rss_mib = (80.0 + accepted / 1500.0 + queued / 20_000.0) * between(random, 0.85, 1.15);
        let is_stalled =
            |it: &&Activity| it.passed == 0.0 && (it.failed > 0.0 || it.queue_fill > 0.0);
        self.usage.push(Usage {
            started_ms: self.started_ms,
            from_ms: self.last_ms,
            to_ms: self.last_ms + MINUTE,
            cpu_cores: (0.04 + accepted / 200_000.0)
                * between(random, 0.7, 1.3)
                * factor(Fault::Cpu),
            rss_bytes: (rss_mib * factor(Fault::Memory) * 1_048_576.0) as u64,
            accepted: accepted / 60.0,
            refused: 0.0,
            sent: self.exporters.iter().map(|it| it.passed).sum(),
            failed: self.exporters.iter().map(|it| it.failed).sum(),
            stalled: self.exporters.iter().filter(is_stalled).count() as u32,
            queue_fill: queued / self.queue_max + if random.one_in(4) { 0.002 } else { 0.0 },
            ..Usage::default()
        });
        (self.losses).record(
            self.usage.last().expect("an interval"),
            (0..).zip(self.exporters),
        );
        self.usage.drain(..self.usage.len().saturating_sub(8));
        self.last_ms += MINUTE;
    }

    fn sampled(&self, now_ms: u64) -> Agent {
        Agent {
            uid: [0; 16],
            baseline: Baseline::of(&self.usage, self.started_ms, now_ms),
            progress: Progress::Pending,
            losses: None,
            known_losses: known_losses(&self.losses.current),
            usage: vec![],
        }
    }

    fn report(&self, agent: &mut Agent) {
        agent.progress = Progress::Running {
            offered_ms: self.started_ms,
            applied_ms: self.started_ms,
        };
        agent.usage.clone_from(&self.usage);
        agent.losses = Some(self.losses.clone());
    }
}

/// Rolls a revision out with both checks. Returns the wave that stopped or paused it, from 1, and why.
fn roll_out(seed: u64, fault: Fault) -> Option<(usize, String)> {
    let mut random = Random::new(seed);
    let size = 12 + random.below(30) as usize;
    let keeps = if random.one_in(3) {
        between(&mut random, 0.1, 0.7)
    } else {
        1.0
    };
    let has_second = random.one_in(3) || fault == Fault::SecondExporterUnreachable;
    let second = if has_second {
        between(&mut random, 0.3, 1.0)
    } else {
        0.0
    };
    let mut fleet: Vec<_> = (0..size)
        .map(|_| Collector::new(Random::new(random.next()), keeps, second))
        .collect();
    let mut now_ms = 12 * MINUTE;
    let outage_ms = now_ms + random.below(15 * MINUTE);
    let has_outage = fault == Fault::None && random.one_in(5);
    let outage = (
        outage_ms,
        outage_ms
            + if has_outage {
                (2 + random.below(7)) * MINUTE
            } else {
                0
            },
    );
    fleet
        .iter_mut()
        .for_each(|collector| collector.run_until(now_ms, outage));
    let ends = [0, 1, 4, size / 2, size];
    // Each wave that has opened, with the positions of its sampled agents.
    let mut opened: Vec<(Wave, Vec<usize>)> = vec![];
    for (number, soak_minutes) in (1..ends.len()).zip([1, 2, 5, 1]) {
        let members = ends[number - 1]..ends[number];
        let control_updated = members.end == size;
        let control = if control_updated {
            0..members.start
        } else {
            members.end..size
        };
        let control = control.start..control.end.min(control.start + CONTROL_MAX);
        let sample =
            |collectors: &[Collector]| collectors.iter().map(|c| c.sampled(now_ms)).collect();
        let wave = Wave {
            members: sample(&fleet[members.clone()]),
            control: sample(&fleet[control.clone()]),
            control_updated,
            interval_ms: Some(MINUTE),
            ..Wave::default()
        };
        for collector in &mut fleet[members.clone()] {
            collector.restart(now_ms + random.below(STEP_MS), fault);
        }
        if let Some((passed, _)) = opened.last_mut() {
            passed.has_passed = true;
            passed.control.truncate(8);
        }
        opened.push((wave, members.chain(control).collect()));
        let (mut soaked_ms, mut undecided_ms) = (0, 0);
        while soaked_ms < soak_minutes * MINUTE {
            now_ms += STEP_MS;
            fleet
                .iter_mut()
                .for_each(|collector| collector.run_until(now_ms, outage));
            let mut answers = vec![];
            for (wave, positions) in &mut opened {
                wave.now_ms = now_ms;
                let sampled = wave.members.iter_mut().chain(&mut wave.control);
                (sampled.zip(positions)).for_each(|(agent, at)| fleet[*at].report(agent));
                let report = flow(wave);
                match wave.has_passed {
                    true => answers.extend((report.tally.failed > 0).then_some(report.answer)),
                    false => answers.extend([report.answer, resources(wave).answer]),
                }
            }
            match answers.iter().find(|it| matches!(it, CheckResult::Fail(_))) {
                Some(failure) => return Some((number, failure.to_string())),
                _ if answers.iter().all(|it| *it == CheckResult::Pass) => soaked_ms += STEP_MS,
                _ if undecided_ms >= 15 * MINUTE => return Some((number, "paused".to_owned())),
                _ => undecided_ms += STEP_MS,
            }
        }
    }
    None
}

#[test]
fn at_most_one_in_a_hundred_harmless_rollouts_is_halted() {
    let halted = |seed| Some((seed, roll_out(seed, Fault::None)?));
    let halted: Vec<_> = seeds(HARMLESS).filter_map(halted).collect();
    let rollouts = seeds(HARMLESS).count();
    println!("harmless: {} of {rollouts} halted or paused", halted.len());
    halted.iter().for_each(|it| println!("{it:?}"));
    assert!(halted.len() * 100 <= rollouts);
}

#[test]
fn broken_rollouts_are_stopped_and_mostly_at_the_canary() {
    use Fault::{
        Cpu, DropsAll, DropsMost, Memory, Rejected, SecondExporterUnreachable, Unreachable,
    };
    for fault in [
        Rejected,
        Unreachable,
        SecondExporterUnreachable,
        DropsAll,
        DropsMost,
        Memory,
        Cpu,
    ] {
        let stops = (0..BROKEN).filter_map(|seed| roll_out(1_000_000 + seed, fault));
        let waves: Vec<usize> = stops
            .filter(|(_, why)| why != "paused")
            .map(|(wave, _)| wave)
            .collect();
        let by = |last| waves.iter().filter(|wave| **wave <= last).count() as u64;
        println!(
            "{fault:?}: {} of {BROKEN} stopped, {} at the canary, {} by wave 2",
            by(4),
            by(1),
            by(2)
        );
        assert_eq!(by(4), BROKEN, "{fault:?}");
        assert!(by(1) * 2 > BROKEN, "{fault:?}");
    }
}
