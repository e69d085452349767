//! Tokens, teams, secrets and identity providers.

mod credentials;
mod identity;
mod integrations;
