//! How much of a host's disk the collector's queues may take.

use std::path::Path;

/// A generated config reads the variable for its number of queues, rounded up to one of these.
const COUNTS: [u64; 6] = [1, 2, 4, 8, 16, 32];

/// A queue must hold one batch. `systemd.sh` repeats these limits.
const QUEUE_BYTES_MIN: u64 = 512 << 10;
const MEASURED_BYTES_MAX: u64 = 4 << 30;

/// The lines of `agent.env` that divide a budget in bytes among the queues.
pub(super) fn variables(budget: u64) -> String {
    let line = |count: u64| {
        let bytes = (budget / count).max(QUEUE_BYTES_MIN);
        format!("    MUSTER_QUEUE_BYTES_{count}: \"{bytes}\"\n")
    };
    COUNTS.map(line).concat()
}

/// The budget for a storage directory on this host, which need not exist yet. `None` if its volume cannot be measured.
pub fn measured_budget(storage: &str) -> Option<u64> {
    let storage = std::path::absolute(storage).ok()?;
    storage.ancestors().find_map(volume_bytes).map(share_of)
}

/// A queue's file can be several times its content, and the Supervisor needs room for the next config.
fn share_of(volume_bytes: u64) -> u64 {
    (volume_bytes / 8).min(MEASURED_BYTES_MAX)
}

#[cfg(unix)]
fn volume_bytes(path: &Path) -> Option<u64> {
    let volume = rustix::fs::statvfs(path).ok()?;
    Some(volume.f_blocks.saturating_mul(volume.f_frsize))
}

#[cfg(not(unix))]
fn volume_bytes(_: &Path) -> Option<u64> {
    None
}

/// Parses `--queue-budget`, in bytes. It also takes the units of Kubernetes, such as `Gi`.
pub fn size(text: &str) -> Result<u64, &'static str> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = match &text[digits.len()..] {
        "" => Some(1),
        "Ki" | "KiB" => Some(1 << 10),
        "Mi" | "MiB" => Some(1 << 20),
        "Gi" | "GiB" => Some(1 << 30),
        _ => None,
    };
    let number = digits.parse::<u64>().ok();
    let bytes = number
        .zip(unit)
        .and_then(|(number, unit)| number.checked_mul(unit));
    bytes
        .filter(|it| (QUEUE_BYTES_MIN..=1 << 40).contains(it))
        .ok_or("expected a size from 512KiB to 1024GiB, such as 2GiB")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_budget_is_an_eighth_of_the_volume_and_each_queue_holds_a_batch() {
        assert_eq!(share_of(64 << 20), 8 << 20);
        assert_eq!(share_of(1 << 40), 4 << 30);
        let lines = variables(8 << 20);
        assert_eq!(lines.lines().count(), 6);
        assert!(lines.contains("MUSTER_QUEUE_BYTES_1: \"8388608\""));
        assert!(lines.contains("MUSTER_QUEUE_BYTES_8: \"1048576\""));
        assert!(lines.contains("MUSTER_QUEUE_BYTES_32: \"524288\""));
    }

    #[test]
    #[cfg(unix)]
    fn a_directory_that_does_not_exist_yet_is_measured_by_its_parent() {
        let parent = tempfile::tempdir().unwrap();
        let budget = |path: &Path| measured_budget(path.to_str().unwrap()).unwrap();
        assert_eq!(budget(&parent.path().join("a/b")), budget(parent.path()));
    }

    #[test]
    fn sizes_have_binary_units() {
        assert_eq!(size("2GiB"), Ok(2 << 30));
        assert_eq!(size("64Mi"), Ok(64 << 20));
        for wrong in ["", "0", "1KiB", "2GB", "-1Gi", "1.5Gi", "99999999999999Gi"] {
            assert!(size(wrong).is_err(), "{wrong}");
        }
    }
}
