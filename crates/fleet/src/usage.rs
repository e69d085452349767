//! A collector's resource use and data flow, derived from its own metrics.
//!
//! A [`series`] holds what one agent's exports have shown. With the [`wiring`] of its config, that gives the agent's
//! delivery [`status`] and its [`balance`], which a gate compares before and after a change.

pub mod account;
pub mod balance;
pub mod components;
pub mod counts;
pub mod ends;
pub mod episodes;
pub mod errors;
pub mod outliers;
pub mod series;
pub mod status;
pub mod stream;
pub mod tenants;
pub mod touched;
pub mod volume;
pub mod watch;
pub mod wiring;

/// What one collector process did during one interval. Times are on the server's clock.
///
/// Rates are items (spans, metric points and log records) per second, summed over components.
#[derive(Clone, Copy, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Usage {
    /// When the process started. Its first interval begins here.
    pub started_ms: u64,
    pub from_ms: u64,
    pub to_ms: u64,
    pub cpu_cores: f64,
    pub rss_bytes: u64,
    /// Accepted by receivers.
    pub accepted: f64,
    /// Refused by receivers.
    pub refused: f64,
    /// Sent by exporters.
    pub sent: f64,
    /// Lost by exporters: failed to send or to enqueue.
    pub failed: f64,
    /// Of the fullest exporter queue at the end of the interval, from 0 to 1.
    pub queue_fill: f64,
    /// The part of `sent` that went to `debug` and `nop` exporters.
    pub discarded: f64,
    /// Exporters that sent nothing although they had data, counted once for each signal.
    pub stalled: u32,
    /// Per second that reached exporters, as uncompressed OTLP. `None` if they are not counted.
    pub bytes: Option<f64>,
}

impl Usage {
    /// What left the collector.
    pub fn exported(&self) -> f64 {
        let exported = self.sent - self.discarded;
        // The two rates are rounded separately.
        match exported > self.sent * 1e-5 {
            true => exported,
            false => 0.0,
        }
    }
}
