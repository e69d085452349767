//! Receivers that hand on text in a form in which an engine finds nothing.

use super::branch::NATIVE;
use super::masks;
use crate::judge::validate::{self, Finding};
use crate::read::model::{Component, Config, Kind, type_of};
use crate::read::spelling::is_unresolved;
use crate::value::{Path, Value};

/// One warning, with its remedy, for each receiver whose text the config's sensitive overlays cannot read. Empty for a
/// config without such an overlay.
pub fn unreadable_sources(merged: &Value) -> Vec<Finding> {
    let collectors = crate::read::bridge::configs(merged).into_iter();
    collectors
        .flat_map(|(path, config)| validate::within(&path, of_collector(config)))
        .collect()
}

/// False if no receiver in this file's text can be unreadable. Parsing a config with its overlays is slow.
pub fn may_be_unreadable(file: &str) -> bool {
    ["journald", "encoding"].iter().any(|it| file.contains(it))
}

fn of_collector(merged: &Value) -> Vec<Finding> {
    let engines = masks::generated(merged);
    if engines.is_empty() {
        return vec![];
    }
    let reads_bytes = engines.iter().all(|(_, id)| type_of(id) == NATIVE);

    // The settings of a receiver from a local file are unknown here.
    let config = Config::of(merged);
    let receivers = (config.in_use().into_iter())
        .filter(|it| it.kind == Kind::Receiver && config.settings(it.kind, it.id).is_some());
    let warning = |receiver: Component<'_>| {
        let why = numbers(&receiver).or_else(|| bytes(&receiver).filter(|_| !reads_bytes))?;
        let message = format!("{} {why}", receiver.name());
        Some(Finding::warning(receiver.path(&Path::root()), message))
    };
    receivers.filter_map(warning).collect()
}

fn numbers(receiver: &Component<'_>) -> Option<String> {
    let setting = receiver.settings.at(&["convert_message_bytes"]);
    let may_convert = setting.is_some_and(|it| *it == Value::Bool(true) || is_unresolved(it));
    (receiver.is_one_of(&["journald"]) && !may_convert).then(|| {
        "sends messages with colours or other control characters as arrays of numbers, which are neither masked nor \
         counted: set `convert_message_bytes: true`"
            .to_owned()
    })
}

fn bytes(receiver: &Component<'_>) -> Option<String> {
    let (raw, text) = if receiver.is_one_of(&["filelog"]) {
        ("nop", "utf-8")
    } else if receiver.is_one_of(&["kafka"]) {
        ("raw", "text")
    } else {
        return None;
    };

    let settings = receiver.settings;
    let encoding = (settings.at(&["logs", "encoding"])).or_else(|| settings.at(&["encoding"]))?;
    encoding.as_str()?.eq_ignore_ascii_case(raw).then(|| {
        format!(
            "sends bodies as bytes, which the stock engine neither masks nor counts: change its encoding from `{raw}` to \
             `{text}`, or use the native engine"
        )
    })
}
