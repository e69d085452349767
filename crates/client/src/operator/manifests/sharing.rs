//! Finds another manifest that references a config file.

use std::path::{Path, PathBuf};

use super::directory::is_yaml_file;
use super::{read_file, references};

/// Both paths are canonical. A manifest references only files in or below its directory, so the search goes up from
/// `config`: to the root of the Git repository, or else to the directory of `manifest`.
pub fn other_manifest(config: &Path, manifest: &Path) -> Option<PathBuf> {
    let repository = manifest.ancestors().find(|it| it.join(".git").exists());
    let top = repository.or(manifest.parent())?;
    let is_same = |one: &Path, other: &Path| one.canonicalize().is_ok_and(|it| it == other);
    let uses_config = |file: &PathBuf| {
        let names = read_file(file).and_then(|text| references("", &text));
        names.is_ok_and(|all| {
            all.iter()
                .any(|it| is_same(&file.with_file_name(it), config))
        })
    };
    let directories = config
        .ancestors()
        .skip(1)
        .take_while(|it| it.starts_with(top));
    let entries = directories.flat_map(std::fs::read_dir).flatten().flatten();
    entries
        .map(|it| it.path())
        .filter(|it| is_yaml_file(it) && !is_same(it, manifest))
        .find(uses_config)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_beside_or_above_shares_a_config() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().canonicalize().unwrap();
        for name in [".git", "team"] {
            std::fs::create_dir(root.join(name)).unwrap();
        }
        let write = |name: &str, config: &str| {
            let yaml = format!("kind: Family\nspec: {{roles: [{{configFile: {config}}}]}}\n");
            std::fs::write(root.join(name), yaml).unwrap();
            root.join(name)
        };
        let (config, own) = (root.join("team/c.yaml"), write("team/hosts.yaml", "c.yaml"));
        std::fs::write(&config, "receivers: {}\n").unwrap();
        assert_eq!(other_manifest(&config, &own), None);
        for (name, reference) in [("pay.yaml", "team/c.yaml"), ("team/pay.yml", "./c.yaml")] {
            let other = write(name, reference);
            assert_eq!(other_manifest(&config, &own), Some(other));
        }
    }
}
