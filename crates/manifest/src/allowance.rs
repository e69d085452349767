//! Bounds what manifests expand to while they are read: YAML into trees, a file into a copy for each role that names it, a
//! config into one for each row, and a selector into automata. Stored revisions never pass through here.

use std::collections::BTreeMap;

use otelconfig::add::variables::Variables;
use otelconfig::family::{ConfigMap, Role};
use otelconfig::judge::validate::Policy;
use otelconfig::value::Value;
use primitives::selector::{Selector, Test};
use proto::yaml::{self, Budget, Size};
use state::control::variables::Template;

use crate::FamilySpec;

/// Values in all manifests of a request, not counting those in configs. A simple family has about 15.
const VALUES_MAX: usize = 100_000;
/// What aliases and repeated file references may add to a request.
const COPIED_BYTES_MAX: usize = 8 << 20;
/// The globs and regular expressions of a request's selectors, once compiled.
const PATTERN_BYTES_MAX: usize = 16 << 20;
/// The values of variables in a request.
const CELLS_MAX: usize = 1_000_000;
/// The weight of a family's configs for all rows, which are rendered one at a time.
const RENDERED_WEIGHT_MAX: usize = 32 * crate::variables::RENDERED_BYTES_MAX;

/// What the manifests of one request have used. Reading stops at the first limit, for which a method returns `None`.
#[derive(Default)]
pub struct Allowance {
    pub(crate) budget: Budget,
    values: usize,
    cells: usize,
    copied_bytes: usize,
    pattern_bytes: usize,
    /// The files of the family that is being read, by the index of their config map and their name.
    files: BTreeMap<(usize, String), Size>,
    refusal: Option<String>,
}

impl Allowance {
    /// The limit that was exceeded, with the fix.
    pub fn refusal(&self) -> Option<&str> {
        self.refusal.as_deref()
    }

    /// Reads a manifest file.
    pub(crate) fn documents(
        &mut self,
        path: &str,
        text: &str,
        files: &BTreeMap<String, String>,
    ) -> Result<Vec<Value>, String> {
        let read = match yaml::parse_manifests(text, &mut self.budget) {
            Ok((documents, size)) => {
                let counted = self.add_values(path, &documents, size);
                let counted = counted.and_then(|()| self.add_copies(text, files, &documents, size));
                counted.map(|()| documents)
            }
            Err(error) if error.is_over_budget() => Err(error.to_string()),
            Err(error) => return Err(error.to_string()),
        };
        read.inspect_err(|why| self.refusal = Some(why.clone()))
    }

    /// Call it before anything else parses the config.
    pub(crate) fn admit_overlay(&mut self, name: &str, config: &str) -> Option<()> {
        let read = self.size(config).map(drop);
        self.note(read.map_err(|why| format!("the config of overlay {name} is too large: {why}")))
    }

    /// Call it before anything else parses a family's configs.
    pub(crate) fn admit_configs<'c>(
        &mut self,
        family: &str,
        configs: impl Iterator<Item = &'c ConfigMap>,
    ) -> Option<()> {
        self.files.clear();
        let read = self.add_files(configs, &[]);
        self.note(read.map_err(|why| too_large(family, &why)))
    }

    /// Adds the generated files, the policies and the rows of a family whose configs were admitted.
    pub(crate) fn admit_family(&mut self, family: &FamilySpec) -> Option<()> {
        let read = self.add_files(family.roles.iter().flat_map(configs), &family.policies);
        self.note(read.map_err(|why| too_large(&family.name, &why)))?;
        let rendered = family
            .variables
            .iter()
            .try_for_each(|it| self.add_rows(family, it));
        self.note(rendered)
    }

    fn note(&mut self, checked: Result<(), String>) -> Option<()> {
        checked.map_err(|why| self.refusal = Some(why)).ok()
    }

    /// A text that is not YAML is left to validation.
    fn size(&mut self, text: &str) -> Result<Size, yaml::Error> {
        match self.budget.read_all(text) {
            Err(error) if !error.is_over_budget() => Ok(Size::default()),
            read => Ok(read?.1),
        }
    }

    fn add_files<'c>(
        &mut self,
        configs: impl Iterator<Item = &'c ConfigMap>,
        policies: &[Policy],
    ) -> Result<(), yaml::Error> {
        // Any value can break every policy, and the error quotes the policy.
        let quoted: usize = policies.iter().map(|it| crate::policy_text(it).len()).sum();
        let mut total = Size::default();
        for (index, config) in configs.enumerate() {
            for (name, file) in config {
                let key = (index, name.clone());
                let size = match self.files.get(&key) {
                    Some(size) => *size,
                    None => self.size(&file.body)?,
                };
                self.files.insert(key, size);
                total += size.quoting(name.len() + quoted);
                self.budget.check(total)?;
            }
        }
        Ok(())
    }

    fn add_rows(&mut self, family: &FamilySpec, variables: &Variables) -> Result<(), String> {
        self.cells += variables.all().map(|(_, it)| it.len()).sum::<usize>();
        if self.cells > CELLS_MAX {
            return Err(format!(
                "the variables have more than {CELLS_MAX} values in all: apply fewer families at a time"
            ));
        }
        let is_rendered = Vec::from_iter(
            family
                .roles
                .iter()
                .flat_map(configs)
                .map(|it| Template::of(it).is_some()),
        );
        let (mut total, rows) = (Size::default(), variables.all().count());
        for (_, size) in self
            .files
            .iter()
            .filter(|((index, _), _)| is_rendered[*index])
        {
            total += *size;
        }
        let repeated = self.budget.repeat(total, rows.saturating_sub(1));
        match repeated.is_ok() && total.weight * rows <= RENDERED_WEIGHT_MAX {
            true => Ok(()),
            false => Err(format!(
                "the configs of family {} have too many values once they are rendered for {rows} rows: split the family",
                family.name
            )),
        }
    }

    fn add_values(&mut self, path: &str, documents: &[Value], size: Size) -> Result<(), String> {
        let names = documents
            .iter()
            .filter_map(|it| it.at(&["metadata", "name"])?.as_str());
        let quoted = path.len() + names.map(str::len).max().unwrap_or(0);
        self.budget
            .check(size.quoting(quoted))
            .map_err(|it| it.to_string())?;
        self.values += size.values;
        match self.values <= VALUES_MAX {
            true => Ok(()),
            false => Err(format!(
                "the manifests have more than {VALUES_MAX} values in all: apply fewer at a time"
            )),
        }
    }

    fn add_copies(
        &mut self,
        yaml: &str,
        files: &BTreeMap<String, String>,
        documents: &[Value],
        size: Size,
    ) -> Result<(), String> {
        let mut used = size.text_bytes;
        for (key, text) in documents.iter().flat_map(string_fields) {
            match key {
                "configFile" | "baselineFile" | "signatureFile" | "valuesFile" => {
                    used += files.get(text).map_or(0, String::len)
                }
                "selector" | "where" => self.add_selector(text)?,
                _ => {}
            }
        }
        let received = yaml.len() + files.values().map(String::len).sum::<usize>();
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
}

pub(crate) fn configs(role: &Role) -> [&ConfigMap; 2] {
    [&role.config, &role.baseline]
}

fn too_large(family: &str, why: &yaml::Error) -> String {
    match why {
        yaml::Error::TooManyNodes { .. } | yaml::Error::TooHeavy => format!(
            "the configs of family {family} have too many values, or very long keys, once aliases and `::` keys are expanded: split the family"
        ),
        why => format!("in the configs of family {family}, {why}"),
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

#[cfg(test)]
mod tests;
