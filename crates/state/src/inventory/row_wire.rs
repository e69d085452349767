//! A row between nodes: one flat struct, however the row is laid out in memory.

use std::sync::Arc;

use fleet::offer::Reported;
use otelconfig::add::sensitive::exits::Exits;
use otelconfig::read::host::Overlap;
use primitives::digest::Digest;
use proto::store::Link;
use proto::uid::Uid;

use super::row::Exceptions;
use super::values::Values;
use super::{Delivery, Owner, Row, RowFields, Shape, SharedFields};

/// Declares the struct and both conversions from one list. `serde(flatten)` would hide the fields from the test that
/// freezes them.
macro_rules! wire_row {
    (
        own { $($(#[$own_attribute:meta])* $own:ident: $own_type:ty,)* }
        shared { $($(#[$shared_attribute:meta])* $shared:ident: $shared_type:ty,)* }
    ) => {
        #[derive(serde::Serialize, serde::Deserialize)]
        pub(super) struct WireRow {
            $($(#[$own_attribute])* $own: $own_type,)*
            $($(#[$shared_attribute])* $shared: $shared_type,)*
        }

        impl From<Row> for WireRow {
            fn from(Row(row): Row) -> Self {
                let shared = Arc::unwrap_or_clone(row.shared);
                WireRow { $($own: row.$own,)* $($shared: shared.$shared,)* }
            }
        }

        impl From<WireRow> for Row {
            fn from(wire: WireRow) -> Self {
                Row(Box::new(RowFields {
                    $($own: wire.$own,)*
                    matched: Default::default(),
                    counted: Default::default(),
                    shared: Arc::new(SharedFields { $($shared: wire.$shared,)* build: None, installed: None }),
                }))
            }
        }
    };
}

wire_row! {
    own {
        uid: Uid,
        version: u64,
        values: Values,
        link: Link,
        link_since_ms: u64,
        first_seen_ms: u64,
        healthy: bool,
        health_since_ms: u64,
        started_ms: u64,
        delivery: Option<Box<Delivery>>,
        exceptions: Option<Box<Exceptions>>,
        resolved: u64,
        last_seen_ms: u64,
        alias: bool,
    }
    shared {
        #[serde(with = "crate::wire")]
        shape: Shape,
        many_collectors: bool,
        sdk: bool,
        #[serde(with = "crate::wire")]
        token: Arc<str>,
        capabilities: u64,
        inheritable: bool,
        inherited: bool,
        #[serde(with = "crate::wire")]
        health_status: Arc<str>,
        #[serde(with = "crate::wire")]
        health_error: Arc<str>,
        reported: Option<(Digest, Reported)>,
        #[serde(with = "crate::wire")]
        config_error: Arc<str>,
        refused: Box<[Digest]>,
        duplicate: bool,
        heard_in: u16,
        reverted: bool,
        #[serde(with = "crate::wire")]
        granted: Option<Owner>,
        #[serde(with = "crate::wire")]
        previous_owner: Option<Owner>,
        stopped: bool,
        restart_pending: bool,
        websocket: bool,
        overlap: Overlap,
        first_exits: Option<Exits>,
        #[serde(with = "crate::wire")]
        effective: Arc<str>,
    }
}
