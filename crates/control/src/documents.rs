//! Finds control documents, and says why a request about them is turned down.

pub mod lookup;
pub mod refusals;
