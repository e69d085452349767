//! Which agents a query is about.

use fleet::program::Condition;
use fleet::selector::Selector;
use proto::opamp::AgentCapabilities;
use proto::store::Link;
use tonic::Status;

use super::scan::Seen;
use super::show::{error, in_loop};
use crate::api::selector;
use crate::drift::{KINDS, Norms};
use crate::folding::fold;
use crate::inventory::Row;
use crate::partition::is_failing;

/// Words of liveness, of health, and those of [`Seen::state`].
const STATES: [&str; 26] = [
    "connected",
    "lost",
    "left",
    "absent",
    "healthy",
    "unhealthy",
    "unassigned",
    "pending pickup",
    "not reached",
    "applying",
    "soaking",
    "converged",
    "unchanged",
    "failed",
    "failing",
    "rolled back",
    "refused",
    "no answer",
    "drifted",
    "pinned",
    "stopped",
    "conflict",
    "duplicate uid",
    "unverifiable",
    "many collectors",
    "restart loop",
];

/// Behind a kind of drift: `content drift`.
pub(super) const DRIFT: &str = " drift";

/// What a listing asks for.
pub(super) struct Filter {
    selector: Option<Selector>,
    text: String,
    /// The text could be part of a uid.
    may_be_uid: bool,
    state: String,
    /// Only agents with this kind of drift.
    drift: Option<&'static str>,
    /// Only agents under this condition.
    condition: Option<&'static str>,
    /// Only agents with this folded error; empty: any.
    error: String,
    /// Only agents that this family owns; empty: any.
    family: String,
}

impl Filter {
    pub(super) fn new(selector_text: &str, text: &str, state: &str) -> Result<Self, Status> {
        let kind = state.strip_suffix(DRIFT);
        let drift = kind.and_then(|kind| KINDS.into_iter().find(|known| *known == kind));
        let condition = Condition::NAMES.into_iter().find(|known| *known == state);
        let is_other = drift.is_some() || condition.is_some();
        if !state.is_empty() && !is_other && !STATES.contains(&state) {
            let drifts = KINDS.map(|kind| format!("{kind}{DRIFT}"));
            return Err(Status::invalid_argument(format!(
                "there is no state `{state}`: use one of {}, {}, {}",
                STATES.join(", "),
                Condition::NAMES.join(", "),
                drifts.join(", ")
            )));
        }
        Ok(Filter {
            selector: selector(selector_text)?,
            text: text.to_lowercase(),
            may_be_uid: text.chars().all(|c| c.is_ascii_hexdigit() || c == '-'),
            state: if is_other { "" } else { state }.to_owned(),
            drift,
            condition,
            error: String::new(),
            family: String::new(),
        })
    }

    pub(super) fn with_family(self, family: &str) -> Self {
        Filter {
            family: family.to_owned(),
            ..self
        }
    }

    pub(super) fn with_error(self, error: &str) -> Self {
        Filter {
            error: error.to_owned(),
            ..self
        }
    }

    pub(super) fn is_everybody(&self) -> bool {
        let words = [&self.text, &self.state, &self.error, &self.family]
            .iter()
            .all(|word| word.is_empty());
        let others = self.drift.is_none() && self.condition.is_none();
        words && self.selector.is_none() && others
    }

    pub(super) fn takes(&self, row: &Row) -> bool {
        !row.alias
            && (self.family.is_empty()
                || row.owner().is_some_and(|(family, _)| family == self.family))
            && self.selector.as_ref().is_none_or(|s| s.matches(row))
            && self.text_matches(row)
            && (self.error.is_empty() || fold(error(row)) == self.error)
    }

    fn text_matches(&self, row: &Row) -> bool {
        let contains = |text: &str| contains_lowercase(text, &self.text);
        self.text.is_empty()
            || self.may_be_uid && contains(&row.uid.to_string())
            || row.facts().any(|(k, v)| contains(v) || contains(k))
            || contains(&row.config_error)
            || contains(&row.health_error)
    }

    /// Whether [`Filter::admits`] needs the families' norms.
    pub(super) fn asks_for_drift(&self) -> bool {
        self.drift.is_some()
    }

    /// The part of the filter that may depend on the desired state.
    pub(super) fn admits(&self, seen: &Seen<'_>, norms: &Norms) -> bool {
        (self.state.is_empty() || is_in(seen, &self.state))
            && self
                .condition
                .is_none_or(|name| seen.conditions().any(|has| has == name))
            && self
                .drift
                .is_none_or(|kind| seen.drift(norms).any(|has| has == kind))
    }
}

/// Whether the agent is in one of [`STATES`].
pub(super) fn is_in(seen: &Seen<'_>, state: &str) -> bool {
    let row = seen.row;
    match state {
        "connected" => row.link == Link::Connected,
        "lost" => row.link == Link::Lost,
        "left" => row.link == Link::Left,
        "absent" => row.link != Link::Connected,
        "healthy" => row.counts_as_healthy(),
        // A Supervisor reports itself unhealthy as it shuts down.
        "unhealthy" => !row.healthy && row.link != Link::Left,
        "failing" => is_failing(seen.state()),
        "conflict" => row.word.conflict.is_some(),
        "duplicate uid" => row.duplicate,
        "unverifiable" => {
            row.can(AgentCapabilities::AcceptsRemoteConfig)
                && !row.can(AgentCapabilities::ReportsRemoteConfig)
        }
        "many collectors" => row.many_collectors(),
        "restart loop" => in_loop(row, seen.now_ms()),
        other => seen.state() == other,
    }
}

/// Whether `text` contains `needle`, which is in lower case, in any case. ASCII, the usual case, needs no allocation.
fn contains_lowercase(text: &str, needle: &str) -> bool {
    if !text.is_ascii() {
        return text.to_lowercase().contains(needle);
    }
    let mut windows = text.as_bytes().windows(needle.len());
    windows.any(|window| window.eq_ignore_ascii_case(needle.as_bytes()))
}
