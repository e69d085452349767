//! Running the server: its process, monitoring, retention, backups and upgrades.

mod backup;
mod events;
mod metrics;
mod monitoring;
pub mod notifications;
mod retention;
pub mod server;
mod supervision;
mod upgrade;
