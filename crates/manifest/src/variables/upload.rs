//! Reads a values file for an editor, by the rules of `valuesFile`.

use std::collections::BTreeMap;

use otelconfig::add::variables::Variables;
use otelconfig::value::Value;
use proto::api;

use super::header::Wanted;
use super::{check_size, csv, names};
use crate::Allowance;
use crate::config_files::body;
use crate::reader::Reader;

/// The rows that the file would give the manifest's family. The rest of the manifest may be unfinished.
pub fn read_upload(request: api::ParseValuesRequest) -> Result<api::ParseValuesResponse, String> {
    let mut allowance = Allowance::default();
    let documents = allowance
        .documents("", &request.yaml, &BTreeMap::new())
        .map_err(|why| match allowance.refusal() {
            Some(_) => format!("manifest: {why}"),
            None => format!("the manifest is not YAML: {why}"),
        })?;
    let family = documents
        .iter()
        .find_map(|it| Some((it, it.at(&["spec", "variables", "by"])?.as_str()?)));
    let (family, by) = family.ok_or("the manifest has no spec.variables.by: add it")?;
    let roles = family.list_at(&["spec", "roles"]);
    let config = |role: &Value| {
        body(
            role.as_map()?,
            "",
            "config",
            &BTreeMap::new(),
            &mut Reader::default(),
        )
    };
    let configs: Vec<_> = roles.iter().filter_map(config).collect();
    let name = family.at(&["metadata", "name"]).and_then(Value::as_str);
    allowance.admit_configs(name.unwrap_or_default(), configs.iter());
    if let Some(why) = allowance.refusal() {
        return Err(why.to_owned());
    }
    let wanted = Wanted {
        by,
        key_column: Some(request.key_column).filter(|it| !it.is_empty()),
        used: names(configs.iter()),
    };

    let text = proto::text::decode(&request.content).map_err(|error| error.to_string())?;
    let (rows, key) =
        csv::read(&text, &wanted).map_err(|(line, why)| format!("line {line}: {why}"))?;
    let key = key
        .filter(|_| !rows.is_empty())
        .ok_or("the file has no rows")?;
    let (variables, mut reader) = (
        Variables {
            by: by.to_owned(),
            rows,
            default: None,
        },
        Reader::default(),
    );
    check_size(&variables, &mut reader);
    if let Some(mistake) = reader.mistakes.pop() {
        return Err(mistake.message);
    }
    Ok(api::ParseValuesResponse {
        rows: variables
            .rows
            .into_iter()
            .map(|(key, values)| api::VariableRow { key, values })
            .collect(),
        key_column: key.name,
        key_column_guessed: key.is_guessed,
    })
}
