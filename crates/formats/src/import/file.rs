//! Imports config files as they are written. Agents only check them.

use std::collections::BTreeMap;

use otelconfig::add::sensitive::masks;
use otelconfig::read::import::{Import, differences, remove_reporting};
use otelconfig::read::model::PIPELINES;
use otelconfig::value::Value;
use primitives::wording::plural;
use proto::api;

use super::record::Record;
use super::{replace_local_files, source};
use crate::config_file::{ConfigFile, Form};

const FILES_MAX: usize = 9;
const DIFFERENCES_MAX: usize = 30;

/// `files` are merged in order, as by a collector with several `--config`. `agents` are some of the `selected` ones.
pub fn from_files(
    files: &[String],
    select: &str,
    agents: &[api::AgentDetail],
    selected: u64,
) -> Result<Import, String> {
    if files.len() > FILES_MAX {
        return Err(format!("an import takes at most {FILES_MAX} files"));
    }
    let (mut import, mut deployed) = (Import::default(), vec![]);
    for (number, text) in (1..).zip(files) {
        let named = |why| {
            if files.len() == 1 {
                why
            } else {
                format!("file {number}: {why}")
            }
        };
        let text = config_text(text, select).map_err(named)?;
        import
            .files
            .push(without_musters_parts(&text, &mut import.warnings).map_err(named)?);
        deployed.push(text);
    }
    import.config = merged(&import.files)?;
    if import.config.at(&PIPELINES).is_none() {
        return Err(
            "its config has no pipelines: pass each of the collector's config files, in its order"
                .to_owned(),
        );
    }
    import.files[0] = Record::of(&import.config).written_into(&import.files[0]);

    import
        .warnings
        .extend(super::keys::warnings(&import.config));
    let (agents, delivered): (Vec<_>, Vec<_>) = agents
        .iter()
        .filter_map(|it| {
            Some((
                source(it)?.0,
                super::merged(&it.delivered).unwrap_or_default(),
            ))
        })
        .unzip();
    compare(&mut import, &merged(&deployed)?, &agents, selected);
    replace_local_files(&mut import, agents.iter().zip(&delivered));
    Ok(import)
}

/// The text that the collector reads.
fn config_text(text: &str, select: &str) -> Result<String, String> {
    let file = ConfigFile::read(text, select)?;
    let has_allocator =
        file.object().at(&["spec", "targetAllocator", "enabled"]) == Some(&Value::Bool(true));
    match file.form() {
        Form::Helm { .. } => Err("it has Helm values, to which the chart adds defaults and presets: pass what `helm get manifest RELEASE` prints".to_owned()),
        Form::Operator if has_allocator => Err("the Operator rewrites this config for the target allocator: pass the ConfigMap that the Operator has created".to_owned()),
        Form::Sidecar if file.config().to_string().replace("$$", "").contains("$(") => {
            Err("its config has $(NAME), which only the kubelet expands: write ${env:NAME}".to_owned())
        }
        // The kubelet has undone one level of escaping, and will not touch a delivered config.
        Form::Sidecar => Ok(file.text().replace("$$", "$")),
        _ => Ok(file.text()),
    }
}

fn without_musters_parts(text: &str, warnings: &mut Vec<String>) -> Result<String, String> {
    let file = ConfigFile::read(text, "")?;
    let mut config = file.without(masks::generated(file.config()));
    if config != *file.config() {
        warnings.push(super::OVERLAYS_LEFT_OUT.to_owned());
        warnings.push("the file has rendered overlays, which would conflict with the family's: run `muster overlays render --remove` on it before a Supervisor reads it".to_owned());
    }
    if remove_reporting(&mut config) {
        warnings.push(
            "the report-only settings are left out, because the Supervisor reports instead"
                .to_owned(),
        );
    }
    match config == *file.config() {
        true => Ok(text.to_owned()),
        false => file.with_marks(config, &[]),
    }
}

fn merged(files: &[String]) -> Result<Value, String> {
    let parsed = files
        .iter()
        .enumerate()
        .map(|(at, it)| Ok((at.to_string(), proto::yaml::parse(it)?)));
    let parsed: Result<_, proto::yaml::Error> = parsed.collect();
    otelconfig::read::merge::merge(&parsed.map_err(|it| it.to_string())?)
        .map_err(|it| it.to_string())
}

fn compare(
    import: &mut Import,
    written: &Value,
    agents: &[otelconfig::read::import::Source<'_>],
    selected: u64,
) {
    let mut found: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    let written = &otelconfig::add::overlay::without(written, &masks::generated(written));
    let mut compared = 0;
    for (name, all) in agents
        .iter()
        .filter_map(|it| Some((it.name, differences(written, it)?)))
    {
        compared += 1;
        all.into_iter()
            .for_each(|it| found.entry(it).or_default().push(name));
    }
    let (total, result) = (
        plural(selected.max(compared), "selected agent"),
        plural(found.len() as u64, "difference"),
    );
    import.origin = match compared {
        0 => "Not compared: no selected agent is connected and reports a pipeline.".to_owned(),
        _ => format!(
            "Compared with {compared} of {total}: {result}. References, secrets and settings that only an agent has may not show."
        ),
    };
    let warning = |(difference, names): (String, Vec<&str>)| match names.len() - 1 {
        0 => format!("on {}, {difference}", names[0]),
        more => format!("on {} and {more} more, {difference}", names[0]),
    };
    import
        .warnings
        .extend(found.into_iter().take(DIFFERENCES_MAX).map(warning));
}
