//! Adds up, by rollout, what restarts have dropped from memory queues. The sums follow the rows, so reading one scans nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use fleet::queues::QueueLoss;
use proto::store::{self, DeliveryState};

use super::Delivery;

/// Whether [`Delivery::dropped`] is complete.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize,
)]
pub enum Accounting {
    #[default]
    Unknown,
    Known,
    /// The agent has not finished with its offer.
    Open,
    /// It has, and the last export of the old collector is still awaited.
    Due,
    /// It is known, but some records may be sent twice.
    MayRepeat,
}

/// One rollout's sums.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Account {
    pub loss: QueueLoss,
    /// Agents that are [`Accounting::Open`], and those that are [`Accounting::Due`].
    pub open: u64,
    pub due: u64,
}

/// By rollout ID. A rollout with nothing to report has no entry.
#[derive(Default)]
pub struct Accounts(BTreeMap<Arc<str>, Account>);

impl Accounting {
    pub fn of(delivery: &store::Delivery) -> Self {
        use DeliveryState::{Applied, Failed, RolledBackByAgent};
        let is_answered = matches!(delivery.state(), Applied | Failed | RolledBackByAgent);
        match &delivery.loss {
            Some(loss) if loss.pending.is_some() && is_answered => Accounting::Due,
            Some(loss) if loss.pending.is_some() => Accounting::Open,
            Some(loss) if !loss.unknown && loss.may_repeat => Accounting::MayRepeat,
            Some(loss) if !loss.unknown => Accounting::Known,
            _ => Accounting::Unknown,
        }
    }
}

impl Account {
    fn of(delivery: &Delivery) -> Account {
        let is = |accounting| u64::from(delivery.accounting == accounting);
        Account {
            loss: QueueLoss {
                records: delivery.dropped.into(),
                agents: u64::from(delivery.dropped > 0),
                unknown_agents: is(Accounting::Unknown),
                repeating_agents: is(Accounting::MayRepeat),
            },
            open: is(Accounting::Open),
            due: is(Accounting::Due),
        }
    }

    /// As [`QueueLoss::combine`].
    #[must_use]
    pub fn combine(self, other: Account, with: fn(u64, u64) -> u64) -> Account {
        Account {
            loss: self.loss.combine(other.loss, with),
            open: with(self.open, other.open),
            due: with(self.due, other.due),
        }
    }
}

impl Accounts {
    pub fn of(&self, rollout: &str) -> Account {
        self.0.get(rollout).copied().unwrap_or_default()
    }

    /// Follows one agent from its old delivery to its new one.
    pub(super) fn replace(&mut self, [old, new]: [Option<&Delivery>; 2]) {
        self.change(new, u64::saturating_add);
        self.change(old, u64::saturating_sub);
    }

    fn change(&mut self, delivery: Option<&Delivery>, with: fn(u64, u64) -> u64) {
        let Some(delivery) = delivery.filter(|it| !it.rollout.is_empty()) else {
            return;
        };
        let sum = (self.of(&delivery.rollout)).combine(Account::of(delivery), with);
        match sum == Account::default() {
            true => self.0.remove(&delivery.rollout),
            false => self.0.insert(delivery.rollout.clone(), sum),
        };
    }
}
