//! What an agent's status can depend on in its row, apart from its facts, its uid and its error texts.

use std::sync::Arc;

use fleet::bucket::UNHEALTHY_AFTER_MS;
use fleet::desired_state::token_name;
use fleet::offer::Reported;
use otelconfig::collector::Installed;
use primitives::digest::Digest;
use proto::store::Link;

use super::row::Exceptions;
use super::{Delivery, Owner, Row, RowFields, SharedFields};

/// Times are reduced to whether they have passed, so most agents share a few profiles.
#[derive(PartialEq, Eq, Hash)]
pub(crate) struct Profile {
    healthy: bool,
    has_failed: bool,
    link: Link,
    delivery: Option<Delivery>,
    exceptions: Option<Box<Exceptions>>,
    resolved: u64,
    shared: SharedProfile,
}

/// The part of a [`Profile`] that comes from a row's [`SharedFields`].
#[derive(PartialEq, Eq, Hash)]
struct SharedProfile {
    flags: [bool; 7],
    token: Box<str>,
    capabilities: u64,
    health_status: Arc<str>,
    reported: Option<(Digest, Reported)>,
    refused: Box<[Digest]>,
    heard_in: u16,
    granted: Option<Owner>,
    previous_owner: Option<Owner>,
    build: Option<Box<[u8]>>,
    installed: Option<Installed>,
}

impl Profile {
    pub(crate) fn of(row: &Row, now_ms: u64) -> Self {
        // No `..`: a new field does not compile until it is taken or left out here.
        let RowFields {
            shared,
            link,
            healthy,
            health_since_ms,
            delivery,
            exceptions,
            resolved,
            uid: _,
            version: _,
            values: _,
            matched: _,
            counted: _,
            link_since_ms: _,
            first_seen_ms: _,
            started_ms: _,
            last_seen_ms: _,
            alias: _,
        } = &**row;
        let has_failed = !healthy && now_ms.saturating_sub(*health_since_ms) >= UNHEALTHY_AFTER_MS;
        let mut exceptions = exceptions.clone();
        if let Some(upgrade) = exceptions.as_mut().and_then(|it| it.upgrade.as_mut()) {
            upgrade.since_ms = 0;
        }
        if let Some((_, until_ms)) = exceptions.as_mut().and_then(|it| it.draining.as_mut()) {
            *until_ms = 0;
        }
        Profile {
            healthy: *healthy,
            has_failed,
            link: *link,
            delivery: delivery.as_deref().map(|delivery| Delivery {
                offered_ms: 0,
                dropped: 0,
                loops_until_ms: u64::from(delivery.loops_until_ms > now_ms),
                converged_ms: u64::from(delivery.converged_ms != 0),
                ..delivery.clone()
            }),
            exceptions,
            resolved: *resolved,
            shared: SharedProfile::of(shared),
        }
    }
}

impl SharedProfile {
    fn of(shared: &SharedFields) -> Self {
        // No `..`, as in `Profile::of`.
        let SharedFields {
            many_collectors,
            sdk,
            capabilities,
            health_status,
            reported,
            refused,
            duplicate,
            heard_in,
            reverted,
            granted,
            previous_owner,
            stopped,
            restart_pending,
            websocket,
            build,
            installed,
            token,
            shape: _,
            inheritable: _,
            inherited: _,
            health_error: _,
            config_error: _,
            effective: _,
            overlap: _,
            first_exits: _,
        } = shared;
        SharedProfile {
            flags: [
                *many_collectors,
                *sdk,
                *duplicate,
                *reverted,
                *stopped,
                *restart_pending,
                *websocket,
            ],
            token: token_name(token).into(),
            capabilities: *capabilities,
            health_status: health_status.clone(),
            reported: *reported,
            refused: refused.clone(),
            heard_in: *heard_in,
            granted: granted.clone(),
            previous_owner: previous_owner.clone(),
            build: build.as_ref().map(|build| build.hash().into()),
            installed: *installed,
        }
    }
}
