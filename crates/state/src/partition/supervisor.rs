//! Reading reports of the OpAMP Supervisor and the collector's opamp extension.

use std::borrow::Cow;

use proto::{opamp, store};

/// Whether the collector process is a new one. `fresh`: this is the first message of a session.
///
/// The opamp extension sends the time of its latest healthy status as the start time, so a new start time is not enough.
pub(super) fn has_restarted(
    before: &store::HealthState,
    now: &opamp::ComponentHealth,
    fresh: bool,
) -> bool {
    let (old, new) = (before.started_unix_nano, now.start_time_unix_nano);
    let status_change = match (before.status.as_str(), now.status.as_str()) {
        ("StatusRecoverableError", "StatusOK") => true,
        ("StatusOK", "StatusOK" | "StatusRecoverableError") => new == now.status_time_unix_nano,
        _ => false,
    };
    old != 0 && new != 0 && old != new && (fresh || !status_change)
}

/// Reduces the log tail of a crash report to the collector's fatal error, if it has one.
///
/// The other lines carry timestamps, which would give each agent an error group of its own.
pub(super) fn without_log_noise(error: &str) -> Cow<'_, str> {
    let Some((head, tail)) = error.split_once("\nCollector log tail:") else {
        return error.into();
    };
    let Some((_, fatal)) = tail.rsplit_once("\nError: ") else {
        return error.into();
    };
    let lines = fatal
        .lines()
        .take_while(|line| !line.contains("collector server run finished"));
    let words: Vec<&str> = lines.flat_map(str::split_whitespace).collect();
    format!("{head}: {}", words.join(" ")).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_component_that_recovers_is_not_a_restart() {
        for (status, status_time, fresh, restarted) in [
            ("StatusRecoverableError", 2, false, false),
            ("StatusOK", 2, false, false),
            ("StatusOK", 3, false, true),
            ("StatusOK", 2, true, true),
            ("StatusStarting", 2, false, true),
            ("", 2, false, true),
        ] {
            let before = store::HealthState {
                status: status.into(),
                started_unix_nano: 1,
                ..Default::default()
            };
            let now = opamp::ComponentHealth {
                status: "StatusOK".into(),
                start_time_unix_nano: 2,
                status_time_unix_nano: status_time,
                ..Default::default()
            };
            assert_eq!(
                has_restarted(&before, &now, fresh),
                restarted,
                "{status} {status_time}"
            );
        }
    }

    #[test]
    fn a_crash_report_keeps_the_fatal_error() {
        let report = "exit code 1\nCollector log tail:\n{\"ts\":1}\nError: cannot decode:\n\ninvalid keys: x\n";
        assert_eq!(
            without_log_noise(report),
            "exit code 1: cannot decode: invalid keys: x"
        );
        let panic = "exit code 2\nCollector log tail:\npanic: nil map";
        assert_eq!(without_log_noise(panic), panic);
    }
}
