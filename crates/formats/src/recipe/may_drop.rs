//! Declares the share of a piece's processors in `spec.mayDrop`, and takes a component's share out again.

use otelconfig::judge::drops::SIGNALS;
use otelconfig::read::model::{Config, Kind};
use otelconfig::value::{Path, Value};

use super::Piece;
use super::family_file::{FamilyFile, put};

const KEY: &str = "mayDrop";

/// Leaves every other share as it is.
pub(super) fn declare(
    file: &mut FamilyFile<'_>,
    piece: &Piece,
    role: &str,
    share: &str,
) -> Result<(), String> {
    percent(share).ok_or("the recipe's `mayDrop` must be a percentage")?;

    let spec = Path::of(["spec"]);
    let mut shares = file.get(&spec.key(KEY)).cloned().unwrap_or_default();
    spell_out(&mut shares, file.roles().keys().map(String::as_str));
    if let Some(own) = shares.at_mut(&[role]) {
        spell_out(own, SIGNALS.into_iter());
    }

    for id in Config::of(&piece.config).defined(Kind::Processor) {
        put(&mut shares, &[role, id], share.into());
    }
    file.set(&spec, &[KEY], shares)
}

/// A share that stayed would excuse whatever gets that ID later.
pub(super) fn withdraw(file: &mut FamilyFile<'_>, role: &str, id: &str) -> Result<(), String> {
    let spec = Path::of(["spec"]);
    file.unset(&spec, &[KEY, role, id])?;
    file.unset(&spec.key("telemetry"), &[KEY, role, id])
}

/// Turns one share for all into the same share for each key.
fn spell_out<'k>(shares: &mut Value, keys: impl Iterator<Item = &'k str>) {
    if shares.as_str().is_some() {
        *shares = Value::Map(keys.map(|it| (it.to_owned(), shares.clone())).collect());
    }
}

pub(super) fn percent(share: &str) -> Option<f64> {
    share.strip_suffix('%')?.trim().parse().ok()
}
