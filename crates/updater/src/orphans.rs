//! Ends what an earlier updater left running.
//!
//! A Supervisor that is stopped during its bootstrap leaves its collector behind, which can then take the next one's ports.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use rustix::process::{Pid, Signal, kill_process};

/// A variable that names the store, in each Supervisor and its children. Unlike a process ID, it is never reused.
pub const MARK: &str = "MUSTER_UPDATER_STARTED_FOR";

/// Call it with the store's lock held, and before starting a Supervisor.
pub fn kill(store: &Path) {
    let mark = [MARK.as_bytes(), b"=", store.as_os_str().as_bytes()].concat();
    for process in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let id = process.file_name().to_str().and_then(|it| it.parse().ok());
        let variables = fs::read(process.path().join("environ")).unwrap_or_default();
        if let Some(id) = id.and_then(Pid::from_raw)
            && variables.split(|it| *it == 0).any(|it| it == mark)
        {
            let _gone = kill_process(id, Signal::KILL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_processes_of_this_store_are_killed() {
        let home = tempfile::tempdir().unwrap();
        let children = ["a", "ab"].map(|store| {
            let mut sleep = std::process::Command::new("sleep");
            sleep.arg("3").env(MARK, home.path().join(store)).spawn()
        });
        // The kernel shows a new program's variables a moment after `spawn` has returned.
        std::thread::sleep(std::time::Duration::from_millis(500));
        kill(&home.path().join("a"));
        let ended_by_itself = children.map(|it| it.unwrap().wait().unwrap().success());
        assert_eq!(ended_by_itself, [false, true]);
    }
}
