//! Finds the literal keys of an imported config, and replaces them with references to secrets.

use std::collections::BTreeSet;

use otelconfig::add::secret::{self, VALUE_BYTES_MAX, VALUE_BYTES_MIN};
use otelconfig::read::redact::literal_secrets;
use otelconfig::value::{Path, Value};

use super::Import;
use crate::config_file::ConfigFile;

/// Leaves room for a number at the end of a secret's name.
const NAME_BYTES_MAX: usize = 58;

/// One key, which several settings can have.
pub struct Key {
    /// A name for its secret.
    pub name: String,
    pub value: String,
    pub hosts: BTreeSet<String>,
    /// Each with what stands before the key there, such as `Bearer `. That stays in the config.
    pub settings: Vec<(Path, String)>,
}

/// A setting and its new text.
pub type Replacement = (Path, String);

impl Key {
    pub fn replacements(&self, secret: &str) -> impl Iterator<Item = Replacement> {
        let reference = secret::reference(secret);
        self.settings
            .iter()
            .map(move |(path, scheme)| (path.clone(), format!("{scheme}{reference}")))
    }
}

/// The keys that secrets can replace.
pub fn keys(config: &Value, family: &str) -> Vec<Key> {
    let mut keys: Vec<Key> = Vec::new();
    for literal in secret::literals(config) {
        let (scheme, value) = split_scheme(&literal.value);
        let setting = (literal.path, scheme.to_owned());
        match keys.iter_mut().find(|it| it.value == value) {
            Some(same) => {
                same.hosts.extend(literal.hosts);
                same.settings.push(setting);
            }
            None if (VALUE_BYTES_MIN..=VALUE_BYTES_MAX).contains(&value.len()) => keys.push(Key {
                name: name(family, &literal.component),
                value: value.to_owned(),
                hosts: literal.hosts,
                settings: vec![setting],
            }),
            None => {}
        }
    }
    keys
}

fn split_scheme(value: &str) -> (&str, &str) {
    let is_scheme = |word: &str| {
        word.starts_with(char::is_uppercase)
            && word.chars().all(|it| it.is_ascii_alphabetic() || it == '-')
    };
    match value.split_once(' ') {
        Some((word, key)) if is_scheme(word) && !key.contains(' ') => {
            value.split_at(word.len() + 1)
        }
        _ => ("", value),
    }
}

fn name(family: &str, component: &str) -> String {
    let mut name = format!("{family}-{component}")
        .to_lowercase()
        .replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    name.truncate(NAME_BYTES_MAX);
    name.trim_end_matches('-').to_owned()
}

/// One sentence for each literal secret.
pub(super) fn warnings(config: &Value) -> Vec<String> {
    let storable = Vec::from_iter(
        keys(config, "")
            .into_iter()
            .flat_map(|it| it.settings)
            .map(|it| it.0),
    );
    let warning = |path: Path| match storable.contains(&path) {
        true => format!(
            "{path} looks like a literal secret: import with --secrets to store it, so that one rollout can replace it"
        ),
        false => {
            format!("{path} looks like a literal secret: use a reference such as ${{env:NAME}}")
        }
    };
    literal_secrets(config).into_iter().map(warning).collect()
}

/// Writes the references into an import of files. The rest of each file stays as it is.
pub fn replace(import: &mut Import, replacements: &[Replacement]) -> Result<(), String> {
    let replaced = |mut config: Value| {
        for (path, text) in replacements {
            config
                .get_mut(path)
                .into_iter()
                .for_each(|it| *it = text.as_str().into());
        }
        config
    };
    for text in import.files.iter_mut().filter(|_| !replacements.is_empty()) {
        let file = ConfigFile::read(text, "")?;
        *text = file.with(replaced(file.config().clone()))?;
    }

    let before = warnings(&import.config);
    import.config = replaced(std::mem::take(&mut import.config));
    let after = warnings(&import.config);
    import
        .warnings
        .retain(|it| !before.contains(it) || after.contains(it));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::import::from_files;

    const CONFIG: &str = "\
receivers: {otlp: {protocols: {http: {}}}}
exporters:
  # The vendor's.
  otlp_http/vendor: {endpoint: 'https://api.vendor.example', headers: {Authorization: Bearer 0123456789abcdef}}
  otlp/vendor: {endpoint: 'grpc.vendor.example:4317', headers: {api-key: 0123456789abcdef}}
  otlp/other: {endpoint: '${env:OTHER}', headers: {api-key: fedcba9876543210}}
service: {pipelines: {logs: {receivers: [otlp], exporters: [otlp_http/vendor, otlp/vendor, otlp/other]}}}
";

    #[test]
    fn a_key_becomes_one_secret_for_all_its_hosts_and_keeps_its_scheme() {
        let mut import = from_files(&[CONFIG.to_owned()], "", &[], 0).unwrap();
        let [key] = &keys(&import.config, "web")[..] else {
            panic!("the host of the other key is unknown");
        };
        assert_eq!(
            (&*key.name, &*key.value),
            ("web-otlp-vendor", "0123456789abcdef")
        );
        assert_eq!(
            Vec::from_iter(&key.hosts),
            ["api.vendor.example", "grpc.vendor.example:4317"]
        );

        replace(&mut import, &Vec::from_iter(key.replacements("vendor"))).unwrap();
        let text = &import.files[0];
        assert!(
            text.contains("Bearer ${secret:vendor}") && text.contains("# The vendor's."),
            "{text}"
        );
        assert!(!text.contains(&key.value), "{text}");
        assert_eq!(
            import
                .warnings
                .iter()
                .filter(|it| it.contains("literal secret"))
                .count(),
            1
        );
    }
}
