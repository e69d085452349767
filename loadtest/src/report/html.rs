//! A run as one page without anything external: numbers, and charts as inline SVG.

use std::fmt::Write;

use super::RunResult;
use super::chart::{Chart, Line};
use crate::stats::Sample;

pub(super) const STYLE: &str = "
:root { color-scheme: light dark; --ink: #1c2430; --dim: #66707f; --line: #dfe3e9; --paper: #fff; --ground: #f5f6f8;
  --a: #2563c9; --b: #c2410c; --c: #15803d; --d: #7e3bc4; --e: #0e7f8f; --f: #a16207; --g: #be2a78; --h: #566072 }
@media (prefers-color-scheme: dark) { :root { --ink: #e6e9ee; --dim: #98a2b3; --line: #313a47; --paper: #1a212b;
  --ground: #11161d; --a: #7aa8f5; --b: #f59e6b; --c: #6fcf97; --d: #c39bf5; --e: #5ccbdb; --f: #e3c15c;
  --g: #f28ac0; --h: #aab3c2 } }
body { font: 15px/1.5 system-ui, sans-serif; color: var(--ink); background: var(--ground); margin: 0 }
main { max-width: 920px; margin: 0 auto; padding: 32px 20px 60px }
h1 { font-size: 24px; margin: 0 0 4px } h2 { font-size: 16px; margin: 0 0 10px } p { color: var(--dim); margin: 0 0 20px }
section { background: var(--paper); border: 1px solid var(--line); border-radius: 8px; padding: 18px 20px; margin: 0 0 18px }
.tiles { display: grid; grid-template-columns: repeat(auto-fit, minmax(180px, 1fr)); gap: 14px; margin: 0 0 18px }
.tiles section { margin: 0 } .tiles b { display: block; font-size: 26px; font-variant-numeric: tabular-nums }
.tiles span, text { color: var(--dim); fill: var(--dim); font-size: 12px }
table { border-collapse: collapse; width: 100% } td { border-top: 1px solid var(--line); padding: 6px 0 }
tr:first-child td { border: 0 } td + td { text-align: right; font-variant-numeric: tabular-nums }
code { font: 13px ui-monospace, monospace; overflow-wrap: anywhere } svg { width: 100%; height: auto; display: block }
polyline { fill: none; stroke-width: 2; stroke-linejoin: round } line { stroke: var(--line) }
line.mark { stroke: var(--dim); stroke-dasharray: 3 4 } .legend { display: flex; flex-wrap: wrap; gap: 0 18px; font-size: 13px }
th { font-size: 12px; font-weight: 500; color: var(--dim); text-align: left; padding: 0 0 4px } th + th { text-align: right }
td + td, th + th { padding-left: 14px } section:has(table) { overflow-x: auto } section p { margin: 10px 0 0; font-size: 13px }
.pass { color: var(--c) } .fail { color: var(--b); font-weight: 600 }
";

/// The whole page.
pub fn html(result: &RunResult) -> String {
    let mut page = String::with_capacity(16 << 10);
    let _ = write!(
        page,
        "<!doctype html><html lang=en><meta charset=utf-8><meta name=viewport content=\"width=device-width\">\
         <title>Muster load test</title><style>{STYLE}</style><main><h1>Load test</h1>\
         <p>{} agents against {} for {:.0} s{}, seed {}</p>",
        result.totals.agents,
        escaped(&result.servers.join(", ")),
        result.seconds,
        if result.interrupted {
            ", ended early"
        } else {
            ""
        },
        result.seed,
    );
    tiles(&mut page, result);
    charts(&mut page, &result.samples);
    table(
        &mut page,
        "Totals",
        result
            .rows()
            .into_iter()
            .map(|(what, value)| (escaped(what), value)),
    );
    let hashes = result.offers_per_hash.iter();
    table(
        &mut page,
        "Offers per config",
        hashes.map(|(hash, n)| (format!("<code>{hash}</code>"), n.to_string())),
    );
    table(
        &mut page,
        "Agents per role",
        result
            .roles
            .iter()
            .map(|(role, n)| (escaped(role), n.to_string())),
    );
    let _ = write!(
        page,
        "<p><code>{}</code></p></main></html>",
        escaped(&result.command)
    );
    page
}

fn charts(page: &mut String, samples: &[Sample]) {
    let line = |name: &str, of: fn(&Sample) -> f64| {
        Line::new(
            name,
            samples.iter().map(|sample| (sample.at_seconds, of(sample))),
        )
    };
    let chart = Chart {
        seconds: samples.last().map_or(0.0, |sample| sample.at_seconds),
        marks: Vec::new(),
    };
    chart.linear(
        page,
        "Check-ins per second",
        &[line("check-ins", |s| s.check_ins_per_second)],
    );
    let latency = [
        line("p50", |s| s.p50_us as f64 / 1e3),
        line("p99", |s| s.p99_us as f64 / 1e3),
    ];
    chart.linear(page, "Latency in milliseconds", &latency);
    chart.linear(
        page,
        "Connected agents",
        &[line("connected", |s| s.connected as f64)],
    );
    let counts = [
        line("offers", |s| s.offers as f64),
        line("errors", |s| s.errors as f64),
    ];
    chart.linear(page, "Offers and errors so far", &counts);
}

fn tiles(page: &mut String, result: &RunResult) {
    let totals = &result.totals;
    page.push_str("<div class=tiles>");
    for (name, value) in [
        (
            "check-ins per second",
            format!("{:.0}", result.check_ins_per_second),
        ),
        ("latency p99", super::us(totals.p99_us)),
        (
            "full state asked for",
            totals.full_state_requests.to_string(),
        ),
        (
            "errors",
            (totals.network_errors + totals.discarded + totals.error_responses).to_string(),
        ),
    ] {
        let _ = write!(page, "<section><b>{value}</b><span>{name}</span></section>");
    }
    page.push_str("</div>");
}

fn table(page: &mut String, title: &str, rows: impl Iterator<Item = (String, String)>) {
    let mut rows = rows.peekable();
    if rows.peek().is_none() {
        return;
    }
    let _ = write!(page, "<section><h2>{title}</h2><table>");
    for (what, value) in rows {
        let _ = write!(page, "<tr><td>{what}<td>{}", escaped(&value));
    }
    page.push_str("</table></section>");
}

pub(super) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result(samples: usize) -> RunResult {
        let sample = |at| Sample {
            at_seconds: at as f64,
            check_ins_per_second: 10.0 * at as f64,
            ..Sample::default()
        };
        RunResult {
            command: "run <b>".to_owned(),
            servers: vec!["http://127.0.0.1:4320".to_owned()],
            seed: 1,
            seconds: 3.0,
            roles: [("gateway".to_owned(), 2)].into(),
            interrupted: false,
            check_ins_per_second: 10.0,
            totals: crate::stats::Snapshot::default(),
            offers_per_hash: [("ab".to_owned(), 2)].into(),
            repeated_offers: 0,
            samples: (0..samples).map(sample).collect(),
            churn: Default::default(),
        }
    }

    #[test]
    fn the_page_is_self_contained_and_escaped() {
        let page = html(&result(4));
        assert!(page.contains("<polyline") && page.contains("run &lt;b&gt;"));
        assert!(!page.contains("src=") && !page.contains("href=") && !page.contains("url("));
    }

    #[test]
    fn a_run_without_samples_has_no_chart() {
        assert!(!html(&result(1)).contains("<svg"));
    }
}
