//! Tracks when this node could receive agents' messages. Only silence during that time counts towards a timeout.

use std::sync::Arc;

/// Scans are a second apart. A gap this long means that the node was paused or too loaded to receive messages in time.
const STALL_MS: u64 = 3_000;

/// Time for a reconnected gateway to send all its sessions.
pub(super) const RESYNC_MS: u64 = 10_000;

pub(super) struct Grace {
    /// Silence before this time does not count for any agent.
    counts_from_ms: u64,
    /// Sessions refer to their gateway by its index here.
    gateways: Vec<Gateway>,
}

struct Gateway {
    name: Arc<str>,
    /// It has lost its stream to this node, but has not been given up as `gone`.
    disconnected: bool,
    gone: bool,
    /// Its agents' silence before this time does not count.
    silent_until_ms: u64,
}

impl Grace {
    pub(super) fn from(now_ms: u64) -> Self {
        Grace {
            counts_from_ms: now_ms,
            gateways: Vec::new(),
        }
    }

    /// Counts silence from `from_ms` at the earliest.
    pub(super) fn begin(&mut self, from_ms: u64) {
        self.counts_from_ms = self.counts_from_ms.max(from_ms);
    }

    /// Restarts the grace period if the node stalled since the scan at `before_ms`.
    pub(super) fn note_scan(&mut self, before_ms: u64, now_ms: u64, lost_after_ms: u64) {
        let stall_ms = STALL_MS.max(lost_after_ms / 2);
        if now_ms.saturating_sub(before_ms) > stall_ms {
            self.begin(now_ms);
        }
    }

    /// A linear search, since there are few gateways.
    pub(super) fn index_of(&self, name: &str) -> Option<u32> {
        let at = self.gateways.iter().position(|known| &*known.name == name);
        at.and_then(|at| u32::try_from(at).ok())
    }

    pub(super) fn add(&mut self, name: &str, is_in_use: impl Fn(u32) -> bool) -> u32 {
        let gateway = Gateway {
            name: name.into(),
            disconnected: false,
            gone: false,
            silent_until_ms: 0,
        };
        let slots = (0..).zip(&mut self.gateways);
        let mut free = slots.filter(|(at, known)| known.gone && !is_in_use(*at));
        if let Some((at, slot)) = free.next() {
            *slot = gateway;
            return at;
        }
        drop(free);
        self.gateways.push(gateway);
        u32::try_from(self.gateways.len() - 1).unwrap_or(u32::MAX)
    }

    pub(super) fn name(&self, gateway: u32) -> Option<&Arc<str>> {
        let gateway = self.gateways.get(gateway as usize)?;
        Some(&gateway.name)
    }

    pub(super) fn set_connected(
        &mut self,
        gateway: u32,
        connected: bool,
        now_ms: u64,
        lost_after_ms: u64,
    ) {
        let judged_ms = (now_ms + RESYNC_MS).saturating_sub(lost_after_ms);
        if let Some(gateway) = self.gateways.get_mut(gateway as usize) {
            (gateway.disconnected, gateway.gone) = (!connected, false);
            if connected {
                gateway.silent_until_ms = gateway.silent_until_ms.max(judged_ms);
            }
        }
    }

    /// The gateway will not return. Its agents get a full timeout to connect elsewhere.
    pub(super) fn mark_gone(&mut self, gateway: u32, now_ms: u64) {
        if let Some(gateway) = self.gateways.get_mut(gateway as usize) {
            (gateway.disconnected, gateway.gone) = (false, true);
            gateway.silent_until_ms = now_ms;
        }
    }

    /// From when silence counts for an agent of this gateway. `None` while the gateway is disconnected.
    pub(super) fn since_ms(&self, gateway: Option<u32>) -> Option<u64> {
        let gateway = gateway.and_then(|at| self.gateways.get(at as usize));
        if gateway.is_some_and(|gateway| gateway.disconnected) {
            return None;
        }
        let silent_until_ms = gateway.map_or(0, |gateway| gateway.silent_until_ms);
        Some(silent_until_ms.max(self.counts_from_ms))
    }

    #[cfg(test)]
    pub(super) fn slots(&self) -> usize {
        self.gateways.len()
    }
}
