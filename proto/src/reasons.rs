//! Converts the enums of [`fleet::reasons`] to the API's `Reason`, and stores them in a rollout.

use std::fmt::Display;

use fleet::reasons::{AgentCondition, Cause, Located, locate};
use prost::Message;
use serde::Serialize;
use serde_json::Value;

use crate::api::{self, MemberStatus, Reason, ReasonKind};
use crate::store;

/// `("REASON_KIND", "EarlierRole")` gives the value `REASON_KIND_EARLIER_ROLE`.
fn enum_value<E: Into<i32>>(prefix: &str, variant: &str, parse: fn(&str) -> Option<E>) -> i32 {
    let mut name = prefix.to_owned();
    for letter in variant.chars() {
        name.extend(letter.is_uppercase().then_some('_'));
        name.push(letter.to_ascii_uppercase());
    }
    parse(&name).map_or(0, E::into)
}

impl Reason {
    /// Matches the variant and its fields by name. `tests/reasons.rs` checks that nothing is lost.
    pub fn new(reason: &(impl Display + Serialize)) -> Self {
        let (variant, fields) = match serde_json::to_value(reason).unwrap_or_default() {
            Value::String(variant) => (variant, Value::Null),
            Value::Object(tagged) => tagged.into_iter().next().unwrap_or_default(),
            _ => Default::default(),
        };
        let number = |field: &str| fields[field].as_u64().unwrap_or(0);
        let text = |field: &str| fields[field].as_str().unwrap_or("").to_owned();
        Reason {
            kind: enum_value("REASON_KIND", &variant, ReasonKind::from_str_name),
            status: enum_value(
                "MEMBER_STATUS",
                &text("status"),
                MemberStatus::from_str_name,
            ),
            message: reason.to_string(),
            agents: number("agents"),
            total: number("total"),
            peers: number("peers"),
            failed: number("failed"),
            unreachable: number("unreachable"),
            done: number("done"),
            needed: number("needed"),
            voided: number("voided"),
            limit: number("limit"),
            dropped: number("dropped"),
            duration_ms: number("duration_ms"),
            until_ms: number("until_ms"),
            revision: number("revision"),
            earlier_wave: number("earlier_wave"),
            name: text("name"),
            family: text("family"),
            actor: text("actor"),
            detail: text("detail"),
            ..Reason::default()
        }
    }

    /// The message with its role and wave.
    pub fn sentence(&self) -> String {
        locate(&self.role, self.wave, &self.message)
    }
}

impl<R: Display + Serialize> From<Located<R>> for Reason {
    fn from(Located { role, wave, reason }: Located<R>) -> Self {
        Reason {
            role,
            wave,
            ..Reason::new(&reason)
        }
    }
}

impl From<Cause> for Reason {
    fn from(cause: Cause) -> Self {
        Reason::new(&cause)
    }
}

impl api::Agent {
    /// Adds conditions as data and as text.
    pub fn add_conditions(&mut self, conditions: impl IntoIterator<Item = AgentCondition>) {
        for condition in conditions {
            self.conditions.push(condition.to_string());
            self.condition_reasons.push(Reason::new(&condition));
        }
    }
}

impl store::Rollout {
    /// Sets why it entered its state, as data and as text.
    pub fn set_reasons(&mut self, reasons: impl IntoIterator<Item = Reason>) {
        let encode = |reason: Reason| (reason.sentence(), reason.encode_to_vec());
        let (sentences, causes): (Vec<_>, _) = reasons.into_iter().map(encode).unzip();
        (self.cause, self.causes) = (sentences.join(". "), causes);
    }

    /// Why it entered its state. An older release stored only text, which becomes one reason without a kind.
    pub fn reasons(&self) -> Vec<Reason> {
        if self.causes.is_empty() && !self.cause.is_empty() {
            let message = self.cause.clone();
            return vec![Reason {
                message,
                ..Reason::default()
            }];
        }
        let decode = |bytes: &Vec<u8>| Reason::decode(bytes.as_slice()).ok();
        self.causes.iter().filter_map(decode).collect()
    }

    /// The difference for which it has paused, if it has.
    pub fn question(&self) -> Option<Reason> {
        let reasons = (self.state() == store::RolloutState::Paused).then(|| self.reasons())?;
        (reasons.into_iter()).find(|it| it.kind() == ReasonKind::Unexplained)
    }
}
