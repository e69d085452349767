//! `localConfig` of a role. It is stored as the file that it generates, so the delivery hash covers it.

use otelconfig::family::Role;
use otelconfig::host::clearing_file;
use otelconfig::merge::{CLEARING_FILE, order};
use otelconfig::value::Map;

use super::reader::{Reader, join};

pub(super) const KEY: &str = "localConfig";

/// Adds the file to the role's config and to a baseline of its own. The default baseline brings the local files back.
pub(super) fn read(fields: &Map, at: &str, role: &mut Role, reader: &mut Reader) {
    let replaces = match reader.optional(fields, at, KEY).as_deref() { None | Some("merge") => false, Some("replace") => true,
Some(other) => return reader.mistake(join(at, KEY), format!("is `{other}`: use `merge` (the config is merged over the hosts' own files) or `replace` (their pipelines and components are cleared first)")) };
    if replaces && state::bridge::resource_keys(&role.config).is_some() {
        return reader.mistake(
            join(at, KEY),
            "does not apply to an opamp-bridge, which has no local files: remove it",
        );
    }
    for (key, files) in [
        ("config", &mut role.config),
        ("baseline", &mut role.baseline),
    ] {
        if files.contains_key(CLEARING_FILE) {
            reader.mistake(join(at, key), format!("has the file `{CLEARING_FILE}`, which Muster generates: remove it, and set `{KEY}: replace`"));
        } else if replaces && files.values().any(|it| !it.body.trim().is_empty()) {
            files.insert(CLEARING_FILE.to_owned(), clearing_file());
            let first = order(files.keys().map(String::as_str))[0];
            if first != CLEARING_FILE {
                reader.mistake(join(at, key), format!("has the file `{first}`, which `{KEY}: replace` would clear too: start its name with a letter or a digit"));
            }
        }
    }
}

/// The role without that file.
pub(super) fn authored(role: &Role) -> Role {
    let mut role = role.clone();
    role.config.remove(CLEARING_FILE);
    role.baseline.remove(CLEARING_FILE);
    role
}

#[cfg(test)]
mod tests {
    use otelconfig::host::LocalConfig;

    use crate::{
        FamilySpec, Manifest, change_text, checks, inline, parse, setting_changes, weakened,
    };

    const CONFIG: &str = "'{receivers: {otlp: {}}, exporters: {debug: {}}, service: {pipelines: {logs: {receivers: [otlp], exporters: [debug]}}}}'";

    fn family(role: &str) -> Result<FamilySpec, String> {
        let yaml = format!(
            "{{apiVersion: muster/v1, kind: Family, metadata: {{name: a}}, spec: {{precedence: 1, roles: [{{name: a, selector: a, {role}}}]}}}}"
        );
        match parse("", &yaml.replace("CONFIG", CONFIG), &[].into())
            .map_err(|it| it[0].message.clone())?
            .remove(0)
        {
            Manifest::Family(family) => Ok(*family),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn replace_is_a_setting_of_the_revision_and_merge_changes_no_hash() {
        let [plain, merge, replace] = ["", "localConfig: merge,", "localConfig: replace,"]
            .map(|it| family(&format!("{it} config: CONFIG, baseline: CONFIG")).unwrap());
        assert_eq!(plain.revision_hash(), merge.revision_hash());
        assert_ne!(plain.revision_hash(), replace.revision_hash());
        assert_eq!(
            LocalConfig::of(&replace.roles[0].baseline),
            LocalConfig::Replace
        );
        assert_eq!(checks::configs(&replace), []);
        assert_eq!(
            Vec::from_iter(
                setting_changes(Some(&merge), &replace)
                    .iter()
                    .map(change_text)
            ),
            ["roles.a.localConfig added: replace"]
        );
        assert_eq!(
            (
                weakened(&replace, &merge).len(),
                weakened(&merge, &replace).len()
            ),
            (1, 0)
        );
        let manifest = Manifest::Family(Box::new(replace));
        assert_eq!(
            parse("", &inline(&manifest), &[].into()).unwrap(),
            [manifest]
        );
    }

    #[test]
    fn mistakes_are_explained() {
        for (role, expected) in [
            ("localConfig: clear, config: CONFIG", "use `merge`"),
            (
                "localConfig: replace, config: {'!a': CONFIG}",
                "would clear too",
            ),
            ("localConfig: replace, config: ''", "empty config"),
            (
                "config: {'!muster-replace-local.yaml': CONFIG}",
                "which Muster generates",
            ),
        ] {
            let error = family(role).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
