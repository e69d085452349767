//! Git sources and pull requests.

mod pull_requests;
mod sources;
