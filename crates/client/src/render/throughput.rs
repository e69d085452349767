//! The output of `muster flows --history`.

use itertools::Itertools;
use primitives::wording::{duration, percent, rate};
use proto::api;

use crate::render::Style;
use crate::render::table::table;
use crate::render::text::{clean, revision, timestamp};

/// Steps are merged to fit, except with `-o wide`.
const ROWS_MAX: u64 = 24;

/// A rate that lacks some agents ends in `+`, as in the table of flows.
pub fn sent(throughput: Option<&api::Throughput>) -> String {
    match throughput {
        None => "?".to_owned(),
        Some(it) if it.incomplete || it.measured_share < 1.0 => format!("{}+", rate(it.sent)),
        Some(it) => rate(it.sent),
    }
}

/// A destination only gets records, so it has no column of received ones.
pub fn history(history: &api::ThroughputHistory, is_destination: bool, style: &Style) -> String {
    let Some(first) = history.points.first() else {
        let period = duration(history.to_ms - history.from_ms);
        let mut text = format!(
            "nothing was measured in the last {period}. The history starts again when the server restarts or another node leads\n"
        );
        if is_destination {
            text += "`muster flows` shows the names of the destinations\n";
        }
        return text;
    };

    let step_ms = history.step_ms.max(1);
    let starts = history
        .rollouts
        .iter()
        .map(|it| it.started_ms / step_ms * step_ms);
    let from_ms = starts.fold(first.from_ms, u64::min);
    let steps = history.to_ms.saturating_sub(from_ms) / step_ms + 1;
    let row_ms = step_ms
        * if style.wide {
            1
        } else {
            steps.div_ceil(ROWS_MAX)
        };

    let starts = (from_ms..history.to_ms).step_by(row_ms as usize);
    let mut rows = Vec::from_iter(starts.map(|from_ms| row(history, from_ms..from_ms + row_ms)));
    // The last step may not have been sampled yet.
    rows.pop_if(|row| history.current && row[1] == "?" && row[5].is_empty());

    let mut headers = vec![
        "FROM",
        ">RECEIVED/S",
        ">SENT/S",
        ">FAILED/S",
        ">MEASURED",
        "ROLLOUTS STARTED",
    ];
    if is_destination {
        headers.remove(1);
        rows.iter_mut().for_each(|row| drop(row.remove(1)));
    }
    table(&headers, rows)
}

fn row(history: &api::ThroughputHistory, period: std::ops::Range<u64>) -> Vec<String> {
    let points = history
        .points
        .iter()
        .filter(|it| period.contains(&it.from_ms));
    let points = Vec::from_iter(points.filter_map(|it| it.throughput));
    let mean = |value: fn(&api::Throughput) -> f64, format: fn(f64) -> String| match points.len() {
        0 => "?".to_owned(),
        count => format(points.iter().map(value).sum::<f64>() / count as f64),
    };

    let measured = match points.iter().any(|it| it.incomplete) {
        true => "partly".to_owned(),
        false => mean(|it| it.measured_share, percent),
    };
    let started = history
        .rollouts
        .iter()
        .filter(|it| period.contains(&it.started_ms));
    let mut started = started.map(|it| format!("{} {}", clean(&it.family), revision(it.revision)));

    vec![
        timestamp(period.start),
        mean(|it| it.received, rate),
        mean(|it| it.sent, rate),
        mean(|it| it.failed, rate),
        measured,
        started.join(", "),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_without_a_point_is_not_a_zero() {
        let point = |from_ms, sent| api::ThroughputPoint {
            from_ms,
            throughput: Some(api::Throughput {
                sent,
                measured_share: 1.0,
                ..Default::default()
            }),
        };
        let marker = api::RolloutMarker {
            family: "logs".into(),
            revision: 2,
            started_ms: 15_000,
            ..Default::default()
        };
        let shown = api::ThroughputHistory {
            to_ms: 35_000,
            current: true,
            step_ms: 10_000,
            points: vec![point(0, 50.0), point(20_000, 0.0)],
            rollouts: vec![marker],
            ..Default::default()
        };

        let text = history(&shown, false, &Style::default());
        let rows = text
            .lines()
            .skip(1)
            .map(|it| Vec::from_iter(it.split_whitespace().skip(1)).join(" "));
        assert_eq!(
            Vec::from_iter(rows),
            ["0 50 0 100%", "? ? ? ? logs r2", "0 0 0 100%"]
        );
    }
}
