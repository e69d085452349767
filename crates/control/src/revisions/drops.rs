//! What a change declares that it drops, and a preview's warnings where it declares nothing.

use std::collections::{BTreeMap, BTreeSet};

use otelconfig::add::overlay::{Overlay, qualified};
use otelconfig::add::telemetry::why_silent;
use otelconfig::judge::drops::{SIGNALS, new_filters};
use partition::control::overlays::{uses, version_in};
use partition::control::{Documents, config_map, settings};
use partition::merged_config;
use proto::api::{Finding, FindingKind};
use proto::store;

use super::checks::warning;

/// The share of a signal, from 0 to 1, that the overlays may drop which a role gets with `to`, or gets in another version.
pub fn newly_declared(
    documents: &Documents,
    from: Option<&store::Revision>,
    to: &store::Revision,
    role: &str,
    signal: &str,
) -> f64 {
    let new = uses(to).iter().filter(|used| {
        let is_exempt = used.exempt_roles.iter().any(|it| it == role);
        let declares = documents
            .overlay_spec(&used.name, used.version)
            .is_some_and(|it| !it.may_drop.is_empty());
        declares && !is_exempt && from.is_none_or(|it| version_in(it, &used.name) != used.version)
    });
    let overlays = new.filter_map(|it| documents.overlay(&it.name, it.version));
    // Each drops its share of what the others leave.
    overlays.fold(0.0, |all, it| all + (1.0 - all) * it.may_drop(signal))
}

/// Warns of the filters and samplers that a family's revision adds without declaring a share.
pub(crate) fn of_family(documents: &Documents, revision: &store::Revision) -> Vec<Finding> {
    let of_role = |role: &store::Role| {
        let mut findings = Vec::new();
        for (signal, id) in undeclared(documents, revision, role) {
            let setting = format!("spec.mayDrop: {{{}: {{{id}: 70%}}}}", role.name);
            findings.push(warning(
                FindingKind::Safeguard,
                &role.name,
                advice(&id, &signal, &setting),
            ));
        }
        findings
    };
    revision.roles.iter().flat_map(of_role).collect()
}

/// The same for an overlay's composed revisions, and a warning if it declares more than its stable version.
pub(crate) fn of_overlay(
    documents: &Documents,
    overlay: &Overlay,
    revisions: &BTreeMap<String, store::Revision>,
) -> Vec<Finding> {
    let mut messages = BTreeSet::new();
    // Masking drops nothing, and its configs are slow to parse.
    for revision in revisions.values().filter(|_| overlay.sensitive.is_none()) {
        let roles = revision.roles.iter();
        for (signal, id) in roles.flat_map(|it| undeclared(documents, revision, it)) {
            let setting = format!("spec.mayDrop: {{{signal}: 70%}}");
            messages.insert(advice(&id, &signal, &setting));
        }
    }

    let head = documents.head(&qualified(&overlay.name));
    let stable = head.and_then(|it| documents.overlay(&overlay.name, it.value.stable));
    if let Some(old) = stable.filter(|it| !it.is_removal())
        && SIGNALS
            .iter()
            .any(|it| overlay.may_drop(it) > old.may_drop(it))
    {
        messages.insert("mayDrop rises: the flow check accepts more lost data".to_owned());
    }
    let finding = |it: String| warning(FindingKind::Safeguard, "", it);
    messages.into_iter().map(finding).collect()
}

fn advice(id: &str, signal: &str, setting: &str) -> String {
    format!(
        "new processor {id} can drop {signal}. If it removes more than half of them, the flow check takes that for a loss: declare the share that you expect, such as `{setting}`"
    )
}

/// The signal and ID of each new filter of a role that sends own metrics, where neither its family nor an overlay declares a share.
fn undeclared(
    documents: &Documents,
    to: &store::Revision,
    role: &store::Role,
) -> Vec<(String, String)> {
    let from = documents.stable_revision(&to.family);
    let old = from.and_then(|it| it.roles.iter().find(|it| it.name == role.name));
    let Some(old) = old.filter(|it| it.config != role.config) else {
        return vec![];
    };

    let [before, after] =
        [old, role].map(|it| merged_config(&config_map(&it.config)).unwrap_or_default());
    if why_silent(&after).is_some() {
        return vec![];
    }

    let shares = settings(to.settings.as_ref()).shares();
    let components = shares.of_components(&role.name);
    let is_declared = |signal: &str, id: &str| {
        components.get(id).is_some_and(|it| *it > 0.0)
            || shares.of_signal(&role.name, signal) > 0.0
            || newly_declared(documents, from, to, &role.name, signal) > 0.0
    };
    let new = new_filters(&before, &after).into_iter();
    new.filter(|(signal, id)| !is_declared(signal, id))
        .map(|(signal, id)| (signal.to_owned(), id.to_owned()))
        .collect()
}
