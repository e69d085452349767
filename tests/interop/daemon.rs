//! A third-party server that runs for the length of a test.

use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use system_tests::scene::PATIENCE;
use system_tests::wait::{eventually_blocking, holds};

/// Killed on drop.
pub struct Daemon {
    process: Child,
    log: PathBuf,
}

impl Daemon {
    /// Runs it in `home`, and waits until it accepts connections at `address`.
    pub fn start(command: &mut Command, home: &Path, address: SocketAddr) -> Self {
        let log = home.join("daemon.log");
        let file = std::fs::File::create(&log).unwrap();
        let spawned = command
            .current_dir(home)
            .stdin(Stdio::null())
            .stdout(file.try_clone().unwrap())
            .stderr(file)
            .spawn();
        let process = spawned.unwrap_or_else(|error| panic!("cannot run {command:?}: {error}"));
        let daemon = Daemon { process, log };
        eventually_blocking(PATIENCE, "the server to listen", || {
            holds(TcpStream::connect(address).is_ok(), daemon.log())
        });
        daemon
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
