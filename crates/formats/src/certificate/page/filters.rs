//! How the templates write numbers and hashes.

use askama::{Result, Values};
use primitives::wording;

/// Hex digits of a reported hash on the page. The JSON has all of them.
const HASH_DIGITS: usize = 12;

#[askama::filter_fn]
pub fn thousands(number: &u64, _: &dyn Values) -> Result<String> {
    Ok(wording::thousands(*number))
}

#[askama::filter_fn]
pub fn plural(number: &u64, _: &dyn Values, noun: &str) -> Result<String> {
    Ok(wording::plural(*number, noun))
}

#[askama::filter_fn]
pub fn short_hash(hash: &str, _: &dyn Values) -> Result<String> {
    Ok(hash.get(..HASH_DIGITS).unwrap_or_default().to_owned())
}
