//! Finds the commit of this build: `MUSTER_COMMIT`, else the checkout's, else none.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo:rerun-if-env-changed=MUSTER_COMMIT");
    let given = std::env::var("MUSTER_COMMIT").unwrap_or_default();
    let given = given.split_whitespace().next().map(str::to_owned);
    let commit = given.or_else(checked_out).unwrap_or_default();
    let version = match commit.as_str() {
        "" => env!("CARGO_PKG_VERSION").to_owned(),
        commit => format!("{} ({commit})", env!("CARGO_PKG_VERSION")),
    };
    println!("cargo:rustc-env=MUSTER_BUILD_COMMIT={commit}");
    println!("cargo:rustc-env=MUSTER_BUILD_VERSION={version}");
}

fn checked_out() -> Option<String> {
    // Sources that were unpacked inside another repository must not take its commit.
    if !Path::new("../.git").exists() {
        return None;
    }
    // A new commit on a branch changes only the reflog. Cargo would rerun this for every build if a path were missing.
    for file in ["HEAD", "logs/HEAD"] {
        let path = rev_parse(&["--git-path", file])?;
        if Path::new(&path).exists() {
            println!("cargo:rerun-if-changed={path}");
        }
    }
    rev_parse(&["--short", "HEAD"])
}

fn rev_parse(args: &[&str]) -> Option<String> {
    let output = Command::new("git")
        .arg("rev-parse")
        .args(args)
        .output()
        .ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
