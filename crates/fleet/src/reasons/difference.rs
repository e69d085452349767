//! Describes what a change has done to the flow of records.

use std::fmt;

use primitives::wording::{plural, rate};

use crate::evidence::{Difference, DifferenceKind};

/// For a comparison that has found no difference.
pub fn describe_unchanged(agents: u32) -> String {
    format!(
        "No clear change in volume on {}. Counts do not show a change of content",
        plural(agents.into(), "compared agent")
    )
}

/// A difference that stops a wave, in which `judged` members could have had it.
pub fn describe_finding(difference: &Difference, judged: u32) -> String {
    let judged = plural(judged.into(), "updated agent");
    format!("On {} of {judged}, {difference}", difference.agents)
}

/// Such as `31% fewer records`. `None` if it has changed by less than a tenth.
pub fn describe_change([before, after]: [f64; 2], unit: &str) -> Option<String> {
    let percent = ((after / before - 1.0).abs() * 100.0).round();
    let direction = if after < before { "fewer" } else { "more" };
    (before > 0.0 && percent >= 10.0).then(|| format!("{percent}% {direction} {unit}"))
}

/// Only the whole is `100%`, and only nothing is `0%`.
fn share(part: f64, whole: f64) -> String {
    match (part / whole * 100.0).abs() {
        percent if part == 0.0 || !percent.is_finite() => "0%".to_owned(),
        ..0.1 => "<0.1%".to_owned(),
        percent @ ..9.95 => format!("{percent:.1}%"),
        percent @ ..99.0 => format!("{percent:.0}%"),
        percent => format!("{}%", (percent * 10.0 + 1e-3).floor() / 10.0),
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Difference {
            name, destination, ..
        } = self;
        let records = format!("{}s", self.signal.noun());
        let [before, after] =
            [self.before, self.after].map(|it| rate(it.unwrap_or_default().abs()));

        match self.kind {
            DifferenceKind::Source => self.describe_source(f, &records),
            DifferenceKind::Reread => write!(
                f,
                "source {name} has read its files again from the beginning: about {}",
                plural(self.records, self.signal.noun())
            ),
            DifferenceKind::Filter => self.describe_filter(f, &records),
            DifferenceKind::Undelivered if name.is_empty() => {
                write!(
                    f,
                    "{after} of {} {records}/s reach no exporter",
                    rate(self.input[1])
                )?;
                match self.before.is_some_and(|it| it > 0.0) {
                    true => write!(f, " ({before}/s before)"),
                    false => Ok(()),
                }
            }
            DifferenceKind::Undelivered => {
                write!(f, "the {records} from {name} reach no exporter: {after}/s")
            }
            DifferenceKind::Repeated => write!(
                f,
                "{destination} gets the {records} from {name} more than once: {after}/s extra"
            ),
            DifferenceKind::Destination => self.describe_destination(f),
        }
    }
}

impl Difference {
    fn describe_source(&self, f: &mut fmt::Formatter<'_>, records: &str) -> fmt::Result {
        let name = &self.name;
        match (self.before.map(rate), self.after.map(rate)) {
            (Some(before), Some(after)) => {
                write!(f, "source {name}: {before} → {after} {records}/s")?
            }
            (Some(before), None) => {
                write!(f, "source {name} is removed: {before} → 0 {records}/s")?
            }
            (None, after) => write!(
                f,
                "source {name} is new: {} {records}/s",
                after.unwrap_or_default()
            )?,
        }
        if self.is_within_variation {
            f.write_str(", within its usual variation")?;
        }
        Ok(())
    }

    fn describe_filter(&self, f: &mut fmt::Formatter<'_>, records: &str) -> fmt::Result {
        let name = &self.name;
        let before = self.before.map(|it| share(it, self.input[0]));
        let Some(removed) = self.after else {
            return write!(
                f,
                "processor {name} is gone, which removed {} of its {records}",
                before.unwrap_or_default()
            );
        };

        let verb = if removed < 0.0 { "adds" } else { "removes" };
        let link = if removed < 0.0 { "to" } else { "of" };
        let (amount, input) = (rate(removed.abs()), rate(self.input[1]));
        write!(
            f,
            "processor {name} {verb} {amount} {link} {input} {records}/s ({}",
            share(removed, self.input[1])
        )?;
        if let Some(before) = before {
            write!(f, ", {before} before")?;
        }
        f.write_str(")")?;

        if !self.destination.is_empty() {
            write!(f, " on their way to {}", self.destination)?;
        }
        Ok(())
    }

    fn describe_destination(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [before, after] = [self.before, self.after].map(Option::unwrap_or_default);
        write!(
            f,
            "{} to {}: {} → {}/s",
            self.signal.name(),
            self.name,
            rate(before),
            rate(after)
        )?;

        let unit = if self.has_shared_bytes {
            "bytes of all signals"
        } else {
            "bytes"
        };
        let records = match (self.before, self.after) {
            (None, _) => Some("a new destination".to_owned()),
            (_, None) => Some("no longer a destination".to_owned()),
            _ => describe_change([before, after], "records"),
        };
        for part in records
            .into_iter()
            .chain(self.bytes.and_then(|it| describe_change(it, unit)))
        {
            write!(f, ", {part}")?;
        }

        // If the load has changed too, the rates alone hide what a route or a filter does.
        let shares = [before / self.input[0], after / self.input[1]];
        let is_comparable =
            self.before.is_some() && shares.iter().all(|it| it.is_normal() && *it <= 1.0);
        if is_comparable
            && describe_change(self.input, "").is_some()
            && describe_change(shares, "").is_some()
        {
            let (then, now) = (share(before, self.input[0]), share(after, self.input[1]));
            write!(f, " ({now} of the input, {then} before)")?;
        }
        Ok(())
    }
}
