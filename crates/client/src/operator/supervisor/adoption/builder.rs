//! The lines that a manifest of the collector builder lacks.

use formats::patch::list;
use otelconfig::value::Value;

use super::super::Release;

const CORE: &str = "go.opentelemetry.io/collector";
const CONTRIB: &str = "github.com/open-telemetry/opentelemetry-collector-contrib";

/// The kind, repository, package and purpose of each component.
const NEEDED: [(&str, &str, &str, &str); 5] = [
    ("extension", CONTRIB, "opampextension", "reports to Muster"),
    ("processor", CONTRIB, "transformprocessor", "masks"),
    ("processor", CONTRIB, "filterprocessor", "counts"),
    ("connector", CORE, "forwardconnector", "counts"),
    ("exporter", CORE, "nopexporter", "counts"),
];

/// Before this release, a Supervisor starts its collector with a `nop` pipeline.
const FIRST_WITHOUT_NOP: (u64, u64) = (0, 122);

pub(super) fn lines(release: Release, manifest: &Value) -> String {
    let is_old = (release.major, release.minor) < FIRST_WITHOUT_NOP;
    let nop = is_old.then_some((
        "receiver",
        CORE,
        "nopreceiver",
        "starts under the Supervisor",
    ));
    let (mut text, mut previous) = (String::new(), "");
    for (kind, repository, package, purpose) in NEEDED.into_iter().chain(nop) {
        let module = format!("{repository}/{kind}/{package}");
        let mut modules = list(manifest, &[&format!("{kind}s")])
            .filter_map(|it| it.at(&["gomod"])?.as_str()?.split_whitespace().next());
        if modules.any(|it| it == module) {
            continue;
        }
        if std::mem::replace(&mut previous, kind) != kind {
            text += &format!("{kind}s:\n");
        }
        // A patch release does not cover both repositories.
        text += &format!("  - gomod: {module} v{release}.0  # {purpose}\n");
    }
    match text.is_empty() {
        true => "# This build has every component that Muster needs.\n".to_owned(),
        false => {
            format!("# Add these lines to the lists in the collector builder's manifest.\n{text}")
        }
    }
}
