//! Reads the manifests for `muster apply`, with the config files that they reference.
//!
//! A manifest is sent unchanged. It may reference only files in or below its own directory, after resolving symlinks.

mod directory;
pub(super) mod sharing;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::{Component, Path, PathBuf};

use itertools::Itertools;
use proto::api::Manifest;
use serde_json::Value;

use crate::exit::Failure;
use crate::operator::files::directory_of;
use crate::render::text::{clean, clean_lines};
use directory::{files_of, no_manifests, note_subdirectories};

/// About a hundred times the size of a typical collector config.
const FILE_BYTES_MAX: u64 = 4 << 20;
/// The manifest keys whose values are file paths.
const REFERENCES: [&str; 4] = ["configFile", "baselineFile", "signatureFile", "valuesFile"];
/// Inline configs, labels and variables may use any key, so they are not searched for references.
const FREE_FORM: [&str; 5] = ["config", "baseline", "metadata", "values", "default"];

/// Each path as written.
type References = BTreeSet<String>;

/// A manifest file with those of its references that could be read.
pub struct Loaded {
    pub manifest: Manifest,
    /// Each with the reference that it is about; empty if the manifest is not YAML.
    pub failures: Vec<(String, Failure)>,
}

/// Each path is a file, a directory of manifests, or `-` for stdin. Files of test cases are left out.
pub fn read_all(paths: &[PathBuf]) -> Result<Vec<Manifest>, Failure> {
    let mut manifests = Vec::new();
    for path in paths {
        // A directory without manifests must not count as empty, or `--source` would prune its objects.
        match complete(load_one(path, paths)?.0)? {
            found if found.is_empty() && path.is_dir() => return Err(no_manifests(path)),
            found => manifests.extend(found),
        }
    }
    if manifests.is_empty() {
        return Err(Failure::usage(
            "the files hold only test cases: run them with `muster test`",
        ));
    }
    Ok(manifests)
}

/// Also returns the files of test cases.
pub fn read_with_cases(paths: &[PathBuf]) -> Result<(Vec<Manifest>, Vec<PathBuf>), Failure> {
    let (loaded, cases) = load(paths)?;
    Ok((complete(loaded)?, cases))
}

/// The manifests, or the first failure among them.
fn complete(loaded: Vec<Loaded>) -> Result<Vec<Manifest>, Failure> {
    let complete = |loaded: Loaded| match loaded.failures.into_iter().next() {
        Some((_, failure)) => Err(failure),
        None => Ok(loaded.manifest),
    };
    loaded.into_iter().map(complete).collect()
}

/// Like [`read_with_cases`], but goes on after broken YAML or an unreadable reference.
pub fn load(paths: &[PathBuf]) -> Result<(Vec<Loaded>, Vec<PathBuf>), Failure> {
    let (mut loaded, mut cases) = (Vec::new(), Vec::new());
    for path in paths {
        let found = load_one(path, paths)?;
        loaded.extend(found.0);
        cases.extend(found.1);
    }
    Ok((loaded, cases))
}

/// `given` are all paths of the command.
fn load_one(path: &Path, given: &[PathBuf]) -> Result<(Vec<Loaded>, Vec<PathBuf>), Failure> {
    if path.as_os_str() == "-" {
        let yaml = read_limited(std::io::stdin().lock(), "<stdin>")?;
        return Ok((
            vec![with_references("<stdin>", yaml, Path::new("."))],
            vec![],
        ));
    }
    note_subdirectories(path, given);
    let files = match path.is_dir() {
        true => files_of(path)?,
        false => vec![path.to_owned()],
    };
    let (mut loaded, mut cases) = (Vec::new(), Vec::new());
    for file in files {
        let yaml = read_file(&file)?;
        if leaktest::is_case_file(&yaml) {
            cases.push(file);
            continue;
        }
        let name = file.display().to_string();
        loaded.push(with_references(&name, yaml, directory_of(&file)));
    }
    Ok((loaded, cases))
}

fn parse(text: &str) -> Result<Vec<Value>, String> {
    serde_saphyr::from_multiple_with_options(text, proto::yaml::limits())
        .map_err(|error| error.to_string())
}

fn with_references(path: &str, yaml: String, directory: &Path) -> Loaded {
    let (mut files, mut failures) = (BTreeMap::new(), Vec::new());
    let names = references(path, &yaml).unwrap_or_else(|failure| {
        failures.push((String::new(), failure));
        References::new()
    });
    for name in names {
        match resolve_inside(path, directory, &name).and_then(|file| read_file(&file)) {
            Ok(text) => drop(files.insert(name, text)),
            Err(failure) => failures.push((name, failure)),
        }
    }
    let path = path.to_owned();
    let manifest = Manifest { path, yaml, files };
    Loaded { manifest, failures }
}

/// Resolves a referenced file. Refuses a path or symlink that leaves the manifest's directory.
pub(super) fn resolve_inside(
    manifest: &str,
    directory: &Path,
    name: &str,
) -> Result<PathBuf, Failure> {
    let outside = || {
        Failure::usage(format!(
            "{manifest} references `{name}`, which is outside of the manifest's directory"
        ))
        .hint("move the file into the manifest's directory or a subdirectory, and use a relative path")
    };
    let plain = |part: Component| matches!(part, Component::Normal(_) | Component::CurDir);
    if name.is_empty() || !Path::new(name).components().all(plain) {
        return Err(outside());
    }
    let missing = |error| {
        Failure::usage(format!(
            "{manifest} references `{name}`, which cannot be read: {error}"
        ))
    };
    let file = directory.join(name).canonicalize().map_err(missing)?;
    let root = directory.canonicalize().map_err(missing)?;
    if file.starts_with(root) {
        Ok(file)
    } else {
        Err(outside())
    }
}

/// The document of a family in a manifest.
fn family_document(manifest: &Manifest, family: &str) -> Option<Value> {
    let mut documents = parse(&manifest.yaml).ok()?.into_iter();
    documents.find(|it| it["kind"] == "Family" && it["metadata"]["name"] == family)
}

pub(super) fn has_family(manifest: &Manifest, family: &str) -> bool {
    manifest.yaml.contains(family) && family_document(manifest, family).is_some()
}

/// The files and directories of a family's `spec.samples`.
pub(super) fn samples_of(manifest: &Manifest, family: &str) -> Result<Vec<PathBuf>, Failure> {
    let document = family_document(manifest, family).unwrap_or_default();
    let names = document["spec"]["samples"].as_array().into_iter().flatten();

    let directory = directory_of(Path::new(&manifest.path));
    let checked =
        |name: &str| resolve_inside(&manifest.path, directory, name).map(|_| directory.join(name));
    names.filter_map(Value::as_str).map(checked).collect()
}

fn references(path: &str, yaml: &str) -> Result<References, Failure> {
    let documents: Vec<Value> = parse(yaml).map_err(|error| not_yaml(path, yaml, &error))?;
    let mut names = References::new();
    // Only documents with a `kind` are manifests. In a collector config, these keys could mean something else.
    for document in documents
        .iter()
        .filter(|document| document.get("kind").is_some())
    {
        collect(document, &mut names);
    }
    Ok(names)
}

/// The parser's `error` has the message and position in its first line, followed by a source excerpt.
fn not_yaml(path: &str, yaml: &str, error: &str) -> Failure {
    let error = clean_lines(error);
    let mut lines = error.lines().map(str::trim_end);
    let what = lines.next().unwrap_or_default();
    let what = what.strip_prefix("error: ").unwrap_or(what);
    // Prefer the server's parser, which has clearer messages for its size and depth limits.
    let what = proto::yaml::parse_all(yaml)
        .err()
        .map_or_else(|| what.to_owned(), |error| clean(&error.to_string()));
    let failure = Failure::usage(format!("{path} is not YAML: {what}"));
    let excerpt = lines.filter(|line| !line.contains("-->"));
    match excerpt.map(without_caption).collect_vec().as_slice() {
        [] => failure,
        excerpt => failure.hint(excerpt.join("\n")),
    }
}

/// Removes the parser's message after the caret, because the error's first line already has it.
fn without_caption(line: &str) -> &str {
    match line.find('^') {
        Some(at) if line[..at].trim() == "|" => &line[..=at],
        _ => line,
    }
}

fn collect(value: &Value, names: &mut References) {
    match value {
        Value::Object(map) => {
            for (key, value) in map {
                match value {
                    Value::String(name) if REFERENCES.contains(&key.as_str()) => {
                        names.insert(name.clone());
                    }
                    _ if FREE_FORM.contains(&key.as_str()) => {}
                    _ => collect(value, names),
                }
            }
        }
        Value::Array(items) => items.iter().for_each(|item| collect(item, names)),
        _ => {}
    }
}

pub(super) fn read_file(path: &Path) -> Result<String, Failure> {
    read_limited(open(path)?, &path.display().to_string())
}

fn open(path: &Path) -> Result<std::fs::File, Failure> {
    std::fs::File::open(path).map_err(|error| unreadable(&path.display().to_string(), &error))
}

fn read_limited(reader: impl Read, name: &str) -> Result<String, Failure> {
    proto::text::decode(&read_bytes(reader, name)?).map_err(|error| unreadable(name, &error))
}

fn read_bytes(reader: impl Read, name: &str) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let read = reader.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes);
    if read.map_err(|error| unreadable(name, &error))? as u64 > FILE_BYTES_MAX {
        return Err(too_large(name));
    }
    Ok(bytes)
}

fn unreadable(name: &str, error: &dyn std::fmt::Display) -> Failure {
    Failure::usage(format!("cannot read {name}: {error}"))
}

fn too_large(name: &str) -> Failure {
    Failure::usage(format!(
        "{name} is larger than {} MiB",
        FILE_BYTES_MAX >> 20
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exit::Code;

    fn directory(files: &[(&str, &str)]) -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        for (name, body) in files {
            let path = directory.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, body).unwrap();
        }
        directory
    }

    fn family(name: &str) -> String {
        format!(
            "kind: Plan\n---\nkind: Family\nspec: {{roles: [{{name: agent, configFile: {name}}}]}}\n"
        )
    }

    #[test]
    fn config_file_is_sent_under_the_path_as_written() {
        let directory = directory(&[
            ("f.yaml", &family("./sub/agent.yaml")),
            ("sub/agent.yaml", "receivers: {}"),
        ]);
        let manifests = read_all(&[directory.path().join("f.yaml")]).unwrap();
        assert_eq!(
            manifests[0].files,
            BTreeMap::from([("./sub/agent.yaml".into(), "receivers: {}".into())])
        );
        assert_eq!(manifests[0].yaml, family("./sub/agent.yaml"));
    }

    #[test]
    fn file_outside_of_the_manifests_directory_is_refused_by_name() {
        for name in ["../secret.yaml", "sub/../../secret.yaml", "/etc/passwd"] {
            let directory = directory(&[
                ("d/f.yaml", &family(name)),
                ("secret.yaml", ""),
                ("d/sub/x", ""),
            ]);
            let failure = read_all(&[directory.path().join("d")]).unwrap_err();
            assert_eq!(failure.code(), Code::Usage);
            assert!(
                failure
                    .to_string()
                    .contains(&format!("`{name}`, which is outside")),
                "{failure}"
            );
        }
    }

    #[cfg(unix)]
    #[test]
    fn link_that_leads_outside_is_refused() {
        let directory = directory(&[("d/f.yaml", &family("link.yaml")), ("secret.yaml", "")]);
        std::os::unix::fs::symlink("../secret.yaml", directory.path().join("d/link.yaml")).unwrap();
        let failure = read_all(&[directory.path().join("d/f.yaml")]).unwrap_err();
        assert!(failure.to_string().contains("outside"), "{failure}");
    }

    #[test]
    fn directory_yields_sorted_manifests_without_hidden_files_and_configs() {
        let directory = directory(&[
            ("b.yml", "kind: Plan"),
            ("a.yaml", &family("agent.yaml")),
            ("agent.yaml", "receivers: {}"),
            (".hidden.yaml", "kind: Plan"),
            ("sub/c.yaml", "kind: Plan"),
            ("notes.txt", ""),
        ]);
        let manifests = read_all(&[directory.path().to_owned()]).unwrap();
        let names: Vec<&str> = manifests
            .iter()
            .map(|m| m.path.rsplit('/').next().unwrap())
            .collect();
        assert_eq!(names, ["a.yaml", "b.yml"]);
    }

    #[test]
    fn missing_file_and_broken_yaml_are_named() {
        let directory = directory(&[("f.yaml", &family("none.yaml")), ("g.yaml", "a: [")]);
        let missing = read_all(&[directory.path().join("f.yaml")]).unwrap_err();
        assert!(missing.to_string().contains("`none.yaml`"), "{missing}");
        let broken = read_all(&[directory.path().join("g.yaml")]).unwrap_err();
        assert!(
            broken.to_string().contains("g.yaml is not YAML: line 1"),
            "{broken}"
        );
    }

    #[test]
    fn file_over_the_limit_is_refused() {
        let directory = directory(&[("f.yaml", &"#".repeat((4 << 20) + 1))]);
        let failure = read_all(&[directory.path().join("f.yaml")]).unwrap_err();
        assert!(
            failure.to_string().contains("larger than 4 MiB"),
            "{failure}"
        );
    }

    #[test]
    fn an_overlay_references_its_config_file() {
        let yaml = "kind: Overlay\nspec: {configFile: mask.yaml}";
        assert_eq!(
            Vec::from_iter(references("f", yaml).unwrap()),
            ["mask.yaml"]
        );
    }

    #[test]
    fn a_values_file_is_a_reference_and_a_variable_is_not() {
        let yaml = "kind: Family\nspec: {variables: {valuesFile: v.csv, default: {configFile: a}, values: {007: {a: 1}, 1: {a: .nan}}}}";
        assert_eq!(Vec::from_iter(references("f", yaml).unwrap()), ["v.csv"]);
    }

    #[test]
    fn files_of_cases_are_no_manifests() {
        let case = "apiVersion: muster/v1\nkind: Test\n";
        let directory = directory(&[
            ("a.yaml", "kind: Plan"),
            ("tests/case.yaml", case),
            ("tests/logs.json", r#"{"resourceLogs": []}"#),
        ]);
        let [plan, case, tests] =
            ["a.yaml", "tests/case.yaml", "tests"].map(|name| directory.path().join(name));
        assert_eq!(read_all(&[plan.clone(), case.clone()]).unwrap().len(), 1);
        assert!(read_all(std::slice::from_ref(&case)).is_err());
        assert!(read_all(&[plan, tests.clone()]).is_err());
        assert_eq!(read_with_cases(&[tests]).unwrap(), (vec![], vec![case]));
    }

    #[test]
    fn inline_config_names_no_files() {
        let yaml =
            "kind: Family\nspec: {roles: [{name: a, config: {x: {configFile: /etc/shadow}}}]}";
        assert!(references("f", yaml).unwrap().is_empty());
    }

    #[test]
    fn foreign_files_are_skipped_but_broken_manifests_are_not() {
        for (name, text, skipped) in [
            ("a.yaml", "# apiVersion: muster/v1\n---\n", true),
            ("kustomization.yaml", "resources: [a.yaml]", true),
            ("Chart.yaml", "apiVersion: v2\nname: x", true),
            (
                "a.yaml",
                "apiVersion: apps/v1\nkind: Deployment\nspec: {}",
                true,
            ),
            ("a.yaml", "apiVersion: kyverno.io/v1\nkind: Policy", true),
            ("a.yaml", "apiVersion: muster/v1\nkind: Policy", false),
            ("a.yaml", "kind: Policy", false),
            ("a.yaml", "apiVersion: v1\nkind: Overlay", false),
            ("package.json", r#"{"name": "x"}"#, true),
            ("a.yaml", "apiVersion: v1\nkind: Family", false),
            ("a.yaml", "apiversion: muster/v1\nKind: Family", false),
            ("a.yaml", "spec: {precedence: 1}", false),
            ("a.json", r#"[{"apiVersion": "muster/v1"}]"#, false),
            ("a.json", r#"{"apiVersion": "mus"#, false),
            ("a.yaml", "a: [", false),
        ] {
            assert_eq!(
                directory::skip_reason(Path::new(name), text).is_some(),
                skipped,
                "{text}"
            );
        }
    }
}
