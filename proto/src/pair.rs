//! Offers a package together with its config, for an agent that switches both at once.
//!
//! OpAMP allows both in one message, but does not say in which order an agent applies them.

/// An agent with this custom capability applies the config of such a message only with its package.
pub const CAPABILITY: &str = "io.muster.packages.config";

/// Starts the error of a package whose collector is sound, but does not accept the config that came with it.
pub const CONFIG_REFUSED: &str = "it refuses its config";
