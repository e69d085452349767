//! Tokens as they are kept: by the hash of their secret.

/// Stored kind of an operator token for the whole fleet, whose name is its identity.
pub const OPERATOR: &str = "operator";
/// Stored kind of an operator token that is limited to a team (its role is `ROLE@TEAM`) or belongs to the signed-in person
/// in `created_by`. Older processes know neither rule, and refuse the kind.
pub const SCOPED_OPERATOR: &str = "scoped-operator";
/// Stored kind of a token that can only be traded for agent credentials.
pub const ENROLMENT: &str = "enrolment";

/// Stands for the token of an agent that has none, and runs as a local user that the server does not trust. Only an agent that
/// registered before users were checked may report so. It is not a valid name, and is never stored.
pub const OTHER_USER: &str = "(none)";

/// Hash under which a token's secret is kept. The secret has 256 random bits: no slow hash is needed.
pub fn secret_hash(secret: &str) -> [u8; 32] {
    *primitives::digest::Digest::of("muster.token.v1", &[secret.as_bytes()]).as_bytes()
}
