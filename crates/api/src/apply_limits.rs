//! Refuses an apply that would take far more memory than its size suggests, before the handler reads it.
//!
//! Small inputs can expand in several ways: YAML into trees, a file into a copy for each role that names it, a selector
//! into automata, and each value into an error that quotes its path. The limits apply to requests only, so stored
//! revisions stay readable.

use control::checks;
use fleet::selector::{Selector, Test};
use fleet::value::Value;
use manifest::{self, FamilySpec, Manifest};
use partition::control::overlays::authored_hash;
use partition::control::{Documents, digest};
use prost::Message;
use proto::{api, yaml};
use tonic::Status;

use crate::{Actor, Api, heavy};

/// Keys and values in one YAML text.
const NODES_MAX: usize = 100_000;
/// The [`Size::weight`] of one manifest file, and of one family's configs together.
const WEIGHT_MAX: usize = 16 << 20;
/// Values in all manifests of a request, not counting those in configs. A simple family has about 15.
const VALUES_MAX: usize = 100_000;
/// What aliases and repeated file references may add to a request.
const COPIED_BYTES_MAX: usize = 8 << 20;
/// The globs and regular expressions of a request's selectors, once compiled.
const PATTERN_BYTES_MAX: usize = 16 << 20;
/// The text of a request's errors and warnings.
const PROBLEM_BYTES_MAX: usize = 2 << 20;
/// The configs of changed families. The handler copies them several times before it finds that they exceed a log entry.
const CHANGED_BYTES_MAX: usize = raft::ENTRY_BYTES_MAX * 3 / 2;

// `control` cannot depend on `raft`, so it has its own copy of the limit.
const _: () = assert!(control::ops::ENTRY_BYTES_MAX == raft::ENTRY_BYTES_MAX);

impl Api {
    /// Checks an encoded request. Those of other methods, and those that do not decode, pass.
    pub async fn check_apply_limits(
        &self,
        caller: &Actor,
        method: &str,
        message: &[u8],
    ) -> Result<(), Status> {
        let queue = match method {
            "Apply" | "ExplainApply" | "RunSample" | "ParseValues" => &heavy::APPLIES,
            "DiffManifests" => &heavy::REVIEWS,
            _ => return Ok(()),
        };
        let _permit = queue.acquire(caller).await;
        heavy::run(|| {
            let request = as_apply(method, message).unwrap_or_default();
            let documents = self.node.control.read().clone();
            let mut totals = Totals::default();
            for sent in &request.manifests {
                let path = if sent.path.is_empty() {
                    "manifest"
                } else {
                    &sent.path
                };
                let added = totals.add(sent, &documents);
                added.map_err(|why| Status::invalid_argument(format!("{path}: {why}")))?;
                // Each new revision stores the note and the commit.
                let notes = totals.changed * (request.note.len() + request.commit.len());
                if totals.changed_bytes + notes > CHANGED_BYTES_MAX {
                    return Err(Status::resource_exhausted(format!(
                        "the changes are too large for one apply (limit {} KiB): nothing was stored; apply them in parts, \
                         with --keep-gone for a source. Unchanged objects do not count",
                        raft::ENTRY_BYTES_MAX >> 10
                    )));
                }
            }
            Ok(())
        })
    }
}

fn as_apply(method: &str, message: &[u8]) -> Result<api::ApplyRequest, prost::DecodeError> {
    let manifests = match method {
        "DiffManifests" => api::DiffManifestsRequest::decode(message)?.manifests,
        "RunSample" => Vec::from_iter(api::RunSampleRequest::decode(message)?.manifest),
        "ParseValues" => vec![api::Manifest {
            yaml: api::ParseValuesRequest::decode(message)?.yaml,
            ..api::Manifest::default()
        }],
        _ => return api::ApplyRequest::decode(message),
    };
    Ok(api::ApplyRequest {
        manifests,
        ..api::ApplyRequest::default()
    })
}

/// What the handler holds until the end of the request.
#[derive(Default)]
struct Totals {
    values: usize,
    copied_bytes: usize,
    pattern_bytes: usize,
    problem_bytes: usize,
    /// Families that get a new revision, and the size of their configs.
    changed: usize,
    changed_bytes: usize,
    first_problem: Option<String>,
}

impl Totals {
    fn add(&mut self, sent: &api::Manifest, stored: &Documents) -> Result<(), String> {
        self.add_documents(sent)?;
        match manifest::parse(&sent.path, &sent.yaml, &sent.files) {
            Ok(manifests) => manifests.into_iter().try_for_each(|parsed| match parsed {
                Manifest::Family(family) => self.add_family(&family, stored),
                _ => Ok(()),
            }),
            Err(mistakes) => self.add_problems(mistakes.iter().map(ToString::to_string)),
        }
    }

    fn add_documents(&mut self, sent: &api::Manifest) -> Result<(), String> {
        let (documents, mut size) = (documents(&sent.yaml)?, Size::default());
        for document in &documents {
            let name = document.at(&["metadata", "name"]).and_then(Value::as_str);
            size.add(document, sent.path.len() + name.map_or(0, str::len));
        }
        if size.weight > WEIGHT_MAX {
            return Err(
                "the file has too many values, or very long keys or names: split it".into(),
            );
        }
        self.values += size.values;
        if self.values > VALUES_MAX {
            return Err(format!(
                "the manifests have more than {VALUES_MAX} values in all: apply fewer at a time"
            ));
        }
        let mut used = size.text_bytes;
        for (key, text) in documents.iter().flat_map(string_fields) {
            match key {
                "configFile" | "baselineFile" | "signatureFile" => {
                    used += sent.files.get(text).map_or(0, String::len)
                }
                "selector" | "where" => self.add_selector(text)?,
                _ => {}
            }
        }
        let received = sent.yaml.len() + sent.files.values().map(String::len).sum::<usize>();
        self.copied_bytes += used.saturating_sub(received);
        match self.copied_bytes <= COPIED_BYTES_MAX {
            true => Ok(()),
            false => Err(format!(
                "aliases and files that several roles share add more than {} MiB to the request: put each family in a \
                 manifest file of its own",
                COPIED_BYTES_MAX >> 20
            )),
        }
    }

    fn add_selector(&mut self, text: &str) -> Result<(), String> {
        let selector = Selector::parse(text);
        for term in selector.iter().flat_map(Selector::terms) {
            if let Test::Matches(pattern) | Test::NotMatches(pattern) = term.test() {
                self.pattern_bytes += pattern.compiled_bytes();
            }
        }
        match self.pattern_bytes <= PATTERN_BYTES_MAX {
            true => Ok(()),
            false => Err(format!(
                "the globs and regular expressions in the selectors compile to more than {} MiB: use fewer or simpler ones",
                PATTERN_BYTES_MAX >> 20
            )),
        }
    }

    fn add_family(&mut self, family: &FamilySpec, stored: &Documents) -> Result<(), String> {
        let latest = stored.revision(&family.name, 0);
        let is_changed =
            latest.is_none_or(|it| digest(authored_hash(&it.value)) != family.revision_hash());
        self.changed += usize::from(is_changed);
        let too_large = || {
            format!(
                "the configs of family {} have too many values, or very long keys: split the family",
                family.name
            )
        };
        // Any value can break every policy, and the error quotes the policy.
        let policies = family.policies.iter().map(manifest::policy_text);
        let quoted: usize = policies.map(|text| text.len()).sum();
        let mut size = Size::default();
        for role in &family.roles {
            for (name, file) in role.config.iter().chain(&role.baseline) {
                self.changed_bytes += if is_changed { file.body.len() } else { 0 };
                for document in documents(&file.body).map_err(|_| too_large())? {
                    size.add(&document, name.len() + quoted);
                }
                if size.weight > WEIGHT_MAX {
                    return Err(too_large());
                }
            }
        }
        let findings = checks::configs(family).into_iter();
        self.add_problems(findings.map(|found| {
            let api::Finding {
                role,
                path,
                message,
                ..
            } = found;
            format!("family {}, role {role}, `{path}`: {message}", family.name)
        }))
    }

    fn add_problems(&mut self, problems: impl Iterator<Item = String>) -> Result<(), String> {
        for problem in problems {
            self.problem_bytes += problem.len();
            let first = self.first_problem.get_or_insert(problem);
            if self.problem_bytes > PROBLEM_BYTES_MAX {
                return Err(format!(
                    "the manifests have too many errors and warnings to list: apply fewer at a time. The first is:\n{}",
                    &first[..first.floor_char_boundary(1000)]
                ));
            }
        }
        Ok(())
    }
}

/// Empty if the text is not YAML, which the handler reports with its other errors.
fn documents(text: &str) -> Result<Vec<Value>, String> {
    match yaml::parse_all_within(text, NODES_MAX) {
        Err(error @ yaml::Error::TooManyNodes { .. }) => Err(error.to_string()),
        parsed => Ok(parsed.unwrap_or_default()),
    }
}

/// The map entries at all levels whose value is a string.
fn string_fields(value: &Value) -> Vec<(&str, &str)> {
    match value {
        Value::List(list) => list.iter().flat_map(string_fields).collect(),
        Value::Map(map) => {
            let fields = map.iter().flat_map(|(key, value)| match value {
                Value::String(text) => vec![(key.as_str(), text.as_str())],
                nested => string_fields(nested),
            });
            fields.collect()
        }
        _ => Vec::new(),
    }
}

#[derive(Default)]
struct Size {
    values: usize,
    /// Of all strings, with aliases expanded.
    text_bytes: usize,
    /// Estimated bytes of the tree, and of one error for each value.
    weight: usize,
}

impl Size {
    /// `quoted` is the length of what an error about this value would repeat: its path and the names on it.
    fn add(&mut self, value: &Value, quoted: usize) {
        const VALUE_BYTES: usize = 192;
        /// One node of a B-tree, which even a map with one entry takes.
        const MAP_BYTES: usize = 640;
        let text = value.as_str().map_or(0, str::len);
        self.values += 1;
        self.text_bytes += text;
        self.weight += VALUE_BYTES + quoted + text;
        match value {
            Value::List(list) => list.iter().for_each(|item| self.add(item, quoted)),
            Value::Map(map) => {
                self.weight += MAP_BYTES;
                let name = map.get("name").and_then(Value::as_str).map_or(0, str::len);
                for (key, item) in map {
                    self.add(item, quoted + name + key.len());
                }
            }
            _ => {}
        }
    }
}
