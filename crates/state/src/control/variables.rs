//! Renders a role's config for the rows of its family's variables.
//!
//! Every node renders for itself, and delivery hashes cover the result. So the rendered bytes are a stored format.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fleet::desired_state::Rows;
use otelconfig::add::variables::{
    Reference, UnknownRow, Values, Variables, may_refer, references, substitute,
};
use otelconfig::family::{ConfigMap, delivery_hash};
use otelconfig::value::{Segment, Value};
use parking_lot::Mutex;
use primitives::digest::Digest;
use proto::store;

use super::config_map;

/// Beyond this many entries, the cache drops those that no snapshot uses.
const CACHED_MAX: usize = 64;

/// A revision hash and a role name.
type RoleKey = (Digest, String);

/// The snapshot is rebuilt after every step of a rollout, and must not render again.
static CACHE: Mutex<BTreeMap<RoleKey, Option<Arc<Rendered>>>> = Mutex::new(BTreeMap::new());

/// A config map that uses variables.
pub struct Template {
    written: ConfigMap,
    /// The files that use variables, by name.
    parsed: BTreeMap<String, Value>,
    references: Vec<Reference>,
}

/// A role of a stored revision, with the delivery hash of each row.
pub struct Rendered {
    pub template: Template,
    pub variables: Variables,
    pub rows: Arc<Rows>,
}

/// One of a role's distinct configs.
pub struct Rendering {
    /// The key of the first row that renders it. `None` if the role uses no variable.
    pub row: Option<String>,
    pub config: ConfigMap,
}

/// A config merged into one document, which gives the document of any row without parsing again.
pub struct Merged(Value);

pub fn of(revision: &store::Revision) -> Option<Variables> {
    let store::Variables {
        by,
        rows,
        default_row,
    } = revision.variables.clone()?;
    Some(Variables {
        by,
        rows: rows.into_iter().map(|row| (row.key, row.values)).collect(),
        default: default_row.map(|row| row.values),
    })
}

pub fn to_store(variables: &Variables) -> store::Variables {
    let Variables { by, rows, default } = variables.clone();
    let row = |(key, values)| store::VariableRow { key, values };
    store::Variables {
        by,
        rows: rows.into_iter().map(row).collect(),
        default_row: default.map(|values| row((String::new(), values))),
    }
}

/// `None` if the role's config is delivered as written.
pub fn rendered(revision: &store::Revision, role: &store::Role) -> Option<Arc<Rendered>> {
    revision.variables.as_ref()?;
    role.config
        .values()
        .find(|file| may_refer(&super::files::text(file)))?;
    let render = || Rendered::new(&config_map(&role.config), of(revision)?).map(Arc::new);
    let Some(hash) = Digest::from_slice(&revision.hash) else {
        return render();
    };
    let key = (hash, role.name.clone());
    // Held while rendering, because all partitions of a node ask for a new revision at once.
    let mut cache = CACHE.lock();
    if let Some(cached) = cache.get(&key) {
        return cached.clone();
    }
    let is_used = |it: &Option<Arc<Rendered>>| {
        it.as_ref()
            .is_some_and(|it| Arc::strong_count(&it.rows) > 1)
    };
    if cache.values().filter(|it| !is_used(it)).count() >= CACHED_MAX {
        cache.retain(|_, it| is_used(it));
    }
    cache.entry(key).or_insert_with(render).clone()
}

/// The config for the row that an operator names: see [`Variables::named`].
pub fn render(
    config: &ConfigMap,
    variables: Option<&Variables>,
    row: &str,
) -> Result<ConfigMap, UnknownRow> {
    let values = match variables {
        Some(variables) => variables.named(row)?,
        None if row.is_empty() => return Ok(config.clone()),
        None => return Err(UnknownRow(row.to_owned())),
    };
    Ok(Template::of(config).map_or_else(|| config.clone(), |it| it.render(values)))
}

/// Every distinct config that agents of a role can get.
pub fn renderings<'a>(
    config: &'a ConfigMap,
    variables: Option<&'a Variables>,
) -> impl Iterator<Item = Rendering> + 'a {
    distinct(config, variables, |_| true)
}

/// The configs that differ in how they process data, which is all that leak tests and sample runs use.
pub fn pipeline_renderings<'a>(
    config: &'a ConfigMap,
    variables: Option<&'a Variables>,
) -> impl Iterator<Item = Rendering> + 'a {
    distinct(config, variables, |reference| {
        let is_replaced = |key: &str| ["receivers", "exporters", "extensions"].contains(&key);
        !matches!(reference.path.segments(), [Segment::Key(section), ..] if is_replaced(section))
    })
}

fn distinct<'a>(
    config: &'a ConfigMap,
    variables: Option<&'a Variables>,
    counts: fn(&Reference) -> bool,
) -> Box<dyn Iterator<Item = Rendering> + Send + 'a> {
    let Some((variables, template)) = variables.and_then(|it| Some((it, Template::of(config)?)))
    else {
        let (row, config) = (None, config.clone());
        return Box::new(std::iter::once(Rendering { row, config }));
    };
    let counted = template.references.iter().filter(|it| counts(it));
    let names: BTreeSet<String> = counted.map(|it| it.name.clone()).collect();
    let mut seen = BTreeSet::new();
    let rows = variables.all().filter(move |(_, values)| {
        seen.insert(Vec::from_iter(names.iter().map(|name| values.get(name))))
    });
    Box::new(rows.map(move |(key, values)| Rendering {
        row: Some(key.to_owned()),
        config: template.render(values),
    }))
}

impl Template {
    /// `None` if no file uses a variable. A file that cannot be read is left to validation.
    pub fn of(config: &ConfigMap) -> Option<Self> {
        let (mut parsed, mut all) = (BTreeMap::new(), Vec::new());
        for (name, file) in config.iter().filter(|(_, file)| may_refer(&file.body)) {
            let document = proto::yaml::parse(&file.body).unwrap_or_default();
            let found = references(&document).unwrap_or_default();
            if !found.is_empty() {
                all.extend(found);
                parsed.insert(name.clone(), document);
            }
        }
        (!all.is_empty()).then(|| Template {
            written: config.clone(),
            parsed,
            references: all,
        })
    }

    pub fn references(&self) -> &[Reference] {
        &self.references
    }

    /// Files without variables keep their bytes. The others lose their comments and the order of their keys.
    pub fn render(&self, values: &Values) -> ConfigMap {
        let mut config = self.written.clone();
        for (name, file) in &mut config {
            if let Some(document) = self.parsed.get(name) {
                file.body = proto::yaml::to_yaml(&substitute(document, values));
            }
        }
        otelconfig::add::secret::unmark_unused(&mut config);
        config
    }
}

impl Rendered {
    fn new(config: &ConfigMap, variables: Variables) -> Option<Self> {
        let template = Template::of(config)?;
        let hash =
            |(key, values): (&str, _)| (key.to_owned(), delivery_hash(&template.render(values)));
        let rows = Arc::new(Rows::new(
            &variables.by,
            variables.all().map(hash).collect(),
        ));
        Some(Rendered {
            template,
            variables,
            rows,
        })
    }

    /// The values of a row that renders this delivery.
    pub fn values(&self, hash: Digest) -> Option<&Values> {
        self.variables.values(self.rows.key_of(hash)?)
    }
}

impl Merged {
    /// `None` if the config cannot be read.
    pub fn of(config: &ConfigMap) -> Option<Self> {
        let parse = |(name, file): (&String, &otelconfig::family::ConfigFile)| {
            Some((name.clone(), proto::yaml::parse(&file.body).ok()?))
        };
        let files = config.iter().map(parse).collect::<Option<_>>()?;
        Merged::of_parsed(&files)
    }

    /// From the parsed files, by name.
    pub fn of_parsed(files: &BTreeMap<String, Value>) -> Option<Self> {
        otelconfig::read::merge::merge(files).ok().map(Merged)
    }

    /// Without values, the references stay in place.
    pub fn with(&self, values: Option<&Values>) -> Value {
        values.map_or_else(|| self.0.clone(), |values| substitute(&self.0, values))
    }
}

#[cfg(test)]
mod tests {
    use otelconfig::family::ConfigFile;

    use super::*;

    const TEMPLATE: &str = "# why\nexporters:\n  otlp: {endpoint: '${var:host}:4317', tls: {insecure: '${var:plain}'}}\n\
                            processors:\n  batch: {send_batch_size: '${var:size}'}\n";

    fn config(files: &[(&str, &str)]) -> ConfigMap {
        let file = |(name, body): &(&str, &str)| {
            let (body, content_type) = ((*body).to_owned(), "text/yaml".to_owned());
            ((*name).to_owned(), ConfigFile { body, content_type })
        };
        files.iter().map(file).collect()
    }

    fn variables() -> Variables {
        let row = |host: &str, size: &str| {
            let values = [("host", host), ("plain", "true"), ("size", size)];
            Values::from(values.map(|(name, value)| (name.to_owned(), value.to_owned())))
        };
        let rows = [
            ("a", row("a", "10")),
            ("b", row("b", "10")),
            ("c", row("a", "10")),
        ];
        Variables {
            by: "site".into(),
            rows: rows.map(|(key, values)| (key.to_owned(), values)).into(),
            default: Some(row("x\n  y: [z", "20")),
        }
    }

    /// One changed byte would send every agent of a family with variables a new config after an upgrade.
    #[test]
    fn rendered_bytes_are_frozen_and_other_files_are_untouched() {
        let written = config(&[("a.yaml", TEMPLATE), ("b.yaml", "# ${var:host}\nz:   1\n")]);
        let rendered = render(&written, Some(&variables()), "").unwrap();
        assert_eq!(
            rendered["a.yaml"].body,
            "exporters:\n  otlp:\n    endpoint: \"x\\n  y: [z:4317\"\n    tls:\n      insecure: true\n\
             processors:\n  batch:\n    send_batch_size: 20\n"
        );
        assert_eq!(rendered["b.yaml"], written["b.yaml"]);
        assert_eq!(
            render(&written, Some(&variables()), "d"),
            Err(UnknownRow("d".into()))
        );
    }

    #[test]
    fn rows_with_the_same_result_are_rendered_once() {
        let (written, variables) = (config(&[("", TEMPLATE)]), variables());
        let all = renderings(&written, Some(&variables));
        assert_eq!(Vec::from_iter(all.flat_map(|it| it.row)), ["a", "b", ""]);
        let pipelines = pipeline_renderings(&written, Some(&variables));
        assert_eq!(Vec::from_iter(pipelines.flat_map(|it| it.row)), ["a", ""]);
    }

    #[test]
    fn a_revision_is_rendered_once_and_a_role_without_variables_never() {
        let role = |name: &str, body: &str| {
            super::super::role_to_store(&otelconfig::family::Role {
                tenants: Default::default(),
                name: name.into(),
                selector: primitives::selector::Selector::all(),
                after: vec![],
                config: config(&[("", body)]),
                baseline: ConfigMap::new(),
                collector: None,
                feature_gates: vec![],
                addons: vec![],
                extras: Default::default(),
            })
        };
        let revision = store::Revision {
            hash: Digest::of("test", &[b"rendered once"]).as_bytes().to_vec(),
            roles: vec![role("agent", TEMPLATE), role("gateway", "a:  1")],
            variables: Some(to_store(&variables())),
            ..store::Revision::default()
        };
        assert_eq!(of(&revision), Some(variables()));
        let [first, second] = [(); 2].map(|()| super::super::snapshot_roles(&revision));
        assert!(std::ptr::eq(
            first[0].rows().unwrap(),
            second[0].rows().unwrap()
        ));
        assert_eq!(
            first[1].delivery,
            delivery_hash(&config(&[("", "a:  1")])).into()
        );

        let agent = rendered(&revision, &revision.roles[0]).unwrap();
        for (_, hash) in agent.rows.all() {
            let config = crate::control::assembly::with_hash(&revision, &revision.roles[0], *hash);
            assert_eq!(delivery_hash(&config.unwrap()), *hash);
        }
    }
}
