//! Which agents a query is about.

use fleet::program::Condition;
use fleet::selector::Selector;
use proto::store::Link;
use state::catalog::{Catalog, Cohort, FLAGS, Selection};
use tonic::Status;

use crate::api::selector;
use crate::drift::{KINDS, Norms};
use crate::partition::is_failing;

/// Names of connections, health, delivery states and flags.
const STATES: [&str; 27] = [
    "connected",
    "lost",
    "left",
    "absent",
    "healthy",
    "unhealthy",
    "unassigned",
    "unowned",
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

/// Behind an alias, serde does not try to borrow it from the input.
type Name = &'static str;

/// What a listing asks for.
#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub(super) struct Filter {
    selector: Option<Selector>,
    text: String,
    state: String,
    /// Only agents with this kind of drift.
    #[serde(with = "state::wire")]
    drift: Option<Name>,
    /// Only agents under this condition.
    #[serde(with = "state::wire")]
    condition: Option<Name>,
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
            text: text.to_owned(),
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

    pub(super) fn select<'a>(&self, catalog: &'a Catalog, norms: &Norms) -> Selection<'a> {
        let selection = catalog.select(|cohort| self.admits(cohort, norms));
        let selection = match &self.selector {
            Some(selector) => selection.matching(selector),
            None => selection,
        };
        selection.containing(&self.text)
    }

    fn admits(&self, cohort: Cohort<'_>, norms: &Norms) -> bool {
        let status = cohort.status;
        (self.family.is_empty() || status.family() == self.family)
            && (self.error.is_empty() || cohort.folded_error == self.error)
            && (self.state.is_empty() || is_in(cohort, &self.state))
            && self
                .condition
                .is_none_or(|name| status.conditions.contains(&name))
            && self
                .drift
                .is_none_or(|kind| status.drift(norms).any(|has| has == kind))
    }
}

/// Whether the agents are in one of [`STATES`].
fn is_in(Cohort { status, state, .. }: Cohort<'_>, wanted: &str) -> bool {
    match wanted {
        "connected" => status.link == Link::Connected,
        "lost" => status.link == Link::Lost,
        "left" => status.link == Link::Left,
        "absent" => status.link != Link::Connected,
        "healthy" => status.counts_as_healthy(),
        "unhealthy" => status.counts_as_unhealthy(),
        "unowned" => status.owner.is_none(),
        "failing" => is_failing(state),
        flag if FLAGS.contains(&flag) => status.conditions.contains(&flag),
        other => state == other,
    }
}
