//! Builds the console with npm and lists its files for `include_bytes!`.
//!
//! The build runs on a copy in `OUT_DIR`, because the sources may be read-only or shared with another build.

use std::error::Error;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{env, fs, io};

/// Set to `skip` to build without the console.
const SWITCH: &str = "MUSTER_CONSOLE";
const NODE_MIN: (u32, u32) = (20, 19);

/// Entries of `console/` that the build does not read.
const NOT_SOURCES: [&str; 7] = [
    "embed",
    "node_modules",
    "dist",
    "e2e",
    "test-results",
    "playwright-report",
    "README.md",
];

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("cannot build the web console: {error}");
            eprintln!("to build Muster without the console, set {SWITCH}=skip");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-env-changed={SWITCH}");
    let out = PathBuf::from(env::var("OUT_DIR")?);
    let mut table = String::from("&[\n");
    if !env::var(SWITCH).is_ok_and(|value| value == "skip") {
        let dist = build(&out)?;
        writeln!(
            table,
            "(\"index.html\", include_bytes!({:?})),",
            dist.join("index.html")
        )?;
        let mut assets: Vec<_> = fs::read_dir(dist.join("assets"))?.collect::<Result<_, _>>()?;
        assets.sort_by_key(fs::DirEntry::file_name);
        for asset in assets {
            writeln!(
                table,
                "({:?}, include_bytes!({:?})),",
                asset.file_name(),
                asset.path()
            )?;
        }
    }
    Ok(fs::write(out.join("files.rs"), table + "]")?)
}

/// Returns the directory with the built files.
fn build(out: &Path) -> Result<PathBuf, Box<dyn Error>> {
    check_node()?;
    let (console, modules) = (out.join("console"), out.join("console/node_modules"));
    fs::create_dir_all(&console)?;
    for entry in fs::read_dir(&console)? {
        let path = entry?.path();
        if path != modules {
            remove(&path)?;
        }
    }
    // Cargo runs a build script in the directory of its package.
    for entry in fs::read_dir("..")? {
        let entry = entry?;
        if !NOT_SOURCES.iter().any(|name| entry.file_name() == *name) {
            copy(&entry.path(), &console.join(entry.file_name()))?;
        }
    }
    remove(&out.join("proto"))?;
    copy(
        Path::new("../../proto/muster/v1"),
        &out.join("proto/muster/v1"),
    )?;

    remove(&out.join("docs"))?;
    copy(Path::new("../../docs"), &out.join("docs"))?;
    // The editor's template for a new overlay.
    remove(&out.join("deploy"))?;
    copy(
        Path::new("../../deploy/overlays"),
        &out.join("deploy/overlays"),
    )?;

    let (lock, installed) = (
        fs::read(console.join("package-lock.json"))?,
        modules.join(".installed-lock"),
    );
    if fs::read(&installed).ok().as_ref() != Some(&lock) {
        npm(
            &console,
            &[
                "ci",
                "--omit=dev",
                "--no-audit",
                "--no-fund",
                "--prefer-offline",
            ],
        )?;
        fs::write(installed, lock)?;
    }
    npm(&console, &["run", "build"])?;
    Ok(console.join("dist"))
}

fn check_node() -> Result<(), String> {
    let (major, minor) = NODE_MIN;
    let needed = format!("install Node.js {major}.{minor} or newer with npm (https://nodejs.org)");
    let output = Command::new("node").arg("--version").output();
    let output = output.map_err(|_| format!("`node` is not in PATH: {needed}"))?;
    let version = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    let mut parts = version
        .trim_start_matches('v')
        .split('.')
        .map(|part| part.parse().unwrap_or(0));
    match (parts.next().unwrap_or(0), parts.next().unwrap_or(0)) >= NODE_MIN {
        true => Ok(()),
        false => Err(format!("Node.js {version} is too old: {needed}")),
    }
}

fn npm(directory: &Path, arguments: &[&str]) -> Result<(), String> {
    // Cargo would read npm's standard output as instructions.
    let status = Command::new("npm")
        .args(arguments)
        .current_dir(directory)
        .stdout(io::stderr())
        .status();
    match status.map_err(|error| format!("cannot run `npm`: {error}; install npm"))? {
        status if status.success() => Ok(()),
        status => Err(format!(
            "`npm {}` ended with {status}; its output is above",
            arguments.join(" ")
        )),
    }
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    println!("cargo:rerun-if-changed={}", from.display());
    if !from.is_dir() {
        return fs::write(to, fs::read(from)?);
    }
    fs::create_dir_all(to)?;
    fs::read_dir(from)?.try_for_each(|entry| {
        let entry = entry?;
        copy(&entry.path(), &to.join(entry.file_name()))
    })
}

fn remove(path: &Path) -> io::Result<()> {
    match (path.exists(), path.is_dir()) {
        (false, _) => Ok(()),
        (true, true) => fs::remove_dir_all(path),
        (true, false) => fs::remove_file(path),
    }
}
