use super::*;

const START_MS: u64 = 1_800_000_000_000;

fn family(name: &str) -> Subject {
    Subject::new(Some(name), None)
}

fn sample(second: u64, rates: impl IntoIterator<Item = (Subject, f64)>) -> Sample {
    let totals = |sent| Totals {
        sent,
        agents: 2,
        measured: 2,
        ..Totals::default()
    };
    Sample {
        at_ms: START_MS + second * 1000,
        totals: rates
            .into_iter()
            .map(|(it, sent)| (it, totals(sent)))
            .collect(),
        is_incomplete: false,
    }
}

/// The second at which each point starts, and its rate.
fn read(history: &History, names: &[&str], resolution: Resolution) -> Vec<(u64, f32)> {
    let subjects = Vec::from_iter(names.iter().map(|it| family(it)));
    let points = history.read(
        &subjects,
        resolution,
        START_MS..START_MS + 2 * DAY.period_ms(),
    );
    let relative = |(ms, point): (u64, Point)| ((ms - START_MS) / 1000, point.sent);
    points.into_iter().map(relative).collect()
}

fn recorded(samples: &[(u64, f64)]) -> History {
    let mut history = History::default();
    for (second, sent) in samples {
        history.record(sample(*second, [(family("a"), *sent)]));
    }
    history
}

#[test]
fn a_sample_holds_until_the_next_but_not_through_an_outage() {
    let history = recorded(&[(10, 5.0), (30, 8.0), (200, 0.0)]);

    assert_eq!(
        read(&history, &["a"], HOUR),
        [(10, 5.0), (20, 5.0), (30, 8.0), (200, 0.0)]
    );
    assert_eq!(read(&history, &["a"], DAY), [(0, 4.5)]);
}

#[test]
fn agents_without_metrics_and_a_pause_leave_gaps() {
    let mut history = recorded(&[(10, 5.0)]);
    let mut unmeasured = sample(20, [(family("a"), 0.0)]);
    unmeasured
        .totals
        .values_mut()
        .for_each(|it| it.measured = 0);
    history.record(unmeasured);
    history.pause();
    history.record(sample(50, [(family("a"), 7.0)]));

    assert_eq!(read(&history, &["a"], HOUR), [(10, 5.0), (50, 7.0)]);
}

#[test]
fn old_points_do_not_return_when_the_ring_wraps_or_the_clock_goes_back() {
    let history = recorded(&[(10, 1.0), (20, 2.0), (3_630, 3.0)]);
    assert_eq!(read(&history, &["a"], HOUR), [(3_630, 3.0)]);
    assert_eq!(read(&history, &["a"], DAY), [(0, 1.5), (3_600, 3.0)]);

    let history = recorded(&[(10, 1.0), (86_710, 3.0)]);
    assert_eq!(read(&history, &["a"], DAY), [(86_700, 3.0)]);

    let history = recorded(&[(3_700, 1.0), (3_710, 1.0), (200, 2.0)]);
    assert_eq!(read(&history, &["a"], HOUR), [(200, 2.0)]);
}

#[test]
fn a_sum_of_families_says_when_one_is_missing() {
    let mut history = History::default();
    history.record(sample(
        10,
        [(family("a"), 1.0), (family("b"), 2.0), (family("c"), 4.0)],
    ));
    history.record(sample(20, [(family("a"), 1.0)]));

    let points = history.read(
        &[family("a"), family("b")],
        HOUR,
        START_MS..START_MS + 30_000,
    );
    let points = Vec::from_iter(points.iter().map(|(_, it)| (it.sent, it.measured_percent)));
    assert_eq!(points, [(3.0, 100), (1.0, 50)]);
}

#[test]
fn a_family_does_not_get_the_history_of_a_deleted_one() {
    let mut history = History::default();
    history.record(sample(
        10,
        ["kept", "deleted", "again"].map(|it| (family(it), 1.0)),
    ));

    assert!(!history.has_predecessor(&family("kept"), START_MS));
    assert!(history.has_predecessor(&family("again"), START_MS + 15_000));
    assert!(!history.has_predecessor(&family("new"), START_MS + 15_000));

    history.retain_families(|name| match name {
        "kept" => Some(START_MS),
        "again" => Some(START_MS + 15_000),
        _ => None,
    });
    assert_eq!(
        ["kept", "deleted", "again"].map(|it| history.has(&family(it))),
        [true, false, false]
    );
}

#[test]
fn a_flood_of_names_stays_below_50_mib_and_keeps_the_busiest() {
    let flood = |second: u64, round: u64| {
        let rates = (0..3_000).flat_map(|number| {
            let name = format!("{round}-{number}");
            let parts = [
                (Some(&*name), None),
                (None, Some(&*name)),
                (Some(&*name), Some(&*name)),
            ];
            parts
                .map(|(family, destination)| (Subject::new(family, destination), f64::from(number)))
        });
        sample(second, rates.chain([(Subject::default(), 1.0)]))
    };

    let mut history = History::default();
    history.record(flood(10, 1));
    assert!(history.has(&family("1-2999")) && !history.has(&family("1-0")));

    history.record(flood(20, 2));
    assert!(history.has(&family("2-2999")) && !history.has(&family("1-2999")));
    assert!(history.has(&Subject::default()));
    assert!(history.bytes() < 50 << 20, "{}", history.bytes());
}
