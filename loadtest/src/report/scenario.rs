//! The report of a scenario, for a terminal and as a self-contained page.

use std::fmt::Write;

use comfy_table::{Table, presets::UTF8_BORDERS_ONLY};

use super::chart::{Chart, Line};
use super::html::{STYLE, escaped};
use super::us;
use crate::scenario::monitor::{Reading, Source};
use crate::scenario::verdict::{Check, Limit, Quantiles, Verdict};
use crate::scenario::{Counts, Distribution, Plan, Region, Results, Scenario, Step};

const CHECK_COLUMNS: [&str; 4] = ["Check", "Value", "Limit", "Result"];
const MIB: f64 = 1024.0 * 1024.0;
/// A worker that ends a step later than this is short of CPU.
const LATE_MS: u64 = 1000;

pub fn text(results: &Results, verdict: &Verdict) -> String {
    let mut table = Table::new();
    table.load_style(UTF8_BORDERS_ONLY);
    table.set_header(CHECK_COLUMNS);
    table.add_rows(verdict.checks.iter().map(check_row));
    let mut lines = vec![table.to_string()];
    lines.extend(
        headlines(verdict)
            .iter()
            .map(|(name, value)| format!("{name}: {value}")),
    );
    lines.extend(notes(results, verdict));
    lines.push(format!(
        "{}: {}",
        results.plan.scenario.name(),
        outcome(verdict.passed)
    ));
    lines.join("\n")
}

pub fn html(results: &Results, verdict: &Verdict) -> String {
    let plan = &results.plan;
    let (name, class) = (
        plan.scenario.name(),
        if verdict.passed { "pass" } else { "fail" },
    );
    let mut page = format!(
        "<!doctype html><html lang=en><meta charset=utf-8><meta name=viewport content=\"width=device-width\">\
         <title>Muster load test: {name}</title><style>{STYLE}</style><main>\
         <h1>Scenario {name}: <span class={class}>{}</span></h1><p>{}</p><div class=tiles>",
        outcome(verdict.passed),
        escaped(&description(results)),
    );
    for (name, value) in headlines(verdict) {
        let _ = write!(page, "<section><b>{value}</b><span>{name}</span></section>");
    }
    page.push_str("</div>");
    let checks = verdict
        .checks
        .iter()
        .map(|check| (check.passed == Some(false), check_row(check)));
    table(
        &mut page,
        "Verdict",
        CHECK_COLUMNS,
        checks,
        &notes(results, verdict),
    );
    traffic_table(&mut page, results);
    process_table(&mut page, results);
    let chart = Chart {
        seconds: seconds(plan.total_ms()),
        marks: marks(plan),
    };
    fleet_charts(&mut page, &chart, results);
    process_charts(&mut page, &chart, &results.sources);
    for line in &results.command_lines {
        let _ = write!(page, "<p><code>{}</code></p>", escaped(line));
    }
    page + "</main></html>"
}

fn outcome(passed: bool) -> &'static str {
    if passed { "passed" } else { "FAILED" }
}

fn description(results: &Results) -> String {
    let plan = &results.plan;
    let lost = match &plan.scenario {
        Scenario::RegionLoss { region, .. } => format!(" Lost region: {region}."),
        _ => String::new(),
    };
    format!(
        "{} agents, transport {}, interval {}. Measured for {} after a warm-up of {}. Shards: {}. Processes: {}.{lost}",
        grouped(plan.agents),
        plan.transport,
        ms(plan.interval_ms),
        ms(plan.duration_ms),
        ms(plan.warm_up_ms()),
        plan.shards,
        results
            .sources
            .iter()
            .filter(|source| source.generator)
            .count(),
    )
}

fn headlines(verdict: &Verdict) -> Vec<(&'static str, String)> {
    let figures = [
        (
            "check-ins per second",
            Some(grouped(verdict.check_ins_per_second.round() as u64)),
        ),
        (
            "latency p50",
            verdict.latency_us.map(|latency| us(latency.p50)),
        ),
        (
            "latency p99",
            verdict.latency_us.map(|latency| us(latency.p99)),
        ),
        (
            "last agent converged",
            verdict.convergence_ms.map(|times| ms(times.max)),
        ),
        (
            "last agent recovered",
            verdict.recovery_ms.map(|times| ms(times.max)),
        ),
    ];
    figures
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)))
        .collect()
}

fn notes(results: &Results, verdict: &Verdict) -> Vec<String> {
    let all = results.sum(|_| true);
    let mut notes = Vec::new();
    if results.interrupted {
        notes.push("The run was interrupted.".to_owned());
    }
    for command in &results.commands {
        notes.extend(
            command
                .error
                .iter()
                .map(|error| format!("{} failed: {error}.", command.option)),
        );
    }
    if all.failed > 0 {
        notes.push(format!(
            "Agents that reported their offer as failed: {}.",
            grouped(all.failed)
        ));
    }
    if results.plan.scenario == Scenario::Churn {
        notes.push(format!("Pods that ended: {}.", grouped(all.pods_ended)));
    }
    if verdict
        .checks
        .iter()
        .any(|check| check.name == "lost" && check.value.is_none())
    {
        notes.push("To count lost agents, give --metrics the URL of a server or node; gateways do not count them.".to_owned());
    }
    for source in results
        .sources
        .iter()
        .filter(|source| source.failed_readings > 0)
    {
        notes.push(format!(
            "Failed readings of {}: {}.",
            source.name, source.failed_readings
        ));
    }
    let late_ms = all.measured(&results.plan).late_ms;
    if late_ms > LATE_MS {
        notes.push(format!(
            "The load generator fell {} behind, which inflates latencies. Give it more cores or machines.",
            ms(late_ms)
        ));
    }
    notes
}

fn check_row(check: &Check) -> [String; 4] {
    let show = match check.name.rsplit('_').next() {
        Some("ms") => ms,
        Some("us") => us,
        _ => grouped,
    };
    let limit = match check.limit {
        Limit::AtMost(limit) => format!("at most {}", show(limit)),
        Limit::AtLeast(limit) => format!("at least {}", show(limit)),
    };
    let result = check.passed.map_or("not measured", outcome);
    [
        check.description.to_owned(),
        or_dash(check.value.map(show)),
        limit,
        result.to_owned(),
    ]
}

fn traffic_table(page: &mut String, results: &Results) {
    let row = |name: &str, span: Step| {
        let (counts, latency) = (span.counts, Quantiles::of(&span.latency_us));
        let cells = [
            name.to_owned(),
            grouped(counts.check_ins),
            or_dash(latency.map(|latency| us(latency.p50))),
            or_dash(latency.map(|latency| us(latency.p99))),
            or_dash(latency.map(|latency| us(latency.max))),
            grouped(counts.full_state_requests),
            grouped(counts.network_errors),
            grouped(counts.shed),
            grouped(counts.rejected),
        ];
        (false, cells)
    };
    let (plan, all) = (&results.plan, results.sum(|_| true));
    let mut rows = vec![
        row("Warm-up", all.warm_up(plan)),
        row("Measurement", all.measured(plan)),
    ];
    if results.regions.len() > 1 {
        rows.extend(
            results
                .regions
                .iter()
                .map(|(name, region)| row(&format!("in {name}"), region.measured(plan))),
        );
    }
    let columns = [
        "",
        "Check-ins",
        "p50",
        "p99",
        "Max",
        "Full state",
        "Network errors",
        "Shed",
        "Rejected",
    ];
    table(page, "Traffic", columns, rows.into_iter(), &[]);
}

fn process_table(page: &mut String, results: &Results) {
    let start_ms = results.plan.warm_up_ms();
    let rows = results.sources.iter().filter_map(|source| {
        let measured = source.cores().filter(|(from_ms, ..)| *from_ms >= start_ms);
        let peak = measured.map(|(.., cores)| cores).reduce(f64::max);
        let [mean, peak] = [source.mean_cores_since(start_ms), peak]
            .map(|cores| or_dash(cores.map(|cores| format!("{cores:.2}"))));
        let memory = format!(
            "{} MiB",
            grouped((source.peak_resident_bytes()? / MIB).round() as u64)
        );
        Some((false, [source.name.clone(), mean, peak, memory]))
    });
    let note = ["CPU covers the measurement; memory covers the whole run.".to_owned()];
    table(
        page,
        "Processes",
        ["", "Mean cores", "Peak cores", "Peak memory"],
        rows,
        &note,
    );
}

/// Each row comes with whether it shows a failure.
fn table<const N: usize>(
    page: &mut String,
    title: &str,
    columns: [&str; N],
    rows: impl Iterator<Item = (bool, [String; N])>,
    notes: &[String],
) {
    let _ = write!(
        page,
        "<section><h2>{title}</h2><table><tr><th>{}",
        columns.join("<th>")
    );
    for (failed, cells) in rows {
        let class = if failed { " class=fail" } else { "" };
        let _ = write!(
            page,
            "<tr{class}><td>{}",
            cells.map(|cell| escaped(&cell)).join("<td>")
        );
    }
    page.push_str("</table>");
    for note in notes {
        let _ = write!(page, "<p>{}</p>", escaped(note));
    }
    page.push_str("</section>");
}

fn marks(plan: &Plan) -> Vec<(f64, &'static str)> {
    let start = match plan.scenario {
        Scenario::ReconnectStorm { .. } | Scenario::RegionLoss { .. } => "outage starts",
        _ => "measurement starts",
    };
    let end = plan
        .scenario
        .outage_ms()
        .map(|outage_ms| (seconds(plan.warm_up_ms() + outage_ms), "outage ends"));
    std::iter::once((seconds(plan.warm_up_ms()), start))
        .chain(end)
        .collect()
}

fn fleet_charts(page: &mut String, chart: &Chart, results: &Results) {
    let all = results.sum(|_| true);
    let by_region = |line: fn(&str, &Region) -> Line| -> Vec<Line> {
        results
            .regions
            .iter()
            .map(|(name, region)| line(name, region))
            .collect()
    };
    if let Scenario::Rollout { .. } = results.plan.scenario {
        let so_far = |name: &str, times: &Distribution| {
            let count = |step: &Step| {
                step.end_ms
                    .checked_sub(results.plan.warm_up_ms())
                    .map_or(0, |ms| times.count_up_to(ms))
            };
            gauge(name, &all, |step| Some(count(step) as f64))
        };
        let mut lines = vec![
            so_far("offered", &all.offered_ms),
            so_far("applied", &all.converged_ms),
        ];
        if results.regions.len() > 1 {
            let regions = results.regions.iter();
            lines.extend(
                regions.map(|(name, region)| {
                    so_far(&format!("applied in {name}"), &region.converged_ms)
                }),
            );
        }
        chart.linear(page, "Rollout progress in agents", &lines);
    }
    let connected =
        by_region(|name, region| gauge(name, region, |step| Some(step.connected as f64)));
    chart.linear(page, "Connected agents", &connected);
    let check_ins = by_region(|name, region| rate(name, region, |counts| counts.check_ins));
    chart.linear(page, "Check-ins per second", &check_ins);
    let latency = [("p50", 0.5), ("p99", 0.99), ("max", 1.0)].map(|(name, quantile)| {
        gauge(name, &all, |step| {
            Some(step.latency_us.quantile(quantile)? as f64 / 1e3)
        })
    });
    chart.logarithmic(page, "Latency in milliseconds", &latency);
    if all.steps.iter().any(|step| step.counts.errors() > 0) {
        let errors = [
            rate("network errors", &all, |counts| counts.network_errors),
            rate("shed", &all, |counts| counts.shed),
            rate("rejected", &all, |counts| counts.rejected),
        ];
        chart.linear(page, "Errors per second", &errors);
    }
}

fn process_charts(page: &mut String, chart: &Chart, sources: &[Source]) {
    let readings = |source: &Source, of: fn(&Reading) -> Option<f64>| {
        let points = source
            .readings
            .iter()
            .filter_map(|reading| Some((seconds(reading.at_ms), of(reading)?)));
        Line::new(&source.name, points)
    };
    let lost: Vec<Line> = sources
        .iter()
        .map(|source| readings(source, |reading| reading.lost_agents))
        .collect();
    chart.linear(page, "Agents that the server counts as lost", &lost);
    for (generator, title) in [(false, "Server"), (true, "Load generator")] {
        let (mut cpu, mut memory) = (Vec::new(), Vec::new());
        for source in sources
            .iter()
            .filter(|source| source.generator == generator)
        {
            cpu.push(Line::new(
                &source.name,
                source
                    .cores()
                    .map(|(_, to_ms, cores)| (seconds(to_ms), cores)),
            ));
            memory.push(readings(source, |reading| {
                Some(reading.resident_bytes? / MIB)
            }));
        }
        chart.linear(page, &format!("{title} CPU in cores"), &cpu);
        chart.linear(page, &format!("{title} memory in MiB"), &memory);
    }
}

fn gauge(name: &str, region: &Region, of: impl Fn(&Step) -> Option<f64>) -> Line {
    Line::new(
        name,
        region
            .steps
            .iter()
            .filter_map(|step| Some((seconds(step.end_ms), of(step)?))),
    )
}

fn rate(name: &str, region: &Region, of: fn(Counts) -> u64) -> Line {
    let mut start_ms = 0;
    let point = |step: &Step| {
        let length_ms = step
            .end_ms
            .saturating_sub(std::mem::replace(&mut start_ms, step.end_ms));
        (
            seconds(step.end_ms),
            of(step.counts) as f64 / seconds(length_ms.max(1)),
        )
    };
    Line::new(name, region.steps.iter().map(point))
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1e3
}

fn ms(ms: u64) -> String {
    format!("{} s", (ms as f64 / 10.0).round() / 100.0)
}

fn grouped(number: u64) -> String {
    indicatif::HumanCount(number).to_string()
}

fn or_dash(text: Option<String>) -> String {
    text.unwrap_or_else(|| "-".to_owned())
}
