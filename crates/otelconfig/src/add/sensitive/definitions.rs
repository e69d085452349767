//! What each pattern finds, in words for a certificate.

use super::KEYS;
use crate::add::overlay::Overlay;

/// Each holds for every release of its pattern. The leak tests beside it show the spellings of one version.
#[rustfmt::skip]
const BUILT_IN: [(&str, &str); 9] = [
    ("email", "email addresses in any script, also URL-encoded or with JSON escapes"),
    ("card", "payment card numbers that pass the Luhn check, as digits or in groups"),
    ("token", "bearer tokens, JSON Web Tokens and the keys of common cloud services"),
    ("us-ssn", "US Social Security numbers"),
    ("credentials", "Basic authorization, passwords in URLs, private keys, and the values of common secret key names"),
    ("iban", "international bank account numbers with a valid checksum"),
    ("phone", "phone numbers"),
    ("ip", "public IPv4 and IPv6 addresses"),
    ("private-ip", "private IPv4 and IPv6 addresses"),
];

/// The name and the definition of each pattern.
pub fn of(overlay: &Overlay) -> Vec<(String, String)> {
    let Some(sensitive) = &overlay.sensitive else {
        return vec![];
    };

    let mut all = Vec::new();
    for pattern in &sensitive.patterns {
        let built_in = BUILT_IN.iter().find(|it| it.0 == pattern.name);
        let definition = match built_in.filter(|_| pattern.regex.is_empty()) {
            Some((_, text)) => (*text).to_owned(),
            None => format!("text that matches the regular expression {}", pattern.regex),
        };
        all.push((pattern.name.clone(), definition));
    }

    let keys = &sensitive.rules.keys;
    if !keys.is_empty() {
        all.push((
            KEYS.to_owned(),
            format!("the values of fields named {}", keys.join(", ")),
        ));
    }
    all
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    #[test]
    fn every_built_in_pattern_has_a_definition() {
        let defined = BTreeSet::from(super::BUILT_IN.map(|it| it.0));
        assert_eq!(
            defined,
            BTreeSet::from_iter(crate::add::sensitive::built_in_names())
        );
    }
}
