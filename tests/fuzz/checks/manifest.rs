//! Shared by the `manifest` fuzz target and the test that replays its corpus.

use std::collections::BTreeMap;

pub fn check(text: &str) {
    let files = BTreeMap::from([("gateway.yaml".to_owned(), "receivers: {nop: {}}".to_owned())]);
    match manifest::parse("fuzz.yaml", text, &files) {
        Ok(manifests) => assert!(!manifests.is_empty(), "nothing read and nothing to say"),
        Err(mistakes) => assert!(!mistakes.is_empty(), "refused without a reason"),
    }
}
