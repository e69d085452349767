//! Declares a filter's drop in `spec.telemetry`, for one role, and leaves every other share as it is.

use otelconfig::drops::SIGNALS;
use otelconfig::value::{Path, Value};

use super::family_file::{FamilyFile, put};

pub(super) fn declare(
    file: &mut FamilyFile<'_>,
    role: &str,
    signals: &[&str],
    share: &str,
) -> Result<(), String> {
    let wanted = percent(share).ok_or("the recipe's `mayDrop` must be a percentage")?;
    let path = Path::of(["spec", "telemetry"]);
    let is_on = |it: &&Value| {
        it.as_map().is_some()
            || **it == Value::Bool(true)
            || it
                .as_str()
                .is_some_and(|it| it.eq_ignore_ascii_case("true"))
    };
    // Without own metrics there is no flow check to tell.
    let Some(mut telemetry) = file.get(&path).filter(is_on).cloned() else {
        return Ok(());
    };
    let roles = file.roles();
    for &signal in signals {
        let mut shares = telemetry.at(&["mayDrop"]).cloned().unwrap_or_default();
        spell_out(&mut shares, roles.keys().map(String::as_str));
        if let Some(own) = shares.at_mut(&[role]) {
            spell_out(own, SIGNALS.into_iter());
        }
        let of_signal = shares.at(&[signal]).filter(|_| !roles.contains_key(signal));
        let declared = shares
            .at(&[role, signal])
            .or(of_signal)
            .or(shares.at(&[""]));
        if declared
            .and_then(Value::as_str)
            .and_then(percent)
            .is_none_or(|it| it < wanted)
        {
            put(&mut shares, &[role, signal], share.into());
            put(&mut telemetry, &["mayDrop"], shares);
        }
    }
    // The saving in bytes needs this, but it would also restart the collectors of other roles.
    if roles.len() == 1 && telemetry.at(&["bytes"]).is_none() {
        put(&mut telemetry, &["bytes"], Value::Bool(true));
    }
    file.set(&path, &[], telemetry)
}

/// Turns one share for all into the same share for each key.
fn spell_out<'k>(shares: &mut Value, keys: impl Iterator<Item = &'k str>) {
    if shares.as_str().is_some() {
        *shares = Value::Map(keys.map(|it| (it.to_owned(), shares.clone())).collect());
    }
}

fn percent(share: &str) -> Option<f64> {
    share.strip_suffix('%')?.trim().parse().ok()
}
