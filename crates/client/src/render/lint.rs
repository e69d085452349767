//! The output of `muster lint`: lines for a terminal or an editor, and GitHub annotations.

use serde::Serialize;

use crate::render::text::{clean, plural, prefixed};
use crate::render::{Style, Tone};

#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// Sorted by file and line.
    pub problems: Vec<Problem>,
    pub errors: u64,
    pub warnings: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Problem {
    /// As the command line would name it.
    pub file: String,
    /// From 1; 0 if the problem is about the whole file.
    pub line: usize,
    pub severity: Severity,
    /// Such as `family/logs`; empty for a mistake in a manifest's structure.
    pub object: String,
    pub role: String,
    pub message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, strum::Display)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum Severity {
    Error,
    Warning,
}

impl Report {
    pub fn of(mut problems: Vec<Problem>) -> Self {
        problems.sort();
        problems.dedup();
        let count = |severity| problems.iter().filter(|it| it.severity == severity).count() as u64;
        Report {
            errors: count(Severity::Error),
            warnings: count(Severity::Warning),
            problems,
        }
    }

    /// For example `1 error and 2 warnings`.
    pub fn summary(&self) -> String {
        let (errors, warnings) = (
            plural(self.errors, "error"),
            plural(self.warnings, "warning"),
        );
        format!("{errors} and {warnings}")
    }
}

impl Problem {
    /// For example `fleet/agent.yaml:12`.
    fn place(&self) -> String {
        match self.line {
            0 => clean(&self.file),
            line => format!("{}:{line}", clean(&self.file)),
        }
    }

    fn text(&self) -> String {
        match self.object.as_str() {
            "" => clean(&self.message),
            object => {
                let role = prefixed(", role ", &self.role);
                clean(&format!("{object}{role}: {}", self.message))
            }
        }
    }
}

pub fn text(report: &Report, style: &Style) -> String {
    let line = |it: &Problem| {
        let severity = match it.severity {
            Severity::Error => style.paint(Tone::Bad, "error"),
            Severity::Warning => style.paint(Tone::InProgress, "warning"),
        };
        format!("{}: {severity}: {}\n", it.place(), it.text())
    };
    report.problems.iter().map(line).collect()
}

/// Workflow commands, which GitHub Actions shows on the lines of a pull request.
pub fn github(report: &Report) -> String {
    // `clean` has replaced the line breaks, which would begin another command.
    let data = |text: &str| clean(text).replace('%', "%25");
    let property = |text: &str| data(text).replace(':', "%3A").replace(',', "%2C");
    let command = |it: &Problem| {
        let line = match it.line {
            0 => String::new(),
            line => format!(",line={line}"),
        };
        // The job's log shows only the message, so that repeats the place.
        let message = data(&format!("{}: {}", it.place(), it.text()));
        format!(
            "::{} file={}{line},title=muster lint::{message}\n",
            it.severity,
            property(&it.file)
        )
    };
    report.problems.iter().map(command).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_name_or_message_cannot_end_an_annotation() {
        let report = Report::of(vec![Problem {
            file: "a,line=9::b.yaml".into(),
            line: 3,
            severity: Severity::Warning,
            object: "family/logs".into(),
            role: "agent".into(),
            message: "5%0A\r\n::error::x".into(),
        }]);
        assert_eq!(
            github(&report),
            "::warning file=a%2Cline=9%3A%3Ab.yaml,line=3,title=muster lint::\
             a,line=9::b.yaml:3: family/logs, role agent: 5%250A  ::error::x\n"
        );
    }
}
