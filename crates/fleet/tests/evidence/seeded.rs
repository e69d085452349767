//! Whole rollouts over simulated collectors. `--nocapture` prints the figures.
//!
//! Rates span four orders of magnitude, with bursts, lulls, idle hosts, filters, a second exporter, backend hiccups and
//! outages of the whole backend. Beside their logs, collectors can have sparse or bursty traces, metrics that are scraped seldom,
//! and an exporter that gets only the logs of incidents. Every revision adds a processor, and a third change the receivers.

use fleet::evidence::{CONTROL_MAX, Wave, flow, resources};
use fleet::rollout::CheckResult;
use fleet::usage::components::Signal;
use serde_json::json;

use super::MINUTE;
use super::collector::{Reporter, exporter};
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
    SecondExporterSilent,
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
    last_ms: u64,
    reporter: Reporter,
    /// Traces and the logs of incidents.
    irregular: [Irregular; 2],
    /// Minutes between two scrapes; 0: it has no metrics.
    scrape: u64,
}

/// A stream that is on or off in each minute.
struct Irregular {
    random: Random,
    records: f64,
    /// The mean minutes for which it stays off, and on.
    spells: [u64; 2],
    is_on: bool,
}

impl Irregular {
    /// Absent, sparse or bursty.
    fn new(mut random: Random) -> Self {
        let (records, spells) = match random.below(3) {
            0 => (0.0, [1, 1]),
            1 => (between(&mut random, 1.0, 30.0), [2, 2]),
            _ => (between(&mut random, 100.0, 20_000.0), [5, 3]),
        };
        Irregular {
            random,
            records,
            spells,
            is_on: false,
        }
    }

    fn minute(&mut self) -> u64 {
        self.is_on ^= self.random.one_in(self.spells[usize::from(self.is_on)]);
        u64::from(self.is_on) * (self.records * between(&mut self.random, 0.2, 1.8)) as u64
    }
}

fn between(random: &mut Random, low: f64, high: f64) -> f64 {
    low + (high - low) * random.below(1_000_000) as f64 / 1e6
}

/// The config before the rollout, or with its fault.
fn config(edit: Option<(Fault, bool)>) -> serde_json::Value {
    let (fault, has_new_receivers) = edit.unwrap_or((Fault::None, false));
    let main = match edit {
        None => json!(["filter/noise"]),
        Some(_) => json!(["transform", "filter/noise"]),
    };
    let pipeline = |processors, exporter| json!({"receivers": ["otlp"], "processors": processors, "exporters": [exporter]});
    json!({
        "receivers": {"otlp": {"edition": has_new_receivers}},
        "processors": {
            "batch": {"timeout": "5s"},
            "filter/noise": {"edition": matches!(fault, Fault::DropsAll | Fault::DropsMost)},
            "filter/second": {"edition": fault == Fault::SecondExporterSilent},
        },
        "connectors": {"routing": {"default_pipelines": ["logs/first", "logs/second"]}},
        "service": {"pipelines": {
            "logs": pipeline(main, "routing"),
            "logs/first": {"receivers": ["routing"], "processors": ["batch"], "exporters": ["first"]},
            "logs/second": {"receivers": ["routing"], "processors": ["filter/second", "batch"], "exporters": ["second"]},
            "logs/incidents": pipeline(json!(["filter/incidents"]), "incidents"),
            "metrics": pipeline(json!([]), "other"),
            "traces": pipeline(json!([]), "other"),
        }},
    })
}

impl Collector {
    fn new(mut random: Random, keeps: f64, second: f64) -> Self {
        let rate = 10f64.powf(between(&mut random, -0.5, 3.5));
        let started_ms = 1 + random.below(MINUTE);
        let mut reporter = Reporter::default();
        reporter.start(started_ms, &config(None));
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
            last_ms: started_ms,
            reporter,
            irregular: [(); 2].map(|()| Irregular::new(Random::new(random.next()))),
            scrape: [0, 1, 5][random.below(3) as usize],
            random,
        }
    }

    fn restart(&mut self, now_ms: u64, fault: Fault, has_new_receivers: bool) {
        (self.last_ms, self.fault) = (now_ms, fault);
        (self.batched, self.queues) = (0.0, [0.0; 2]);
        self.reporter
            .start(now_ms, &config(Some((fault, has_new_receivers))));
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
        let second = if self.fault == Fault::SecondExporterSilent {
            0.0
        } else {
            self.second
        };
        self.reporter
            .process("transform", Signal::Logs, accepted as u64, accepted as u64);
        self.reporter
            .process("filter/noise", Signal::Logs, accepted as u64, kept as u64);
        self.reporter.process(
            "filter/second",
            Signal::Logs,
            kept as u64,
            (kept * second).round() as u64,
        );
        for (at, (id, share)) in [("first", 1.0), ("second", second)].into_iter().enumerate() {
            let queue = &mut self.queues[at];
            let waiting = *queue + leaving * share;
            let out = match (self.fault, at) {
                (Fault::Unreachable, _) | (Fault::SecondExporterUnreachable, 1) => 0.0,
                _ => (waiting * up).min(self.capacity * 60.0),
            };
            *queue = (waiting - out).min(self.queue_max);
            let passed = if self.fault == Fault::Rejected {
                0.0
            } else {
                out
            };
            self.reporter.send(
                exporter(id, Signal::Logs),
                passed.round() as u64,
                (waiting - *queue - passed).round() as u64,
                (*queue / self.queue_max.max(1.0)) as f32,
            );
        }
        let factor = |fault| if self.fault == fault { 3.0 } else { 1.0 };
        let queued = self.queues[0].max(self.queues[1]);
        let rss_mib = (80.0 + accepted / 1500.0 + queued / 20_000.0) * between(random, 0.85, 1.15);
        let totals = &mut self.reporter.totals;
        totals.cpu_seconds +=
            60.0 * (0.04 + accepted / 200_000.0) * between(random, 0.7, 1.3) * factor(Fault::Cpu);
        totals.rss_bytes = (rss_mib * factor(Fault::Memory) * 1_048_576.0) as u64;
        totals.queue_fill =
            (queued / self.queue_max + if random.one_in(4) { 0.002 } else { 0.0 }) as f32;
        self.reporter.accept("otlp", Signal::Logs, accepted as u64);
        self.other_signals(accepted as u64);
        self.reporter.export(MINUTE);
        self.last_ms += MINUTE;
    }

    fn other_signals(&mut self, logs: u64) {
        let [spans, incidents] = self.irregular.each_mut().map(Irregular::minute);
        let points = if (self.last_ms / MINUTE).checked_rem(self.scrape) == Some(0) {
            300
        } else {
            0
        };
        for (signal, records) in [(Signal::Traces, spans), (Signal::Metrics, points)] {
            self.reporter.accept("otlp", signal, records);
            self.reporter
                .send(exporter("other", signal), records, 0, 0.0);
        }
        let incidents = incidents.min(logs / 10);
        self.reporter
            .process("filter/incidents", Signal::Logs, logs, incidents);
        self.reporter
            .send(exporter("incidents", Signal::Logs), incidents, 0, 0.0);
    }
}

fn fleet(random: &mut Random, fault: Fault) -> Vec<Collector> {
    let size = 12 + random.below(30) as usize;
    let keeps = if random.one_in(3) {
        between(random, 0.1, 0.7)
    } else {
        1.0
    };
    let has_second = random.one_in(3)
        || matches!(
            fault,
            Fault::SecondExporterUnreachable | Fault::SecondExporterSilent
        );
    let second = if has_second {
        between(random, 0.3, 1.0)
    } else {
        0.0
    };
    (0..size)
        .map(|_| Collector::new(Random::new(random.next()), keeps, second))
        .collect()
}

/// Rolls a revision out with both checks. Returns the wave that stopped or paused it, from 1, and why.
fn roll_out(seed: u64, fault: Fault) -> Option<(usize, String)> {
    let mut random = Random::new(seed);
    let mut fleet = fleet(&mut random, fault);
    let size = fleet.len();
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
        let sample = |collectors: &[Collector]| {
            collectors
                .iter()
                .map(|c| c.reporter.sample(now_ms))
                .collect()
        };
        let wave = Wave {
            members: sample(&fleet[members.clone()]),
            control: sample(&fleet[control.clone()]),
            control_updated,
            interval_ms: Some(MINUTE),
            may_ask: true,
            ..Wave::default()
        };
        for collector in &mut fleet[members.clone()] {
            collector.restart(
                now_ms + random.below(STEP_MS),
                fault,
                seed.is_multiple_of(3),
            );
        }
        if let Some((passed, _)) = opened.last_mut() {
            passed.has_passed = true;
            passed.control.truncate(8);
        }
        opened.push((wave, members.chain(control).collect()));
        let (soaked_at_ms, mut undecided_ms) = (now_ms + STEP_MS + soak_minutes * MINUTE, 0);
        loop {
            now_ms += STEP_MS;
            fleet
                .iter_mut()
                .for_each(|collector| collector.run_until(now_ms, outage));
            let mut answers = vec![];
            for (wave, positions) in &mut opened {
                wave.now_ms = now_ms;
                let sampled = wave.members.iter_mut().chain(&mut wave.control);
                (sampled.zip(positions)).for_each(|(agent, at)| fleet[*at].reporter.read(agent));
                let report = flow(wave);
                if report.asks {
                    return Some((number, format!("asks: {}", report.summary)));
                }
                match wave.has_passed {
                    true => answers.extend((report.tally.failed > 0).then_some(report.answer)),
                    false => answers.extend([report.answer, resources(wave).answer]),
                }
            }
            match answers.iter().find(|it| matches!(it, CheckResult::Fail(_))) {
                Some(failure) => return Some((number, failure.to_string())),
                _ if answers.iter().all(|it| *it == CheckResult::Pass) => {
                    if now_ms >= soaked_at_ms {
                        break;
                    }
                }
                _ if undecided_ms >= 15 * MINUTE => {
                    return Some((number, format!("paused: {answers:?}")));
                }
                _ => undecided_ms += STEP_MS,
            }
        }
    }
    None
}

#[test]
fn at_most_one_in_a_thousand_harmless_rollouts_is_halted() {
    let halted = |seed| Some((seed, roll_out(seed, Fault::None)?));
    let halted: Vec<_> = seeds(HARMLESS).filter_map(halted).collect();
    let rollouts = seeds(HARMLESS).count();
    println!(
        "harmless: {} of {rollouts} halted, paused or asked",
        halted.len()
    );
    halted.iter().for_each(|it| println!("{it:?}"));
    assert!(halted.len() <= rollouts.div_ceil(1_000));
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
        Fault::SecondExporterSilent,
        Memory,
        Cpu,
    ] {
        let stops = (0..BROKEN).filter_map(|seed| roll_out(1_000_000 + seed, fault));
        let waves: Vec<usize> = stops
            .filter(|(_, why)| !why.starts_with("paused"))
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
