//! What restarting collectors can lose or repeat.

use proto::api::{RestartRisk, Rollout};

use crate::render::text::clean;

/// A rollout's display is redrawn in place, so it must fit on a screen.
const ROLLOUT_LINES: usize = 5;

/// `agent: receiver file_log has no storage, so …`, for each risk.
pub fn lines(risks: &[RestartRisk]) -> Vec<String> {
    let line = |risk: &RestartRisk| match (risk.family.as_str(), risk.role.as_str()) {
        ("", "") => clean(&risk.text),
        (place, "") | ("", place) => clean(&format!("{place}: {}", risk.text)),
        (family, role) => clean(&format!("{family}/{role}: {}", risk.text)),
    };
    risks.iter().map(line).collect()
}

/// Empty if the rollout has taken no risk.
pub fn of_rollout(rollout: &Rollout, wide: bool) -> Vec<String> {
    let mut risks = lines(&rollout.restart_risks);
    if !wide && risks.len() > ROLLOUT_LINES {
        let more = risks.split_off(ROLLOUT_LINES).len();
        risks.push(format!("and {more} more (-o wide lists them)"));
    }
    let heading = "restarts may have skipped or repeated an unknown number of records:";
    let heading = (!risks.is_empty()).then(|| heading.to_owned());
    heading
        .into_iter()
        .chain(risks.iter().map(|it| format!("  {it}")))
        .collect()
}
