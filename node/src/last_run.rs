//! The file `last-run` in the data directory: a confirmed time at which the process ran, in Unix milliseconds.
//!
//! With it, the next start notices that the clock has jumped. See `partition::clock`.

use std::io::Write;
use std::path::Path;
use std::time::Duration;

use partition::clock::{CLOCK, NOTE_INTERVAL_MS};

pub(crate) const WRITE_INTERVAL: Duration = Duration::from_millis(NOTE_INTERVAL_MS);

const FILE: &str = "last-run";

/// Without the file, as after a restore, the system's clock is trusted.
pub(crate) fn resume(dir: &Path) {
    let text = std::fs::read_to_string(dir.join(FILE)).unwrap_or_default();
    if let Ok(last_ms) = text.trim().parse() {
        CLOCK.resume(last_ms);
    }
    if !CLOCK.is_confirmed() {
        tracing::warn!(
            jump_s = CLOCK.jump_ms() / 1000,
            "the clock has jumped since the last run; freezes and pins last, and no evidence is stored, until the time is confirmed"
        );
    }
}

/// Blocks.
pub(crate) fn write(dir: &Path) {
    let replace = || {
        let new = dir.join(FILE).with_extension("new");
        let mut file = std::fs::File::create(&new)?;
        writeln!(file, "{}", CLOCK.now_ms())?;
        file.sync_all()?;
        std::fs::rename(new, dir.join(FILE))
    };
    if CLOCK.is_confirmed()
        && let Err(error) = replace()
    {
        tracing::warn!(%error, "cannot write {FILE} in the data directory");
    }
}
