//! Why a rollout waits, stops or ends, and what is wrong with an agent: each reason is a variant with its numbers.
//!
//! This module has all of their sentences. A sentence says what happened, to how many agents, and what happens next. It
//! names no command: the CLI adds those, and the console adds buttons. `proto/tests/reasons.txt` shows every sentence.
//!
//! `proto::reasons` converts by name. A variant needs a value in the API's `ReasonKind`, and its fields must be fields of
//! the API's `Reason`.

mod cause;
mod condition;
mod difference;
mod gate;
mod waiting;

use std::fmt;
use std::time::Duration;

pub use cause::Cause;
pub use condition::{AgentCondition, DeliveryFilter};
pub(crate) use difference::describe_finding;
pub use difference::{describe_change, describe_unchanged};
pub(crate) use gate::{
    describe_blindness, describe_control_group, describe_loss, describe_regression,
    describe_samples, describe_senders, describe_untested_key,
};
pub use waiting::Waiting;

use primitives::wording::plural;

/// A reason with the part of the rollout that it concerns.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
#[display("{}", locate(role, *wave, reason))]
#[display(bound(R: fmt::Display))]
pub struct Located<R> {
    /// Empty for the whole rollout.
    pub role: String,
    /// From 1; 0 for the whole role.
    pub wave: u64,
    pub reason: R,
}

impl<R> Located<R> {
    pub fn role(role: &str, reason: R) -> Self {
        let (role, wave) = (role.to_owned(), 0);
        Located { role, wave, reason }
    }

    /// `index` counts from 0.
    pub fn wave(role: &str, index: u32, reason: R) -> Self {
        let (role, wave) = (role.to_owned(), u64::from(index) + 1);
        Located { role, wave, reason }
    }
}

impl<R> From<R> for Located<R> {
    fn from(reason: R) -> Self {
        Located::role("", reason)
    }
}

/// Puts the location before a sentence. Released clients find a wave's sentence by this prefix.
pub fn locate(role: &str, wave: u64, sentence: impl fmt::Display) -> String {
    match (role, wave) {
        ("", _) => sentence.to_string(),
        (_, 0) => format!("role {role}: {sentence}"),
        _ => format!("{role} wave {wave}: {sentence}"),
    }
}

fn count(agents: &u64) -> String {
    plural(*agents, "agent")
}

fn families(number: &u64) -> String {
    match number {
        1 => "1 family".to_owned(),
        _ => format!("{number} families"),
    }
}

/// `1 agent is`, `2 agents are`.
fn count_verb(agents: &u64, one: &str, many: &str) -> String {
    format!(
        "{} {}",
        count(agents),
        if *agents == 1 { one } else { many }
    )
}

/// Rounds up to seconds, so that a countdown never shows 0 while it runs.
fn time(ms: &u64) -> humantime::FormattedDuration {
    humantime::format_duration(Duration::from_secs(ms.div_ceil(1000)))
}

/// A clause that is left out when its field is unset.
fn clause<T: Default + PartialEq>(field: &T, text: String) -> String {
    if *field == T::default() {
        String::new()
    } else {
        text
    }
}

fn aside(detail: &String) -> String {
    clause(detail, format!(" ({detail})"))
}
