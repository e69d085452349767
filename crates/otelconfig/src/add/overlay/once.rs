//! Finds the pipelines that need no masking of their own, because their records have been masked before a connector.

use std::collections::{BTreeMap, BTreeSet};

use crate::add::sensitive::masks;
use crate::add::tenant;
use crate::read::model::{Config, Kind, PIPELINES, Pipeline, Trait, canonical_type, type_of};
use crate::value::{Map, Value};

/// Whether a processor is known to leave every text that it passes on as it was.
pub(crate) fn adds_no_text(config: Config<'_>, id: &str) -> bool {
    let only_deletes = |key| {
        let actions = config
            .settings(Kind::Processor, id)
            .and_then(|it| it.at(&[key])?.as_list());
        actions.is_some_and(|all| {
            all.iter()
                .all(|it| it.at(&["action"]) == Some(&"delete".into()))
        })
    };

    match &*canonical_type(Kind::Processor, type_of(id)) {
        "filter" | "probabilisticsampler" => true,
        "attributes" => only_deletes("actions"),
        "resource" => only_deletes("attributes"),
        _ => Kind::Processor.has(id, Trait::OnlyDelays),
    }
}

/// The pipelines whose records have all passed this processor in an earlier one, and have gained no text since.
pub(crate) fn covered<'c>(config: Config<'c>, processor: &str) -> BTreeSet<&'c str> {
    let is_continuation = |it: &Pipeline<'_>| {
        it.ends(Kind::Receiver).next().is_none()
            && it
                .stage(Kind::Receiver)
                .has_only(|id| Kind::Connector.has(id, Trait::Forwards))
    };
    let mut open = Vec::from_iter(config.pipelines().filter(is_continuation));
    if open.is_empty() || config.pipelines().any(|it| !it.is_known()) {
        return BTreeSet::new();
    }

    // Another overlay's masking only replaces values. Recognising it is slow, so each processor is asked about once.
    let mut known = BTreeMap::new();
    let mut keeps_text = |id: &'c str, signal: &'c str| {
        let answer = || {
            id == processor
                || adds_no_text(config, id)
                || !masks::patterns(config, id, signal).is_empty()
        };
        *known.entry((id, signal)).or_insert_with(answer)
    };

    let mut clean = BTreeSet::new();
    let mut feeders: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for pipeline in config.pipelines() {
        for connector in pipeline.connectors(Kind::Exporter) {
            feeders
                .entry((connector, pipeline.signal()))
                .or_default()
                .push(pipeline.id);
        }
        let mut since = pipeline
            .reached(Kind::Processor)
            .skip_while(|id| *id != processor)
            .peekable();
        if since.peek().is_some() && since.all(|id| keeps_text(id, pipeline.signal())) {
            clean.insert(pipeline.id);
        }
    }
    open.retain(|it| {
        it.stage(Kind::Processor)
            .visible()
            .all(|id| keeps_text(id, it.signal()))
    });

    let mut found = BTreeSet::new();
    loop {
        let is_fed_clean = |it: &mut Pipeline<'c>| {
            it.connectors(Kind::Receiver).all(|id| {
                feeders
                    .get(&(id, it.signal()))
                    .is_some_and(|all| all.iter().all(|it| clean.contains(it)))
            })
        };
        let next = Vec::from_iter(open.extract_if(.., is_fed_clean).map(|it| it.id));
        if next.is_empty() {
            return found;
        }
        clean.extend(&next);
        found.extend(next);
    }
}

/// Takes a processor out of the [`covered`] pipelines in `generated`. `whole` is the config with that file.
///
/// A host's local file could feed one of the role's own connectors, so only tenants' pipelines count if it has one.
pub fn leave_out(generated: &mut Map, whole: &Value, processor: &str, has_local_files: bool) {
    for id in covered(Config::of(whole), processor) {
        let path = [PIPELINES[1], id, Kind::Processor.section()];
        let listed = generated
            .get_mut(PIPELINES[0])
            .and_then(|it| it.at_mut(&path));
        if let Some(Value::List(ids)) =
            listed.filter(|_| !has_local_files || tenant::is_generated(id))
        {
            ids.retain(|it| it.as_str() != Some(processor));
        }
    }
}
