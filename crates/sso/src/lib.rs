//! Single sign-on with OpenID Connect: verifies JWTs for servers, and runs the device flow for `muster login`.
//!
//! Muster keeps no sessions and no client secret. A caller sends its provider's ID token with every request.

mod config;
mod crypto;
pub mod device;
mod discovery;
mod http_client;
mod issuer;
mod rules;
mod verifier;

pub use config::{Config, SignIn};
pub use http_client::Error;
pub use rules::Identity;
pub use verifier::{Refusal, Verifier, is_jwt};

/// Where a server publishes its [`SignIn`], or `null`. It needs no token.
pub const SIGN_IN_PATH: &str = "/auth/config";
