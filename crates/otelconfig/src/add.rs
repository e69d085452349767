//! Adding to a config: add-ons, own metrics, durability, overlays, masking, secrets and variables.

pub mod addon;
pub mod durability;
pub mod overlay;
pub mod secret;
pub mod sensitive;
pub mod telemetry;
pub mod tenant;
pub mod variables;
