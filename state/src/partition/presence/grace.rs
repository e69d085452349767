//! In which time an agent could be heard at all: only silence in it tells that an agent is lost.

use std::sync::Arc;

/// Looks are a second apart; after so much longer this node has stood still, or is so loaded that it hears nobody in time.
const STOOD_STILL_MS: u64 = 3_000;

/// A gateway that has come back has said within this where all its conversations stand.
pub(super) const INTRODUCED_MS: u64 = 10_000;

/// Since when this node could hear, and through which gateways.
pub(super) struct Grace {
    /// Since then all could be heard, as far as it is for this node. Silence before proves nothing.
    listens_from_ms: u64,
    /// That were heard; an agent's is an index into it.
    gateways: Vec<Gateway>,
}

struct Gateway {
    name: Arc<str>,
    /// It has no stream to this node, and has had one lately.
    away: bool,
    gone: bool,
    /// Silence of its agents before that proves nothing.
    silent_until_ms: u64,
}

// === impl Grace ===

impl Grace {
    pub(super) fn from(now_ms: u64) -> Self {
        Grace {
            listens_from_ms: now_ms,
            gateways: Vec::new(),
        }
    }

    /// Silence counts from then on, unless it was to count from later.
    pub(super) fn begin(&mut self, from_ms: u64) {
        self.listens_from_ms = self.listens_from_ms.max(from_ms);
    }

    /// Looks for who is lost, after it has done so before.
    pub(super) fn looks(&mut self, before_ms: u64, now_ms: u64, lost_after_ms: u64) {
        let stood_still_ms = STOOD_STILL_MS.max(lost_after_ms / 2);
        if now_ms.saturating_sub(before_ms) > stood_still_ms {
            self.begin(now_ms);
        }
    }

    /// One text for all agents of a gateway; there are few.
    pub(super) fn known(&self, name: &str) -> Option<u32> {
        let at = self.gateways.iter().position(|known| &*known.name == name);
        at.and_then(|at| u32::try_from(at).ok())
    }

    pub(super) fn add(&mut self, name: &str, is_named: impl Fn(u32) -> bool) -> u32 {
        let gateway = Gateway {
            name: name.into(),
            away: false,
            gone: false,
            silent_until_ms: 0,
        };
        let places = (0..).zip(&mut self.gateways);
        let mut free = places.filter(|(at, known)| known.gone && !is_named(*at));
        if let Some((at, place)) = free.next() {
            *place = gateway;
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

    /// It can be heard from now on, or cannot be for now.
    pub(super) fn is_here(&mut self, gateway: u32, here: bool, now_ms: u64, lost_after_ms: u64) {
        let judged_ms = (now_ms + INTRODUCED_MS).saturating_sub(lost_after_ms);
        if let Some(gateway) = self.gateways.get_mut(gateway as usize) {
            (gateway.away, gateway.gone) = (!here, false);
            if here {
                gateway.silent_until_ms = gateway.silent_until_ms.max(judged_ms);
            }
        }
    }

    /// It will not come back: its agents may come elsewhere from now on.
    pub(super) fn is_gone(&mut self, gateway: u32, now_ms: u64) {
        if let Some(gateway) = self.gateways.get_mut(gateway as usize) {
            (gateway.away, gateway.gone) = (false, true);
            gateway.silent_until_ms = now_ms;
        }
    }

    /// Since when an agent of this gateway could be heard; none: it cannot be now.
    pub(super) fn since_ms(&self, gateway: Option<u32>) -> Option<u64> {
        let gateway = gateway.and_then(|at| self.gateways.get(at as usize));
        if gateway.is_some_and(|gateway| gateway.away) {
            return None;
        }
        let silent_until_ms = gateway.map_or(0, |gateway| gateway.silent_until_ms);
        Some(silent_until_ms.max(self.listens_from_ms))
    }

    #[cfg(test)]
    pub(super) fn places(&self) -> usize {
        self.gateways.len()
    }
}
