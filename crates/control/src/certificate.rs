//! Convergence certificates.
//!
//! Member lists and agent records move on after a rollout, so the controller records the evidence as the rollout
//! completes. `controller::advance` calls [`record()`] for a family's rollout, which includes each child of an overlay's
//! rollout. `controller::overlay` calls it for the parent.
//!
//! The record is stored unsigned. `crates/api/src/proof.rs` signs it with the current key whenever it is read.

mod audit;
mod caveats;
mod counts;
mod elsewhere;
mod lines;
mod overlay;
mod period;
mod record;
mod restarts;
mod retention;
mod secret;
mod survey;

use std::fmt::Write;

use crate::time::second;
use formats::certificate::document;
use otelconfig::add::overlay::Overlay;
use partition::control::Documents;
use partition::ledger::Fatal;
use proto::store;

pub use period::of_period;
pub use record::record;

use partition::ledger::{View, table};

/// Certificates of families that are kept, and as many of overlays. The oldest go first. Those of stable revisions are
/// kept besides.
pub const KEPT: usize = 1_000;
/// Agent lines that are kept over all certificates. The newest certificate is kept whatever its size.
pub const LINES_KEPT: u64 = 2_000_000;

fn lines_key(rollout: &str, chunk: u32) -> Vec<u8> {
    [rollout.as_bytes(), &[0], &chunk.to_be_bytes()].concat()
}

/// One chunk of a certificate's agent lines in canonical JSON. None: the certificate has been removed.
pub fn read_lines(view: &View, rollout: &str, chunk: u32) -> Result<Option<String>, Fatal> {
    let key = lines_key(rollout, chunk);
    let Some((_, lines)) = view.get::<store::CertificateLines>(table::CERTIFICATE_LINES, &key)?
    else {
        return Ok(None);
    };
    let bytes = zstd::decode_all(lines.zstd.as_slice())
        .map_err(|error| Fatal::because("decompress certificate lines", error))?;
    let text = String::from_utf8(bytes)
        .map_err(|error| Fatal::because("decode certificate lines", error))?;
    Ok(Some(text))
}

/// Writes the JSON document piece by piece, with one agent per line.
#[derive(Default)]
pub struct Json {
    has_lines: bool,
}

impl Json {
    /// Everything before the first agent. `header` has no agents.
    pub fn begin(header: &document::Document) -> serde_json::Result<String> {
        let text = serde_json::to_string_pretty(header)?;
        Ok(text.trim_end_matches([']', '\n', '}']).to_owned())
    }

    pub fn line(&mut self, out: &mut String, canonical: &str) {
        let comma = if std::mem::replace(&mut self.has_lines, true) {
            ","
        } else {
            ""
        };
        let _ = write!(out, "{comma}\n    {canonical}");
    }

    pub const END: &str = "\n  ]\n}\n";
}

/// The version that an overlay's rollout delivers. Empty if it is not stored.
fn overlay_of(documents: &Documents, rollout: &store::Rollout) -> Overlay {
    let overlay = documents.overlay(&rollout.family, rollout.to);
    overlay.unwrap_or_default()
}

/// A time in RFC 3339, or an empty string for 0.
pub fn timestamp(at_ms: u64) -> String {
    // RFC 3339 ends with the year 9999.
    let at_ms = at_ms.min(253_402_300_799_999);
    match at_ms {
        0 => String::new(),
        _ => humantime::format_rfc3339_millis(
            std::time::UNIX_EPOCH + std::time::Duration::from_millis(at_ms),
        )
        .to_string(),
    }
}
