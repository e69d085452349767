//! Every limit of the edge: name, unit, default, reason. The one list that `--limit` and the manual are made from.
//!
//! `in_flight_bytes` counts compressed and decompressed bytes from arrival until the response. It excludes connection
//! buffers (1 MiB for HTTP/2), WebSocket messages up to 4 KiB that do not go to a leader, decoded reports, allocator
//! overhead and operator requests.

mod setting;

use std::time::Duration;

pub use setting::{Described, LimitError};
use setting::{Kind, MAX_BYTES, MAX_COUNT, MAX_MS, Plain};

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

/// Makes the struct, its defaults and its settings by name from one list, so that none of them can lack a limit.
/// `name: type as Kind[least, most] = default`; without brackets any value above 0 that the kind can hold.
macro_rules! limits {
    ($($(#[doc = $meaning:literal])+ $name:ident: $type:ty as $kind:ident $([$least:expr, $most:expr])? = $default:expr,)+) => {
        /// All limits. The defaults suit a gateway with 4 GiB of memory and 100 000 agents.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct Limits {
            $($(#[doc = $meaning])+ pub $name: $type,)+
        }

        impl Default for Limits {
            fn default() -> Self {
                Limits { $($name: $default,)+ }
            }
        }

        impl Limits {
            /// Sets the limit `name` to `value`, written as people write it: `64MiB`, `1h 30min`, `5000`.
            pub fn set(&mut self, name: &str, value: &str) -> Result<(), LimitError> {
                match name {
                    $(stringify!($name) => {
                        let range = Kind::$kind.range()$(.min_max($least, $most))?;
                        let plain = Kind::$kind.read(stringify!($name), value, range)?;
                        self.$name = Plain::of(plain);
                    })+
                    _ => return Err(LimitError::unknown(name)),
                }
                Ok(())
            }

            /// Every limit, in the order of the list.
            pub fn described() -> Vec<Described> {
                let defaults = Limits::default();
                vec![$(Described {
                    name: stringify!($name),
                    default: Kind::$kind.show(defaults.$name.plain()),
                    meaning: concat!($($meaning),+).trim_start(),
                },)+]
            }
        }
    };
}

limits! {
    // === messages ===
    /// Maximum size of a message from an agent, after decompression. The OpAMP specification recommends 64 MiB.
    receive_bytes: usize as Bytes = 64 * MIB,
    /// Maximum size of a message to an agent, before compression. Agents accept up to 64 MiB.
    send_bytes: usize as Bytes = 64 * MIB,
    /// Maximum decompression ratio for messages above 1 MiB. Text rarely exceeds 20; a gzip bomb is near 1000.
    inflate_ratio: usize as Count = 100,
    /// Maximum nesting depth of health, components and attributes. Typical messages have 4 levels.
    depth: u32 as Count[1, 64] = 32,
    /// Maximum number of fields in a message, at all levels. Bounds the memory used for decoding.
    fields: u32 as Count = 100_000,
    /// Maximum size of a string. Supervisors send errors that include up to 1 MiB of logs.
    string_bytes: usize as Bytes = MIB + 64 * KIB,
    /// Maximum entries in a map or list. Component lists typically have a few hundred.
    map_entries: u32 as Count = 10_000,
    /// Minimum response size for compression. Smaller responses already fit in one packet.
    gzip_from_bytes: usize as Bytes[0, MAX_BYTES] = KIB,

    // === the whole gateway ===
    /// Maximum total size of messages being received or handled, across all connections.
    in_flight_bytes: usize as Bytes = 256 * MIB,
    /// Maximum reports waiting for a leader, across all connections.
    in_flight_reports: usize as Count = 8192,
    /// Maximum connections served at once. Additional connections get a 503 response.
    connections: usize as Count = 120_000,
    /// Maximum HTTP connections kept open between polls. Further ones are closed after the response.
    polling_connections: usize as Count[0, MAX_COUNT] = 120_000,
    /// Maximum excess connections accepted to send a 503 response. Further connections wait.
    refused_connections: usize as Count[0, MAX_COUNT] = 1024,
    /// Maximum sessions kept in memory, at about 150 bytes each.
    sessions: usize as Count = 2_000_000,
    /// Idle time after which a session is dropped.
    session_idle: Duration as Time = Duration::from_secs(3600),

    // === one agent, one connection ===
    /// Maximum queued requests per agent. The messages of one WebSocket connection count as one.
    waiting_per_agent: usize as Count = 8,
    /// Maximum agents sharing one WebSocket connection, for example through a proxy.
    agents_per_connection: usize as Count = 10_000,
    /// Maximum messages that wait or are handled per WebSocket connection. Beyond that it is not read.
    messages_per_connection: usize as Count = 64,
    /// Consecutive malformed messages after which a WebSocket connection is closed with code 1008.
    malformed_in_a_row: u32 as Count = 64,
    /// Size of each read while a WebSocket message arrives. An idle connection has no buffer.
    ws_read_buffer_bytes: usize as Bytes = 8 * KIB,
    /// Maximum size of a request's headers.
    header_bytes: usize as Bytes = 16 * KIB,
    /// Maximum concurrent requests per HTTP/2 connection.
    h2_streams: u32 as Count = 128,

    // === collectors' own metrics ===
    /// Maximum size of a request to /v1/metrics, before and after decompression. Typical requests have 7 KiB.
    metrics_bytes: usize as Bytes = MIB,
    /// Maximum total size of the metrics requests being received. Further ones are dropped.
    metrics_in_flight_bytes: usize as Bytes = 32 * MIB,
    /// Maximum metrics requests handled per second. Further ones are dropped.
    metrics_per_second: usize as Count = 5000,
    /// Maximum connections kept open after a metrics request, beside those of collectors that export at least every 15 s.
    metrics_connections: usize as Count[0, MAX_COUNT] = 256,

    // === time ===
    /// Timeout for a TLS handshake.
    handshake_timeout: Duration as Time = Duration::from_secs(10),
    /// Timeout for receiving a request's headers.
    header_timeout: Duration as Time = Duration::from_secs(10),
    /// Timeout for receiving a request body or WebSocket message.
    body_timeout: Duration as Time = Duration::from_secs(60),
    /// Interval in which an incomplete body or WebSocket message must deliver another `progress_bytes`.
    progress_timeout: Duration as Time = Duration::from_secs(10),
    /// Minimum bytes per `progress_timeout`. The defaults require 1.6 KiB/s.
    progress_bytes: usize as Bytes = 16 * KIB,
    /// Time after which a peer that reads no data is disconnected.
    write_timeout: Duration as Time = Duration::from_secs(20),
    /// Idle timeout for HTTP connections. Keep it above the poll interval (30 s) and Go's client idle timeout (90 s).
    keep_alive: Duration as Time = Duration::from_secs(120),
    /// Idle time after which a WebSocket peer is pinged. Keep it above the heartbeat interval (30 s).
    ws_ping: Duration as Time = Duration::from_secs(35),
    /// Time after which a WebSocket peer that sends nothing, including pongs, is disconnected.
    ws_read_timeout: Duration as Time = Duration::from_secs(75),
    /// Timeout for a leader's response. Keep it above the 8 s that a report can wait for a leader.
    report_timeout: Duration as Time = Duration::from_secs(10),
    /// Time for which a WebSocket agent's report that its collector is stopping or starting waits for the next one.
    passing_state_hold: Duration as Time[0, 10_000] = Duration::from_secs(2),
    /// Interval between presence updates to leaders. After a gateway crash, agents seen since the last update must
    /// resend their full state (0.3% of agents with 30 s polls).
    presence_every: Duration as Time = Duration::from_millis(100),
    /// Interval between comparisons of this gateway's WebSockets with those of its region's other gateways.
    rebalance_every: Duration as Time = Duration::from_secs(10),
    /// Maximum share of its WebSockets that a busy gateway closes per `rebalance_every`. 0 turns rebalancing off.
    rebalance_percent: u32 as Count[0, 100] = 3,
    /// Period over which WebSocket connections are closed during a drain. New connections get a 503 response.
    drain_spread: Duration as Time[0, MAX_MS] = Duration::from_secs(3),
    /// Maximum duration of a drain.
    drain_timeout: Duration as Time = Duration::from_secs(5),
    /// Interval between checks for a replaced certificate.
    certificate_poll: Duration as Time = Duration::from_secs(5),
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(name: &str, value: &str) -> Result<Limits, String> {
        let mut limits = Limits::default();
        match limits.set(name, value) {
            Ok(()) => Ok(limits),
            Err(error) => Err(error.to_string()),
        }
    }

    #[test]
    fn every_limit_can_be_set_by_name_and_its_shown_default_is_its_default() {
        let mut limits = Limits::default();
        for limit in Limits::described() {
            limits.set(limit.name, &limit.default).unwrap();
            assert!(!limit.meaning.is_empty(), "{}", limit.name);
        }
        assert_eq!(limits, Limits::default());
    }

    #[test]
    fn bytes_durations_and_counts_are_read_as_people_write_them() {
        assert_eq!(set("receive_bytes", "8MiB").unwrap().receive_bytes, 8 << 20);
        assert_eq!(set("receive_bytes", "8 kib").unwrap().receive_bytes, 8192);
        assert_eq!(set("receive_bytes", "500").unwrap().receive_bytes, 500);
        let body = set("body_timeout", "1m 30s").unwrap().body_timeout;
        assert_eq!(body, Duration::from_secs(90));
        assert_eq!(set("fields", "200_000").unwrap().fields, 200_000);
        assert_eq!(
            set("drain_spread", "0s").unwrap().drain_spread,
            Duration::ZERO
        );
    }

    #[test]
    fn a_value_that_is_none_is_refused_with_the_limit_and_what_it_takes() {
        for (name, value, part) in [
            ("receive_bytes", "64MB", "KiB"),
            ("receive_bytes", "99999999999999999999", "KiB"),
            ("connections", "0", "from 1"),
            ("connections", "many", "a number"),
            ("depth", "65", "to 64"),
            ("body_timeout", "60", "30s"),
            ("body_timeout", "1000years", "30days"),
            ("presence_every", "0s", "from 1ms"),
        ] {
            let said = set(name, value).unwrap_err();
            assert!(said.contains(name) && said.contains(part), "{said}");
        }
    }

    #[test]
    fn an_unknown_name_is_refused_with_those_near_it() {
        let said = set("body_timout", "1s").unwrap_err();
        assert!(
            said.contains("`body_timout`") && said.contains("body_timeout"),
            "{said}"
        );
        let said = set("in_flight", "1").unwrap_err();
        assert!(
            said.contains("in_flight_bytes, in_flight_reports"),
            "{said}"
        );
        let said = set("colour", "1").unwrap_err();
        assert!(!said.contains("did you mean"), "{said}");
    }

    #[test]
    fn the_manual_lists_every_limit_with_its_default() {
        let manual = include_str!("../../docs/reference/settings.md");
        for limit in Limits::described() {
            let row = format!("| `{}` | {} |", limit.name, limit.default);
            assert!(
                manual.contains(&row),
                "docs/reference/settings.md lacks {row}"
            );
        }
    }
}
