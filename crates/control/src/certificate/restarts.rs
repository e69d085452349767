//! Where a rollout's restarts may have skipped or repeated records.

use formats::certificate::document::{Caveat, RestartRisk};
use proto::{api, store};

use crate::context::Context;
use crate::survey::restart_risks;

pub(super) fn risks(cx: &Context, rollout: &store::Rollout) -> Vec<RestartRisk> {
    let documents = cx.control.read();
    let certified = |it: api::RestartRisk| RestartRisk {
        component: it.component,
        family: it.family,
        kind: it.kind,
        role: it.role,
        text: it.text,
    };
    restart_risks::of(&documents, rollout)
        .into_iter()
        .map(certified)
        .collect()
}

/// Empty for an overlay's rollout, whose certificate repeats the caveats of its children.
pub(super) fn caveats(cx: &Context, rollout: &store::Rollout) -> Vec<Caveat> {
    if rollout.overlay.is_some() {
        return vec![];
    }
    let caveat = |it: api::RestartRisk| Caveat {
        by: String::new(),
        detail: format!(
            "{}. An unknown number of records may have been skipped or repeated",
            it.text
        ),
        kind: "restart risk".to_owned(),
        subject: match it.role.as_str() {
            "" => "rollout".to_owned(),
            role => format!("role {role}"),
        },
    };
    restart_risks::of(&cx.control.read(), rollout)
        .into_iter()
        .map(caveat)
        .collect()
}
