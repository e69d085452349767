//! Adds the chosen overlays to one config.

use std::collections::BTreeSet;

use otelconfig::add::overlay::{self, Overlay, signals};
use otelconfig::read::merge;
use otelconfig::read::model::Kind;
use otelconfig::value::{Map, Path, Value};

use super::earlier::{self, Options};
use super::{escape, limits};
use crate::config_file::{Form, marks};

#[derive(Default)]
pub(super) struct Composition {
    pub config: Value,
    /// The same with the settings of every signal, as release 0.4 wrote it. That is still up to date.
    pub untrimmed: Value,
    /// Those that added something, with their versions.
    pub overlays: Vec<(u64, Overlay)>,
    /// Comments for entries of the config.
    pub marks: Vec<(Path, String)>,
}

pub(super) fn compose(
    own: &Value,
    form: Form,
    chosen: Vec<(u64, Overlay)>,
    options: Options,
    notes: &mut Vec<String>,
) -> Result<Composition, String> {
    let unverified = why_unverified(own, options.counts);
    if chosen.iter().any(|(_, it)| it.sensitive.is_some()) {
        notes.extend(unverified.map(|why| format!("not verified: {why}")));
    }
    let running = limits::running_config(own, form)?;
    let (mut result, mut additions) = (Composition::default(), Map::new());
    let (mut defined, mut generated) = (overlay::defined(own), BTreeSet::new());
    for (version, overlay) in chosen {
        let (name, mut added) = (&overlay.name, overlay.clone());
        added.sensitive.take_if(|_| unverified.is_some());
        let components = escape::components(&added, form, options.flux);
        let next = overlay::compose(&running, additions.clone(), &added, &components)
            .map_err(|why| format!("overlay {name} cannot be added: {why}"))?;
        if next == additions {
            let why = match overlay.insert.is_empty() {
                true => "only counts",
                false => "selects none of the pipelines",
            };
            notes.push(format!("overlay {name} is left out, because it {why}"));
            continue;
        }
        for (kind, id) in &overlay::defined(&Value::Map(next.clone())) - &defined {
            let mark = earlier::mark(&overlay, &id, options);
            result.marks.push((Path::of([kind.section(), &id]), mark));
            if kind == Kind::Processor && overlay.sensitive.is_some() {
                generated.insert(id.clone());
            }
            defined.insert((kind, id));
        }
        result.overlays.push((version, overlay));
        additions = next;
    }
    result.untrimmed = Value::Map(merge::over(
        own.as_map().cloned().unwrap_or_default(),
        &additions,
    ));
    result.config = result.untrimmed.clone();
    generated
        .iter()
        .for_each(|id| signals::trim(&mut result.config, id));
    result.marks.extend(marks::of_filled(own, &result.config));
    limits::check_result(own, &result.config, form)?;
    Ok(result)
}

/// An `opamp` extension without Muster's mark may be another vendor's. Counts travel with the collector's own metrics.
fn reports(config: &Value) -> bool {
    let used = otelconfig::judge::components::Used::by(config);
    used.of(Kind::Extension).contains("opamp")
        && otelconfig::add::telemetry::why_silent(config).is_none()
        && otelconfig::read::import::remove_reporting(&mut config.clone())
}

fn why_unverified(config: &Value, counts: Option<bool>) -> Option<&'static str> {
    match counts {
        Some(false) => Some("the config counts no matches"),
        None if !reports(config) => Some(
            "the config does not report to Muster, so it counts no matches. Pass --report-to, or --counts if another file has the report-only settings",
        ),
        _ => None,
    }
}
