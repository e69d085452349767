//! `localConfig` of a role. It is stored as the file that it generates, so the delivery hash covers it.

use otelconfig::add::addon;
use otelconfig::family::{ConfigMap, Role};
use otelconfig::read::host::{LocalConfig, clearing_file, is_complete};
use otelconfig::read::merge::{CLEARING_FILE, order};
use otelconfig::value::Map;
use state::partition::merged_config;

use super::FamilySpec;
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
        } else if replaces && has_content(files) {
            files.insert(CLEARING_FILE.to_owned(), clearing_file());
            let first = order(files.keys().map(String::as_str))[0];
            if first != CLEARING_FILE {
                reader.mistake(join(at, key), format!("has the file `{first}`, which `{KEY}: replace` would clear too: start its name with a letter or a digit"));
            }
        }
    }
}

/// Whether a new role gets `replace` without the key: its configs need nothing from local files.
pub(super) fn replaces_by_default(role: &Role) -> bool {
    let stands_alone = |files: &ConfigMap| merged_config(files).is_some_and(|it| is_complete(&it));
    can_replace(role)
        && stands_alone(&addon::with(&role.config, &[]))
        && (role.addons.is_empty() || stands_alone(&role.config))
        && (role.baseline.is_empty() || stands_alone(&role.baseline))
}

/// Whether [`read`] would accept `replace`.
fn can_replace(role: &Role) -> bool {
    let keys = || role.config.keys().chain(role.baseline.keys());
    has_content(&role.config)
        && state::bridge::resource_keys(&role.config).is_none()
        && order(keys().map(String::as_str).chain([CLEARING_FILE]))[0] == CLEARING_FILE
}

fn has_content(files: &ConfigMap) -> bool {
    files.values().any(|it| !it.body.trim().is_empty())
}

impl FamilySpec {
    /// Decides `localConfig` where the manifest leaves it out. A role keeps what it has in `stored`, so that an unchanged
    /// manifest stays unchanged.
    pub fn default_local_config(&mut self, stored: &[Role]) {
        for role in &mut self.roles {
            if !self.paths.without_local_config.contains(&role.name) {
                continue;
            }
            let earlier = stored.iter().find(|it| it.name == role.name);
            let replaces = match earlier.map(|it| LocalConfig::of(&it.config)) {
                Some(mode) => mode == LocalConfig::Replace && can_replace(role),
                None => replaces_by_default(role),
            };
            if !replaces {
                continue;
            }

            for files in [&mut role.config, &mut role.baseline] {
                if has_content(files) {
                    files.insert(CLEARING_FILE.to_owned(), clearing_file());
                }
            }
            if earlier.is_none() {
                self.paths.newly_replacing.insert(role.name.clone());
            }
        }
    }

    /// The new roles that got `replace` from [`Self::default_local_config`], so that their author has not chosen it.
    pub fn newly_replacing(&self) -> impl Iterator<Item = &Role> {
        let roles = self.roles.iter();
        roles.filter(|it| self.paths.newly_replacing.contains(&it.name))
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
    use otelconfig::read::host::LocalConfig;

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
    fn a_new_role_with_a_complete_config_replaces_and_an_existing_one_keeps_its_setting() {
        let decided = |role: &str, stored: Option<&FamilySpec>| {
            let mut spec = family(role).unwrap();
            spec.default_local_config(stored.map_or(&[][..], |it| &it.roles[..]));
            spec
        };
        let merge = family("localConfig: merge, config: CONFIG").unwrap();
        let replace = family("localConfig: replace, config: CONFIG").unwrap();

        let new = decided("config: CONFIG", None);
        assert_eq!((&new, new.newly_replacing().count()), (&replace, 1));
        assert_eq!(decided("config: CONFIG", Some(&merge)), merge);
        let kept = decided("config: CONFIG", Some(&replace));
        assert_eq!((&kept, kept.newly_replacing().count()), (&replace, 0));
        assert_eq!(decided("localConfig: merge, config: CONFIG", None), merge);

        let partial = "config: '{service: {pipelines: {logs: {processors: [batch]}}}}'";
        assert_eq!(decided(partial, None), family(partial).unwrap());
        // An export says `merge`, or another server would replace.
        assert!(inline(&Manifest::Family(Box::new(merge))).contains("localConfig: merge"));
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
