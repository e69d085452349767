//! Pod churn: which agents are the same workload, and what departures mean for a rollout.

mod identity;

pub use identity::{IDENTITY_KEYS_MAX, Identity};
