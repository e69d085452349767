//! The bytes that a plan hash covers.
//!
//! They have the form of `Debug` output, but are spelled out so that the types can be renamed: one changed byte would
//! void every stored approval. Only strings and numbers use `{:?}`.

use super::{Check, CheckSpec, Gate, OnStop, PlanSpec, WaveSpec};
use crate::waves::Size;
use primitives::digest::Digest;

impl PlanSpec {
    /// Approvals are bound to this hash. It covers everything but the plan's name.
    pub fn hash(&self) -> Digest {
        let PlanSpec {
            waves,
            on_stop,
            interleave,
            urgent,
            drain_timeout_ms,
        } = self;
        let on_stop = match on_stop {
            OnStop::Default => "Default",
            OnStop::Hold => "Hold",
            OnStop::RollBackWave => "RollBackWave",
            OnStop::RollBackAll => "RollBackAll",
        };
        let mut parts = vec![format!("{on_stop} {interleave} {urgent}")];
        parts.extend(waves.iter().map(wave));
        parts.extend(drain_timeout_ms.map(|ms| format!("drain {ms}")));
        let parts: Vec<&[u8]> = parts.iter().map(String::as_bytes).collect();
        Digest::of("muster.plan.v1", &parts)
    }
}

fn wave(wave: &WaveSpec) -> String {
    // Destructured, so that a new field cannot be left out of the hash.
    let WaveSpec {
        size: share,
        group_by,
        selector,
        zone,
        soak_ms,
        max_in_flight,
        max_unreachable,
        unreachable_ms,
        deadline_ms,
        gate,
    } = wave;
    let Gate {
        success,
        max_failures,
        min_sample,
        checks,
    } = gate;
    let selector = selector.as_ref().map(ToString::to_string);
    let [max_unreachable, max_failures] = [max_unreachable, max_failures]
        .map(|limit| limit.map_or("None".to_owned(), |limit| format!("Some({})", size(limit))));
    // Empty without `groupBy`, so that the hashes of existing plans stay the same.
    let group_by = group_by
        .as_ref()
        .map_or(String::new(), |key| format!(" by {key:?}"));
    format!(
        "{}{group_by} {selector:?} {zone:?} {soak_ms} {max_in_flight} {max_unreachable} {unreachable_ms} {deadline_ms:?} \
         {success} {max_failures} {min_sample} [{}]",
        size(*share),
        checks.iter().map(check).collect::<Vec<_>>().join(", ")
    )
}

fn size(size: Size) -> String {
    match size {
        Size::Count(count) => format!("Count({count})"),
        Size::Percent(percent) => format!("Percent({percent})"),
    }
}

fn check(CheckSpec { check, observe }: &CheckSpec) -> String {
    let check = match check {
        Check::Converged => "Converged",
        Check::Healthy => "Healthy",
        Check::NoRestartLoop => "NoRestartLoop",
        Check::Flow => "Flow",
        Check::Resources => "Resources",
        Check::Leaks => "Leaks",
        Check::Promote => "Promote",
        Check::PromQl(query) => &format!("PromQl({query:?})"),
        Check::Webhook(url) => &format!("Webhook({url:?})"),
        Check::Manual(approver) => &format!("Person({approver:?})"),
        Check::Unknown { kind, text } => &format!("Unknown {{ kind: {kind:?}, text: {text:?} }}"),
    };
    format!("CheckSpec {{ check: {check}, observe: {observe} }}")
}
