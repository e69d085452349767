//! Describes the metrics that a gate's checks rest on.

use super::count;
use crate::evidence::{Example, Mean, Report, Symptom, Tally};
use crate::usage::episodes::{Episode, Fault};
use primitives::wording::plural;

/// The sampled agents by result. Without `expects_samples`, the revision turns telemetry off.
pub fn describe_samples(tally: &Tally, expects_samples: bool) -> String {
    let no_samples = match expects_samples {
        true => "sent too few metrics after the update",
        false => "sent no metrics, as the revision turns telemetry off",
    };
    let groups = [
        (tally.passed, "passed"),
        (tally.failed, "got worse"),
        (tally.idle, "had no data to export"),
        (tally.pending + tally.collecting, "not measured yet"),
        (tally.no_baseline, "sent no metrics before the update"),
        (tally.no_samples, no_samples),
        (
            tally.was_losing,
            "could not deliver before the update either",
        ),
        (
            tally.unverifiable,
            "sent to a load balancer whose counters cannot show delivery",
        ),
    ];
    let groups = groups.into_iter().filter(|(agents, _)| *agents > 0);
    let groups = groups.map(|(agents, what)| format!("{} {what}", count(&agents.into())));
    groups
        .reduce(|all, next| format!("{all}, {next}"))
        .unwrap_or("No agent to measure".to_owned())
}

/// Why a wave with this many updated agents asks although nothing has failed.
pub fn describe_blindness(updated: u32) -> String {
    format!(
        "No metrics arrive from {}, so Muster cannot tell whether data still flows",
        plural(updated.into(), "updated agent")
    )
}

/// As [`describe_blindness`], in the rollout of a secret.
pub fn describe_untested_key(updated: u32) -> String {
    format!(
        "No backend is known to have accepted the new key from {}. The key may be wrong, the backend down, or the collector idle",
        plural(updated.into(), "updated agent")
    )
}

/// What happens to the data, and what the component does.
fn fault(loss: &Episode) -> (&'static str, String) {
    let (component, percent) = (loss.component(), (loss.share() * 100.0).ceil());
    let records = plural(loss.failed.round() as u64, "record");
    match loss.fault {
        Fault::Drops => (
            "lost",
            format!("{component} drops {percent}% of its data ({records})"),
        ),
        Fault::Overflows => (
            "lost",
            format!("{component} has a backlog and drops {percent}% of its data ({records})"),
        ),
        Fault::Refuses => (
            "refused",
            format!("{component} refuses {percent}% of its input"),
        ),
        Fault::Lags => (
            "delayed",
            format!("{component} sends less than it gets, and its queue keeps growing"),
        ),
        Fault::Stalls => (
            "stuck",
            format!("{component} has data and sends none of it"),
        ),
    }
}

/// How one of the `affected` agents loses data.
pub fn describe_loss(loss: &Episode, affected: u32, judged: u32) -> String {
    let (what, how) = fault(loss);
    let example = if affected > 1 { "e.g. " } else { "" };
    let judged = plural(judged.into(), "updated agent");
    format!("Data is {what} on {affected} of {judged}: {example}{how}")
}

/// How one of the `affected` senders loses data. Its `role` is empty if it has no family.
pub fn describe_senders(loss: &Episode, role: &str, affected: u64) -> String {
    let (what, how) = fault(loss);
    let place = if role.is_empty() {
        String::new()
    } else {
        format!("in {role}, ")
    };
    format!(
        "Data is {what} on {} sending to this role: {place}{how}",
        count(&affected)
    )
}

/// What got worse on how many of the `judged` agents, with the figures of the first.
pub fn describe_regression(report: &Report, judged: u32) -> String {
    let agents = format!(
        "{} of {}",
        report.tally.failed,
        plural(judged.into(), "updated agent")
    );
    let Some(Example {
        symptom,
        before,
        after,
        ..
    }) = report.examples.first()
    else {
        return format!("{agents} got worse");
    };
    let (what, figure): (&str, fn(&Mean) -> String) = match symptom {
        Symptom::Leaking => return format!("Sensitive data leaves {agents}"),
        Symptom::Stalled
        | Symptom::Failing
        | Symptom::QueueGrowing
        | Symptom::NoInput
        | Symptom::Repeating => {
            return format!("Data flow got worse on {agents}");
        }
        Symptom::Dropping => ("Accepted data is not sent", |m| {
            format!("{:.1} of {:.1} items/s", m.sent, m.accepted)
        }),
        Symptom::Cpu => ("CPU use has grown", |m| format!("{:.2} cores", m.cpu_cores)),
        Symptom::Memory => ("Memory use has grown", |m| {
            format!("{:.0} MiB", m.rss_bytes / f64::from(1 << 20))
        }),
    };
    let example = if report.tally.failed > 1 { "e.g. " } else { "" };
    let before = before.map_or(String::new(), |it| format!("{} before, ", figure(&it)));
    format!(
        "{what} on {agents} ({example}{before}{} now)",
        figure(after)
    )
}

/// How the control group compares. It is `updated` if it comes from waves that have passed.
pub fn describe_control_group(report: &Report, updated: bool) -> String {
    let (affected, agents) = (report.control_affected, count(&report.control.into()));
    match (report.control, updated) {
        (0, _) => "There are no other agents to compare with".to_owned(),
        (_, true) => format!("The same happens on {affected} of {agents} in earlier waves"),
        (_, false) => format!("The same happens on {affected} of {agents} not yet updated"),
    }
}
