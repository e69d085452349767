//! Accepted exceptions to an overlay or a policy.

use primitives::selector::{Facts, Selector};

/// Agents that may break a rule until a date.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Exception {
    /// Empty for any.
    pub family: String,
    /// `None` for every agent of the family.
    pub selector: Option<Selector>,
    pub reason: String,
    /// The start of a day in UTC.
    pub until_ms: u64,
}

impl Exception {
    pub fn is_live(&self, now_ms: u64) -> bool {
        now_ms < self.until_ms
    }

    /// `family` is the agent's.
    pub fn covers(&self, family: &str, agent: &impl Facts) -> bool {
        (self.family.is_empty() || self.family == family)
            && self.selector.as_ref().is_none_or(|it| it.matches(agent))
    }

    /// `family legacy`, `agents with env=lab`, or both.
    pub fn subject(&self) -> String {
        match (self.family.as_str(), &self.selector) {
            (family, None) => format!("family {family}"),
            ("", Some(selector)) => format!("agents with {selector}"),
            (family, Some(selector)) => format!("agents of family {family} with {selector}"),
        }
    }

    /// The end as `2027-06-01`.
    pub fn until(&self) -> String {
        let end = std::time::UNIX_EPOCH + std::time::Duration::from_millis(self.until_ms);
        let text = humantime::format_rfc3339_seconds(end).to_string();
        text.split('T').next().unwrap_or_default().to_owned()
    }

    /// `retired in May, until 2027-06-01`.
    pub fn terms(&self) -> String {
        format!("{}, until {}", self.reason, self.until())
    }
}

/// Reads a day such as `2027-06-01`, and returns its start in UTC.
pub fn parse_day(text: &str) -> Option<u64> {
    let start = humantime::parse_rfc3339(&format!("{text}T00:00:00Z")).ok()?;
    let since_epoch = start.duration_since(std::time::UNIX_EPOCH).ok()?;
    u64::try_from(since_epoch.as_millis()).ok()
}

/// The exceptions that have not ended.
pub fn live(all: &[Exception], now_ms: u64) -> Vec<Exception> {
    let live = all.iter().filter(|it| it.is_live(now_ms));
    live.cloned().collect()
}

/// The exception that covers a whole family now.
pub fn of_family<'a>(all: &'a [Exception], family: &str, now_ms: u64) -> Option<&'a Exception> {
    all.iter()
        .find(|it| it.family == family && it.selector.is_none() && it.is_live(now_ms))
}
