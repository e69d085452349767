use super::*;

const MIB: f64 = 1024.0 * 1024.0;

/// SplitMix64.
struct Random(u64);

impl Random {
    fn unit(&mut self) -> f64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((z ^ (z >> 31)) >> 11) as f64 / (1u64 << 53) as f64
    }

    fn between(&mut self, low: f64, high: f64) -> f64 {
        low + (high - low) * self.unit()
    }

    /// Log-normal with median 1.
    fn factor(&mut self, sigma: f64) -> f64 {
        let radius = (-2.0 * (1.0 - self.unit()).ln()).sqrt();
        (sigma * radius * (std::f64::consts::TAU * self.unit()).cos()).exp()
    }
}

/// One role of a simulated fleet, with the resource that was tripled on 3% of its agents.
///
/// Typical loads span a factor of 100, a tenth of the agents are idle, and one interval in ten is a burst of up to 10×.
/// CPU grows slightly slower than load. Memory follows bursts with a lag, in a sawtooth. `spread` is how much healthy
/// hosts differ at equal load.
fn role(random: &mut Random, size: usize, spread: f64) -> Vec<(Profile, Option<Resource>)> {
    let typical_load = 300.0 * random.factor(1.0);
    let (idle_cpu, item_cpu) = (random.between(0.003, 0.02), random.between(2e-5, 2e-4));
    let (idle_rss, item_rss) = (random.between(50.0, 200.0), random.between(0.005, 0.08));
    let agent = |_| {
        let idle = random.unit() < 0.1;
        let usual = typical_load * random.factor(1.2) * f64::from(!idle);
        let planted = match random.unit() {
            chance if chance < 0.015 => Some(Resource::Cpu),
            chance if chance < 0.03 => Some(Resource::Memory),
            _ => None,
        };
        let [cpu, rss] = [Resource::Cpu, Resource::Memory].map(|resource| {
            random.factor(spread) * if planted == Some(resource) { 3.0 } else { 1.0 }
        });
        let mut held = usual;
        let intervals = (1..=8).map(|minute| {
            let burst = (random.unit() < 0.1).then(|| random.between(2.0, 10.0));
            let load = usual * random.factor(0.3) * burst.unwrap_or(1.0);
            held = load.max(held * 0.7);
            let rss = rss * (idle_rss + item_rss * held) * random.between(0.85, 1.15);
            Usage {
                from_ms: minute * 60_000,
                to_ms: (minute + 1) * 60_000,
                accepted: load,
                cpu_cores: cpu * (idle_cpu + item_cpu * load.powf(0.9)) * random.factor(0.2),
                rss_bytes: (rss * MIB) as u64,
                ..Usage::default()
            }
        });
        (Profile::of(intervals).unwrap(), planted)
    };
    (0..size).map(agent).collect()
}

/// The share of planted outliers that are found, and the share of other agents that are reported.
fn accuracy(spread: f64) -> (f64, f64) {
    let (mut planted, mut found, mut healthy, mut accused) = (0, 0, 0, 0);
    for seed in 0..20 {
        let mut random = Random(seed);
        for size in [12, 50, 400, 2000] {
            let (profiles, truth): (Vec<_>, Vec<_>) =
                role(&mut random, size, spread).into_iter().unzip();
            let findings = find(&profiles);
            for (agent, truth) in truth.into_iter().enumerate() {
                let mut own = findings.iter().filter(|(at, _)| *at == agent);
                if let Some(resource) = truth {
                    planted += 1;
                    found += u32::from(own.any(|(_, finding)| finding.resource == resource));
                } else {
                    healthy += 1;
                    accused += u32::from(own.next().is_some());
                }
            }
        }
    }
    let share = |part: u32, whole: u32| f64::from(part) / f64::from(whole);
    let (recall, false_rate) = (share(found, planted), share(accused, healthy));
    println!(
        "spread {spread}: found {found} of {planted} planted ({:.1}%), reported {accused} of {healthy} others ({:.2}%)",
        recall * 100.0,
        false_rate * 100.0
    );
    (recall, false_rate)
}

#[test]
fn planted_outliers_are_found_in_simulated_fleets() {
    for spread in [0.1, 0.15, 0.2] {
        let (recall, false_rate) = accuracy(spread);
        assert!(recall >= 0.95 && false_rate <= 0.005);
    }
}

#[test]
fn very_unequal_hosts_hide_outliers_but_cause_no_more_false_ones() {
    for spread in [0.3, 0.5] {
        assert!(accuracy(spread).1 <= 0.005);
    }
}

fn steady(throughput: f64, rss_mib: f64) -> Profile {
    Profile {
        throughput,
        cpu_cores: 0.01 + throughput * 1e-4,
        rss_bytes: rss_mib * MIB,
    }
}

#[test]
fn a_finding_explains_itself() {
    let mut group = vec![steady(100.0, 100.0); 9];
    group[4] = steady(100.0, 620.0);
    let [(4, finding)] = find(&group)[..] else {
        panic!("{:?}", find(&group));
    };
    let expected = "6.2× the memory of 8 peers at similar load";
    assert_eq!(finding.explanation(), expected);
    assert_eq!(find(&group[..GROUP_MIN - 1]), []);
}

#[test]
fn the_one_busy_agent_of_a_quiet_group_is_no_outlier() {
    for quiet in [0.0, 100.0] {
        let mut group = vec![steady(quiet, 100.0); 30];
        group.push(steady(20_000.0, 900.0));
        assert_eq!(find(&group), []);
    }
}

#[test]
fn a_profile_needs_three_intervals_after_the_start() {
    let intervals = |count: u64| {
        (0..count).map(|n| Usage {
            from_ms: n * 1000,
            to_ms: (n + 1) * 1000,
            cpu_cores: if n == 0 { 2.0 } else { 0.5 },
            ..Usage::default()
        })
    };
    assert_eq!(Profile::of(intervals(3)), None);
    assert_eq!(Profile::of(intervals(4)).unwrap().cpu_cores, 0.5);
}
