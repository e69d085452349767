//! Decides which files of a directory are manifests.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::{parse, read_file, references};
use crate::exit::Failure;
use crate::output::notice;
use crate::render::text::clean;

/// Directories are not read recursively, which is easy to miss when a subdirectory has manifests.
pub(super) fn note_subdirectories(directory: &Path, given: &[PathBuf]) {
    let entries = |it: &Path| {
        std::fs::read_dir(it)
            .into_iter()
            .flatten()
            .flatten()
            .map(|it| it.path())
    };
    let is_manifest = |file: PathBuf| {
        let is_yaml = file
            .extension()
            .is_some_and(|it| it == "yaml" || it == "yml")
            && file.is_file();
        let text = (is_yaml && !given.contains(&file))
            .then(|| read_file(&file).ok())
            .flatten();
        text.is_some_and(|it| it.contains("muster/v") && !leaktest::is_case_file(&it))
    };
    let is_hidden = |it: &PathBuf| {
        it.file_name()
            .is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
    };
    let unread = entries(directory).filter(|it| !is_hidden(it) && !given.contains(it));
    for below in unread
        .filter(|it| entries(it).any(is_manifest))
        .collect::<BTreeSet<_>>()
    {
        notice(clean(&format!(
            "skipped the manifests in {0}: add -f {0} to read them",
            below.display()
        )));
    }
}

pub(super) fn no_manifests(directory: &Path) -> Failure {
    Failure::usage(format!(
        "{} has no *.yaml, *.yml or *.json manifests",
        directory.display()
    ))
}

/// JSON counts, and a hidden file does not.
pub(super) fn is_yaml_file(path: &Path) -> bool {
    let hidden = path
        .file_name()
        .is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
    let yaml = path.extension().is_some_and(|extension| {
        ["yaml", "yml", "json"]
            .iter()
            .any(|known| extension.eq_ignore_ascii_case(known))
    });
    yaml && !hidden && path.is_file()
}

pub(super) fn files_of(directory: &Path) -> Result<Vec<PathBuf>, Failure> {
    let fail = |error| Failure::usage(format!("cannot list {}: {error}", directory.display()));
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(fail)? {
        let path = entry.map_err(fail)?.path();
        if is_yaml_file(&path) {
            files.push(path);
        }
    }
    files.sort();
    // Collector configs that a manifest references are YAML files too, but must not be sent as manifests.
    let (mut named, mut samples, mut skipped) = (BTreeSet::new(), BTreeSet::new(), BTreeMap::new());
    for file in &files {
        // An unreadable file is reported when it is read as a manifest or a config.
        let Ok(text) = read_file(file) else { continue };
        if leaktest::is_otlp_json(&text) {
            samples.insert(file.clone());
            continue;
        }
        match skip_reason(file, &text) {
            Some(reason) => {
                skipped.insert(file.clone(), reason);
            }
            None => {
                let names = references("", &text).unwrap_or_default();
                named.extend(
                    names
                        .iter()
                        .filter_map(|name| directory.join(name).canonicalize().ok()),
                );
            }
        }
    }
    files.retain(|file| !file.canonicalize().is_ok_and(|file| named.contains(&file)));
    files.retain(|file| !samples.contains(file));
    for file in files.extract_if(.., |file| skipped.contains_key(file)) {
        notice(clean(&format!(
            "skipped {}: {}",
            file.display(),
            skipped[&file]
        )));
    }
    if files.is_empty() {
        return Err(no_manifests(directory));
    }
    Ok(files)
}

/// Why a file in a directory is not a manifest. Anything that might be a broken manifest is sent and refused instead,
/// because skipping it would make `--source` prune its objects.
pub(super) fn skip_reason(path: &Path, text: &str) -> Option<&'static str> {
    const FOREIGN: &str = "it is not a Muster manifest";
    let mentions_muster = text.to_ascii_lowercase().contains("muster/v");
    let Ok(documents) = parse(text) else {
        // Editors and build tools write JSON with comments, which does not parse as YAML.
        let is_json = path
            .extension()
            .is_some_and(|extension| extension.eq_ignore_ascii_case("json"));
        return (is_json && !mentions_muster && !text.contains("apiVersion")).then_some(FOREIGN);
    };
    let is_foreign = |document: &Value| {
        let field = |key: &str| document[key].as_str().map(str::to_ascii_lowercase);
        match (field("apiVersion"), field("kind").as_deref()) {
            (_, Some("kustomization")) => true,
            (_, Some("family" | "plan" | "budget" | "overlay")) => false,
            // Kyverno and Kubernetes have a kind Policy too, so that one is judged by its apiVersion.
            _ if mentions_muster => false,
            (Some(version), _) => !version.contains("muster"),
            (None, _) => ["kind", "metadata", "spec"]
                .iter()
                .all(|key| document.get(key).is_none()),
        }
    };
    if documents.iter().all(Value::is_null) {
        return Some("it is empty or has only comments");
    }
    documents.iter().all(is_foreign).then_some(FOREIGN)
}
