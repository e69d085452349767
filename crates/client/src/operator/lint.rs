//! `muster lint`: reads manifests and reports their problems by file and line, without a server.

mod objects;

use std::path::{Component, Path, PathBuf};

use clap::Args;
use manifest::locate::{self, Place};
use proto::api;

use super::manifests::{self, Loaded};
use crate::exit::{Code, Failure};
use crate::output::{Format, Output, notice};
use crate::render::lint::{self as render, Problem, Report, Severity};

const EXAMPLES: &str = "\
Checks the manifests' structure, their configs and variables, duplicate names, and
the policies and overlays among the given files. Exits with 1 if there is an error; warnings pass.

`muster diff` adds the checks that need a server: the agents, stored objects, components' settings,
leak tests and PromQL.

Examples:
  muster lint -f fleet/
  muster lint -f fleet/ -o github    # annotations in GitHub Actions";

#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct LintArgs {
    /// Manifest file, directory of manifests, or - for stdin (repeatable)
    #[arg(short, long, required = true, value_name = "FILE|DIR")]
    file: Vec<PathBuf>,
    /// Only warn of missing components and pipelines, because the hosts' local config files supply them
    #[arg(long)]
    local_configs: bool,
}

pub fn run(args: &LintArgs, out: Output) -> Result<(), Failure> {
    let report = check(&args.file, args.local_configs)?;
    let shown = match out.format() {
        Format::Github => out.text(&render::github(&report)),
        _ => out.show(&report, render::text),
    };
    if report.errors > 0 {
        let message = format!("the manifests have {}", report.summary());
        return Err(Failure::new(Code::Failed, message));
    }
    notice(report.summary());
    shown
}

fn check(paths: &[PathBuf], local_configs: bool) -> Result<Report, Failure> {
    let (loaded, cases) = manifests::load(paths)?;
    let (mut problems, mut objects) = (Vec::new(), Vec::new());
    for file in &loaded {
        let sent = &file.manifest;
        match manifest::parse(&sent.path, &sent.yaml, &sent.files) {
            Ok(parsed) if file.failures.is_empty() => {
                let documents = parsed.into_iter().zip(locate::documents(sent));
                objects.extend(documents.map(|(manifest, document)| objects::Object {
                    path: &sent.path,
                    manifest,
                    document,
                }));
            }
            _ => problems.extend(mistakes(file)),
        }
    }
    problems.extend(objects::check(&objects, local_configs));
    for path in cases {
        problems.extend(case_mistakes(&path)?);
    }
    Ok(Report::of(problems))
}

/// Why a file does not parse. The reason why a reference cannot be read replaces the parser's "not found".
fn mistakes(file: &Loaded) -> Vec<Problem> {
    let sent = &file.manifest;
    let documents = locate::documents(sent);
    let mut problems = Vec::new();
    // Without documents the file is not YAML, which the parser reports with its line.
    for (name, failure) in file.failures.iter().filter(|_| !documents.is_empty()) {
        let place = documents.iter().find_map(|it| it.reference(name));
        let text = failure.to_string();
        let message = text.trim_start_matches("error: ").replace("\n  ", ": ");
        problems.push(error(&sent.path, place.unwrap_or_default(), message));
    }
    let is_explained = |message: &str| {
        let mut names = file.failures.iter().map(|(name, _)| name);
        names.any(|name| message.contains(&format!("`{name}` was not found")))
    };
    for found in locate::problems(sent) {
        if !is_explained(&found.message) {
            let (file, line) = (found.file, found.line as usize);
            problems.push(error(&sent.path, Place { file, line }, found.message));
        }
    }
    problems
}

/// The mistakes in the structure of a file of test cases.
fn case_mistakes(path: &Path) -> Result<Vec<Problem>, Failure> {
    let sent = api::Manifest {
        path: path.display().to_string(),
        yaml: manifests::read_file(path)?,
        ..Default::default()
    };
    let documents = locate::documents(&sent);
    let place = |message: &str| {
        let (number, text) = message.strip_prefix("document ")?.split_once(": ")?;
        let index = number.parse::<usize>().ok()?.checked_sub(1)?;
        Some(documents.get(index)?.mistake(text))
    };
    let mistakes = leaktest::parse_cases(&sent.yaml).err().unwrap_or_default();
    let problem = |message: String| error(&sent.path, place(&message).unwrap_or_default(), message);
    Ok(mistakes.into_iter().map(problem).collect())
}

/// An error at a place in or below the manifest at `manifest`.
fn error(manifest: &str, place: Place, message: String) -> Problem {
    let path = match place.file.as_str() {
        "" => PathBuf::from(manifest),
        file => Path::new(manifest).with_file_name(file),
    };
    // GitHub matches annotations to files by their plain path.
    let path: PathBuf = path
        .components()
        .filter(|it| *it != Component::CurDir)
        .collect();
    Problem {
        file: path.display().to_string(),
        line: place.line,
        severity: Severity::Error,
        object: String::new(),
        role: String::new(),
        message,
    }
}

#[cfg(test)]
mod tests;
