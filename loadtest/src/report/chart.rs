//! Line charts over time, as inline SVG.

use std::fmt::Write;

use super::html::escaped;

const WIDTH: f64 = 860.0;
const HEIGHT: f64 = 190.0;
const LEFT: f64 = 52.0;
const RIGHT: f64 = WIDTH - 24.0;
const TOP: f64 = 20.0;
const BOTTOM: f64 = HEIGHT - 24.0;
/// Variables of the page's style sheet. Further lines repeat them, dashed.
const COLORS: [&str; 8] = ["--a", "--b", "--c", "--d", "--e", "--f", "--g", "--h"];

/// The time axis that the charts of a page share.
pub struct Chart {
    pub seconds: f64,
    /// Moments to label, in seconds.
    pub marks: Vec<(f64, &'static str)>,
}

pub struct Line {
    name: String,
    /// Seconds and value.
    points: Vec<(f64, f64)>,
}

impl Line {
    pub fn new(name: &str, points: impl Iterator<Item = (f64, f64)>) -> Self {
        Line {
            name: name.to_owned(),
            points: points.collect(),
        }
    }
}

impl Chart {
    /// Draws nothing unless a line has two points.
    pub fn linear(&self, page: &mut String, title: &str, lines: &[Line]) {
        let top = values(lines).fold(0.0, f64::max);
        let top = if top > 0.0 { top } else { 1.0 };
        let step = round_up(top / 4.0);
        let steps = (top / step).ceil();
        let grid: Vec<f64> = (0..=steps as u32).map(|n| f64::from(n) * step).collect();
        self.draw(page, title, lines, &grid, |value| value / (steps * step));
    }

    /// For positive values that span orders of magnitude.
    pub fn logarithmic(&self, page: &mut String, title: &str, lines: &[Line]) {
        let exponents = || values(lines).filter(|value| *value > 0.0).map(f64::log10);
        let low = exponents().reduce(f64::min).unwrap_or(0.0).floor();
        let high = exponents().fold(low + 1.0, f64::max).ceil();
        let grid: Vec<f64> = (low as i32..=high as i32).map(|n| 10_f64.powi(n)).collect();
        let share = |value: f64| (value.log10() - low).max(0.0) / (high - low);
        self.draw(page, title, lines, &grid, share);
    }

    fn draw(
        &self,
        page: &mut String,
        title: &str,
        lines: &[Line],
        grid: &[f64],
        share: impl Fn(f64) -> f64,
    ) {
        let lines: Vec<&Line> = lines.iter().filter(|line| line.points.len() > 1).collect();
        if lines.is_empty() || self.seconds <= 0.0 {
            return;
        }
        let y = |value: f64| BOTTOM - (BOTTOM - TOP) * share(value);
        let _ = write!(
            page,
            "<section><h2>{title}</h2><svg viewBox=\"0 0 {WIDTH} {HEIGHT}\" role=img aria-label=\"{title}\">"
        );
        for &value in grid {
            let _ = write!(
                page,
                "<line x1={LEFT} x2={RIGHT} y1={0:.1} y2={0:.1} /><text x={1} y={2:.1} text-anchor=end>{3}</text>",
                y(value),
                LEFT - 6.0,
                y(value) + 4.0,
                label(value),
            );
        }
        self.time_axis(page);
        let mut legend = String::new();
        for (number, line) in lines.iter().enumerate() {
            let color = COLORS[number % COLORS.len()];
            let (dashes, symbol) = match number < COLORS.len() {
                true => ("none", "&#9632;"),
                false => ("6 4", "&#9633;"),
            };
            page.push_str("<polyline points=\"");
            for &(at, value) in &line.points {
                let _ = write!(page, "{:.1},{:.1} ", self.x(at), y(value));
            }
            let _ = write!(
                page,
                "\" style=\"stroke:var({color});stroke-dasharray:{dashes}\" />"
            );
            let _ = write!(
                legend,
                "<span style=\"color:var({color})\">{symbol} {}</span>",
                escaped(&line.name)
            );
        }
        let _ = write!(page, "</svg><div class=legend>{legend}</div></section>");
    }

    fn time_axis(&self, page: &mut String) {
        let step = round_up(self.seconds / 8.0);
        for at in (0..=(self.seconds / step) as u32).map(|n| f64::from(n) * step) {
            let _ = write!(
                page,
                "<text x={:.1} y={} text-anchor=middle>{} s</text>",
                self.x(at),
                HEIGHT - 6.0,
                label(at)
            );
        }
        for (number, (at, name)) in self.marks.iter().enumerate() {
            // Labels face away from each other, so that close marks stay legible.
            let anchor = if number + 1 < self.marks.len() {
                "end"
            } else {
                "start"
            };
            let _ = write!(
                page,
                "<line class=mark x1={0:.1} x2={0:.1} y1={TOP} y2={BOTTOM} /><text x={0:.1} y=12 text-anchor={anchor}>{name}</text>",
                self.x(*at),
            );
        }
    }

    fn x(&self, at: f64) -> f64 {
        LEFT + (RIGHT - LEFT) * (at / self.seconds).min(1.0)
    }
}

fn values(lines: &[Line]) -> impl Iterator<Item = f64> {
    lines
        .iter()
        .flat_map(|line| &line.points)
        .map(|point| point.1)
}

/// The next of 1, 2 and 5 times a power of ten.
fn round_up(value: f64) -> f64 {
    let power = 10_f64.powf(value.log10().floor());
    let factor = [1.0, 2.0, 5.0]
        .into_iter()
        .find(|factor| factor * power >= value);
    factor.unwrap_or(10.0) * power
}

fn label(value: f64) -> String {
    let (value, suffix) = match value {
        1e6.. => (value / 1e6, "M"),
        1e4.. => (value / 1e3, "k"),
        _ => (value, ""),
    };
    format!("{}{suffix}", (value * 1e4).round() / 1e4)
}
