//! Shared by the `redact` fuzz target and the test that replays its corpus.

use otelconfig::read::redact::{redact, redact_text};

pub fn check(text: &str) {
    let once = redact_text(text);
    assert_eq!(redact_text(&once), once);
    if let Ok(document) = proto::yaml::parse(text) {
        let once = redact(&document);
        assert_eq!(redact(&once), once);
    }
}
