//! Writes a config for `validate`, with stand-ins for everything that the collector would read from its host.

use std::collections::BTreeSet;
use std::io::Write;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::PathBuf;

use otelconfig::family::ConfigMap;
use otelconfig::read::merge;
use otelconfig::read::model::Kind;
use otelconfig::value::{Segment, Value};
use tempfile::TempDir;

use super::host;

/// How many references a message names.
const NAMED_MAX: usize = 3;

/// The variables that replace a reference that is a whole value, and one that is part of a value.
pub(super) const WHOLE: &str = "MUSTER_WHOLE";
pub(super) const PART: &str = "MUSTER_PART";
/// In place of [`WHOLE`] in a setting for a secret, whose length is often checked.
pub(super) const SECRET: &str = "MUSTER_SECRET";

/// Likewise, in a setting whose name tells its type.
pub(super) const DURATION: &str = "MUSTER_DURATION";
pub(super) const NUMBER: &str = "MUSTER_NUMBER";
pub(super) const BOOLEAN: &str = "MUSTER_BOOLEAN";

/// Never set, so that a reference's default applies.
const UNSET: &str = "MUSTER_UNSET";

/// A config in a private temporary directory.
pub(super) struct Files {
    pub dir: TempDir,
    /// In the order in which a Supervisor merges them.
    pub paths: Vec<PathBuf>,
    /// Those that were replaced by stand-ins.
    references: BTreeSet<String>,
    /// The names of the settings that had them.
    settings: BTreeSet<String>,
    /// The components that had them, as errors name them: `processors::batch`.
    components: BTreeSet<String>,
}

impl Files {
    pub(super) fn write(config: &ConfigMap) -> std::io::Result<Files> {
        let dir = tempfile::Builder::new()
            .prefix("muster-validate-")
            .permissions(std::fs::Permissions::from_mode(0o700))
            .tempdir()?;
        let mut files = Files {
            dir,
            paths: Vec::new(),
            references: BTreeSet::new(),
            settings: BTreeSet::new(),
            components: BTreeSet::new(),
        };
        for (i, name) in merge::order(config.keys().map(String::as_str))
            .into_iter()
            .enumerate()
        {
            // Serialised again, because a tag or an escape in the author's text could hide a reference.
            let value = proto::yaml::parse(&config[name].body)
                .map_err(|error| std::io::Error::other(error.to_string()))?;
            let mut value = files.detached("", &value);
            add_opamp_server(&mut value);
            files.note_components(&value);
            let path = files.dir.path().join(format!("{i:02}.yaml"));
            let mut file = std::fs::OpenOptions::new()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(&path)?;
            file.write_all(proto::yaml::to_yaml(&value).as_bytes())?;
            files.paths.push(path);
        }
        Ok(files)
    }

    /// The value of the setting `key` without references, and without the host's directories and variables.
    fn detached(&mut self, key: &str, value: &Value) -> Value {
        match (value, host::supplied(key)) {
            (Value::String(text), Some(supplied)) if !text.is_empty() => supplied.into(),
            (Value::String(text), _) if text.contains('$') => {
                // Muster's own references are in nearly every config, under names as common as `value`.
                let is_own = text.matches('$').count() == text.matches("${env:MUSTER_").count();
                let text = stand_in(text, &mut self.references);
                if !is_own && (text.contains(WHOLE) || text.contains(PART)) {
                    self.settings.insert(key.to_owned());
                }
                text.replace(WHOLE, variable_for(key)).into()
            }
            (Value::List(list), _) => {
                Value::List(list.iter().map(|it| self.detached(key, it)).collect())
            }
            (Value::Map(map), _) => {
                let entry =
                    |(key, value): (&String, _)| (key.replace('$', "S"), self.detached(key, value));
                Value::Map(map.iter().map(entry).collect())
            }
            (other, _) => other.clone(),
        }
    }

    fn note_components(&mut self, detached: &Value) {
        for (path, leaf) in detached.leaves() {
            if let [Segment::Key(section), Segment::Key(id), ..] = path.segments()
                && leaf.as_str().is_some_and(|it| it.contains("MUSTER_"))
            {
                self.components.insert(format!("{section}::{id}"));
            }
        }
    }

    /// Whether an error starts with the name of a component that has no stand-in.
    fn is_certain(&self, error: &str) -> bool {
        let path = error.trim_start_matches("Error: ").split(": ").next();
        let mut names = path.unwrap_or_default().split("::");
        names.next().zip(names.next()).is_some_and(|(section, id)| {
            Kind::of_section(section).is_some()
                && !self.components.contains(&format!("{section}::{id}"))
        })
    }

    /// Of errors on separate lines, those that no stand-in can have caused, or else all.
    pub(super) fn certain_first(&self, errors: &str) -> String {
        let certain: Vec<&str> = errors.lines().filter(|it| self.is_certain(it)).collect();
        match self.references.is_empty() || certain.is_empty() {
            true => errors.to_owned(),
            false => certain.join("\n"),
        }
    }

    pub(super) fn may_depend_on_stand_ins(&self, error: &str) -> bool {
        !(self.references.is_empty() || host::is_misspelling(error) || self.is_certain(error))
    }

    /// Whether the error names a setting that has a stand-in. It may then be about that value without quoting it.
    pub(super) fn is_named_in(&self, error: &str) -> bool {
        let mut words = error.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        words.any(|word| !word.is_empty() && self.settings.contains(word))
    }

    pub(super) fn references(&self) -> String {
        let mut named: Vec<String> = self
            .references
            .iter()
            .take(NAMED_MAX)
            .map(|name| format!("${{{name}}}"))
            .collect();
        if self.references.len() > NAMED_MAX {
            named.push("others".to_owned());
        }
        named.join(", ")
    }
}

/// A config may add settings to the Supervisor's extension, whose address only the Supervisor knows.
fn add_opamp_server(config: &mut Value) {
    let opamp = ["extensions", "opamp"]
        .into_iter()
        .try_fold(config, |node, key| match node {
            Value::Map(map) => map.get_mut(key),
            _ => None,
        });
    if let Some(Value::Map(opamp)) = opamp {
        let server = proto::yaml::parse("ws: {endpoint: 'ws://127.0.0.1:1'}");
        opamp
            .entry("server".to_owned())
            .or_insert(server.unwrap_or_default());
    }
}

/// The variable for a reference that is the whole value of this setting.
fn variable_for(key: &str) -> &'static str {
    match key.rsplit('_').next().unwrap_or(key) {
        "key" | "token" | "secret" | "password" => SECRET,
        "timeout" | "interval" | "delay" | "period" | "ttl" | "wait" | "expiration" => DURATION,
        "size" | "mib" | "percentage" | "port" | "consumers" | "count" | "limit" => NUMBER,
        "enabled" | "insecure" | "verify" => BOOLEAN,
        _ => WHOLE,
    }
}

/// The text with our own variables for its references. Any other dollar becomes a letter, so that no version of a
/// collector finds a reference that this does not.
fn stand_in(text: &str, references: &mut BTreeSet<String>) -> String {
    let mut out = String::new();
    let mut rest = text;
    while let Some(at) = rest.find('$') {
        out.push_str(&rest[..at]);
        let after = &rest[at + 1..];
        let escaped = after.starts_with('$');
        let reference = after.strip_prefix('{').and_then(closed);
        match reference {
            Some(inner) => {
                let is_whole = at == 0 && out.is_empty() && after.len() == inner.len() + 2;
                out.push_str(&variable(inner, is_whole, references));
                rest = &after[inner.len() + 2..];
            }
            None => {
                out.push('S');
                rest = &after[usize::from(escaped)..];
            }
        }
    }
    out.push_str(rest);
    out
}

/// The text up to the brace that closes an open one.
fn closed(text: &str) -> Option<&str> {
    let mut depth = 1;
    let end = text.char_indices().find(|(_, c)| {
        match c {
            '{' => depth += 1,
            '}' => depth -= 1,
            _ => {}
        }
        depth == 0
    });
    end.map(|(at, _)| &text[..at])
}

fn variable(inner: &str, is_whole: bool, references: &mut BTreeSet<String>) -> String {
    // The collector parses a default as YAML, where an escape or a tag could spell a reference.
    if let Some((_, default)) = inner.split_once(":-")
        && !default.contains(['$', '{', '}', '\\', '!'])
    {
        return format!("${{env:{UNSET}:-{default}}}");
    }
    references.insert(inner.to_owned());
    let name = if is_whole { WHOLE } else { PART };
    format!("${{env:{name}}}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::validate::tests::config;

    #[test]
    fn nothing_of_this_host_is_left_to_be_read() {
        let mut references = BTreeSet::new();
        let mut text = |text: &str| stand_in(text, &mut references);
        assert_eq!(text("${env:KEY}"), "${env:MUSTER_WHOLE}");
        assert_eq!(
            text("https://${env:HOST}:${PORT}/x"),
            "https://${env:MUSTER_PART}:${env:MUSTER_PART}/x"
        );
        assert_eq!(text("${env:A:-5s}"), "${env:MUSTER_UNSET:-5s}");
        assert_eq!(text("${file:/etc/passwd}"), "${env:MUSTER_WHOLE}");
        assert_eq!(text("${env:${file:/x}}"), "${env:MUSTER_WHOLE}");
        assert_eq!(text("${env:A:-${file:/x}}"), "${env:MUSTER_WHOLE}");
        assert_eq!(text("$${file:/x}"), "S{file:/x}");
        assert_eq!(text("$$${file:/x}"), "S${env:MUSTER_PART}");
        assert_eq!(text("^a$"), "^aS");
        assert_eq!(text("${open"), "S{open");
        assert!(references.contains("file:/etc/passwd") && !references.contains("env:A:-5s"));
    }

    #[test]
    fn an_escape_hides_no_reference() {
        let hidden = config(&[("a", "x: \"\\x24{file:/etc/passwd}\"\n")]);
        let files = Files::write(&hidden).unwrap();
        let written = std::fs::read_to_string(&files.paths[0]).unwrap();
        assert!(
            written.contains(WHOLE) && !written.contains("passwd"),
            "{written}"
        );
        let mode = std::fs::metadata(&files.paths[0]).unwrap().permissions();
        assert_eq!(mode.mode() & 0o777, 0o600);
        let mode = std::fs::metadata(files.dir.path()).unwrap().permissions();
        assert_eq!(mode.mode() & 0o777, 0o700);
    }
}
