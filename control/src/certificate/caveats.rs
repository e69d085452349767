//! What a completed rollout did not verify, and what operators overrode.

use fleet::wording::plural;
use formats::certificate::document::Caveat;
use proto::api;
use proto::store::{self, RolloutState};

use crate::{Context, regions};

pub(super) const NOT_VERIFIED: &str = "not verified";
const NOT_ENFORCED: &str = "not enforced";
const OVERRIDDEN: &str = "overridden";
const MISSING_REGION: &str = "missing region";

/// How far back a chain of replaced rollouts is followed.
const REPLACED_MAX: usize = 100;

/// `cx` leaves out the regions that the certificate has no lines for.
pub(super) fn of(cx: &Context, rollout: &store::Rollout) -> Vec<Caveat> {
    let mut caveats = missing_regions(cx, rollout);
    caveats.extend(overrides(rollout));
    caveats.extend(checks(cx, rollout, |_| true));
    caveats.extend(inherited(cx, rollout));
    caveats.extend(approvals(cx, rollout));
    caveats
}

fn overrides(rollout: &store::Rollout) -> impl Iterator<Item = Caveat> {
    rollout.overrides.iter().map(|accepted| Caveat {
        by: accepted.by.clone(),
        detail: accepted.reason.clone(),
        kind: OVERRIDDEN.to_owned(),
        subject: accepted.cause.clone(),
    })
}

/// The caveats of the rollouts that this one replaced, for roles whose config is still the same. Members that got it from
/// them count as unchanged, so no gate judges them again.
fn inherited(cx: &Context, rollout: &store::Rollout) -> Vec<Caveat> {
    let mut caveats = Vec::new();
    let mut id = rollout.supersedes.clone();
    for _ in 0..REPLACED_MAX {
        let replaced = cx.control.read().rollouts.get(&id).cloned();
        let Some(replaced) = replaced.filter(|it| it.value.state() == RolloutState::Superseded)
        else {
            break;
        };
        let replaced = &*replaced.value;
        let same = same_roles(cx, rollout, replaced);
        if !same.is_empty() {
            let checks = checks(cx, replaced, |role| same.iter().any(|it| it == role));
            caveats.extend(overrides(replaced).chain(checks).map(|caveat| Caveat {
                subject: format!("{} (replaced rollout {id})", caveat.subject),
                ..caveat
            }));
        }
        id.clone_from(&replaced.supersedes);
    }
    caveats
}

/// The roles of the replaced rollout whose config one of the rollout's own roles has.
fn same_roles(cx: &Context, rollout: &store::Rollout, replaced: &store::Rollout) -> Vec<String> {
    let documents = cx.control.read();
    let roles = |number| {
        let revision = documents.revision(&rollout.family, number);
        revision.into_iter().flat_map(|it| &it.value.roles)
    };
    roles(replaced.to)
        .filter(|old| roles(rollout.to).any(|new| new.config == old.config))
        .map(|old| old.name.clone())
        .collect()
}

/// The approvals that may not have come from another person.
fn approvals(cx: &Context, rollout: &store::Rollout) -> Vec<Caveat> {
    let documents = cx.control.read();
    let revision = documents.revision(&rollout.family, rollout.to);
    let given = revision.iter().flat_map(|it| &it.value.given);
    given
        .filter(|approval| !approval.caveat.is_empty())
        .map(|approval| Caveat {
            by: approval.by.clone(),
            detail: approval.caveat.clone(),
            kind: NOT_VERIFIED.to_owned(),
            subject: "approval".to_owned(),
        })
        .collect()
}

fn missing_regions(cx: &Context, rollout: &store::Rollout) -> Vec<Caveat> {
    let caveat = |region: &str, by: &str, detail: &str| Caveat {
        by: by.to_owned(),
        detail: detail.to_owned(),
        kind: MISSING_REGION.to_owned(),
        subject: format!("region {region}"),
    };
    let skipped = rollout.skipped_regions.iter();
    let mut caveats: Vec<Caveat> = skipped
        .map(|skipped| caveat(&skipped.region, &skipped.by, &skipped.reason))
        .collect();
    for region in regions::left_out(cx) {
        if !regions::is_skipped(rollout, &region.name)
            && (rollout.overlay.is_some()
                || regions::can_match(cx, &rollout.family, rollout.to, &region))
        {
            let detail = match rollout.overlay {
                Some(_) => "it was unavailable when the rollout completed",
                None => "it had no members, and was unavailable when the rollout completed",
            };
            caveats.push(caveat(&region.name, "", detail));
        }
    }
    let layout = cx.layout();
    let regions = layout.regions().iter();
    let in_regions: Option<u64> = regions.map(|it| regions::members(rollout, it)).sum();
    let listed: u64 = rollout.roles.iter().map(|role| role.members).sum();
    if let Some(kept) = in_regions.filter(|kept| *kept < listed) {
        let detail = format!("it had {}", plural(listed - kept, "member"));
        caveats.push(caveat("that was abandoned or not restored", "", &detail));
    }
    caveats
}

/// The checks of the included roles that did not pass on evidence.
fn checks(cx: &Context, stored: &store::Rollout, includes: impl Fn(&str) -> bool) -> Vec<Caveat> {
    let rollout = cx.control.read().domain(stored);
    let evidence = cx.evidence.shown(stored);
    let mut caveats = Vec::new();
    for role in rollout.roles.iter().filter(|role| includes(&role.name)) {
        for wave in 0..role.open_waves {
            let measured = evidence.get(&(role.name.clone(), wave));
            for spec in rollout.wave(role, wave).gate.checks {
                let measured = measured.and_then(|measured| match spec.check {
                    fleet::rollout::Check::Flow => measured.flow.as_ref(),
                    fleet::rollout::Check::Resources => measured.resources.as_ref(),
                    _ => None,
                });
                caveats.extend(judge(spec.observe, measured).map(|(kind, detail)| Caveat {
                    by: String::new(),
                    detail,
                    kind: kind.to_owned(),
                    subject: format!("{} wave {}: check {}", role.name, wave + 1, spec.check),
                }));
            }
        }
    }
    caveats
}

/// The kind of a check's caveat and its cause, if it has one.
fn judge(observe: bool, measured: Option<&api::CheckEvidence>) -> Option<(&'static str, String)> {
    let Some(measured) = measured else {
        return observe.then(|| (NOT_ENFORCED, "the plan only observes it".to_owned()));
    };
    let summary = &measured.summary;
    let detail = summary.strip_prefix("not verified: ").unwrap_or(summary);
    let kind = match measured.outcome() {
        _ if measured.accepted => OVERRIDDEN,
        api::Outcome::Pass if measured.passed > 0 => return None,
        api::Outcome::Fail if observe => NOT_ENFORCED,
        // An operator got past it by replacing the rollout.
        api::Outcome::Fail => OVERRIDDEN,
        _ => NOT_VERIFIED,
    };
    Some((kind, detail.to_owned()))
}
