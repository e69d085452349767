//! Reads the `require` and `forbid` rules of a family or a fleet policy.

use otelconfig::add::sensitive::masks;
use otelconfig::judge::validate::{Policy, Rule};
use otelconfig::read::model::SIGNALS;
use otelconfig::value::{Map, Value};

use super::reader::{Reader, join};
use super::scalar::selector;

pub(super) fn policy(value: &Value, at: &str, reader: &mut Reader) -> Option<Policy> {
    let map = reader.map(value, at)?;
    reader.known(map, at, &["require", "forbid", "where"]);
    let only = match map.contains_key("where") {
        false => None,
        true => Some(selector(map, at, "where", reader)?),
    };
    let rule = rule(map, at, reader)?;
    Some(Policy { rule, only })
}

fn rule(map: &Map, at: &str, reader: &mut Reader) -> Option<Rule> {
    if map.contains_key("require") && map.contains_key("forbid") {
        reader.mistake(
            at,
            "has both `require` and `forbid`: split it into two rules",
        );
        return None;
    }
    if map.contains_key("require") {
        return requirement(
            reader.field(map, at, "require")?,
            &join(at, "require"),
            reader,
        );
    }
    if map.contains_key("forbid") {
        let rule = reader.field(map, at, "forbid")?;
        let at = join(at, "forbid");
        reader.known(rule, &at, &["kind", "component"]);
        let (kind, component) = (
            reader.text(rule, &at, "kind")?,
            reader.text(rule, &at, "component")?,
        );
        let Some(kind) = otelconfig::read::model::Kind::of_section(&format!("{kind}s"))
            .or_else(|| otelconfig::read::model::Kind::of_section(&kind))
        else {
            reader.mistake(
                format!("{at}.kind"),
                format!("is `{kind}`: use receiver, processor, exporter, extension or connector"),
            );
            return None;
        };
        return Some(Rule::ForbidComponent { kind, component });
    }
    reader.mistake(at, "is not a valid rule: use `require: {mask}`, `require: {pipeline, processor}` or `forbid: {kind, component}`");
    None
}

fn requirement(rule: &Map, at: &str, reader: &mut Reader) -> Option<Rule> {
    reader.known(rule, at, &["pipeline", "processor", "mask"]);
    let is_mask = rule.contains_key("mask");
    let (pipeline, processor) = match is_mask {
        true => (
            reader.optional(rule, at, "pipeline"),
            masking_processor(rule, at, reader),
        ),
        false => (
            reader.text(rule, at, "pipeline"),
            reader.text(rule, at, "processor"),
        ),
    };
    if let Some(pipeline) = pipeline
        .as_ref()
        .filter(|it| !SIGNALS.contains(&it.split('/').next().unwrap_or_default()))
    {
        reader.mistake(
            format!("{at}.pipeline"),
            format!(
                "is `{pipeline}`, which is not a valid pipeline: use {}",
                SIGNALS.join(", ")
            ),
        );
        return None;
    }
    Some(Rule::RequireProcessor {
        pipeline: pipeline.or(is_mask.then(String::new))?,
        processor: processor?,
    })
}

fn masking_processor(rule: &Map, at: &str, reader: &mut Reader) -> Option<String> {
    if rule.contains_key("processor") {
        reader.mistake(
            at,
            "has both `mask` and `processor`: split it into two rules",
        );
    }
    let pattern = reader.text(rule, at, "mask")?;
    if !masks::is_pattern(&pattern) {
        reader.mistake(
            format!("{at}.mask"),
            format!("is `{pattern}`: name one pattern, such as email"),
        );
    }
    Some(format!("{}{pattern}", masks::PREFIX))
}

/// A policy as a phrase for messages, such as "no `debug` exporter where env = prod".
pub fn policy_text(policy: &Policy) -> String {
    let rule = match &policy.rule {
        rule if rule.mask().is_some() => return policy.to_string(),
        Rule::RequireProcessor {
            pipeline,
            processor,
        } => format!("{pipeline} pipelines contain a `{processor}` processor"),
        Rule::ForbidComponent { kind, component } => {
            format!("no `{component}` {kind}").to_lowercase()
        }
    };
    match &policy.only {
        None => rule,
        Some(only) => format!("{rule} where {only}"),
    }
}
