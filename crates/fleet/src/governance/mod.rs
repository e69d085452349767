//! Who may do what, and what stands in the way of a change that is allowed: approvals, freezes, pins, other rollouts.

pub mod actor;
pub mod approval;
pub mod denials;
pub mod freeze;
pub mod grants;
pub mod pin;
pub mod supersede;
pub mod urgent;
