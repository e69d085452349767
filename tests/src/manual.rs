//! Runs the commands of a page of the manual as they are printed.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::network::Network;
use crate::process::{Signal, signal_group};
use crate::server::binary;

/// Runs the `sh` blocks of `docs/<page>` in one shell in an empty directory; every command must succeed. `muster` and
/// `programs` are on the PATH. Pages use fixed ports, so call this inside [`crate::network::in_own_network`].
/// Returns their stdout.
pub fn follow(page: &str, programs: &[(&str, PathBuf)], env: &[(&str, &str)]) -> String {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
    let text = std::fs::read_to_string(docs.join(page)).unwrap();
    let blocks = text.split("```sh\n").skip(1);
    let script: String = blocks
        .map(|rest| rest.split_once("```").unwrap().0)
        .collect();

    let _network = Network::start();
    let (tools, directory) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    for (name, path) in programs.iter().chain(&[("muster", binary())]) {
        std::os::unix::fs::symlink(path, tools.path().join(name)).unwrap();
    }
    let path = format!(
        "{}:{}",
        tools.path().display(),
        std::env::var("PATH").unwrap()
    );
    let [stdout, stderr] = ["stdout", "stderr"].map(|name| tools.path().join(name));
    let mut shell = Command::new("timeout")
        .args(["300", "bash", "-euxo", "pipefail", "-c", &script])
        .current_dir(directory.path())
        .env_clear()
        .env("PATH", path)
        .envs(env.iter().copied())
        .stdin(Stdio::null())
        .stdout(File::create(&stdout).unwrap())
        .stderr(File::create(&stderr).unwrap())
        .process_group(0)
        .spawn()
        .unwrap();
    let status = shell.wait().unwrap();
    signal_group(shell.id(), Signal::KILL);
    let [output, trace] = [stdout, stderr].map(|file| std::fs::read_to_string(file).unwrap());
    assert!(
        status.success(),
        "{page}: {status}; files are kept in {}\n{output}\n{trace}",
        directory.keep().display()
    );
    output
}
