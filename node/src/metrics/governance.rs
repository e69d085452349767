//! Metrics of approvals, reviews, freezes, pins and tokens.

use std::collections::BTreeMap;
use std::fmt;

use fleet::rollout::State;
use proto::store;
use proto::token::{OPERATOR, SCOPED_OPERATOR};
use state::control::{Documents, rollout_state};

use super::{Printer, seconds};

/// A token is `expiring` for this long before its end.
const EXPIRING_MS: u64 = 7 * 24 * 3_600_000;

#[derive(Clone, Default)]
pub(super) struct Governance {
    longest_approval_wait_ms: u64,
    pending_reviews: usize,
    freezes: usize,
    pins: usize,
    /// By kind and state.
    tokens: BTreeMap<(&'static str, &'static str), u64>,
}

impl Governance {
    pub(super) fn of(documents: &Documents, now_ms: u64) -> Self {
        let rollouts = documents.rollouts.open().map(|doc| &doc.value);
        let waits = rollouts
            .filter(|rollout| rollout_state(rollout.state()) == State::AwaitingApproval)
            .map(|rollout| now_ms.saturating_sub(rollout.created_ms));
        let freezes = documents.freezes.values().map(|doc| &doc.value);
        let pins = documents.pins.values().map(|doc| &doc.value);
        let mut tokens = BTreeMap::new();
        for token in documents.tokens.values().map(|doc| &doc.value) {
            let labels = (token_kind(&token.kind), token_state(token, now_ms));
            *tokens.entry(labels).or_default() += 1;
        }
        Governance {
            longest_approval_wait_ms: waits.max().unwrap_or(0),
            pending_reviews: documents
                .rollouts
                .summaries()
                .filter(|it| it.awaits_review)
                .count(),
            freezes: freezes
                .filter(|freeze| state::freezes::freeze(freeze, now_ms).is_active(now_ms))
                .count(),
            pins: pins
                .filter(|pin| !pin.ended && now_ms < pin.until_ms)
                .count(),
            tokens,
        }
    }

    pub(super) fn print(&self, print: &mut Printer<'_>) -> fmt::Result {
        print.gauge(
            "muster_approval_wait_seconds",
            "Age of the oldest rollout that awaits approval",
            seconds(self.longest_approval_wait_ms),
        )?;
        print.gauge(
            "muster_reviews_pending",
            "Break-glass rollouts that have not been reviewed",
            self.pending_reviews,
        )?;
        print.gauge("muster_freezes", "Freezes in force", self.freezes)?;
        print.gauge("muster_pins", "Pins in force", self.pins)?;
        let states = ["valid", "expiring", "expired", "revoked"];
        let tokens = ["agent", "operator"].into_iter().flat_map(|kind| {
            states.map(|state| {
                let count = self.tokens.get(&(kind, state)).copied().unwrap_or(0);
                ([("kind", kind), ("state", state)], count)
            })
        });
        print.gauges("muster_tokens", "Tokens by kind and state", tokens)
    }
}

fn token_kind(stored: &str) -> &'static str {
    match stored {
        OPERATOR | SCOPED_OPERATOR => "operator",
        _ => "agent",
    }
}

fn token_state(token: &store::Token, now_ms: u64) -> &'static str {
    match token.expires_ms {
        _ if token.revoked_ms != 0 => "revoked",
        0 => "valid",
        end if end <= now_ms => "expired",
        end if end - now_ms <= EXPIRING_MS => "expiring",
        _ => "valid",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_of_teams_and_people_count_as_operator_tokens() {
        let kinds = ["operator", "scoped-operator", "agent", "enrolment"].map(token_kind);
        assert_eq!(kinds, ["operator", "operator", "agent", "agent"]);
    }
}
