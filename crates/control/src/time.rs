//! Times as reports and certificates write them.

/// A time in RFC 3339, without its milliseconds.
pub(crate) fn second(at_ms: u64) -> String {
    humantime::format_rfc3339_seconds(
        std::time::UNIX_EPOCH + std::time::Duration::from_millis(at_ms),
    )
    .to_string()
}
