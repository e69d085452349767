//! Adding to a config: add-ons, own metrics, durability, overlays, masking and variables.

pub mod addon;
pub mod durability;
pub mod overlay;
pub mod sensitive;
pub mod telemetry;
pub mod variables;
