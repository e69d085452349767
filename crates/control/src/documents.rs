//! Finds control documents, and says why a request about them is turned down.

pub mod accepted_tokens;
pub mod lookup;
pub mod refusals;
