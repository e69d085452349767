//! Filters agents by selector, search text, state, error and family.

use std::collections::{BTreeMap, BTreeSet};

use control::survey::drift::Norms;
use fleet::desired_state::Condition;
use fleet::drift::DriftKind;
use fleet::reasons::DeliveryFilter;
use fleet::versions::is_unvalidated;
use otelconfig::family::names_owner;
use primitives::selector::Selector;
use proto::store::Link;
use state::catalog::{Catalog, Cohort, FLAGS, Selection};
use tonic::Status;

use crate::{Api, selector};

/// The connection, health and delivery states that a filter accepts.
const STATES: [&str; 23] = [
    "connected",
    "lost",
    "left",
    "absent",
    "healthy",
    "unhealthy",
    "unassigned",
    "report only",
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
];

/// The condition of an agent that runs a collector version with which its revision was not validated.
const UNVALIDATED: &str = "unvalidated version";

/// For each family, its revision numbers and the collector versions that each was validated with.
type Validated = BTreeMap<String, Vec<(u64, BTreeSet<String>)>>;

/// Turns a kind of drift into a state to filter by, as in `content drift`.
pub(super) const DRIFT: &str = " drift";

/// The alias stops serde from trying to borrow the string from its input.
type Name = &'static str;

#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub(super) struct Filter {
    selector: Option<Selector>,
    text: String,
    state: String,
    #[serde(with = "state::wire")]
    drift: Option<Name>,
    #[serde(with = "state::wire")]
    condition: Option<Name>,
    /// Empty unless `condition` is [`UNVALIDATED`].
    validated: Validated,
    /// A normalised error message, or empty for any.
    error: String,
    /// The owning family or `FAMILY/ROLE`, or empty for any.
    family: String,
}

impl Api {
    /// As [`Filter::new`], but also accepts [`UNVALIDATED`], which needs the stored revisions.
    pub(super) fn filter(&self, selector: &str, text: &str, state: &str) -> Result<Filter, Status> {
        if state != UNVALIDATED {
            return Filter::new(selector, text, state);
        }
        let mut validated = Validated::new();
        let revisions = self.node.control.read().revisions.clone();
        for family in revisions.names() {
            let all = revisions
                .summaries(family)
                .filter_map(|it| revisions.peek(family, it.number));
            for revision in all.filter(|it| !it.versions.is_empty()) {
                let of_family = validated.entry(family.to_owned()).or_default();
                of_family.push((revision.number, revision.versions.iter().cloned().collect()));
            }
        }
        Ok(Filter {
            condition: Some(UNVALIDATED),
            validated,
            ..Filter::new(selector, text, "")?
        })
    }
}

/// Converts an API enum name such as `AGENT_STATE_NOT_REACHED` to the CLI's `not reached`. Other text is unchanged.
fn state_name(state: &str) -> String {
    let enums = [
        ("AGENT_STATE_", ""),
        ("CONNECTION_", ""),
        ("DRIFT_KIND_", DRIFT),
    ];
    let name = enums.into_iter().find_map(|(prefix, suffix)| {
        Some(state.strip_prefix(prefix)?.to_lowercase().replace('_', " ") + suffix)
    });
    name.unwrap_or_else(|| state.to_owned())
}

impl Filter {
    pub(super) fn new(selector_text: &str, text: &str, given: &str) -> Result<Self, Status> {
        let state = state_name(given);
        let state = state.as_str();
        let kind = state.strip_suffix(DRIFT);
        let kinds = DriftKind::ALL.map(DriftKind::name);
        let drift = kind.and_then(|kind| kinds.into_iter().find(|known| *known == kind));
        let conditions = || {
            Condition::NAMES
                .into_iter()
                .chain(FLAGS)
                .chain(DeliveryFilter::ALL.map(DeliveryFilter::name))
        };
        let condition = conditions().find(|known| *known == state);
        let is_other = drift.is_some() || condition.is_some();
        if !given.is_empty() && !is_other && !STATES.contains(&state) {
            let drifts = kinds.map(|kind| format!("{kind}{DRIFT}"));
            return Err(Status::invalid_argument(format!(
                "there is no state `{given}`: use one of {}, {}, {UNVALIDATED}, {}",
                STATES.join(", "),
                Vec::from_iter(BTreeSet::from_iter(conditions())).join(", "),
                drifts.join(", ")
            )));
        }
        Ok(Filter {
            selector: selector(selector_text)?,
            text: text.to_owned(),
            state: if is_other { "" } else { state }.to_owned(),
            drift,
            condition,
            validated: Validated::new(),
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

    pub(super) fn matches_all(&self) -> bool {
        let texts = [&self.text, &self.state, &self.error, &self.family];
        texts.iter().all(|text| text.is_empty())
            && self.selector.is_none()
            && self.drift.is_none()
            && self.condition.is_none()
    }

    pub(super) fn select<'a>(&self, catalog: &'a Catalog, norms: &Norms) -> Selection<'a> {
        let selection = catalog.select(|cohort| self.matches(cohort, norms));
        let selection = match self.condition.and_then(DeliveryFilter::named) {
            Some(filter) => selection.among(&catalog.troubled[filter as usize]).0,
            None => selection,
        };
        let selection = match &self.selector {
            Some(selector) => selection.matching(selector),
            None => selection,
        };
        selection.containing(&self.text)
    }

    fn matches(&self, cohort: Cohort<'_>, norms: &Norms) -> bool {
        let status = cohort.status;
        (self.family.is_empty()
            || names_owner(
                &self.family,
                status.owner.as_ref().map(|it| (&*it.family, &*it.role)),
            ))
            && (self.error.is_empty() || cohort.folded_error == self.error)
            && (self.state.is_empty() || is_in(cohort, &self.state))
            && self.condition.is_none_or(|name| match name {
                UNVALIDATED => self.is_unvalidated(cohort),
                name if DeliveryFilter::named(name).is_some() => status.link == Link::Connected,
                name => status.conditions.contains(&name),
            })
            && self
                .drift
                .is_none_or(|kind| status.drift(norms).any(|has| has.name() == kind))
    }

    fn is_unvalidated(&self, Cohort { status, .. }: Cohort<'_>) -> bool {
        let revision = status.owner.as_ref().map(|owner| owner.revision);
        let mut revisions = self.validated.get(status.family()).into_iter().flatten();
        revisions.any(|(number, versions)| {
            Some(*number) == revision && is_unvalidated(&status.version, versions)
        })
    }
}

/// `wanted` is one of [`STATES`].
fn is_in(Cohort { status, state, .. }: Cohort<'_>, wanted: &str) -> bool {
    match wanted {
        "connected" => status.link == Link::Connected,
        "lost" => status.link == Link::Lost,
        "left" => status.link == Link::Left,
        "absent" => status.link != Link::Connected,
        "healthy" => status.counts_as_healthy(),
        "unhealthy" => status.counts_as_unhealthy(),
        "unowned" => status.owner.is_none(),
        "failing" => state.is_failing(),
        // Nodes of older releases send these conditions in the `state` field.
        flag if FLAGS.contains(&flag) => status.conditions.contains(&flag),
        other => state.name() == other,
    }
}
