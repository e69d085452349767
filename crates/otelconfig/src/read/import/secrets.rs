//! Replaces redaction marks with marks that `apply` refuses. An invented reference would blank the secret on a host without that variable.

use std::collections::BTreeMap;

use crate::judge::validate::marks::SECRET;
use crate::read::redact::{FOREIGN_MARKER, HIDDEN, REDACTED, is_marked, rewrites_data};
use crate::value::{Path, Segment, Value};

/// A secret that the operator must put back, with a name for a variable in case the hosts have none.
#[derive(Debug)]
pub struct Variable {
    pub name: String,
    /// The setting that uses it.
    pub path: Path,
}

#[derive(Default)]
struct Secrets {
    variables: BTreeMap<String, Path>,
    warnings: Vec<String>,
}

/// Returns the variables, and a warning for each mark that was left in place.
pub(super) fn replace(config: &mut Value) -> (Vec<Variable>, Vec<String>) {
    let mut secrets = Secrets::default();
    secrets.walk(config, &Path::root(), "");
    let variables = secrets
        .variables
        .into_iter()
        .map(|(name, path)| Variable { name, path });
    (variables.collect(), secrets.warnings)
}

impl Secrets {
    /// `label` is the nearest key, or the name of a `{name, value}` pair.
    fn walk(&mut self, value: &mut Value, path: &Path, label: &str) {
        match value {
            Value::Map(map) => {
                let name = map.get("name").and_then(Value::as_str).map(str::to_owned);
                for (key, value) in map {
                    if is_marked(key) {
                        self.warn(path);
                    }
                    let label = name.as_ref().filter(|_| key == "value").unwrap_or(key);
                    self.walk(value, &path.key(key), label);
                }
            }
            Value::List(items) => {
                for (at, item) in items.iter_mut().enumerate() {
                    self.walk(item, &path.index(at), label);
                }
            }
            Value::String(text) if is_marked(text) => {
                // In a rule, only Muster's own mark is known to stand for a secret.
                let marked = match rewrites_data(path) {
                    true => text.clone(),
                    false => text
                        .replace(FOREIGN_MARKER, HIDDEN)
                        .replace(REDACTED, HIDDEN),
                };
                let mut parts = marked.split(HIDDEN);
                *text = parts.next().unwrap_or_default().to_owned();
                for part in parts {
                    *text += &format!("{SECRET}{}>{part}", self.variable(path, label));
                }
                if is_marked(text) {
                    self.warn(path);
                }
            }
            _ => {}
        }
    }

    fn warn(&mut self, path: &Path) {
        self.warnings.push(format!("{path} contains a redaction mark that may be literal text: compare it with the host's config"));
    }

    fn variable(&mut self, path: &Path, label: &str) -> String {
        let component = match path.segments().get(1) {
            Some(Segment::Key(id)) => id,
            _ => "config",
        };
        let mut name = format!("{component}_{label}")
            .replace(|c: char| !c.is_ascii_alphanumeric(), "_")
            .to_ascii_uppercase();
        if self.variables.contains_key(&name) {
            let mut numbered = (2..usize::MAX).map(|number| format!("{name}_{number}"));
            name = numbered
                .find(|name| !self.variables.contains_key(name))
                .unwrap_or_default();
        }
        self.variables.insert(name.clone(), path.clone());
        name
    }
}
