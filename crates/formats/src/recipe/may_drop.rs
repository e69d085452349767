//! Declares the share of a piece's processors in `spec.telemetry`, and leaves every other share as it is.

use otelconfig::drops::SIGNALS;
use otelconfig::model::{Config, Kind};
use otelconfig::value::{Path, Value};

use super::family_file::{FamilyFile, put};
use super::{Piece, Placement};

pub(super) fn declare(
    file: &mut FamilyFile<'_>,
    piece: &Piece,
    to: Placement<'_>,
    share: &str,
) -> Result<(), String> {
    percent(share).ok_or("the recipe's `mayDrop` must be a percentage")?;

    // `telemetry` gives every role a reader, whose defaults are those of an overlay's. So it can be added only where
    // all roles have that one.
    let (path, roles) = (Path::of(["spec", "telemetry"]), file.roles());
    let mut telemetry = match file.get(&path).filter(|it| is_on(it)) {
        Some(own) => own.clone(),
        None if roles.keys().all(|it| to.measured_by_overlay.contains(it)) => Value::Bool(true),
        None => return Ok(()),
    };

    for id in Config::of(&piece.config).defined(Kind::Processor) {
        let mut shares = telemetry.at(&["mayDrop"]).cloned().unwrap_or_default();
        spell_out(&mut shares, roles.keys().map(String::as_str));
        if let Some(own) = shares.at_mut(&[to.role]) {
            spell_out(own, SIGNALS.into_iter());
        }

        put(&mut shares, &[to.role, id], share.into());
        put(&mut telemetry, &["mayDrop"], shares);
    }

    // The saving in bytes needs this, but it would also restart the collectors of other roles.
    if roles.len() == 1 && telemetry.at(&["bytes"]).is_none() {
        put(&mut telemetry, &["bytes"], Value::Bool(true));
    }

    file.set(&Path::of(["spec"]), &["telemetry"], telemetry)
}

fn is_on(telemetry: &Value) -> bool {
    telemetry.as_map().is_some()
        || *telemetry == Value::Bool(true)
        || telemetry
            .as_str()
            .is_some_and(|it| it.eq_ignore_ascii_case("true"))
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
