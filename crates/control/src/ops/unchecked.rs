//! Checks that could not run. They travel among the findings until a result lists them apart.

use proto::api::{Finding, Severity};

/// The severity of [`not_checked`]. Such a finding is never stored or shown as one.
const NOT_CHECKED: Severity = Severity::Unspecified;

/// Among the slow findings, it becomes a line of `Result.not_checked`. It has the form `What: why`.
pub fn not_checked(message: String) -> Finding {
    Finding {
        level: NOT_CHECKED.into(),
        message,
        ..Finding::default()
    }
}

pub(super) fn take_not_checked(findings: &mut Vec<Finding>) -> Vec<String> {
    let taken = findings.extract_if(.., |it| it.level() == NOT_CHECKED);
    taken.map(|it| it.message).collect()
}
