//! Reads the files of one report within one budget, since they are merged later.

use otelconfig::value::Value;
use proto::yaml::{Budget, Size};

pub struct ReportReader {
    budget: Budget,
    total: Size,
    /// The last file that needed a full parse, with its secrets.
    pub(super) parsed: Option<Value>,
}

#[derive(Debug)]
pub struct OverBudget;

impl Default for ReportReader {
    fn default() -> Self {
        ReportReader {
            budget: Budget::for_report(),
            total: Size::default(),
            parsed: None,
        }
    }
}

impl ReportReader {
    /// `None` if the text is not YAML. The caller [counts](Self::count) a file that it keeps.
    pub(crate) fn read(&mut self, text: &str) -> Result<Option<(Value, Size)>, OverBudget> {
        self.count(Size::default())?;
        match self.budget.read(text) {
            Err(error) if error.is_over_budget() => Err(OverBudget),
            read => Ok(read.ok()),
        }
    }

    pub(crate) fn count(&mut self, size: Size) -> Result<(), OverBudget> {
        self.total += size;
        self.budget.check(self.total).or(Err(OverBudget))
    }
}
