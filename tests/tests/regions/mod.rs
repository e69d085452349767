//! Clusters that span regions.

mod lost;
mod wan;
